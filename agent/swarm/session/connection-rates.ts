import type { Clock } from '../../../lib/seams.ts';
import type { ServiceRate } from '../../../proto/messages.ts';

/** Connections so far by service, and the time of the reading. */
export interface ConnectionCounts {
  readonly atMs: number;
  readonly byService: ReadonlyMap<string, number>;
}

/** Returns rates per second, 0 after a reset of the counter. Services missing in one of the readings are left out. */
export function ratesBetween(
  before: ConnectionCounts,
  after: ConnectionCounts,
  serviceIds: readonly string[],
): readonly ServiceRate[] {
  const seconds = (after.atMs - before.atMs) / 1_000;
  if (seconds <= 0) return [];
  return serviceIds.flatMap((serviceId) => {
    const [earlier, later] = [before.byService.get(serviceId), after.byService.get(serviceId)];
    return earlier === undefined || later === undefined
      ? []
      : [{ serviceId, perSecond: Math.max(0, later - earlier) / seconds }];
  });
}

/** The connection rates in the heartbeats of a session. Nothing is read until the leader asks. */
export interface ConnectionRates {
  current(): readonly ServiceRate[];
  /**
   * Handles the leader's request for rates, which arrives in a heartbeat response. The counters are read in the
   * background, so that no heartbeat waits for the kernel.
   */
  ask(serviceIds: readonly string[]): void;
}

export function createConnectionRates(
  read: (serviceIds: readonly string[]) => Promise<ReadonlyMap<string, number>>,
  clock: Clock,
): ConnectionRates {
  let last: ConnectionCounts | undefined;
  let rates: readonly ServiceRate[] = [];
  let isReading = false;
  const sample = async (serviceIds: readonly string[]): Promise<void> => {
    const byService = await read(serviceIds);
    const counts = { atMs: clock.nowMs(), byService };
    rates = last === undefined ? [] : ratesBetween(last, counts, serviceIds);
    last = counts;
  };
  const forget = (): void => {
    last = undefined;
    rates = [];
  };
  return {
    current: () => rates,
    ask(serviceIds) {
      if (serviceIds.length === 0) return forget();
      // The counters are still being read for the previous heartbeat, so the known rates are out of date.
      if (isReading) {
        rates = [];
        return;
      }
      isReading = true;
      sample(serviceIds)
        .catch(forget)
        .finally(() => {
          isReading = false;
        });
    },
  };
}
