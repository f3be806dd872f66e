import type { Problem } from '../../lib/domain/objects.ts';
import { hasCode } from '../../lib/errors.ts';
import type { Context } from '../context.ts';
import type { ListOptions } from './options.ts';

/** Returns the problems that a list marks: none if it has no place for them, or for a daemon of 0.3.0 or earlier. */
export async function listedProblems(
  context: Context,
  { quiet, format = '' }: ListOptions,
): Promise<readonly Problem[]> {
  if (quiet === true || (format.includes('{{') && !/Problem|json/.test(format))) return [];
  try {
    return (await context.control().listProblems({})).problems.map(({ problem }) => problem);
  } catch (thrown) {
    if (hasCode(thrown, 'UNIMPLEMENTED')) return [];
    throw thrown;
  }
}
