import { describeError, SkepError, systemCodeOf } from '../../lib/errors.ts';
import type { Listeners } from '../../lib/listeners.ts';
import type { Log } from '../../lib/seams.ts';
import { hasStorage, isUnfinished, type VolumeRecord } from './core/volume-record.ts';
import type { VolumeUser } from './core/wanted-volume.ts';
import type { MakeContent, VolumeFolder } from './volume-folder.ts';
import type { SecretOf, VolumeStorage } from './volume-storage.ts';

export const MAX_VOLUMES = 10_000;

export interface Volume extends VolumeRecord {
  /** The absolute path of the folder that containers mount. */
  readonly mountpoint: string;
  /** Names of the tasks that use it. */
  readonly users: readonly string[];
  /** Why its data is not there. It shows no identity meanwhile, so that managers of all versions count it as lost. */
  readonly absence?: string;
}

export type VolumeListener = (name: string, exists: boolean) => void;

/** Something that is being done with a volume. `reason` follows its name in messages: `is being copied`. */
export interface VolumeWork {
  readonly name: string;
  readonly reason: string;
}

/** The volumes of a node in memory, with everything that uses them. */
export interface VolumeTable {
  readonly disk: VolumeFolder;
  readonly storage: VolumeStorage;
  readonly records: Map<string, VolumeRecord>;
  /** Why the data of a volume is not there, by its name. */
  readonly absences: Map<string, string>;
  /** Users by volume, then by task. */
  readonly users: Map<string, Map<string, VolumeUser>>;
  /** The last queued operation of each volume, by name. */
  readonly queues: Map<string, Promise<unknown>>;
  readonly listeners: Listeners<Parameters<VolumeListener>>;
  /** Why volumes accept no new users. A volume can have several locks. */
  readonly locks: Set<VolumeWork>;
  /** The copies that read a volume, which must stay and keep its storage mounted. */
  readonly readers: Set<VolumeWork>;
  /** Absent = /etc/fstab. */
  readonly fstabPath?: string;
  readonly newIdentity: () => string;
  readonly nowMs: () => number;
  readonly log: Log;
}

export function runSerially<Result>(
  { queues }: VolumeTable,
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

export function usersOf(table: VolumeTable, name: string): readonly VolumeUser[] {
  return [...(table.users.get(name)?.values() ?? [])];
}

export function isUsed(table: VolumeTable, name: string): boolean {
  return table.users.has(name);
}

export function userNames(table: VolumeTable, name: string): readonly string[] {
  return usersOf(table, name)
    .map((user) => user.name)
    .sort();
}

export function show(table: VolumeTable, record: VolumeRecord): Volume {
  const mountpoint = table.disk.dataFolder(record.name);
  const volume = { ...record, mountpoint, users: userNames(table, record.name) };
  const absence = table.absences.get(record.name);
  if (absence === undefined) return volume;
  const { identity: _, ...withoutIdentity } = volume;
  return { ...withoutIdentity, absence };
}

export function find(table: VolumeTable, name: string): VolumeRecord {
  const record = table.records.get(name);
  if (record === undefined) throw new SkepError('NOT_FOUND', `no such volume: ${name}`);
  return record;
}

export async function createMissing(
  table: VolumeTable,
  record: Omit<VolumeRecord, 'createdAtMs'> & Partial<Pick<VolumeRecord, 'createdAtMs'>>,
  { make, secretOf }: { readonly make?: MakeContent; readonly secretOf?: SecretOf | undefined } = {},
): Promise<VolumeRecord> {
  const existing = table.records.get(record.name);
  if (existing !== undefined && !isUnfinished(existing)) return existing;
  if (existing !== undefined) await removeVolume(table, existing.name);
  if (table.records.size >= MAX_VOLUMES) {
    throw new SkepError('RESOURCE_EXHAUSTED', `this node has reached its limit of ${MAX_VOLUMES} volumes`, {
      help: 'remove unused volumes with skep volume prune',
    });
  }
  await table.storage.require(record);
  const begun = record.driver === undefined ? {} : { begun: 'create' as const };
  const identity = record.taskId === '' ? { identity: record.identity ?? table.newIdentity() } : {};
  const fresh: VolumeRecord = { createdAtMs: table.nowMs(), ...record, ...begun, ...identity };
  // Added first, so that the limit includes volumes that are being created.
  table.records.set(fresh.name, fresh);
  try {
    await table.disk.create(fresh, make);
  } catch (thrown) {
    table.records.delete(fresh.name);
    throw make === undefined ? creationError(fresh.name, thrown) : thrown;
  }
  await table.storage.create(fresh, secretOf).catch(async (thrown: unknown) => {
    await removeVolume(table, fresh.name).catch((cause: unknown) => logLeftover(table, fresh.name, cause));
    throw thrown;
  });
  table.log('info', 'A volume was created.', { volume: fresh.name });
  table.listeners.call(fresh.name, true);
  return find(table, fresh.name);
}

function creationError(name: string, cause: unknown): SkepError {
  if (systemCodeOf(cause) !== 'ENOSPC')
    return new SkepError('INTERNAL', `cannot create volume ${name}`, { cause });
  return new SkepError('RESOURCE_EXHAUSTED', `cannot create volume ${name}: the disk of the node is full`, {
    help: 'free space on the node, for example with skep volume prune',
  });
}

/** Logs a failed removal. The next start of the daemon tries again. */
export function logLeftover({ log }: VolumeTable, volume: string, thrown: unknown): void {
  log('warn', 'An unfinished volume cannot be removed.', { volume, error: describeError(thrown) });
}

export async function removeVolume(table: VolumeTable, name: string, force = false): Promise<void> {
  const users = userNames(table, name);
  if (users.length > 0) {
    throw new SkepError('FAILED_PRECONDITION', `remove ${name}: volume is in use - [${users.join(', ')}]`);
  }
  await table.storage.delete(find(table, name), force);
  const removed = await table.disk.detach(name);
  table.records.delete(name);
  table.absences.delete(name);
  table.log('info', 'A volume was removed.', { volume: name });
  table.listeners.call(name, false);
  await table.disk.discard(removed);
}

export async function unmountUnused(table: VolumeTable, name: string): Promise<void> {
  const record = table.records.get(name);
  if (record === undefined || !hasStorage(record) || isUsed(table, name)) return;
  if ([...table.readers].some((reader) => reader.name === name)) return;
  await table.storage.unmount(record).catch((thrown: unknown) => {
    const error = describeError(thrown);
    table.log('warn', 'The storage of a volume cannot be unmounted.', { volume: name, error });
  });
}

/** Returns what is being done with a volume; undefined if nothing is. */
export function workOn({ locks, readers }: VolumeTable, name: string): VolumeWork | undefined {
  return [...readers, ...locks].find((work) => work.name === name);
}
