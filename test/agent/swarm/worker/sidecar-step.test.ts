import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerState } from '../../../../agent/containers/executor/executor.ts';
import { beginStop } from '../../../../agent/swarm/worker/core/drain-step.ts';
import {
  desiredStateOfSidecar,
  nextSidecarStep,
  progressOfSidecars,
  type SidecarState,
} from '../../../../agent/swarm/worker/core/task-record.ts';
import { nextStep, type TaskObservation } from '../../../../agent/swarm/worker/core/task-step.ts';
import type { TaskState } from '../../../../lib/domain/objects.ts';
import { sampleTask, statusOf } from './sample-task.ts';

const RUNNING: ContainerState = { id: 'task1', pid: 42, startedAtMs: 1, exit: null };
const ENDED = { ...RUNNING, exit: { exitCode: 1, signal: null, oomKilled: false, finishedAtMs: 2 } };
const NOW_MS = 100_000;

function observation(
  changes: Partial<TaskObservation>,
  ...sidecars: readonly SidecarState[]
): TaskObservation {
  return {
    ...{ task: sampleTask({ desiredState: 'RUNNING' }), status: statusOf('ASSIGNED'), removed: false },
    ...{ container: undefined, startTried: false, health: 'none', taskHealth: undefined },
    ...{ staysUnhealthy: false, hasNewFiles: false, withdrawn: false, healthOutput: '', stop: null },
    ...{ webPorts: [], portsCheck: null },
    ...{
      stopSignal: 15,
      volumeWait: null,
      hasEndpoint: false,
      nowMs: NOW_MS,
      sidecars: progressOfSidecars(sidecars),
    },
    ...changes,
  };
}

function sidecar(state: TaskState, changes: Partial<SidecarState> = {}): SidecarState {
  const isRunning = state === 'RUNNING';
  return {
    name: 'proxy',
    startsAfter: false,
    status: statusOf(state),
    lastError: undefined,
    isRunning,
    ...changes,
  };
}

const stopping = sampleTask({ desiredState: 'SHUTDOWN' });

describe('the desired state of a sidecar', () => {
  const drained = { ...beginStop(false, 0), signalledAtMs: 1 };
  const cases: readonly (readonly [
    what: string,
    Partial<TaskObservation>,
    first: TaskState,
    after: TaskState,
  ])[] = [
    ['a prepared task', { status: statusOf('READY') }, 'READY', 'READY'],
    ['a starting task', { status: statusOf('STARTING') }, 'RUNNING', 'READY'],
    [
      'a task that is not healthy yet',
      { status: statusOf('STARTING'), container: RUNNING },
      'RUNNING',
      'READY',
    ],
    ['a running task', { status: statusOf('RUNNING'), container: RUNNING }, 'RUNNING', 'RUNNING'],
    [
      'a draining task',
      { status: statusOf('RUNNING'), container: RUNNING, task: stopping, stop: beginStop(true, NOW_MS) },
      'RUNNING',
      'RUNNING',
    ],
    [
      'a drained task',
      { status: statusOf('RUNNING'), container: RUNNING, task: stopping, stop: drained },
      'RUNNING',
      'SHUTDOWN',
    ],
    ['an exited program', { status: statusOf('RUNNING'), container: ENDED }, 'SHUTDOWN', 'SHUTDOWN'],
    ['a complete job', { status: statusOf('COMPLETE') }, 'SHUTDOWN', 'SHUTDOWN'],
    ['a removed task', { removed: true }, 'SHUTDOWN', 'SHUTDOWN'],
  ];
  for (const [what, changes, first, after] of cases) {
    it(`is ${first} for ${what}, or ${after} with startsAfter`, () => {
      const task = observation(changes);
      assert.deepEqual(
        [desiredStateOfSidecar(task, false), desiredStateOfSidecar(task, true)],
        [first, after],
      );
    });
  }
});

describe('a task with sidecars', () => {
  const stepOf = (changes: Partial<TaskObservation>, ...sidecars: readonly SidecarState[]) => {
    const step = nextStep(observation(changes, ...sidecars));
    return step.kind === 'report' ? [step.status.state, step.status.error ?? step.status.message] : step.kind;
  };

  it('is prepared when all sidecars are', () => {
    const preparing = { status: statusOf('PREPARING') };
    assert.equal(stepOf(preparing, sidecar('READY'), sidecar('PREPARING')), 'wait');
    assert.equal(stepOf(preparing, sidecar('READY')), 'prepare');
    const rejected = sidecar('REJECTED', { status: { ...statusOf('REJECTED'), error: 'no such image' } });
    assert.deepEqual(stepOf(preparing, sidecar('READY'), rejected), [
      'REJECTED',
      'sidecar proxy: no such image',
    ]);
  });

  it('starts after the sidecars that start first, and reports for which one it waits', () => {
    const starting = { status: statusOf('STARTING') };
    const waiting = 'waiting for sidecar proxy: exit code 3';
    assert.deepEqual(stepOf(starting, sidecar('STARTING', { lastError: 'exit code 3' })), [
      'STARTING',
      waiting,
    ]);
    assert.equal(stepOf(starting, sidecar('RUNNING'), sidecar('READY', { startsAfter: true })), 'start');
  });

  it('fails if a sidecar cannot be started, but waits for one that ran and ended', () => {
    const starting = { status: statusOf('STARTING') };
    const status = { ...statusOf('FAILED'), error: 'no such program' };
    assert.deepEqual(stepOf(starting, sidecar('FAILED', { status })), [
      'FAILED',
      'sidecar proxy: no such program',
    ]);
    const ended = { ...status, container: { containerId: 'a', pid: 0, exitCode: 1 } };
    assert.equal(stepOf(starting, sidecar('FAILED', { status: ended }))[0], 'STARTING');
  });

  it('stops after the sidecars that start later, and is stopped when the last sidecar is', () => {
    const running = { status: statusOf('RUNNING'), task: stopping, stop: beginStop(false, 0) };
    const later = sidecar('RUNNING', { startsAfter: true });
    assert.equal(stepOf({ ...running, container: RUNNING }, later), 'wait');
    assert.equal(stepOf({ ...running, container: RUNNING }, sidecar('RUNNING')), 'signal');
    assert.equal(stepOf({ ...running, container: ENDED }, sidecar('RUNNING')), 'wait');
    assert.deepEqual(stepOf({ ...running, container: ENDED }, sidecar('SHUTDOWN')), ['SHUTDOWN', 'shutdown']);
  });

  it('can complete while a sidecar is running', () => {
    const exit = { exitCode: 0, signal: null, oomKilled: false, finishedAtMs: 2 };
    const ended = { status: statusOf('RUNNING'), container: { ...RUNNING, exit } };
    assert.deepEqual(stepOf(ended, sidecar('RUNNING')), ['COMPLETE', 'finished']);
  });
});

describe('an exited sidecar', () => {
  const failed = { status: statusOf('FAILED'), task: sampleTask({ desiredState: 'RUNNING' }) };

  it('restarts after a delay, as long as its task needs it', () => {
    assert.deepEqual(nextSidecarStep(observation(failed), NOW_MS + 1), { kind: 'wait', untilMs: NOW_MS + 1 });
    assert.deepEqual(nextSidecarStep(observation(failed), NOW_MS), { kind: 'startAgain' });
    assert.equal(nextSidecarStep(observation({ ...failed, task: stopping }), NOW_MS).kind, 'wait');
    assert.equal(nextSidecarStep(observation({ ...failed, removed: true }), NOW_MS).kind, 'forget');
  });

  it('is removed before its restart', () => {
    assert.equal(
      nextSidecarStep(observation({ ...failed, container: ENDED }), NOW_MS).kind,
      'removeContainer',
    );
  });
});
