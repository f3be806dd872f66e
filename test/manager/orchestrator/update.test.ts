import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  isWanted,
  type Service,
  type Task,
  type TaskState,
  type UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { sampleManager } from '../store/store-samples.ts';
import { type ModelStore, modelStore, setObject, settle, tasksOf, webOf } from './model-store.ts';
import { changed, node, type ServiceOptions, service, task } from './objects.ts';
import { updatedWeb } from './updated-web.ts';

const START = 100_000;

/** Returns a store with three running replicas and a new update to the image web:2. */
function updated(
  update: Partial<UpdatePolicy>,
  options: ServiceOptions = {},
  fields: Partial<Service> = {},
): ModelStore {
  return updatedWeb(START, { restart: { delayMs: 0 }, update, ...options }, fields);
}

function status(store: ModelStore): [string | undefined, string | undefined] {
  const { updateStatus } = webOf(store);
  return [updateStatus?.state, updateStatus?.message];
}

/** Returns the latest task of a slot. */
function newest(store: ModelStore, slot: number): Task {
  const found = tasksOf(store).findLast((entry) => entry.slot === slot);
  assert(found !== undefined);
  return found;
}

/** Reports the state of a task as its agent does, and runs the controllers. */
function report(store: ModelStore, reported: Task, state: TaskState, error?: string): void {
  const { nowMs } = store;
  const current = store.view.tasks.get(reported.id) ?? reported;
  const isRunning = state === 'RUNNING';
  setObject(store, {
    ...current,
    nodeId: current.nodeId || `n${current.slot}`,
    status: { state, timestampMs: nowMs, message: '', ...(error === undefined ? {} : { error }) },
    statusAppliedAtMs: nowMs,
    ...(isRunning ? { runningSinceMs: nowMs } : {}),
  });
  settle(store);
}

function advance(store: ModelStore, byMs: number): void {
  store.nowMs += byMs;
  settle(store);
}

/** Reports that the new task of a slot is ready, and that the old one stops if it has to. */
function prepare(store: ModelStore, slot: number): void {
  report(store, newest(store, slot), 'READY');
  const old = store.view.tasks.get(`old${slot}`);
  if (old !== undefined && !isWanted(old)) report(store, old, 'SHUTDOWN');
}

function replace(store: ModelStore, slot: number): void {
  prepare(store, slot);
  report(store, newest(store, slot), 'RUNNING');
}

function images(store: ModelStore): readonly string[] {
  return tasksOf(store)
    .filter(isWanted)
    .map((entry) => entry.spec.container.image);
}

describe('a rolling update', () => {
  it('replaces as many tasks at the same time as its parallelism', () => {
    for (const [parallelism, expected] of [
      [1, 1],
      [2, 2],
      [0, 3],
    ] as const) {
      const store = updated({ parallelism });
      assert.equal(images(store).filter((image) => image === 'web:2').length, expected);
      assert.deepEqual(status(store), ['updating', 'update in progress']);
    }
  });

  it('replaces one task after another, and is complete after the monitor period of the last one', () => {
    const store = updated({ monitorMs: 5_000 });
    for (const slot of [1, 2, 3]) replace(store, slot);
    assert.deepEqual(status(store), ['updating', 'update in progress']);
    assert.equal(store.wakeAtMs, START + 5_000);
    advance(store, 5_000);
    assert.deepEqual(status(store), ['completed', 'update completed']);
    assert.equal(webOf(store).updateStatus?.completedAtMs, START + 5_000);
    assert.deepEqual(images(store), ['web:2', 'web:2', 'web:2']);
  });

  it('waits for the configured delay between two slots', () => {
    const store = updated({ delayMs: 3_000 });
    replace(store, 1);
    assert.equal(newest(store, 2).id, 'old2');
    assert.equal(store.wakeAtMs, START + 3_000);
    advance(store, 3_000);
    assert.notEqual(newest(store, 2).id, 'old2');
  });

  it('with stop-first stops the old task when the new one is ready, which then starts', () => {
    const store = updated({});
    const next = newest(store, 1);
    const wanted = () => ['old1', next.id].map((id) => store.view.tasks.get(id)?.desiredState);
    for (const state of ['PENDING', 'ASSIGNED', 'ACCEPTED', 'PREPARING'] as const) {
      report(store, next, state);
      assert.deepEqual(wanted(), ['RUNNING', 'READY'], state);
    }
    report(store, next, 'READY');
    assert.deepEqual(wanted(), ['SHUTDOWN', 'READY']);
    advance(store, 10_000);
    assert.deepEqual(wanted(), ['SHUTDOWN', 'READY']);
    const old = store.view.tasks.get('old1');
    assert(old !== undefined);
    report(store, old, 'SHUTDOWN');
    assert.deepEqual(wanted(), ['SHUTDOWN', 'RUNNING']);
  });

  it('with start-first stops the old task when the new one runs', () => {
    const store = updated({ order: 'start-first' });
    const next = newest(store, 1);
    assert.equal(next.desiredState, 'RUNNING');
    report(store, next, 'STARTING');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'RUNNING');
    report(store, next, 'RUNNING');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'SHUTDOWN');
    assert.equal(newest(store, 2).spec.container.image, 'web:2');
  });

  it('with start-first waits for the delay after each task', () => {
    const store = updated({ order: 'start-first', delayMs: 8_000 });
    for (const slot of [1, 2]) {
      report(store, newest(store, slot), 'RUNNING');
      advance(store, 7_999);
      assert.equal(newest(store, slot + 1).id, `old${slot + 1}`);
      advance(store, 1);
      assert.equal(newest(store, slot + 1).spec.container.image, 'web:2');
    }
  });

  it('starts with slots whose task does not run', () => {
    const store = modelStore([]);
    const before = service({ mode: { kind: 'replicated', replicas: 2 } });
    for (const object of [
      node('n1'),
      changed(before, { mode: { kind: 'replicated', replicas: 2 }, image: 'web:2' }),
      task('old1', before, { slot: 1 }),
      task('old2', before, { slot: 2, state: 'PREPARING' }),
    ]) {
      setObject(store, object);
    }
    settle(store);
    assert.equal(newest(store, 1).id, 'old1');
    assert.equal(newest(store, 2).spec.container.image, 'web:2');
  });

  it('replaces a task that ended and must not be restarted', () => {
    const before = service({ restart: { condition: 'none' } });
    const after = changed(before, { restart: { condition: 'none' }, image: 'web:2' });
    const done = task('old1', before, { state: 'COMPLETE', desired: 'SHUTDOWN' });
    const store = modelStore([after, node('n1'), done], START);
    settle(store);
    assert.equal(newest(store, 1).spec.container.image, 'web:2');
    assert.equal(newest(store, 1).desiredState, 'RUNNING');
  });

  it('does not start if only the number of replicas changes', () => {
    const before = service({ mode: { kind: 'replicated', replicas: 1 } });
    const after = changed(before, { mode: { kind: 'replicated', replicas: 2 } });
    const store = modelStore([after, node('n1'), task('old1', before)], START);
    settle(store);
    assert.equal(webOf(store).updateStatus, undefined);
    assert.equal(tasksOf(store).length, 2);
  });

  it('reports the task for which no node is suitable', () => {
    const store = updated({});
    const next = newest(store, 1);
    const message = 'no suitable node (insufficient memory on 3 nodes)';
    setObject(store, { ...next, status: { ...next.status, state: 'PENDING', message, error: message } });
    settle(store);
    assert.deepEqual(status(store), ['updating', `update in progress, waiting for web.1: ${message}`]);
    replace(store, 1);
    assert.deepEqual(status(store), ['updating', 'update in progress']);
  });

  it('respects its parallelism if the service is scaled meanwhile', () => {
    const store = updated({});
    const { updateStatus: _, ...rest } = webOf(store);
    store.nowMs += 1_000;
    setObject(store, { ...rest, spec: { ...rest.spec, mode: { kind: 'replicated', replicas: 4 } } });
    settle(store);
    assert.equal(status(store)[0], 'updating');
    assert.deepEqual(images(store).filter((image) => image === 'web:1').length, 3);
    assert.equal(images(store).filter((image) => image === 'web:2').length, 2);
    assert.equal(newest(store, 4).spec.container.image, 'web:2');
  });

  it('creates another task if the new one was stopped before it ran', () => {
    const store = updated({ order: 'start-first' });
    const next = newest(store, 1);
    setObject(store, { ...next, desiredState: 'SHUTDOWN' });
    settle(store);
    assert.notEqual(newest(store, 1).id, next.id);
    assert.equal(newest(store, 1).spec.container.image, 'web:2');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'RUNNING');
  });

  it('starts again if the specification changes meanwhile', () => {
    const store = updated({});
    const { updateStatus: _, ...rest } = webOf(store);
    const outdated = newest(store, 1);
    report(store, outdated, 'PREPARING');
    const spec = changed(rest, { mode: { kind: 'replicated', replicas: 3 }, image: 'web:3' });
    setObject(store, spec);
    report(store, outdated, 'READY');
    assert.equal(newest(store, 1).spec.container.image, 'web:3');
    assert.deepEqual([...images(store)].sort(), ['web:1', 'web:1', 'web:1', 'web:3']);
  });
});

describe('an update with a failed task', () => {
  it('pauses and reports the task', () => {
    const store = updated({});
    const next = newest(store, 1);
    report(store, next, 'REJECTED', 'image web:2 could not be had');
    assert.deepEqual(status(store), ['paused', 'update paused: web.1 failed: image web:2 could not be had']);
    advance(store, 3_600_000);
    assert.equal(newest(store, 2).id, 'old2');
  });

  it('keeps the old task with start-first if the new one fails before it runs', () => {
    const store = updated({ order: 'start-first' });
    report(store, newest(store, 1), 'FAILED');
    assert.equal(status(store)[0], 'paused');
    assert.deepEqual(images(store), ['web:1', 'web:1', 'web:1']);
  });

  it('only counts failures within the monitor period', () => {
    for (const [afterMs, state] of [
      [4_999, 'paused'],
      [5_000, 'updating'],
    ] as const) {
      const store = updated({ monitorMs: 5_000 });
      replace(store, 1);
      const first = newest(store, 1);
      store.nowMs += afterMs;
      report(store, first, 'FAILED');
      assert.equal(status(store)[0], state);
    }
  });

  it('does not count completed tasks as failures, and is complete when all are', () => {
    for (const condition of ['none', 'on-failure'] as const) {
      const store = updated({ monitorMs: 5_000 }, { restart: { condition, delayMs: 0 } });
      for (const slot of [1, 2, 3]) {
        replace(store, slot);
        report(store, newest(store, slot), 'COMPLETE');
      }
      advance(store, 5_000);
      assert.deepEqual(status(store), ['completed', 'update completed'], condition);
    }
  });

  it('accepts failures up to the maximum ratio', () => {
    const store = updated({ maxFailureRatio: 0.4 });
    report(store, newest(store, 1), 'FAILED');
    assert.equal(status(store)[0], 'updating');
    report(store, newest(store, 2), 'FAILED');
    assert.equal(status(store)[0], 'paused');
  });

  it('replaces the remaining tasks with failure action "continue"', () => {
    const store = updated({ failureAction: 'continue' });
    for (const slot of [1, 2, 3]) {
      prepare(store, slot);
      report(store, newest(store, slot), 'FAILED');
    }
    assert.deepEqual(status(store), ['completed', 'update completed']);
  });

  it('keeps the protection that came with the failed version', () => {
    const store = updated({ failureAction: 'rollback' });
    const web = webOf(store);
    const open = { routes: [{ host: 'a.test', path: '', port: 80 }], redirects: [] };
    const spec = { ...web.spec, ingress: { ...open, allowed: ['10.0.0.0/8'] } };
    setObject(store, { ...web, spec, previousSpec: { ...(web.previousSpec ?? spec), ingress: open } });
    report(store, newest(store, 1), 'FAILED', 'exit 1');
    assert.match(status(store)[1] ?? '', /exit 1; its domains keep their newer protection/);
    assert.deepEqual(webOf(store).spec.ingress?.allowed, ['10.0.0.0/8']);
  });

  it('returns to the previous specification with failure action "rollback"', () => {
    const store = updated({ failureAction: 'rollback' });
    const next = newest(store, 1);
    prepare(store, 1);
    report(store, next, 'FAILED', 'exit 1');
    const reason = 'update rolled back: web.1 failed: exit 1';
    assert.deepEqual(status(store), ['rollback_started', reason]);
    assert.equal(webOf(store).spec.task.container.image, 'web:1');
    assert.equal(webOf(store).previousSpec, undefined);
    assert.equal(webOf(store).specVersion, 3);
    assert.equal(store.view.tasks.get('old2')?.desiredState, 'RUNNING');
    const back = newest(store, 1);
    assert.equal(back.specVersion, 3);
    report(store, back, 'READY');
    report(store, back, 'RUNNING');
    advance(store, 5_000);
    assert.deepEqual(status(store), ['rollback_completed', reason]);
    assert.deepEqual(images(store), ['web:1', 'web:1', 'web:1']);
  });

  it('creates a revision for an automatic rollback', () => {
    const store = updated({ failureAction: 'rollback' });
    setObject(store, sampleManager('m1', LOG_FORMAT));
    prepare(store, 1);
    report(store, newest(store, 1), 'FAILED');
    const revisions = store.view.revisionsOfService('web');
    assert.deepEqual(
      revisions.map(({ number, author, formerOutcome }) => [number, author, formerOutcome]),
      [
        [1, '', undefined],
        [2, 'automatic rollback', 'failed'],
      ],
    );
  });

  it('pauses if the rollback fails too', () => {
    const store = updated({ failureAction: 'rollback' }, { rollback: { failureAction: 'rollback' } });
    prepare(store, 1);
    report(store, newest(store, 1), 'FAILED');
    const back = newest(store, 1);
    report(store, back, 'FAILED');
    assert.deepEqual(status(store), ['rollback_paused', 'rollback paused: web.1 failed']);
  });

  it('pauses if there is no previous specification', () => {
    const store = updated({ failureAction: 'rollback' });
    const { previousSpec: _, ...rest } = webOf(store);
    setObject(store, rest);
    report(store, newest(store, 1), 'FAILED');
    assert.equal(status(store)[0], 'paused');
    assert.match(status(store)[1] ?? '', /no earlier version of the service ran/);
  });

  it('does not count the failure of a node', () => {
    const store = updated({});
    report(store, newest(store, 1), 'PREPARING');
    setObject(store, node('n1', { state: 'down', updatedAtMs: START }));
    settle(store);
    assert.equal(status(store)[0], 'updating');
    assert.equal(newest(store, 1).status.state, 'NEW');
  });

  it('continues when the user starts another update', () => {
    const store = updated({});
    report(store, newest(store, 1), 'FAILED');
    const paused = webOf(store);
    setObject(store, changed(paused, { mode: { kind: 'replicated', replicas: 3 }, image: 'web:3' }));
    settle(store);
    assert.equal(status(store)[0], 'updating');
    assert.equal(newest(store, 1).spec.container.image, 'web:3');
  });
});

describe('an update, or a rollback that a user requests,', () => {
  it('follows the policy for its kind', () => {
    const status0 = {
      state: 'rollback_started',
      startedAtMs: START,
      message: 'manually requested rollback',
    } as const;
    const store = updated({}, { rollback: { parallelism: 2 } }, { updateStatus: status0 });
    assert.equal(images(store).filter((image) => image === 'web:2').length, 2);
    assert.deepEqual(status(store), ['rollback_started', 'rollback in progress']);
  });

  it('fails if a new task does not start before the deadline', () => {
    const late = updated({ parallelism: 1 });
    const waiting = newest(late, 1);
    setObject(late, { ...waiting, status: { ...waiting.status, message: 'no suitable node (1 node full)' } });
    advance(late, 9 * 60_000);
    assert.equal(status(late)[0], 'updating');
    advance(late, 2 * 60_000);
    const [state, message] = status(late);
    assert.equal(state, 'paused');
    assert.match(message ?? '', /^update paused: web\.1 did not start in time: no suitable node/);
    assert.ok(
      tasksOf(late)
        .filter(isWanted)
        .some(({ id }) => id === 'old1'),
      'the old task continues to run',
    );

    const withoutDeadline = updated({ parallelism: 1, deadlineMs: 0 });
    advance(withoutDeadline, 24 * 3_600_000);
    assert.equal(status(withoutDeadline)[0], 'updating');
  });

  it('wakes for the deadline of a slot whose successor was taken back, while another slot has its turn', () => {
    const store = updated({ parallelism: 2 });
    // Ten minutes, and the time that the old task may take to stop.
    const deadlineAtMs = START + 612_000;
    advance(store, 60_000);
    replace(store, 1);
    // Slot 3 has begun a minute later, and now takes the only turn.
    const web = webOf(store);
    setObject(store, { ...web, spec: { ...web.spec, update: { ...web.spec.update, parallelism: 1 } } });
    setObject(store, { ...newest(store, 2), desiredState: 'SHUTDOWN' });
    advance(store, 60_000);
    assert.equal(store.wakeAtMs, deadlineAtMs);
    advance(store, deadlineAtMs - store.nowMs);
    assert.match(status(store).join(), /^paused,update paused: web\.2 did not start in time/);
  });

  it('has the same deadline if the service is scaled meanwhile', () => {
    const store = updated({});
    const { updateStatus: _, ...rest } = webOf(store);
    store.nowMs += 1_000;
    setObject(store, { ...rest, spec: { ...rest.spec, mode: { kind: 'replicated', replicas: 4 } } });
    settle(store);
    advance(store, 11 * 60_000);
    assert.match(status(store).join(), /^paused,update paused: web\.1 did not start in time/);
  });

  it('is complete at the deadline even if an updated task lost its node and has no new one yet', () => {
    const store = updated({});
    for (const slot of [1, 2, 3]) replace(store, slot);
    setObject(store, node('n1', { state: 'down' }));
    settle(store);
    assert.equal(newest(store, 1).runningSinceMs, undefined);
    advance(store, 9 * 60_000);
    assert.equal(status(store)[0], 'updating');
    advance(store, 2 * 60_000);
    assert.deepEqual(status(store), ['completed', 'update completed']);
  });
});
