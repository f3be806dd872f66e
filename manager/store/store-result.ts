import { describeError, hasCode, toCancellation } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import { pauseAfterMs } from '../../lib/time/timing.ts';
import { pause } from '../../platform/system-clock.ts';
import type { Store } from './store.ts';

const RETRY_PAUSES = { firstMs: 500, longestMs: 10_000 };
const PASSING_CODES = ['UNAVAILABLE', 'RESOURCE_EXHAUSTED', 'DEADLINE_EXCEEDED', 'NOT_LEADER'] as const;

export interface ResultWriter extends Pick<Seams, 'clock' | 'log'> {
  readonly store: Store;
  /** Must abort when this manager no longer leads. */
  readonly signal: AbortSignal;
}

/**
 * Stores the result of work that must not be repeated, and tries until the signal aborts or the change is invalid. A
 * write that failed may have been applied, so `decide` may see its own changes, and must not add to them.
 */
export async function storeResult(
  { store, clock, log, signal }: ResultWriter,
  decide: Parameters<Store['update']>[0],
): Promise<void> {
  for (let failures = 1; ; failures++) {
    let isDeciding = false;
    try {
      await store.update((view) => {
        isDeciding = true;
        const changes = decide(view);
        isDeciding = false;
        return changes;
      });
      return;
    } catch (thrown) {
      if (isDeciding || signal.aborted || !PASSING_CODES.some((code) => hasCode(thrown, code))) throw thrown;
      if (failures === 1) log('warn', 'Cannot store a result; retrying.', { error: describeError(thrown) });
    }
    await pause(clock, pauseAfterMs(RETRY_PAUSES, failures), signal);
    if (signal.aborted) throw toCancellation(signal);
  }
}
