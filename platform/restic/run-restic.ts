import { type ChildProcess, spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import type { Readable, Writable } from 'node:stream';
import {
  problemOf,
  type ResticCommand,
  type ResticProblem,
  requireAllSnapshots,
  resticError,
} from '../../lib/backups/restic-command.ts';
import { readSnapshots, type Snapshot } from '../../lib/backups/snapshots.ts';
import { failedPrecondition, SkepError, systemCodeOf, toCancellation, tryOr } from '../../lib/errors.ts';

/** The timeout for opening a repository, because restic itself would retry for much longer. */
export const OPEN_TIMEOUT_MS = 40_000;
/** A run that reads and writes less than this in a period is stuck. */
const MIN_IO_BYTES = 64 * 1024;
const PROGRESS_PERIOD_MS = 3 * 60_000;
/** How long restic gets after SIGINT to remove its locks, before it is killed. */
const INTERRUPT_TIMEOUT_MS = 10_000;
const MAX_STDERR_CHARACTERS = 16_384;
const WITH_MOUNT = ['unshare', '--mount', 'sh', '-c', 'mount --rbind -- "$0" data && exec "$@"'];

/** How restic reaches one repository in a storage. */
export interface ResticAccess extends ResticCommand {
  /** The address for messages. */
  readonly to: string;
  /** The address of the one repository below `to`, for messages about damage. */
  readonly repository: string;
  /** The password and the credentials. They are passed in the environment, which only root can read. */
  readonly secrets: Readonly<Record<string, string>>;
}

export type Message = Readonly<Record<string, unknown>>;

export interface ResticRun {
  readonly signal: AbortSignal;
  readonly cwd?: string;
  /** A folder that only restic sees, mounted on `data` in `cwd`. */
  readonly mountsAsData?: string;
  readonly timeoutMs?: number;
  /** Ends the run as soon as restic reports this problem, instead of letting it try again. */
  readonly endsAt?: ResticProblem;
  /** Called for each JSON document that restic prints. */
  readonly onMessage?: (message: Message) => void;
  /** The same for its standard error. */
  readonly onErrorMessage?: (message: Message) => void;
  /** Called with the output as it is, in place of `onMessage`. */
  readonly onBytes?: (bytes: Uint8Array) => void;
  /** Gets the output at its own pace, and stays open. */
  readonly output?: Writable;
}

export interface ResticEnd {
  readonly code: number | null;
  readonly stderr: string;
  readonly isTimedOut: boolean;
}

/** Returns the bytes that a process has read and written, including network traffic; undefined once it has ended. */
async function ioBytesOf({ pid }: ChildProcess): Promise<number | undefined> {
  const text = await readFile(`/proc/${pid}/io`, 'utf8').catch(() => undefined);
  if (text === undefined) return undefined;
  return [...text.matchAll(/^[rw]char: (\d+)$/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
}

/** Calls `onStuck` when a process does no work for a while. Returns a function that ends the watch. */
function watchProgress(child: ChildProcess, onStuck: () => void): () => void {
  let before = 0;
  const timer = setInterval(() => {
    void ioBytesOf(child).then((ioBytes) => {
      if (ioBytes !== undefined && ioBytes - before < MIN_IO_BYTES) onStuck();
      before = ioBytes ?? before;
    });
  }, PROGRESS_PERIOD_MS);
  return () => clearInterval(timer);
}

/** Ends a run so that restic removes its lock first. */
function interrupt(child: ChildProcess): void {
  child.kill('SIGINT');
  const timer = setTimeout(() => child.kill('SIGKILL'), INTERRUPT_TIMEOUT_MS);
  child.once('close', () => clearTimeout(timer));
}

function readMessages(output: Readable, onMessage: NonNullable<ResticRun['onMessage']>): void {
  let rest = '';
  const read = (line: string): void => {
    // Some lines are text for people, such as `[0:00] 100.00%`.
    const message: unknown = tryOr(() => JSON.parse(line), null);
    if (typeof message === 'object' && message !== null) onMessage(message as Message);
  };
  output.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) read(line);
  });
  output.on('end', () => read(rest));
}

async function runOnce(
  { args, environment, secrets }: ResticAccess,
  subcommand: readonly string[],
  { signal, cwd, timeoutMs, endsAt, onMessage, onErrorMessage, onBytes, output, mountsAsData }: ResticRun,
): Promise<ResticEnd> {
  if (signal.aborted) throw toCancellation(signal);
  const { PATH, HOME = '/root', TMPDIR } = process.env;
  const [program = '', ...words] = [
    ...(mountsAsData === undefined ? [] : [...WITH_MOUNT, mountsAsData]),
    'restic',
  ];
  const child = spawn(program, [...words, ...args, ...subcommand], {
    env: { PATH, HOME, TMPDIR, LC_ALL: 'C', RESTIC_PROGRESS_FPS: '1', ...environment, ...secrets },
    stdio: ['ignore', 'pipe', 'pipe'],
    cwd,
  });
  let stderr = '';
  let isTimedOut = false;
  const stop = (): void => {
    // Output that nobody takes would keep the run open.
    if (output !== undefined) child.stdout.unpipe(output).resume();
    interrupt(child);
  };
  const giveUp = (): void => {
    isTimedOut = true;
    stop();
  };
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-MAX_STDERR_CHARACTERS);
    if (endsAt !== undefined && !child.killed && problemOf(stderr) === endsAt) stop();
  });
  if (output !== undefined) child.stdout.pipe(output, { end: false });
  else if (onBytes !== undefined) child.stdout.on('data', onBytes);
  else if (onMessage === undefined) child.stdout.resume();
  else readMessages(child.stdout, onMessage);
  if (onErrorMessage !== undefined) readMessages(child.stderr, onErrorMessage);
  const timer = timeoutMs === undefined ? undefined : setTimeout(giveUp, timeoutMs);
  const unwatch = watchProgress(child, giveUp);
  signal.addEventListener('abort', stop, { once: true });
  try {
    const code = await new Promise<number | null>((resolve, reject) => {
      child.once('error', (cause) => reject(missingProgram(cause))).once('close', resolve);
    });
    if (signal.aborted) throw toCancellation(signal);
    return { code, stderr, isTimedOut };
  } finally {
    clearTimeout(timer);
    unwatch();
    signal.removeEventListener('abort', stop);
  }
}

function missingProgram(cause: unknown): SkepError {
  const isMissing = systemCodeOf(cause) === 'ENOENT';
  return failedPrecondition(`cannot start restic${isMissing ? ': it is not installed' : ''}`, {
    help: 'install it on every machine that makes or reads backups: apt install restic',
    cause,
  });
}

/** Runs restic to its end. Throws when it is missing or the signal aborts. */
export async function runResticUnchecked(
  access: ResticAccess,
  subcommand: readonly string[],
  run: ResticRun,
): Promise<ResticEnd> {
  const end = await runOnce(access, subcommand, run);
  if (end.code === 0 || end.isTimedOut || problemOf(end.stderr) !== 'locked') return end;
  // Restic obeys the lock of a killed program for ever. `unlock` removes only those of programs that have ended.
  await runOnce(access, ['unlock'], { signal: run.signal, timeoutMs: OPEN_TIMEOUT_MS });
  return runOnce(access, subcommand, run);
}

/** Runs restic, and throws unless it succeeds. */
export async function runRestic(
  access: ResticAccess,
  subcommand: readonly string[],
  run: ResticRun,
): Promise<void> {
  const end = await runResticUnchecked(access, subcommand, run);
  if (end.code !== 0 || end.isTimedOut) throw failureOf(end, access);
}

export function failureOf({ stderr, isTimedOut }: ResticEnd, { to, repository }: ResticAccess): SkepError {
  if (!isTimedOut) return resticError(stderr, to, repository);
  return new SkepError('DEADLINE_EXCEEDED', `the backup storage ${to} does not respond`, {
    help: 'check that the node can reach this address',
  });
}

/** Reports whether the storage has the repository. Throws if it does not answer, or the key is wrong. */
export async function hasRepository(access: ResticAccess, signal: AbortSignal): Promise<boolean> {
  const run = { signal, timeoutMs: OPEN_TIMEOUT_MS, endsAt: 'missing' } as const;
  const end = await runResticUnchecked(access, ['cat', 'config', '--no-lock'], run);
  if (end.code === 0) return true;
  if (!end.isTimedOut && problemOf(end.stderr) === 'missing') return false;
  throw failureOf(end, access);
}

export async function listSnapshots(
  access: ResticAccess,
  signal: AbortSignal,
  host?: string,
): Promise<readonly Snapshot[]> {
  let found: readonly Snapshot[] = [];
  const onMessage = (message: unknown): void => {
    found = readSnapshots(message);
  };
  const filter = host === undefined ? [] : [`--host=${host}`];
  // The cache would hide damage in the storage, or keep it after the storage was repaired.
  const end = await runResticUnchecked(
    access,
    ['snapshots', '--json', '--no-lock', '--no-cache', ...filter],
    {
      signal,
      onMessage,
    },
  );
  if (end.code !== 0 || end.isTimedOut) throw failureOf(end, access);
  requireAllSnapshots(end.stderr, access.repository);
  return found;
}
