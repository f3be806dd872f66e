import type { Labels } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Log } from '../../lib/seams.ts';
import { requireLabels, requireVolumeName } from '../../lib/text/names.ts';
import { LOCAL_DRIVER, validateVolumeDriver } from '../../lib/validation/volume-driver.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { isLocalContainerId } from '../containers/core/container-ids.ts';
import { copyUp } from './copy-up.ts';
import type { InnerFolder } from './core/cover.ts';
import {
  hasStorage,
  isAnonymous,
  isBeingReceived,
  isUnfinished,
  type VolumeRecord,
} from './core/volume-record.ts';
import type { VolumeUser, WantedVolume } from './core/wanted-volume.ts';
import { adoptCover, endCover, keepForGood, noteSeed, pathsOutside } from './covers.ts';
import { uncoverFolders } from './inner-folders.ts';
import { finishRestores, noteUse, type VolumeContent, volumeContent } from './volume-content.ts';
import { openVolumeFolder, type VolumeFolder } from './volume-folder.ts';
import { recheck, recheckAll, requireData, requireDiskOfVolumes } from './volume-presence.ts';
import {
  createVolumeDrivers,
  createVolumeStorage,
  DRIVER_FOLDER,
  type VolumeStorage,
} from './volume-storage.ts';
import {
  createMissing,
  find,
  isUsed,
  logLeftover,
  removeVolume,
  runSerially,
  show,
  unmountUnused,
  usersOf,
  type Volume,
  type VolumeListener,
  type VolumeTable,
  workOn,
} from './volume-table.ts';

export interface PrunedVolumes {
  readonly deleted: readonly string[];
  readonly reclaimedBytes: number;
}

interface Prune {
  readonly all: boolean;
  readonly matches: (volume: Volume) => boolean;
  /** Called for each volume right before its removal. An error ends the prune. */
  readonly isKept?: (volume: Volume) => Promise<boolean>;
}

export interface VolumeStore extends VolumeContent {
  /** Creates a volume. If the name exists, returns that volume unless it lacks the driver, as in Docker. */
  create(request: {
    readonly name: string;
    readonly driver: string;
    readonly labels: Labels;
    readonly options?: Labels;
  }): Promise<Volume>;
  list(): readonly Volume[];
  /** Throws NOT_FOUND for an unknown name. */
  inspect(name: string): Volume;
  isEmpty(name: string): Promise<boolean>;
  /** Returns the disk usage of the content; 0 for an unknown name. */
  usedBytes(name: string): Promise<number>;
  /**
   * Throws FAILED_PRECONDITION, which lists the users, if the volume is in use. `force` accepts an unknown name. With
   * `mirrorCopyId`, it does nothing unless the volume still leads into that copy.
   */
  remove(name: string, options: { readonly force: boolean; readonly mirrorCopyId?: string }): Promise<void>;
  /** Removes unused volumes for which `matches` returns true: only anonymous ones, or all with `all`. */
  prune(options: Prune): Promise<PrunedVolumes>;
  /** Reports whether nothing on this node keeps a prune from removing the volume. */
  isPrunable(volume: Volume): boolean;
  /** Creates and mounts the volumes, and marks them as used until they are released. Returns the folders by target. */
  hold(
    user: VolumeUser,
    wanted: readonly WantedVolume[],
    layerFolders: readonly string[],
  ): Promise<ReadonlyMap<string, string>>;
  /** Counts the volumes as used by a task that an earlier daemon started. */
  adopt(user: VolumeUser, wanted: readonly WantedVolume[]): void;
  /** Releases the named volumes of an ended task, and removes its anonymous ones, except `kept`. Idempotent. */
  releaseAndPrune(taskId: string, kept?: readonly string[]): Promise<void>;
  /** Releases the volumes of a user without removing any. Idempotent. */
  release(taskId: string): void;
  /** Removes anonymous volumes of unknown tasks, and unmounts storage without users. */
  dropOrphans(isKnown: (taskId: string) => boolean): Promise<void>;
  /** Returns the paths below a volume at which its tasks have written to a VOLUME of their image instead. */
  pathsOutside(name: string): Promise<readonly string[]>;
  /** See {@link uncoverFolders}. */
  uncover(folders: readonly InnerFolder[]): Promise<readonly string[]>;
  /** Notices the volumes and data that have vanished from the disks, or have come back. */
  recheck(): Promise<void>;
  /** Returns the users of a volume whose containers were told to stop, and have not ended yet. */
  stoppingUsers(name: string): readonly VolumeUser[];
  /** Returns the names of the standalone containers that have a volume. */
  standaloneUsers(name: string): readonly string[];
  /** Returns the IDs of the containers that have a volume. */
  userIds(name: string): readonly string[];
  /** Calls the listener for each created or removed volume. */
  onChange(listener: VolumeListener): () => void;
}

export interface VolumeStoreOptions {
  /** An absolute path, which is created if missing. One store for each folder at a time. */
  readonly folder: string;
  /** The path of skep-unpack. */
  readonly copyBinaryPath: string;
  /** The folder with the executables of drivers; absent = `DRIVER_FOLDER`. */
  readonly driverFolder?: string;
  /** Absent = /etc/fstab. */
  readonly fstabPath?: string;
  readonly nowMs: () => number;
  readonly log: Log;
}

const SUBJECT = 'volume';

type StoreContext = VolumeTable & Pick<VolumeStoreOptions, 'copyBinaryPath'>;

function addUser(context: StoreContext, name: string, user: VolumeUser): void {
  const users = context.users.get(name) ?? new Map<string, VolumeUser>();
  users.set(user.taskId, user);
  context.users.set(name, users);
}

/** Prepares one volume for a task. A volume that another task may have mounted is never filled. */
async function holdVolume(
  context: StoreContext,
  user: VolumeUser,
  wanted: WantedVolume,
  layerFolders: readonly string[],
): Promise<string> {
  const { name, target, anonymous, cover } = wanted;
  const lockReason = [...context.locks].find((lock) => lock.name === name)?.reason;
  if (lockReason !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} ${lockReason}`, {
      help: 'try again when the volume is free',
    });
  }
  await requireData(context, name);
  const isNew = !anonymous && !context.records.has(name);
  if (isNew) await requireDiskOfVolumes(context, name);
  const taskId = anonymous ? user.taskId : '';
  const record = await createMissing(
    context,
    { name, labels: {}, taskId, ...driverOf(wanted), ...(cover && { cover }) },
    { secretOf: user.secretOf },
  );
  if (record.taskId !== taskId && wanted.mayBelongToAnother !== true) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} belongs to another task or container`, {
      help: 'use a volume with another name',
    });
  }
  const isArriving = isBeingReceived(record);
  if (isArriving && wanted.mayArrive !== true) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} is still being copied to this node`, {
      help: 'try again when the copy is complete',
    });
  }
  if (isNew && hasStorage(record)) await requireData(context, name);
  await context.storage.mount(record, user.secretOf);
  await noteUse(context, name);
  const isShared = usersOf(context, name).some((other) => other.taskId !== user.taskId);
  if (wanted.copiesImage && !isArriving && !isShared && (await context.disk.isEmpty(name))) {
    await context.disk
      .fill(name, (temporary) => copyUp(context.copyBinaryPath, { layerFolders, target }, temporary))
      .catch((cause: unknown) => {
        const message = `cannot copy ${target} of the image into volume ${name}`;
        throw new SkepError('FAILED_PRECONDITION', message, { cause });
      });
    if (cover !== undefined) await noteSeed(context, name, cover);
  }
  await keepForGood(context, name);
  addUser(context, name, user);
  return context.disk.dataFolder(name);
}

/** Without options a volume of the driver `local` is a folder of the node. */
function driverOf({
  driver = '',
  options = {},
}: Pick<WantedVolume, 'driver' | 'options'>): Pick<VolumeRecord, 'driver' | 'options'> {
  return {
    ...(driver === '' || driver === LOCAL_DRIVER ? {} : { driver }),
    ...(Object.keys(options).length === 0 ? {} : { options }),
  };
}

/** Accepts any volume for `local`, which clients send if the user names no driver. */
function requireDriver({ name, driver = LOCAL_DRIVER }: VolumeRecord, wanted: string): void {
  if (['', LOCAL_DRIVER, driver].includes(wanted)) return;
  throw new SkepError(
    'ALREADY_EXISTS',
    `volume ${name} already exists with the driver ${driver}, not ${wanted}`,
    {
      help: 'choose another name, or remove that volume first',
    },
  );
}

function release(context: StoreContext, taskId: string): void {
  for (const [name, users] of [...context.users]) {
    if (!users.delete(taskId)) continue;
    if (users.size === 0) context.users.delete(name);
    void runSerially(context, name, () => unmountUnused(context, name));
  }
}

async function releaseAndPrune(
  context: StoreContext,
  taskId: string,
  kept: readonly string[],
): Promise<void> {
  // Also check the anonymous volumes of other containers that this one used, because it may be their last user.
  const used = new Set([...context.users].flatMap(([name, users]) => (users.has(taskId) ? [name] : [])));
  for (const name of kept) used.delete(name);
  release(context, taskId);
  await removeAnonymous(context, (record) => record.taskId === taskId || used.has(record.name));
}

async function removeAnonymous(
  context: StoreContext,
  isSelected: (record: VolumeRecord) => boolean,
): Promise<void> {
  for (const { name, taskId, driver, cover } of [...context.records.values()].filter(isSelected)) {
    if (taskId === '') continue;
    await runSerially(context, name, async () => {
      // Another container may use it through --volumes-from.
      if (!context.records.has(name) || isUsed(context, name)) return;
      if (cover !== undefined)
        return endCover(context, name, cover).catch((thrown: unknown) => logLeftover(context, name, thrown));
      await removeVolume(context, name).catch((thrown: unknown) => {
        // A driver that fails must not hold up the end of the task.
        if (driver === undefined) throw thrown;
        logLeftover(context, name, thrown);
      });
    });
  }
}

function isPrunable(context: StoreContext, record: VolumeRecord): boolean {
  const { name, mirrorCopyId, cover, taskId } = record;
  if (mirrorCopyId !== undefined || (cover !== undefined && taskId !== '')) return false;
  return !isUsed(context, name) && workOn(context, name) === undefined && !isBeingReceived(record);
}

async function prune(context: StoreContext, { all, matches, isKept }: Prune): Promise<PrunedVolumes> {
  const deleted: string[] = [];
  let reclaimedBytes = 0;
  for (const name of [...context.records.keys()]) {
    await runSerially(context, name, async () => {
      const record = context.records.get(name);
      if (record === undefined || !isPrunable(context, record)) return;
      const volume = show(context, record);
      if ((!all && !isAnonymous(record)) || !matches(volume) || (await isKept?.(volume))) return;
      try {
        const bytes = await context.disk.usedBytes(name);
        await removeVolume(context, name);
        deleted.push(name);
        reclaimedBytes += bytes;
      } catch (thrown) {
        // The driver may have failed. The other volumes are removed all the same, as in Docker.
        context.log('warn', 'Cannot remove an unused volume.', {
          volume: name,
          error: describeError(thrown),
        });
      }
    });
  }
  return { deleted, reclaimedBytes };
}

function methods(context: StoreContext): VolumeStore {
  return {
    create: async ({ name, driver, labels, options = {} }) => {
      requireVolumeName(SUBJECT, name);
      validateVolumeDriver(SUBJECT, { name: driver || LOCAL_DRIVER, options });
      requireLabels(SUBJECT, 'labels', labels);
      const record = await runSerially(context, name, async () => {
        if (!context.records.has(name)) await recheck(context, name);
        return createMissing(context, { name, labels, taskId: '', ...driverOf({ driver, options }) });
      });
      requireDriver(record, driver);
      return show(context, record);
    },
    list: () => [...context.records.values()].map((record) => show(context, record)),
    inspect: (name) => show(context, find(context, name)),
    isPrunable: (volume) => isPrunable(context, volume),
    isEmpty: context.disk.isEmpty,
    usedBytes: async (name) => (context.records.has(name) ? context.disk.usedBytes(name) : 0),
    remove: (name, { force, mirrorCopyId }) =>
      runSerially(context, name, async () => {
        if (mirrorCopyId !== undefined && context.records.get(name)?.mirrorCopyId !== mirrorCopyId) return;
        if (force && !context.records.has(name)) return;
        find(context, name);
        await recheck(context, name);
        // The user gets what was asked for if the folder has vanished.
        if (!context.records.has(name)) return;
        const work = workOn(context, name);
        if (work !== undefined) {
          throw new SkepError('FAILED_PRECONDITION', `remove ${name}: volume is in use: it ${work.reason}`, {
            help: 'try again when that has ended',
          });
        }
        await removeVolume(context, name, force);
      }),
    prune: (options) => prune(context, options),
    hold: async (user, wanted, layerFolders) => {
      const folders = new Map<string, string>();
      for (const volume of wanted) {
        requireVolumeName(SUBJECT, volume.name);
        // After a failure, the storage may be mounted without a user.
        const hold = () =>
          holdVolume(context, user, volume, layerFolders).finally(() => unmountUnused(context, volume.name));
        folders.set(volume.target, await runSerially(context, volume.name, hold));
      }
      return folders;
    },
    adopt: (user, wanted) => {
      for (const { name, cover } of wanted) {
        addUser(context, name, user);
        if (cover !== undefined) adoptCover(context, name, cover);
      }
    },
    releaseAndPrune: (taskId, kept = []) => releaseAndPrune(context, taskId, kept),
    release: (taskId) => release(context, taskId),
    dropOrphans: async (isKnown) => {
      // An earlier daemon may have ended between the mount and its use.
      for (const name of context.records.keys())
        void runSerially(context, name, () => unmountUnused(context, name));
      await removeAnonymous(context, ({ taskId, name }) => !isKnown(taskId) && !isUsed(context, name));
    },
    pathsOutside: (name) => pathsOutside(context, name),
    uncover: (folders) => uncoverFolders(context, folders),
    recheck: () => recheckAll(context),
    stoppingUsers: (name) => usersOf(context, name).filter(({ isStopping }) => isStopping?.() === true),
    standaloneUsers: (name) =>
      usersOf(context, name).flatMap((user) => (isLocalContainerId(user.taskId) ? user.name : [])),
    userIds: (name) => usersOf(context, name).map(({ taskId }) => taskId),
    ...volumeContent(context),
    onChange: context.listeners.add,
  };
}

export async function createVolumeStore(options: VolumeStoreOptions): Promise<VolumeStore> {
  const { folder, driverFolder = DRIVER_FOLDER, log } = options;
  const disk = await openVolumeFolder(folder, log, options.fstabPath);
  const drivers = createVolumeDrivers(driverFolder);
  return loadVolumeStore(disk, (save) => createVolumeStorage({ disk, drivers, save, log }), {
    ...options,
    newIdentity: () => newId(systemRandom),
  });
}

/** Loads the volumes of an open folder. `save` writes a record that the storage has changed. */
export async function loadVolumeStore(
  disk: VolumeFolder,
  storageOf: (save: (record: VolumeRecord) => Promise<void>) => VolumeStorage,
  options: Pick<StoreContext, 'copyBinaryPath' | 'fstabPath' | 'newIdentity' | 'nowMs' | 'log'>,
): Promise<VolumeStore> {
  const loaded = await finishRestores(disk, await disk.load());
  const records = new Map(loaded.map((record) => [record.name, record]));
  const context: StoreContext = {
    ...options,
    disk,
    storage: storageOf(async (record) => {
      await disk.replace(record.name, record);
      records.set(record.name, record);
    }),
    records,
    absences: new Map(),
    users: new Map(),
    queues: new Map(),
    listeners: createListeners(),
    locks: new Set(),
    readers: new Set(),
  };
  for (const { name } of [...records.values()].filter(isUnfinished)) {
    runSerially(context, name, () => removeVolume(context, name)).catch((cause: unknown) =>
      logLeftover(context, name, cause),
    );
  }
  return methods(context);
}
