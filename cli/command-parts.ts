import type { Context } from './context.ts';
import type { SkepCommand } from './usage.ts';

/** `words` is the command line after the parent; commands that it does not call can be omitted. */
export type AddCommands = (
  parent: SkepCommand,
  context: Context,
  words: readonly string[],
) => void | Promise<void>;

export interface CommandPart {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
}

/**
 * Adds the commands that `words` may call. Loading all takes longer than most calls, so only the named part is loaded;
 * help and unknown commands load everything.
 */
export async function addCalledCommands(
  parts: readonly CommandPart[],
  parent: SkepCommand,
  context: Context,
  words: readonly string[],
): Promise<void> {
  const [name, ...others] = words;
  const called = parts.filter(({ names }) => name !== undefined && names.includes(name));
  for (const { load } of called.length > 0 ? called : parts) {
    await (await load())(parent, context, called.length > 0 ? others : []);
  }
}
