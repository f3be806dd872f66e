import { mkdir, rm } from 'node:fs/promises';
import type { ImageProgress } from '../../../lib/domain/image.ts';
import { isTerminal, type Task, type TaskStatus } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, ignoreNotFound, SkepError, unreachable } from '../../../lib/errors.ts';
import { isSidecar } from '../../../lib/services/sidecar-task.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import { isUnproven } from '../../../lib/services/unproven-images.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { checkBinds } from '../../containers/executor/bind-sources.ts';
import type { ContainerBind } from '../../containers/executor/executor.ts';
import { startOrFind } from '../../containers/executor/executor-calls.ts';
import type { ResolvedImage } from '../../images/store/image-store.ts';
import { afterProgress, NO_PROGRESS, progressText } from '../../images/supply/core/progress-text.ts';
import { containerRequest } from '../../launch/request/container-request.ts';
import { changedFiles, signalsOf, versionsWanted } from '../../launch/secrets/wanted-files.ts';
import { parseSignal } from '../../launch/supervisor/core/stop-step.ts';
import { AbsentDataError } from '../../volumes/core/data-proof.ts';
import { isBeingReceived } from '../../volumes/core/volume-record.ts';
import { checkVolumes } from './check-volumes.ts';
import { beginStop, MAX_WITHDRAWAL_WAIT_MS } from './core/drain-step.ts';
import {
  firstVolumeWait,
  imageOf,
  innerFoldersOf,
  isWanted,
  type SidecarStep,
  type TaskRecord,
  volumesOf,
  volumeUser,
} from './core/task-record.ts';
import { readListeningPorts, readOpenSockets } from './open-connections.ts';
import { networkOf, startAgain } from './sidecars.ts';
import {
  healthCheckOf,
  stopSignalOf,
  taskLogFolder,
  taskLogPath,
  type WorkerContext,
} from './worker-context.ts';

/** How soon a task looks again for the data of its volume. */
const LOOK_AGAIN_MS = 2_000;

function save(context: WorkerContext, record: TaskRecord, files = context.files): Promise<void> {
  const startedBy = record.startTried ? context.keeperInstance : '';
  const { task, status, imageId, fileVersions } = record;
  return files.save({ task, status, startedBy, imageId, fileVersions });
}

/** How long the end of a task waits for a disk that hangs. Its replacement waits too. */
const SAVE_PATIENCE_MS = 10_000;

function saveOrGoOn(context: WorkerContext, record: TaskRecord, files = context.files): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = context.clock.schedule(SAVE_PATIENCE_MS, resolve);
    void save(context, record, files).finally(cancel).then(resolve, reject);
  });
}

/** Reports the status to the managers. Sidecars are skipped, because the managers do not track them. */
function report(context: WorkerContext, { task, status, sidecar }: TaskRecord): void {
  if (sidecar === undefined) context.report(task.id, status);
}

/** Returns the task with the ID that the managers know: for a sidecar, the ID of its main task. */
function assignedTask({ task, sidecar }: TaskRecord): Task {
  return sidecar === undefined ? task : { ...task, id: sidecar.main.task.id };
}

async function setStatus(context: WorkerContext, record: TaskRecord, status: TaskStatus): Promise<void> {
  record.status = status;
  context.log('debug', 'A task changed its state.', {
    taskId: record.task.id,
    state: status.state,
    error: status.error,
  });
  try {
    await (isTerminal(status.state) ? saveOrGoOn : save)(context, record);
  } finally {
    // Report the state even if the disk is full, because no later step would.
    report(context, record);
    // If the container still exists, its image and volumes are released after its removal.
    if (isTerminal(status.state) && record.container === undefined) {
      record.releaseImage();
      await context.volumes.releaseAndPrune(record.task.id);
    }
  }
}

/** Prepares the volumes of a task, at most once per run of the agent. */
async function holdVolumes(
  context: WorkerContext,
  record: TaskRecord,
  image: ResolvedImage,
): Promise<ReadonlyMap<string, string>> {
  const { task } = record;
  // Volumes may still be copied from another node: the managers start the task only when they are complete.
  const wanted = volumesOf(task, context.facts.hostname, image.image.config).map((volume) => ({
    ...volume,
    mayArrive: true,
  }));
  const secretOf = (name: string) => context.secrets.read(assignedTask(record), name);
  const user = { ...volumeUser(record), secretOf };
  record.volumeFolders ??= await context.volumes.hold(user, wanted, image.layerFolders);
  return record.volumeFolders;
}

/**
 * A task that follows its volume to this node checks the bind mounts of all its containers early. The move then fails while the old task
 * still runs. Other tasks check them at their start, because their predecessor may create the sources.
 */
async function requireBindsOfMove({ volumes, facts }: WorkerContext, record: TaskRecord): Promise<void> {
  const main = record.sidecar?.main ?? record;
  const binds = [main, ...main.sidecars].flatMap(({ task }) =>
    mainContainerOf(task.spec).mounts.flatMap((mount) => (mount.kind === 'bind' ? { task, mount } : [])),
  );
  if (binds.length === 0) return;
  const held = volumesOf(record.task, facts.hostname, { volumes: [] });
  if (!held.some(({ name }) => isBeingReceived(volumes.inspect(name)))) return;
  const sources = binds.map(({ task, mount }) =>
    expandTemplate(mount.source, { task, nodeHostname: facts.hostname }),
  );
  await checkBinds({ binds: sources.map((source) => ({ source })) });
}

function waitForData({ clock }: WorkerContext, record: TaskRecord, absent: AbsentDataError): void {
  record.volumeWait = { reason: describeError(absent), untilMs: clock.nowMs() + LOOK_AGAIN_MS };
}

async function prepare(context: WorkerContext, record: TaskRecord): Promise<void> {
  try {
    // A task that waits for its data has its image.
    if (!record.volumeWait?.reason) await obtainImage(context, record);
    if (!isWanted(record)) return;
    await holdVolumes(context, record, context.images.resolve(imageOf(record)));
    await requireBindsOfMove(context, record);
  } catch (thrown) {
    // If the task is no longer wanted, the next step reports that. If the agent is stopping, the task stays as it is.
    if (!isWanted(record) || context.supervisor.isClosed()) return;
    if (thrown instanceof AbsentDataError) return waitForData(context, record, thrown);
    const error = describeError(thrown);
    const timestampMs = context.clock.nowMs();
    return setStatus(context, record, { state: 'REJECTED', timestampMs, message: 'preparing', error });
  }
  record.volumeWait = firstVolumeWait(record.task);
  record.stopSignal = stopSignalOf(context, record);
  const timestampMs = context.clock.nowMs();
  return setStatus(context, record, { state: 'READY', timestampMs, message: 'prepared' });
}

/** Returns the image without the VOLUMEs at which the task gets a folder of its own mounts. */
async function withoutInnerVolumes(
  { volumes, records, facts }: WorkerContext,
  { task }: TaskRecord,
  resolved: ResolvedImage,
): Promise<ResolvedImage> {
  const { image } = resolved;
  const folders = innerFoldersOf(task, facts.hostname, image.config);
  if (folders.length === 0) return resolved;
  // The previous task may have ended just now, with its files still in a cover.
  for (const other of [...records.values()]) {
    const hasEnded =
      other.container === undefined ? isTerminal(other.status.state) : other.container.exit !== null;
    if (hasEnded && other.task.serviceId === task.serviceId && !isWanted(other.sidecar?.main ?? other))
      await volumes.releaseAndPrune(other.task.id);
  }
  const uncovered = await volumes.uncover(folders);
  const left = image.config.volumes.filter((path) => !uncovered.includes(normalizePath(path)));
  return { ...resolved, image: { ...image, config: { ...image.config, volumes: left } } };
}

async function startContainer(
  context: WorkerContext,
  record: TaskRecord,
  secretFiles: readonly ContainerBind[],
): Promise<void> {
  const { task } = record;
  const resolved = context.images.resolve(imageOf(record));
  const volumeFolders = await holdVolumes(context, record, resolved);
  const image = await withoutInnerVolumes(context, record, resolved);
  const logPath = taskLogPath(context.folder, task.id);
  const facts = { ...context.facts, logPath, volumeFolders, secretFiles };
  // This can fail while the network is not ready yet, so it comes before `startTried`.
  const request = containerRequest(task, image, networkOf(context, record), facts);
  record.startTried = true;
  if (record.sidecar !== undefined) record.sidecar.startedAtMs = context.clock.nowMs();
  const logFolder = taskLogFolder(context.folder, task.id);
  await Promise.all([save(context, record), mkdir(logFolder, { recursive: true, mode: 0o700 })]);
  record.container = await startOrFind(context.executor, request);
}

async function failStart(context: WorkerContext, record: TaskRecord, thrown: unknown): Promise<void> {
  // If the network or the keeper is unavailable, retry the step instead of failing the task.
  if (hasCode(thrown, 'UNAVAILABLE')) throw thrown;
  if (thrown instanceof AbsentDataError) return waitForData(context, record, thrown);
  const error = `starting container failed: ${describeError(thrown)}`;
  const timestampMs = context.clock.nowMs();
  return setStatus(context, record, { state: 'FAILED', timestampMs, message: 'starting', error });
}

function checkOrFail(context: WorkerContext, record: TaskRecord): Promise<void> {
  return checkVolumes(context, record).catch((thrown: unknown) => failStart(context, record, thrown));
}

async function start(context: WorkerContext, record: TaskRecord): Promise<void> {
  try {
    const { task } = record;
    // A check is good for one attempt.
    record.volumeWait = firstVolumeWait(task);
    record.fileVersions = versionsWanted(task);
    await context.secrets.lend(assignedTask(record), (files) => startContainer(context, record, files));
    watchHealth(context, record, false);
  } catch (thrown) {
    await failStart(context, record, thrown);
  }
}

/** After a crash the whole function runs again, so that the program gets its signal at least once. */
async function replaceFiles(context: WorkerContext, record: TaskRecord): Promise<void> {
  const { task } = record;
  const { executor, secrets, log } = context;
  const changed = changedFiles(task, record.fileVersions);
  await secrets.lend(assignedTask(record), (files) => executor.replaceFiles(task.id, files), changed);
  for (const signal of signalsOf(changed)) {
    await executor.signal(task.id, parseSignal(signal)).catch(ignoreNotFound);
  }
  record.fileVersions = versionsWanted(task);
  await save(context, record);
  const names = changed.map(({ reference }) => reference.name).join(', ');
  log('info', 'A task got new versions of secrets or configs.', { taskId: task.id, names });
}

async function forget(context: WorkerContext, record: TaskRecord): Promise<void> {
  const { id } = record.task;
  record.releaseImage();
  await context.volumes.releaseAndPrune(id);
  await context.finishLog?.(record.task, taskLogPath(context.folder, id));
  const logFolder = taskLogFolder(context.folder, id);
  const { task, status } = record.sidecar?.main ?? record;
  if (!isSidecar(task)) await context.keepLog?.(task, status, logFolder, record.sidecar?.name);
  await rm(logFolder, { recursive: true, force: true });
  await context.stops?.remove(id);
  await context.files.remove(id);
  context.records.delete(id);
}

/** Starts the health checks of a task. `wasHealthy` is true if an earlier agent found it healthy. */
export function watchHealth(context: WorkerContext, record: TaskRecord, wasHealthy: boolean): void {
  const check = healthCheckOf(context.images, record);
  record.staysUnhealthy = check?.onUnhealthy === 'drop';
  context.supervisor.watchHealth(record, check, wasHealthy);
}

function recordWithdrawal({ clock, log }: WorkerContext, record: TaskRecord, isConfirmed: boolean): void {
  if (record.stop !== null) record.stop = { ...record.stop, withdrawnAtMs: clock.nowMs() };
  if (isConfirmed) return;
  log('warn', 'A task is stopped although other nodes may still send it new connections.', {
    taskId: record.task.id,
    reason: `the managers did not confirm within ${MAX_WITHDRAWAL_WAIT_MS} ms that all nodes stopped sending`,
  });
}

async function checkConnections({ clock }: WorkerContext, record: TaskRecord): Promise<void> {
  const pid = record.container?.pid;
  const sockets = pid === undefined ? { isConnected: false, isWaiting: false } : await readOpenSockets(pid);
  if (record.stop !== null) record.stop = { ...record.stop, lastCheck: { atMs: clock.nowMs(), ...sockets } };
}

async function checkPorts({ clock }: WorkerContext, record: TaskRecord): Promise<void> {
  const open = await readListeningPorts(record.container?.pid ?? 0);
  const closedPorts = record.webPorts.filter((port) => !open.has(port));
  record.portsCheck = { atMs: clock.nowMs(), closedPorts };
}

/**
 * Saves the desired state before the first signal. After a crash, the next agent would otherwise take the exit for the
 * program's own, and a stopped job for a completed one. Never rejects, because tasks must also stop on a full disk.
 */
async function saveBeforeStop(context: WorkerContext, record: TaskRecord): Promise<void> {
  if (record.stop?.signalledAtMs !== null || record.stop.killedAtMs !== null) return;
  const places = context.stops === undefined ? [context.files] : [context.stops, context.files];
  for (const result of await Promise.allSettled(places.map((files) => saveOrGoOn(context, record, files)))) {
    if (result.status === 'fulfilled') continue;
    context.log('warn', 'A task is stopped although its state cannot be saved.', {
      taskId: record.task.id,
      error: describeError(result.reason),
    });
  }
}

export type PerformedStep = Exclude<SidecarStep, { kind: 'wait' }>;

/** Rejects when the step must be retried. */
export async function perform(
  context: WorkerContext,
  record: TaskRecord,
  step: PerformedStep,
): Promise<void> {
  const { id } = record.task;
  switch (step.kind) {
    case 'report':
      return setStatus(context, record, step.status);
    case 'prepare':
      return prepare(context, record);
    case 'checkVolumes':
      return checkOrFail(context, record);
    case 'start':
      return start(context, record);
    case 'checkPorts':
      return checkPorts(context, record);
    case 'replaceFiles':
      return replaceFiles(context, record);
    case 'beginStop':
      record.stop = beginStop(step.isReachable, context.clock.nowMs());
      return;
    case 'recordWithdrawal':
      return recordWithdrawal(context, record, step.isConfirmed);
    case 'checkConnections':
      return checkConnections(context, record);
    case 'signal':
      await saveBeforeStop(context, record);
      if (record.stop !== null) record.stop = { ...record.stop, signalledAtMs: context.clock.nowMs() };
      return context.executor.signal(id, step.signal).catch(ignoreNotFound);
    case 'kill':
      await saveBeforeStop(context, record);
      if (record.stop !== null) record.stop = { ...record.stop, killedAtMs: context.clock.nowMs() };
      return context.executor.kill(id).catch(ignoreNotFound);
    case 'removeContainer':
      await context.executor.remove(id);
      record.container = undefined;
      record.releaseImage();
      return context.volumes.releaseAndPrune(id);
    case 'forget':
      return forget(context, record);
    case 'startAgain':
      return setStatus(context, record, startAgain(context, record));
    default:
      return unreachable(step);
  }
}

/** The time limit for getting an image. After it the restart policy applies. */
const IMAGE_TIMEOUT_MS = 60 * 60_000;
const PROGRESS_PERIOD_MS = 1_000;

/** Reports the progress of the image to the managers, at most once per period. */
function progressReporter(context: WorkerContext, record: TaskRecord) {
  const { clock } = context;
  let progress = NO_PROGRESS;
  let reportedAtMs = Number.NEGATIVE_INFINITY;
  let cancel: (() => void) | null = null;

  const reportProgress = (): void => {
    cancel = null;
    const message = progressText(progress);
    if (message === '' || message === record.status.message || record.status.state !== 'PREPARING') return;
    reportedAtMs = clock.nowMs();
    // Not written to disk, because a restarted agent begins again.
    record.status = { ...record.status, message };
    report(context, record);
  };
  return {
    onProgress: (event: ImageProgress): void => {
      progress = afterProgress(progress, event);
      cancel ??= clock.schedule(
        Math.max(0, reportedAtMs + PROGRESS_PERIOD_MS - clock.nowMs()),
        reportProgress,
      );
    },
    end: () => cancel?.(),
  };
}

/** Reserves the image. Rejects after a failure or timeout, or when the task is no longer wanted. */
async function obtainImage(context: WorkerContext, record: TaskRecord): Promise<void> {
  const container = mainContainerOf(record.task.spec);
  const { image, imageId, imagePolicy } = container;
  const abort = new AbortController();
  const stopTimer = context.clock.schedule(IMAGE_TIMEOUT_MS, () => {
    const minutes = IMAGE_TIMEOUT_MS / 60_000;
    abort.abort(
      new SkepError('DEADLINE_EXCEEDED', `image ${image} was not available within ${minutes} minutes`),
    );
  });
  record.cancelImage = () => abort.abort(new SkepError('CANCELLED', 'the task is being stopped'));
  const reporter = progressReporter(context, record);
  try {
    const request = {
      reference: image,
      policy: imagePolicy ?? 'pinned',
      taskId: assignedTask(record).id,
      startup: container,
      ...(isUnproven(record.task, image) && { needsProof: true }),
      ...(imageId === undefined ? {} : { imageId }),
    } as const;
    const obtained = await context.supply.obtain(request, {
      onProgress: reporter.onProgress,
      signal: abort.signal,
    });
    record.releaseImage();
    record.releaseImage = context.holdImage(obtained.image.id);
    record.imageId = obtained.image.id;
  } finally {
    record.cancelImage = null;
    reporter.end();
    stopTimer();
  }
}
