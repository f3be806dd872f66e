import type { Terminal } from '../context.ts';
import type { Flags } from '../flag-values.ts';

const MAX_ANSWER_BYTES = 1_024;

/** Asks a question; only `y` or `yes` confirms. */
export async function confirm(terminal: Terminal, question: string): Promise<boolean> {
  terminal.writeOut(question);
  let answer = '';
  for await (const bytes of terminal.readInput()) {
    answer += Buffer.from(bytes).toString('utf8');
    if (answer.includes('\n') || answer.length > MAX_ANSWER_BYTES) break;
  }
  return /^y(es)?$/i.test((answer.split('\n')[0] ?? '').trim());
}

/** Asks before data is removed, as Docker does, unless `--force` is set. */
export async function confirmRemoval(terminal: Terminal, flags: Flags, warning: string): Promise<boolean> {
  if (flags.force === true) return true;
  return confirm(terminal, `WARNING! ${warning}\nAre you sure you want to continue? [y/N] `);
}
