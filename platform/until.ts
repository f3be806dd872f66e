import type { Clock } from '../lib/seams.ts';
import { pause } from './system-clock.ts';

interface WaitOptions {
  /** Registers a listener that is called when the condition may have changed. Returns a function that removes it. */
  readonly watch: (listener: () => void) => () => void;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** Resolves with true as soon as `condition` is true, or with false after the timeout or when the signal aborts. */
export async function until(
  clock: Clock,
  condition: () => boolean,
  { watch, timeoutMs, signal }: WaitOptions,
): Promise<boolean> {
  if (condition()) return true;
  const met = new AbortController();
  const unwatch = watch(() => {
    if (condition()) met.abort();
  });
  await pause(clock, timeoutMs, signal === undefined ? met.signal : AbortSignal.any([signal, met.signal]));
  unwatch();
  return met.signal.aborted;
}
