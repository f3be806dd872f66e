// Decides which logs of forgotten tasks a node keeps.

import type { TaskState } from '../../../../../lib/domain/objects.ts';
import { HOUR_MS } from '../../../../../lib/text/units.ts';

export const MAX_LOGS_OF_SERVICE = 100;
export const MAX_LOGS = 10_000;
/** A failure begins a new series after this time without one. */
const SERIES_GAP_MS = HOUR_MS;
const MAX_FIRST_FAILURES = MAX_LOGS_OF_SERVICE / 2;
/** The logs get at most this share of the space that would be free without them. */
const SHARE_OF_FREE_SPACE = 0.1;
const SHARE_OF_ONE_LOG = 1 / 64;

export interface KeepSettings {
  readonly maxAgeMs: number;
  /** The size of all kept logs together. */
  readonly maxBytes: number;
}

/** What a node stores next to the log of a task that the managers have forgotten. */
export interface KeptTask {
  /** For a sidecar, its own ID. */
  readonly taskId: string;
  /** Absent = the log of a main container. The state and the time are those of the task in both cases. */
  readonly sidecar?: { readonly name: string; readonly mainTaskId: string };
  readonly serviceId: string;
  readonly serviceName: string;
  readonly slot: number;
  readonly specVersion: number;
  readonly state: TaskState;
  readonly endedAtMs: number;
  /** Decided when the log arrives, because the failures between two others may be removed later. */
  readonly isFirstFailure: boolean;
}

export interface KeptLog extends KeptTask {
  readonly bytes: number;
}

export function totalBytes(logs: readonly KeptLog[]): number {
  return logs.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Returns how much of the end of one log is kept. */
export function maxBytesOfLog({ maxBytes }: KeepSettings): number {
  return Math.floor(maxBytes * SHARE_OF_ONE_LOG);
}

export function isFirstFailure(task: Omit<KeptTask, 'isFirstFailure'>, others: readonly KeptTask[]): boolean {
  const precedes = ({ serviceId, sidecar, specVersion, state, endedAtMs }: KeptTask) =>
    serviceId === task.serviceId &&
    sidecar?.name === task.sidecar?.name &&
    specVersion === task.specVersion &&
    state === 'FAILED' &&
    endedAtMs < task.endedAtMs &&
    endedAtMs > task.endedAtMs - SERIES_GAP_MS;
  return task.state === 'FAILED' && !others.some(precedes);
}

/** Sorts the logs of one service: the oldest go first, but first failures last, and the earliest of them at the very end. */
function inOrderOfRemoval(logs: readonly KeptLog[]): KeptLog[] {
  const byAge = logs.toSorted((left, right) => left.endedAtMs - right.endedAtMs);
  const [earliest, ...later] = byAge.filter((log) => log.isFirstFailure);
  if (earliest === undefined) return byAge;
  const last = new Set([...later.slice(1 - MAX_FIRST_FAILURES), earliest]);
  return [...byAge.filter((log) => !last.has(log)), ...last];
}

interface Share {
  readonly logs: KeptLog[];
  bytes: number;
}

/** Returns the logs to remove. Above a limit of the node, the service or sidecar that has the most gives way. */
export function logsToRemove(
  logs: readonly KeptLog[],
  { maxAgeMs, maxBytes }: KeepSettings,
  { nowMs, freeBytes }: { readonly nowMs: number; readonly freeBytes: number },
): readonly KeptLog[] {
  const isExpired = ({ endedAtMs }: KeptLog) => nowMs - endedAtMs >= maxAgeMs;
  const removed = logs.filter(isExpired);
  const recent = logs.filter((log) => !isExpired(log));
  const shares = [
    ...Map.groupBy(recent, ({ serviceId, sidecar }) => `${serviceId}/${sidecar?.name ?? ''}`).values(),
  ].map((ofService): Share => {
    const ordered = inOrderOfRemoval(ofService);
    removed.push(...ordered.splice(0, Math.max(0, ordered.length - MAX_LOGS_OF_SERVICE)));
    return { logs: ordered, bytes: totalBytes(ordered) };
  });
  const allowedBytes = Math.min(maxBytes, (freeBytes + totalBytes(logs)) * SHARE_OF_FREE_SPACE);
  let bytes = shares.reduce((sum, share) => sum + share.bytes, 0);
  while (bytes > allowedBytes || logs.length - removed.length > MAX_LOGS) {
    const sizeOf = (share: Share) => (bytes > allowedBytes ? share.bytes : share.logs.length);
    const largest = shares.reduce((most, share) => (sizeOf(share) > sizeOf(most) ? share : most));
    const log = largest.logs.shift();
    if (log === undefined) break;
    removed.push(log);
    largest.bytes -= log.bytes;
    bytes -= log.bytes;
  }
  return removed;
}
