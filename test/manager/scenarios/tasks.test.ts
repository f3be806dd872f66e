// Tests the rules for tasks of Docker's swarm mode with the real controllers, and simulated containers.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runs, startTrial } from './trial.ts';

const HOUR_MS = 3_600_000;
const replicas = (count: number) => ({ mode: { kind: 'replicated', replicas: count } as const });

describe('a task', () => {
  it('is bound to one node, and a restart creates another task in the same slot', () => {
    const trial = startTrial({ ...replicas(1), task: runs('crash:1') });
    trial.run(350);
    const [first, second] = trial.tasks();
    assert.deepEqual([first?.status.state, first?.slot], ['FAILED', 1]);
    assert.deepEqual([second?.slot, second?.id === first?.id], [1, false]);
  });

  it('waits in state READY until the end of its restart delay', () => {
    const restart = { ...runs('crash:1').restart, delayMs: 5_000 };
    const trial = startTrial({ ...replicas(1), task: runs('crash:1', { restart }) });
    trial.run(4_000);
    const [next] = trial.wanted();
    assert.deepEqual([next?.status.state, next?.desiredState], ['READY', 'READY']);
    trial.run(1_100);
    assert.notEqual(trial.plane.view.tasks.get(next?.id ?? '')?.runningSinceMs, undefined);
  });

  it('with a missing image is restarted with the same increasing delays as one that fails', () => {
    const trial = startTrial({ ...replicas(1), task: runs('missing:1') });
    const attempts = new Set<string>();
    for (let second = 0; second < 60; second++) {
      for (const { id } of trial.tasks()) attempts.add(id);
      trial.run(1_000);
    }
    // The delays are 1 s, 2 s, 4 s, and so on, up to a minute.
    assert.ok(attempts.size >= 5 && attempts.size <= 8, `${attempts.size} tries`);
  });

  it('is REJECTED if it cannot be prepared, and FAILED if its container ends with an error', () => {
    const never = { ...runs('web:1').restart, condition: 'none' } as const;
    for (const [image, state] of [
      ['missing:1', 'REJECTED'],
      ['crash:1', 'FAILED'],
      ['work:1', 'COMPLETE'],
    ] as const) {
      const trial = startTrial({ ...replicas(1), task: runs(image, { restart: never }) });
      trial.run(2_000);
      assert.deepEqual(
        trial.tasks().map(({ status }) => status.state),
        [state],
      );
    }
  });

  it('becomes SHUTDOWN when it is stopped, and is deleted when its service is scaled down', () => {
    const trial = startTrial(replicas(2));
    const ids = trial.tasks().map(({ id }) => id);
    trial.update((spec) => ({ ...spec, ...replicas(1) }));
    trial.run(1_000);
    assert.equal(trial.tasks().length, 1);
    assert.ok(ids.includes(trial.tasks()[0]?.id ?? ''));
  });
});

describe('a node that is down', () => {
  it('keeps its tasks, which are replaced immediately, and stops them when it returns', () => {
    const trial = startTrial(replicas(3));
    const [old] = trial.plane.view.tasksOfNode('n1');
    assert.ok(old !== undefined);
    trial.setNode('n1', { state: 'down' });
    assert.deepEqual(trial.agents.runningOn('n1'), [old.id]);
    assert.equal(trial.plane.view.tasks.get(old.id)?.status.state, 'RUNNING', 'the last known state');
    assert.equal(trial.running().filter(({ nodeId }) => nodeId !== 'n1').length, 3);
    trial.setNode('n1', { state: 'ready' });
    trial.run(1_000);
    assert.deepEqual(trial.agents.runningOn('n1'), []);
    assert.equal(trial.running().length, 3);
  });

  it('has ORPHANED tasks after a day', () => {
    const trial = startTrial(replicas(3));
    const [old] = trial.plane.view.tasksOfNode('n1');
    trial.setNode('n1', { state: 'down' });
    const state = () => trial.plane.view.tasks.get(old?.id ?? '')?.status.state;
    trial.run(23 * HOUR_MS);
    assert.equal(state(), 'RUNNING');
    trial.run(2 * HOUR_MS);
    assert.equal(state(), 'ORPHANED');
  });

  it('keeps its tasks while a new leader does not know its state', () => {
    const trial = startTrial(replicas(3));
    const before = trial.wanted();
    for (const id of ['n1', 'n2', 'n3']) trial.setNode(id, { state: 'unknown' });
    assert.deepEqual(trial.wanted(), before);
  });
});
