import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerState } from '../../../../agent/containers/executor/executor.ts';
import { beginStop, type StopProgress } from '../../../../agent/swarm/worker/core/drain-step.ts';
import { RECHECK_MS } from '../../../../agent/swarm/worker/core/listen-step.ts';
import { progressOfSidecars } from '../../../../agent/swarm/worker/core/task-record.ts';
import {
  MIN_RUN_BEFORE_SIGNAL_MS,
  nextStep,
  type TaskObservation,
} from '../../../../agent/swarm/worker/core/task-step.ts';
import { MAX_LISTEN_WAIT_MS } from '../../../../lib/defaults.ts';
import { sampleTask, statusOf } from './sample-task.ts';

const NOW_MS = 100_000;
const RUNNING: ContainerState = { id: 'task1', pid: 42, startedAtMs: 1, exit: null };

function ended(exitCode: number, oomKilled = false): ContainerState {
  return { ...RUNNING, exit: { exitCode, signal: null, oomKilled, finishedAtMs: 2 } };
}

function observation(changes: Partial<TaskObservation> = {}): TaskObservation {
  return {
    task: sampleTask(),
    status: statusOf('ASSIGNED'),
    removed: false,
    container: undefined,
    startTried: false,
    health: 'none',
    taskHealth: undefined,
    staysUnhealthy: false,
    hasNewFiles: false,
    withdrawn: false,
    healthOutput: '',
    webPorts: [],
    portsCheck: null,
    stop: null,
    stopSignal: 15,
    sidecars: progressOfSidecars([]),
    volumeWait: null,
    hasEndpoint: (changes.task?.attachments ?? []).length > 0,
    nowMs: NOW_MS,
    ...changes,
  };
}

function reported(changes: Partial<TaskObservation>): string {
  const step = nextStep(observation(changes));
  return step.kind === 'report' ? step.status.state : step.kind;
}

const withAddress = { attachments: [{ networkId: 'n', address: '10.0.0.2', aliases: [] }] };

describe('a starting task', () => {
  it('reaches one state after another', () => {
    assert.equal(reported({}), 'ACCEPTED');
    assert.equal(reported({ status: statusOf('ACCEPTED') }), 'PREPARING');
    assert.equal(reported({ status: statusOf('PREPARING') }), 'prepare');
    assert.equal(reported({ status: statusOf('READY') }), 'STARTING');
    assert.equal(reported({ status: statusOf('STARTING') }), 'start');
    assert.equal(reported({ status: statusOf('STARTING'), startTried: true, container: RUNNING }), 'RUNNING');
  });

  it('waits until its program listens on the ports of its domains', () => {
    const waitedMs = (durationMs: number, ...closedPorts: readonly number[]) => {
      const nowMs = RUNNING.startedAtMs + durationMs;
      const step = nextStep(
        observation({
          status: statusOf('STARTING'),
          startTried: true,
          container: RUNNING,
          webPorts: [80, 3_000],
          portsCheck: { atMs: nowMs, closedPorts },
          nowMs,
        }),
      );
      return step.kind === 'report' ? `${step.status.state} ${step.status.message}` : step;
    };
    const first = { status: statusOf('STARTING'), startTried: true, container: RUNNING, webPorts: [80] };
    assert.equal(reported(first), 'checkPorts');
    assert.equal(reported({ ...first, health: 'starting' }), 'wait');
    assert.equal(waitedMs(10), 'RUNNING started');
    assert.deepEqual(waitedMs(10, 80), { kind: 'wait', untilMs: RUNNING.startedAtMs + 15 });
    assert.deepEqual(waitedMs(500, 80), { kind: 'wait', untilMs: RUNNING.startedAtMs + 550 });
    const problem = 'the program does not listen on port 3000, where its web requests are sent';
    assert.equal(waitedMs(2_000, 3_000), `STARTING ${problem}`);
    assert.equal(waitedMs(MAX_LISTEN_WAIT_MS, 3_000), `RUNNING started, but ${problem}`);
  });

  it('does not run without its ports if it replaces a version that listened, even if it is healthy', () => {
    const nowMs = RUNNING.startedAtMs + 10 * MAX_LISTEN_WAIT_MS;
    const starting = {
      status: statusOf('STARTING'),
      startTried: true,
      container: RUNNING,
      webPorts: [80],
      nowMs,
    };
    const task = sampleTask({ mustListen: true });
    for (const health of ['none', 'healthy'] as const) {
      const closed = { ...starting, health, portsCheck: { atMs: nowMs, closedPorts: [80] } };
      assert.equal(reported(closed), 'RUNNING');
      assert.equal(reported({ ...closed, task }), 'STARTING');
      assert.equal(reported({ ...closed, task, portsCheck: { atMs: nowMs, closedPorts: [] } }), 'RUNNING');
    }
  });

  it('reports when a running program gets a domain that it does not serve, and when it begins to listen', () => {
    let status = statusOf('RUNNING');
    const stepWith = (webPorts: number[], closedPorts?: number[], nowMs = 0) => {
      const portsCheck = closedPorts === undefined ? null : { atMs: 0, closedPorts };
      const step = nextStep(observation({ status, container: RUNNING, webPorts, portsCheck, nowMs }));
      if (step.kind !== 'report') return step.kind;
      status = step.status;
      return status.hasClosedPorts;
    };
    assert.equal(stepWith([80]), 'checkPorts');
    assert.equal(stepWith([80], [80]), true);
    assert.match(status.message, /does not listen on port 80/);
    assert.equal(stepWith([80], [80]), 'wait');
    assert.equal(stepWith([80], [80], RECHECK_MS), 'checkPorts');
    assert.equal(stepWith([80], []), false);
    assert.equal(stepWith([80], [], RECHECK_MS), 'wait');
    assert.equal(stepWith([81], [81]), true);
    assert.equal(stepWith([]), undefined);
    assert.equal(status.message, 'started');
  });

  it('waits in the state READY until it should run', () => {
    assert.equal(
      reported({ status: statusOf('READY'), task: sampleTask({ desiredState: 'READY' }) }),
      'wait',
    );
  });

  it('is RUNNING only after its health check succeeds', () => {
    const starting = { status: statusOf('STARTING'), startTried: true, container: RUNNING };
    assert.equal(reported({ ...starting, health: 'starting' }), 'wait');
    assert.equal(reported({ ...starting, health: 'healthy' }), 'RUNNING');
    assert.equal(reported({ ...starting, health: 'unhealthy' }), 'FAILED');
  });

  it('fails with a reason if its container was lost in a reboot', () => {
    const step = nextStep(observation({ status: statusOf('RUNNING'), startTried: true }));
    assert.ok(step.kind === 'report' && step.status.state === 'FAILED');
    assert.match(step.status.error ?? '', /container was lost/);
  });

  it('has the container ID, PID and exit code in its status', () => {
    const step = nextStep(observation({ status: statusOf('RUNNING'), container: ended(7) }));
    assert.ok(step.kind === 'report');
    assert.deepEqual(step.status.container, { containerId: 'task1', pid: 42, exitCode: 7, oomKilled: false });
  });
});

describe('a running task', () => {
  const running = { status: statusOf('RUNNING'), container: RUNNING, startTried: true };

  it('reports a health change once, without changing its state and the time of that', () => {
    const step = nextStep(observation({ ...running, health: 'healthy', taskHealth: 'failing' }));
    assert.ok(step.kind === 'report');
    assert.deepEqual(
      [step.status.state, step.status.health, step.status.timestampMs],
      ['RUNNING', 'failing', running.status.timestampMs],
    );
    const reportedTask = { ...running, status: step.status };
    assert.equal(reported({ ...reportedTask, health: 'healthy', taskHealth: 'failing' }), 'wait');
    assert.equal(reported({ ...reportedTask, health: 'healthy', taskHealth: 'healthy' }), 'RUNNING');
  });

  it('replaces its files only after its program had time to start, and after other changes', () => {
    const running = { status: statusOf('RUNNING'), container: RUNNING, hasNewFiles: true };
    assert.equal(reported(running), 'replaceFiles');
    assert.equal(reported({ ...running, container: ended(1) }), 'FAILED');
    assert.equal(reported({ ...running, task: sampleTask({ desiredState: 'SHUTDOWN' }) }), 'beginStop');
    const startedAtMs = NOW_MS - MIN_RUN_BEFORE_SIGNAL_MS + 1;
    assert.deepEqual(nextStep(observation({ ...running, container: { ...RUNNING, startedAtMs } })), {
      kind: 'wait',
      untilMs: NOW_MS + 1,
    });
  });

  it('stops if it is unhealthy, unless that is disabled', () => {
    const unhealthy = { health: 'unhealthy', taskHealth: 'unhealthy' } as const;
    assert.equal(reported({ ...running, ...unhealthy }), 'FAILED');
    assert.equal(reported({ ...running, ...unhealthy, staysUnhealthy: true }), 'RUNNING');
    const starting = { ...running, status: statusOf('STARTING') };
    assert.equal(reported({ ...starting, ...unhealthy, staysUnhealthy: true }), 'STARTING');
  });
});

describe('the end of a task', () => {
  it('is COMPLETE after exit code 0, and otherwise FAILED', () => {
    assert.equal(reported({ status: statusOf('RUNNING'), container: ended(0) }), 'COMPLETE');
    assert.equal(reported({ status: statusOf('RUNNING'), container: ended(1) }), 'FAILED');
  });

  it('is marked as lost if the node restarted', () => {
    for (const state of ['STARTING', 'RUNNING'] as const) {
      const step = nextStep(observation({ status: statusOf(state), startTried: true }));
      assert.ok(step.kind === 'report');
      assert.deepEqual([step.status.state, step.status.lostWithNode], ['FAILED', true]);
    }
  });

  it('reports a kill at the memory limit', () => {
    const step = nextStep(observation({ status: statusOf('RUNNING'), container: ended(137, true) }));
    assert.ok(step.kind === 'report');
    assert.match(step.status.error ?? '', /out of memory/);
  });

  it('removes the container after the state was reported', () => {
    assert.equal(reported({ status: statusOf('FAILED'), container: ended(1) }), 'removeContainer');
    assert.equal(reported({ status: statusOf('FAILED') }), 'wait');
  });

  it('is forgotten only after the managers have removed the task', () => {
    assert.equal(reported({ status: statusOf('SHUTDOWN'), removed: true }), 'forget');
  });
});

describe('a task that should stop', () => {
  const stopping = {
    task: sampleTask({ desiredState: 'SHUTDOWN' }),
    status: statusOf('RUNNING'),
    container: RUNNING,
  };

  it('is SHUTDOWN immediately without a container', () => {
    assert.equal(reported({ task: stopping.task, status: statusOf('READY') }), 'SHUTDOWN');
  });

  it('drains first if it is reachable over the network', () => {
    const task = sampleTask({ desiredState: 'SHUTDOWN', ...withAddress });
    const step = nextStep(observation({ ...stopping, task }));
    assert.deepEqual(step, { kind: 'beginStop', isReachable: true });
  });

  it('gets its stop signal immediately if it is not reachable', () => {
    const step = nextStep(observation(stopping));
    assert.deepEqual(step, { kind: 'beginStop', isReachable: false });
    const stop = beginStop(false, NOW_MS);
    assert.deepEqual(nextStep(observation({ ...stopping, stop })), { kind: 'signal', signal: 15 });
  });

  it('is killed after the grace period, repeatedly if necessary', () => {
    const signalled: StopProgress = { ...beginStop(false, 0), signalledAtMs: NOW_MS - 9_999 };
    assert.deepEqual(nextStep(observation({ ...stopping, stop: signalled })), {
      kind: 'wait',
      untilMs: NOW_MS + 1,
    });
    const late = { ...signalled, signalledAtMs: NOW_MS - 10_000 };
    assert.deepEqual(nextStep(observation({ ...stopping, stop: late })), { kind: 'kill' });
    const killed = { ...late, killedAtMs: NOW_MS - 5_000 };
    assert.deepEqual(nextStep(observation({ ...stopping, stop: killed })), { kind: 'kill' });
  });

  it('is SHUTDOWN with any exit code', () => {
    assert.equal(reported({ ...stopping, container: ended(143) }), 'SHUTDOWN');
  });

  it('stops if it is no longer assigned', () => {
    assert.equal(reported({ status: statusOf('RUNNING'), container: RUNNING, removed: true }), 'beginStop');
  });

  it('gets its stop signal if it is unhealthy', () => {
    assert.equal(reported({ status: statusOf('FAILED'), container: RUNNING }), 'beginStop');
  });
});
