// Compares the volumes in memory with the disks, which may come and go.

import { describeError, failedPrecondition } from '../../lib/errors.ts';
import { isSameData } from '../../lib/same-data.ts';
import { acceptedNotes } from './core/backup-notes.ts';
import { AbsentDataError, whyAbsent } from './core/data-proof.ts';
import { isBeingReceived, type VolumeRecord } from './core/volume-record.ts';
import { finishExchange } from './restore-in-place.ts';
import { find, isUsed, runSerially, usersOf, type VolumeTable } from './volume-table.ts';

const UNFINISHED = 'its restore is not finished';

/** Stores what the node has observed. A full disk stops neither tasks nor backups, so it may stay in memory only. */
export async function note({ disk, records, log }: VolumeTable, record: VolumeRecord): Promise<void> {
  await disk.replace(record.name, record).catch((thrown: unknown) => {
    log('warn', 'Cannot write the record of a volume.', {
      volume: record.name,
      error: describeError(thrown),
    });
  });
  records.set(record.name, record);
}

/** Returns the record that the disk has now. */
async function currentRecord(table: VolumeTable, name: string): Promise<VolumeRecord | undefined> {
  const { disk, records } = table;
  const known = records.get(name);
  const stored = await disk.read(name).catch(() => known);
  // A restore or a rename gives a volume this name outside of its queue.
  if (records.get(name) !== known) return records.get(name);
  if (!stored) return undefined;
  if (known !== undefined) return known.identity === stored.identity ? known : stored;
  const isRenamed = [...records.values()].some(({ identity }) => identity && identity === stored.identity);
  return isRenamed ? undefined : stored;
}

async function absenceOf(table: VolumeTable, record: VolumeRecord): Promise<string | undefined> {
  const { name, seen, isOfService = false } = record;
  if (isBeingReceived(record)) return undefined;
  const sight = await table.disk.look(record);
  if (sight.kind === 'unknown') return table.absences.get(name) ?? (record.exchange && UNFINISHED);
  if (record.mirrorCopyId !== undefined && sight.kind === 'missing')
    return 'it is replicated, and the copy of this node is not the one in use';
  const absence = whyAbsent(seen, sight, { needsEntries: isOfService });
  if (absence !== undefined || sight.kind === 'missing') return absence;
  const { folder } = sight;
  if (record.exchange !== undefined) {
    return finishExchange(table, name, folder.path).then(
      () => absenceOf(table, find(table, name)),
      (thrown: unknown) => `${UNFINISHED}: ${describeError(thrown)}`,
    );
  }
  const isWorthNoting =
    folder.mountPoint !== undefined || seen !== undefined || (isOfService && folder.entries.length > 0);
  if (isWorthNoting && !isSameData(seen, folder)) await note(table, { ...record, seen: folder });
  return undefined;
}

/** Forgets a volume whose record has vanished, finds one whose record has come, and looks whether it has its data. */
export async function recheck(table: VolumeTable, name: string): Promise<void> {
  const { records, absences, log } = table;
  const record = await currentRecord(table, name);
  const isSameRecord = record === records.get(name);
  const before = absences.get(name);
  if (record === undefined) records.delete(name);
  else records.set(name, record);
  const absence = record && (await absenceOf(table, record));
  if (absence === undefined) absences.delete(name);
  else absences.set(name, absence);
  if (isSameRecord && absence === before) {
    const isOnOtherDisk = records.get(name)?.seen?.fileSystem !== record?.seen?.fileSystem;
    if (isOnOtherDisk && record?.isOfService === true) table.listeners.call(name, true);
    return;
  }
  const reason = record === undefined ? 'its folder has vanished' : absence;
  if (reason === undefined) log('info', 'The data of a volume was found.', { volume: name });
  else log('warn', 'The data of a volume is not there.', { volume: name, reason });
  table.listeners.call(name, record !== undefined);
  // A prepared task must not start on the bare folder of a record that has just come.
  const [user] = usersOf(table, name);
  if (reason === undefined && user !== undefined) await table.storage.mount(find(table, name), user.secretOf);
}

function whyUnmounted({ disk, records }: VolumeTable): Promise<string | undefined> {
  return disk.whyUnmounted([...records.values()].some(({ taskId }) => taskId === ''));
}

export async function recheckAll(table: VolumeTable): Promise<void> {
  const { disk, records, absences, queues, log } = table;
  const names = new Set(await disk.names());
  for (const name of new Set([...records.keys(), ...names])) {
    const isWatched = records.get(name)?.isOfService === true || isUsed(table, name) || absences.has(name);
    // A volume that is busy, for example with a restore, is checked the next time.
    if (queues.has(name) || (!isWatched && records.has(name) && names.has(name))) continue;
    await runSerially(table, name, () => recheck(table, name)).catch((thrown: unknown) => {
      log('warn', 'Cannot compare a volume with the disk.', { volume: name, error: describeError(thrown) });
    });
  }
  await whyUnmounted(table);
}

/** Throws if the data of a volume is not there. */
export async function requireData(table: VolumeTable, name: string): Promise<void> {
  const wasKnown = table.records.has(name);
  await recheck(table, name);
  const record = table.records.get(name);
  if (wasKnown && record === undefined) {
    throw failedPrecondition(`the data of volume ${name} has vanished from the disk of the node`, {
      help: 'is its disk mounted? If it is gone for good, restore the volume from a backup',
    });
  }
  const absence = table.absences.get(name);
  if (absence === undefined) return;
  const otherwise = record?.isOfService
    ? `restore a backup, or accept the folder as it is with skep volume adopt ${name} --node NODE`
    : `start anew with skep volume rm ${name}`;
  throw new AbsentDataError(name, absence, otherwise);
}

/** Throws if a volume that the node does not know may be on a disk that has not come yet. */
export async function requireDiskOfVolumes(table: VolumeTable, name: string): Promise<void> {
  const reason = await whyUnmounted(table);
  if (reason !== undefined)
    throw new AbsentDataError(name, reason, `run skep volume create ${name} on the node`);
}

/** Takes the folder as it is for the data of the volume. */
export async function accept(table: VolumeTable, name: string): Promise<void> {
  await recheck(table, name);
  const record = find(table, name);
  const sight = await table.disk.look(record);
  if (sight.kind === 'missing')
    throw new AbsentDataError(name, `${sight.path} is missing`, 'create that folder first');
  // Another folder knows none of the backups, so that retention keeps them.
  const backups = acceptedNotes(table.absences.has(name) ? undefined : record.backups, table.nowMs());
  await note(table, { ...record, backups, ...(sight.kind === 'folder' && { seen: sight.folder }) });
  table.absences.delete(name);
  table.listeners.call(name, true);
}
