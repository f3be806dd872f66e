import type { Clock } from '../../../../lib/seams.ts';

/** Returns a clock that advances to the next timer whenever the program is idle. */
export function fastClock(): Clock {
  let nowMs = 0;
  const waiting = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const advance = () => {
    const [next] = [...waiting].sort((one, other) => one.atMs - other.atMs);
    if (next === undefined) return;
    waiting.delete(next);
    nowMs = next.atMs;
    next.run();
    setImmediate(advance);
  };
  return {
    nowMs: () => nowMs,
    schedule: (delayMs, run) => {
      const timer = { atMs: nowMs + delayMs, run };
      waiting.add(timer);
      setImmediate(advance);
      return () => void waiting.delete(timer);
    },
  };
}
