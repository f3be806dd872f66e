import { MAX_LISTEN_WAIT_MS } from '../../../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  type Task,
  type TaskHealth,
  type TaskState,
  type TaskStatus,
} from '../../../../lib/domain/objects.ts';
import { mainContainerOf } from '../../../../lib/services/sidecars.ts';
import { nodeMemoryError } from '../../../../lib/services/task-reason.ts';
import type { ContainerState } from '../../../containers/executor/executor.ts';
import type { HealthStatus } from '../../../launch/supervisor/core/health.ts';
import { nextStopStep, type StopStep } from '../../../launch/supervisor/core/stop-step.ts';
import type { VolumeWait } from '../../../volumes/core/wanted-volume.ts';
import { type DrainStep, nextDrainStep, type StopProgress } from './drain-step.ts';
import { describeClosedPorts, nextListenStep, type PortsCheck, RECHECK_MS } from './listen-step.ts';

/** The progress of a task's sidecars, which the task waits for. */
export interface SidecarsProgress {
  /** Why a sidecar cannot be prepared, for example because its image does not exist. */
  readonly rejection: string | undefined;
  readonly arePrepared: boolean;
  /** Why the container of a sidecar that the program waits for could not be created. */
  readonly startFailure: string | undefined;
  /** Why the task's program cannot start yet, as a status message. */
  readonly waitReason: string | undefined;
  readonly haveEnded: boolean;
  /** True when no sidecar with `startsAfter` is running; such sidecars stop before the program of the task. */
  readonly haveLateSidecarsEnded: boolean;
}

export interface TaskObservation {
  readonly task: Task;
  /** The agent's latest status, at least as new as `task.status`. */
  readonly status: TaskStatus;
  /** True when the assignment was removed: the task is stopped, then forgotten. */
  readonly removed: boolean;
  readonly container: ContainerState | undefined;
  /** True when this agent or an earlier one tried to start the container. */
  readonly startTried: boolean;
  readonly health: HealthStatus;
  /** The health status for the managers; undefined without a health check. */
  readonly taskHealth: TaskHealth | undefined;
  /** True when an unhealthy container stays, but gets no traffic. */
  readonly staysUnhealthy: boolean;
  /** True when a running container needs new content of its secrets or configs. */
  readonly hasNewFiles: boolean;
  /** True when no node sends the task new connections, according to the managers. */
  readonly withdrawn: boolean;
  readonly healthOutput: string;
  /** The ports that web requests arrive at. */
  readonly webPorts: readonly number[];
  readonly portsCheck: PortsCheck | null;
  readonly sidecars: SidecarsProgress;
  /** Null when the task may start with its volumes. The reason is empty before the first check. */
  readonly volumeWait: VolumeWait | null;
  /** True when clients can connect, so that the task must be drained. False for sidecars and without networks. */
  readonly hasEndpoint: boolean;
  readonly stop: StopProgress | null;
  readonly stopSignal: number;
  readonly nowMs: number;
}

export type TaskStep =
  | { readonly kind: 'report'; readonly status: TaskStatus }
  | { readonly kind: 'prepare' }
  /** Checks that no stopping container has the volumes, and that the managers accept their folders. */
  | { readonly kind: 'checkVolumes' }
  | { readonly kind: 'start' }
  | { readonly kind: 'checkPorts' }
  /** Replaces the secrets and configs of a running container, and signals its program. */
  | { readonly kind: 'replaceFiles' }
  | { readonly kind: 'beginStop'; readonly isReachable: boolean }
  | Exclude<DrainStep, { kind: 'wait' | 'drained' }>
  | StopStep
  /** Removes the container after its final status was reported. */
  | { readonly kind: 'removeContainer' }
  | { readonly kind: 'forget' };

const WAIT: TaskStep = { kind: 'wait', untilMs: null };

/** A program that has just started may not handle signals yet, so a signal would kill it. */
export const MIN_RUN_BEFORE_SIGNAL_MS = 5_000;

type ReportStep = Extract<TaskStep, { kind: 'report' }>;

/** Returns the container's part of a status; without a container, that of the last status. */
function containerStatus({ container, status }: TaskObservation): TaskStatus['container'] {
  if (container === undefined) return status.container;
  const { id, pid, exit } = container;
  const ended = exit === null ? {} : { exitCode: exit.exitCode, oomKilled: exit.oomKilled };
  return { containerId: id, pid, ...ended, ...(exit?.wasNodeFull && { wasNodeFull: true }) };
}

function report(observation: TaskObservation, state: TaskState, message: string, error?: string): ReportStep {
  const { nowMs, taskHealth } = observation;
  const container = containerStatus(observation);
  const status: TaskStatus = {
    state,
    timestampMs: nowMs,
    message,
    ...(error === undefined ? {} : { error }),
    ...(taskHealth === undefined || isTerminal(state) ? {} : { health: taskHealth }),
    ...(container === undefined ? {} : { container }),
  };
  return { kind: 'report', status };
}

/** Reports a failure that the program did not cause, so that the restart policy and updates do not count it. */
function reportLoss(observation: TaskObservation, error: string): TaskStep {
  const { status } = report(observation, 'FAILED', 'failed', error);
  return { kind: 'report', status: { ...status, lostWithNode: true } };
}

/** Describes how a container ended, for the ERROR column. */
export function describeExit(container: ContainerState): string {
  const exit = container.exit;
  if (exit === null) return '';
  if (exit.wasNodeFull) return nodeMemoryError('its node', exit.exitCode);
  if (exit.oomKilled) return `task: out of memory: killed at its memory limit (exit code ${exit.exitCode})`;
  return `task: non-zero exit (${exit.exitCode})`;
}

function stepDrain(observation: TaskObservation, stop: StopProgress): DrainStep {
  // A removed task counts as withdrawn, because the managers no longer report on it.
  const withdrawn = observation.withdrawn || observation.removed;
  return nextDrainStep({ spec: observation.task.spec, stop, withdrawn, nowMs: observation.nowMs });
}

/** Reports whether the program can get its stop signal. */
export function isDrained(observation: TaskObservation): boolean {
  const { stop } = observation;
  if (stop === null) return false;
  return (
    stop.signalledAtMs !== null || stop.killedAtMs !== null || stepDrain(observation, stop).kind === 'drained'
  );
}

function stepStop(observation: TaskObservation): TaskStep {
  const { container, stop, task, nowMs, status, hasEndpoint, sidecars } = observation;
  if (container === undefined || container.exit !== null) {
    if (isTerminal(status.state)) return stepEnded(observation);
    return sidecars.haveEnded ? report(observation, 'SHUTDOWN', 'shutdown') : WAIT;
  }
  if (stop === null) return { kind: 'beginStop', isReachable: status.state === 'RUNNING' && hasEndpoint };
  if (stop.signalledAtMs === null && stop.killedAtMs === null) {
    const step = stepDrain(observation, stop);
    if (step.kind !== 'drained') return step;
    if (!sidecars.haveLateSidecarsEnded) return WAIT;
  }
  const graceMs = mainContainerOf(task.spec).stopGracePeriodMs;
  return nextStopStep({ ...stop, signal: observation.stopSignal, graceMs }, nowMs);
}

function stepEnded(observation: TaskObservation): TaskStep {
  const { container } = observation;
  if (container !== undefined)
    return container.exit === null ? { kind: 'kill' } : { kind: 'removeContainer' };
  return observation.removed ? { kind: 'forget' } : WAIT;
}

function stepPreparing(observation: TaskObservation): TaskStep {
  const { rejection, arePrepared } = observation.sidecars;
  if (rejection !== undefined) return report(observation, 'REJECTED', 'preparing', rejection);
  if (!arePrepared) return WAIT;
  const { volumeWait, status, nowMs } = observation;
  const { reason = '', untilMs = 0 } = volumeWait ?? {};
  if (reason !== '' && reason !== status.error) return report(observation, 'PREPARING', 'preparing', reason);
  return nowMs < untilMs ? { kind: 'wait', untilMs } : { kind: 'prepare' };
}

function stepVolumes(observation: TaskObservation): TaskStep {
  const { volumeWait, status, nowMs } = observation;
  if (volumeWait === null) {
    return status.error === undefined ? { kind: 'start' } : report(observation, 'STARTING', 'starting');
  }
  const { reason, untilMs } = volumeWait;
  if (reason !== '' && reason !== status.error) return report(observation, 'STARTING', 'starting', reason);
  return nowMs < untilMs ? { kind: 'wait', untilMs } : { kind: 'checkVolumes' };
}

function stepStarting(observation: TaskObservation): TaskStep {
  const { container, health, status, sidecars } = observation;
  if (container === undefined) {
    if (observation.startTried)
      return reportLoss(observation, 'task: the node restarted while the container was starting');
    if (sidecars.startFailure !== undefined)
      return report(observation, 'FAILED', 'starting', sidecars.startFailure);
    if (sidecars.waitReason === undefined) return stepVolumes(observation);
    if (status.message === sidecars.waitReason) return WAIT;
    const { status: newStatus } = report(observation, 'STARTING', sidecars.waitReason);
    return { kind: 'report', status: { ...newStatus, waitsFor: 'sidecar' } };
  }
  if (container.exit !== null) return stepExited(observation, container);
  switch (health) {
    case 'none':
      return stepListening(observation, container, MAX_LISTEN_WAIT_MS);
    case 'healthy':
      return stepListening(observation, container, 0);
    case 'starting':
      return WAIT;
    case 'unhealthy':
      return observation.staysUnhealthy ? stepHealth(observation) : stepUnhealthy(observation);
  }
}

/** Returns the message of a running task, and what the last check of its ports found. */
function portsStatus({
  webPorts,
  portsCheck,
}: TaskObservation): Pick<TaskStatus, 'message' | 'hasClosedPorts'> {
  if (webPorts.length === 0 || portsCheck === null) return { message: 'started' };
  const { closedPorts } = portsCheck;
  if (closedPorts.length === 0) return { message: 'started', hasClosedPorts: false };
  return { message: `started, but ${describeClosedPorts(closedPorts)}`, hasClosedPorts: true };
}

/** A program gets web requests once it listens, or after `usualWaitMs`. If it must listen, its update sets the limit. */
function stepListening(
  observation: TaskObservation,
  { startedAtMs }: ContainerState,
  usualWaitMs: number,
): TaskStep {
  const maxWaitMs = observation.task.mustListen === true ? Number.POSITIVE_INFINITY : usualWaitMs;
  const step = nextListenStep({ ...observation, startedAtMs, maxWaitMs });
  if (step.kind === 'checkPorts') return step;
  if (step.kind === 'ready') {
    const { status } = report(observation, 'RUNNING', 'started');
    return { kind: 'report', status: { ...status, ...portsStatus(observation) } };
  }
  if (step.problem === undefined || observation.status.message === step.problem) {
    return { kind: 'wait', untilMs: step.untilMs };
  }
  const { status } = report(observation, 'STARTING', step.problem);
  return { kind: 'report', status: { ...status, waitsFor: 'port' } };
}

/** Reports each change of health to the managers once. */
function stepHealth(observation: TaskObservation): TaskStep {
  const { status, taskHealth } = observation;
  if (status.health === taskHealth) return WAIT;
  const { status: newStatus } = report(observation, status.state, status.message);
  // Keep the timestamp, which records the last change of the state.
  const { timestampMs, hasClosedPorts } = status;
  const ports = hasClosedPorts === undefined ? {} : { hasClosedPorts };
  return { kind: 'report', status: { ...newStatus, timestampMs, ...ports } };
}

/** Keeps the status of a running task true when it gets other domains, or begins to listen late. */
function stepPorts(observation: TaskObservation): TaskStep {
  const { status, webPorts, portsCheck, nowMs } = observation;
  if (webPorts.length === 0 && status.hasClosedPorts !== true) return WAIT;
  if (webPorts.length > 0 && portsCheck === null) return { kind: 'checkPorts' };
  const found = portsStatus(observation);
  const { hasClosedPorts, ...others } = status;
  if (
    found.hasClosedPorts !== hasClosedPorts ||
    (hasClosedPorts === true && found.message !== status.message)
  )
    return { kind: 'report', status: { ...others, ...found } };
  if (hasClosedPorts !== true || portsCheck === null) return WAIT;
  const untilMs = portsCheck.atMs + RECHECK_MS;
  return nowMs < untilMs ? { kind: 'wait', untilMs } : { kind: 'checkPorts' };
}

function stepRunning(observation: TaskObservation, { startedAtMs }: ContainerState): TaskStep {
  const step = stepHealth(observation);
  if (step.kind !== 'wait') return step;
  if (!observation.hasNewFiles) return stepPorts(observation);
  const untilMs = startedAtMs + MIN_RUN_BEFORE_SIGNAL_MS;
  return observation.nowMs < untilMs ? { kind: 'wait', untilMs } : { kind: 'replaceFiles' };
}

function stepExited(observation: TaskObservation, container: ContainerState): TaskStep {
  if (container.exit?.exitCode === 0 && !container.exit.oomKilled)
    return report(observation, 'COMPLETE', 'finished');
  return report(observation, 'FAILED', 'failed', describeExit(container));
}

function stepUnhealthy(observation: TaskObservation): TaskStep {
  const output = observation.healthOutput === '' ? '' : `: ${observation.healthOutput}`;
  return report(observation, 'FAILED', 'unhealthy', `task: unhealthy container${output}`);
}

/**
 * Returns the next step of a task: ACCEPTED → PREPARING → READY → STARTING → RUNNING → an end, pausing at the desired
 * state. Called after each step and event until it returns a wait.
 */
export function nextStep(observation: TaskObservation): TaskStep {
  const { task, status, container, removed } = observation;
  if (isTerminal(status.state)) {
    // An unhealthy container is reported as FAILED while it still runs, and then stopped like any other.
    return container !== undefined && container.exit === null
      ? stepStop(observation)
      : stepEnded(observation);
  }
  if (removed || hasReached(task.desiredState, 'SHUTDOWN')) return stepStop(observation);
  switch (status.state) {
    case 'NEW':
    case 'PENDING':
    case 'ASSIGNED':
      return report(observation, 'ACCEPTED', 'accepted');
    case 'ACCEPTED':
      return report(observation, 'PREPARING', 'preparing');
    case 'PREPARING':
      return stepPreparing(observation);
    case 'READY':
      return hasReached(task.desiredState, 'RUNNING') ? report(observation, 'STARTING', 'starting') : WAIT;
    case 'STARTING':
      return stepStarting(observation);
    case 'RUNNING':
      if (container === undefined) {
        return reportLoss(observation, 'task: the container was lost when the node restarted');
      }
      if (container.exit !== null) return stepExited(observation, container);
      return observation.health === 'unhealthy' && !observation.staysUnhealthy
        ? stepUnhealthy(observation)
        : stepRunning(observation, container);
    default:
      return WAIT;
  }
}
