import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { SNAPSHOT_LABEL } from '../../../lib/text/labels.ts';
import { timeStamp } from '../../../lib/time/stamp.ts';
import type { RestoreOrder, Storage } from '../../../proto/backup-messages.ts';
import { hasStorage } from '../core/volume-record.ts';
import type { Repository } from './backup-programs.ts';
import {
  type CopyCall,
  type CopyContext,
  type CopyResult,
  currentVolumeIn,
  foldersOfSkep,
  whileReading,
} from './copy-context.ts';
import {
  backupsAmong,
  type CurrentVolume,
  choiceWarning,
  findBackup,
  isMarkedEmpty,
  lineageOf,
  restoreCandidates,
} from './core/stored-backups.ts';
import { noBackupError, withSnapshots } from './make-backup.ts';

/** Creates the folder `data` in a temporary folder. */
type Fill = (temporary: string) => Promise<CopyResult>;

/** Returns the first backup that has files, or the first of all if none has. */
async function firstWithFiles(
  repository: Repository,
  candidates: readonly Snapshot[],
): Promise<Snapshot | undefined> {
  if (candidates.length === 1) return candidates[0];
  for (const candidate of candidates) {
    if (!isMarkedEmpty(candidate) && (await repository.sizeOf(candidate.id)).fileCount > 0) return candidate;
  }
  return candidates[0];
}

export async function chooseBackup(
  repository: Repository,
  snapshots: readonly Snapshot[],
  {
    storage,
    backupId,
    current,
  }: { readonly storage: Storage; readonly backupId: string; readonly current: CurrentVolume },
): Promise<{ readonly chosen: Snapshot; readonly warning?: string | undefined }> {
  if (backupId !== '') return { chosen: findBackup(backupsAmong(snapshots), backupId) };
  const chosen = await firstWithFiles(repository, restoreCandidates(snapshots, current));
  if (chosen === undefined) throw noBackupError(storage);
  return { chosen, warning: choiceWarning(snapshots, current, chosen) };
}

function fillFromBackup(
  context: CopyContext,
  storage: Storage,
  { backupId, verify }: RestoreOrder,
  signal: AbortSignal,
): Fill {
  // Determined first, because the restore may create a folder with the name.
  const current = currentVolumeIn(context, storage);
  return (temporary) =>
    withSnapshots(context, storage, signal, async (snapshots, repository) => {
      const { chosen, warning } = await chooseBackup(repository, snapshots, { storage, backupId, current });
      await repository.restore(chosen.id, temporary, verify);
      const lineage = lineageOf(chosen);
      return {
        backupId: chosen.id,
        ...(warning === undefined ? {} : { warning }),
        ...(lineage === undefined ? {} : { lineage }),
      };
    });
}

/** Throws unless the content of a volume can be replaced once its containers have ended. */
function requireReplaceable({ volumes, readers }: CopyContext, volume: string): void {
  if (hasStorage(volumes.inspect(volume))) {
    throw failedPrecondition(`cannot restore volume ${volume}: it is on other storage`, {
      help: 'restore into a new volume with --to NAME, and copy the files from there',
    });
  }
  const reader = [...readers].find(({ name }) => name === volume);
  if (reader === undefined) return;
  throw failedPrecondition(`cannot restore volume ${volume}: it ${reader.reason}`, {
    help: 'try again when that has ended; skep volume backup cancel ends a backup',
  });
}

async function restoreWith(
  context: CopyContext,
  { volume, into, verify, identity, labels = {}, folder, storage }: RestoreOrder,
  signal: AbortSignal,
  fill: Fill,
): Promise<CopyResult> {
  const { volumes, users, programs, clock } = context;
  let result: CopyResult = {};
  const make = async (temporary: string): Promise<void> => {
    result = { ...(await fill(temporary)), fileCount: await programs.countFiles(temporary, signal) };
  };
  if (verify && into === '') {
    await volumes.withTemporary(make);
    return result;
  }
  if (identity !== undefined) {
    const target = folder && {
      ...folder,
      ownPaths: foldersOfSkep(context, storage),
      ...(storage?.to.startsWith('/') && { storagePath: storage.to }),
    };
    await volumes.createOnce({ name: volume, labels, identity, restored: 'unused' }, make, target);
    return result;
  }
  const exists = volumes.list().some(({ name }) => name === volume);
  if (into !== '' || !exists) {
    await volumes.createWith(into === '' ? volume : into, {}, make);
    return result;
  }
  requireReplaceable(context, volume);
  if (
    storage?.to.startsWith('/') &&
    (await programs.contains(volumes.inspect(volume).mountpoint, storage.to))
  ) {
    throw failedPrecondition(
      `cannot restore volume ${volume}: it contains the backup storage ${storage.to}`,
      {
        help: 'restore into a new volume with --to NAME, or move the storage out of the volume',
      },
    );
  }
  const former = {
    name: `${volume}_former_${timeStamp(clock.nowMs())}`,
    labels: { [SNAPSHOT_LABEL]: volume },
  };
  await users.whileUnused(volume, signal, () => {
    // A backup may have begun while the containers ended.
    requireReplaceable(context, volume);
    return volumes.replaceWith(volume, former, make);
  });
  return { ...result, former: former.name };
}

/**
 * Restores a backup or snapshot into a new volume, over an existing volume, or into a temporary folder to verify it.
 */
export async function restoreVolume(
  context: CopyContext,
  order: RestoreOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  const { storage, snapshot } = order;
  if (storage !== undefined)
    return restoreWith(context, order, signal, fillFromBackup(context, storage, order, signal));
  return whileReading(context, snapshot, { reason: 'is being copied' }, ({ mountpoint }) =>
    restoreWith(context, order, signal, async (temporary) => {
      await context.programs.copyFolder(mountpoint, temporary, signal);
      return {};
    }),
  );
}

/** Files that look too large may still fit with their holes or shared blocks, so an attempt decides. */
export async function checkRestore(
  context: CopyContext,
  { volume, storage, snapshot, backupId }: RestoreOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  const { volumes, programs } = context;
  const folder = volumes.inspect(volume).mountpoint;
  const check = async (bytes: number, attempt: (temporary: string) => Promise<void>): Promise<CopyResult> => {
    await volumes.withTemporary(async (temporary) => {
      if (await programs.lacksRoom(folder, temporary, bytes)) await attempt(temporary);
    });
    return {};
  };
  if (storage === undefined) {
    return whileReading(context, snapshot, { reason: 'is being copied' }, async ({ mountpoint }) => {
      const bytes = await programs.usedBytesOf(mountpoint, signal);
      return check(bytes, (temporary) => programs.copyFolder(mountpoint, temporary, signal));
    });
  }
  const current = currentVolumeIn(context, storage);
  return withSnapshots(context, storage, signal, async (snapshots, repository) => {
    const { chosen } = await chooseBackup(repository, snapshots, { storage, backupId, current });
    const { totalBytes } = await repository.sizeOf(chosen.id);
    return check(totalBytes, (temporary) => repository.restore(chosen.id, temporary, false));
  });
}
