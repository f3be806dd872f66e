import { hasCode, SkepError } from '../../lib/errors.ts';
import { pause, systemClock } from '../../platform/system-clock.ts';
import type { Context } from '../context.ts';
import { INTERRUPTED_EXIT_CODE } from '../usage.ts';

export const POLL_MS = 1_000;
const FINAL_POLL_MS = 200;
/** The time without progress before the user is told how to stop waiting. */
export const HINT_DELAY_MS = 30_000;
/** How long an unavailable daemon is retried. This is enough for a restart. */
export const MAX_OUTAGE_MS = 30_000;

const GOES_ON = 'the managers go on with what has begun; skep info shows the state of this one';

/** Throws, unless the daemon has been unavailable only briefly and may be restarting. */
export function ignoreBriefOutage(thrown: unknown, outageMs: number): undefined {
  // The manager would say that nothing was changed, which is only true of this one request.
  if (hasCode(thrown, 'NOT_LEADER'))
    throw new SkepError('NOT_LEADER', 'the result is unknown: no leader answers', { help: GOES_ON });
  if (!(thrown instanceof SkepError) || thrown.code !== 'UNAVAILABLE') throw thrown;
  if (outageMs <= MAX_OUTAGE_MS) return;
  throw new SkepError('UNAVAILABLE', `the result is unknown: ${thrown.message}`, {
    help: thrown.help || GOES_ON,
    cause: thrown,
  });
}

export interface OperationState {
  /** Empty = nothing to print. */
  readonly line: string;
  readonly isDone: boolean;
  /** True makes the next check come sooner. */
  readonly isNearlyDone?: boolean;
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
      let pauseMs = POLL_MS;
      try {
        const { line, isDone, isNearlyDone } = await check();
        if (isNearlyDone === true) pauseMs = FINAL_POLL_MS;
        lastResponseAtMs = terminal.nowMs();
        if (line !== printedLine) {
          if (line !== '') print(`${isDone ? 'verify: ' : ''}${line}`);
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
      await pause(systemClock, pauseMs, interrupted.signal);
    }
    print(`The ${name} continues in the background.`);
    context.exitWith(INTERRUPTED_EXIT_CODE);
    return false;
  } finally {
    stopListening();
  }
}
