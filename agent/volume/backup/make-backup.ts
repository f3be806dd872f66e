import { dirname } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { runProgram } from '../../../platform/run-program.ts';
import type { CopyOrder, RemoveBackupsOrder, Storage, StoredBackup } from '../../../proto/backup-messages.ts';
import { syncVolume } from '../volume-copy.ts';
import { type CopyCall, type CopyContext, type CopyResult, withUsers } from './copy-context.ts';
import {
  backupsAmong,
  isOfRun,
  nodeOf,
  readSnapshots,
  type Snapshot,
  snapshotsToRemove,
  tagsOf,
} from './core/stored-backups.ts';
import { withStorage } from './open-storage.ts';
import {
  failureOf,
  type Message,
  openRepository,
  type Repository,
  runRestic,
  runResticUnchecked,
} from './restic.ts';

const TOUCH_TIMEOUT_MS = 10 * 60_000;
const EXIT_SOME_FILES_UNREAD = 3;

export async function snapshotsIn(repository: Repository, signal: AbortSignal): Promise<readonly Snapshot[]> {
  let found: readonly Snapshot[] = [];
  const onMessage = (message: unknown): void => {
    found = readSnapshots(message);
  };
  await runRestic(repository, ['snapshots', '--json', '--no-lock'], { signal, onMessage });
  return found;
}

/** Returns the size and the number of files of a backup. */
async function sizeOf(repository: Repository, id: string, signal: AbortSignal): Promise<CopyResult> {
  let size: CopyResult = {};
  const onMessage = (message: Message): void => {
    size = { totalBytes: Number(message.total_size), fileCount: Number(message.total_file_count) };
  };
  await runRestic(repository, ['stats', id, '--json', '--no-lock'], { signal, onMessage });
  return size;
}

/** Saves the files of a volume. A partial copy may miss files that change meanwhile. */
async function save(
  { volumes, nodeName }: CopyContext,
  repository: Repository,
  { id, volume, during }: CopyOrder,
  { reportProgress, signal }: CopyCall,
  isPartial: boolean,
): Promise<CopyResult> {
  let result: CopyResult = {};
  const onMessage = (message: Message): void => {
    const count = (name: string): number => Number(message[name] ?? 0);
    if (message.message_type === 'status') {
      reportProgress({ copiedBytes: count('bytes_done'), totalBytes: count('total_bytes') });
    } else if (message.message_type === 'summary') {
      const totalBytes = count('total_bytes_processed');
      const fileCount = count('total_files_processed');
      result = { backupId: String(message.snapshot_id), totalBytes, fileCount };
    }
  };
  const tags = tagsOf(id, nodeName, isPartial).flatMap((tag) => ['--tag', tag]);
  const args = ['backup', 'data', '--json', '--one-file-system', '--host', volume, ...tags];
  const cwd = dirname(volumes.inspect(volume).mountpoint);
  const end = await runResticUnchecked(repository, args, { signal, onMessage, cwd });
  if (end.code === 0 && !end.isTimedOut) return result;
  const isUsable = end.code === EXIT_SOME_FILES_UNREAD && (isPartial || during === 'run');
  if (!isUsable) throw failureOf(end, repository);
  const warning = 'some files changed or disappeared while they were copied; --pause or --stop prevents that';
  return { ...result, warning };
}

/**
 * Makes restic reread the files that changed since `sinceMs`. Restic would miss a change that came right after it read
 * the file, within the same tick of the file system's clock.
 */
async function markChangedSince(folder: string, sinceMs: number): Promise<void> {
  const since = `@${Math.floor(sinceMs / 1_000) - 1}`;
  // `chmod u+` leaves the mode as it is, and only updates the ctime.
  const args = [folder, '-xdev', '-type', 'f', '-newerct', since, '-exec', 'chmod', 'u+', '--', '{}', '+'];
  await runProgram('find', args, { timeoutMs: TOUCH_TIMEOUT_MS });
}

function storageOf({ storage }: CopyOrder): Storage {
  if (storage === undefined) throw new SkepError('INVALID_ARGUMENT', 'no backup storage was specified');
  return storage;
}

/** Runs the user's command, and copies most of the volume while its containers still run. */
export function prepareBackup(context: CopyContext, order: CopyOrder, call: CopyCall): Promise<CopyResult> {
  const { users, folders, clock, partialSinceMs } = context;
  const { volume, before, during } = order;
  return withStorage(storageOf(order), folders, async (repository) => {
    await openRepository(repository, { signal: call.signal, create: true });
    if (before !== '') await users.run(volume, before, call.signal);
    if (during === 'run') return {};
    const sinceMs = clock.nowMs();
    await save(context, repository, order, call, true);
    partialSinceMs.set(volume, sinceMs);
    return {};
  });
}

/** Makes the backup, or finds the backup that an interrupted call has made. */
export function makeBackup(context: CopyContext, order: CopyOrder, call: CopyCall): Promise<CopyResult> {
  const { volumes, folders, partialSinceMs } = context;
  const { volume, during, id } = order;
  const { signal } = call;
  const { mountpoint } = volumes.inspect(volume);
  return withStorage(storageOf(order), folders, async (repository) => {
    await openRepository(repository, { signal, create: true });
    const earlier = backupsAmong(await snapshotsIn(repository, signal)).find((backup) => isOfRun(backup, id));
    if (earlier !== undefined)
      return { backupId: earlier.id, ...(await sizeOf(repository, earlier.id, signal)) };
    let made: CopyResult = {};
    const copy = async (): Promise<CopyResult> => {
      if (during !== 'run') await syncVolume(mountpoint);
      const sinceMs = partialSinceMs.get(volume);
      if (sinceMs !== undefined) await markChangedSince(mountpoint, sinceMs);
      partialSinceMs.delete(volume);
      made = await save(context, repository, order, call, false);
      return made;
    };
    return withUsers(context, order, signal, copy).catch(async (thrown: unknown) => {
      // Discard the backup, because another container may have written to the volume during the copy.
      if (made.backupId !== undefined) await runRestic(repository, ['forget', made.backupId], { signal });
      throw thrown;
    });
  });
}

/** Removes named backups, expired ones, and incomplete ones of interrupted calls. */
export function removeBackups(
  { folders }: CopyContext,
  order: RemoveBackupsOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  return withStorage(order.storage, folders, async (repository) => {
    await openRepository(repository, { signal, create: false });
    const ids = snapshotsToRemove(await snapshotsIn(repository, signal), order);
    // Removes locks of programs that have ended.
    await runRestic(repository, ['unlock'], { signal });
    if (ids.length > 0) await runRestic(repository, ['forget', ...ids], { signal });
    await runRestic(repository, ['prune'], { signal });
    return {};
  });
}

export function findBackups(
  { folders }: CopyContext,
  storage: Storage,
  signal: AbortSignal,
): Promise<readonly StoredBackup[]> {
  return withStorage(storage, folders, async (repository) => {
    await openRepository(repository, { signal, create: false });
    const found = backupsAmong(await snapshotsIn(repository, signal));
    return found.map((item) => ({ id: item.id, createdAtMs: item.createdAtMs, nodeName: nodeOf(item) }));
  });
}
