import type { Clock } from '../../../../lib/seams.ts';

/** The calls of WebCrypto that the leader makes. They run in other threads, and so in real time. */
const CRYPTO_CALLS = ['generateKey', 'importKey', 'exportKey', 'sign', 'digest'] as const;

interface Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

/**
 * Returns a clock that jumps to the next timer whenever all code waits. Results of WebCrypto take no virtual time and
 * arrive in the order of the calls, so that a run can be repeated.
 */
export function virtualTime(startMs: number) {
  let nowMs = startMs;
  const timers = new Set<Timer>();
  const results: (() => Promise<void>)[] = [];
  const clock: Clock = {
    nowMs: () => nowMs,
    schedule(delayMs, callback) {
      const timer = { atMs: nowMs + Math.max(0, delayMs), callback };
      timers.add(timer);
      return () => timers.delete(timer);
    },
  };

  function queueCrypto(): () => void {
    for (const name of CRYPTO_CALLS) {
      const call = crypto.subtle[name].bind(crypto.subtle) as (...values: unknown[]) => Promise<unknown>;
      const value = (...values: unknown[]) =>
        new Promise((resolve, reject) => results.push(() => call(...values).then(resolve, reject)));
      Object.defineProperty(crypto.subtle, name, { value, configurable: true });
    }
    return () => {
      for (const name of CRYPTO_CALLS) Reflect.deleteProperty(crypto.subtle, name);
    };
  }

  /** Lets time pass until `isDone`, but at most for `durationMs`. */
  async function run(durationMs: number, isDone: () => boolean = () => false): Promise<void> {
    const untilMs = nowMs + durationMs;
    const restore = queueCrypto();
    try {
      for (;;) {
        await new Promise((resolve) => setImmediate(resolve));
        const result = results.shift();
        if (result !== undefined) {
          await result();
          continue;
        }
        if (isDone()) return;
        let next: Timer | undefined;
        for (const timer of timers) if (timer.atMs < (next?.atMs ?? untilMs)) next = timer;
        nowMs = next?.atMs ?? untilMs;
        if (next === undefined) return;
        timers.delete(next);
        next.callback();
      }
    } finally {
      restore();
    }
  }
  return { clock, run };
}
