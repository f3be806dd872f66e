import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { createDelayedRun } from '../../lib/time/timing.ts';
import { runProgram } from '../../platform/run-program.ts';
import { SEGMENT_NAME } from './disk-log.ts';

const ROOM_BYTES = 32 * 1024 * 1024;
const MAX_DISK_SHARE = 0.01;
/** The unit of `blocks` in stat(2). */
const BLOCK_BYTES = 512;
const CHECK_MS = 10_000;
/** Some file systems can never do it. */
const RETRY_MS = 60_000;

async function reserve(folder: string): Promise<void> {
  const name = (await readdir(folder)).sort().findLast((each) => SEGMENT_NAME.test(each));
  if (name === undefined) return;
  const file = join(folder, name);
  const [{ size, blocks }, disk] = await Promise.all([stat(file), statfs(folder)]);
  const roomBytes = Math.min(ROOM_BYTES, Math.floor(disk.blocks * disk.bsize * MAX_DISK_SHARE));
  if (blocks * BLOCK_BYTES - size >= roomBytes / 2) return;
  const range = ['--offset', String(size), '--length', String(roomBytes)];
  await runProgram('fallocate', ['--keep-size', ...range, '--', file], { timeoutMs: RETRY_MS });
}

/**
 * Keeps blocks allocated behind the end of the log, where no other program can take them. The size of the file stays,
 * so readers see nothing of it. Returns a function that stops this.
 */
export function keepLogRoom(folder: string, clock: Clock, log: Log): () => void {
  const next = createDelayedRun(clock, async () => {
    try {
      await reserve(folder);
      next.in(CHECK_MS);
    } catch (thrown) {
      log('debug', 'Cannot reserve disk space for the log.', { error: describeError(thrown) });
      next.in(RETRY_MS);
    }
  });
  next.in(0);
  return next.close;
}
