import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { ifWritable, readRecord } from '../../platform/files.ts';
import { lockFolder } from '../../platform/folder-lock.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';

const OWNER_FILE = 'skepd.lock';

/** Returns a process's start time in clock ticks since boot (proc(5), field 22 of stat); null when it has ended. */
async function startTimeOf(pid: number): Promise<string | null> {
  const stat = await textOrNull(`/proc/${pid}/stat`);
  if (stat === null) return null;
  // The command in field 2 may contain spaces; count the fields after its closing parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // A zombie has ended, but its parent has not read the exit code yet.
  return fields[0] === 'Z' ? null : (fields[19] ?? null);
}

async function livingOwner(dataRoot: string): Promise<number | undefined> {
  const owner = await readRecord<{ pid: number; startTime: string }>(
    join(dataRoot, OWNER_FILE),
    () => undefined,
  );
  return owner !== null && owner.startTime === (await startTimeOf(owner.pid)) ? owner.pid : undefined;
}

/** Names this process in the locked data root, if its disk allows that. Up to 0.4.0, that file was the lock. */
export async function recordOwner(dataRoot: string): Promise<void> {
  if ((await livingOwner(dataRoot)) === process.pid) return;
  const owner = { pid: process.pid, startTime: await startTimeOf(process.pid) };
  await ifWritable(writeFile(join(dataRoot, OWNER_FILE), JSON.stringify(owner)));
}

/** Throws FAILED_PRECONDITION if another daemon uses the data root. */
export async function lockDataRoot(dataRoot: string): Promise<() => Promise<void>> {
  await mkdir(dataRoot, { recursive: true, mode: 0o700 });
  const lock = await lockFolder(dataRoot);
  const pid = await livingOwner(dataRoot);
  if (lock === null || pid !== undefined) {
    await lock?.close();
    throw new SkepError(
      'FAILED_PRECONDITION',
      `data root ${dataRoot} is in use by another skepd${pid === undefined ? '' : ` (process ${pid})`}`,
      { help: 'stop that daemon, or use another --data-root' },
    );
  }
  await recordOwner(dataRoot);
  return () => ifWritable(rm(join(dataRoot, OWNER_FILE), { force: true })).finally(() => lock.close());
}
