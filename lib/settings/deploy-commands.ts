import type { DeployCommand, DeployCommands, ServiceSpec } from '../domain/objects.ts';
import { inside, type Lens, lensesOf, readCommand, withoutEmpty } from '../specification/field.ts';
import { shellOperatorWarning } from '../specification/shell-operators.ts';
import { formatCommand } from '../text/shell-script.ts';
import { duration, type Kind } from './kinds.ts';
import { type Setting, settingsOf, shown } from './setting.ts';

const commands = withoutEmpty(
  lensesOf<ServiceSpec>()('deployCommands'),
  ({ before, after }: DeployCommands) => before === undefined && after === undefined,
);

interface Words {
  readonly help: string;
  readonly example: string;
  readonly label: string;
}

function commandSettings(side: 'before' | 'after', { help, example, label }: Words): readonly Setting[] {
  const lens = inside(commands, lensesOf<DeployCommands>()(side), {});
  const inCommand = <Value>(inner: Lens<DeployCommand, Value>) => inside(lens, inner, { command: [] });
  const command = settingsOf<DeployCommand>(`deployCommands.${side}`, inCommand);
  const kind: Kind<readonly string[]> = {
    read: (text, refuse, { warn }) => {
      const words = readCommand(text, refuse);
      const warning = shellOperatorWarning(words);
      if (warning !== undefined) warn?.(`${side}-deploy: ${warning}`);
      return words;
    },
    format: formatCommand,
    yaml: 'command',
  };
  return [
    command.value('command', {
      kind,
      title: `Command ${side} a deploy`,
      flag: `--${side}-deploy <command>`,
      help,
      key: `x-${side}-deploy.command`,
      form: { example, none: 'none' },
      pretty: { block: 'Deploy commands', label },
      set: (spec, words = []) =>
        words.length === 0 || (words.length === 1 && words[0] === 'none')
          ? lens.put(spec, undefined)
          : inCommand(lensesOf<DeployCommand>()('command')).put(spec, words),
    }),
    command.value('timeoutMs', {
      kind: duration,
      unset: 0,
      title: `Timeout of the command ${side}`,
      flag: `--${side}-deploy-timeout <duration>`,
      help: `Maximum time for the command ${side} a deploy (default 5m)`,
      key: `x-${side}-deploy.timeout`,
      form: { example: '5m', none: '0' },
    }),
  ];
}

export const DEPLOY_COMMANDS: readonly Setting[] = [
  shown('deployCommands', { title: 'Deploy commands', since: 7, feature: 'commands for deploys' }),
  ...commandSettings('before', {
    help: 'Command to run once before the tasks get a new version, such as migrations (none = no command)',
    example: './migrate',
    label: 'Before',
  }),
  ...commandSettings('after', {
    help: 'Command to run once when all tasks have a new version (none = no command)',
    example: './announce',
    label: 'After',
  }),
];
