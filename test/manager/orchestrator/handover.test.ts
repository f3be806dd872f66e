import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isWanted, type Task, type TaskState, type UpdatePolicy } from '../../../lib/domain/objects.ts';
import { type ModelStore, setObject, settle, tasksOf, webOf } from './model-store.ts';
import { node, type ServiceOptions } from './objects.ts';
import { updatedWeb } from './updated-web.ts';

const START = 100_000;

/** Returns a store with three running replicas of web:1 and a new update to web:2. */
function updated(update: Partial<UpdatePolicy>, options: ServiceOptions = {}): ModelStore {
  return updatedWeb(START, { restart: { delayMs: 1_000 }, update, ...options });
}

function newTasks(store: ModelStore): readonly Task[] {
  return tasksOf(store).filter((each) => isWanted(each) && each.specVersion === webOf(store).specVersion);
}

function report(store: ModelStore, { id }: Task, state: TaskState, error?: string, nodeId?: string): void {
  const current = store.view.tasks.get(id);
  assert(current !== undefined);
  const { nowMs } = store;
  setObject(store, {
    ...current,
    nodeId: nodeId ?? (current.nodeId || `n${current.slot}`),
    status: { state, timestampMs: nowMs, message: '', ...(error === undefined ? {} : { error }) },
    statusAppliedAtMs: nowMs,
    ...(state === 'RUNNING' ? { runningSinceMs: nowMs } : {}),
  });
  settle(store);
}

/** Changes only the update order of the service. */
function order(store: ModelStore, next: UpdatePolicy['order']): void {
  const { updateStatus: _, ...rest } = webOf(store);
  setObject(store, { ...rest, spec: { ...rest.spec, update: { ...rest.spec.update, order: next } } });
  settle(store);
}

function countOld(store: ModelStore): number {
  return ['old1', 'old2', 'old3'].filter((id) => store.view.tasks.get(id)?.desiredState === 'RUNNING').length;
}

describe('an update with an unavailable image', () => {
  for (const failureAction of ['pause', 'rollback', 'continue'] as const) {
    it(`stops no task with failure action ${failureAction}, and its status contains the reason`, () => {
      const store = updated({ failureAction, parallelism: 2 });
      for (let round = 0; round < 20; round++) {
        for (const next of newTasks(store)) {
          if (next.status.state === 'NEW') report(store, next, 'REJECTED', 'no such image: web:2');
        }
        assert.equal(countOld(store), 3);
        store.nowMs += 5_000;
        settle(store);
      }
      assert.match(webOf(store).updateStatus?.message ?? '', /no such image: web:2/);
      const states = { pause: 'paused', rollback: 'rollback_completed', continue: 'updating' };
      assert.equal(webOf(store).updateStatus?.state, states[failureAction]);
    });
  }

  it('respects its parallelism when the image becomes available', () => {
    const store = updated({ failureAction: 'continue', parallelism: 1 });
    for (const _slot of [1, 2, 3]) {
      const next = newTasks(store).find(({ status }) => status.state === 'NEW');
      if (next !== undefined) report(store, next, 'REJECTED');
    }
    store.nowMs += 60_000;
    settle(store);
    assert.equal(countOld(store), 3);
    for (const next of newTasks(store)) report(store, next, 'READY');
    assert.equal(countOld(store), 2);
  });

  it('stops no task while another slot moves from a drained node', () => {
    const store = updated({ parallelism: 1, delayMs: 1_000 });
    const [next] = newTasks(store);
    const old = store.view.tasks.get('old3');
    assert(next !== undefined && old !== undefined);
    report(store, next, 'PREPARING');
    setObject(store, { ...old, desiredState: 'SHUTDOWN', status: { ...old.status, state: 'SHUTDOWN' } });
    const { runningSinceMs: _, ...moved } = { ...old, id: 'moved3', nodeId: 'n2', inPlace: true };
    setObject(store, { ...moved, status: { ...old.status, state: 'STARTING' } });
    report(store, next, 'READY');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'RUNNING');
    assert.match(store.view.tasks.get(next.id)?.status.message ?? '', /waits for its turn: 1 of web/);
    report(store, { ...old, id: 'moved3' }, 'RUNNING');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'SHUTDOWN');
  });

  it('restarts the old task if it fails meanwhile', () => {
    const store = updated({});
    const [next] = newTasks(store);
    assert(next !== undefined);
    report(store, next, 'PREPARING');
    const old = store.view.tasks.get('old1');
    assert(old !== undefined);
    report(store, old, 'FAILED');
    report(store, next, 'REJECTED');
    const left = tasksOf(store).filter((each) => isWanted(each) && each.slot === 1);
    assert.deepEqual(
      left.map(({ spec }) => spec.container.image),
      ['web:1'],
    );
  });
});

describe('a new task that is ready to replace the old one', () => {
  for (const lost of [{ state: 'down' }, { state: 'unknown' }, { availability: 'drain' }] as const) {
    it(`does not replace it while its node is ${Object.values(lost)[0]}`, () => {
      const store = updated({ parallelism: 1 });
      const [next] = newTasks(store);
      assert(next !== undefined);
      setObject(store, node('n4', lost));
      report(store, next, 'READY', undefined, 'n4');
      assert.equal(countOld(store), 3);
    });
  }
});

describe('a change of the update order', () => {
  it('continues an update whose new task cannot run beside the old one', () => {
    const store = updated({ order: 'start-first' });
    const [next] = newTasks(store);
    assert(next !== undefined);
    report(store, next, 'PENDING', 'no suitable node (host port 80/tcp in use on 3 nodes)');
    assert.match(webOf(store).updateStatus?.message ?? '', /waiting for web\.1: .*host port 80/);
    order(store, 'stop-first');
    const [other, ...more] = newTasks(store);
    assert(other !== undefined);
    assert.deepEqual([other.id === next.id, other.inPlace, other.desiredState], [false, true, 'READY']);
    assert.deepEqual(more, []);
    report(store, other, 'READY');
    assert.equal(store.view.tasks.get('old1')?.desiredState, 'SHUTDOWN');
  });

  it('does not replace a new task that already has a node', () => {
    for (const [from, to] of [
      ['start-first', 'stop-first'],
      ['stop-first', 'start-first'],
    ] as const) {
      const store = updated({ order: from });
      const [next] = newTasks(store);
      assert(next !== undefined);
      report(store, next, 'PREPARING');
      order(store, to);
      assert.deepEqual(
        newTasks(store).map(({ id }) => id),
        [next.id],
      );
    }
  });
});

describe('a version of a service', () => {
  it('is proven after one of its tasks has run for the monitor period', () => {
    const store = updated({ parallelism: 0, monitorMs: 5_000 });
    setObject(store, { ...webOf(store), unproven: 'spec' });
    for (const next of newTasks(store)) {
      report(store, next, 'READY');
      const old = store.view.tasks.get(`old${next.slot}`);
      if (old !== undefined) report(store, old, 'SHUTDOWN');
      report(store, next, 'RUNNING');
    }
    assert.equal(webOf(store).unproven, 'spec');
    store.nowMs += 5_000;
    settle(store);
    assert.equal(webOf(store).unproven, undefined);
    assert.equal(webOf(store).updateStatus?.state, 'completed');
  });

  it('that never ran is not used for an automatic rollback', () => {
    const store = updated({ failureAction: 'rollback' });
    setObject(store, { ...webOf(store), unproven: 'previousSpec' });
    const [next] = newTasks(store);
    assert(next !== undefined);
    report(store, next, 'REJECTED');
    assert.equal(webOf(store).updateStatus?.state, 'paused');
    assert.match(webOf(store).updateStatus?.message ?? '', /no earlier version of the service ran/);
  });
});
