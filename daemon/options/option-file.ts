import { readFile } from 'node:fs/promises';

import { describeError, SkepError } from '../../lib/errors.ts';

/** Reads the file that an option names. Throws FAILED_PRECONDITION with the name of the option and `help`. */
export async function readOptionFile(option: string, path: string, help: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (cause) {
    const message = `cannot read the file of ${option}: ${describeError(cause)}`;
    throw new SkepError('FAILED_PRECONDITION', message, { help, cause });
  }
}
