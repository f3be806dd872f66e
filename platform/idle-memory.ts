import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics } from 'node:v8';
import { describeError } from '../lib/errors.ts';
import type { Log } from '../lib/seams.ts';
import { loadSystemCalls } from './system-calls.ts';

const PERIOD_MS = 2_000;
/** Garbage is collected only if V8's young generation is larger than this. */
const LARGE_BYTES = 4_000_000;
const OLD_PERIOD_MS = 5_000;
/** The share of a period in which a thread may have worked, and still counts as idle. */
const IDLE_UTILIZATION = 0.1;
/** A full collection is worth its pause after this much growth. */
const GROWTH_BYTES = 6_000_000;
/** A full collection of a larger heap would take too long. */
const MAX_HEAP_BYTES = 64_000_000;

/**
 * Returns this thread's memory to the system after a busy period. V8's young generation grows under load and only
 * shrinks during garbage collection, which an idle program never triggers. Has no effect without --expose-gc.
 */
export function releaseIdleMemory(): void {
  setInterval(collectYoungGarbage, PERIOD_MS).unref();
}

/** Takes about a millisecond between two pieces of work, because little of their data is still in use. */
export function collectYoungGarbage(): void {
  const young = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
  if ((young?.space_size ?? 0) > LARGE_BYTES) globalThis.gc?.({ type: 'minor' });
}

function oldBytes(): number {
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
  return spaces.reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
}

function collectOldGarbage(isFirst: boolean): void {
  if (isFirst) {
    // This also drops the code that only the start needed. Later, it would drop code that is soon compiled again.
    globalThis.gc?.({ type: 'major', flavor: 'last-resort' });
    return;
  }
  // The first collection only finds the pages that are nearly empty. The second one moves their objects.
  globalThis.gc?.();
  globalThis.gc?.();
}

/**
 * Frees the garbage of the start and of busy periods, which an idle program would keep for hours, and gives the memory
 * back to the system. Only for the main thread, because all threads share the heap of the C library.
 */
export function releaseOldMemory(log: Log): void {
  let trimHeap = (): void => undefined;
  try {
    trimHeap = loadSystemCalls().trimHeap;
  } catch (thrown) {
    log('info', 'The daemon cannot give all unused memory back to the system.', {
      error: describeError(thrown),
    });
  }
  let periodStart = performance.eventLoopUtilization();
  let collectedBytes = 0;
  setInterval(() => {
    const { utilization } = performance.eventLoopUtilization(periodStart);
    periodStart = performance.eventLoopUtilization();
    if (utilization > IDLE_UTILIZATION) return;
    const usedBytes = oldBytes();
    collectedBytes = Math.min(collectedBytes, usedBytes);
    if (usedBytes > collectedBytes + GROWTH_BYTES && usedBytes < MAX_HEAP_BYTES) {
      collectOldGarbage(collectedBytes === 0);
      collectedBytes = oldBytes();
    }
    trimHeap();
  }, OLD_PERIOD_MS).unref();
}
