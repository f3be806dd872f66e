// Restores a volume whose folder is a link or a mount point, and so cannot be replaced by a rename. The new files are
// gathered inside of it. The record has the step, so that after a crash containers get all old files or all new ones.

import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { failedPrecondition, hasCode, SkepError } from '../../lib/errors.ts';
import { formatByteSize, HOUR_MS } from '../../lib/text/units.ts';
import { runProgram } from '../../platform/run-program.ts';
import { diskSpaceOf } from '../images/store/upkeep.ts';
import { acceptedNotes } from './core/backup-notes.ts';
import type { SeenFolder } from './core/data-proof.ts';
import type { Exchange, VolumeRecord } from './core/volume-record.ts';
import { syncVolume } from './volume-copy.ts';
import type { MakeContent } from './volume-folder.ts';
import { escapeField } from './volume-mount.ts';
import { find, type VolumeTable } from './volume-table.ts';

const LIMITS = { timeoutMs: 12 * HOUR_MS };
const SPARE_BYTES = 64 * 1024 * 1024;

/** Each script can be repeated. It runs in the folder of the volume, and $1 has the new files in `data`. */
const STEPS: Record<Exchange['step'], { readonly script: string; readonly next?: Exchange['step'] }> = {
  clearing: {
    script: `[ -d "$1/data" ] || exit 0
mkdir -p "$1/old"
find . -mindepth 1 -maxdepth 1 ! -name "$1" -exec mv -t "$1/old" -- {} +`,
    next: 'filling',
  },
  filling: {
    script: `[ -d "$1/data" ] || exit 0
find "$1/data" -mindepth 1 -maxdepth 1 -exec mv -t . -- {} +
cp --archive -- "$1/data/." .`,
    next: 'staging',
  },
  staging: { script: 'rm -rf --one-file-system -- "$1"' },
};

export function stagingName(id: string): string {
  return `.skep-restore-${id}`;
}

async function save({ disk, records }: VolumeTable, record: VolumeRecord): Promise<void> {
  await disk.replace(record.name, record);
  records.set(record.name, record);
}

/** Completes a restore that has all its files, and discards any other. */
export async function finishExchange(table: VolumeTable, name: string, folder: string): Promise<void> {
  const { exchange, ...record } = find(table, name);
  if (exchange === undefined) return;
  const { script, next } = STEPS[exchange.step];
  await runProgram('sh', ['-ec', `cd -- "$2"\n${script}`, 'sh', stagingName(exchange.id), folder], LIMITS);
  await syncVolume(folder);
  await save(table, { ...record, ...(next && { exchange: { ...exchange, step: next } }) });
  await finishExchange(table, name, folder);
}

/** Subvolumes of Btrfs are not in the table of mounts, and a bind mount may have the device of its parent. */
async function requireOneFileSystem(name: string, folder: string): Promise<void> {
  const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n');
  const hasMount = mounts.some((line) => line.split(' ')[4]?.startsWith(`${escapeField(folder)}/`));
  const countDevices = `find "$1" -xdev -type d -printf '%D\\n' | sort -u | wc -l`;
  if (!hasMount && Number(await runProgram('sh', ['-c', countDevices, 'sh', folder], LIMITS)) === 1) return;
  throw failedPrecondition(`cannot restore volume ${name}: ${folder} contains another file system`, {
    help: 'unmount that first, or restore into a new volume with --to NAME',
  });
}

async function copyFormer(
  { disk }: VolumeTable,
  name: string,
  folder: string,
  temporary: string,
): Promise<void> {
  const neededBytes = (await disk.usedBytes(name)) + SPARE_BYTES;
  if ((await diskSpaceOf(temporary)).freeBytes < neededBytes) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `cannot restore volume ${name}: keeping its present files needs ${formatByteSize(neededBytes)} on the disk of the other volumes`,
      { help: `free space there, or stop its containers and move the files out of ${folder}` },
    );
  }
  await runProgram('cp', ['--archive', '--reflink=auto', '--', folder, join(temporary, 'data')], LIMITS);
  await syncVolume(temporary);
}

/** The other node does not have the record, so the folder is replaced by renames, which its mount completes. */
async function restoreInMirror(
  table: VolumeTable,
  { name, path }: { readonly name: string; readonly path: string },
  former: VolumeRecord,
  make: MakeContent,
): Promise<void> {
  const inMirror = (script: string) =>
    runProgram(
      'sh',
      ['-ec', `cd -- "$0"; [ "$(stat -c %d .)" != "$(stat -c %d ..)" ]\n${script}`, dirname(path)],
      LIMITS,
    );
  const explainFull = (cause: unknown): never => {
    if (!hasCode(cause, 'RESOURCE_EXHAUSTED')) throw cause;
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `volume ${name} has no room for the restored files beside its present ones`,
      {
        help: `grow it with skep volume replicate ${name} --size SIZE, or restore with --to NAME`,
        cause,
      },
    );
  };
  try {
    await inMirror('rm -rf restore; mkdir -m 700 restore').catch(explainFull);
    await table.disk.create(former, async (temporary) => {
      await copyFormer(table, name, path, temporary);
      await make(join(dirname(path), 'restore')).catch(explainFull);
      await syncVolume(path);
    });
    table.records.set(former.name, former);
    table.listeners.call(former.name, true);
    const { seen: _, ...record } = find(table, name);
    await save(table, { ...record, backups: acceptedNotes(record.backups, table.nowMs()) });
    await inMirror('mv data restore/old; mv restore/data data; sync --file-system data');
  } finally {
    await inMirror('[ -d data ] || mv restore/data data; rm -rf restore');
  }
}

/** Replaces the files in the folder `seen`. A copy of the present ones becomes the volume `former`. */
export async function restoreInPlace(
  table: VolumeTable,
  { name, seen }: { readonly name: string; readonly seen: SeenFolder },
  { seen: _seen, exchange: _exchange, mirrorCopyId, ...former }: VolumeRecord,
  make: MakeContent,
): Promise<void> {
  const { disk } = table;
  const { path } = seen;
  await finishExchange(table, name, path);
  await requireOneFileSystem(name, path);
  if (mirrorCopyId !== undefined) return restoreInMirror(table, { name, path }, former, make);
  const record = find(table, name);
  const id = table.newIdentity();
  const staging = join(path, stagingName(id));
  try {
    await disk.create(former, async (temporary) => {
      await copyFormer(table, name, path, temporary);
      await save(table, { ...record, exchange: { id, step: 'staging' } });
      await mkdir(staging, { mode: 0o700 });
      await make(staging);
      await syncVolume(path);
    });
    table.records.set(former.name, former);
    table.listeners.call(former.name, true);
    const backups = acceptedNotes(record.backups, table.nowMs());
    await save(table, { ...record, seen, backups, exchange: { id, step: 'clearing' } });
  } finally {
    await finishExchange(table, name, path);
  }
}
