import type { TaskStatus } from '../../../lib/domain/objects.ts';
import { hasCode } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { createWakeup, pauseAfterMs, type RetryPauses } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { TaskStatusUpdate } from '../../../proto/messages.ts';

/** The maximum number of statuses per call; the rest go into the next call. */
const MAX_BATCH = 500;

export interface StatusReporter {
  /** Stores the latest status of a task until a manager has received it. */
  add(taskId: string, status: TaskStatus): void;
  /** Returns the next batch of unsent statuses. */
  waiting(): readonly TaskStatusUpdate[];
  /** Sends statuses until the signal aborts. Rejects on the first failure; unsent statuses stay queued. */
  run(send: (updates: readonly TaskStatusUpdate[]) => Promise<void>, signal: AbortSignal): Promise<void>;
}

export function createStatusReporter(): StatusReporter {
  const waiting = new Map<string, TaskStatus>();
  let wake: () => void = () => undefined;

  function nextBatch(): readonly TaskStatusUpdate[] {
    const batch: TaskStatusUpdate[] = [];
    for (const [taskId, status] of waiting) {
      if (batch.length === MAX_BATCH) break;
      batch.push({ taskId, status });
    }
    return batch;
  }

  return {
    waiting: nextBatch,
    add(taskId, status) {
      waiting.set(taskId, status);
      wake();
    },
    async run(send, signal) {
      const wakeup = createWakeup(signal);
      wake = wakeup.wake;
      while (!signal.aborted) {
        if (waiting.size === 0) await wakeup.next();
        // Wait for other changes in the same turn of the event loop, to send them together.
        await new Promise<void>((resolve) => setImmediate(resolve));
        const batch = nextBatch();
        if (batch.length === 0 || signal.aborted) continue;
        await send(batch);
        for (const { taskId, status } of batch) if (waiting.get(taskId) === status) waiting.delete(taskId);
      }
    },
  };
}

const BUSY_PAUSES: RetryPauses = { firstMs: 250, longestMs: 2_000 };
const MAX_BUSY_RETRIES = 10;

/**
 * Repeats a call for which the leader is too busy. Without the retries, the error would
 * end the session, and the new sessions of many nodes would overload the leader even more.
 */
export async function retryWhileBusy(
  send: () => Promise<unknown>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  for (let failures = 1; ; failures++) {
    try {
      await send();
      return;
    } catch (thrown) {
      const isBusy = hasCode(thrown, 'RESOURCE_EXHAUSTED') || hasCode(thrown, 'DEADLINE_EXCEEDED');
      if (!isBusy || failures > MAX_BUSY_RETRIES || signal.aborted) throw thrown;
    }
    await pause(clock, pauseAfterMs(BUSY_PAUSES, failures), signal);
  }
}
