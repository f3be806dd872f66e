import { RETURN_MS, type TrialEvent } from '../network-verdict.ts';

/** How long a host's daemon was ready to run without a processor in this period. */
export interface Wait {
  readonly host: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly waitedMs: number;
}

/** After shorter waits, a daemon still sends its heartbeats in time. */
const MIN_WAIT_MS = 500;

/** Returns a text about hosts without processor time in a period, to append to a failure, or an empty string. */
export function starvationText(starved: readonly TrialEvent[], startMs: number, endMs: number): string {
  const hosts = starved
    .filter((event) => event.startMs <= endMs && startMs <= event.endMs + RETURN_MS)
    .map(({ lost = '' }) => lost);
  const times = [...new Set(hosts)].sort().map((host) => {
    const count = hosts.filter((other) => other === host).length;
    return `${host} ${count} times`;
  });
  return times.length === 0 ? '' : `; no processor for ${times.join(', ')}`;
}

/**
 * Returns the periods in which hosts got no processor time, as losses of these hosts. A long period consists of several
 * losses, so that it explains failures for as long.
 */
export function starvations(waits: readonly Wait[]): readonly TrialEvent[] {
  return waits
    .filter(({ waitedMs }) => waitedMs >= MIN_WAIT_MS)
    .map(({ host, startMs, endMs, waitedMs }) => ({
      what: `${host} waited ${waitedMs.toFixed(0)} ms for a processor`,
      lost: host,
      startMs,
      endMs,
    }));
}
