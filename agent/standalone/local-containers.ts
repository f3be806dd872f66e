import {
  describeError,
  exitCodeOfError,
  hasCode,
  ignoreNotFound,
  SkepError,
  unreachable,
} from '../../lib/errors.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import { isLocalContainerId } from '../containers/core/container-ids.ts';
import type { ContainerRequest, ContainerState } from '../containers/executor/executor.ts';
import { startOrFind } from '../containers/executor/executor-calls.ts';
import { SIGNAL_KILL } from '../launch/supervisor/core/stop-step.ts';
import { createSupervisor, type Supervisor } from '../launch/supervisor/supervisor.ts';
import { openContainerFiles } from './container-files.ts';
import { isInNetworkState, leaveSwarmNetworks } from './container-networks.ts';
import {
  afterExit,
  afterFailedStart,
  afterLoad,
  afterLostRun,
  type ContainerStep,
  type StoredContainer,
  withoutRun,
} from './core/container-record.ts';
import { hasOwnAddress } from './core/joined-networks.ts';
import {
  addRecord,
  hasRunningProcess,
  healthCheckOf,
  type LocalContext,
  type LocalDependencies,
  type LocalRecord,
  newRecord,
  nextStepOf,
  notify,
  probeSettingsOf,
  reportAction,
  stopSignalOf,
  volumesOf,
  volumeUser,
} from './local-context.ts';
import { localPorts, prepareRun } from './run-preparation.ts';

export interface LocalContainers {
  readonly context: LocalContext;
  /** Allows containers to start and stop. Call this once the node's network is known. */
  begin(): void;
  usesImage(imageId: string): boolean;
  runningCount(): number;
  /** Stops watching. The containers keep running. */
  close(): void;
}

function superviseContainers(
  dependencies: LocalDependencies,
  records: ReadonlyMap<string, LocalRecord>,
  contextOf: () => LocalContext,
): Supervisor<LocalRecord> {
  return createSupervisor<LocalRecord, PerformedStep>(dependencies, {
    records,
    recordNoun: 'record',
    isOwnId: isLocalContainerId,
    load: (containers) => loadContainers(contextOf(), containers),
    next: (record) => (contextOf().hasBegun && !record.isGone ? nextStepOf(contextOf(), record) : null),
    perform: (record, step) => perform(contextOf(), record, step),
    describe: ({ stored }) => ({
      message: 'A step of a container failed; retrying.',
      fields: { containerId: stored.id, goal: stored.goal },
    }),
    onWait: notify,
    probeSettingsOf: ({ stored }) => probeSettingsOf(dependencies, stored),
    healthChanged: notify,
    mustNotRun: ({ stored: { goal } }) => goal === 'stopped' || goal === 'created',
  });
}

async function loadContainers(
  context: LocalContext,
  containers: ReadonlyMap<string, ContainerState>,
): Promise<void> {
  for (const loaded of await context.files.load()) {
    const stored = afterLoad(loaded, context.keeperInstance());
    const record = newRecord(stored, containers.get(stored.id));
    addRecord(context, record);
    context.volumes.adopt(volumeUser(record), volumesOf(context, stored));
    if (!hasRunningProcess(record)) continue;
    record.isPaused = record.container?.paused === true;
    if (hasOwnAddress(stored.spec)) context.network.adopt(stored.id);
    await restoreRun(context, record);
  }
}

/** Restores the volumes and health checks of a container that an earlier daemon started. */
async function restoreRun(context: LocalContext, record: LocalRecord): Promise<void> {
  const { stored, container } = record;
  try {
    record.volumeFolders = new Map(
      volumesOf(context, stored).map(({ name, target }) => [
        target,
        context.volumes.inspect(name).mountpoint,
      ]),
    );
    context.supervisor.watchHealth(record, healthCheckOf(context, stored), false);
  } catch (thrown) {
    const error = describeError(thrown);
    context.log('warn', 'A running container has lost its image or a volume.', {
      containerId: stored.id,
      error,
    });
  }
  if (container !== undefined) record.stored = { ...stored, startedAtMs: container.startedAtMs };
}

function begin(context: LocalContext): void {
  context.hasBegun = true;
  context.network.publish(localPorts(context.records.values())).catch((thrown: unknown) => {
    context.log('warn', 'Cannot open the ports of containers yet.', { error: describeError(thrown) });
  });
  for (const record of context.records.values()) context.drive(record);
  context.supervisor.begin();
}

/** Loads the standalone containers that an earlier daemon left. Their supervision starts with `begin`. */
export async function createLocalContainers(dependencies: LocalDependencies): Promise<LocalContainers> {
  const records = new Map<string, LocalRecord>();
  const supervisor = superviseContainers(dependencies, records, () => context);
  const context: LocalContext = {
    ...dependencies,
    files: await openContainerFiles(dependencies.folder, dependencies.log),
    records,
    reservedNames: new Set(),
    inPortOrder: createSerialQueue(),
    supervisor,
    drive: (record) => void supervisor.drive(record),
    watchers: new Set(),
    actionWatchers: new Set(),
    hasBegun: false,
  };
  await supervisor.restore();
  return {
    context,
    begin: () => begin(context),
    usesImage: (imageId) => [...records.values()].some(({ stored }) => stored.imageId === imageId),
    runningCount: () => [...records.values()].filter(hasRunningProcess).length,
    close: supervisor.close,
  };
}

/** The exit code when a start fails for a reason other than the container's command, as in Docker. */
const EXIT_CODE_NOT_STARTED = 128;

function settleStartWaiters(record: LocalRecord, failure: unknown): void {
  const waiters = record.startWaiters;
  record.startWaiters = [];
  for (const { resolve, reject } of waiters) {
    if (failure === null) resolve();
    else reject(failure);
  }
}

/** Releases the resources of a run, saves the next state and notifies waiters. */
async function finishRun(context: LocalContext, record: LocalRecord, next: StoredContainer): Promise<void> {
  const { ports, goal } = record.stored;
  record.stored = next;
  record.stop = null;
  record.isPaused = false;
  record.cancelProbe();
  record.health = null;
  if (hasOwnAddress(next.spec)) context.network.release(next.id);
  if (isInNetworkState(context, next)) context.networks.changed();
  record.exits++;
  if (next.goal !== 'running') {
    record.finalExits++;
    leaveSwarmNetworks(context, next);
  }
  notify(record);
  if (goal === 'cycled') reportAction(context, record, 'stop');
  await Promise.all([
    // No need to save a container that is about to be removed: after a crash, its exit is handled again.
    next.goal === 'removed' ? undefined : context.files.save(next),
    ports.length === 0 ? undefined : closePorts(context),
  ]);
}

/** Closes the ports of ended containers. A failure is only logged, because the network retries in the background. */
async function closePorts({ network, records, log }: LocalContext): Promise<void> {
  try {
    await network.publish(localPorts(records.values()));
  } catch (thrown) {
    log('warn', 'Cannot close the ports of an ended container yet.', { error: describeError(thrown) });
  }
}

async function failStart(context: LocalContext, record: LocalRecord, thrown: unknown): Promise<void> {
  const byUser = record.startWaiters.length > 0;
  const reportedCode = exitCodeOfError(thrown);
  const isProgramError = reportedCode === 126 || reportedCode === 127;
  const exitCode = isProgramError ? reportedCode : record.stored.exitCode || EXIT_CODE_NOT_STARTED;
  const error = describeError(thrown);
  context.log('info', 'Cannot start a container.', { containerId: record.stored.id, error });
  const failure = { exitCode, error, byUser, nowMs: context.clock.nowMs() };
  record.container = undefined;
  await finishRun(context, record, afterFailedStart(record.stored, failure));
  settleStartWaiters(record, thrown);
}

async function start(context: LocalContext, record: LocalRecord): Promise<void> {
  let request: ContainerRequest;
  try {
    request = await prepareRun(context, record);
  } catch (thrown) {
    const isTemporary = hasCode(thrown, 'UNAVAILABLE');
    // If no user waits for the start, the supervisor tries again.
    if (isTemporary && record.startWaiters.length === 0) {
      record.stored = withoutRun(record.stored);
      throw thrown;
    }
    return failStart(context, record, thrown);
  }
  try {
    record.container = await startOrFind(context.executor, request);
  } catch (thrown) {
    if (!hasCode(thrown, 'UNAVAILABLE')) return failStart(context, record, thrown);
    // The keeper cannot be reached, so it is unknown whether the container has started.
    settleStartWaiters(record, thrown);
    throw thrown;
  }
  record.streams = null;
  record.stored = { ...record.stored, startedAtMs: record.container.startedAtMs };
  context.supervisor.watchHealth(record, healthCheckOf(context, record.stored), false);
  settleStartWaiters(record, null);
  notify(record);
}

async function noteExit(context: LocalContext, record: LocalRecord): Promise<void> {
  const { container } = record;
  if (container === undefined || container.exit === null) return;
  const run = { ...container.exit, startedAtMs: container.startedAtMs };
  await finishRun(context, record, afterExit(record.stored, run));
}

/** Resumes a container, because a paused process handles no signal. */
async function unpauseIfPaused({ executor }: LocalContext, record: LocalRecord): Promise<void> {
  if (!record.isPaused) return;
  record.isPaused = false;
  await executor.unpause(record.stored.id).catch(ignoreNotFound);
}

async function forget(context: LocalContext, record: LocalRecord): Promise<void> {
  const { id, removesVolumes, keptVolumes } = record.stored;
  if (removesVolumes) await context.volumes.releaseAndPrune(id, keptVolumes);
  else context.volumes.release(id);
  await context.finishLog(record);
  // From now on the container has no record. After a crash, the supervisor removes it from the keeper.
  await context.files.discard(id);
  if (record.container !== undefined) await context.executor.remove(id);
  context.records.delete(id);
  record.isGone = true;
  settleStartWaiters(record, new SkepError('NOT_FOUND', `container ${record.stored.spec.name} was removed`));
  notify(record);
}

type PerformedStep = Exclude<ContainerStep, { kind: 'wait' }>;

/** Rejects when the step failed and should be retried. */
async function perform(context: LocalContext, record: LocalRecord, step: PerformedStep): Promise<void> {
  const { id, spec, goal } = record.stored;
  switch (step.kind) {
    case 'start':
      return start(context, record);
    case 'beginStop': {
      const signal = goal === 'removed' ? SIGNAL_KILL : stopSignalOf(context, record.stored);
      const graceMs = spec.container.stopGracePeriodMs;
      record.stop = { signal, graceMs, signalledAtMs: null, killedAtMs: null };
      return;
    }
    case 'signal':
      if (record.stop !== null) record.stop = { ...record.stop, signalledAtMs: context.clock.nowMs() };
      reportAction(context, record, 'kill', { signal: String(step.signal) });
      await context.executor.signal(id, step.signal).catch(ignoreNotFound);
      return unpauseIfPaused(context, record);
    case 'kill':
      if (record.stop !== null) record.stop = { ...record.stop, killedAtMs: context.clock.nowMs() };
      await unpauseIfPaused(context, record);
      reportAction(context, record, 'kill', { signal: String(SIGNAL_KILL) });
      return context.executor.kill(id).catch(ignoreNotFound);
    case 'noteExit':
      return noteExit(context, record);
    case 'noteLoss':
      return finishRun(context, record, afterLostRun(record.stored, context.clock.nowMs()));
    case 'noteNoStart':
      record.stored = withoutRun(record.stored);
      return;
    case 'clear':
      await context.executor.remove(id);
      record.container = undefined;
      return;
    case 'forget':
      return forget(context, record);
    default:
      return unreachable(step);
  }
}
