import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  isWanted,
  type Service,
  type ServiceMode,
  type Task,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideReaper } from '../../../manager/orchestrator/reaper.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { clusterObject } from '../dispatcher/cluster-fixture.ts';
import { type ModelStore, modelStore, setObject, settle, tasksOf } from './model-store.ts';
import { node, service, task } from './objects.ts';

const CONTROLLERS = [decideRestart, decideJobs, decideReaper];
const rest = (store: ModelStore) => settle(store, undefined, CONTROLLERS);

const jobOf = (mode: ServiceMode, restart = {}): Service =>
  service({ mode, restart: { condition: 'on-failure', delayMs: 0, ...restart } });

const wanted = (store: ModelStore) => tasksOf(store).filter(isWanted);

function end(store: ModelStore, task: Task, state: TaskState): void {
  const status = { ...task.status, state };
  setObject(store, { ...task, nodeId: task.nodeId || 'n1', status, statusAppliedAtMs: store.nowMs });
}

const completed = (store: ModelStore, run: number) =>
  tasksOf(store).filter(({ status, specVersion }) => status.state === 'COMPLETE' && specVersion === run)
    .length;

describe('a replicated job', () => {
  it('completes each replica once, within its maximum concurrency', () => {
    const store = modelStore([jobOf({ kind: 'replicated-job', replicas: 5, maxConcurrent: 2 }), node('n1')]);
    rest(store);
    for (const expected of [2, 2, 2, 2, 1]) {
      assert.equal(wanted(store).length, expected);
      end(store, wanted(store)[0] as Task, 'COMPLETE');
      rest(store);
    }
    assert.equal(wanted(store).length, 0);
    assert.deepEqual(
      tasksOf(store)
        .map(({ slot }) => slot)
        .sort(),
      [1, 2, 3, 4, 5],
    );
  });

  it('restarts a failed task as its policy allows, and then continues with the next one', () => {
    const mode = { kind: 'replicated-job', replicas: 2, maxConcurrent: 1 } as const;
    const store = modelStore([jobOf(mode, { maxAttempts: 1 }), node('n1')]);
    rest(store);
    for (const slot of [1, 1, 2]) {
      assert.deepEqual(
        wanted(store).map((task) => task.slot),
        [slot],
      );
      end(store, wanted(store)[0] as Task, 'FAILED');
      store.nowMs += 120_000;
      rest(store);
    }
  });

  it('starts a new run when its specification changes, and stops the previous run', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 2 });
    const store = modelStore([job, node('n1')]);
    rest(store);
    const [first, second] = wanted(store) as [Task, Task];
    end(store, first, 'COMPLETE');
    end(store, second, 'RUNNING');
    rest(store);
    setObject(store, { ...job, specVersion: job.specVersion + 1 });
    rest(store);
    const next = wanted(store);
    assert.deepEqual(next.map(({ slot, specVersion }) => [slot, specVersion]).sort(), [
      [1, 2],
      [2, 2],
    ]);
    const waiting = next.find(({ slot }) => slot === second.slot);
    assert.equal(waiting?.desiredState, 'READY', 'it waits until the task of the previous run has stopped');
  });

  it('starts no further slots while stopping tasks of the previous run use the maximum concurrency', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 5, maxConcurrent: 2 });
    const store = modelStore([job, node('n1')]);
    rest(store);
    end(store, wanted(store)[0] as Task, 'COMPLETE');
    rest(store);
    for (const present of wanted(store)) end(store, present, 'RUNNING');
    const former = wanted(store);
    assert.deepEqual(
      former.map(({ slot }) => slot),
      [2, 3],
    );
    setObject(store, { ...job, specVersion: job.specVersion + 1 });
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot, desiredState }) => [slot, desiredState]),
      [
        [2, 'READY'],
        [3, 'READY'],
      ],
      'they wait for the tasks of the previous run',
    );
    const [second, third] = wanted(store) as [Task, Task];
    for (const task of former) end(store, { ...task, desiredState: 'SHUTDOWN' }, 'SHUTDOWN');
    end(store, second, 'COMPLETE');
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot }) => slot),
      [third.slot, 1],
    );
  });

  it('starts no task in the slot of a returning node at the maximum concurrency', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 5, maxConcurrent: 1 });
    const former = task('former', job, { slot: 3, nodeId: 'n2', desired: 'SHUTDOWN' });
    const store = modelStore([{ ...job, specVersion: 2 }, node('n1'), node('n2', { state: 'down' }), former]);
    rest(store);
    setObject(store, node('n2'));
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot }) => slot),
      [1],
    );
  });

  it('starts no tasks while more slots are stopping than may run', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 5, maxConcurrent: 2 });
    const stopping = [1, 2, 3].map((slot) => task(`former${slot}`, job, { slot, desired: 'SHUTDOWN' }));
    const store = modelStore([{ ...job, specVersion: 2 }, node('n1'), ...stopping]);
    rest(store);
    assert.deepEqual(wanted(store), []);
    const [first] = stopping;
    end(store, first as Task, 'SHUTDOWN');
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot }) => slot),
      [2, 3],
    );
  });

  it('does not wait forever for a task that does not stop', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 5, maxConcurrent: 1 });
    const store = modelStore([
      { ...job, specVersion: 2 },
      node('n1'),
      task('former', job, { slot: 5, desired: 'SHUTDOWN' }),
    ]);
    rest(store);
    const first = wanted(store);
    assert.deepEqual(
      first.map(({ slot, desiredState }) => [slot, desiredState]),
      [[5, 'READY']],
    );
    store.nowMs = 10 * 60_000;
    rest(store);
    assert.equal(wanted(store)[0]?.desiredState, 'RUNNING');
  });

  it('runs additional replicas after an increase, and stops excess ones after a decrease', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 2 });
    const store = modelStore([job, node('n1')]);
    rest(store);
    for (const task of wanted(store)) end(store, task, 'COMPLETE');
    rest(store);
    const scaled = (replicas: number) =>
      setObject(store, { ...job, spec: { ...job.spec, mode: { kind: 'replicated-job', replicas } } });
    scaled(4);
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot }) => slot),
      [3, 4],
    );
    scaled(3);
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ slot }) => slot),
      [3],
    );
  });
});

describe('a completed task of a job', () => {
  it('is kept regardless of the history limit, even with a later task in its slot', () => {
    const job = jobOf({ kind: 'replicated-job', replicas: 1 });
    const status = { timestampMs: 0, message: '' };
    const done = {
      ...task('done', job),
      desiredState: 'SHUTDOWN',
      status: { ...status, state: 'COMPLETE' },
    } as const;
    const second = { ...done, id: 'second', status: { ...status, state: 'SHUTDOWN' } } as const;
    const cluster = clusterObject(undefined, undefined, { taskHistoryLimit: 0 });
    const store = modelStore([cluster, job, node('n1'), done, second]);
    rest(store);
    assert.equal(completed(store, job.specVersion), 1);
    assert.equal(wanted(store).length, 0);
  });
});

describe('a global job', () => {
  it('runs once on each suitable node, including new nodes', () => {
    const store = modelStore([
      jobOf({ kind: 'global-job' }),
      node('n1'),
      node('n2', { availability: 'drain' }),
    ]);
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ nodeId }) => nodeId),
      ['n1'],
    );
    end(store, wanted(store)[0] as Task, 'COMPLETE');
    setObject(store, node('n3'));
    rest(store);
    assert.deepEqual(
      wanted(store).map(({ nodeId }) => nodeId),
      ['n3'],
    );
  });
});

describe('a job with random failures', () => {
  it('completes each replica exactly once', async () => {
    const events = fc.array(
      fc.record({ place: fc.nat(9), fate: fc.constantFrom('COMPLETE', 'FAILED', 'lost') }),
      { maxLength: 40 },
    );
    const modes = fc.record({ replicas: fc.nat(6), maxConcurrent: fc.integer({ min: 1, max: 4 }) });
    await fc.assert(
      fc.property(modes, events, ({ replicas, maxConcurrent }, history) => {
        const store = modelStore([jobOf({ kind: 'replicated-job', replicas, maxConcurrent }), node('n1')]);
        rest(store);
        const checkConcurrency = () => assert.ok(wanted(store).length <= maxConcurrent);
        for (const { place, fate } of [...history, ...Array(replicas).fill({ place: 0, fate: 'COMPLETE' })]) {
          const present = wanted(store);
          const task = present[place % Math.max(1, present.length)];
          if (task === undefined) break;
          if (fate === 'lost') setObject(store, { ...task, nodeId: 'gone' });
          else end(store, task, fate as TaskState);
          store.nowMs += 120_000;
          rest(store);
          checkConcurrency();
        }
        assert.equal(completed(store, 1), replicas);
        assert.equal(wanted(store).length, 0);
      }),
      { seed: 15, numRuns: 100 },
    );
  });
});
