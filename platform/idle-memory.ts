import { getHeapSpaceStatistics } from 'node:v8';

const PERIOD_MS = 2_000;
/** Garbage is collected only if V8's young generation is larger than this. */
const LARGE_BYTES = 4_000_000;

/**
 * Returns this thread's memory to the system after a busy period. V8's young generation grows under load and only
 * shrinks during garbage collection, which an idle program never triggers. Has no effect without --expose-gc.
 */
export function releaseIdleMemory(): void {
  setInterval(() => {
    const young = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
    if ((young?.space_size ?? 0) > LARGE_BYTES) globalThis.gc?.({ type: 'minor' });
  }, PERIOD_MS).unref();
}
