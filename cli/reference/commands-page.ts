import type { Command } from 'commander';
import { commandPath } from '../usage.ts';

const INTRODUCTION = `All commands with their arguments and flags, as shown by \`--help\`. This page is generated from the command line by \`npm run docs\`.

- The value of a flag is the next word, or follows \`=\`. Flags without a value also accept \`=true\` and \`=false\`.
- \`<name>\` is required, \`[name]\` is optional; \`...\` accepts several. Flags that add something can be repeated.
- Exit codes: 0 success, 1 error, 2 invalid usage, 130 interrupted with Ctrl-C; \`run\`, \`exec\` and similar commands return the exit code of the container.`;

/** Escapes text for a table cell. */
function cell(text: string): string {
  return text.replaceAll(/[|*<]/g, '\\$&').replaceAll(/\s+/g, ' ');
}

function code(text: string): string {
  return `\`${text}\``;
}

function usageOf(argument: DescribedArgument): string {
  const name = argument.isVariadic ? `${argument.name}...` : argument.name;
  return argument.isRequired ? `<${name}>` : `[${name}]`;
}

/** Returns the anchor that Markdown renderers such as GitHub's create for a heading. */
function anchorOf(heading: string): string {
  return `#${heading
    .toLowerCase()
    .replaceAll(/[^a-z0-9 -]/g, '')
    .replaceAll(' ', '-')}`;
}

function flagTable(flags: readonly DescribedFlag[]): readonly string[] {
  if (flags.length === 0) return [];
  const rows = flags.map(
    ({ flags: names, description }) => `| ${code(names.replaceAll('|', '\\|'))} | ${cell(description)} |`,
  );
  return ['', '| flag | meaning |', '|---|---|', ...rows];
}

function section(command: DescribedCommand): readonly string[] {
  const [path = '', ...others] = command.paths;
  const usage = [
    path,
    ...(command.flags.length === 0 ? [] : ['[options]']),
    ...command.arguments.map(usageOf),
  ];
  const described = command.arguments.filter(({ description }) => description !== '');
  return [
    `### ${path}`,
    '',
    `    ${usage.join(' ')}`,
    '',
    `${cell(command.description)}.${others.length === 0 ? '' : ` Also: ${others.map(code).join(', ')}.`}`,
    ...(described.length === 0 ? [] : ['']),
    ...described.map((argument) => `- ${code(usageOf(argument))}: ${cell(argument.description)}`),
    ...flagTable(command.flags),
    '',
  ];
}

interface Group {
  readonly title: string;
  readonly commands: readonly DescribedCommand[];
}

/** Groups commands by their parent (`skep service …`); top-level commands come last. */
function groupsOf(program: Command): readonly Group[] {
  let remaining = joinSameCommands(describeCommands(program));
  const groups: Group[] = [];
  for (const parent of program.commands.filter(({ commands }) => commands.length > 0)) {
    const isInGroup = ({ paths }: DescribedCommand) =>
      paths.some((path) => path.startsWith(`skep ${parent.name()} `));
    groups.push({ title: parent.description(), commands: remaining.filter(isInGroup) });
    remaining = remaining.filter((command) => !isInGroup(command));
  }
  return [...groups, { title: 'Other commands', commands: remaining }];
}

export function commandsPage(program: Command): string {
  const groups = groupsOf(program);
  const linkTo = ({ paths: [path = ''] }: DescribedCommand) =>
    `[${path.replace('skep ', '')}](${anchorOf(path)})`;
  const list = groups.map(({ title, commands }) => `- ${title}: ${commands.map(linkTo).join(', ')}`);
  const lines = [
    '# Commands',
    '',
    INTRODUCTION,
    '',
    ...list,
    '',
    'Global flags, before the command:',
    ...flagTable(program.options),
    '',
    ...groups.flatMap(({ title, commands }) => [`## ${title}`, '', ...commands.flatMap(section)]),
  ];
  return `${lines.join('\n').trimEnd()}\n`;
}

export interface DescribedArgument {
  readonly name: string;
  readonly isRequired: boolean;
  readonly isVariadic: boolean;
  readonly description: string;
}

export interface DescribedFlag {
  /** The declaration: `-e, --env <KEY=value>`. */
  readonly flags: string;
  readonly description: string;
}

export interface DescribedCommand {
  /** `skep service ls`, then its aliases. */
  readonly paths: readonly string[];
  readonly description: string;
  readonly arguments: readonly DescribedArgument[];
  readonly flags: readonly DescribedFlag[];
}

function describeCommand(command: Command): DescribedCommand {
  const parentPath = command.parent === null ? '' : `${commandPath(command.parent)} `;
  return {
    paths: [command.name(), ...command.aliases()].map((name) => `${parentPath}${name}`),
    description: command.description(),
    arguments: command.registeredArguments.map((argument) => ({
      name: argument.name(),
      isRequired: argument.required,
      isVariadic: argument.variadic,
      description: argument.description,
    })),
    flags: command.options
      .filter((option) => !option.hidden)
      .map(({ flags, description }) => ({ flags, description })),
  };
}

export function describeCommands(command: Command): readonly DescribedCommand[] {
  // Some commands that have subcommands also run by themselves: `skep volume backup VOLUME`.
  const isExecutable = command.commands.length === 0 || command.registeredArguments.length > 0;
  return [...(isExecutable ? [describeCommand(command)] : []), ...command.commands.flatMap(describeCommands)];
}

function wordCount(path: string): number {
  return path.split(' ').length;
}

/**
 * Merges commands that differ only in their path, such as `skep run` and `skep container run`; the shortest path is
 * first.
 */
export function joinSameCommands(commands: readonly DescribedCommand[]): readonly DescribedCommand[] {
  const byContent = new Map<string, DescribedCommand>();
  for (const command of commands) {
    const content = JSON.stringify({ ...command, paths: [] });
    const paths = [...(byContent.get(content)?.paths ?? []), ...command.paths];
    byContent.set(content, {
      ...command,
      paths: paths.toSorted((left, right) => wordCount(left) - wordCount(right)),
    });
  }
  return [...byContent.values()];
}
