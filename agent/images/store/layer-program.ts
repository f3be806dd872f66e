import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { SkepError } from '../../../lib/errors.ts';
import { projectRoot } from '../../../platform/project.ts';

export const UNPACK_BINARY = join(projectRoot(), 'build', 'skep-unpack');

const MAX_OUTPUT_CHARACTERS = 65_536;
/** Exit codes of skep-unpack (unpack/refuse.h) for an invalid archive and a damaged layer in the store. */
const EXIT_BAD_ARCHIVE = 1;
const EXIT_DAMAGED = 7;

export interface LayerProgram {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Resolves when the program ends, with the reason of a failure or an abort; never rejects. */
  readonly ended: Promise<SkepError | null>;
  stop(): void;
}

function failure(code: number | null, stderr: string, task: string, input: string): SkepError {
  const reason = stderr.trim().split('\n')[0] ?? '';
  if (code === EXIT_BAD_ARCHIVE) return new SkepError('INVALID_ARGUMENT', `invalid ${input}: ${reason}`);
  if (code === EXIT_DAMAGED) {
    return new SkepError('DATA_LOSS', `a layer in the image store is damaged: ${reason}`, {
      help: 'find the affected images with skep image verify, then remove and pull them again',
    });
  }
  const isFull = reason.includes('No space left on device');
  return new SkepError(
    isFull ? 'RESOURCE_EXHAUSTED' : 'INTERNAL',
    `cannot ${task}: ${reason === '' ? `skep-unpack ended with ${code ?? 'a signal'}` : reason}`,
    isFull ? { help: 'free disk space under the data root, for example with skep image rm' } : {},
  );
}

/** Returns the error for an abort: the signal's reason if that is a SkepError, otherwise CANCELLED. */
export function abortReason(signal: AbortSignal, task: string): SkepError {
  const reason: unknown = signal.reason;
  if (reason instanceof SkepError) return reason;
  return new SkepError('CANCELLED', `cancelled: ${task}`, { cause: reason });
}

/** Starts skep-unpack, and kills it when `signal` aborts. `task` names the work in errors: "unpack the layer". */
export function startLayerProgram(
  binaryPath: string,
  args: readonly string[],
  options: {
    readonly task: string;
    readonly signal: AbortSignal;
    readonly stdin: 'ignore' | 'pipe';
    /** The name of the input in errors; absent = a layer. */
    readonly input?: string;
    /** Passed as file descriptor 3. */
    readonly file?: number;
  },
): LayerProgram {
  const { task, signal, file } = options;
  const extra = file === undefined ? [] : [file];
  // Node's types describe only three descriptors.
  const stdio = ['pipe', 'pipe', 'pipe', ...extra] as unknown as ['pipe', 'pipe', 'pipe'];
  // stdin is always a pipe, so that the child process has the same TypeScript type in both cases.
  const child: ChildProcessByStdio<Writable, Readable, Readable> = spawn(binaryPath, [...args], {
    stdio,
    env: {},
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    if (stderr.length < MAX_OUTPUT_CHARACTERS) stderr += text;
  });
  // A program that ends before reading everything reports the reason itself.
  child.stdin.on('error', () => undefined);
  if (options.stdin === 'ignore') child.stdin.end();
  const stop = (): void => {
    child.kill('SIGKILL');
  };
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  const ended = new Promise<SkepError | null>((resolve) => {
    child.once('error', (cause) =>
      resolve(new SkepError('INTERNAL', `cannot start ${binaryPath}`, { cause })),
    );
    child.once('close', (code) => {
      signal.removeEventListener('abort', stop);
      if (code === 0) resolve(null);
      else
        resolve(
          signal.aborted ? abortReason(signal, task) : failure(code, stderr, task, options.input ?? 'layer'),
        );
    });
  });
  return { stdin: child.stdin, stdout: child.stdout, ended, stop };
}

/** Runs skep-unpack and returns its last line. Throws after a failure or an abort. */
export async function runLayerProgram(
  binaryPath: string,
  args: readonly string[],
  task: string,
  signal: AbortSignal,
): Promise<string> {
  if (signal.aborted) throw abortReason(signal, task);
  return resultOf(startLayerProgram(binaryPath, args, { task, signal, stdin: 'ignore' }), () => undefined);
}

/** Collects the program's lines and returns the last line, which is the result. Throws after a failure. */
export async function resultOf(program: LayerProgram, onLine: (line: string) => void): Promise<string> {
  let rest = '';
  let last = '';
  program.stdout.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = (lines.pop() ?? '').slice(0, MAX_OUTPUT_CHARACTERS);
    for (const line of lines) {
      last = line;
      onLine(line);
    }
  });
  const error = await program.ended;
  if (error !== null) throw error;
  return last;
}
