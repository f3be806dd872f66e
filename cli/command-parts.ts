import type { Context } from './context.ts';
import type { SkepCommand } from './usage.ts';

/** Adds subcommands to `parent`. `words` is the rest of the command line; subcommands not in it may be omitted. */
export type AddCommands = (
  parent: SkepCommand,
  context: Context,
  words: readonly string[],
) => void | Promise<void>;

/** A module that is loaded on demand, with the names of the commands that it adds. */
export interface CommandPart {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
}

/**
 * Adds the subcommand that `words` names. Loading all modules takes longer than most commands, so only the module of
 * that subcommand is loaded. Help and unknown subcommands load all modules.
 */
export async function addCalledCommands(
  parts: readonly CommandPart[],
  parent: SkepCommand,
  context: Context,
  words: readonly string[],
): Promise<void> {
  const [name, ...rest] = words;
  const called = parts.filter(({ names }) => name !== undefined && names.includes(name));
  for (const { load } of called.length > 0 ? called : parts) {
    await (await load())(parent, context, called.length > 0 ? rest : []);
  }
}
