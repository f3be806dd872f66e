import type { Labels } from '../../lib/domain/objects.ts';
import { describeError, SkepError, systemCodeOf } from '../../lib/errors.ts';
import { createListeners, type Listeners } from '../../lib/listeners.ts';
import type { Log } from '../../lib/seams.ts';
import { requireLabels, requireVolumeName } from '../../lib/validation/name.ts';
import { LOCAL_DRIVER, validateVolumeDriver } from '../../lib/validation/volume-driver.ts';
import { copyUp } from './copy-up.ts';
import {
  hasStorage,
  isAnonymous,
  isBeingReceived,
  isUnfinished,
  type VolumeRecord,
} from './core/volume-record.ts';
import type { VolumeUser, WantedVolume } from './core/wanted-volume.ts';
import { finishRestores, type VolumeContent, volumeContent } from './volume-content.ts';
import { type MakeContent, openVolumeFolder, type VolumeFolder } from './volume-folder.ts';
import {
  createVolumeDrivers,
  createVolumeStorage,
  DRIVER_FOLDER,
  type SecretOf,
  type VolumeStorage,
} from './volume-storage.ts';

export interface Volume extends VolumeRecord {
  /** The absolute path of the folder that containers mount. */
  readonly mountpoint: string;
  /** Names of the tasks that use it. */
  readonly users: readonly string[];
}

export interface PrunedVolumes {
  readonly deleted: readonly string[];
  readonly reclaimedBytes: number;
}

export interface VolumeStore extends VolumeContent {
  /** Creates a volume. If the name exists, returns that volume, as in Docker. */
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
  /** Throws FAILED_PRECONDITION, which lists the users, if the volume is in use. `force` accepts an unknown name. */
  remove(name: string, options: { readonly force: boolean }): Promise<void>;
  /** Removes unused volumes for which `matches` returns true: only anonymous ones, or all with `all`. */
  prune(options: {
    readonly all: boolean;
    readonly matches: (volume: Volume) => boolean;
  }): Promise<PrunedVolumes>;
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
  /** Creates the target volume of a move, or returns the existing one. Throws when another volume has this name. */
  receive(name: string, moveId: string, labels: Labels): Promise<Volume>;
  /** Completes a received volume, so that containers can start with it. */
  complete(name: string, moveId: string): Promise<void>;
  /** Removes the volume that a failed move has left. */
  drop(name: string, moveId: string): Promise<void>;
  /**
   * Refuses new users of a volume until the returned function is called. Throws FAILED_PRECONDITION while the volume is
   * in use, unless `usersContinue` is set.
   */
  lock(name: string, reason: string, options?: { readonly usersContinue: boolean }): () => void;
  /** Gives an unused volume another name. */
  rename(name: string, newName: string): Promise<void>;
  /** Calls the listener for each created or removed volume. */
  onChange(listener: VolumeListener): () => void;
}

export type VolumeListener = (name: string, exists: boolean) => void;

export interface VolumeStoreOptions {
  /** An absolute path, which is created if missing. One store for each folder at a time. */
  readonly folder: string;
  /** The path of skep-unpack. */
  readonly copyBinaryPath: string;
  /** The folder with the executables of drivers; absent = `DRIVER_FOLDER`. */
  readonly driverFolder?: string;
  readonly nowMs: () => number;
  readonly log: Log;
}
export const MAX_VOLUMES = 10_000;
const SUBJECT = 'volume';

interface StoreContext extends VolumeStoreOptions {
  readonly disk: VolumeFolder;
  readonly storage: VolumeStorage;
  readonly records: Map<string, VolumeRecord>;
  /** Users by volume, then by task. */
  readonly users: Map<string, Map<string, VolumeUser>>;
  /** The last queued operation of each volume, by name. */
  readonly queues: Map<string, Promise<unknown>>;
  readonly listeners: Listeners<Parameters<VolumeListener>>;
  /** Why volumes accept no new users. A volume can have several locks. */
  readonly locks: Set<{ readonly name: string; readonly reason: string }>;
}

function runSerially<Result>(
  { queues }: StoreContext,
  name: string,
  work: () => Promise<Result>,
): Promise<Result> {
  const result = (queues.get(name) ?? Promise.resolve()).then(work);
  const settled = result
    .catch(() => undefined)
    .finally(() => {
      if (queues.get(name) === settled) queues.delete(name);
    });
  queues.set(name, settled);
  return result;
}

function usersOf(context: StoreContext, name: string): readonly VolumeUser[] {
  return [...(context.users.get(name)?.values() ?? [])];
}

function isUsed(context: StoreContext, name: string): boolean {
  return context.users.has(name);
}

function userNames(context: StoreContext, name: string): readonly string[] {
  return usersOf(context, name)
    .map((user) => user.name)
    .sort();
}

function show(context: StoreContext, record: VolumeRecord): Volume {
  const mountpoint = context.disk.dataFolder(record.name);
  return { ...record, mountpoint, users: userNames(context, record.name) };
}

function find(context: StoreContext, name: string): VolumeRecord {
  const record = context.records.get(name);
  if (record === undefined) throw new SkepError('NOT_FOUND', `no such volume: ${name}`);
  return record;
}

async function createMissing(
  context: StoreContext,
  record: Omit<VolumeRecord, 'createdAtMs'>,
  { make, secretOf }: { readonly make?: MakeContent; readonly secretOf?: SecretOf | undefined } = {},
): Promise<VolumeRecord> {
  const existing = context.records.get(record.name);
  if (existing !== undefined && !isUnfinished(existing)) return existing;
  if (existing !== undefined) await removeVolume(context, existing.name);
  if (context.records.size >= MAX_VOLUMES) {
    throw new SkepError('RESOURCE_EXHAUSTED', `this node has reached its limit of ${MAX_VOLUMES} volumes`, {
      help: 'remove unused volumes with skep volume prune',
    });
  }
  await context.storage.require(record);
  const begun = record.driver === undefined ? {} : { begun: 'create' as const };
  const fresh: VolumeRecord = { ...record, ...begun, createdAtMs: context.nowMs() };
  // Added first, so that the limit includes volumes that are being created.
  context.records.set(fresh.name, fresh);
  try {
    await context.disk.create(fresh, make);
  } catch (thrown) {
    context.records.delete(fresh.name);
    throw make === undefined ? creationError(fresh.name, thrown) : thrown;
  }
  await context.storage.create(fresh, secretOf).catch(async (thrown: unknown) => {
    await removeVolume(context, fresh.name).catch((cause: unknown) =>
      logLeftover(context, fresh.name, cause),
    );
    throw thrown;
  });
  context.log('info', 'A volume was created.', { volume: fresh.name });
  context.listeners.call(fresh.name, true);
  return find(context, fresh.name);
}

function creationError(name: string, cause: unknown): SkepError {
  if (systemCodeOf(cause) !== 'ENOSPC')
    return new SkepError('INTERNAL', `cannot create volume ${name}`, { cause });
  return new SkepError('RESOURCE_EXHAUSTED', `cannot create volume ${name}: the disk of the node is full`, {
    help: 'free space on the node, for example with skep volume prune',
  });
}

/** Logs a failed removal. The next start of the daemon tries again. */
function logLeftover({ log }: StoreContext, volume: string, thrown: unknown): void {
  log('warn', 'An unfinished volume cannot be removed.', { volume, error: describeError(thrown) });
}

async function removeVolume(context: StoreContext, name: string, force = false): Promise<void> {
  const users = userNames(context, name);
  if (users.length > 0) {
    throw new SkepError('FAILED_PRECONDITION', `remove ${name}: volume is in use - [${users.join(', ')}]`);
  }
  await context.storage.delete(find(context, name), force);
  const removed = await context.disk.detach(name);
  context.records.delete(name);
  context.log('info', 'A volume was removed.', { volume: name });
  context.listeners.call(name, false);
  await context.disk.discard(removed);
}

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
  const { name, target, anonymous } = wanted;
  const lockReason = [...context.locks].find((lock) => lock.name === name)?.reason;
  if (lockReason !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} ${lockReason}`, {
      help: 'try again when the volume is free',
    });
  }
  const taskId = anonymous ? user.taskId : '';
  const record = await createMissing(
    context,
    { name, labels: {}, taskId, ...driverOf(wanted) },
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
  await context.storage.mount(record, user.secretOf);
  const isShared = usersOf(context, name).some((other) => other.taskId !== user.taskId);
  if (wanted.copiesImage && !isArriving && !isShared && (await context.disk.isEmpty(name))) {
    await context.disk
      .fill(name, (temporary) => copyUp(context.copyBinaryPath, { layerFolders, target }, temporary))
      .catch((cause: unknown) => {
        const message = `cannot copy ${target} of the image into volume ${name}`;
        throw new SkepError('FAILED_PRECONDITION', message, { cause });
      });
  }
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

async function unmountUnused(context: StoreContext, name: string): Promise<void> {
  const record = context.records.get(name);
  if (record === undefined || !hasStorage(record) || isUsed(context, name)) return;
  await context.storage.unmount(record).catch((thrown: unknown) => {
    const error = describeError(thrown);
    context.log('warn', 'The storage of a volume cannot be unmounted.', { volume: name, error });
  });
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
  for (const { name, taskId, driver } of [...context.records.values()].filter(isSelected)) {
    if (taskId === '') continue;
    await runSerially(context, name, async () => {
      // Another container may use it through --volumes-from.
      if (!context.records.has(name) || isUsed(context, name)) return;
      await removeVolume(context, name).catch((thrown: unknown) => {
        // A driver that fails must not hold up the end of the task.
        if (driver === undefined) throw thrown;
        logLeftover(context, name, thrown);
      });
    });
  }
}

async function prune(
  context: StoreContext,
  { all, matches }: Parameters<VolumeStore['prune']>[0],
): Promise<PrunedVolumes> {
  const deleted: string[] = [];
  let reclaimedBytes = 0;
  for (const name of [...context.records.keys()]) {
    await runSerially(context, name, async () => {
      const record = context.records.get(name);
      if (record === undefined || isUsed(context, name)) return;
      if ((!all && !isAnonymous(record)) || !matches(show(context, record))) return;
      const bytes = await context.disk.usedBytes(name);
      await removeVolume(context, name);
      deleted.push(name);
      reclaimedBytes += bytes;
    }).catch((thrown: unknown) => {
      // The driver may have failed. The other volumes are removed all the same, as in Docker.
      context.log('warn', 'Cannot remove an unused volume.', { volume: name, error: describeError(thrown) });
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
      const record = await runSerially(context, name, () =>
        createMissing(context, { name, labels, taskId: '', ...driverOf({ driver, options }) }),
      );
      return show(context, record);
    },
    list: () => [...context.records.values()].map((record) => show(context, record)),
    inspect: (name) => show(context, find(context, name)),
    isEmpty: context.disk.isEmpty,
    usedBytes: async (name) => (context.records.has(name) ? context.disk.usedBytes(name) : 0),
    remove: (name, { force }) =>
      runSerially(context, name, async () => {
        if (force && !context.records.has(name)) return;
        find(context, name);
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
      for (const { name } of wanted) addUser(context, name, user);
    },
    releaseAndPrune: (taskId, kept = []) => releaseAndPrune(context, taskId, kept),
    release: (taskId) => release(context, taskId),
    dropOrphans: async (isKnown) => {
      // An earlier daemon may have ended between the mount and its use.
      for (const name of context.records.keys())
        void runSerially(context, name, () => unmountUnused(context, name));
      await removeAnonymous(context, ({ taskId, name }) => !isKnown(taskId) && !isUsed(context, name));
    },
    ...movesOf(context),
    onChange: context.listeners.add,
  };
}

type Moves = Pick<VolumeStore, 'receive' | 'complete' | 'drop' | 'lock' | 'rename' | keyof VolumeContent>;

/** Returns what is needed to move volumes between nodes, and to replace their content. */
function movesOf(context: StoreContext): Moves {
  const replace = async (name: string, record: VolumeRecord): Promise<void> => {
    await context.disk.replace(name, record);
    context.records.delete(name);
    context.records.set(record.name, record);
    context.listeners.call(name, name === record.name);
    if (name !== record.name) context.listeners.call(record.name, true);
  };
  const content = volumeContent({
    disk: context.disk,
    nowMs: context.nowMs,
    find: (name) => context.records.get(name),
    isUsed: (name) => isUsed(context, name),
    runSerially: (name, work) => runSerially(context, name, work),
    create: async (record, make) => void (await createMissing(context, record, { make })),
    add: (record) => {
      context.records.set(record.name, record);
      context.listeners.call(record.name, true);
    },
  });
  /** Removes an unused volume that is empty, or that an earlier move has not completed. Throws for any other. */
  const removeLeftover = async (existing: VolumeRecord): Promise<void> => {
    const { name } = existing;
    // Storage that is not mounted looks empty.
    const isEmpty = !hasStorage(existing) && (await context.disk.isEmpty(name));
    const isLeftover = isBeingReceived(existing) || isEmpty;
    if (!isLeftover || isUsed(context, name)) {
      throw new SkepError('ALREADY_EXISTS', `the node already has a volume ${name}`, {
        help: 'first remove or rename the existing volume',
      });
    }
    await removeVolume(context, name);
  };
  return {
    ...content,
    receive: (name, moveId, labels) =>
      runSerially(context, name, async () => {
        const existing = context.records.get(name);
        if (existing !== undefined && existing.moveId !== moveId) await removeLeftover(existing);
        return show(context, await createMissing(context, { name, labels, taskId: '', moveId }));
      }),
    complete: (name, moveId) =>
      runSerially(context, name, async () => {
        const record = find(context, name);
        if (record.moveId === moveId) await replace(name, { ...record, isComplete: true });
      }),
    drop: (name, moveId) =>
      runSerially(context, name, async () => {
        if (context.records.get(name)?.moveId === moveId) await removeVolume(context, name);
      }),
    lock(name, reason, { usersContinue } = { usersContinue: false }) {
      const users = userNames(context, name);
      if (users.length > 0 && !usersContinue) {
        throw new SkepError('FAILED_PRECONDITION', `volume ${name} is in use by ${users.join(', ')}`);
      }
      const lock = { name, reason };
      context.locks.add(lock);
      return () => context.locks.delete(lock);
    },
    rename: (name, newName) =>
      runSerially(context, name, async () => {
        const record = find(context, name);
        if (isUsed(context, name)) {
          throw new SkepError('FAILED_PRECONDITION', `cannot rename volume ${name}: it is in use`);
        }
        await replace(name, { ...record, name: newName });
      }),
  };
}

export async function createVolumeStore(options: VolumeStoreOptions): Promise<VolumeStore> {
  const disk = await openVolumeFolder(options.folder, options.log);
  const loaded = await finishRestores(disk, await disk.load());
  const records = new Map(loaded.map((record) => [record.name, record]));
  const save = async (record: VolumeRecord): Promise<void> => {
    await disk.replace(record.name, record);
    records.set(record.name, record);
  };
  const drivers = createVolumeDrivers(options.driverFolder ?? DRIVER_FOLDER);
  const context: StoreContext = {
    ...options,
    disk,
    storage: createVolumeStorage({ disk, drivers, save, log: options.log }),
    records,
    users: new Map(),
    queues: new Map(),
    listeners: createListeners(),
    locks: new Set(),
  };
  for (const { name } of [...records.values()].filter(isUnfinished)) {
    runSerially(context, name, () => removeVolume(context, name)).catch((cause: unknown) =>
      logLeftover(context, name, cause),
    );
  }
  return methods(context);
}
