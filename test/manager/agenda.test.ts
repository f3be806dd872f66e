import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  hasReached,
  isTerminal,
  type Node,
  type Placement,
  type Service,
  type StoreObject,
  type Task,
  type TaskState,
} from '../../lib/domain/objects.ts';
import { createAgenda } from '../../manager/agenda.ts';
import { newVolume } from '../../manager/rules/volumes/volume-places.ts';
import { decideScheduling } from '../../manager/scheduler/scheduling.ts';
import { applyTransaction, stateFromObjects, viewOfState } from '../../manager/store/core/memory-state.ts';
import { plainView } from '../../manager/store/core/plain-view.ts';
import {
  cluster,
  counter,
  GIB,
  NOW_MS,
  network,
  node,
  port,
  service,
  task,
  taskSpec,
} from './api/cluster-samples.ts';
import { type ControlPlane, createControlPlane } from './control-plane.ts';

const pick = <T>(items: Iterable<T>, place: number): T | undefined => {
  const all = [...items];
  return all[place % Math.max(1, all.length)];
};

const put = (plane: ControlPlane, object: StoreObject): void => plane.apply([{ kind: 'put', object }]);

function changeNode(plane: ControlPlane, place: number, change: (node: Node) => Node): void {
  const found = pick(plane.view.nodes.values(), place);
  if (found !== undefined) put(plane, change(found));
}

function changeService(plane: ControlPlane, place: number, change: (service: Service) => Service): void {
  const found = pick(plane.view.services.values(), place);
  if (found !== undefined) put(plane, change(found));
}

/** Reports a later state of an active task, as its agent does. */
function report(plane: ControlPlane, place: number, state: TaskState): void {
  const placed = [...plane.view.tasks.values()].filter(
    ({ status }) => hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state),
  );
  const found: Task | undefined = pick(placed, place);
  if (found === undefined || hasReached(found.status.state, state)) return;
  // A task that is only prepared does not start yet.
  if (found.desiredState === 'READY' && (state === 'RUNNING' || state === 'COMPLETE')) return;
  const runningSinceMs = state === 'RUNNING' ? { runningSinceMs: plane.nowMs() } : {};
  const status = { state, timestampMs: plane.nowMs(), message: '' };
  put(plane, { ...found, status, statusAppliedAtMs: plane.nowMs(), ...runningSinceMs });
}

const anySpec = fc
  .record({
    memory: fc.constantFrom(0, 1, 3),
    constraint: fc.constantFrom('', '', 'node.labels.disk==ssd'),
    network: fc.boolean(),
    image: fc.constantFrom('web:1', 'web:2'),
    rules: fc.constantFrom<Partial<Placement>>(
      ...[{}, {}, {}],
      { affinity: { rules: ['service=s1'] } },
      { antiAffinity: { rules: ['service=s2'] } },
      { antiAffinity: { rules: ['service=s3,per=node.labels.disk'] } },
      { preferences: { spread: [], bounds: { items: [{ property: 'node.labels.disk', maxSkew: 1 }] } } },
    ),
  })
  .map(({ memory, constraint, network: isAttached, image, rules }) => {
    const blank = taskSpec();
    return taskSpec({
      container: { ...blank.container, image },
      reservations: { memoryBytes: memory * GIB },
      placement: { constraints: constraint === '' ? [] : [constraint], maxReplicasPerNode: 0, ...rules },
      networks: isAttached ? [{ target: 'back', aliases: [] }] : [],
    });
  });

const place = fc.nat(9);
const anyStep: fc.Arbitrary<(plane: ControlPlane) => void> = fc.oneof(
  fc
    .record({
      ...{ place, spec: anySpec, replicas: fc.nat(4), isGlobal: fc.boolean(), hostPort: fc.boolean() },
      priority: fc.constantFrom(0, 0, 0, 1, -1),
    })
    .map(({ place: number, spec, replicas, isGlobal, hostPort, priority }) => (plane: ControlPlane) => {
      const ports = hostPort ? [port(8080, { publishMode: 'host' })] : [];
      const made = service(`s${number % 4}`, {
        task: spec,
        mode: isGlobal ? { kind: 'global' } : { kind: 'replicated', replicas },
        endpoint: { mode: 'vip', ports },
        ...(priority === 0 ? {} : { priority }),
        ...(isGlobal || number % 2 === 0 ? {} : { rebalance: 'auto', minAvailable: '50%' }),
      });
      const before = plane.view.services.get(made.id);
      // The mode of a service cannot change.
      if (before !== undefined && before.spec.mode.kind !== made.spec.mode.kind) return;
      put(
        plane,
        before === undefined ? made : { ...before, spec: made.spec, specVersion: before.specVersion + 1 },
      );
    }),
  fc.record({ place, replicas: fc.nat(5) }).map(
    ({ place: number, replicas }) =>
      (plane: ControlPlane) =>
        changeService(plane, number, (found) =>
          found.spec.mode.kind === 'global'
            ? found
            : { ...found, spec: { ...found.spec, mode: { kind: 'replicated', replicas } } },
        ),
  ),
  place.map((number) => (plane: ControlPlane) => {
    const found = pick(plane.view.services.keys(), number);
    if (found !== undefined) plane.apply([{ kind: 'remove', objectKind: 'service', id: found }]);
  }),
  fc.record({ place, state: fc.constantFrom<'ready' | 'down'>('ready', 'down') }).map(
    (change) => (plane: ControlPlane) =>
      changeNode(plane, change.place, (found) => ({
        ...found,
        status: { ...found.status, state: change.state },
      })),
  ),
  fc
    .record({
      place,
      availability: fc.constantFrom<'active' | 'drain'>('active', 'drain'),
      disk: fc.constantFrom('ssd', 'hdd'),
    })
    .map(
      ({ place: number, availability, disk }) =>
        (plane: ControlPlane) =>
          changeNode(plane, number, (found) => ({
            ...found,
            spec: { ...found.spec, availability, labels: { disk } },
          })),
    ),
  fc.record({ place, exists: fc.boolean() }).map(({ place: number, exists }) => (plane: ControlPlane) => {
    const id = `n${number % 4}`;
    if (!exists) plane.apply([{ kind: 'remove', objectKind: 'node', id }]);
    else if (!plane.view.nodes.has(id)) put(plane, node(id, { routerAddress: '' }));
  }),
  fc
    .record({
      place,
      state: fc.constantFrom<TaskState>(
        'READY',
        'RUNNING',
        'RUNNING',
        'RUNNING',
        'FAILED',
        'COMPLETE',
        'SHUTDOWN',
      ),
    })
    .map((change) => (plane: ControlPlane) => report(plane, change.place, change.state)),
  fc
    .constantFrom(10, 1_000, 6_000, 60_000, 24 * 3_600_000)
    .map((ms) => (plane: ControlPlane) => plane.passTime(ms)),
);

describe('controllers that only check changed objects', () => {
  it('make the same decisions as controllers that check all objects', async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { minLength: 5, maxLength: 40 }), (steps) => {
        const nodes = ['n0', 'n1', 'n2'].map((id) => node(id, { description: { memoryBytes: 4 * GIB } }));
        const plane = createControlPlane([cluster(), ...nodes, network('back', {}, '')]);
        plane.settle();
        for (const step of steps) {
          step(plane);
          plane.settle();
        }
      }),
      { numRuns: 100 },
    );
  });
});

describe('the agenda of a controller', () => {
  it('postpones a service whose wake-up time has already passed', () => {
    const view = viewOfState(stateFromObjects([], 1));
    const agenda = createAgenda();
    assert.ok(agenda.next(view, NOW_MS) !== undefined);
    agenda.recordDecision({ changes: [], wakes: new Map([['web', NOW_MS - 1]]) }, NOW_MS);
    assert.equal(agenda.next(view, NOW_MS), undefined);
    const dueAtMs = agenda.dueAtMs() ?? 0;
    assert.ok(dueAtMs > NOW_MS);
    assert.deepEqual([...(agenda.next(view, dueAtMs)?.services ?? [])], ['web']);
  });

  it('checks the services again that it skipped during a hold on their volume', () => {
    const volume = newVolume(0, { name: 'data', labels: {}, scope: 'one-node' }, 'n1');
    const held = { ...volume, hold: { id: 'h1', reason: '', sinceMs: 0 } };
    const state = stateFromObjects([cluster(), service('db'), held], 1);
    const view = viewOfState(state);
    const agenda = createAgenda();
    agenda.next(view, NOW_MS);
    agenda.recordDecision({ changes: [] }, NOW_MS);
    applyTransaction(state, { changes: [{ kind: 'put', object: volume }], proposedAtMs: 1 }, 2);
    assert.ok(agenda.next(view, NOW_MS)?.services.has('db'));
  });

  it('schedules an audit that finds what a wrong index hides, even if other work delays it', () => {
    const waiting = task('t1', 'web', 'PENDING');
    const state = stateFromObjects([cluster(), node('n1'), service('web'), waiting], 1);
    const view = viewOfState(state);
    state.pendingTasks.buckets.clear();
    const context = { nowMs: NOW_MS, newId: counter('new') };
    const agenda = createAgenda();
    const first = agenda.next(view, NOW_MS);
    assert.deepEqual(decideScheduling(view, context, first).changes, []);
    agenda.recordDecision({ changes: [] }, NOW_MS);

    agenda.audit();
    assert.ok(agenda.next(view, NOW_MS) !== undefined && agenda.isAuditing());
    agenda.recordDecision({ changes: [], unfinished: ['web'] }, NOW_MS);
    applyTransaction(state, { changes: [{ kind: 'put', object: service('other') }], proposedAtMs: 1 }, 2);
    assert.ok(agenda.next(view, NOW_MS) !== undefined && !agenda.isAuditing());
    agenda.recordDecision({ changes: [] }, NOW_MS);
    assert.ok(agenda.hasMore());
    const rest = agenda.next(view, NOW_MS);
    assert.ok(agenda.isAuditing());
    assert.equal(decideScheduling(plainView(view), context, rest).changes.length, 1);
  });
});
