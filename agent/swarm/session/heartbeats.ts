import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { SeenState, SessionReference } from '../../../proto/messages.ts';
import type { ConnectionRates } from './connection-rates.ts';
import type { AwaitLeader } from './find-leader.ts';
import type { LoadReports } from './load-reports.ts';
import { MACHINE_TIMEOUT_MS, type ManagerClient, PATIENCE_MS } from './manager-links.ts';

export interface HeartbeatOptions {
  readonly client: ManagerClient;
  readonly sessionId: string;
  readonly periodMs: number;
  readonly awaitLeader: AwaitLeader;
  readonly connections: ConnectionRates;
  readonly loads: LoadReports;
  readonly needed: NeededServices;
  readonly visitedServices: () => readonly string[];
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
    pause: (clock, delayMs, signal) =>
      ids.size > 0
        ? Promise.resolve()
        : pause(clock, delayMs, signal, (finish) => {
            wake = finish;
          }),
  };
}

/** Sends one heartbeat at a time until the signal aborts. Rejects if one fails. */
export async function heartbeats(options: HeartbeatOptions, signal: AbortSignal): Promise<void> {
  const { sessionId, connections, loads, needed } = options;
  let { periodMs } = options;
  let pauseMs = periodMs;
  while (!signal.aborted) {
    await needed.pause(options.clock, pauseMs, signal);
    if (signal.aborted) return;
    const answer = options.client.heartbeat(
      {
        sessionId,
        sentAtMs: options.clock.nowMs(),
        serviceRates: connections.current(),
        ...loads.take(),
        ...needed.take(),
        visitedServices: options.visitedServices(),
      },
      { timeoutMs: PATIENCE_MS, signal },
    );
    const result = await options.awaitLeader(answer, Math.max(MACHINE_TIMEOUT_MS, 2 * periodMs));
    if (result.seen !== undefined) options.onSeen?.(result.seen);
    periodMs = result.periodMs;
    pauseMs = Math.min(periodMs, result.loadPeriodMs ?? periodMs);
    connections.ask(result.countedServices ?? []);
    loads.ask(result.measuredServices ?? [], pauseMs);
  }
}
