import { failedPrecondition, ignoreNotFound, type SkepError } from '../../lib/errors.ts';
import { isOutOfSpace } from '../../platform/disk-reserve.ts';
import type {
  KillContainerRequest,
  RemoveContainerRequest,
  StopContainerRequest,
} from '../../proto/messages.ts';
import {
  type ContainerStop,
  effectiveGraceMs,
  parseSignal,
  SIGNAL_KILL,
} from '../launch/supervisor/core/stop-step.ts';
import { isInNetworkState } from './container-networks.ts';
import { untilTrue } from './container-wait.ts';
import { type ContainerGoal, startedByUser } from './core/container-record.ts';
import { requireFreeName } from './create-container.ts';
import {
  type AttachOnStart,
  hasRunningProcess,
  hasStopSignal,
  isRunningOrRestarting,
  type LocalContext,
  type LocalRecord,
  notify,
  reportAction,
  stopSignalOf,
} from './local-context.ts';

function notRunning({ stored }: LocalRecord): SkepError {
  return failedPrecondition(`container ${stored.spec.name} is not running`, {
    help: `skep start ${stored.spec.name} starts it`,
  });
}

export function requireRunning(record: LocalRecord): void {
  if (!hasRunningProcess(record)) throw notRunning(record);
}

export function requireExisting({ stored, isGone }: LocalRecord): void {
  if (!isGone && stored.goal !== 'removed') return;
  throw failedPrecondition(`container ${stored.spec.name} is being removed`);
}

async function setGoal(context: LocalContext, record: LocalRecord, goal: ContainerGoal): Promise<void> {
  record.stored = { ...record.stored, goal };
  await context.files.save(record.stored);
}

/** Resolves once the container has started, or rejects with the reason why it did not. */
function startNow(context: LocalContext, record: LocalRecord): Promise<void> {
  return new Promise((resolve, reject) => {
    record.startWaiters = [...record.startWaiters, { resolve, reject }];
    context.drive(record);
  });
}

/** Starts a container and resolves once it is running. `streams` are for this run only. */
export async function startContainer(
  context: LocalContext,
  record: LocalRecord,
  streams: AttachOnStart | null,
): Promise<void> {
  requireExisting(record);
  if (hasRunningProcess(record) && record.stored.goal === 'running') return;
  if (!record.busy) record.streams = streams;
  // A container that is still stopping starts again afterwards.
  record.stored = startedByUser(record.stored, hasRunningProcess(record) ? 'cycled' : 'running');
  return startNow(context, record);
}

function stopOf(context: LocalContext, record: LocalRecord, request: StopContainerRequest): ContainerStop {
  const { signal, graceMs } = request;
  return {
    signal: signal === '' ? stopSignalOf(context, record.stored) : parseSignal(signal),
    graceMs: effectiveGraceMs(graceMs, record.stored.spec.container.stopGracePeriodMs),
    signalledAtMs: null,
    killedAtMs: null,
  };
}

/** Stops a container and resolves once it has ended. Also cancels a pending restart. */
export async function stopContainer(
  context: LocalContext,
  record: LocalRecord,
  request: StopContainerRequest,
): Promise<void> {
  requireExisting(record);
  if (!isRunningOrRestarting(record) && !record.busy) return;
  record.stop = stopOf(context, record, request);
  const exitsBefore = record.finalExits;
  await setGoal(context, record, 'stopped');
  context.drive(record);
  const hasStopped = () =>
    record.isGone || record.finalExits > exitsBefore || (!hasRunningProcess(record) && !record.busy);
  await untilTrue(record, hasStopped);
  reportAction(context, record, 'stop');
}

export async function restartContainer(
  context: LocalContext,
  record: LocalRecord,
  request: StopContainerRequest,
): Promise<void> {
  if (!hasRunningProcess(record)) {
    await startContainer(context, record, null);
    return reportAction(context, record, 'restart');
  }
  requireExisting(record);
  record.stop = stopOf(context, record, request);
  record.stored = startedByUser(record.stored, 'cycled');
  await context.files.save(record.stored);
  await startNow(context, record);
  reportAction(context, record, 'restart');
}

/** Sends a signal. SIGKILL and the stop signal also prevent an automatic restart. SIGKILL waits for the exit. */
export async function killContainer(
  context: LocalContext,
  record: LocalRecord,
  { signal: text }: KillContainerRequest,
): Promise<void> {
  if (!isRunningOrRestarting(record)) throw notRunning(record);
  const { executor, clock } = context;
  const exitsBefore = record.exits;
  const signal = text === '' ? SIGNAL_KILL : parseSignal(text);
  const endsContainer = signal === SIGNAL_KILL || signal === stopSignalOf(context, record.stored);
  if (endsContainer && record.stored.goal === 'running') {
    if (hasRunningProcess(record)) {
      const nowMs = clock.nowMs();
      const killedAtMs = signal === SIGNAL_KILL ? nowMs : null;
      record.stop = { signal, graceMs: null, signalledAtMs: nowMs, killedAtMs };
    }
    await setGoal(context, record, 'stopped');
  }
  if (!hasRunningProcess(record)) return context.drive(record);
  const { id } = record.stored;
  reportAction(context, record, 'kill', { signal: String(signal) });
  await (signal === SIGNAL_KILL ? executor.kill(id) : executor.signal(id, signal)).catch(ignoreNotFound);
  // As in Docker, if a container has no stop signal configured, any signal resumes it from a pause.
  if (record.isPaused && (endsContainer || !hasStopSignal(context, record.stored))) {
    record.isPaused = false;
    await executor.unpause(id).catch(ignoreNotFound);
    notify(record);
  }
  if (signal === SIGNAL_KILL) await untilTrue(record, () => record.isGone || record.exits > exitsBefore);
}

export async function pauseContainer(context: LocalContext, record: LocalRecord): Promise<void> {
  requireRunning(record);
  const { id, spec } = record.stored;
  if (record.isPaused) {
    throw failedPrecondition(`container ${spec.name} is already paused`, {
      help: `skep unpause ${spec.name} resumes it`,
    });
  }
  await context.executor.pause(id);
  record.isPaused = true;
  notify(record);
}

export async function unpauseContainer(context: LocalContext, record: LocalRecord): Promise<void> {
  requireRunning(record);
  const { id, spec } = record.stored;
  if (!record.isPaused) throw failedPrecondition(`container ${spec.name} is not paused`);
  await context.executor.unpause(id);
  record.isPaused = false;
  notify(record);
}

/** Removes a stopped container, or with `force` any container; resolves once it is gone. */
export async function removeContainer(
  context: LocalContext,
  record: LocalRecord,
  { force, volumes }: RemoveContainerRequest,
): Promise<void> {
  if (isRunningOrRestarting(record) && !force) {
    throw failedPrecondition(`cannot remove container ${record.stored.spec.name}: it is running`, {
      help: 'stop it first, or use --force',
    });
  }
  const removesVolumes = volumes || record.stored.removesVolumes || record.stored.spec.autoRemove;
  record.stored = { ...record.stored, goal: 'removed', removesVolumes };
  // Removing a running container takes time, so save the goal in case the daemon restarts meanwhile.
  if (hasRunningProcess(record) || record.busy) {
    await context.files.save(record.stored).catch((thrown: unknown) => {
      // This may be the container that fills the disk.
      if (!isOutOfSpace(thrown)) throw thrown;
    });
  }
  context.drive(record);
  await untilTrue(record, () => record.isGone);
}

export async function renameContainer(
  context: LocalContext,
  record: LocalRecord,
  name: string,
): Promise<void> {
  requireExisting(record);
  if (name === record.stored.spec.name) return;
  requireFreeName(context, name);
  record.stored = { ...record.stored, spec: { ...record.stored.spec, name } };
  notify(record);
  if (isInNetworkState(context, record.stored)) context.networks.changed();
  await context.files.save(record.stored);
}
