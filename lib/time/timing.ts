import type { Clock } from '../seams.ts';

/** Pauses between retries: each is twice the one before, up to a limit. */
export interface RetryPauses {
  readonly firstMs: number;
  readonly longestMs: number;
}

/** Returns the pause that follows a pause of `lastMs`; pass 0 for the first pause. */
export function nextPauseMs({ firstMs, longestMs }: RetryPauses, lastMs: number): number {
  return Math.min(longestMs, Math.max(firstMs, lastMs * 2));
}

/** Returns the pause after `failures` consecutive failures; `failures` must be at least 1. */
export function pauseAfterMs({ firstMs, longestMs }: RetryPauses, failures: number): number {
  return Math.min(longestMs, firstMs * 2 ** (failures - 1));
}

/** Wakes a waiting stream. Several wakes before the next wait count as one. */
export interface Wakeup {
  wake(): void;
  /** Resolves at the next wake, or immediately when there was one since the last wait or the signal is aborted. */
  next(): Promise<void>;
}

/** Returns a wakeup. Aborting `signal` also wakes it. */
export function createWakeup(signal: AbortSignal): Wakeup {
  let isDue = false;
  let resume: (() => void) | undefined;
  const wake = (): void => {
    isDue = resume === undefined;
    resume?.();
    resume = undefined;
  };
  signal.addEventListener('abort', wake, { once: true });
  return {
    wake,
    next: () =>
      new Promise((resolve) => {
        if (isDue || signal.aborted) resolve();
        else resume = resolve;
        isDue = false;
      }),
  };
}

/**
 * Returns a timer that calls `run` at the scheduled time. If `run` returns a promise, the promise must never reject.
 */
export function createDelayedRun(clock: Pick<Clock, 'schedule'>, run: () => unknown) {
  let isClosed = false;
  let cancel: () => void = () => undefined;
  return {
    /** Schedules the run after `delayMs`, replacing any run scheduled earlier. */
    in(delayMs: number) {
      cancel();
      if (!isClosed) cancel = clock.schedule(delayMs, () => void run());
    },
    /** Prevents further runs. */
    close() {
      isClosed = true;
      cancel();
    },
  };
}

/** Returns the timers for regular checks, whose exact time does not matter. */
export function roughly(clock: Clock): Pick<Clock, 'schedule'> {
  return { schedule: (clock.scheduleRoughly ?? clock.schedule).bind(clock) };
}

/** Calls `run` repeatedly, about `periodMs` after each call has finished. Returns a function that stops this. */
export function runPeriodically(clock: Clock, periodMs: number, run: () => Promise<void>): () => void {
  const next = createDelayedRun(roughly(clock), () => run().finally(() => next.in(periodMs)));
  next.in(periodMs);
  return next.close;
}
