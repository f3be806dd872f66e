import { toCancellation } from '../lib/errors.ts';
import type { Clock } from '../lib/seams.ts';
import { pause } from '../platform/system-clock.ts';

export function throwIfCancelled(signal: AbortSignal): void {
  if (signal.aborted) throw toCancellation(signal);
}

function rejectOnAbort(signal: AbortSignal): {
  readonly aborted: Promise<never>;
  readonly release: () => void;
} {
  let release = () => {};
  const aborted = new Promise<never>((_, reject) => {
    const onAbort = () => reject(toCancellation(signal));
    if (signal.aborted) return onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    release = () => signal.removeEventListener('abort', onAbort);
  });
  // Prevents an unhandled rejection when nobody waits for it.
  aborted.catch(() => undefined);
  return { aborted, release };
}

/** Returns the result, or throws the signal's reason when it aborts. The work continues for other callers. */
export async function unlessCancelled<Result>(work: Promise<Result>, signal: AbortSignal): Promise<Result> {
  const { aborted, release } = rejectOnAbort(signal);
  try {
    return await Promise.race([work, aborted]);
  } finally {
    release();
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
