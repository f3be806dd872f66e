import { describeError } from '../lib/errors.ts';
import type { Clock, Log } from '../lib/seams.ts';
import { createDelayedRun } from '../lib/time/timing.ts';
import { runProgram } from '../platform/run-program.ts';

const PERIOD_MS = 20_000;
const LIMIT_MS = 120_000;

/**
 * Lets systemd replace this process when its event loop stands still. Each message sets the limit and restarts it
 * (sd_notify(3)), and the unit has none, so a slow start or an earlier release is never killed. Node.js cannot send
 * datagrams to a unix socket, so a program does; starting it needs no thread that a hanging disk could keep.
 */
export function feedWatchdog({ NOTIFY_SOCKET, PATH }: NodeJS.ProcessEnv, clock: Clock, log: Log): void {
  if (NOTIFY_SOCKET === undefined) return;
  let hasWarned = false;
  const next = createDelayedRun(clock, async () => {
    next.in(PERIOD_MS);
    const message = [`WATCHDOG_USEC=${LIMIT_MS * 1_000}`, 'WATCHDOG=1'];
    try {
      await runProgram('systemd-notify', message, { env: { NOTIFY_SOCKET, PATH }, timeoutMs: LIMIT_MS });
    } catch (thrown) {
      if (!hasWarned)
        log('warn', 'Cannot tell systemd that the daemon works.', { error: describeError(thrown) });
      hasWarned = true;
    }
  });
  next.in(0);
}
