// Tests the rules for updates of Docker's swarm mode. Titles mention differences (manager/orchestrator/README.md).
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { UpdatePolicy } from '../../../lib/domain/objects.ts';
import { policy, runs, startTrial, type Trial, withImage } from './trial.ts';

const replicas = (count: number) => ({ mode: { kind: 'replicated', replicas: count } as const });
const imagesOf = (trial: Trial): readonly string[] =>
  trial.running().map(({ spec }) => spec.container.image.replace(/:1$/, '').replace(/^.*\//, ''));
const updatedCount = (trial: Trial): number => imagesOf(trial).filter((image) => image !== 'web').length;
const stateOf = (trial: Trial) => trial.service().updateStatus?.state;

/** Starts an update of three replicas of web:1 to another image with this policy. */
function updating(image: string, change: Partial<UpdatePolicy>, rollback: Partial<UpdatePolicy> = {}): Trial {
  const trial = startTrial({ ...replicas(3), update: policy(change), rollback: policy(rollback) });
  trial.run(2_000);
  trial.update(withImage(image));
  return trial;
}

describe('an update', () => {
  it('does not replace tasks if only constraints change, which their nodes satisfy', () => {
    const trial = startTrial(replicas(3));
    const before = trial.running().map(({ id }) => id);
    trial.update((spec) => ({
      ...spec,
      task: { ...spec.task, placement: { ...spec.task.placement, constraints: ['node.role==worker'] } },
    }));
    trial.run(60_000);
    assert.deepEqual(
      trial.running().map(({ id }) => id),
      before,
    );
  });

  it('replaces as many tasks at a time as its parallelism, or all for 0, with its delay after each step', () => {
    for (const [parallelism, counts] of [
      [1, [1, 2, 3]],
      [2, [2, 3, 3]],
      [0, [3, 3, 3]],
    ] as const) {
      const trial = updating('api:1', { parallelism, delayMs: 10_000 });
      for (const count of counts) {
        assert.equal(updatedCount(trial), count);
        trial.run(10_000);
      }
    }
  });

  it('never runs two tasks of a slot with stop-first, and always at least one with start-first', () => {
    for (const order of ['stop-first', 'start-first'] as const) {
      const trial = updating('api:1', { order, delayMs: 1_000 });
      for (let second = 0; second < 5; second++) {
        const count = trial.agents.runningOn('n1').length + trial.agents.runningOn('n2').length;
        const all = count + trial.agents.runningOn('n3').length;
        assert.ok(order === 'stop-first' ? all <= 3 : all >= 3, `${order}: ${all} run`);
        trial.run(1_000);
      }
      assert.equal(updatedCount(trial), 3);
    }
  });

  it('with stop-first, unlike with Docker, stops no task if the new image is unavailable', () => {
    const trial = updating('missing:1', { failureAction: 'continue' });
    trial.run(60_000);
    assert.deepEqual(imagesOf(trial), ['web', 'web', 'web']);
  });

  it('that finds no suitable node pauses, unlike with Docker, after its deadline', () => {
    const trial = startTrial({ ...replicas(3), update: policy({ deadlineMs: 30_000 }) });
    trial.update((spec) => ({
      ...spec,
      task: { ...spec.task, placement: { constraints: ['node.role==manager'], maxReplicasPerNode: 0 } },
    }));
    assert.match(trial.service().updateStatus?.message ?? '', /waiting for web\.\d+: no suitable node/);
    trial.run(60_000);
    assert.equal(stateOf(trial), 'paused');
    assert.equal(trial.running().length, 3);
  });

  it('is complete after the monitor period of the last task', () => {
    const trial = updating('api:1', { parallelism: 0, monitorMs: 5_000 });
    trial.run(4_000);
    assert.equal(stateOf(trial), 'updating');
    trial.run(1_500);
    assert.equal(stateOf(trial), 'completed');
  });

  it('of a global service updates one node after another, except those that are down or drained', () => {
    const trial = startTrial({ mode: { kind: 'global' }, update: policy({}) });
    trial.setNode('n1', { state: 'down' });
    trial.setNode('n2', { spec: { availability: 'drain' } });
    trial.update(withImage('api:1'));
    trial.run(5_000);
    assert.equal(stateOf(trial), 'completed');
    assert.deepEqual(
      trial
        .running()
        .filter(({ nodeId }) => nodeId !== 'n1')
        .map(({ nodeId }) => nodeId),
      ['n3'],
    );
  });
});

describe('a task of an update that ends within the monitor period', () => {
  it('pauses the update until the user starts another one', () => {
    const trial = updating('crash:1', { failureAction: 'pause', delayMs: 500 });
    trial.run(1_000);
    assert.equal(stateOf(trial), 'paused');
    const untouched = () => imagesOf(trial).filter((image) => image === 'web').length;
    assert.equal(untouched(), 2);
    trial.run(30_000);
    assert.deepEqual([stateOf(trial), untouched()], ['paused', 2]);
    trial.update(withImage('api:1'));
    trial.run(10_000);
    assert.deepEqual([stateOf(trial), updatedCount(trial)], ['completed', 3]);
  });

  it('causes a failure, unlike one that ends later', () => {
    const trial = updating('late-crash:1', { parallelism: 0, monitorMs: 5_000 });
    trial.run(6_000);
    assert.equal(stateOf(trial), 'completed');
  });

  it('does not pause the update if the failure ratio is below the maximum', () => {
    const trial = updating('crash:1', { delayMs: 500, maxFailureRatio: 0.4 });
    trial.run(400);
    assert.equal(stateOf(trial), 'updating', 'one of three tasks failed');
    trial.run(5_000);
    assert.equal(stateOf(trial), 'paused', 'two of three tasks failed');
  });

  it('causes a rollback to the previous specification, which is then removed', () => {
    const trial = updating('crash:1', { failureAction: 'rollback' });
    trial.run(10_000);
    assert.equal(stateOf(trial), 'rollback_completed');
    assert.deepEqual(imagesOf(trial), ['web', 'web', 'web']);
    assert.equal(trial.service().previousSpec, undefined);
  });

  it('pauses a rollback', () => {
    const trial = startTrial({
      ...replicas(1),
      task: runs('late-crash:1'),
      update: policy({ failureAction: 'rollback' }),
      rollback: policy({ monitorMs: 30_000 }),
    });
    trial.run(5_000);
    trial.update(withImage('crash:1'));
    trial.run(60_000);
    assert.equal(stateOf(trial), 'rollback_paused');
  });
});

describe('a rollback that a user requests', () => {
  it('exchanges the two specifications, so that a second one restores the newer one', () => {
    const trial = updating('api:1', { parallelism: 0 });
    trial.run(5_000);
    for (const expected of ['web', 'api']) {
      trial.rollBack();
      trial.run(5_000);
      assert.deepEqual(imagesOf(trial), [expected, expected, expected]);
    }
  });
});

describe('a reduction of replicas', () => {
  it('stops tasks on the nodes with most replicas', () => {
    const trial = startTrial(replicas(4));
    const counts = () =>
      ['n1', 'n2', 'n3'].map((id) => trial.running().filter(({ nodeId }) => nodeId === id).length).sort();
    assert.deepEqual(counts(), [1, 1, 2]);
    trial.update((spec) => ({ ...spec, ...replicas(3) }));
    assert.deepEqual(counts(), [1, 1, 1]);
  });

  it('first stops tasks that do not run', () => {
    const trial = startTrial({
      ...replicas(4),
      task: runs('web:1', { placement: { constraints: [], maxReplicasPerNode: 1 } }),
    });
    assert.equal(trial.running().length, 3);
    trial.update((spec) => ({ ...spec, ...replicas(3) }));
    trial.run(1_000);
    assert.equal(trial.running().length, 3);
    assert.ok(trial.tasks().every(({ status }) => status.state === 'RUNNING'));
  });
});
