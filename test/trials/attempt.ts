// Runs the program of a trial.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { projectRoot } from '../../platform/project.ts';
import { whyNoConda } from '../harness/conda.ts';
import type { Trial } from './table.ts';

/** A trial counts as hanging after this multiple of its usual duration, and a quarter of an hour. */
const SLOWEST_FACTOR = 4;
const EXTRA_MINUTES = 15;

/** Returns why this machine cannot run a trial, or false. */
export function whyNotHere({ needsConda }: Trial): string | false {
  if (process.getuid?.() !== 0) return 'trials need root';
  return needsConda === true && whyNoConda();
}

function commandOf(trial: Trial, size: 'whole' | 'smallest'): readonly string[] {
  const { smallest, args = [] } = trial;
  const program = resolve(join(projectRoot(), 'dist', 'test'), trial.program);
  const node = [process.execPath, '--test-reporter=tap'];
  if (size === 'smallest' && smallest.kind === 'arguments') return [...node, program, ...smallest.args];
  if (size === 'smallest' && smallest.kind === 'pattern')
    return [...node, `--test-name-pattern=${smallest.pattern}`, program, ...args];
  return [...node, program, ...args];
}

/** Writes the output of a trial to `logPath`. Returns why it failed, or undefined if it passed. */
export async function attempt(
  trial: Trial,
  size: 'whole' | 'smallest',
  logPath: string,
): Promise<string | undefined> {
  // With this variable, a program would report to the test that has started it.
  const { NODE_TEST_CONTEXT: _, ...inherited } = process.env;
  const limitMinutes = trial.minutes * SLOWEST_FACTOR + EXTRA_MINUTES;
  const commands = [trial.setup, commandOf(trial, size)].filter((command) => command !== undefined);
  const log = await open(logPath, 'w');
  try {
    for (const [program = '', ...args] of commands) {
      const child = spawn(program, args, {
        cwd: projectRoot(),
        env: { ...inherited, ...trial.environment },
        stdio: ['ignore', log.fd, log.fd],
        timeout: limitMinutes * MINUTE_MS,
      });
      const [code, signal] = await once(child, 'exit');
      if (child.killed) return `it did not end within ${limitMinutes} min`;
      if (code !== 0) return `it ended with ${code ?? signal}`;
    }
  } finally {
    await log.close();
  }
  return /^# pass 0$/m.test(await readFile(logPath, 'utf8')) ? 'it skipped all its tests' : undefined;
}
