import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import type { Labels } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { WHY_OUTSIDE } from '../../../lib/services/hidden-volumes.ts';
import type {
  CopyOrder,
  RemoveBackupsOrder,
  Storage,
  StoredBackupList,
} from '../../../proto/backup-messages.ts';
import { NO_NOTES } from '../core/backup-notes.ts';
import type { Repository, Saved, StorageRole } from './backup-programs.ts';
import {
  type CopyCall,
  type CopyContext,
  type CopyResult,
  currentVolumeIn,
  foldersOfSkep,
  whileReading,
  withUsers,
} from './copy-context.ts';
import { nextStamping, type Stamping, withStamp } from './core/backup-stamps.ts';
import {
  backupsAmong,
  backupToCompare,
  type CurrentVolume,
  currentVolumeOf,
  isMarkedEmpty,
  isOfRun,
  listedBackups,
  missingBackupWarning,
  ownBackups,
  requireOwnRepository,
  snapshotsToRemove,
  suddenlyEmptyError,
  tagsOf,
  unsharedStorageError,
  vanishedStorageError,
} from './core/stored-backups.ts';
import { repeatWhileShrinking } from './moments.ts';

const NOT_PAUSED = 'it was copied without a pause, because its containers provide the backup storage';
const MISSED_FILES =
  'some files changed or disappeared while they were copied; --pause or --stop prevents that';

function skippedFoldersWarning(folders: readonly string[]): string | undefined {
  if (folders.length === 0) return undefined;
  const names = shortList(folders.map((folder) => JSON.stringify(folder)));
  return `the backup lacks the files in ${names}, which are on other file systems; give each a volume of its own`;
}

/** A backup whose volume is readable and whose storage is open. */
interface OpenBackup extends CopyCall {
  readonly context: CopyContext;
  readonly order: CopyOrder;
  readonly repository: Repository;
  /** What the storage had before. */
  readonly snapshots: readonly Snapshot[];
  readonly isStorageNew: boolean;
  readonly answerMs: number;
  readonly folder: string;
  /** The folders of Skep in `folder`, relative to it. */
  readonly excluded: readonly string[];
  /** Where `folder` has the storage, or a mirror of it. */
  readonly storageFolders: readonly string[];
  readonly current: CurrentVolume;
  readonly lineage: string;
  readonly labels: Labels;
  readonly identity: string;
  readonly stamping: Stamping;
}

/** Probes once in a run. An ordinary volume is spared that until there is a sign of the storage. */
async function storageRoleOf({
  context,
  order,
  repository,
  folder,
  excluded,
  lineage,
  storageFolders: places,
}: OpenBackup): Promise<StorageRole> {
  const { volumes, storageRoles, pauseLimits, nodeName } = context;
  const { id: runId, volume, during, storage } = order;
  if (during !== 'pause' || storage?.path === undefined || storage.to.startsWith('/')) return 'none';
  const known = storageRoles.get(volume);
  if (known?.runId === runId) return known.role;
  const hasSign = places.length > 0 || pauseLimits.hasSilencedStorage(order);
  if (!hasSign && volumes.inspect(volume).options === undefined) return 'none';
  const tags = [
    ...tagsOf({ runId, nodeName, lineage, isPartial: true, isEmpty: false }),
    ...(order.tags ?? []),
  ];
  const role = await repository.probe({ folder, excluded, path: storage.path, places, tags });
  storageRoles.set(volume, { runId, role });
  return role;
}

function sourceOf({ context, order }: OpenBackup): CopyResult {
  const { options: { device } = {}, seen } = context.volumes.inspect(order.volume);
  return device ? { source: { device, mountPoint: seen?.mountPoint ?? '' } } : {};
}

/** The storage is neither paused nor copied into itself. */
async function sparingStorage(
  backup: OpenBackup,
  work: (backup: OpenBackup) => Promise<CopyResult>,
): Promise<CopyResult> {
  const { order } = backup;
  const role = await storageRoleOf(backup);
  if (role === 'none') return work(backup);
  if (order.momentId !== undefined) throw failedPrecondition('its containers provide the backup storage');
  if (role === 'named') return work({ ...backup, order: { ...order, during: 'run' } });
  return { isLeftOut: true };
}

function withOpenBackup(
  context: CopyContext,
  order: CopyOrder,
  call: CopyCall,
  work: (backup: OpenBackup) => Promise<CopyResult>,
): Promise<CopyResult> {
  const { volume, identity, storage, expected } = order;
  if (storage === undefined) throw new SkepError('INVALID_ARGUMENT', 'no backup storage was specified');
  return whileReading(context, volume, { identity, reason: 'is being backed up' }, (folder) =>
    context.programs.withRepository(storage, call.signal, async (repository) => {
      const askedAtMs = context.clock.nowMs();
      const exists = await repository.exists();
      const answerMs = Math.max(0, context.clock.nowMs() - askedAtMs);
      if (!exists && expected !== undefined) throw vanishedStorageError(storage, expected);
      if (!exists && storage.path !== undefined) throw unsharedStorageError(storage, context.nodeName);
      if (!exists) await repository.create();
      const snapshots = exists ? await repository.snapshots() : [];
      if (storage.path === undefined) requireOwnRepository(snapshots, storage, order.tags);
      const current = currentVolumeOf(storage, folder);
      const lineage = current.lineage ?? folder.identity;
      const { backups: notes = NO_NOTES, seen } = context.volumes.inspect(volume);
      const realFolder = seen?.path ?? folder.mountpoint;
      const excluded = await context.programs.pathsBelow(realFolder, foldersOfSkep(context, storage));
      const facts = { storage, snapshots, current, identity: folder.identity, notes };
      const storageFolders =
        storage.path === undefined || storage.to.startsWith('/')
          ? []
          : await repository.placesIn({ folder: folder.mountpoint, excluded, path: storage.path });
      const backup: OpenBackup = {
        ...call,
        context,
        order,
        answerMs,
        excluded,
        storageFolders,
        repository,
        snapshots,
        isStorageNew: !exists,
        folder: folder.mountpoint,
        current,
        lineage,
        labels: folder.labels,
        identity: folder.identity,
        stamping: nextStamping(facts, context.clock.nowMs()),
      };
      return sparingStorage(backup, work);
    }),
  );
}

/** Restic does not store again what its index lists, so a new backup would share the damage of the old ones. */
async function requireIntactStorage({
  order,
  repository,
  snapshots,
  isStorageNew,
}: OpenBackup): Promise<void> {
  if (isStorageNew) return;
  if (snapshots.length > 0 || order.readsStorage === true) await repository.check(order.readsStorage);
}

/** Throws unless a backup without files is good: the last one had none either, or the user accepts it. */
async function requireMayBeEmpty({ order, repository, snapshots, current }: OpenBackup): Promise<void> {
  const last = order.allowsEmpty === true ? undefined : backupToCompare(snapshots, current, order.id);
  if (last === undefined) return;
  const { fileCount } = await repository.sizeOf(last.id);
  if (fileCount > 0) throw suddenlyEmptyError(order.volume, last, fileCount);
}

function alwaysEmptyWarning({ context, order, snapshots, current }: OpenBackup): string | undefined {
  const isUsed = context.volumes.inspect(order.volume).isOfService === true;
  if (!isUsed || !ownBackups(snapshots, current).every(isMarkedEmpty)) return undefined;
  return 'no backup of the volume has ever had a file; check that its service writes to the path where it is mounted';
}

/** Saves the files of a volume. A partial copy may miss files that change meanwhile. */
async function save(
  backup: OpenBackup,
  {
    isPartial,
    readsAll,
    copy,
  }: { readonly isPartial: boolean; readonly readsAll: boolean; readonly copy?: string },
): Promise<Saved> {
  const { context, order, repository, folder, lineage, signal, reportProgress } = backup;
  const isEmpty = !(await context.programs.hasFiles(copy ?? folder, signal));
  if (isEmpty) await requireMayBeEmpty(backup);
  return repository.save({
    folder,
    copy,
    storageFolders: backup.storageFolders,
    excluded: backup.excluded,
    tags: [
      ...tagsOf({ runId: order.id, nodeName: context.nodeName, lineage, isPartial, isEmpty }),
      ...backup.stamping.tags,
      ...(order.tags ?? []),
    ],
    readsAll,
    mayMissFiles: isPartial || order.during === 'run',
    onProgress: (copiedBytes, totalBytes) => reportProgress({ copiedBytes, totalBytes }),
  });
}

/** Runs the user's command, and copies most of the volume while its containers still run. */
export async function prepareBackup(
  context: CopyContext,
  order: CopyOrder,
  call: CopyCall,
): Promise<CopyResult> {
  const { users, clock, partialSinceMs } = context;
  const { volume, before, during } = order;
  return withOpenBackup(context, order, call, async (backup) => {
    // Fails before the services are stopped.
    await requireIntactStorage(backup);
    if (during === 'stop') {
      await users.requireReleasable(volume);
      const [path] = await context.volumes.pathsOutside(volume);
      if (path !== undefined)
        throw failedPrecondition(`after a stop, its service would lack the files in ${path}: ${WHY_OUTSIDE}`);
    }
    if (before !== '') {
      call.reportProgress({ isInCommand: true });
      await users.run(order, call.signal);
      call.reportProgress({ isInCommand: false });
    }
    if (backup.order.during === 'run') return {};
    const sinceMs = clock.nowMs();
    await repeatWhileShrinking(clock, () => save(backup, { isPartial: true, readsAll: false }));
    partialSinceMs.set(volume, sinceMs);
    return {};
  });
}

/** Saves the changes since the partial copy, or all files if there is none. */
async function saveFinally(backup: OpenBackup): Promise<Saved> {
  const { context, order, folder } = backup;
  const { programs, partialSinceMs } = context;
  if (order.during !== 'run') await programs.syncVolume(folder);
  const sinceMs = partialSinceMs.get(order.volume);
  let readsAll = false;
  if (sinceMs !== undefined) {
    // Other storage may refuse the marks.
    await programs.markChangedSince(folder, sinceMs).catch(() => {
      readsAll = true;
    });
  }
  const saved = await save(backup, { isPartial: false, readsAll });
  partialSinceMs.delete(order.volume);
  return saved;
}

function saveWithinLimits(backup: OpenBackup): Promise<Saved> {
  if (backup.order.during !== 'pause') return saveFinally(backup);
  return backup.context.pauseLimits.watch(backup, (onAnswer) =>
    saveFinally({
      ...backup,
      reportProgress(progress) {
        if (progress.totalBytes) onAnswer();
        backup.reportProgress(progress);
      },
    }),
  );
}

function needsLocalCopy({ pauseLimits }: CopyContext, order: CopyOrder): boolean {
  const isOwnPause = order.during === 'pause' && order.momentId === undefined;
  return isOwnPause && order.storage?.path !== undefined && pauseLimits.hasSilencedStorage(order);
}

/** The pause needs no storage: the files are copied on the node, and saved after it. */
async function saveLocalCopy(backup: OpenBackup): Promise<Saved | undefined> {
  const { context, order, folder, excluded, signal } = backup;
  const { volumes, users, programs, pauseLimits } = context;
  let saved: Saved | undefined;
  await volumes.withTemporary(async (temporary) => {
    if (!(await programs.hasRoomForCopy(folder, temporary, signal, excluded))) {
      throw failedPrecondition(
        'the backup storage did not answer while its containers were paused, and the node has no room for a copy; free space, or use --live',
      );
    }
    await users.whilePaused(order.volume, () =>
      pauseLimits.watch(backup, (onAnswer) => {
        onAnswer();
        return programs.copyFolder(folder, temporary, signal, excluded);
      }),
    );
    saved = await save(backup, { isPartial: false, readsAll: true, copy: `${temporary}/data` });
  });
  return saved;
}

export async function makeBackup(
  context: CopyContext,
  order: CopyOrder,
  call: CopyCall,
): Promise<CopyResult> {
  const first = new AbortController();
  const signal = AbortSignal.any([call.signal, first.signal]);
  try {
    return await tryBackup(context, order, { ...call, signal, cancel: (reason) => first.abort(reason) });
  } catch (thrown) {
    if (call.signal.aborted || !needsLocalCopy(context, order)) throw thrown;
    return tryBackup(context, order, call);
  }
}

/** Makes the backup, or finds the backup that an interrupted call has made. */
function tryBackup(context: CopyContext, order: CopyOrder, call: CopyCall): Promise<CopyResult> {
  return withOpenBackup(context, order, call, async (backup) => {
    const { repository, snapshots, lineage, labels, identity, stamping } = backup;
    const isPrepared = order.before !== '' || order.during !== 'run';
    if (!isPrepared) await requireIntactStorage(backup);
    // The copy of an earlier try is of another moment.
    const reusable = order.momentId === undefined ? backupsAmong(snapshots) : [];
    const earlier = reusable.find((candidate) => isOfRun(candidate, order.id));
    let made: Saved | undefined = earlier && {
      id: earlier.id,
      missesFiles: false,
      ...(await repository.sizeOf(earlier.id)),
    };
    const { stampMs, isBehind, newerBackupId } = stamping;
    const noteStamp = () => context.volumes.noteBackups(order.volume, (notes) => withStamp(notes, stamping));
    // The note comes first, so that a crash does not look like older data. A folder that is behind has to stay so
    // until a backup names those to keep.
    if (!isBehind) await noteStamp();
    try {
      if (needsLocalCopy(context, backup.order)) made ??= await saveLocalCopy(backup);
      made ??= await withUsers(context, backup.order, call, async () => {
        made = await saveWithinLimits(backup);
        return made;
      });
      // The files may have vanished after `save` looked for them.
      if (made.fileCount === 0 && backup.storageFolders.length === 0) await requireMayBeEmpty(backup);
    } catch (thrown) {
      // The backup is empty, or another container may have written to the volume during the copy.
      if (made !== undefined) await repository.forget([made.id]);
      throw thrown;
    }
    if (isBehind) await noteStamp();
    const older =
      newerBackupId && `the data is older than backup ${newerBackupId}, which is kept until you remove it`;
    const { id: backupId, totalBytes, fileCount, missesFiles, skippedFolders = [] } = made;
    // A run that a new leader repeats may have removed the previous backup itself.
    const missing = earlier === undefined ? missingBackupWarning(snapshots, order.expected) : undefined;
    const warning = [
      older,
      backup.order.during === order.during ? undefined : NOT_PAUSED,
      fileCount === 0 && backup.storageFolders.length === 0 ? alwaysEmptyWarning(backup) : undefined,
      missing,
      missesFiles ? MISSED_FILES : undefined,
      skippedFoldersWarning(skippedFolders),
    ]
      .filter((text) => text !== undefined)
      .join('; ');
    const [outsidePath] = await context.volumes.pathsOutside(order.volume);
    return {
      ...sourceOf(backup),
      ...(outsidePath && { outsidePath }),
      backupId,
      totalBytes,
      fileCount,
      lineage,
      labels,
      stamp: { identity, stampMs },
      ...(warning === '' ? {} : { warning }),
    };
  });
}

export function noBackupError({ volume, to, path }: Storage): SkepError {
  if (path !== undefined) {
    return new SkepError('NOT_FOUND', `the backups of the swarm in ${to} have nothing in ${path}`, {
      help: `a volume that a node had for itself needs --from ${to}/_swarm/nodes/NODE-ID`,
    });
  }
  return new SkepError('NOT_FOUND', `${to} has no backup of volume ${volume}`, {
    help: `skep volume backup ls --from ${to} lists its volumes; --node chooses the node that reads a folder`,
  });
}

/** Calls `work` with the snapshots in a storage. Throws NOT_FOUND if the volume was never backed up there. */
export function withSnapshots<Result>(
  { programs }: CopyContext,
  storage: Storage,
  signal: AbortSignal,
  work: (snapshots: readonly Snapshot[], repository: Repository) => Promise<Result>,
): Promise<Result> {
  return programs.withRepository(storage, signal, async (repository) => {
    if (!(await repository.exists())) throw noBackupError(storage);
    return work(await repository.snapshots(), repository);
  });
}

/** Removes named backups, expired ones, and incomplete ones of interrupted calls. */
export function removeBackups(
  context: CopyContext,
  order: RemoveBackupsOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  return withSnapshots(context, order.storage, signal, async (snapshots, repository) => {
    const ids = snapshotsToRemove(snapshots, order, currentVolumeIn(context, order.storage));
    if (ids.length > 0) await repository.forget(ids);
    await repository.prune();
    return {};
  });
}

export async function findBackups(
  context: CopyContext,
  storage: Storage,
  signal: AbortSignal,
): Promise<StoredBackupList> {
  if (storage.volume === '')
    return { backups: [], volumes: await context.programs.volumesIn(storage, signal) };
  return withSnapshots(context, storage, signal, async (snapshots) => ({
    backups: listedBackups(snapshots, currentVolumeIn(context, storage)),
    volumes: [],
  }));
}
