import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type FileHandle, open, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError, SkepError, tryOr } from '../../../lib/errors.ts';
import { readPids } from '../../../platform/host-facts/port-holders.ts';
import { runProgram, runUntilExit } from '../../../platform/run-program.ts';
import { askHaproxy } from './runtime-socket.ts';

export interface HaproxyPaths {
  /** The configuration, certificates and sockets, which HAProxy reads at each reload. */
  readonly folder: string;
  readonly accessLogPath: string;
  /** The keeper binary, which also serves as the writer of the access log. */
  readonly keeperBinaryPath: string;
}

export const CONFIGURATION_FILE = 'haproxy.cfg';
const MASTER_SOCKET = 'master.sock';
const ERROR_FILE = 'errors.txt';
const LOG_PIPE = 'access.pipe';
/** The same limits as for container logs. */
const LOG_FILE_BYTES = 100 * 1024 * 1024;
const LOG_FILES = 5;
const PROGRAM_TIMEOUT_MS = 30_000;
const POLL_MS = 10;
const START_TIMEOUT_MS = 120_000;
/** The master does not close the connection if the worker ends before it answers. */
const STARTING_ANSWER_TIMEOUT_MS = 1_000;
/** A process of HAProxy that has not ended after this time is killed. */
const END_TIMEOUT_MS = 1_000;

export function masterSocketPath({ folder }: HaproxyPaths): string {
  return join(folder, MASTER_SOCKET);
}

/** Returns the file that has the latest records of the access log while its disk fails. */
export function spareLogPath({ folder }: HaproxyPaths): string {
  return join(folder, 'spare-access.log');
}

async function commandLineOf(pid: number): Promise<readonly string[]> {
  const text = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  return text.split('\0').slice(0, -1);
}

/** Returns the PIDs of all processes with these arguments, including those that an earlier daemon started. */
async function findProcesses(args: readonly string[]): Promise<readonly number[]> {
  const found: number[] = [];
  for (const pid of await readPids()) {
    const actualArgs = await commandLineOf(pid);
    if (args.every((arg) => actualArgs.includes(arg))) found.push(pid);
  }
  return found;
}

/** How long to wait before searching again. On reload the master re-execs, and its /proc cmdline is briefly empty. */
const REEXEC_DELAY_MS = 50;

/** Returns the processes of this node's HAProxy: its master and workers, which have the same arguments. */
export async function findHaproxy(place: HaproxyPaths): Promise<readonly number[]> {
  const found = await findProcesses(haproxyArgs(place));
  if (found.length > 0) return found;
  await sleep(REEXEC_DELAY_MS);
  return findProcesses(haproxyArgs(place));
}

function haproxyArgs(place: HaproxyPaths): readonly string[] {
  return ['-S', `${masterSocketPath(place)},mode,600`, '-f', CONFIGURATION_FILE];
}

/** Starts a program in a new session, so that it outlives the daemon. */
async function startDetached(
  program: string,
  args: readonly string[],
  cwd: string,
  stdio: readonly ['ignore' | number, 'ignore' | number, number],
): Promise<void> {
  const child = spawn(program, args, {
    detached: true,
    stdio: [...stdio],
    cwd,
    env: { PATH: '/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin' },
  });
  await once(child, 'spawn').catch((cause: unknown) => {
    throw new SkepError('UNAVAILABLE', `cannot start ${program}`, { cause });
  });
  child.unref();
}

async function closeAll(handles: readonly FileHandle[]): Promise<void> {
  for (const handle of handles) await handle.close();
}

/**
 * Starts HAProxy with the files in its folder. HAProxy holds both ends of the log pipe, so it keeps running if the log
 * writer exits. Rejects with UNAVAILABLE and the reason if HAProxy does not start.
 */
export async function startHaproxy(place: HaproxyPaths): Promise<void> {
  const pipePath = join(place.folder, LOG_PIPE);
  await rm(pipePath, { force: true });
  await runProgram('mkfifo', ['-m', '600', pipePath], { timeoutMs: PROGRAM_TIMEOUT_MS });
  const pipe = await open(pipePath, 'r+');
  await clearErrors(place);
  const errors = await open(join(place.folder, ERROR_FILE), 'a', 0o600);
  try {
    await startDetached('haproxy', ['-W', ...haproxyArgs(place)], place.folder, [
      'ignore',
      pipe.fd,
      errors.fd,
    ]);
    await startLogWriter(place);
  } finally {
    await closeAll([pipe, errors]);
  }
  await untilReady(place);
}

/** Empties HAProxy's standard error, which gets a line for each change of a server. */
export function clearErrors({ folder }: HaproxyPaths): Promise<void> {
  return writeFile(join(folder, ERROR_FILE), '', { mode: 0o600 });
}

/** The writer of an earlier HAProxy may still wait for its disk, but reads another pipe. */
async function findReaders(pipePath: string, args: readonly string[]): Promise<readonly number[]> {
  const { dev, ino } = await stat(pipePath);
  const found: number[] = [];
  for (const pid of await findProcesses(args)) {
    const input = await stat(`/proc/${pid}/fd/0`).catch(() => undefined);
    if (input?.dev === dev && input.ino === ino) found.push(pid);
  }
  return found;
}

/** Starts the access log writer unless it is already running. The writer exits when HAProxy does. */
export async function startLogWriter(place: HaproxyPaths): Promise<void> {
  const withoutSpare = ['--write-log', place.accessLogPath, String(LOG_FILE_BYTES), String(LOG_FILES)];
  const args = [...withoutSpare, spareLogPath(place)];
  const writers = await findReaders(join(place.folder, LOG_PIPE), withoutSpare);
  for (const pid of writers) if ((await commandLineOf(pid)).includes(spareLogPath(place))) return;
  // The writer of 0.4.0 has no spare file. The pipe keeps the records meanwhile.
  for (const pid of writers) signalProcess(pid, 'SIGTERM');
  const input = await open(join(place.folder, LOG_PIPE), 'r');
  const errors = await open(join(place.folder, `log-${ERROR_FILE}`), 'w', 0o600);
  try {
    await startDetached(place.keeperBinaryPath, args, '/', [input.fd, 'ignore', errors.fd]);
  } finally {
    await closeAll([input, errors]);
  }
}

/** Asks the worker, because the master of HAProxy 3.2 answers before the configuration is read and the ports are open. */
async function untilReady(place: HaproxyPaths): Promise<void> {
  const untilMs = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < untilMs) {
    const asking = askHaproxy(masterSocketPath(place), '@1 show info;quit\n', STARTING_ANSWER_TIMEOUT_MS);
    if (/^Pid: /m.test(await asking.catch(() => ''))) return;
    if ((await findHaproxy(place)).length === 0) throw await startFailure(place);
    await sleep(POLL_MS);
  }
  throw new SkepError('UNAVAILABLE', 'HAProxy has started, but its worker does not answer');
}

async function startFailure(place: HaproxyPaths): Promise<SkepError> {
  const text = await readFile(join(place.folder, ERROR_FILE), 'utf8').catch(describeError);
  const reason = text.split('\n').find((line) => line.includes('[ALERT]')) ?? text.split('\n')[0] ?? '';
  return new SkepError('UNAVAILABLE', `HAProxy failed to start: ${reason.trim()}`);
}

/** Checks the configuration, and returns the first error; empty when there is none. */
export async function checkConfiguration({ folder }: HaproxyPaths): Promise<string> {
  const options = { cwd: folder, timeoutMs: PROGRAM_TIMEOUT_MS };
  const end = await runUntilExit('haproxy', ['-c', '-f', CONFIGURATION_FILE], options);
  if (end.code === 0) return '';
  // A check that was killed says nothing about the configuration.
  if (end.signal !== null)
    throw new SkepError('UNAVAILABLE', 'HAProxy did not finish checking its configuration');
  return end.stderr.split('\n').find((line) => line.includes('[ALERT]')) ?? `exit code ${end.code}`;
}

/** Sends a signal; 0 only checks the process. Returns false when it has ended. */
export function signalProcess(pid: number, signal: NodeJS.Signals | 0): boolean {
  return tryOr(() => process.kill(pid, signal), false);
}

/** Ends HAProxy with all its connections, and removes its folder. */
export async function stopHaproxy(place: HaproxyPaths): Promise<void> {
  let pids = await findHaproxy(place);
  for (let signal: NodeJS.Signals = 'SIGTERM'; pids.length > 0; signal = 'SIGKILL') {
    for (const pid of pids) signalProcess(pid, signal);
    const untilMs = performance.now() + END_TIMEOUT_MS;
    while (pids.length > 0 && performance.now() < untilMs) {
      await sleep(POLL_MS);
      pids = await findHaproxy(place);
    }
  }
  await rm(place.folder, { recursive: true, force: true });
}
