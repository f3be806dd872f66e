import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatFinding } from '../../stack/text/findings.ts';
import { desired } from './reading.ts';

const fileWith = (keys: string) =>
  `services: {db: {image: db, volumes: ["data:/d"]}}\nvolumes:\n  data: {${keys}}`;

describe('x-replicas of a volume', () => {
  for (const [value, copies, sizeBytes] of [
    ['{copies: 2, size: 20g}', 2, 20 * 1024 ** 3],
    ['{size: "0.1 GB"}', 2, 103 * 1024 ** 2],
    ['{copies: "1"}', 1, 0],
  ] as const) {
    it(`is read: ${value}`, () => {
      assert.deepEqual(desired(fileWith(`x-replicas: ${value}`)).result?.replicas, [
        { name: 'shop_data', copies, sizeBytes },
      ]);
    });
  }

  for (const [keys, message] of [
    ['x-replicas: 2', /:3:.*it has no size/],
    ['x-replicas: {copies: 2}', /needs a size/],
    ['x-replicas: {size: 20}', /needs a size/],
    ['x-replicas: {size: large}', /invalid size/],
    ['x-replicas: {copies: 3, size: 1g}', /invalid number of copies/],
    ['x-replicas: {copy: 2, size: 1g}', /invalid key "copy"/],
    ['x-replica: {size: 1g}', /did you mean x-replicas/],
    ['name: "d-{{.Task.Slot}}", x-replicas: {size: 1g}', /several volumes/],
  ] as const) {
    it(`has a finding: ${keys}`, () => {
      assert.match(desired(fileWith(keys)).findings.map(formatFinding).join('\n'), message);
    });
  }

  it('stays a possible name for an anchor', () => {
    assert.ok(
      desired('x-replicas: &n 3\nservices: {web: {image: web, x-replicas: 1, deploy: {replicas: *n}}}')
        .result,
    );
  });
});
