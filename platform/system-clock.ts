import { randomBytes, randomFillSync } from 'node:crypto';
import type { Clock, Random } from '../lib/seams.ts';

const TICK_MS = 1_000;

const ticks = new Map<number, { readonly calls: Set<() => void>; readonly timer: NodeJS.Timeout }>();

function callAtTick(number: number, callback: () => void): () => void {
  const tick = ticks.get(number) ?? {
    calls: new Set<() => void>(),
    timer: setTimeout(runTick, Math.ceil(number * TICK_MS - performance.now()), number),
  };
  const call = (): void => callback();
  ticks.set(number, tick);
  tick.calls.add(call);
  return () => {
    if (!tick.calls.delete(call) || tick.calls.size > 0) return;
    clearTimeout(tick.timer);
    ticks.delete(number);
  };
}

function runTick(number: number): void {
  const calls = ticks.get(number)?.calls ?? [];
  ticks.delete(number);
  for (const call of calls) call();
}

export const systemClock: Clock = {
  nowMs: () => Date.now(),
  schedule(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
  scheduleRoughly(delayMs, callback) {
    if (delayMs < TICK_MS) return this.schedule(delayMs, callback);
    return callAtTick(Math.round((performance.now() + delayMs) / TICK_MS), callback);
  },
};

const FRACTION_RANGE = 2 ** 48;

/** Up to this many random bytes come from a prefilled pool, because a crypto call is the main cost of a new ID. */
const MAX_SMALL_BYTES = 64;
const pool = new Uint8Array(4_096);
let used = pool.length;

function smallRandomBytes(length: number): Uint8Array {
  if (used + length > pool.length) {
    randomFillSync(pool);
    used = 0;
  }
  const bytes = pool.slice(used, used + length);
  pool.fill(0, used, used + length);
  used += length;
  return bytes;
}

/** The machine's randomness, suitable for secrets. */
export const systemRandom: Random = {
  bytes: (length) => (length <= MAX_SMALL_BYTES ? smallRandomBytes(length) : randomBytes(length)),
  fraction: () => randomBytes(6).readUIntBE(0, 6) / FRACTION_RANGE,
};

/** Resolves after `delayMs` or when the signal aborts; check the signal to know which. `wake` ends it too. */
export function pause(
  clock: Clock,
  delayMs: number,
  signal?: AbortSignal,
  onStart?: (wake: () => void) => void,
): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const finish = (): void => {
      cancel();
      signal?.removeEventListener('abort', finish);
      resolve();
    };
    const cancel = clock.schedule(delayMs, finish);
    signal?.addEventListener('abort', finish);
    onStart?.(finish);
  });
}

export async function rejectWhenAborted(signal: AbortSignal): Promise<never> {
  await untilAborted(signal);
  throw signal.reason;
}

export function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
