import { link, mkdir, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import { spareFileIfFull } from '../../platform/disk-reserve.ts';
import { readRecord } from '../../platform/files.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';

const LOCK_ATTEMPTS = 3;

/** Returns a process's start time in clock ticks since boot (proc(5), field 22 of stat); null when it has ended. */
async function startTimeOf(pid: number): Promise<string | null> {
  const stat = await textOrNull(`/proc/${pid}/stat`);
  if (stat === null) return null;
  // The command in field 2 may contain spaces; count the fields after its closing parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // A zombie has ended, but its parent has not read the exit code yet.
  return fields[0] === 'Z' ? null : (fields[19] ?? null);
}

/** Overwrites a spare file, whose other blocks then serve the rest of the start. */
async function writeEvenIfFull(dataRoot: string, path: string, text: string): Promise<void> {
  const spare = await spareFileIfFull(dataRoot);
  if (spare === undefined) return writeFile(path, text);
  await rename(spare, path);
  await truncate(path, Buffer.byteLength(text));
  await writeFile(path, text, { flag: 'r+' });
}

/**
 * Locks the data root, taking over the lock of a dead process. Throws FAILED_PRECONDITION if a live process holds it.
 */
export async function lockDataRoot(dataRoot: string): Promise<() => Promise<void>> {
  await mkdir(dataRoot, { recursive: true, mode: 0o700 });
  const path = join(dataRoot, 'skepd.lock');
  const temporaryPath = `${path}.${process.pid}`;
  await writeEvenIfFull(
    dataRoot,
    temporaryPath,
    JSON.stringify({ pid: process.pid, startTime: await startTimeOf(process.pid) }),
  );
  try {
    for (let attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
      try {
        // Creating a link is atomic, so two daemons that start at once cannot both get the lock.
        await link(temporaryPath, path);
        return () => rm(path, { force: true });
      } catch (thrown) {
        if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
      }
      const holder = await readRecord<{ pid: number; startTime: string }>(path, () => undefined);
      if (holder !== null && holder.startTime === (await startTimeOf(holder.pid))) {
        throw new SkepError(
          'FAILED_PRECONDITION',
          `data root ${dataRoot} is in use by another skepd (process ${holder.pid})`,
          { help: 'stop that daemon, or use another --data-root' },
        );
      }
      await rm(path, { force: true });
    }
  } finally {
    await rm(temporaryPath, { force: true });
  }
  throw new SkepError('UNAVAILABLE', `cannot lock data root ${dataRoot}: other processes keep locking it`);
}
