// Decides when the failures that a node counts have lasted long enough to be reported, and when they are over.

import type { Symptom } from '../../../lib/domain/objects.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';

export const SYMPTOM_PERIOD_MS = 30_000;
/** The shares of failed requests at which a series begins, is severe, and ends. */
const SHARES = { begins: 0.2, severe: 0.5, ends: 0.05 };

/** A series is reported after so many failures in so many periods, and ends after a time without any. */
const LIMITS = {
  requests: { failures: 5, periods: 3, quietMs: 10 * MINUTE_MS },
  restarts: { failures: 3, periods: 3, quietMs: 30 * MINUTE_MS },
  'memory-kills': { failures: 1, periods: 1, quietMs: 30 * MINUTE_MS },
} as const satisfies Record<Symptom['kind'], unknown>;

export interface FailureCounter extends Pick<Symptom, 'kind' | 'serviceId' | 'container' | 'wasNodeFull'> {
  /** Of the container, or for requests of the service. */
  readonly id: string;
  readonly failures: number;
  readonly successes: number;
  /** True if the newest failures do not count. */
  readonly isExcused?: boolean;
}

interface Series {
  readonly sinceMs: number;
  readonly lastAtMs: number;
  readonly failures: number;
  readonly periods: number;
  readonly isSevere: boolean;
}

interface Watched {
  readonly counter: FailureCounter;
  readonly series: Series | undefined;
}

export type Watchlist = ReadonlyMap<string, Watched>;

function nextSeries(before: Watched | undefined, counter: FailureCounter, nowMs: number): Series | undefined {
  const failures = counter.isExcused ? 0 : counter.failures - (before?.counter.failures ?? 0);
  const successes = counter.successes - (before?.counter.successes ?? 0);
  const series = before?.series;
  if (failures < 0) return undefined;
  if (failures + successes === 0)
    return series && Math.abs(nowMs - series.lastAtMs) < LIMITS[counter.kind].quietMs ? series : undefined;
  const share = failures / (failures + successes);
  if (share < (isDue(counter, series) ? SHARES.ends : SHARES.begins)) return undefined;
  return {
    sinceMs: series?.sinceMs ?? nowMs,
    lastAtMs: nowMs,
    failures: (series?.failures ?? 0) + failures,
    periods: (series?.periods ?? 0) + 1,
    isSevere: counter.kind === 'requests' && (share >= SHARES.severe || series?.isSevere === true),
  };
}

function isDue({ kind }: FailureCounter, series: Series | undefined): boolean {
  return (
    series !== undefined && series.failures >= LIMITS[kind].failures && series.periods >= LIMITS[kind].periods
  );
}

/** What has failed before the first look does not count, because nobody knows when that was. */
export function watchCounters(
  before: Watchlist | undefined,
  counters: readonly FailureCounter[],
  nowMs: number,
): Watchlist {
  return new Map(
    counters.map((counter) => {
      const key = `${counter.kind}/${counter.id}`;
      return [key, { counter, series: before && nextSeries(before.get(key), counter, nowMs) }];
    }),
  );
}

export function symptomsOf(list: Watchlist): readonly Symptom[] {
  return [...list.values()].flatMap(({ counter, series }) => {
    if (series === undefined || !isDue(counter, series)) return [];
    const { kind, serviceId, container, wasNodeFull } = counter;
    return {
      kind,
      serviceId,
      container,
      sinceMs: series.sinceMs,
      isSevere: series.isSevere,
      ...(wasNodeFull && { wasNodeFull }),
    };
  });
}
