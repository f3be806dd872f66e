import { setTimeout as pause } from 'node:timers/promises';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import { formatDuration, MINUTE_MS } from '../../lib/text/units.ts';
import { createSlots } from '../../platform/slots.ts';
import { UnreachableDaemon } from '../../proto/local/local-call.ts';

const POLL_MS = 200;
const MAX_POLL_MS = 5_000;
const PROGRESS_PERIOD_MS = 10_000;
/** sshd allows ten sessions on a connection, and ten logins at a time. */
const AT_ONCE = 4;

type Check = () => Promise<readonly string[]>;

function mayPass(thrown: unknown): boolean {
  return (
    thrown instanceof UnreachableDaemon ||
    hasCode(thrown, 'UNAVAILABLE') ||
    hasCode(thrown, 'DEADLINE_EXCEEDED')
  );
}

/** Repeats `check` until it returns nothing to wait for, also while one of the swarms has no leader. */
export async function until(check: Check, timeoutMs = MINUTE_MS): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    const askedAtMs = performance.now();
    const missing = await check().catch((thrown: unknown) => {
      if (mayPass(thrown)) return [describeError(thrown)];
      throw thrown;
    });
    if (missing.length === 0) return;
    if (performance.now() > deadlineMs)
      throw new SkepError(
        'FAILED_PRECONDITION',
        `after ${formatDuration(timeoutMs)}: ${missing.slice(0, 3).join('; ')}`,
      );
    // A server that answers slowly needs its time for the work that is awaited.
    await pause(Math.min(MAX_POLL_MS, Math.max(POLL_MS, 4 * (performance.now() - askedAtMs))));
  }
}

/** Makes a long wait say from time to time what it is for. */
export function withProgress(say: (text: string) => void, check: Check): Check {
  let saidAtMs = performance.now();
  return async () => {
    const missing = await check();
    if (performance.now() - saidAtMs < PROGRESS_PERIOD_MS) return missing;
    saidAtMs = performance.now();
    for (const text of missing) say(`  ${text}`);
    return missing;
  };
}

/** For work that may be done twice. */
export function persistently(work: () => Promise<unknown>): Promise<void> {
  return until(() => work().then(() => []));
}

/** Works on a few items at a time. The first failure is thrown only when all work has ended. */
export async function forEach<Item>(
  items: Iterable<Item>,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const slots = createSlots(AT_ONCE, Number.POSITIVE_INFINITY);
  const results = await Promise.allSettled([...items].map((item) => slots.run(() => work(item))));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
