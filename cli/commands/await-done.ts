import { pause, systemClock } from '../../platform/system-clock.ts';
import type { Context } from '../context.ts';
import { INTERRUPTED_EXIT_CODE } from '../usage.ts';
import { HINT_DELAY_MS, ignoreBriefOutage, POLL_MS } from './service/convergence.ts';

export interface OperationState {
  readonly line: string;
  readonly isDone: boolean;
}

/** An operation of the managers that a user waits for. */
export interface Operation {
  /** The name of the operation in messages, such as `drain`. */
  readonly name: string;
  /** Throws when the operation can no longer succeed. */
  readonly check: () => Promise<OperationState>;
  readonly isQuiet?: boolean;
}

/** Waits for the operation and prints every change of its state. Returns false after Ctrl-C, which only stops waiting. */
export async function awaitDone(
  context: Context,
  { name, check, isQuiet = false }: Operation,
): Promise<boolean> {
  const { terminal } = context;
  const print = (line: string): void => {
    if (!isQuiet) terminal.writeOut(`${line}\n`);
  };
  const interrupted = new AbortController();
  const stopListening = terminal.onInterrupt(() => interrupted.abort());
  let printedLine = '';
  let printedAtMs = terminal.nowMs();
  let lastResponseAtMs = printedAtMs;
  let isHintPrinted = false;
  try {
    while (!interrupted.signal.aborted) {
      try {
        const { line, isDone } = await check();
        lastResponseAtMs = terminal.nowMs();
        if (line !== printedLine) {
          print(`${isDone ? 'verify: ' : ''}${line}`);
          printedLine = line;
          printedAtMs = lastResponseAtMs;
        } else if (!isHintPrinted && lastResponseAtMs - printedAtMs >= HINT_DELAY_MS) {
          print(`still waiting; press Ctrl-C to stop waiting, and the ${name} continues`);
          isHintPrinted = true;
        }
        if (isDone) return true;
      } catch (thrown) {
        ignoreBriefOutage(thrown, terminal.nowMs() - lastResponseAtMs);
      }
      await pause(systemClock, POLL_MS, interrupted.signal);
    }
    print(`The ${name} continues in the background.`);
    context.exitWith(INTERRUPTED_EXIT_CODE);
    return false;
  } finally {
    stopListening();
  }
}
