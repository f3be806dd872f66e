import { readFileSync } from 'node:fs';

const NS_PER_MS = 1e6;
const TICK_MS = 5;

/** Returns the processor time of the calling thread in milliseconds (the first number in proc_pid_schedstat). */
export function threadMs(): number {
  return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8'), 10) / NS_PER_MS;
}

/** Measures how long the main thread is busy without running timers. */
export interface TurnWatch {
  /** Returns the longest turn since the last call, in processor time. */
  takeLongestMs(): number;
  stop(): void;
}

/** Uses a timer, so that a turn can appear a few milliseconds too long. */
export function watchTurns(): TurnWatch {
  let longestMs = 0;
  let before = threadMs();
  const timer = setInterval(() => {
    const now = threadMs();
    longestMs = Math.max(longestMs, now - before);
    before = now;
  }, TICK_MS);
  return {
    takeLongestMs: () => {
      const taken = longestMs;
      longestMs = 0;
      return taken;
    },
    stop: () => clearInterval(timer),
  };
}
