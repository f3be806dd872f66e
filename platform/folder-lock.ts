import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type FileHandle, open } from 'node:fs/promises';
import { SkepError } from '../lib/errors.ts';

const CONFLICT_EXIT_CODE = 1;

/**
 * Locks a folder without a write, until the handle is closed or this process ends. Returns null if it is locked already.
 * Node.js lacks flock(2), but the lock belongs to the open folder, so a child process can take it.
 */
export async function lockFolder(folder: string): Promise<FileHandle | null> {
  const handle = await open(folder, 'r');
  const child = spawn('flock', ['-n', '3'], { stdio: ['ignore', 'ignore', 'inherit', handle.fd] });
  const [code] = await once(child, 'exit').catch(() => []);
  if (code === 0) return handle;
  await handle.close();
  if (code === CONFLICT_EXIT_CODE) return null;
  throw new SkepError('UNAVAILABLE', `cannot lock ${folder}: the program flock has failed`, {
    help: 'check that util-linux is installed',
  });
}
