import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { RestartPolicy, Service, Task, TaskState } from '../../../lib/domain/objects.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { MAX_DRAIN_WAIT_MS } from '../../../manager/orchestrator/leaving.ts';
import { MAX_STOP_WAIT_MS } from '../../../manager/orchestrator/promotion.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { modelStore, setObject, step, tasksOf } from './model-store.ts';
import { changed, type NodeOptions, node, service, type TaskOptions, task } from './objects.ts';

const NOW = 100_000;

function webWith(restart: Partial<RestartPolicy> = {}): Service {
  return service({ restart });
}

/** Returns the old task and its replacement after one pass of the controller. */
function outcome(
  owner: Service,
  options: TaskOptions,
  fields: Partial<Task> = {},
  nodeOptions: NodeOptions = {},
) {
  const store = modelStore([owner, node('n1', nodeOptions), task('old', owner, options, fields)], NOW);
  step(store, decideRestart);
  assert.deepEqual(step(store, decideRestart), [], 'a second pass changes nothing');
  const [old, next] = tasksOf(store);
  assert(old !== undefined);
  return { old, next, wakeAtMs: store.wakeAtMs };
}

describe('the restart policy', () => {
  const cases: readonly [RestartPolicy['condition'], TaskState, boolean][] = [
    ['any', 'COMPLETE', true],
    ['any', 'FAILED', true],
    ['any', 'REJECTED', true],
    ['any', 'SHUTDOWN', true],
    ['on-failure', 'COMPLETE', false],
    ['on-failure', 'FAILED', true],
    ['on-failure', 'REJECTED', true],
    ['none', 'COMPLETE', false],
    ['none', 'FAILED', false],
  ];
  for (const [condition, state, isReplaced] of cases) {
    it(`${condition}: a ${state} task is ${isReplaced ? '' : 'not '}replaced`, () => {
      const { old, next } = outcome(webWith({ condition }), { state });
      assert.equal(old.desiredState, 'SHUTDOWN');
      assert.equal(next !== undefined, isReplaced);
    });
  }

  it('starts the replacement after the delay', () => {
    const owner = webWith({ delayMs: 5_000 });
    const store = modelStore([owner, node('n1'), task('old', owner, { state: 'FAILED' })], NOW);
    step(store, decideRestart);
    assert.equal(tasksOf(store)[1]?.desiredState, 'READY');
    assert.equal(tasksOf(store)[1]?.startNotBeforeMs, NOW + 5_000);
    step(store, decideRestart);
    assert.equal(store.wakeAtMs, NOW + 5_000);
    store.nowMs = NOW + 5_000;
    step(store, decideRestart);
    assert.equal(tasksOf(store)[1]?.desiredState, 'RUNNING');
  });

  it('starts the replacement immediately without a delay', () => {
    const { next } = outcome(webWith({ delayMs: 0 }), { state: 'FAILED' });
    assert.equal(next?.desiredState, 'RUNNING');
    assert.equal(next?.startNotBeforeMs, undefined);
  });

  it('doubles the delay after each quick failure, up to a minute', () => {
    const owner = webWith({ delayMs: 5_000 });
    for (const [quickFailures, delayMs] of [
      [0, 5_000],
      [1, 10_000],
      [2, 20_000],
      [3, 40_000],
      [4, 60_000],
      [40, 60_000],
    ]) {
      const restarts = { count: 9, quickFailures: quickFailures ?? 0, recentAtMs: [] };
      const { next } = outcome(owner, { state: 'FAILED' }, { restarts });
      assert.equal((next?.startNotBeforeMs ?? 0) - NOW, delayMs);
    }
  });

  it('resets the delay if the task ran for a while or completed', () => {
    const restarts = { count: 9, quickFailures: 4, recentAtMs: [] };
    const ranLong = { restarts, runningSinceMs: 1_000, statusAppliedAtMs: 20_000 };
    for (const [state, fields] of [
      ['FAILED', ranLong],
      ['COMPLETE', { restarts }],
    ] as const) {
      const { next } = outcome(webWith({ delayMs: 5_000 }), { state }, fields);
      assert.equal(next?.startNotBeforeMs, NOW + 5_000);
      assert.equal(next?.restarts?.quickFailures, 0);
    }
  });

  it('allows maxAttempts restarts', () => {
    const owner = webWith({ maxAttempts: 2 });
    const after = (count: number) =>
      outcome(owner, { state: 'FAILED' }, { restarts: { count, quickFailures: 0, recentAtMs: [] } }).next;
    assert.equal(after(1)?.restarts?.count, 2);
    assert.equal(after(2), undefined);
  });

  it('only counts restarts in the window before the end of the task', () => {
    const owner = webWith({ maxAttempts: 2, windowMs: 10_000 });
    const ended = (recentAtMs: readonly number[]) =>
      task(
        'old',
        owner,
        { state: 'FAILED' },
        {
          statusAppliedAtMs: 50_000,
          restarts: { count: 99, quickFailures: 0, recentAtMs },
        },
      );
    assert.equal(mayRestart(ended([41_000, 45_000])), false);
    assert.equal(mayRestart(ended([39_000, 45_000])), true);
  });

  it('stores the times of the last restarts if there is a window, at most maxAttempts', () => {
    const owner = webWith({ maxAttempts: 2, windowMs: 10_000 });
    const restarts = { count: 2, quickFailures: 0, recentAtMs: [1, 2] };
    const { next } = outcome(owner, { state: 'FAILED' }, { restarts, statusAppliedAtMs: NOW });
    assert.deepEqual(next?.restarts?.recentAtMs, [2, NOW]);
  });
});

describe('a task whose node is not available', () => {
  const cases: readonly [string, NodeOptions][] = [
    ['down', { state: 'down' }],
    ['drained', { availability: 'drain' }],
  ];
  for (const [what, options] of cases) {
    it(`is replaced without a delay, and without counting an attempt, if the node is ${what}`, () => {
      const restarts = { count: 1, quickFailures: 1, recentAtMs: [] };
      const { old, next } = outcome(
        webWith({ condition: 'on-failure', maxAttempts: 1 }),
        {},
        { restarts },
        options,
      );
      assert.equal(old.desiredState, what === 'down' ? 'SHUTDOWN' : 'RUNNING');
      assert.equal(next?.startNotBeforeMs, undefined);
      assert.deepEqual(next?.restarts, restarts);
      assert.equal(next?.nodeId, '');
      assert.equal(next?.desiredState, what === 'down' ? 'RUNNING' : 'READY');
    });
  }

  it('is replaced if the node was removed', () => {
    const { next } = outcome(webWith(), { nodeId: 'gone' });
    assert.equal(next?.desiredState, 'RUNNING');
  });

  it('is not replaced if the node is paused, disconnected or in an unknown state', () => {
    for (const options of [
      { availability: 'pause' },
      { state: 'unknown' },
      { state: 'disconnected' },
    ] as const) {
      const { old, next } = outcome(webWith(), {}, {}, options);
      assert.equal(old.desiredState, 'RUNNING');
      assert.equal(next, undefined);
    }
  });

  it('has a replacement that waits until the end of the current delay', () => {
    const fields = { startNotBeforeMs: NOW + 9_000, createdAtMs: NOW - 1_000 };
    const { next } = outcome(webWith(), { state: 'ASSIGNED', desired: 'READY' }, fields, { state: 'down' });
    assert.equal(next?.startNotBeforeMs, NOW + 9_000);
    assert.equal(next?.desiredState, 'READY');
  });
});

describe('the replacement of a task', () => {
  /** Returns the result of one pass with a task on a drained node, whose replacement is in this state. */
  function drained(state: TaskState, fields: Partial<Task> = {}, nowMs = NOW) {
    const owner = webWith();
    const next = task('next', owner, { state, desired: 'READY', nodeId: 'n2' }, { inPlace: true, ...fields });
    const nodes = [node('n1', { availability: 'drain' }), node('n2')];
    const store = modelStore([owner, ...nodes, task('old', owner), next], nowMs);
    step(store, decideRestart);
    return { store, wanted: tasksOf(store).map(({ desiredState }) => desiredState) };
  }

  it('starts after the task on the drained node has stopped, which happens when the replacement is ready', () => {
    for (const state of ['NEW', 'PENDING', 'ASSIGNED', 'PREPARING'] as const) {
      assert.deepEqual(drained(state).wanted, ['RUNNING', 'READY'], state);
    }
    const { store, wanted } = drained('READY');
    assert.deepEqual(wanted, ['SHUTDOWN', 'READY']);
    step(store, decideRestart);
    assert.equal(store.wakeAtMs, NOW + 10_000 + 2_000 + MAX_STOP_WAIT_MS);
    const old = tasksOf(store)[0];
    assert(old !== undefined);
    setObject(store, { ...old, status: { ...old.status, state: 'SHUTDOWN' } });
    step(store, decideRestart);
    assert.equal(tasksOf(store)[1]?.desiredState, 'RUNNING');
  });

  it('does not delay a drain if it finds no node, fails or takes too long', () => {
    const status = { state: 'PENDING', timestampMs: 0, message: 'no node', error: 'no node' } as const;
    assert.equal(drained('PENDING', { status }).wanted[0], 'SHUTDOWN');
    assert.equal(drained('REJECTED').wanted[0], 'SHUTDOWN');
    assert.equal(drained('PREPARING', {}, MAX_DRAIN_WAIT_MS - 1).wanted[0], 'RUNNING');
    assert.equal(drained('PREPARING', {}, MAX_DRAIN_WAIT_MS).wanted[0], 'SHUTDOWN');
  });

  it('starts after a timeout if the old task does not stop', () => {
    const { store } = drained('READY');
    store.nowMs = NOW + 12_000 + MAX_STOP_WAIT_MS;
    step(store, decideRestart);
    assert.equal(tasksOf(store)[1]?.desiredState, 'RUNNING');
  });

  it('is replaced itself if it has a port or address that the old task still uses', () => {
    const owner = webWith();
    const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host' }] as const;
    const attachments = [{ networkId: 'net', address: '10.0.0.9', aliases: [] }];
    for (const held of [{ ports }, { attachments }]) {
      const old = task('old', owner, { desired: 'SHUTDOWN' }, held);
      const next = task('next', owner, { state: 'READY', desired: 'READY' }, { inPlace: true, ...held });
      const store = modelStore([owner, node('n1'), old, next], NOW);
      step(store, decideRestart);
      assert.equal(tasksOf(store)[1]?.desiredState, 'SHUTDOWN');
    }
  });

  it('of an outdated task has the old version, because only updates change versions', () => {
    const before = webWith();
    const after: Service = {
      ...changed(before, { image: 'web:2' }),
      updateStatus: { state: 'paused', startedAtMs: 0, message: '' },
    };
    const store = modelStore([after, node('n1'), task('old', before, { state: 'FAILED' })], NOW);
    step(store, decideRestart);
    assert.equal(tasksOf(store)[1]?.spec.container.image, 'web:1');
    assert.equal(tasksOf(store)[1]?.specVersion, 1);
  });

  it('is not created for a failed new task of a paused update while the old task runs', () => {
    const before = webWith();
    const after = changed(before, { image: 'web:2' });
    for (const [state, count] of [
      ['paused', 2],
      ['updating', 3],
    ] as const) {
      const owner: Service = { ...after, updateStatus: { state, startedAtMs: 0, message: '' } };
      const tasks = [task('old', before), task('new', owner, { state: 'FAILED' })];
      const store = modelStore([owner, node('n1'), ...tasks], NOW);
      step(store, decideRestart);
      assert.equal(tasksOf(store).length, count);
      assert.equal(tasksOf(store)[0]?.desiredState, 'RUNNING');
    }
  });

  it('of a task of a global service runs on the same node', () => {
    const owner = service({ mode: { kind: 'global' } });
    const { next } = outcome(owner, { state: 'FAILED' });
    assert.equal(next?.nodeId, 'n1');
    assert.equal(next?.slot, 0);
  });
});
