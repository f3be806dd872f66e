import type { Labels } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { SNAPSHOT_LABEL } from '../../lib/text/labels.ts';
import { acceptedNotes, type BackupNotes, NO_NOTES } from './core/backup-notes.ts';
import { folderOnOwnDisk } from './core/data-proof.ts';
import { hasStorage, isBeingReceived, type VolumeRecord } from './core/volume-record.ts';
import { type FolderToFill, fillHostFolder } from './host-folder.ts';
import { restoreInPlace } from './restore-in-place.ts';
import type { MakeContent, VolumeFolder } from './volume-folder.ts';
import { accept, note, recheck, requireData } from './volume-presence.ts';
import {
  createMissing,
  find,
  isUsed,
  removeVolume,
  runSerially,
  show,
  unmountUnused,
  userNames,
  type Volume,
  type VolumeTable,
} from './volume-table.ts';

/** A volume whose folder has an identity. */
export type IdentifiedFolder = Volume & { readonly identity: string };

export interface Reading {
  /** The identity that the managers know; absent = any folder with the name is the volume. */
  readonly identity?: string | undefined;
  /** Follows the name of the volume in messages: `is being backed up`. */
  readonly reason: string;
}

function requireFree({ records }: VolumeTable, name: string): void {
  if (!records.has(name)) return;
  throw new SkepError('ALREADY_EXISTS', `the node already has a volume ${name}`, {
    help: 'choose another name, or first remove the existing volume',
  });
}

function requireIdentity({ name, identity }: VolumeRecord, expected: string | undefined): void {
  if (expected === undefined || identity === expected) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volume ${name} is lost: the folder with this name on its node is another volume`,
    { help: 'skep service ps shows how to go on' },
  );
}

/** Stores another record for a volume, which may get another name. */
export async function replaceRecord(table: VolumeTable, name: string, record: VolumeRecord): Promise<void> {
  await table.disk.replace(name, record);
  table.records.delete(name);
  if (name !== record.name) table.absences.delete(name);
  table.records.set(record.name, record);
  table.listeners.call(name, name === record.name);
  if (name !== record.name) table.listeners.call(record.name, true);
}

/** Records that the files of a restored volume may no longer be those of the backup. Call it before they can change. */
export async function noteUse(table: VolumeTable, name: string): Promise<void> {
  const record = find(table, name);
  if (record.restored === 'unused') await replaceRecord(table, name, { ...record, restored: 'used' });
}

/** Gives the volume an identity if it has none. With `isForService`, also records that a service uses it. */
async function identify(table: VolumeTable, name: string, isForService: boolean): Promise<IdentifiedFolder> {
  const record = find(table, name);
  const identity = record.identity ?? table.newIdentity();
  if (record.identity === undefined || (isForService && record.isOfService !== true)) {
    await replaceRecord(table, name, { ...record, identity, ...(isForService ? { isOfService: true } : {}) });
  }
  return { ...show(table, find(table, name)), identity };
}

async function startReading(table: VolumeTable, name: string, { identity, reason }: Reading) {
  const reader = { name, reason };
  const end = (): Promise<void> => {
    table.readers.delete(reader);
    return runSerially(table, name, () => unmountUnused(table, name));
  };
  try {
    const volume = await runSerially(table, name, async () => {
      await requireData(table, name);
      requireIdentity(find(table, name), identity);
      table.readers.add(reader);
      await table.storage.mount(find(table, name));
      return { ...(await identify(table, name, false)), mountpoint: await table.disk.realDataFolder(name) };
    });
    return { volume, end };
  } catch (thrown) {
    await end();
    throw thrown;
  }
}

async function replaceContent(
  table: VolumeTable,
  name: string,
  former: { readonly name: string; readonly labels: Labels },
  make: MakeContent,
): Promise<void> {
  const { disk } = table;
  await noteUse(table, name);
  const record = find(table, name);
  if (isUsed(table, name)) {
    throw new SkepError('FAILED_PRECONDITION', `cannot restore volume ${name}: it is in use`, {
      help: 'first stop the containers that use it',
    });
  }
  if (hasStorage(record)) {
    throw new SkepError('FAILED_PRECONDITION', `cannot restore volume ${name}: it is on other storage`, {
      help: 'restore into a new volume with --to NAME, and copy the files from there',
    });
  }
  requireFree(table, former.name);
  const sight = await disk.look(record);
  if (sight.kind === 'unknown' && record.seen?.mountPoint !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `cannot restore volume ${name}: its disk does not answer`, {
      help: 'repair or unmount the disk, or restore into a new volume with --to NAME',
    });
  }
  const formerRecord = { ...asCopy(record), ...former, createdAtMs: table.nowMs() };
  const seen = folderOnOwnDisk(record.seen, sight);
  if (seen !== undefined) {
    await restoreInPlace(table, { name, seen }, formerRecord, make);
    await recheck(table, name);
    return table.listeners.call(name, true);
  }
  if (record.mirrorCopyId !== undefined) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `cannot restore volume ${name}: its copy on this node is not in use`,
      {
        help: `choose another node, or first give up both copies with skep volume reset ${name} --node NODE`,
      },
    );
  }
  const { seen: _seen, exchange: _exchange, ...kept } = record;
  const restored = { ...kept, backups: acceptedNotes(record.backups, table.nowMs()) };
  await disk.withTemporary(async (temporary) => {
    await make(temporary);
    // Set `returnsTo` first, so that `finishRestores` can undo the rename after a crash.
    await disk.replace(name, { ...record, returnsTo: name });
    await disk.replace(name, { ...record, name: former.name, returnsTo: name });
    await disk.create(restored, (folder) => disk.moveContent(temporary, folder));
    await disk.replace(former.name, formerRecord);
  });
  table.records.set(name, restored);
  table.absences.delete(name);
  table.records.set(former.name, formerRecord);
  table.listeners.call(former.name, true);
}

/** Returns the record of a folder that is set aside, and no longer is the volume of a service. */
function asCopy({
  identity: _,
  isOfService: _isOfService,
  backups: _backups,
  restored: _restored,
  ...record
}: VolumeRecord): VolumeRecord {
  return record;
}

/** Storage that is not mounted only looks empty. */
async function isEmptyFolder({ disk }: VolumeTable, record: VolumeRecord): Promise<boolean> {
  const isElsewhere =
    hasStorage(record) || record.mirrorCopyId !== undefined || record.seen?.mountPoint !== undefined;
  return !isElsewhere && disk.isEmpty(record.name);
}

/** Removes an unused volume that is empty, or that an earlier move has not completed. Throws for any other. */
async function removeLeftover(table: VolumeTable, existing: VolumeRecord): Promise<void> {
  const { name } = existing;
  const isEmpty = await isEmptyFolder(table, existing);
  if (!(isBeingReceived(existing) || isEmpty) || isUsed(table, name)) {
    throw new SkepError('ALREADY_EXISTS', `the node already has a volume ${name}`);
  }
  await removeVolume(table, name);
}

type RestoredRecord = Required<Pick<VolumeRecord, 'name' | 'labels' | 'identity'>> &
  Pick<VolumeRecord, 'mirrorCopyId' | 'restored'>;

async function createOnce(
  table: VolumeTable,
  restored: RestoredRecord,
  make: MakeContent,
  folder: FolderToFill | undefined,
): Promise<void> {
  const { name, identity } = restored;
  if (table.records.get(name)?.identity === identity) return;
  requireFree(table, name);
  const record = { ...restored, taskId: '', isOfService: true };
  if (folder === undefined) return void (await createMissing(table, record, { make }));
  await fillHostFolder(restored, folder, make, table.fstabPath);
  await createMissing(table, {
    ...record,
    options: folder.options,
    exchange: { id: identity, step: 'staging' },
  });
  await requireData(table, name);
}

export type VolumeContent = ReturnType<typeof volumeContent>;

/** Returns what copies need: reading a volume, and creating one that appears only when its content is complete. */
export function volumeContent(table: VolumeTable) {
  const serially = <Result>(name: string, work: () => Promise<Result>) => runSerially(table, name, work);
  return {
    /** Calls `work` with a folder on the disk of the volumes, which is removed afterwards. */
    withTemporary: table.disk.withTemporary,
    /** Returns the volume with its identity, and records that a service uses it. */
    identify: (name: string) =>
      serially(name, async () => {
        await requireData(table, name);
        return identify(table, name, true);
      }),
    accept: (name: string) => serially(name, () => accept(table, name)),
    noteBackups: (name: string, change: (notes: BackupNotes) => BackupNotes) =>
      serially(name, async () => {
        const record = find(table, name);
        await note(table, { ...record, backups: change(record.backups ?? NO_NOTES) });
        table.listeners.call(name, true);
      }),
    /** Leaves the copy of a replicated volume as it is, because its mirror decides the identity. */
    changeIdentity: (name: string) =>
      serially(name, async () => {
        const record = find(table, name);
        if (record.mirrorCopyId === undefined)
          await replaceRecord(table, name, { ...record, identity: table.newIdentity() });
      }),
    /** Lets a volume count as created now, so that no older backup without a lineage counts as one of its own. */
    renew: (name: string) =>
      serially(name, () => replaceRecord(table, name, { ...find(table, name), createdAtMs: table.nowMs() })),
    /**
     * Makes the files that containers see readable at `mountpoint`, and protects the volume from removal, until `end`
     * is called. Throws if the folder is not the expected volume, or its storage cannot be mounted.
     */
    startReading: (name: string, reading: Reading) => startReading(table, name, reading),
    /** Creates a volume with the content that `make` writes. Throws ALREADY_EXISTS if the name is taken. */
    createWith: (name: string, labels: Labels, make: MakeContent) =>
      serially(name, async () => {
        requireFree(table, name);
        await createMissing(table, { name, labels, taskId: '' }, { make });
      }),
    /** Like `createWith`, for the volume of a service. Does nothing if the volume exists with this identity. */
    createOnce: (record: RestoredRecord, make: MakeContent, folder?: FolderToFill) =>
      serially(record.name, () => createOnce(table, record, make, folder)),
    /** Replaces the content of an unused volume, which keeps its identity. The old content becomes `former`. */
    replaceWith: (name: string, former: Pick<VolumeRecord, 'name' | 'labels'>, make: MakeContent) =>
      serially(name, () => replaceContent(table, name, former, make)),
    /** Creates the target volume of a move, or returns the existing one. Throws when another volume has this name. */
    receive: (name: string, moveId: string, original: Pick<VolumeRecord, 'labels' | 'createdAtMs'>) =>
      serially(name, async () => {
        const existing = table.records.get(name);
        if (existing !== undefined && existing.moveId !== moveId) await removeLeftover(table, existing);
        await createMissing(table, { ...original, name, taskId: '', moveId, isOfService: true });
        return identify(table, name, true);
      }),
    /** Completes a received volume, so that containers can start with it. */
    complete: (name: string, moveId: string) =>
      serially(name, async () => {
        const record = find(table, name);
        if (record.moveId === moveId) await replaceRecord(table, name, { ...record, isComplete: true });
      }),
    /** Removes the volume that a failed move has left. */
    drop: (name: string, moveId: string) =>
      serially(name, async () => {
        if (table.records.get(name)?.moveId === moveId) await removeVolume(table, name);
      }),
    /**
     * Refuses new users of a volume until the returned function is called. Throws FAILED_PRECONDITION while the volume
     * is in use, unless `usersContinue` is set.
     */
    lock(name: string, reason: string, { usersContinue } = { usersContinue: false }): () => void {
      const users = userNames(table, name);
      if (users.length > 0 && !usersContinue) {
        throw new SkepError('FAILED_PRECONDITION', `volume ${name} is in use by ${users.join(', ')}`);
      }
      const lock = { name, reason };
      table.locks.add(lock);
      return () => table.locks.delete(lock);
    },
    /** Sets an unused volume aside under another name. Throws unless it has the `identity`, if one is given. */
    rename: (name: string, newName: string, identity?: string) =>
      serially(name, () => setAside(table, name, newName, identity)),
    /** Frees the name of an unused volume. One with files of its own gets `newName`. */
    makeWay: (name: string, newName: string) => serially(name, () => makeWay(table, name, newName)),
    /** Notices at once that the data of a copy has come or gone, unless the volume no longer leads into it. */
    lookAgain: (name: string, mirrorCopyId: string, backups: BackupNotes) =>
      serially(name, async () => {
        if (table.records.get(name)?.mirrorCopyId !== mirrorCopyId) return;
        const { seen: _, ...record } = find(table, name);
        await note(table, { ...record, backups });
        await recheck(table, name);
      }),
  };
}

async function setAside(table: VolumeTable, name: string, newName: string, identity?: string): Promise<void> {
  const record = find(table, name);
  requireIdentity(record, identity);
  if (isUsed(table, name)) {
    throw new SkepError('FAILED_PRECONDITION', `cannot rename volume ${name}: it is in use`);
  }
  requireFree(table, newName);
  // What is left of a snapshot that has moved is no second snapshot.
  const { [SNAPSHOT_LABEL]: _, ...labels } = record.labels;
  await replaceRecord(table, name, { ...asCopy(record), labels, name: newName });
}

async function makeWay(table: VolumeTable, name: string, newName: string): Promise<void> {
  const record = table.records.get(name);
  if (record === undefined) return;
  const hasNoFiles = record.mirrorCopyId !== undefined || (await isEmptyFolder(table, record));
  await (hasNoFiles ? removeVolume(table, name) : setAside(table, name, newName));
}

/** Returns all records. If a crash interrupted a restore, the volume gets its name back. */
export async function finishRestores(
  disk: VolumeFolder,
  records: readonly VolumeRecord[],
): Promise<readonly VolumeRecord[]> {
  const names = new Set(records.map(({ name }) => name));
  const finished: VolumeRecord[] = [];
  for (const record of records) {
    const { returnsTo, ...plain } = record;
    if (returnsTo === undefined) {
      finished.push(record);
      continue;
    }
    const next = { ...plain, name: names.has(returnsTo) ? record.name : returnsTo };
    await disk.replace(record.name, next);
    finished.push(next);
  }
  return finished;
}
