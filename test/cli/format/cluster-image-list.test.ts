import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  clusterImageColumns,
  clusterImageFilters,
  clusterImageRows,
} from '../../../cli/format/image-list.ts';
import { filterRows, formatList } from '../../../cli/format/list.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { node, nodeImage } from '../../manager/api/cluster-samples.ts';

const [OLD, NEW] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`];
const NODES: readonly Node[] = [
  node('h2', { description: { images: [nodeImage(OLD, 'web:1'), nodeImage(NEW)] } }),
  node('h1', { description: { images: [nodeImage(OLD, 'web:1', 'host.example:5000/web:1')] } }),
  node('h3', { description: { images: [nodeImage(NEW, 'web:1')] } }),
];

function table(nodes: readonly Node[], ...filters: readonly string[]): string {
  const rows = filterRows(clusterImageRows(nodes), filters, clusterImageFilters);
  return formatList(clusterImageColumns(false), rows, {}, ({ imageId }) => imageId);
}

describe('the images of a cluster', () => {
  it('are listed by name with their nodes, with a line for each ID', () => {
    assert.deepEqual(
      table(NODES)
        .split('\n')
        .slice(1, -1)
        .map((line) => line.split(/ {2,}/)),
      [
        ['<none>', '<none>', '222222222222', '1MB', '1 of 3: h2'],
        ['host.example:5000/web', '1', '111111111111', '1MB', '1 of 3: h1'],
        ['web', '1', '111111111111', '1MB', '2 of 3: h1, h2'],
        ['web', '1', '222222222222', '1MB', '1 of 3: h3'],
      ],
    );
  });

  it('are listed with up to five nodes, or with all', () => {
    const many = Array.from({ length: 7 }, (_, count) => node(`n${count}`));
    assert.match(table(many), /all 7\n$/);
    const [first, ...others] = many;
    assert.ok(first !== undefined);
    const without = { ...first, description: { ...(first.description ?? assert.fail()), images: [] } };
    assert.match(table([without, ...others]), /6 of 7: n1, n2, n3, n4, n5, …\n$/);
  });

  it('are filtered by name and node', () => {
    assert.equal(table(NODES, 'reference=web').split('\n').length, 4);
    assert.equal(table(NODES, 'reference=web:1', 'node=h3').split('\n').length, 3);
    assert.equal(table(NODES, 'reference=web:2').split('\n').length, 2);
  });
});
