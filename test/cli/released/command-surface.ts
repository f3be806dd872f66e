import type { Command } from 'commander';

/** The arguments and flags that a command accepts. */
export interface CommandSurface {
  /** The number of arguments without their names: `one maybe...` for `<image> [command...]`. */
  readonly arguments: string;
  /** Separated by spaces: `-e --env=` requires a value, `--privileged=?` accepts one, and `--rm` has none. */
  readonly flags: string;
}

function surfaceOf(command: Command): CommandSurface {
  return {
    arguments: command.registeredArguments
      .map(({ required, variadic }) => `${required ? 'one' : 'maybe'}${variadic ? '...' : ''}`)
      .join(' '),
    flags: command.options
      .flatMap(({ short, long, required, optional }) => {
        const value = required ? '=' : optional ? '=?' : '';
        return [short, long].flatMap((name) => (name === undefined ? [] : [`${name}${value}`]));
      })
      .join(' '),
  };
}

/** Returns the surface of each command and alias, by its full name. */
export function commandSurfaces(command: Command, path = 'skep'): ReadonlyMap<string, CommandSurface> {
  const below = command.commands.flatMap((child) =>
    [child.name(), ...child.aliases()].flatMap((name) => [...commandSurfaces(child, `${path} ${name}`)]),
  );
  return new Map([[path, surfaceOf(command)], ...below]);
}
