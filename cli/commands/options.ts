import { Option } from 'commander';
import { parseMoment } from '../../lib/time/moment.ts';
import type { FlagText } from '../specification/flag.ts';
import { type SkepCommand, UsageError } from '../usage.ts';

function appendValue(value: string, previous: readonly string[] | undefined): readonly string[] {
  return [...(previous ?? []), value];
}

/** Adds a flag that can be repeated. Its values are collected in a list. */
export function addListOption(command: SkepCommand, flags: string, description: string): void {
  command.addOption(new Option(flags, description).argParser(appendValue));
}

/** Adds a flag that can be on, off or absent, shown as `--autolock [true|false]`. */
export function addSwitchOption(command: SkepCommand, flag: string, description: string): void {
  command.option(`${flag} [true|false]`, description);
}

/** Adds a flag that is on unless `--flag=false` is given. Callers must treat its default, undefined, as on. */
export function addDefaultOnOption(command: SkepCommand, flags: string, description: string): void {
  const option = new Option(flags, description);
  command.addOption(option);
  command.addOption(new Option(`--no-${option.name()}`).hideHelp().default(undefined));
}

export function addFlags(command: SkepCommand, texts: readonly FlagText[]): void {
  for (const { declaration, help, kind } of texts) {
    const option = new Option(kind === 'onOff' ? `${declaration} [true|false]` : declaration, help);
    if (kind === 'repeated') option.argParser(appendValue);
    if (help === '') option.hideHelp();
    // Commander makes `--flag` true by default when only `--no-flag` is declared, so both are declared.
    if (option.negate) command.addOption(new Option(`--${option.name().slice('no-'.length)}`).hideHelp());
    command.addOption(option);
  }
}

/** Adds a hidden flag that throws UsageError with `message` when it is used, with or without a value. */
export function addRefusedOption(command: SkepCommand, name: string, message: string, help = ''): void {
  const refuse = () => {
    throw new UsageError(message, help);
  };
  command.addOption(new Option(`--${name} [value]`).hideHelp().argParser(refuse));
  command.on(`option:${name}`, refuse);
}

/** Adds Docker's flags that Skep does not support, for a clear error. */
export function addUnsupportedOptions(command: SkepCommand, names: readonly string[]): void {
  for (const name of names) addRefusedOption(command, name, `--${name} is not supported by Skep`);
}

export function addRefusedOptions(command: SkepCommand, reasons: Readonly<Record<string, string>>): void {
  for (const [name, reason] of Object.entries(reasons))
    addRefusedOption(command, name, `--${name} is not supported: ${reason}`);
}

/** Rejects `--gpus` for services. As in Docker, the flag works only for single containers. */
export function addGpusOption(command: SkepCommand): void {
  addRefusedOption(
    command,
    'gpus',
    '--gpus works only with single containers: several tasks could get the same GPU',
    'share GPUs with --device nvidia.com/gpu=all; or assign each to one task with skepd --node-generic-resource and --generic-device, and reserve it with --generic-resource GPU=1',
  );
}

export interface ListOptions {
  readonly filter?: readonly string[];
  readonly format?: string;
  readonly quiet?: boolean;
}

/** Adds the flags of commands that list objects: `--filter`, `--format` and `--quiet`. */
export function addListOptions(command: SkepCommand): SkepCommand {
  addListOption(command, '-f, --filter <key=value>', 'Filter output based on conditions provided');
  command.option(
    '--format <template>',
    'Format output as table, json, or with a Go template such as {{.ID}}',
  );
  command.option('-q, --quiet', 'Only display IDs');
  return command;
}

export function addListCommand(
  parent: SkepCommand,
  description: string,
  list: (options: ListOptions) => void | Promise<void>,
): void {
  addListOptions(parent.command('ls').alias('list').description(description)).action(list);
}

export interface InspectOptions {
  readonly format?: string;
  readonly pretty?: boolean;
}

export function addInspectOptions(command: SkepCommand): SkepCommand {
  command.option(
    '-f, --format <template>',
    'Format output as json, or with a Go template such as {{.Spec.Name}}',
  );
  return command;
}

export interface LogFlags {
  readonly follow?: boolean;
  readonly tail: string;
  readonly since?: string;
  readonly until?: string;
  readonly timestamps?: boolean;
}

/** Parses `--since` or `--until`: an ISO 8601 time, seconds since the epoch, or an age. */
export function parseSince(text: string, nowMs: number, flag = '--since'): number {
  const timeMs = parseMoment(text, nowMs);
  if (timeMs === undefined) {
    throw new UsageError(
      `invalid value "${text}" for ${flag}`,
      'use an age such as 10m, or a timestamp such as 2026-08-01T12:00:00Z',
    );
  }
  return timeMs;
}

/** Parses `--tail`. Returns the number of lines, or -1 for `all` and, as in Docker, for negative numbers. */
export function parseTail(text: string): number {
  if (text === 'all' || /^-[1-9]\d*$/.test(text)) return -1;
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new UsageError(`invalid value "${text}" for --tail`, 'use a number of lines, or all');
}

/** Converts the flags to the options of a log request. Throws UsageError. */
export function logOptions({ follow, tail, since, until }: LogFlags, nowMs: number) {
  return {
    follow: follow === true,
    tail: parseTail(tail),
    ...(since === undefined ? {} : { sinceMs: parseSince(since, nowMs) }),
    ...(until === undefined ? {} : { untilMs: parseSince(until, nowMs, '--until') }),
  };
}

/** Adds the flags of {@link LogFlags}. `help` has the descriptions of `--tail` and `--until`. */
export function addLogOptions(
  command: SkepCommand,
  help: { readonly tail: string; readonly until: string },
): void {
  command
    .option('-f, --follow', 'Follow log output')
    .option('-n, --tail <lines>', help.tail, 'all')
    .option('--since <time>', 'Show logs since a timestamp or relative time')
    .option('--until <time>', help.until)
    .option('-t, --timestamps', 'Show timestamps');
}
