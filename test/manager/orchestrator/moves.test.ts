import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import { decideReplicated } from '../../../manager/orchestrator/replicated.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { modelStore, setObject, step, tasksOf } from './model-store.ts';
import { type NodeOptions, node, type ServiceOptions, service, task } from './objects.ts';

const NOW = 100_000;
const REPLICAS = 4;

function web(options: ServiceOptions = {}): Service {
  return service({ mode: { kind: 'replicated', replicas: REPLICAS }, ...options });
}

/** Returns a store whose replicas run on n1, with replacements on n2 in the given state, if any. */
function drainedNode(owner: Service, options: NodeOptions, replacements?: Partial<Task>) {
  const slots = Array.from({ length: REPLICAS }, (_, index) => index + 1);
  const tasks = slots.flatMap((slot) => {
    const old = task(`old${slot}`, owner, { slot });
    if (replacements === undefined) return [old];
    const next = task(`next${slot}`, owner, { slot, nodeId: 'n2', state: 'READY', desired: 'READY' });
    return [old, { ...next, ...replacements }];
  });
  return modelStore([owner, node('n1', options), node('n2'), ...tasks], NOW);
}

const DRAIN = { availability: 'drain' } as const;
const old = ({ id }: Task): boolean => id.startsWith('old');
const isStopped = ({ desiredState }: Task): boolean => desiredState === 'SHUTDOWN';

describe('tasks of a drained node', () => {
  const paces: readonly [string, ServiceOptions, number][] = [
    ['all at the same time by default', {}, REPLICAS],
    ['with the parallelism of updates', { update: { parallelism: 2 } }, 2],
    ['one at a time with an update delay', { update: { parallelism: 1, delayMs: 10_000 } }, 1],
    ['one at a time with update order start-first', { update: { order: 'start-first' } }, 1],
    ['one at a time with a disruption budget', { minAvailable: '1' }, 1],
    ['all with parallelism 0', { minAvailable: '1', update: { parallelism: 0 } }, REPLICAS],
  ];
  for (const [what, options, count] of paces) {
    it(`get replacements ${what}`, () => {
      const store = drainedNode(web(options), DRAIN);
      step(store, decideRestart);
      assert.equal(tasksOf(store).length, REPLICAS + count);
      assert(!tasksOf(store).some(isStopped));
      assert.deepEqual(step(store, decideRestart), [], 'the other tasks wait');
    });
  }

  it('are replaced by ready tasks as far as the disruption budget allows, and waiting ones show the reason', () => {
    const store = drainedNode(web({ minAvailable: '75%' }), DRAIN, { inPlace: true });
    step(store, decideRestart);
    assert.equal(tasksOf(store).filter(isStopped).length, 1);
    const [, , , next] = tasksOf(store);
    const message = 'waits until other tasks are ready: web needs at least 75% available (--min-available)';
    assert.equal(next?.status.message, message);
    assert.deepEqual(step(store, decideRestart), []);
  });

  it('are replaced with the parallelism of updates, even if all replacements are ready', () => {
    const store = drainedNode(web({ update: { parallelism: 2 } }), DRAIN, { inPlace: true });
    step(store, decideRestart);
    assert.equal(tasksOf(store).filter(isStopped).length, 2);
    const waiting = tasksOf(store).filter(({ status }) =>
      /^waits for its turn: 2 of web/.test(status.message),
    );
    assert.equal(waiting.length, 2);
    assert.deepEqual(step(store, decideRestart), []);
  });

  it('do not stop while the disruption budget requires them, even if replacements run', () => {
    const owner = web({ minAvailable: '4', update: { order: 'start-first' } });
    const store = drainedNode(owner, DRAIN, {
      desiredState: 'RUNNING',
      status: { state: 'RUNNING', timestampMs: 0, message: '', health: 'unhealthy' },
    });
    step(store, decideReplicated);
    assert.equal(tasksOf(store).filter(isStopped).length, 0);
    assert.match(tasksOf(store)[0]?.status.message ?? '', /web needs at least 4 available/);
  });

  it('stop when their replacements run, even if a later update will replace both', () => {
    const owner = web({ update: { order: 'start-first' } });
    const store = drainedNode(owner, DRAIN, {
      desiredState: 'RUNNING',
      status: { state: 'RUNNING', timestampMs: 0, message: '' },
    });
    const { task: before } = owner.spec;
    const next = { ...before, container: { ...before.container, image: 'web:9' } };
    setObject(store, { ...owner, spec: { ...owner.spec, task: next }, specVersion: owner.specVersion + 1 });
    step(store, decideReplicated);
    assert.deepEqual(tasksOf(store).filter(isStopped), tasksOf(store).filter(old));
  });

  it('stop at the deadline of the drain, regardless of the disruption budget', () => {
    const store = drainedNode(web({ minAvailable: '100%' }), { ...DRAIN, drainUntilMs: NOW + 5_000 });
    step(store, decideRestart);
    assert.equal(store.wakeAtMs, NOW + 5_000);
    assert.equal(tasksOf(store).filter(isStopped).length, 0);
    store.nowMs = NOW + 5_000;
    step(store, decideRestart);
    assert(tasksOf(store).filter(old).every(isStopped));
  });

  it('continue to run if the node of their replacements fails, and get new ones', () => {
    const store = drainedNode(web(), DRAIN, { inPlace: true });
    setObject(store, node('n2', { state: 'down' }));
    step(store, decideRestart);
    assert(!tasksOf(store).filter(old).some(isStopped));
    const waiting = tasksOf(store).filter((one) => !old(one) && !isStopped(one));
    assert.deepEqual(
      waiting.map(({ inPlace, slot }) => [inPlace, slot]),
      [1, 2, 3, 4].map((slot) => [true, slot]),
    );
  });

  it('continue to run if their replacements fail, and get new ones after a delay', () => {
    const status = { state: 'REJECTED', timestampMs: 0, message: '', error: 'no such image' } as const;
    const store = drainedNode(web({ minAvailable: '100%' }), DRAIN, { inPlace: true, status });
    step(store, decideRestart);
    assert.equal(tasksOf(store).filter(old).filter(isStopped).length, 0);
    const again = tasksOf(store).filter(({ id }) => !/^(?:old|next)/.test(id));
    assert.deepEqual(
      again.map(({ startNotBeforeMs }) => startNotBeforeMs),
      Array.from({ length: REPLICAS }, () => NOW + 5_000),
    );
  });
});

describe('a running replica whose node no longer satisfies the constraints', () => {
  const owner = service({ constraints: ['node.labels.disk==ssd'] });
  const nodes = [node('n1', { labels: { disk: 'hdd' } }), node('n2', { labels: { disk: 'ssd' } })];

  it('runs until it has a replacement on another node, and its status contains the reason', () => {
    const store = modelStore([owner, ...nodes, task('old', owner)], NOW);
    step(store, decideRestart);
    const [before, next] = tasksOf(store);
    assert.equal(before?.desiredState, 'RUNNING');
    assert(next?.inPlace === true && next.desiredState === 'READY');
    assert.match(next.status.message, /no longer satisfies the constraint node\.labels\.disk==ssd$/);

    const prepared: Task = { ...next, nodeId: 'n2', status: { ...next.status, state: 'READY' } };
    const later = modelStore([owner, ...nodes, task('old', owner), prepared], NOW);
    step(later, decideRestart);
    assert.equal(tasksOf(later)[0]?.desiredState, 'SHUTDOWN');
    assert.match(tasksOf(later)[0]?.status.message ?? '', /^stopped by the managers: its node no longer/);
  });

  it('is not replaced if its node satisfies the constraints again', () => {
    const suitable = node('n1', { labels: { disk: 'ssd' } });
    const next = task(
      'next',
      owner,
      { state: 'PREPARING', desired: 'READY', nodeId: 'n2' },
      { inPlace: true },
    );
    const store = modelStore([owner, suitable, node('n2'), task('old', owner), next], NOW);
    step(store, decideReplicated);
    assert.deepEqual(
      tasksOf(store).map(({ desiredState }) => desiredState),
      ['RUNNING', 'SHUTDOWN'],
    );
  });
});
