import { spawn } from 'node:child_process';
import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../lib/errors.ts';
import { lastName } from '../lib/text/normalize-path.ts';

export interface ProgramOptions {
  /** The default environment has only PATH, and LC_ALL=C for messages in English. */
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  /** The name that the program sees as argv[0]; defaults to its path. */
  readonly argv0?: string;
  /** Standard input, which the program need not read. */
  readonly input?: string;
  /** The program is killed after this time. The call returns even if the program is stuck, as on a hung disk. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** True if the program may start others that keep its outputs open. The call does not wait for them. */
  readonly mayLeaveProcesses?: boolean;
  /** The number of characters kept from each of stdout and stderr; default 4,096. */
  readonly maxCharacters?: number;
}

export interface ProgramResult {
  readonly code: number | null;
  /** The signal that ended it; null for a normal exit. */
  readonly signal: string | null;
  readonly stdout: string;
  readonly stderr: string;
}

const MAX_OUTPUT_CHARACTERS = 4_096;
const KILL_GRACE_MS = 1_000;
/** The time for reading the last output of a program after its end. */
const LAST_OUTPUT_MS = 200;

/** Reports whether a folder of PATH has an executable with this name. */
export async function isInstalled(program: string): Promise<boolean> {
  for (const folder of (process.env.PATH ?? '/usr/bin:/bin').split(':')) {
    const isThere = await access(join(folder, program), constants.X_OK).then(
      () => true,
      () => false,
    );
    if (isThere) return true;
  }
  return false;
}

/** Runs a program until it exits, with any exit code. Rejects with INTERNAL if it cannot start or is aborted. */
export function runUntilExit(
  path: string,
  args: readonly string[],
  options: ProgramOptions = {},
): Promise<ProgramResult> {
  const { input = '', timeoutMs, maxCharacters, mayLeaveProcesses, ...spawnOptions } = options;
  return new Promise((resolve, reject) => {
    const child = spawn(path, args, {
      env: { PATH: process.env.PATH, LC_ALL: 'C' },
      ...spawnOptions,
      stdio: 'pipe',
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    });
    const outputs = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => {
        outputs[name] = (outputs[name] + text).slice(0, maxCharacters ?? MAX_OUTPUT_CHARACTERS);
      });
    }
    child.stdin.on('error', () => undefined).end(input);
    child.once('error', (cause) => reject(new SkepError('INTERNAL', `cannot start ${path}`, { cause })));
    if (timeoutMs !== undefined) {
      const timer = setTimeout(() => {
        child.unref();
        for (const name of ['stdin', 'stdout', 'stderr'] as const) child[name].destroy();
        resolve({ code: null, signal: 'SIGKILL', ...outputs });
      }, timeoutMs + KILL_GRACE_MS);
      for (const event of ['close', 'error']) child.once(event, () => clearTimeout(timer));
    }
    if (mayLeaveProcesses === true) {
      child.once('exit', () => {
        const timer = setTimeout(() => {
          for (const name of ['stdout', 'stderr'] as const) child[name].destroy();
        }, LAST_OUTPUT_MS);
        child.once('close', () => clearTimeout(timer));
      });
    }
    child.once('close', (code, signal) => resolve({ code, signal, ...outputs }));
  });
}

/**
 * Runs a program and returns its standard output. If it fails, rejects with the first line of its standard error, as
 * RESOURCE_EXHAUSTED for a full disk and INTERNAL otherwise.
 */
export async function runProgram(
  path: string,
  args: readonly string[],
  options: ProgramOptions,
): Promise<string> {
  const { code, signal, stdout, stderr } = await runUntilExit(path, args, options);
  if (code === 0) return stdout;
  const ending = signal === null ? `exit code ${code}` : `signal ${signal}`;
  const reason = stderr.trim().split('\n')[0] ?? '';
  const isFull = reason.includes('No space left on device');
  throw new SkepError(
    isFull ? 'RESOURCE_EXHAUSTED' : 'INTERNAL',
    reason === '' ? `${lastName(path)} ended with ${ending}` : reason,
    isFull ? { help: 'free disk space under the data root, for example with skep volume prune' } : {},
  );
}
