import { spawn } from 'node:child_process';

import { SkepError } from '../lib/errors.ts';

/** Longer output is truncated; no tool used here writes as much. */
const MAX_OUTPUT_BYTES = 16 * 1024 * 1024;

export interface CommandResult {
  /** 128 + signal number when the command was killed. */
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

const SIGNAL_NUMBERS: Readonly<Record<string, number>> = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGQUIT: 3,
  SIGABRT: 6,
  SIGKILL: 9,
  SIGSEGV: 11,
  SIGPIPE: 13,
  SIGTERM: 15,
};

/** Returns the exit code as shells report it. */
export function exitCodeOf(code: number | null, signal: string | null): number {
  return code ?? 128 + (SIGNAL_NUMBERS[signal ?? ''] ?? 0);
}

/** Runs a command and returns its exit code and output. Rejects if it cannot start, but not for a non-zero code. */
export function runCommand(argv: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const [program = '', ...args] = argv;
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
      ...(options.environment === undefined ? {} : { env: options.environment }),
      ...(options.timeoutMs === undefined ? {} : { timeout: options.timeoutMs, killSignal: 'SIGKILL' }),
      ...(options.signal === undefined ? {} : { signal: options.signal, killSignal: 'SIGKILL' }),
    });
    const outputs = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8');
      child[name].on('data', (text: string) => {
        if (outputs[name].length < MAX_OUTPUT_BYTES) outputs[name] += text;
      });
    }
    child.on('error', (cause) => {
      reject(
        new SkepError('FAILED_PRECONDITION', `cannot run ${program}`, {
          cause,
          help: 'the playground needs root, iproute2 and util-linux',
        }),
      );
    });
    child.on('exit', () => {
      // The children of a killed command may keep its pipes open forever.
      if (child.killed) for (const stream of [child.stdout, child.stderr]) stream.destroy();
    });
    child.on('close', (code, signal) => resolve({ exitCode: exitCodeOf(code, signal), ...outputs }));
    // Ignores EPIPE: when the command exits before it reads its input, the exit code reports the failure.
    child.stdin.on('error', () => undefined);
    child.stdin.end(options.input ?? '');
  });
}

/** Runs a command and returns its standard output; throws when it fails. */
export async function requireCommand(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
  const result = await runCommand(argv, options);
  if (result.exitCode !== 0) {
    const output = result.stderr.trim().split('\n').at(-1) ?? '';
    throw new SkepError('INTERNAL', `${argv.join(' ')} exited with ${result.exitCode}: ${output}`);
  }
  return result.stdout;
}
