import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { SeenState, SessionReference } from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { dispatcherMethods } from '../../../proto/services.ts';
import type { ConnectionRates } from './connection-rates.ts';
import { findLeader } from './find-leader.ts';
import type { LoadReports } from './load-reports.ts';

/** After this time without an answer to a heartbeat, another manager may be the leader. */
const LATE_MS = 700;
/** The interval and the timeout of requests to other managers for the leader's address. */
const ASK_PERIOD_MS = 300;
const ASK_TIMEOUT_MS = 1_000;

type DispatcherConnection = Connection<typeof dispatcherMethods>;

export interface HeartbeatOptions {
  readonly client: DispatcherConnection['call'];
  readonly sessionId: string;
  readonly periodMs: number;
  /** The result of `searchSlowdown`. */
  readonly slowdown: number;
  /** The leader of this session. */
  readonly address: string;
  readonly managers: () => readonly string[];
  readonly connectTo: (address: string) => DispatcherConnection;
  readonly connections: ConnectionRates;
  readonly loads: LoadReports;
  readonly needed: NeededServices;
  readonly onSeen?: ((seen: SeenState) => void) | undefined;
  readonly clock: Clock;
}

/** Services that have no task while web requests wait for them. Adding one sends the next heartbeat at once. */
export interface NeededServices {
  readonly add: (serviceId: string) => void;
  /** Returns the services that were added since the last call. */
  take(): Pick<SessionReference, 'neededServices'>;
  /** Resolves after a time, or as soon as a service is added. */
  pause(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void>;
}

export function createNeededServices(): NeededServices {
  const ids = new Set<string>();
  let wake = (): void => undefined;
  return {
    add: (serviceId) => {
      ids.add(serviceId);
      wake();
    },
    take() {
      const neededServices = [...ids];
      ids.clear();
      return neededServices.length === 0 ? {} : { neededServices };
    },
    async pause(clock, delayMs, signal) {
      if (ids.size > 0) return;
      const added = new AbortController();
      wake = () => added.abort();
      await pause(clock, delayMs, AbortSignal.any([signal, added.signal]));
    },
  };
}

/**
 * Sends heartbeats until the signal aborts. Rejects if a heartbeat fails or gets no answer for two periods. While an
 * answer is late, asks the other managers for the leader, and returns the address of a new one. A leader that loses
 * power closes no connections, so its failure would otherwise be noticed much later.
 */
export async function heartbeats(options: HeartbeatOptions, signal: AbortSignal): Promise<string | null> {
  const { sessionId, connections, loads, needed } = options;
  let { periodMs } = options;
  let pauseMs = periodMs;
  while (!signal.aborted) {
    await needed.pause(options.clock, pauseMs, signal);
    if (signal.aborted) return null;
    const answered = new AbortController();
    const answer = options.client.heartbeat(
      {
        sessionId,
        sentAtMs: options.clock.nowMs(),
        serviceRates: connections.current(),
        ...loads.take(),
        ...needed.take(),
      },
      { timeoutMs: periodMs * 2, signal },
    );
    const result = await Promise.race([
      answer.finally(() => answered.abort()),
      watchForNewLeader(options, answered.signal),
    ]);
    if (typeof result === 'string') {
      answer.catch(() => undefined);
      return result;
    }
    if (result.seen !== undefined) options.onSeen?.(result.seen);
    periodMs = result.periodMs;
    pauseMs = Math.min(periodMs, result.loadPeriodMs ?? periodMs);
    connections.ask(result.countedServices ?? []);
    loads.ask(result.measuredServices ?? [], pauseMs);
  }
  return null;
}

/** Resolves with the address of another leader if one is found while the heartbeat is pending; otherwise never. */
async function watchForNewLeader(options: HeartbeatOptions, answered: AbortSignal): Promise<string> {
  await pause(options.clock, LATE_MS * options.slowdown, answered);
  while (!answered.aborted) {
    const found = await otherLeader(options, answered);
    if (found !== null && !answered.aborted) return found;
    await pause(options.clock, ASK_PERIOD_MS * options.slowdown, answered);
  }
  return new Promise(() => undefined);
}

/** Returns the leader that the other managers name; null when it is the current one, or unknown. */
function otherLeader(
  { address, managers, connectTo, clock, slowdown }: HeartbeatOptions,
  signal: AbortSignal,
): Promise<string | null> {
  const others = managers().filter((other) => other !== address);
  const search = { managers: others, lost: address, connectTo, timeoutMs: ASK_TIMEOUT_MS * slowdown, clock };
  return findLeader(search, signal).catch(() => null);
}
