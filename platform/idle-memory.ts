import { getHeapSpaceStatistics } from 'node:v8';

const PERIOD_MS = 10_000;
/** A smaller young generation is not worth a collection. */
const LARGE_BYTES = 4_000_000;

/**
 * Returns memory of this thread to the system after a busy time. The young generation grows under load, and V8 only
 * shrinks it when it collects garbage, which an idle program does not need. Without --expose-gc this has no effect.
 */
export function releaseIdleMemory(): void {
  setInterval(() => {
    const young = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
    if ((young?.space_size ?? 0) > LARGE_BYTES) globalThis.gc?.({ type: 'minor' });
  }, PERIOD_MS).unref();
}
