import type { StoreObjectKind } from '../../lib/domain/objects.ts';
import { describeError, hasCode } from '../../lib/errors.ts';
import type { Clock, Log, LogFields } from '../../lib/seams.ts';
import { createDelayedRun } from '../../lib/time/timing.ts';
import { pause } from '../../platform/system-clock.ts';
import { mayAffect, type Store, type StoreView } from '../store/store.ts';

/** The longest time between two checks, because timers have a limit and clocks can be corrected. */
const MAX_SLEEP_MS = 3_600_000;

/** One piece of work, such as a move of a volume. It records its progress in the store, for the next leader. */
export interface Job {
  /** Jobs with the same ID never run at the same time. */
  readonly id: string;
  /** Absent = now. */
  readonly dueAtMs?: number;
  /** Names the job in the log. */
  readonly fields: LogFields;
  /** The signal aborts when this manager no longer leads. */
  run(signal: AbortSignal): Promise<void>;
}

/** A type of work with side effects that the leader does. */
export interface Operation {
  /** The log message for a job that threw an error. */
  readonly failure: string;
  /** Changes of these objects can make jobs pending. */
  readonly kinds: readonly StoreObjectKind[];
  /** The longest time between two calls of `pending`; absent = an hour. */
  readonly periodMs?: number;
  /** How many jobs run at a time; absent = any number. */
  readonly limit?: number;
  /** The pause after a job that threw an error. */
  readonly retryMs: number;
  /** Returns the jobs that the state calls for, the most urgent first. May include those that are running. */
  pending(view: StoreView, nowMs: number): Iterable<Job>;
}

export interface RunnerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Log;
}

export interface Runner {
  /** Checks for pending jobs soon, for a reason that is not in the store. */
  wake(): void;
  close(): void;
}

/** Runs the jobs of an operation, including those that an earlier leader began, until none is pending. */
export function startRunner({ store, clock, log }: RunnerOptions, operation: Operation): Runner {
  const { failure, kinds, retryMs, periodMs = MAX_SLEEP_MS, limit = Number.POSITIVE_INFINITY } = operation;
  const abort = new AbortController();
  const { signal } = abort;
  const running = new Set<string>();
  const next = createDelayedRun(clock, check);
  let isAwake = false;

  function wake(): void {
    if (isAwake) return;
    isAwake = true;
    next.in(0);
  }

  async function run(job: Job): Promise<void> {
    running.add(job.id);
    try {
      await job.run(signal);
    } catch (thrown) {
      if (!signal.aborted && !hasCode(thrown, 'CANCELLED')) {
        log('warn', failure, { ...job.fields, error: describeError(thrown) });
      }
      await pause(clock, retryMs, signal);
    }
    running.delete(job.id);
    wake();
  }

  function check(): void {
    isAwake = false;
    const nowMs = clock.nowMs();
    let untilMs = nowMs + periodMs;
    for (const job of operation.pending(store.view(), nowMs)) {
      const { id, dueAtMs = nowMs } = job;
      if (running.has(id)) continue;
      if (dueAtMs > nowMs) untilMs = Math.min(untilMs, dueAtMs);
      else if (running.size < limit) void run(job);
    }
    if (!isAwake) next.in(untilMs - nowMs);
  }

  const unwatch = store.watch((changes) => {
    if (kinds.some((kind) => mayAffect(changes, kind))) wake();
  });
  wake();
  return {
    wake,
    close() {
      unwatch();
      next.close();
      abort.abort();
    },
  };
}

/** Calls `work` with a signal that also aborts when the store no longer asks for it: it was canceled or removed. */
export async function whileWanted(
  store: Store,
  isWanted: (view: StoreView) => boolean,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const unwanted = new AbortController();
  const unwatch = store.watch(() => {
    if (!isWanted(store.view())) unwanted.abort();
  });
  try {
    await work(AbortSignal.any([signal, unwanted.signal]));
  } catch (thrown) {
    if (!unwanted.signal.aborted) throw thrown;
  } finally {
    unwatch();
  }
}
