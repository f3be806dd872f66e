import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tryOr } from '../../lib/errors.ts';

/** Returns the text of a file; null when it is missing or unreadable. */
export async function textOrNull(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch(() => null);
}

/** The same for a setting or counter of the kernel. It waits for no disk, and a thread would cost more than the read. */
export function kernelText(path: `/proc/${'sys' | 'net'}/${string}`): string | null {
  return tryOr(() => readFileSync(path, 'utf8'), null);
}
