import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { createDelayedRun, roughly } from '../../../lib/time/timing.ts';
import { GATEWAY_ADDRESS } from '../core/names.ts';
import { killServers, probeServer, startServer } from './server-process.ts';

const CHECK_MS = 5_000;
const RETRY_MS = 1_000;
const RESTART_MS = 50;

interface ServerOwnerOptions {
  readonly runRoot: string;
  /** Called before each start. */
  readonly prepare: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

/** Keeps a name server running. Each daemon starts its own, so the program always has the daemon's version. */
export function createServerOwner({ runRoot, prepare, clock, log }: ServerOwnerOptions) {
  let wantedPort: number | null = null;
  let servedPort: number | null = null;
  let checking = Promise.resolve();
  const next = createDelayedRun(roughly(clock), check);
  const onFailure = (reason: string) => log('warn', 'The name server has failed.', { reason });

  async function start(port: number): Promise<void> {
    await prepare();
    const { ended } = await startServer({ runRoot, address: GATEWAY_ADDRESS, port, onFailure });
    servedPort = port;
    void ended.then((reason) => {
      if (wantedPort !== port) return;
      log('warn', 'The name server has ended; starting another.', { reason });
      next.in(RESTART_MS);
    });
  }

  async function repair(): Promise<void> {
    const port = wantedPort;
    if (port === null) return;
    next.in(CHECK_MS);
    const state = await probeServer(runRoot);
    if (state === 'alive' && servedPort === port) return;
    if (state === 'hanging') await killServers(runRoot);
    try {
      await start(port);
    } catch (thrown) {
      log('warn', 'The name server could not start; retrying.', { error: describeError(thrown) });
      next.in(RETRY_MS);
    }
  }

  function check(): Promise<void> {
    checking = checking
      .then(repair)
      .catch((thrown: unknown) =>
        log('warn', 'Cannot check the name server.', { error: describeError(thrown) }),
      );
    return checking;
  }

  return {
    /** Resolves after the first attempt. Another port moves the server. */
    serve(port: number): Promise<void> {
      if (wantedPort === port) return checking;
      wantedPort = port;
      return check();
    },
    /** Leaves the server running. */
    close(): Promise<void> {
      wantedPort = null;
      next.close();
      return checking;
    },
  };
}
