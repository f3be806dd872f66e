import type { Clock } from '../../lib/seams.ts';

interface Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

/** Returns a clock that only the test advances, which then runs the timers that are due. */
export function steppedClock(startMs = 0) {
  let nowMs = startMs;
  const timers = new Set<Timer>();
  const clock: Clock = {
    nowMs: () => nowMs,
    schedule: (delayMs, callback) => {
      const timer = { atMs: nowMs + delayMs, callback };
      timers.add(timer);
      return () => timers.delete(timer);
    },
  };
  return {
    clock,
    timers,
    advance: (byMs: number): void => {
      nowMs += byMs;
      for (const timer of [...timers]) {
        if (timer.atMs > nowMs) continue;
        timers.delete(timer);
        timer.callback();
      }
    },
  };
}
