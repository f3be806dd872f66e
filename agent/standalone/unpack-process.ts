import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { ensureError, SkepError } from '../../lib/errors.ts';
import type { ContainerOnNode } from './container-on-node.ts';

const MAX_HELPERS = 16;
const MAX_REASON_CHARACTERS = 4_096;

/** Runs the native helper that reads and changes the files of containers and builds, one process per call. */
export interface FileHelper {
  /** Streams the helper's output, then throws if the helper failed. `input` is its standard input. */
  read(
    helperArguments: readonly string[],
    operation: string,
    signal?: AbortSignal,
    input?: string | Uint8Array,
  ): AsyncGenerator<Buffer>;
  /** Streams `source` to the helper and waits for the helper to exit. */
  write(
    helperArguments: readonly string[],
    operation: string,
    source: AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
  ): Promise<void>;
}

export async function prepareWritable({ writableFolder }: ContainerOnNode): Promise<void> {
  for (const name of ['upper', 'work']) {
    await mkdir(join(writableFolder, name), { recursive: true, mode: 0o755 });
  }
}

/** Converts the helper's exit code to an error; the codes are in its refuse.h. */
function helperError(code: number | null, stderr: string, operation: string): SkepError {
  const [reason = ''] = stderr.trim().split('\n');
  const ending = code === null ? 'a signal' : `exit code ${code}`;
  const message = `cannot ${operation}: ${reason === '' ? `the native helper failed with ${ending}` : reason}`;
  if (code === 1) return new SkepError('INVALID_ARGUMENT', message);
  if (code === 4) return new SkepError('NOT_FOUND', message);
  if (code === 5) return new SkepError('FAILED_PRECONDITION', message);
  if (code === 6) return new SkepError('UNAVAILABLE', message, { help: 'try again' });
  if (reason.includes('Read-only file system')) return new SkepError('FAILED_PRECONDITION', message);
  if (/No space left|quota exceeded/.test(reason)) {
    return new SkepError('RESOURCE_EXHAUSTED', message, { help: 'free space on the node' });
  }
  return new SkepError('INTERNAL', message);
}

interface HelperExit {
  readonly code: number | null;
  readonly stderr: string;
}

function waitForExit(child: ChildProcessWithoutNullStreams): Promise<HelperExit> {
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(0, MAX_REASON_CHARACTERS);
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, stderr }));
  });
}

/** Kills the helper when the signal aborts, until the returned function is called. */
function killOnAbort(child: ChildProcessWithoutNullStreams, signal: AbortSignal | undefined): () => void {
  const kill = () => child.kill('SIGKILL');
  if (signal?.aborted === true) kill();
  signal?.addEventListener('abort', kill);
  return () => signal?.removeEventListener('abort', kill);
}

async function* readFrom(
  child: ChildProcessWithoutNullStreams,
  operation: string,
  signal: AbortSignal | undefined,
  input: string | Uint8Array,
): AsyncGenerator<Buffer> {
  const release = killOnAbort(child, signal);
  const ended = waitForExit(child);
  ended.catch(() => undefined);
  child.stdin.on('error', () => undefined).end(input);
  try {
    for await (const piece of child.stdout) yield piece as Buffer;
    const { code, stderr } = await ended;
    if (signal?.aborted === true) throw new SkepError('CANCELLED', 'the call was cancelled');
    if (code !== 0) throw helperError(code, stderr, operation);
  } finally {
    release();
    child.kill('SIGKILL');
    await ended.catch(() => undefined);
  }
}

async function writeTo(
  child: ChildProcessWithoutNullStreams,
  operation: string,
  source: AsyncIterable<Uint8Array>,
  signal: AbortSignal | undefined,
): Promise<void> {
  const release = killOnAbort(child, signal);
  const ended = waitForExit(child);
  let sourceError: Error | null = null;
  async function* watchSource(): AsyncGenerator<Uint8Array> {
    try {
      yield* source;
    } catch (thrown) {
      sourceError = ensureError(thrown);
      // Otherwise the helper could mistake the interrupted stream for a complete archive.
      child.kill('SIGKILL');
      throw thrown;
    }
  }
  child.stdout.resume();
  const inputSent = pipeline(watchSource(), child.stdin).catch(() => undefined);
  try {
    const { code, stderr } = await ended;
    if (sourceError !== null) throw sourceError;
    if (signal?.aborted === true) throw new SkepError('CANCELLED', 'the call was cancelled');
    if (code !== 0) throw helperError(code, stderr, operation);
    // The source can also fail after the helper has ended.
    await inputSent;
    if (sourceError !== null) throw sourceError;
  } finally {
    release();
  }
}

export function createFileHelper(binaryPath: string): FileHelper {
  let running = 0;
  const start = (helperArguments: readonly string[]): ChildProcessWithoutNullStreams => {
    if (running >= MAX_HELPERS) {
      throw new SkepError(
        'RESOURCE_EXHAUSTED',
        `too many concurrent file operations on containers: the limit is ${MAX_HELPERS}`,
        { help: 'try again when one of them is finished' },
      );
    }
    const child = spawn(binaryPath, [...helperArguments], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: {},
      cwd: '/',
    });
    running++;
    let isRunning = true;
    const onEnd = () => {
      if (isRunning) running--;
      isRunning = false;
    };
    child.once('close', onEnd);
    child.once('error', onEnd);
    return child;
  };
  return {
    read: async function* (helperArguments, operation, signal, input = '') {
      yield* readFrom(start(helperArguments), operation, signal, input);
    },
    write: async (helperArguments, operation, source, signal) => {
      await writeTo(start(helperArguments), operation, source, signal);
    },
  };
}

/** Like `resolveOwner`, but reads /etc/passwd and /etc/group from the file system that `helperArguments` select. */
export async function findOwner(
  fileHelper: FileHelper,
  helperArguments: readonly string[],
  text: string,
  signal?: AbortSignal,
): Promise<Owner> {
  if (/^\d+:\d+$/.test(text)) return resolveOwner(text, '', '');
  const read = async (path: string): Promise<string> => {
    const pieces: Uint8Array[] = [];
    for await (const piece of fileHelper.read([...helperArguments, 'read', path], `read ${path}`, signal))
      pieces.push(piece);
    return Buffer.concat(pieces).toString();
  };
  return text === '' ? ROOT_OWNER : resolveOwner(text, await read('/etc/passwd'), await read('/etc/group'));
}

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

const ROOT_OWNER: Owner = { uid: 0, gid: 0 };

const MAX_ID = 4_294_967_294;

function rowsOf(text: string): readonly (readonly string[])[] {
  return text.split('\n').map((line) => line.split(':'));
}

function numberOf(text: string): number | null {
  const value = /^\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
  return value <= MAX_ID ? value : null;
}

function idOf(text: string, table: string, kind: 'user' | 'group'): number {
  const number = numberOf(text) ?? numberOf(rowsOf(table).find(([name]) => name === text)?.[2] ?? '');
  if (number !== null) return number;
  throw new SkepError('INVALID_ARGUMENT', `the image has no ${kind} ${JSON.stringify(text)}`, {
    help: `use a numeric ID, or create the ${kind} in the image first`,
  });
}

/**
 * Returns the IDs for `user[:group]`, from the image's /etc/passwd and /etc/group; empty = root. As in Docker, the
 * group defaults to the user's group in passwd, or to the user ID if passwd does not list the user. Throws
 * INVALID_ARGUMENT for an unknown name.
 */
export function resolveOwner(text: string, passwd: string, group: string): Owner {
  if (text === '') return ROOT_OWNER;
  const [userText = '', groupText] = text.split(':');
  const uid = userText === '' ? 0 : idOf(userText, passwd, 'user');
  if (groupText !== undefined && groupText !== '') return { uid, gid: idOf(groupText, group, 'group') };
  const defaultGroup = rowsOf(passwd).find(([, , number]) => number === String(uid))?.[3];
  return { uid, gid: numberOf(defaultGroup ?? '') ?? uid };
}

export function formatOwner({ uid, gid }: Owner): string {
  return `${uid}:${gid}`;
}
