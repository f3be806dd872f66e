import { spawn } from 'node:child_process';
import { type FileHandle, mkdir, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, SkepError } from '../../lib/errors.ts';
import { readPids } from '../../platform/host-facts/port-holders.ts';
import { runProgram, runToEnd } from '../../platform/run-program.ts';
import { askHaproxy } from './runtime-socket.ts';

/** The folders of HAProxy on this node. */
export interface HaproxyPlace {
  /** The configuration, certificates and sockets, which HAProxy reads at each reload. */
  readonly folder: string;
  readonly accessLogPath: string;
  /** The keeper's program, which can write logs. */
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
/** A process of HAProxy that has not ended after this time is killed. */
const END_TIMEOUT_MS = 1_000;

export function masterSocketPath({ folder }: HaproxyPlace): string {
  return join(folder, MASTER_SOCKET);
}

function writerWords({ accessLogPath }: HaproxyPlace): readonly string[] {
  return ['--write-log', accessLogPath, String(LOG_FILE_BYTES), String(LOG_FILES)];
}

function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

async function wordsOf(pid: number): Promise<readonly string[]> {
  const text = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  return text.split('\0').slice(0, -1);
}

/** Finds processes with these arguments, because an earlier daemon may have started them. */
async function findProcesses(words: readonly string[]): Promise<readonly number[]> {
  const found: number[] = [];
  for (const pid of await readPids()) {
    const actualWords = await wordsOf(pid);
    if (words.every((each) => actualWords.includes(each))) found.push(pid);
  }
  return found;
}

/** The master executes itself again at each reload. For a moment, its command line in /proc is empty. */
const EXECUTION_MS = 50;

/** Returns the processes of this node's HAProxy: its master and workers, which have the same arguments. */
export async function findHaproxy(place: HaproxyPlace): Promise<readonly number[]> {
  const found = await findProcesses(haproxyWords(place));
  if (found.length > 0) return found;
  await sleep(EXECUTION_MS);
  return findProcesses(haproxyWords(place));
}

function haproxyWords(place: HaproxyPlace): readonly string[] {
  return ['-S', `${masterSocketPath(place)},mode,600`, '-f', CONFIGURATION_FILE];
}

/** Starts a program in a new session, so that it outlives the daemon. */
async function startDetached(
  program: string,
  words: readonly string[],
  cwd: string,
  stdio: readonly ['ignore' | number, 'ignore' | number, number],
): Promise<void> {
  const child = spawn(program, words, {
    detached: true,
    stdio: [...stdio],
    cwd,
    env: { PATH: '/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin' },
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (cause) =>
      reject(new SkepError('UNAVAILABLE', `cannot start ${program}`, { cause })),
    );
  });
  child.unref();
}

async function closeAll(handles: readonly FileHandle[]): Promise<void> {
  for (const handle of handles) await handle.close();
}

/**
 * Starts HAProxy with the files in its folder. Both ends of the pipe stay open in HAProxy, so it continues without the
 * program that writes the log. Rejects with UNAVAILABLE and the reason when it does not start.
 */
export async function startHaproxy(place: HaproxyPlace): Promise<void> {
  const pipePath = join(place.folder, LOG_PIPE);
  await rm(pipePath, { force: true });
  await runProgram('mkfifo', ['-m', '600', pipePath], { timeoutMs: PROGRAM_TIMEOUT_MS });
  const pipe = await open(pipePath, 'r+');
  const errors = await open(join(place.folder, ERROR_FILE), 'w', 0o600);
  try {
    await startDetached('haproxy', ['-W', ...haproxyWords(place)], place.folder, [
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

/** Starts the program that writes the access log, unless it runs. It ends with HAProxy. */
export async function startLogWriter(place: HaproxyPlace): Promise<void> {
  if ((await findProcesses(writerWords(place))).length > 0) return;
  await mkdir(join(place.accessLogPath, '..'), { recursive: true, mode: 0o750 });
  const input = await open(join(place.folder, LOG_PIPE), 'r');
  const errors = await open(join(place.folder, `log-${ERROR_FILE}`), 'w', 0o600);
  try {
    await startDetached(place.keeperBinaryPath, writerWords(place), '/', [input.fd, 'ignore', errors.fd]);
  } finally {
    await closeAll([input, errors]);
  }
}

async function untilReady(place: HaproxyPlace): Promise<void> {
  for (;;) {
    const answer = await askHaproxy(masterSocketPath(place), 'show proc;quit\n').catch(() => undefined);
    if (answer !== undefined) return;
    if ((await findHaproxy(place)).length === 0) throw await startFailure(place);
    await sleep(POLL_MS);
  }
}

async function startFailure(place: HaproxyPlace): Promise<SkepError> {
  const text = await readFile(join(place.folder, ERROR_FILE), 'utf8').catch(describeError);
  const reason = text.split('\n').find((line) => line.includes('[ALERT]')) ?? text.split('\n')[0] ?? '';
  return new SkepError('UNAVAILABLE', `HAProxy does not start: ${reason.trim()}`);
}

/** Checks the configuration, and returns the first error; empty when there is none. */
export async function checkConfiguration({ folder }: HaproxyPlace): Promise<string> {
  const options = { cwd: folder, timeoutMs: PROGRAM_TIMEOUT_MS };
  const end = await runToEnd('haproxy', ['-c', '-q', '-f', CONFIGURATION_FILE], options);
  return end.code === 0
    ? ''
    : (end.stderr.split('\n').find((line) => line.includes('[ALERT]')) ?? end.stderr);
}

/** Sends a signal; 0 only checks the process. Returns false when it has ended. */
export function signalProcess(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** Ends HAProxy with all its connections, and removes its folder. */
export async function endHaproxy(place: HaproxyPlace): Promise<void> {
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
