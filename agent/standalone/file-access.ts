import { mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { pause } from '../../platform/system-clock.ts';
import { createBindSource } from '../containers/executor/bind-sources.ts';
import { networkFiles } from '../launch/request/container-request.ts';
import type { ContainerOnNode } from './container-on-node.ts';
import { containerPath, mountPointArguments } from './core/unpack-arguments.ts';
import { containerOnNode } from './describe-container.ts';
import { findOnNode } from './find-container.ts';
import {
  hasRunningProcess,
  holdVolumes,
  type LocalContext,
  type LocalRecord,
  notify,
  subjectOf,
} from './local-context.ts';
import { endedWithin } from './task-actions.ts';
import { type FileHelper, prepareWritable } from './unpack-process.ts';

/** The number and length of pauses while a copy waits for a container that is changing its state. */
const MAX_WAITS = 100;
const WAIT_MS = 50;

/**
 * Writes the `/etc/hosts` and similar files that the next start would give the container. Before the first start, that
 * is only the file at `readPath`, so that copies of whole folders have the files of the image.
 */
async function writeNetworkFiles(
  context: LocalContext,
  { stored }: LocalRecord,
  readPath: string | undefined,
): Promise<ReadonlyMap<string, string>> {
  const { network } = stored.spec;
  if (network.startsWith('container:')) return new Map();
  const kind = network === 'host' ? 'host' : 'none';
  const folder = join(context.files.folderOf(stored.id), 'etc');
  const files = networkFiles(subjectOf(stored), { kind }, context.facts).filter(
    ({ target }) => stored.startedAtMs !== null || target === readPath,
  );
  if (files.length > 0) await mkdir(folder, { recursive: true });
  const written = files.map(async ({ target, content }) => {
    const path = join(folder, basename(target));
    await writeFile(path, content);
    return [target, path] as const;
  });
  return new Map(await Promise.all(written));
}

/** Creates the missing mount points of a stopped container, as its next start would. */
async function createMountPoints(
  context: LocalContext,
  fileHelper: FileHelper,
  record: LocalRecord,
  container: ContainerOnNode,
): Promise<void> {
  const { id, name, spec, volumeFolders } = container;
  const lacksFiles = record.stored.startedAtMs === null && (container.networkFiles?.size ?? 0) > 0;
  if (!lacksFiles && (record.hasMountPoints || spec.mounts.length + volumeFolders.size === 0)) return;
  await whileStopped(context, id, async () => {
    if (hasRunningProcess(record)) return;
    await prepareWritable(container);
    const operation = `prepare the volumes of ${name}`;
    for await (const _ of fileHelper.read(mountPointArguments(container), operation));
  });
}

/** Finds a container for reading its files. If it is not running, prepares its volumes and mount points. */
export async function prepareFileAccess(
  context: LocalContext,
  fileHelper: FileHelper,
  reference: string,
  pathToRead?: string,
): Promise<ContainerOnNode> {
  const found = findOnNode(context, reference);
  const container = containerOnNode(context, found.id);
  if (found.kind === 'task' || container.pid > 0) return container;
  const { record } = found;
  await holdVolumes(context, record, container.layers);
  const withVolumes = containerOnNode(context, found.id);
  for (const mount of withVolumes.spec.mounts) {
    if (mount.kind === 'bind' && mount.createMountpoint === true) await createBindSource(mount.source);
  }
  const readPath = pathToRead === undefined ? undefined : containerPath(pathToRead).path;
  const files = await writeNetworkFiles(context, record, readPath);
  await createMountPoints(context, fileHelper, record, { ...withVolumes, networkFiles: files });
  record.hasMountPoints = true;
  return { ...containerOnNode(context, found.id), networkFiles: files };
}

/** How long to wait for the keeper to report a container's exit after its main process has ended. */
const END_REPORT_MS = 10_000;

/** Reads from a container, and retries once if the container exits before any data was read. */
export async function* readWithRetry<Piece>(
  context: LocalContext,
  find: () => Promise<ContainerOnNode>,
  read: (container: ContainerOnNode) => AsyncIterable<Piece>,
  signal?: AbortSignal,
): AsyncGenerator<Piece> {
  const container = await find();
  let hasBegun = false;
  try {
    for await (const piece of read(container)) {
      hasBegun = true;
      yield piece;
    }
  } catch (thrown) {
    const isGone = hasCode(thrown, 'UNAVAILABLE') && container.pid > 0;
    if (!isGone || hasBegun) throw thrown;
    const isRunning = () => containerOnNode(context, container.id).pid === container.pid;
    if (!(await endedWithin(context, isRunning, container.id, END_REPORT_MS, signal))) throw thrown;
    yield* read(await find());
  }
}

/** Like {@link readWithRetry}, for a single result. */
export async function callWithRetry<Result>(
  context: LocalContext,
  find: () => Promise<ContainerOnNode>,
  call: (container: ContainerOnNode) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const answers = readWithRetry(
    context,
    find,
    async function* (container) {
      yield await call(container);
    },
    signal,
  );
  for await (const answer of answers) return answer;
  throw new SkepError('INTERNAL', 'the container did not answer');
}

/**
 * Runs `work` on the files of a stopped container and prevents its start meanwhile, because overlayfs does not support
 * two mounts of one writable folder. Throws FAILED_PRECONDITION while the container is starting or ending.
 */
export async function whileStopped<Result>(
  context: LocalContext,
  reference: string,
  work: () => Promise<Result>,
): Promise<Result> {
  const found = findOnNode(context, reference);
  if (found.kind === 'task' || hasRunningProcess(found.record)) return work();
  const { record } = found;
  // Wait for the start or stop in progress. It is usually brief, unless it waits for the network or a volume.
  for (let wait = 0; record.busy; wait++) {
    if (wait === MAX_WAITS) {
      throw new SkepError('FAILED_PRECONDITION', `container ${found.name} is starting or stopping`, {
        help: 'try again in a moment',
      });
    }
    await pause(context.clock, WAIT_MS);
  }
  if (record.isGone || hasRunningProcess(record)) return work();
  record.busy = true;
  try {
    return await work();
  } finally {
    record.busy = false;
    notify(record);
    context.drive(record);
  }
}
