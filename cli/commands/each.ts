import { describeError } from '../../lib/errors.ts';
import type { Context } from '../context.ts';
import type { Flags } from '../flag-values.ts';
import { FAILURE_EXIT_CODE, type SkepCommand } from '../usage.ts';

/** Calls `act` for each named object. Reports failures, continues with the others, and sets the exit code. */
export async function forEachReference<Result>(
  context: Context,
  references: readonly string[],
  act: (reference: string) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = [];
  for (const reference of references) {
    try {
      results.push(await act(reference));
    } catch (thrown) {
      if (references.length === 1) throw thrown;
      context.terminal.writeError(`Error: ${describeError(thrown)}\n`);
      context.exitWith(FAILURE_EXIT_CODE);
    }
  }
  return results;
}

/** Sets the action of a command: calls `act` for each argument, and prints the argument on success. */
export function actOnEach(
  command: SkepCommand,
  context: Context,
  act: (reference: string, flags: Flags) => Promise<unknown>,
): void {
  command.action(async (references: string[], flags: Flags) => {
    await forEachReference(context, references, async (reference) => {
      await act(reference, flags);
      context.terminal.writeOut(`${reference}\n`);
    });
  });
}

/**
 * Resolves the arguments of a list command to IDs, and reports objects that do not exist. A single argument is returned
 * unchanged, because the list request itself fails if that object does not exist.
 */
export async function idsOfKnown(
  context: Context,
  references: readonly string[],
  find: (reference: string) => Promise<{ readonly id: string }>,
): Promise<readonly string[]> {
  if (references.length <= 1) return references;
  return (await forEachReference(context, references, find)).map(({ id }) => id);
}
