import type { Clock } from '../../../lib/seams.ts';
import type { NodeLoad, ServiceLoad, SessionReference } from '../../../proto/messages.ts';

export type ReadLoad = (serviceIds: readonly string[]) => Promise<readonly ServiceLoad[]>;

/** The usual duration of a reading. It starts this long before the next heartbeat, so that the numbers are fresh. */
const READ_MS = 100;

/** The load of services in the heartbeats of a session. Nothing is measured until the leader asks. */
export interface LoadReports {
  /** Returns the latest reading and clears it, so that only one heartbeat carries it. */
  take(): Pick<SessionReference, 'load'>;
  /**
   * Handles the leader's request for load, which arrives in a heartbeat response. The load is read shortly before the
   * next heartbeat, due in `nextMs`. When requests end, one call of `read` without services stops the measurement.
   */
  ask(serviceIds: readonly string[], nextMs: number): void;
}

export function createLoadReports(read: ReadLoad, clock: Clock): LoadReports {
  let load: NodeLoad | undefined;
  let startedAtMs = 0;
  let isMeasuring = false;
  let isReading = false;
  const sample = async (serviceIds: readonly string[]): Promise<void> => {
    const atMs = clock.nowMs();
    const services = await read(serviceIds);
    startedAtMs = atMs;
    load = { sampledAtMs: clock.nowMs(), services };
  };
  return {
    take() {
      const taken = load;
      load = undefined;
      return taken === undefined
        ? {}
        : { load: { ...taken, ageMs: Math.max(0, clock.nowMs() - startedAtMs) } };
    },
    ask(serviceIds, nextMs) {
      if (isReading || (serviceIds.length === 0 && !isMeasuring)) return;
      isReading = true;
      isMeasuring = serviceIds.length > 0;
      clock.schedule(Math.max(0, nextMs - READ_MS), () => {
        sample(serviceIds)
          // A missing report tells the leader that it does not know the load.
          .catch(() => undefined)
          .finally(() => {
            isReading = false;
          });
      });
    },
  };
}
