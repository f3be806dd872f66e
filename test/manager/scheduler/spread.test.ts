import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { StoreObject, Task } from '../../../lib/domain/objects.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { GIB, NOW_MS, node, service, task, taskSpec } from '../api/cluster-samples.ts';

/** Places tasks, and returns a function that counts those on nodes whose names match. */
function spreadOver(
  spread: readonly string[],
  nodes: readonly StoreObject[],
  count: number,
  memoryBytes = 0,
) {
  const spec = taskSpec({
    placement: { constraints: [], maxReplicasPerNode: 0, preferences: { spread } },
    reservations: memoryBytes === 0 ? {} : { memoryBytes },
  });
  const tasks = Array.from({ length: count }, (_, at) =>
    task(`t${at}`, 'web', 'PENDING', { slot: at + 1, spec }),
  );
  const view = viewOfState(stateFromObjects([...nodes, service('web'), ...tasks], 1));
  const { changes } = decideScheduling(view, { nowMs: NOW_MS, newId: () => '' });
  const placed = changes.flatMap((change) => (change.kind === 'put' ? [change.object as Task] : []));
  return (of: RegExp) => placed.filter(({ nodeId }) => of.test(nodeId)).length;
}

const inZone = (zone: string, ...names: readonly string[]) =>
  names.map((name) => node(`${zone}-${name}`, { spec: { labels: { zone, rack: name.slice(0, 1) } } }));

describe('tasks with a spread preference', () => {
  it('are distributed evenly over the values of a property, regardless of the number of nodes', () => {
    const counted = spreadOver(
      ['node.labels.zone'],
      [...inZone('a', '1', '2', '3', '4'), ...inZone('b', '1')],
      8,
    );
    assert.deepEqual([counted(/^a/), counted(/^b/)], [4, 4]);
    assert.equal(counted(/^a-1/), 1, 'tasks of the same value are distributed evenly over its nodes');
  });

  it('are distributed by the first property, and then by the next one', () => {
    const nodes = [...inZone('a', 'x1', 'x2', 'x3', 'y1'), ...inZone('b', 'x1', 'y1')];
    const counted = spreadOver(['node.labels.zone', 'node.labels.rack'], nodes, 8);
    assert.deepEqual([counted(/^a/), counted(/^a-x/), counted(/^a-y/), counted(/^b-y/)], [4, 2, 2, 2]);
  });

  it('are placed on other nodes if those of a value are full', () => {
    const counted = spreadOver(
      ['node.labels.zone'],
      [...inZone('a', '1', '2'), ...inZone('b', '1')],
      6,
      4 * GIB,
    );
    assert.deepEqual([counted(/^a/), counted(/^b/)], [4, 2]);
  });

  it('treat nodes without the label as one value', () => {
    const counted = spreadOver(['node.labels.zone'], [...inZone('a', '1'), node('n1'), node('n2')], 4);
    assert.deepEqual([counted(/^a/), counted(/^n/)], [2, 2]);
  });

  it('differ by at most one between values while nodes are not full', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 5 }),
        fc.nat(30),
        (sizes, count) => {
          const names = ['1', '2', '3', '4'];
          const nodes = sizes.flatMap((size, at) => inZone(`z${at}`, ...names.slice(0, size)));
          const counted = spreadOver(['node.labels.zone'], nodes, count);
          const counts = sizes.map((_, at) => counted(new RegExp(`^z${at}-`)));
          assert.equal(counted(/./), count);
          assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, counts.join());
        },
      ),
      { seed: 15 },
    );
  });
});
