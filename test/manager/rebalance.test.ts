import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Change, Node, Service, StoreObject, Task } from '../../lib/domain/objects.ts';
import { createAgenda } from '../../manager/agenda.ts';
import { rebalanceServiceRule } from '../../manager/api/control-api.ts';
import { CONTROLLERS } from '../../manager/control-loop.ts';
import { isRunning } from '../../manager/orchestrator/slots.ts';
import { createInstantAgents } from '../../manager/plan/forecast.ts';
import { applyTransaction, stateFromObjects, viewOfState } from '../../manager/store/core/memory-state.ts';
import { cluster, counter, GIB, NOW_MS, node, service, taskSpec } from './api/cluster-samples.ts';

/** After more rounds than this, tasks probably move without an end. */
const MAX_ROUNDS = 1_000;

/** Creates a cluster with the real controllers, and agents that apply changes immediately. */
function createPlane(objects: readonly StoreObject[]) {
  const state = stateFromObjects(objects, 1);
  const view = viewOfState(state);
  const agents = createInstantAgents(objects);
  const newId = counter('task');
  const entries = CONTROLLERS.map(({ decide }) => ({ decide, agenda: createAgenda() }));
  let fewestRunning = Number.POSITIVE_INFINITY;
  const apply = (changes: readonly Change[]): number => {
    if (changes.length === 0) return 0;
    agents.update(applyTransaction(state, { changes, proposedAtMs: NOW_MS }, state.index + 1));
    fewestRunning = Math.min(fewestRunning, tasks().filter(isRunning).length);
    return changes.length;
  };
  const tasks = (): readonly Task[] => view.tasksOfService('web');
  return {
    view,
    tasks,
    put: (object: StoreObject) => apply([{ kind: 'put', object }]),
    /** Returns the minimum number of tasks that ran at the same time. */
    settle(): number {
      fewestRunning = tasks().filter(isRunning).length;
      for (let round = 0; round < MAX_ROUNDS; round++) {
        let changes = 0;
        for (const { decide, agenda } of entries) {
          const focus = agenda.next(view, NOW_MS);
          if (focus === undefined) continue;
          const decision = decide(view, { nowMs: NOW_MS, newId }, focus);
          agenda.recordDecision(decision, NOW_MS);
          changes += apply(decision.changes);
        }
        changes += apply(agents.reports(view, NOW_MS));
        if (changes === 0 && !entries.some(({ agenda }) => agenda.hasMore())) return fewestRunning;
      }
      throw new Error('the cluster does not stop making changes');
    },
    /** Returns the number of running tasks on each node. */
    counts: (ids: readonly string[]) =>
      ids.map((id) => tasks().filter((task) => isRunning(task) && task.nodeId === id).length),
  };
}

function web(replicas: number, changes: Partial<Service['spec']> = {}): Service {
  return service('web', { mode: { kind: 'replicated', replicas }, rebalance: 'auto', ...changes });
}

const idsOf = (nodes: readonly Node[]): readonly string[] => nodes.map(({ id }) => id);

describe('the rebalancing of a service', () => {
  it('moves as few tasks as possible to a new node, each after its replacement runs', () => {
    const plane = createPlane([cluster(), node('n1'), node('n2'), web(6)]);
    plane.settle();
    const before = new Set(plane.tasks().map(({ id }) => id));
    plane.put(node('n3'));
    assert.equal(plane.settle(), 6);
    assert.deepEqual(plane.counts(['n1', 'n2', 'n3']), [2, 2, 2]);
    assert.equal(plane.tasks().filter(({ id }) => !before.has(id)).length, 2);
    const { rebalancing } = plane.view.services.get('web') ?? {};
    assert.deepEqual([rebalancing?.state, rebalancing?.moved], ['completed', 2]);
  });

  it('moves no task for a node that only the earlier constraints allowed', () => {
    const plane = createPlane([cluster(), node('n1'), node('n2'), web(5)]);
    plane.settle();
    const placement = { constraints: ['node.id!=n3'], maxReplicasPerNode: 0 };
    const { spec } = web(5, { task: { ...taskSpec(), placement } });
    plane.put({ ...(plane.view.services.get('web') as Service), spec, specVersion: 2 });
    plane.settle();
    plane.put(node('n3'));
    plane.settle();
    assert.equal(plane.tasks().length, 5);
  });

  it('follows the tasks of a service that it has an affinity for', () => {
    const placement = { constraints: [], maxReplicasPerNode: 0, affinity: { rules: ['service=cache'] } };
    const cache = (replicas: number) => service('cache', { mode: { kind: 'replicated', replicas } });
    const plane = createPlane([
      cluster(),
      node('n1'),
      node('n2'),
      cache(1),
      web(4, { task: { ...taskSpec(), placement } }),
    ]);
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2']).sort(), [0, 4]);
    plane.put({ ...(plane.view.services.get('cache') as Service), spec: cache(2).spec });
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2']), [2, 2]);
  });

  it('happens once if the user requests it', () => {
    const plane = createPlane([cluster(), node('n1'), web(4, { rebalance: 'off' })]);
    plane.settle();
    plane.put(node('n2'));
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2']), [4, 0]);
    const context = { nowMs: NOW_MS, newId: counter('id') };
    for (const change of rebalanceServiceRule(plane.view, context, 'web').changes) {
      if (change.kind === 'put') plane.put(change.object);
    }
    assert.equal(plane.settle(), 4);
    assert.deepEqual(plane.counts(['n1', 'n2']), [2, 2]);
    assert.equal(plane.view.services.get('web')?.rebalancing?.message, 'no task needs to move');
    plane.put(node('n3'));
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2', 'n3']), [2, 2, 0]);
  });

  it('does not happen if it is off, or if the difference is less than one task', () => {
    for (const [replicas, changes] of [
      [6, { rebalance: 'off' }],
      [2, {}],
    ] as const) {
      const plane = createPlane([cluster(), node('n1'), node('n2'), web(replicas, changes)]);
      plane.settle();
      const before = plane.tasks();
      plane.put(node('n3'));
      plane.settle();
      assert.deepEqual(plane.tasks(), before);
    }
  });

  it('moves tasks when a less busy node has enough memory again', () => {
    const big = taskSpec({ reservations: { memoryBytes: 3 * GIB } });
    const plane = createPlane([
      cluster(),
      node('n1', { description: { memoryBytes: 16 * GIB } }),
      web(4, { task: big }),
    ]);
    plane.settle();
    const other = service('other', {
      mode: { kind: 'replicated', replicas: 1 },
      task: taskSpec({
        reservations: { memoryBytes: 7 * GIB },
        placement: { constraints: ['node.id==n2'], maxReplicasPerNode: 0 },
      }),
    });
    plane.put(other);
    plane.put(node('n2', { spec: { availability: 'pause' } }));
    plane.settle();
    plane.put(node('n2'));
    plane.settle();
    plane.put({ ...other, spec: { ...other.spec, mode: { kind: 'replicated', replicas: 0 } } });
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2']), [2, 2]);
  });

  it('moves a task to a rack with fewer tasks when it has enough memory again, even if no node has two', () => {
    const rack = (name: string) => ({ spec: { labels: { rack: name } } });
    const reserving = (gib: number, placement = {}) =>
      taskSpec({
        reservations: { memoryBytes: gib * GIB },
        placement: { constraints: [], maxReplicasPerNode: 0, ...placement },
      });
    const other = service('other', {
      mode: { kind: 'replicated', replicas: 1 },
      task: reserving(7, { constraints: ['node.id==n3'] }),
    });
    const task = reserving(3, { preferences: { spread: ['node.labels.rack'] } });
    const nodes = [node('n1', rack('a')), node('n2', rack('a')), node('n3', rack('b'))];
    const plane = createPlane([cluster(), ...nodes, other]);
    plane.settle();
    plane.put(web(2, { task }));
    plane.settle();
    assert.deepEqual(plane.counts(['n1', 'n2', 'n3']), [1, 1, 0]);
    plane.put({ ...other, spec: { ...other.spec, mode: { kind: 'replicated', replicas: 0 } } });
    plane.settle();
    assert.deepEqual(plane.counts(['n3']), [1]);
  });

  const anyNode = fc.record({ zone: fc.constantFrom('a', 'b', 'c'), gib: fc.constantFrom(2, 4, 8) });

  it('distributes tasks evenly over any nodes and then stops, without a reduction of running tasks', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyNode, { minLength: 1, maxLength: 3 }),
        fc.array(anyNode, { minLength: 1, maxLength: 4 }),
        fc.record({
          replicas: fc.integer({ min: 1, max: 12 }),
          isSpread: fc.boolean(),
          memory: fc.constantFrom(0, 1),
          parallelism: fc.constantFrom(0, 1, 3),
        }),
        (first, later, { replicas, isSpread, memory, parallelism }) => {
          const made = [...first, ...later].map(({ zone, gib }, index) =>
            node(`n${index}`, { spec: { labels: { zone } }, description: { memoryBytes: gib * GIB } }),
          );
          const preferences = isSpread ? { preferences: { spread: ['node.labels.zone'] } } : {};
          const task = taskSpec({
            reservations: memory === 0 ? {} : { memoryBytes: memory * GIB },
            placement: { constraints: [], maxReplicasPerNode: 0, ...preferences },
          });
          const owner = web(replicas, { task });
          const update = { ...owner.spec.update, parallelism };
          const plane = createPlane([
            cluster(),
            ...made.slice(0, first.length),
            { ...owner, spec: { ...owner.spec, update } },
          ]);
          plane.settle();
          const running = plane.tasks().filter(isRunning).length;
          for (const next of made.slice(first.length)) plane.put(next);
          assert.ok(plane.settle() >= running);
          const balanced = plane.tasks().filter(isRunning);
          assert.equal(plane.settle(), balanced.length);
          assert.deepEqual(plane.tasks().filter(isRunning), balanced, 'no task moves without a reason');
          if (isSpread || memory > 0) return;
          const counts = plane.counts(idsOf(made));
          assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, counts.join());
        },
      ),
      { numRuns: 120, seed: 5 },
    );
  });
});
