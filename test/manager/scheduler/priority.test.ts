import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Change, Service, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { createInstantAgents, forecastChange } from '../../../manager/plan/forecast.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import {
  applyTransaction,
  type MemoryState,
  stateFromObjects,
  viewOfState,
} from '../../../manager/store/core/memory-state.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import {
  cluster,
  counter,
  GIB,
  NOW_MS,
  node,
  port,
  service,
  task,
  taskSpec,
} from '../api/cluster-samples.ts';

const ofSize = (gib: number) => taskSpec({ reservations: gib === 0 ? {} : { memoryBytes: gib * GIB } });
const small = (id: string, gib = 4) => node(id, { description: { memoryBytes: gib * GIB } });

/** Returns a service with one task for each node id. An empty id is a task that waits. All reserve this memory. */
function tasks(
  id: string,
  priority: number,
  gib: number,
  ...nodeIds: readonly string[]
): readonly StoreObject[] {
  const spec = ofSize(gib);
  return [
    service(id, { priority, task: spec, mode: { kind: 'replicated', replicas: nodeIds.length } }),
    ...nodeIds.map((nodeId, at) =>
      task(`${id}-${at}`, id, nodeId === '' ? 'PENDING' : 'RUNNING', { slot: at + 1, nodeId, spec }),
    ),
  ];
}

/** Returns a state, and functions that run the scheduler and change tasks. */
function startScheduler(...objects: readonly StoreObject[]) {
  const state: MemoryState = stateFromObjects(objects, 1);
  const view = viewOfState(state);
  const put = (...changed: readonly StoreObject[]): void => {
    const changes = changed.map((object) => ({ kind: 'put', object }) as const);
    applyTransaction(state, { changes, proposedAtMs: NOW_MS }, state.index + 1);
  };
  const get = (id: string): Task => view.tasks.get(id) as Task;
  return {
    get,
    put,
    pass(): number {
      const { changes } = decideScheduling(view, { nowMs: NOW_MS, newId: counter('new') });
      applyTransaction(state, { changes, proposedAtMs: NOW_MS }, state.index + 1);
      return changes.length;
    },
    /** Reports that a task has stopped. */
    stop: (id: string) =>
      put({ ...get(id), status: { state: 'SHUTDOWN', timestampMs: NOW_MS, message: '' } }),
    stopped: () =>
      [...view.tasks.values()].filter((each) => each.desiredState === 'SHUTDOWN').map(({ id }) => id),
  };
}

describe('a task with a higher priority', () => {
  it('gets a node before earlier tasks', () => {
    const { pass, get } = startScheduler(small('n1'), ...tasks('low', 0, 3, ''), ...tasks('high', 1, 3, ''));
    pass();
    assert.deepEqual([get('high-0').nodeId, get('low-0').nodeId], ['n1', '']);
  });

  it('replaces tasks with a lower priority if nodes are full, and starts when they have stopped', () => {
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 3, 'n1'), ...tasks('high', 1, 3, ''));
    setup.pass();
    const [victim, waiting] = [setup.get('low-0'), setup.get('high-0')];
    assert.equal(victim.desiredState, 'SHUTDOWN');
    assert.match(victim.status.message, /high\.1\.high-0 has a higher priority/);
    assert.equal(victim.madeRoomFor, 'high.1.high-0');
    assert.deepEqual([waiting.status.state, waiting.nodeId], ['PENDING', 'n1']);
    assert.match(waiting.status.message, /^waiting for room on n1, where other tasks are stopping$/);
    assert.equal(setup.pass(), 0);
    setup.stop('low-0');
    setup.pass();
    assert.deepEqual(
      [setup.get('high-0').status.state, setup.get('high-0').awaitsRoom],
      ['ASSIGNED', undefined],
    );
  });

  it('replaces a task that waits for the end of another one', () => {
    const setup = startScheduler(
      small('n1'),
      small('n2', 2),
      ...tasks('low', 0, 2, 'n2'),
      ...tasks('high', 1, 3, ''),
    );
    const next = { slot: 1, nodeId: 'n1', spec: ofSize(3), inPlace: true, desiredState: 'READY' } as const;
    setup.put(task('next', 'low', 'READY', next));
    setup.pass();
    assert.deepEqual(setup.stopped(), ['next']);
    assert.equal(setup.get('high-0').nodeId, 'n1');
  });

  it('keeps its reserved node while other tasks wait', () => {
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 2, 'n1', 'n1'), ...tasks('high', 1, 4, ''));
    setup.pass();
    setup.stop('low-0');
    setup.put(task('next', 'low', 'PENDING', { slot: 1, spec: ofSize(2) }));
    setup.pass();
    assert.equal(setup.get('next').nodeId, '');
    setup.stop('low-1');
    setup.pass();
    assert.deepEqual([setup.get('high-0').status.state, setup.get('next').nodeId], ['ASSIGNED', '']);
  });

  it('replaces tasks with the lowest priority, and as few as possible', () => {
    const setup = startScheduler(
      ...[small('n1', 6), small('n2', 4)],
      ...tasks('a', 5, 4, 'n2'),
      ...tasks('b', 1, 1, 'n1', 'n1'),
      ...tasks('c', 1, 3, 'n1'),
      ...tasks('d', 2, 1, 'n1'),
      ...tasks('high', 9, 3, ''),
    );
    setup.pass();
    assert.deepEqual(setup.stopped(), ['c-0']);
  });

  it('replaces no tasks of equal priority, and none if this is not enough', () => {
    const setup = startScheduler(
      ...[small('n1'), ...tasks('low', 0, 2, 'n1'), ...tasks('equal', 1, 2, 'n1')],
      ...tasks('high', 1, 4, ''),
    );
    setup.pass();
    assert.deepEqual(setup.stopped(), []);
    assert.match(setup.get('high-0').status.message, /insufficient memory/);
  });

  it('respects the disruption budget of other services', () => {
    const low = tasks('low', 0, 2, 'n1', 'n1', 'n2', 'n2');
    const setup = startScheduler(small('n1'), small('n2'), ...low, ...tasks('high', 1, 4, '', ''));
    const spec = { ...(low[0] as Service).spec, minAvailable: '2' };
    setup.put({ ...(low[0] as Service), spec });
    setup.pass();
    assert.equal(setup.stopped().length, 2);
    assert.equal(setup.pass(), 0);
    assert.equal(setup.stopped().length, 2);
  });

  it('is placed without reading all tasks of other services for each node', () => {
    const nodes = Array.from({ length: 50 }, (_, at) => small(`n${at}`));
    const low = tasks('low', 0, 2, ...nodes.flatMap(({ id }) => [id, id]));
    const spec = { ...(low[0] as Service).spec, minAvailable: '50%' };
    const objects = [...nodes, ...low, { ...(low[0] as Service), spec }, ...tasks('high', 1, 2, '', '')];
    const view = viewOfState(stateFromObjects(objects, 1));
    let reads = 0;
    const tasksOfService: StoreView['tasksOfService'] = (id) => {
      if (id === 'low') reads += 1;
      return view.tasksOfService(id);
    };
    const { changes } = decideScheduling(
      { ...view, tasksOfService },
      { nowMs: NOW_MS, newId: counter('new') },
    );
    assert.equal(changes.length, 4, 'two tasks stop for two new ones');
    assert.ok(reads < 5, `${reads} reads of all tasks of the service`);
  });

  it('waits for a task that already stops instead of stopping another one', () => {
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 2, 'n1', 'n1'), ...tasks('high', 1, 2, ''));
    setup.put({ ...setup.get('low-0'), desiredState: 'SHUTDOWN' });
    setup.pass();
    assert.deepEqual(setup.stopped(), ['low-0']);
  });

  it('also replaces tasks because of ports and generic resources', () => {
    const ports = [port(8080, { publishMode: 'host' })];
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 0, 'n1'), ...tasks('high', 1, 0, ''));
    setup.put({ ...setup.get('low-0'), ports }, { ...setup.get('high-0'), ports });
    setup.pass();
    assert.deepEqual(setup.stopped(), ['low-0']);
    assert.equal(setup.pass(), 0);
    setup.stop('low-0');
    setup.pass();
    assert.equal(setup.get('high-0').status.state, 'ASSIGNED');
  });

  it('with an affinity to its own service keeps the node that is reserved for it', () => {
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 3, 'n1'), ...tasks('high', 1, 3, ''));
    const { placement, ...spec } = setup.get('high-0').spec;
    const affinity = { rules: ['service=high'] };
    setup.put({ ...setup.get('high-0'), spec: { ...spec, placement: { ...placement, affinity } } });
    setup.pass();
    assert.equal(setup.pass(), 0);
    setup.stop('low-0');
    setup.pass();
    assert.equal(setup.get('high-0').status.state, 'ASSIGNED');
  });

  it('does not stop the last task to which it has an affinity', () => {
    const near = {
      placement: { constraints: [], maxReplicasPerNode: 0, affinity: { rules: ['service=low'] } },
    };
    for (const [places, stopped] of [
      [['n1'], []],
      [['n1', 'n1'], ['low-1']],
    ] as const) {
      const setup = startScheduler(
        small('n1'),
        ...tasks('low', 0, 4 / places.length, ...places),
        ...tasks('high', 1, 2, ''),
      );
      setup.put({ ...setup.get('high-0'), spec: { ...setup.get('high-0').spec, ...near } });
      setup.pass();
      assert.deepEqual(setup.stopped(), stopped);
      assert.equal(setup.get('high-0').nodeId, stopped.length === 0 ? '' : 'n1');
    }
  });

  it('gets another node if the reserved one is drained', () => {
    const setup = startScheduler(small('n1'), ...tasks('low', 0, 3, 'n1'), ...tasks('high', 1, 3, ''));
    setup.pass();
    setup.put({ ...small('n1'), spec: { ...small('n1').spec, availability: 'drain' } }, small('n2'));
    setup.pass();
    setup.pass();
    assert.deepEqual([setup.get('high-0').status.state, setup.get('high-0').nodeId], ['ASSIGNED', 'n2']);
  });
});

/** Runs all controllers until they make no changes, then reports one task, and repeats this until nothing changes. */
function runSlowly(objects: readonly StoreObject[], order: readonly number[]): StoreView {
  const state = stateFromObjects(objects, 1);
  const view = viewOfState(state);
  const context = { nowMs: NOW_MS, newId: counter('t') };
  const apply = (changes: readonly Change[]): void => {
    if (changes.length > 0) applyTransaction(state, { changes, proposedAtMs: NOW_MS }, state.index + 1);
  };
  for (let turn = 0; turn < 400; turn++) {
    for (let before = -1; before !== state.index;) {
      before = state.index;
      for (const { decide } of CONTROLLERS) apply(decide(view, context).changes);
    }
    const reports = createInstantAgents(view.tasks.values()).reports(view, NOW_MS);
    const next = reports[(order[turn % order.length] ?? 0) % Math.max(1, reports.length)];
    if (next === undefined) return view;
    apply([next]);
  }
  throw new Error('tasks replace each other repeatedly');
}

describe('task priorities', () => {
  const anyService = fc.record({
    priority: fc.integer({ min: -1, max: 2 }),
    replicas: fc.integer({ min: 1, max: 4 }),
    gib: fc.integer({ min: 1, max: 4 }),
    isGlobal: fc.constantFrom(false, false, false, true),
  });

  it('cause no endless replacements if tasks stop in any order, and no slot is replaced twice for the same task', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyService, { minLength: 2, maxLength: 4 }),
        fc.array(fc.nat(20), { minLength: 1, maxLength: 20 }),
        (samples, order) => {
          const services = samples.map(({ priority, replicas, gib }, at) =>
            service(`s${at}`, { priority, task: ofSize(gib), mode: { kind: 'replicated', replicas } }),
          );
          // Services with a low priority exist first.
          const [late, ...early] = services.sort(
            (left, right) => (right.spec.priority ?? 0) - (left.spec.priority ?? 0),
          );
          const before = runSlowly([cluster(), small('n0', 5), small('n1', 3), ...early], order);
          const { nodes, tasks: present } = before;
          const objects = [
            cluster(),
            ...nodes.values(),
            ...services,
            ...present.values(),
            late as StoreObject,
          ];
          const after = runSlowly(objects, order);
          const stops = [...after.tasks.values()].flatMap(({ madeRoomFor, serviceName, slot }) =>
            madeRoomFor === undefined ? [] : `${serviceName}.${slot} for ${madeRoomFor}`,
          );
          assert.equal(new Set(stops).size, stops.length, `replaced twice: ${stops.join(', ')}`);
          for (const { id } of nodes.values()) {
            assert.ok((after.useOfNode(id)?.memoryBytes ?? 0) <= (id === 'n0' ? 5 : 3) * GIB, id);
          }
        },
      ),
      { numRuns: 70, seed: 5 },
    );
  });

  it('let no task wait while tasks with a lower priority use its resources', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 2, max: 6 }), { minLength: 1, maxLength: 3 }),
        fc.array(anyService, { minLength: 2, maxLength: 5 }),
        (sizes, samples) => {
          const nodes = sizes.map((gib, at) => small(`n${at}`, gib));
          const services = samples.map(({ priority, replicas, gib, isGlobal }, at) =>
            service(`s${at}`, {
              ...{ priority, task: ofSize(gib) },
              mode: isGlobal ? { kind: 'global' } : { kind: 'replicated', replicas },
            }),
          );
          const late = services.at(-1) as StoreObject;
          const view = viewOfState(stateFromObjects([cluster(), ...nodes, ...services.slice(0, -1)], 1));
          const steps = forecastChange(
            view,
            () => ({ changes: [{ kind: 'put', object: late }], result: undefined }),
            CONTROLLERS,
            { nowMs: NOW_MS, newId: counter('t') },
          );
          let step = steps.next();
          for (let turns = 0; step.done !== true; turns++) {
            assert.ok(turns < 2_000, 'tasks replace each other repeatedly');
            step = steps.next();
          }
          const { after } = step.value;
          const sampleOf = (name: string) => samples[Number(name.slice(1))] as (typeof samples)[number];
          for (const waiting of after.filter(({ reason, slot }) => slot > 0 && reason !== '')) {
            const { priority, gib } = sampleOf(waiting.serviceName);
            for (const [at, size] of sizes.entries()) {
              const kept = after.filter(
                ({ nodeId, serviceName }) =>
                  nodeId === `n${at}` && sampleOf(serviceName).priority >= priority,
              );
              const held = kept.reduce((sum, { serviceName }) => sum + sampleOf(serviceName).gib, 0);
              assert.ok(held + gib > size, `${waiting.serviceName} waits, but n${at} is possible`);
            }
          }
        },
      ),
      { numRuns: 60, seed: 11 },
    );
  });
});
