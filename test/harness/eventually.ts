import { setTimeout as pause } from 'node:timers/promises';
import { PATIENCE } from './patience.ts';

/** Longer than any wait in a test takes on a busy machine. */
const TIMEOUT_MS = 60_000;
const CHECK_EVERY_MS = 10;

/** Calls `check` until it returns a value other than undefined or false. Fails with `what` after a timeout. */
export async function eventually<Found>(
  what: string,
  check: () => Found | undefined | Promise<Found | undefined>,
  timeoutMs = TIMEOUT_MS,
): Promise<Found> {
  const deadlineMs = performance.now() + timeoutMs * PATIENCE;
  for (;;) {
    const found = await check();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > deadlineMs) throw new Error(`timeout: ${what}`);
    await pause(CHECK_EVERY_MS);
  }
}
