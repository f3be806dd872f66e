import { appendFileSync, readFileSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { describeError, failedPrecondition, invalidArgument } from '../lib/errors.ts';
import { processesOf, setFrozen } from './control-groups.ts';
import {
  flag,
  type OptionDefinition,
  type ReadOptions,
  readOptions,
  readSignal,
  text,
  textOption,
} from './core/command-line.ts';
import { checkId, describeState } from './core/container-record.ts';
import { unsupported } from './core/json-reader.ts';
import type { Command } from './create-commands.ts';
import { deleteContainer, type Runtime, signalContainer, startContainer } from './lifecycle.ts';
import { listRecords, readRecord, statusOf } from './state-folder.ts';

/** skep-runtime: runs containers of OCI bundles, with the command line of runc. */

const SIGTERM = 15;

function print(line: string): void {
  writeSync(1, `${line}\n`);
}

async function stateCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const record = await readRecord(runtime.root, checkId(options.rest[0]));
  print(JSON.stringify(describeState(record, await statusOf(runtime.root, record)), null, 2));
  return 0;
}

async function killCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const [id, name] = options.rest;
  const signal = name === undefined ? SIGTERM : readSignal(name, constants.signals);
  await signalContainer(runtime, id, signal, options.flags.has('all'));
  return 0;
}

async function psCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const [id, ...columns] = options.rest;
  const pids = await processesOf((await readRecord(runtime.root, checkId(id))).groupFolders);
  if (textOption(options, 'format') === 'json') {
    print(JSON.stringify(pids));
    return 0;
  }
  const { execFile } = await import('node:child_process');
  const { promisify } = await import('node:util');
  const { stdout } = await promisify(execFile)('ps', columns.length === 0 ? ['-ef'] : columns);
  const [header = '', ...lines] = stdout.trimEnd().split('\n');
  const pidColumn = header.trim().split(/\s+/).indexOf('PID');
  const isInContainer = (line: string): boolean => pids.includes(Number(line.trim().split(/\s+/)[pidColumn]));
  for (const line of [header, ...lines.filter(isInContainer)]) print(line);
  return 0;
}

async function listCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const records = await listRecords(runtime.root);
  const states = await Promise.all(
    records.map(async (record) => describeState(record, await statusOf(runtime.root, record))),
  );
  if (options.flags.has('quiet')) for (const { id } of records) print(id);
  else if (textOption(options, 'format') === 'json') print(JSON.stringify(states));
  else {
    const rows = states.map((state) => Object.values(state));
    print('ID\tPID\tSTATUS\tBUNDLE\tCREATED');
    for (const [, id, status, pid, bundle, , created] of rows)
      print([id, pid, status, bundle, created].join('\t'));
  }
  return 0;
}

async function freeze(runtime: Runtime, options: ReadOptions, frozen: boolean): Promise<number> {
  const record = await readRecord(runtime.root, checkId(options.rest[0]));
  const status = await statusOf(runtime.root, record);
  if (status === 'stopped' || (frozen && status === 'paused') || (!frozen && status !== 'paused'))
    throw failedPrecondition(`cannot ${frozen ? 'pause' : 'resume'} a container that is ${status}`);
  await setFrozen(record.groupFolders, frozen);
  return 0;
}

const STATE_COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  [
    'start',
    { definitions: [], run: (runtime, options) => startContainer(runtime, options.rest[0]).then(() => 0) },
  ],
  ['state', { definitions: [], run: stateCommand }],
  ['kill', { definitions: [flag('all', 'a')], run: killCommand }],
  [
    'delete',
    {
      definitions: [flag('force', 'f')],
      run: (runtime, options) =>
        deleteContainer(runtime, options.rest[0], options.flags.has('force')).then(() => 0),
    },
  ],
  ['ps', { definitions: [text('format', 'f')], run: psCommand }],
  ['list', { definitions: [text('format', 'f'), flag('quiet', 'q')], run: listCommand }],
  ['pause', { definitions: [], run: (runtime, options) => freeze(runtime, options, true) }],
  ['resume', { definitions: [], run: (runtime, options) => freeze(runtime, options, false) }],
]);

const PROJECT_ROOT = join(import.meta.dirname, '..', '..');
/** The newest supported runtime-spec. */
const SPEC_VERSION = '1.1.0';
/** Skep writes cgroup files directly, which systemd forbids in its tree ("Control Group APIs and Delegation"). */
const CGROUPFS_HELP =
  'the systemd cgroup driver is not supported; start Docker Engine with --exec-opt native.cgroupdriver=cgroupfs';
const DEFAULT_ROOT = '/run/skep-runtime';
/** runc's exit code when a program cannot run inside a container. */
const EXEC_FAILED = 255;

const GLOBAL_OPTIONS: readonly OptionDefinition[] = [
  text('root'),
  text('log'),
  text('log-format'),
  text('rootless'),
  flag('debug'),
  flag('systemd-cgroup'),
  flag('version', 'v'),
  flag('help', 'h'),
];

function versionText(): string {
  const content: { version?: string } = JSON.parse(readFileSync(join(PROJECT_ROOT, 'package.json'), 'utf8'));
  return `skep-runtime version ${content.version ?? 'unknown'}\nspec: ${SPEC_VERSION}\n`;
}

function usageText(): string {
  const globals = '[--root FOLDER] [--log FILE] [--log-format text|json]';
  return `usage: skep-runtime ${globals} COMMAND [options] CONTAINER-ID …\ncommands: create start state kill delete run exec ps list pause resume update features\n`;
}

/** Reports a problem on standard error and in the log file, where containerd's shim reads it. */
function report(globals: ReadOptions | null, level: 'error' | 'warning', message: string): void {
  writeSync(2, `${level === 'error' ? '' : `${level}: `}${message}\n`);
  const log = globals === null ? undefined : textOption(globals, 'log');
  if (globals === null || log === undefined || log === '') return;
  const time = new Date().toISOString();
  const isJson = textOption(globals, 'log-format') === 'json';
  const line = isJson
    ? JSON.stringify({ level, msg: message, time })
    : `time="${time}" level=${level} msg=${JSON.stringify(message)}`;
  try {
    appendFileSync(log, `${line}\n`);
  } catch {
    // The error itself was reported; ignore a failure of the log.
  }
}

async function runCommandLine(globals: ReadOptions): Promise<number> {
  const [name, ...args] = globals.rest;
  if (globals.flags.has('version')) {
    writeSync(1, versionText());
    return 0;
  }
  if (globals.flags.has('help') || name === undefined || name === 'help') {
    writeSync(1, usageText());
    return 0;
  }
  if (globals.flags.has('systemd-cgroup')) throw unsupported('--systemd-cgroup', CGROUPFS_HELP);
  // The other commands are imported lazily, because loading modules takes most of the startup time.
  const command =
    STATE_COMMANDS.get(name) ?? (await import('./create-commands.ts')).CREATE_COMMANDS.get(name);
  if (command === undefined) throw invalidArgument(`unknown command ${name}`);
  const openFiles = process.env.SKEP_OPEN_FILES ?? '';
  const runtime = {
    root: textOption(globals, 'root') ?? DEFAULT_ROOT,
    keeperPath: join(PROJECT_ROOT, 'build', 'skep-keeper'),
    warn: (message: string) => report(globals, 'warning', message),
    openFiles: /^\d{1,9}$/.test(openFiles) ? Number(openFiles) : null,
  };
  return await command.run(runtime, readOptions(args, command.definitions));
}

let globals: ReadOptions | null = null;
try {
  globals = readOptions(process.argv.slice(2), GLOBAL_OPTIONS);
  process.exit(await runCommandLine(globals));
} catch (error) {
  report(globals, 'error', describeError(error));
  process.exit(globals?.rest[0] === 'exec' ? EXEC_FAILED : 1);
}
