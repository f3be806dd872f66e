// Keeps what tasks write into covers (core/cover.ts).

import { describeError } from '../../lib/errors.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { runProgram } from '../../platform/run-program.ts';
import { type Cover, surplusCovers } from './core/cover.ts';
import { replaceRecord } from './volume-content.ts';
import { find, isUsed, removeVolume, runSerially, type VolumeTable, workOn } from './volume-table.ts';

const PATH_LABEL = 'skep.former.path';
/** Empty files do not count, because the mount of a config leaves one. */
const DIGEST = String.raw`{ find "$@" ! -type d -size +0 -printf '%P %s %T@\0' || kill $$; } |
  { LC_ALL=C sort -z || kill $$; } | sha256sum`;
const NO_FILES = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

/** Returns a digest of the names, sizes and times of all files, or of those that were changed after `sinceMs`. */
async function digestOfFiles(folder: string, sinceMs?: number): Promise<string> {
  const newer = sinceMs === undefined ? [] : ['-newermt', `@${sinceMs / 1000}`];
  const args = ['-c', DIGEST, 'sh', folder, ...newer];
  return (await runProgram('sh', args, { timeoutMs: 10 * MINUTE_MS })).slice(0, NO_FILES.length);
}

export async function hasFiles(folder: string): Promise<boolean> {
  const args = [folder, '!', '-type', 'd', '-size', '+0', '-print', '-quit'];
  return (await runProgram('find', args, { timeoutMs: 10 * MINUTE_MS })) !== '';
}

/** Makes former data an ordinary volume, which is never surplus and enters no mount. */
export async function keepForGood(table: VolumeTable, name: string): Promise<void> {
  const { cover, ...ordinary } = find(table, name);
  if (cover?.endedAtMs !== undefined) await replaceRecord(table, name, ordinary);
}

/** Notes the files that a cover has just got from the image. */
export async function noteSeed(table: VolumeTable, name: string, cover: Cover): Promise<void> {
  const seed = await digestOfFiles(table.disk.dataFolder(name));
  await replaceRecord(table, name, { ...find(table, name), cover: { ...cover, seed } });
}

/** Marks a cover that an earlier release has created. The mark in memory also protects it on a full disk. */
export function adoptCover(table: VolumeTable, name: string, cover: Cover): void {
  const record = table.records.get(name);
  if (record === undefined || record.cover !== undefined) return;
  table.records.set(name, { ...record, cover });
  runSerially(table, name, () => table.disk.replace(name, find(table, name))).catch((thrown: unknown) =>
    table.log('warn', 'Cannot write the record of a volume.', { volume: name, error: describeError(thrown) }),
  );
}

/** Files that cannot be listed count as written. */
function isWritten(table: VolumeTable, name: string, { seed }: Cover, sinceMs?: number): Promise<boolean> {
  return digestOfFiles(table.disk.dataFolder(name), sinceMs).then(
    (digest) => digest !== NO_FILES && digest !== seed,
    () => true,
  );
}

export async function pathsOutside(table: VolumeTable, volume: string): Promise<readonly string[]> {
  const paths = new Set<string>();
  for (const { name, taskId, cover, createdAtMs } of [...table.records.values()]) {
    if (taskId === '' || cover?.volume !== volume) continue;
    const sinceMs = cover.seed === undefined ? createdAtMs : undefined;
    await runSerially(table, name, async () => {
      if (table.records.has(name) && (await isWritten(table, name, cover, sinceMs))) paths.add(cover.path);
    });
  }
  return [...paths];
}

async function setAside(table: VolumeTable, name: string, cover: Cover): Promise<void> {
  const endedAtMs = table.nowMs();
  // The managers give a volume with such a name the owner of the volume around it.
  const nameAt = (atMs: number) =>
    `${(cover.volume || cover.service).slice(0, 200)}_former_${timeStamp(atMs)}`;
  let atMs = endedAtMs;
  while (table.records.has(nameAt(atMs)) || table.queues.has(nameAt(atMs))) atMs += 1000;
  const record = {
    ...find(table, name),
    name: nameAt(atMs),
    taskId: '',
    labels: { [PATH_LABEL]: cover.path },
    cover: { ...cover, endedAtMs },
  };
  await runSerially(table, record.name, () => replaceRecord(table, name, record));
  const fields = { service: cover.service, path: cover.path, volume: record.name };
  table.log('warn', 'A task has left files in a VOLUME of its image, which are kept as a volume.', fields);
}

/** Removes an unused cover, or keeps it as former data if its task has written to it. */
export async function endCover(table: VolumeTable, name: string, cover: Cover): Promise<void> {
  if (!(await isWritten(table, name, cover))) return removeVolume(table, name);
  await setAside(table, name, cover);
  for (const surplus of surplusCovers([...table.records.values()], cover)) {
    await runSerially(table, surplus, async () => {
      const isIdle = !isUsed(table, surplus) && workOn(table, surplus) === undefined;
      if (isIdle && table.records.get(surplus)?.cover !== undefined) await removeVolume(table, surplus);
    });
  }
}
