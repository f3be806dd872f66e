import { SkepError, toCancellation } from '../lib/errors.ts';

/** Limits concurrent work; waiters are served in order. */
export interface Slots {
  /** Throws if `signal` aborts during the wait, and RESOURCE_EXHAUSTED if too many callers are waiting. */
  run<Result>(work: () => Promise<Result>, signal?: AbortSignal): Promise<Result>;
}

const MAX_WAITING = 4_096;

export function createSlots(count: number, maxWaiting = MAX_WAITING): Slots {
  let free = count;
  const waiting = new Set<() => void>();
  const enter = (signal?: AbortSignal): Promise<void> => {
    if (signal?.aborted === true) throw toCancellation(signal);
    if (free > 0) {
      free--;
      return Promise.resolve();
    }
    if (waiting.size >= maxWaiting) {
      throw new SkepError('RESOURCE_EXHAUSTED', `too many requests: ${maxWaiting} are waiting`, {
        help: 'try again later',
      });
    }
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        waiting.delete(begin);
        if (signal !== undefined) reject(toCancellation(signal));
      };
      const begin = (): void => {
        waiting.delete(begin);
        signal?.removeEventListener('abort', leave);
        resolve();
      };
      signal?.addEventListener('abort', leave, { once: true });
      waiting.add(begin);
    });
  };
  return {
    async run(work, signal) {
      await enter(signal);
      try {
        return await work();
      } finally {
        const [next] = waiting;
        // The next waiter gets the slot directly, so that no new caller can take it.
        if (next === undefined) free++;
        else next();
      }
    },
  };
}

/** Runs the work for each key one at a time. Throws like `run` of Slots. */
export type KeyLocks = <Result>(
  key: string,
  work: () => Promise<Result>,
  signal?: AbortSignal,
) => Promise<Result>;

export function createKeyLocks(): KeyLocks {
  const locks = new Map<string, Slots>();
  const users = createHolds();
  return async (key, work, signal) => {
    const lock = locks.get(key) ?? createSlots(1);
    locks.set(key, lock);
    const release = users.take(key);
    try {
      return await lock.run(work, signal);
    } finally {
      release();
      if (!users.has(key)) locks.delete(key);
    }
  };
}

/** Runs work one at a time, in order. */
export type RunSerially = <Result>(work: () => Promise<Result>) => Promise<Result>;

/** Creates a queue for work that must not overlap; a failure does not affect later work. */
export function createSerialQueue(): RunSerially {
  let last: Promise<unknown> = Promise.resolve();
  return (work) => {
    const result = last.then(work);
    last = result.catch(() => undefined);
    return result;
  };
}

/** Returns a function whose concurrent callers share one result. */
export function singleFlight<Answer>(find: () => Promise<Answer>): () => Promise<Answer> {
  let pending: Promise<Answer> | undefined;
  return () => {
    pending ??= find().finally(() => {
      pending = undefined;
    });
    return pending;
  };
}

/** Counts the users of each key. */
export function createHolds() {
  const counts = new Map<string, number>();
  return {
    /** Adds a user until the returned function is called. */
    take: (key: string): (() => void) => {
      counts.set(key, (counts.get(key) ?? 0) + 1);
      let isReleased = false;
      return () => {
        if (isReleased) return;
        isReleased = true;
        const remaining = (counts.get(key) ?? 1) - 1;
        if (remaining === 0) counts.delete(key);
        else counts.set(key, remaining);
      };
    },
    has: (key: string) => counts.has(key),
  };
}
