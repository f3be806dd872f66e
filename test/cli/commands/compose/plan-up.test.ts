import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type ExistingContainer,
  planUp,
  projectName,
  stopOrder,
  type WantedContainers,
} from '../../../../cli/commands/compose/core/plan-up.ts';

const wanted = (
  service: string,
  count: number,
  changes: Partial<WantedContainers> = {},
): WantedContainers => ({
  ...{ service, hash: 'h', imageId: 'i', dependsOn: [], joins: [] },
  names: Array.from({ length: count }, (_, index) => `${service}-${index + 1}`),
  ...changes,
});
const present = (name: string, changes: Partial<ExistingContainer> = {}): ExistingContainer => ({
  ...{ id: name, name, service: name.split('-')[0] ?? '', hash: 'h', imageId: 'i' },
  ...{ isRunning: true, dependsOn: [], restartsWith: [], number: 0, anonymousVolumes: new Map() },
  ...changes,
});
const CHANGED = { recreate: 'changed' } as const;

/** Lists the steps in order: `-` removes, `+` creates, and `>` starts a container. */
function steps(services: readonly WantedContainers[], old: readonly ExistingContainer[], choices = CHANGED) {
  const known = services.map(({ service }) => service);
  return planUp(services, old, known, choices).services.flatMap(({ remove, create, start }) => [
    ...remove.map(({ name }) => `-${name}`),
    ...create.map((name) => `+${name}`),
    ...start.map(({ name }) => `>${name}`),
  ]);
}

describe('planUp', () => {
  const rows = [
    ['creates missing containers', [wanted('a', 2)], [present('a-1')], ['+a-2']],
    ['removes surplus containers', [wanted('a', 1)], [present('a-1'), present('a-2')], ['-a-2']],
    ['recreates changed containers', [wanted('a', 1)], [present('a-1', { hash: 'x' })], ['-a-1', '+a-1']],
    ['recreates for a new image', [wanted('a', 1)], [present('a-1', { imageId: 'x' })], ['-a-1', '+a-1']],
    ['starts stopped containers', [wanted('a', 1)], [present('a-1', { isRunning: false })], ['>a-1']],
    [
      'creates dependencies first',
      [wanted('a', 1, { dependsOn: ['b'] }), wanted('b', 1)],
      [],
      ['+b-1', '+a-1'],
    ],
    [
      'recreates containers that join a recreated one',
      [wanted('a', 1, { joins: ['b'] }), wanted('b', 1)],
      [present('a-1'), present('b-1', { hash: 'x' })],
      ['-b-1', '+b-1', '-a-1', '+a-1'],
    ],
  ] as const;
  for (const [title, services, old, expected] of rows)
    it(title, () => assert.deepEqual(steps(services, old), expected));

  it('returns no steps after its plan was carried out', async () => {
    const name = fc.constantFrom('a', 'b', 'c');
    const service = fc.record({ service: name, count: fc.nat({ max: 3 }), hash: fc.constantFrom('h', 'x') });
    const container = fc.record({
      service: name,
      number: fc.integer({ min: 1, max: 4 }),
      isRunning: fc.boolean(),
    });
    await fc.assert(
      fc.property(
        fc.uniqueArray(service, { selector: (one) => one.service }),
        fc.uniqueArray(container, { selector: (one) => `${one.service}${one.number}` }),
        (files, old) => {
          const services = files.map(({ service: own, count, hash }) => wanted(own, count, { hash }));
          const before = old.map(({ service: own, number, isRunning }) =>
            present(`${own}-${number}`, { isRunning }),
          );
          const known = services.map((one) => one.service);
          const plan = planUp(services, before, known, CHANGED);
          const gone = new Set([...plan.orphans, ...plan.services.flatMap(({ remove }) => remove)]);
          const after = before.filter((one) => !gone.has(one)).map((one) => ({ ...one, isRunning: true }));
          for (const { service: own, create } of plan.services)
            for (const made of create)
              after.push(present(made, { hash: services.find((one) => one.service === own)?.hash ?? '' }));
          assert.deepEqual(steps(services, after), []);
          assert.deepEqual(
            after.map((one) => one.name).sort(),
            services.flatMap(({ names }) => names).sort(),
          );
        },
      ),
      { seed: 11, numRuns: 300 },
    );
  });

  it('stops dependents first, and derives the project name from the folder', () => {
    const groups = stopOrder([present('b-1'), present('a-1', { dependsOn: ['b'] }), present('b-2')]);
    assert.deepEqual(
      groups.map((group) => group.map(({ name }) => name)),
      [['a-1'], ['b-1', 'b-2']],
    );
    assert.equal(projectName('_My Shop.2'), 'myshop2');
  });
});
