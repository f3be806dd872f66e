import { failedPrecondition, SkepError, systemCodeOf } from '../lib/errors.ts';
import { type ProgramOptions, type ProgramResult, runUntilExit } from './run-program.ts';

const TIMEOUT_MS = 5 * 60_000;

/** Runs git and returns the result, whatever the exit code. Throws FAILED_PRECONDITION if git is not installed. */
export async function tryGit(args: readonly string[], options: ProgramOptions = {}): Promise<ProgramResult> {
  try {
    return await runUntilExit('git', args, { timeoutMs: TIMEOUT_MS, ...options });
  } catch (thrown) {
    if (thrown instanceof SkepError && systemCodeOf(thrown.cause) === 'ENOENT') {
      const help = 'install it, for example with apt-get install git';
      throw failedPrecondition('git is not installed on this node', { help });
    }
    throw thrown;
  }
}

/** Returns why git failed, in one line. */
export function gitProblem({ code, signal, stderr }: ProgramResult): string {
  if (signal === 'SIGKILL') return 'git took too long';
  const lines = stderr.split('\n').filter((line) => line.trim() !== '' && !/^(?:warning|hint):/i.test(line));
  // The line before `fatal:` often has the reason, from SSH or the web server.
  const fatalAt = lines.findIndex((line) => line.startsWith('fatal: '));
  const reason = lines[fatalAt - 1] ?? lines[Math.max(0, fatalAt)];
  return (
    reason?.replace(/^(?:fatal|error|remote): /, '').trim() ??
    `git ended with ${signal ?? `exit code ${code}`}`
  );
}

/** Runs git and returns its output; throws with its message when it fails. */
export async function runGit(args: readonly string[], options: ProgramOptions = {}): Promise<string> {
  const end = await tryGit(args, options);
  if (end.code === 0) return end.stdout;
  throw new SkepError('INTERNAL', gitProblem(end));
}
