import { createReadStream, createWriteStream } from 'node:fs';
import { open, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { readRecord } from '../../../../platform/files.ts';
import { pathsOf } from '../log-files.ts';
import { READ_BYTES, readBytes } from '../log-search.ts';
import type { KeptTask } from './core/retention.ts';

export const TASK_FILE = 'task.json';
const BLOCK_BYTES = 4_096;

export function logPathIn(folder: string, taskId: string): string {
  return join(folder, `${taskId}-json.log`);
}

/** Returns null if the file is missing or damaged. */
export async function readKeptTask(folder: string, taskId: string): Promise<KeptTask | null> {
  const task = await readRecord<KeptTask | null>(join(folder, TASK_FILE), () => undefined);
  return task?.taskId === taskId && typeof task.serviceId === 'string' && Number.isFinite(task.endedAtMs)
    ? task
    : null;
}

/** Replaces a file with its records that begin at `offset` or later. Those who are reading it keep the whole file. */
async function dropStart(path: string, offset: number): Promise<void> {
  const handle = await open(path, 'r');
  const bytes = await readBytes(handle, offset - 1, offset + READ_BYTES).finally(() => handle.close());
  const start = offset + Math.max(0, bytes.indexOf('\n'));
  await pipeline(createReadStream(path, { start }), createWriteStream(`${path}.new`, { mode: 0o600 }));
  await rename(`${path}.new`, path);
}

/** Leaves only the last `maxBytes` of the log in its folder. Returns the space that it takes; 0 for an empty log. */
export async function trimLog(folder: string, taskId: string, maxBytes: number): Promise<number> {
  const paths = await pathsOf(logPathIn(folder, taskId));
  for (const name of await readdir(folder)) {
    const path = join(folder, name);
    if (name !== TASK_FILE && !paths.includes(path)) await rm(path, { recursive: true, force: true });
  }
  let remainingBytes = maxBytes;
  let blocks = 0;
  for (const path of paths) {
    const { size } = await stat(path);
    const keptBytes = Math.min(size, remainingBytes);
    if (keptBytes === 0) await rm(path);
    else if (keptBytes < size) await dropStart(path, size - keptBytes);
    remainingBytes -= keptBytes;
    blocks += Math.ceil(keptBytes / BLOCK_BYTES);
  }
  // The folder and the file of the task take a block each.
  return blocks === 0 ? 0 : (blocks + 2) * BLOCK_BYTES;
}
