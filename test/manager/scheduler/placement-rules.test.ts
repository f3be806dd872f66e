import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Placement, Service, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { GIB, node, service, settle, task, taskSpec } from '../api/cluster-samples.ts';

const NO_PLACEMENT: Placement = { constraints: [], maxReplicasPerNode: 0 };
const near = (...rules: readonly string[]): Partial<Placement> => ({ affinity: { rules } });
const apart = (...rules: readonly string[]): Partial<Placement> => ({ antiAffinity: { rules } });
const bounded = (maxSkew: number, soft?: boolean): Partial<Placement> => ({
  preferences: {
    spread: [],
    bounds: { items: [{ property: 'node.labels.zone', maxSkew, ...(soft === undefined ? {} : { soft }) }] },
  },
});

const inZone = (zone: string, ...ids: readonly string[]) =>
  ids.map((id) => node(id, { spec: { labels: { zone } } }));

/** Returns a service with tasks that wait for a node. */
function waiting(
  id: string,
  count: number,
  placement: Partial<Placement> = {},
  memoryGib = 0,
): readonly (Service | Task)[] {
  const spec = taskSpec({
    placement: { ...NO_PLACEMENT, ...placement },
    reservations: memoryGib === 0 ? {} : { memoryBytes: memoryGib * GIB },
  });
  const tasks = Array.from({ length: count }, (_, at) =>
    task(`${id}-${at}`, id, 'PENDING', { slot: at + 1, spec }),
  );
  return [service(id, { task: spec, labels: { tier: id } }), ...tasks];
}

/** Returns a service whose tasks run on these nodes. */
const runningOn = (id: string, nodeIds: readonly string[], placement: Partial<Placement> = {}) => {
  const spec = taskSpec({ placement: { ...NO_PLACEMENT, ...placement } });
  const tasks = nodeIds.map((nodeId, at) =>
    task(`${id}-${at}`, id, 'RUNNING', { slot: at + 1, nodeId, spec }),
  );
  return [service(id, { task: spec, labels: { tier: id } }), ...tasks];
};

/** Returns the sorted nodes of the tasks of a service. For a waiting task, the reason replaces the node. */
function placesOf(id: string, ...objects: readonly StoreObject[]): readonly string[] {
  const { view } = settle(decideScheduling, objects);
  return view
    .tasksOfService(id)
    .map(({ nodeId, status }) => (nodeId === '' ? status.message : nodeId))
    .sort();
}

describe('an affinity rule', () => {
  const nodes = ['n1', 'n2', 'n3'].map((id) => node(id));

  it('places tasks on nodes that run the other service', () => {
    const places = placesOf(
      'web',
      ...nodes,
      ...runningOn('db', ['n3']),
      ...waiting('web', 3, near('service=db')),
    );
    assert.deepEqual(places, ['n3', 'n3', 'n3']);
  });

  it('makes tasks wait if no node runs the other service, unless the rule is soft', () => {
    const hard = placesOf('web', ...nodes, ...waiting('web', 1, near('service=db')));
    assert.deepEqual(hard, ['no suitable node (affinity service=db not satisfied on 3 nodes)']);
    assert.deepEqual(placesOf('web', ...nodes, ...waiting('web', 1, near('service=db,soft'))), ['n1']);
  });

  it('can select services by label, and use all nodes with the same value of a property', () => {
    const zones = [...inZone('a', 'a1', 'a2'), ...inZone('b', 'b1', 'b2')];
    const rule = near('service.labels.tier=db,per=node.labels.zone');
    const places = placesOf('web', ...zones, ...runningOn('db', ['b1']), ...waiting('web', 2, rule));
    assert.deepEqual(places, ['b1', 'b2']);
  });

  it('for the service itself places all its tasks together', () => {
    const zones = [...inZone('a', 'a1', 'a2'), ...inZone('b', 'b1', 'b2')];
    const places = placesOf('web', ...zones, ...waiting('web', 4, near('service=web,per=node.labels.zone')));
    assert.deepEqual(places, ['a1', 'a1', 'a2', 'a2']);
  });
});

describe('an anti-affinity rule', () => {
  const nodes = ['n1', 'n2', 'n3'].map((id) => node(id));

  it('excludes nodes that run the other service', () => {
    const db = runningOn('db', ['n1', 'n2']);
    assert.deepEqual(placesOf('web', ...nodes, ...db, ...waiting('web', 2, apart('service=db'))), [
      'n3',
      'n3',
    ]);
  });

  it('also applies to tasks of the other service, including those that are placed at the same time', () => {
    const web = runningOn('web', ['n1', 'n2'], apart('service=db'));
    assert.deepEqual(placesOf('db', ...nodes, ...web, ...waiting('db', 2)), ['n3', 'n3']);
    const together = [...nodes, ...waiting('web', 2, apart('service=db')), ...waiting('db', 2)];
    assert.deepEqual(placesOf('db', ...together), ['n3', 'n3']);
    assert.deepEqual(placesOf('web', ...together), ['n1', 'n2']);
  });

  it('for the service itself allows one task for each value of a property', () => {
    const zones = [...inZone('a', 'a1', 'a2'), ...inZone('b', 'b1')];
    const places = placesOf('web', ...zones, ...waiting('web', 3, apart('service=web,per=node.labels.zone')));
    assert.deepEqual(places.slice(0, 2), ['a1', 'b1']);
    assert.match(places[2] ?? '', /anti-affinity service=web,per=node.labels.zone not satisfied on 3 nodes/);
  });

  it('that is soft is ignored if a task would have to wait', () => {
    const rule = apart('service=web,soft');
    assert.deepEqual(placesOf('web', ...nodes, ...waiting('web', 4, rule)), ['n1', 'n1', 'n2', 'n3']);
  });

  it('does not prevent the replacement of a task in place', () => {
    const [owner, old] = runningOn('web', ['n1'], apart('service=web'));
    const spec = (old as Task).spec;
    const next = task('next', 'web', 'PENDING', {
      spec,
      specVersion: 2,
      desiredState: 'READY',
      inPlace: true,
    });
    const places = placesOf('web', node('n1'), owner as Service, old as Task, next);
    assert.deepEqual(places, ['n1', 'n1']);
  });
});

describe('a maximum skew', () => {
  const nodes = [...inZone('a', 'a1', 'a2', 'a3'), ...inZone('b', 'b1')];

  it('makes tasks wait that would exceed it', () => {
    const places = placesOf('web', ...nodes, ...waiting('web', 8, bounded(1), 4));
    assert.equal(places.filter((place) => place.startsWith('a')).length, 3);
    assert.equal(places.filter((place) => place === 'b1').length, 2);
    assert.match(
      places.find((place) => place.startsWith('no')) ?? '',
      /spread node.labels.zone,max-skew=1 not satisfied on 3 nodes/,
    );
  });

  it('that is soft is ignored if nodes are full', () => {
    const places = placesOf('web', ...nodes, ...waiting('web', 8, bounded(1, true), 4));
    assert.deepEqual([places.filter((place) => place === 'b1').length, places.length], [2, 8]);
    assert.ok(places.every((place) => /^[ab]\d$/.test(place)));
  });

  it('allows any distribution within the limit', () => {
    assert.deepEqual(placesOf('web', ...nodes, ...waiting('web', 4, bounded(2))), ['a1', 'a2', 'a3', 'b1']);
  });

  it('ignores zones whose nodes accept no tasks', () => {
    const drained = node('c1', { spec: { labels: { zone: 'c' }, availability: 'drain' } });
    const places = placesOf('web', ...nodes, drained, ...waiting('web', 4, bounded(1)));
    assert.ok(
      places.every((place) => /^[ab]\d$/.test(place)),
      places.join(),
    );
  });
});

describe('the strategy "binpack"', () => {
  const nodes = [node('n1'), node('n2'), node('n3')];
  const full = task('r', 'other', 'RUNNING', {
    nodeId: 'n2',
    spec: taskSpec({ reservations: { memoryBytes: GIB } }),
  });

  it('fills one node after another', () => {
    const packed = waiting('web', 4, { strategy: 'binpack' }, 3);
    assert.deepEqual(placesOf('web', ...nodes, full, ...packed), ['n1', 'n1', 'n2', 'n2']);
  });

  it('distributes tasks without reservations evenly', () => {
    const places = placesOf('web', ...nodes, full, ...waiting('web', 3, { strategy: 'binpack' }));
    assert.deepEqual(places, ['n1', 'n2', 'n3']);
  });
});

describe('placement rules that are not soft', () => {
  const anyRule = fc.constantFrom<Partial<Placement>>(
    {},
    apart('service=s0'),
    apart('service=s1,per=node.labels.zone'),
    apart('service=s2'),
    bounded(1),
    bounded(2),
  );
  const anyServices = fc.array(fc.record({ count: fc.integer({ min: 1, max: 6 }), rule: anyRule }), {
    minLength: 1,
    maxLength: 4,
  });

  it('apply to all tasks on nodes, regardless of the order of placement', async () => {
    await fc.assert(
      fc.property(anyServices, (services) => {
        const nodes = [...inZone('a', 'a1', 'a2'), ...inZone('b', 'b1', 'b2'), ...inZone('c', 'c1')];
        const made = services.flatMap(({ count, rule }, at) => waiting(`s${at}`, count, rule, 1));
        const { view } = settle(decideScheduling, [...nodes, ...made]);
        const on = (id: string) =>
          view.tasksOfService(id).flatMap(({ nodeId }) => (nodeId === '' ? [] : nodeId));
        const zonesOf = (id: string) => on(id).map((nodeId) => nodeId.charAt(0));
        for (const [at, { rule }] of services.entries()) {
          const id = `s${at}`;
          for (const text of rule.antiAffinity?.rules ?? []) {
            const other = /s\d/.exec(text)?.[0] ?? '';
            const [own, others] = text.includes('per=') ? [zonesOf(id), zonesOf(other)] : [on(id), on(other)];
            if (other === id) assert.equal(new Set(own).size, own.length, `${id} ${text}`);
            else
              assert.deepEqual(
                own.filter((place) => others.includes(place)),
                [],
                `${id} ${text}`,
              );
          }
          for (const { maxSkew } of rule.preferences?.bounds?.items ?? []) {
            const counts = ['a', 'b', 'c'].map((zone) => zonesOf(id).filter((each) => each === zone).length);
            assert.ok(Math.max(...counts) - Math.min(...counts) <= maxSkew, `${id} ${counts.join()}`);
          }
        }
      }),
      { numRuns: 200, seed: 7 },
    );
  });
});
