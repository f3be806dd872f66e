import type { Command } from 'commander';

/** The possible values of flags, by command. Those of `service` apply to all its subcommands. */
export const FLAG_WORDS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  service: {
    '--mode': 'replicated|global|replicated-job|global-job',
    '--restart-condition': 'none|on-failure|any',
    '--update-failure-action': 'pause|continue|rollback',
    '--rollback-failure-action': 'pause|continue',
    '--update-order': 'stop-first|start-first',
    '--rollback-order': 'stop-first|start-first',
    '--rebalance': 'auto|off',
    '--placement-strategy': 'spread|binpack',
    '--endpoint-mode': 'vip|dnsrr',
    '--health-on-unhealthy': 'restart|drop',
    '--image-policy': 'pinned|track|always',
    '--overlap': 'skip|replace|allow',
  },
  node: { '--availability': 'active|pause|drain', '--role': 'worker|manager' },
  'swarm init': { '--availability': 'active|pause|drain' },
  'swarm join': { '--availability': 'active|pause|drain' },
  'stack deploy': { '--resolve-image': 'always|changed|never' },
  'dashboard user add': { '--role': 'viewer|operator' },
  top: { '--sort': 'cpu|memory' },
};

/** Returns the possible values of a flag, separated by `|`; undefined when any text is possible. */
function wordsOf(path: string, flag: string): string | undefined {
  const owner = Object.keys(FLAG_WORDS).find((command) => path === command || path.startsWith(`${command} `));
  return owner === undefined ? undefined : FLAG_WORDS[owner]?.[flag];
}

/**
 * Returns the table for shell completion (packaging/completion). Each row has the columns COMMAND, KIND, WORD, VALUE and
 * DESCRIPTION, separated by tabs. COMMAND is empty for `skep` itself. KIND is one of:
 *
 * - `command`: WORD is a subcommand of COMMAND.
 * - `flag`: WORD is a flag of COMMAND. VALUE is empty for a flag without a value, else its choices (`a|b`) or its name.
 * - `argument`: VALUE is the name of the next argument of COMMAND. WORD is `...` if the argument can be repeated.
 */
export function completionTable(program: Command): string {
  return `${rowsOf(program, '')
    .map((row) => row.map((cell) => cell.replaceAll(/\s+/g, ' ')).join('\t'))
    .join('\n')}\n`;
}

type Row = readonly [command: string, kind: string, word: string, value: string, description: string];

function rowsOf(command: Command, path: string): readonly Row[] {
  const flags = command.options
    .filter((option) => !option.hidden)
    .flatMap((option): readonly Row[] => {
      const value = wordsOf(path, option.long ?? '') ?? /<(.+)>$/.exec(option.flags)?.[1] ?? '';
      return [option.long, option.short]
        .filter((name) => name !== undefined)
        .map((name) => [path, 'flag', name, value, option.description]);
    });
  const operands = command.registeredArguments.map(
    (argument): Row => [path, 'argument', argument.variadic ? '...' : '', argument.name(), ''],
  );
  const subcommandRows = command.commands.flatMap((child) =>
    [child.name(), ...child.aliases()].flatMap((name) => [
      [path, 'command', name, '', child.description()] as const,
      ...rowsOf(child, path === '' ? name : `${path} ${name}`),
    ]),
  );
  return [...flags, ...operands, ...subcommandRows];
}
