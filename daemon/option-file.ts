import { readFile } from 'node:fs/promises';

import { describeError, SkepError } from '../lib/errors.ts';

/** Throws FAILED_PRECONDITION with the option and `help`. */
export async function readOptionFile(option: string, path: string, help: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (cause) {
    const what = `cannot read the file of ${option}: ${describeError(cause)}`;
    throw new SkepError('FAILED_PRECONDITION', what, { help, cause });
  }
}
