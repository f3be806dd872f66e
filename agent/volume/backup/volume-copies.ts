import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { SNAPSHOT_LABEL } from '../../../lib/text/labels.ts';
import { timeStamp } from '../../../lib/time/stamp.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { pause } from '../../../platform/system-clock.ts';
import type {
  CopyOrder,
  NodeProgress,
  RestoreOrder,
  Storage,
  VolumeSnapshot,
} from '../../../proto/backup-messages.ts';
import type { Call, Handlers } from '../../../proto/method.ts';
import type { volumeCopiesMethods } from '../../../proto/services.ts';
import { syncVolume } from '../volume-copy.ts';
import { type CopyCall, type CopyContext, type CopyResult, withUsers } from './copy-context.ts';
import { backupsAmong, findBackup } from './core/stored-backups.ts';
import { findBackups, makeBackup, prepareBackup, removeBackups, snapshotsIn } from './make-backup.ts';
import { withStorage } from './open-storage.ts';
import { openRepository, runRestic } from './restic.ts';
import { type ContainerCalls, createVolumeUsers } from './volume-users.ts';

const PROGRESS_PERIOD_MS = 500;

export interface VolumeCopiesOptions extends Pick<CopyContext, 'volumes' | 'nodeName' | 'clock' | 'log'> {
  readonly containers: () => ContainerCalls;
  /** A folder on disk, which may be removed at any time. */
  readonly cacheFolder: string;
  /** A folder in memory on most machines, for private keys. */
  readonly keyFolder: string;
  /** A folder that lists the paused containers, so that `resumeLeftovers` can unpause them after a crash. */
  readonly pausedFolder: string;
}

/** The node's handlers for snapshots, backups and restores of volumes. */
export type VolumeCopies = Handlers<typeof volumeCopiesMethods>;

const NO_PROGRESS: NodeProgress = {
  copiedBytes: 0,
  totalBytes: 0,
  done: false,
  backupId: '',
  fileCount: 0,
  former: '',
};

/** Sends the progress of `work`, and its result at the end. Closing the stream cancels the work. */
async function* withProgress(
  { clock }: CopyContext,
  { signal }: Call,
  work: (call: CopyCall) => Promise<CopyResult>,
): AsyncGenerator<NodeProgress> {
  let progress = NO_PROGRESS;
  let result: CopyResult | undefined;
  const end = new AbortController();
  const reportProgress = (update: CopyResult): void => {
    progress = { ...progress, ...update };
  };
  const working = work({ reportProgress, signal: AbortSignal.any([signal, end.signal]) }).then((ended) => {
    result = ended;
  });
  working.catch(() => undefined);
  try {
    while (result === undefined) {
      await Promise.race([working, pause(clock, PROGRESS_PERIOD_MS)]);
      if (result === undefined) yield progress;
    }
    yield { ...progress, ...result, done: true };
  } finally {
    end.abort();
    await working.catch(() => undefined);
  }
}

function snapshotsOf({ volumes, nodeName }: CopyContext, volume: string): readonly VolumeSnapshot[] {
  return volumes
    .list()
    .filter(({ labels }) => labels[SNAPSHOT_LABEL] === volume)
    .map(({ name, createdAtMs }) => ({ name, createdAtMs, nodeName }))
    .sort((left, right) => right.createdAtMs - left.createdAtMs);
}

export async function createVolumeCopies(options: VolumeCopiesOptions): Promise<VolumeCopies> {
  const { volumes, containers, cacheFolder, keyFolder, pausedFolder, nodeName, clock, log } = options;
  const folders = { cache: cacheFolder, temporary: keyFolder };
  await rm(folders.temporary, { recursive: true, force: true });
  const users = createVolumeUsers({ volumes, containers, folder: pausedFolder, clock, log });
  const context: CopyContext = {
    volumes,
    users,
    folders,
    nodeName,
    clock,
    log,
    partialSinceMs: new Map(),
  };
  return {
    prepareBackup: (order, call) => withProgress(context, call, (run) => prepareBackup(context, order, run)),
    makeBackup: (order, call) => withProgress(context, call, (run) => makeBackup(context, order, run)),
    removeBackups: (order, call) => withProgress(context, call, (run) => removeBackups(context, order, run)),
    async *findBackups(storage, { signal }) {
      yield { backups: await findBackups(context, storage, signal) };
    },
    restoreVolume: (order, call) => withProgress(context, call, (run) => restoreVolume(context, order, run)),
    copyVolume: (order, call) => withProgress(context, call, (run) => copyVolume(context, order, run)),
    findSnapshots: async ({ reference }) => ({ snapshots: snapshotsOf(context, reference) }),
  };
}

/** Copies a folder with all attributes into `temporary`/data. If the file system can, the copy shares its blocks. */
async function copyFolder(folder: string, temporary: string, signal: AbortSignal): Promise<void> {
  const args = ['--archive', '--reflink=auto', '--one-file-system', '--', folder, join(temporary, 'data')];
  await runProgram('cp', args, { signal });
}

/** Creates a snapshot: another volume on this node with the same content. */
async function copyVolume(context: CopyContext, order: CopyOrder, { signal }: CopyCall): Promise<CopyResult> {
  const { volumes } = context;
  const { volume, into, during } = order;
  const { mountpoint } = volumes.inspect(volume);
  await withUsers(context, order, signal, async () => {
    if (during !== 'run') await syncVolume(mountpoint);
    const labels = { [SNAPSHOT_LABEL]: volume };
    await volumes.createWith(into, labels, (temporary) => copyFolder(mountpoint, temporary, signal));
  });
  return {};
}

async function restoreBackup(
  { folders }: CopyContext,
  storage: Storage,
  { backupId, verify }: RestoreOrder,
  temporary: string,
  signal: AbortSignal,
): Promise<string> {
  const { volume, to } = storage;
  return withStorage(storage, folders, async (repository) => {
    await openRepository(repository, { signal, create: false });
    const backups = backupsAmong(await snapshotsIn(repository, signal));
    const wanted = backupId === '' ? backups[0] : findBackup(backups, backupId);
    if (wanted === undefined) {
      throw new SkepError('NOT_FOUND', `${to} has no backup of volume ${volume}`, {
        help: 'skep volume backup ls shows where backups are',
      });
    }
    const args = ['restore', wanted.id, '--target', temporary, '--no-lock'];
    await runRestic(repository, verify ? [...args, '--verify'] : args, { signal });
    return wanted.id;
  });
}

async function countFiles(folder: string, signal: AbortSignal): Promise<number> {
  const script = 'find "$1" ! -type d -printf "\\n" | wc -l';
  const output = await runProgram('sh', ['-c', script, 'sh', folder], { signal });
  return Number.parseInt(output, 10) || 0;
}

/**
 * Restores a backup or snapshot into a new volume, over an existing volume, or into a temporary folder to verify it.
 */
export async function restoreVolume(
  context: CopyContext,
  order: RestoreOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  const { volumes, users, clock } = context;
  const { volume, into, storage, snapshot, verify } = order;
  let result: CopyResult = {};
  const fill = async (temporary: string): Promise<void> => {
    let backupId = '';
    if (storage === undefined) await copyFolder(volumes.inspect(snapshot).mountpoint, temporary, signal);
    else backupId = await restoreBackup(context, storage, order, temporary, signal);
    result = { backupId, fileCount: await countFiles(join(temporary, 'data'), signal) };
  };
  if (verify && into === '') {
    await volumes.withTemporary(fill);
    return result;
  }
  const exists = volumes.list().some(({ name }) => name === volume);
  if (into !== '' || !exists) {
    await volumes.createWith(into === '' ? volume : into, {}, fill);
    return result;
  }
  const former = `${volume}_former_${timeStamp(clock.nowMs())}`;
  const labels = { [SNAPSHOT_LABEL]: volume };
  await users.whileUnused(volume, signal, () => volumes.replaceWith(volume, { name: former, labels }, fill));
  return { ...result, former };
}
