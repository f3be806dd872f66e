import { toCancellation } from '../lib/errors.ts';
import type { Clock } from '../lib/seams.ts';
import { pause } from '../platform/system-clock.ts';

export function throwIfCancelled(signal: AbortSignal): void {
  if (signal.aborted) throw toCancellation(signal);
}

/** Returns the result, or throws the signal's reason when it aborts. The work continues for other callers. */
export async function unlessCancelled<Result>(work: Promise<Result>, signal: AbortSignal): Promise<Result> {
  let onAbort = (): void => undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(toCancellation(signal));
  });
  if (signal.aborted) onAbort();
  else signal.addEventListener('abort', onAbort);
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

export async function pauseUnlessCancelled(
  clock: Clock,
  delayMs: number,
  signal: AbortSignal,
): Promise<void> {
  await pause(clock, delayMs, signal);
  throwIfCancelled(signal);
}
