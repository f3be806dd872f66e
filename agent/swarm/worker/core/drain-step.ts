import type { TaskSpec } from '../../../../lib/domain/objects.ts';

/**
 * The managers report when no node sends new connections to a leaving task. After this time the task stops anyway,
 * because a node that the managers consider alive may be hung.
 */
export const MAX_WITHDRAWAL_WAIT_MS = 15_000;
/** Connections that were in transit when the last node stopped sending arrive within this time. */
export const TRANSIT_MS = 200;
/** A client that has just looked up the task's address may take this long to connect, so draining waits for it. */
const CONNECT_AFTER_QUERY_MS = 1_000;
const CONNECTIONS_POLL_MS = 250;
/** How long after the drain time the program can still accept connections that wait in the kernel. */
export const MAX_ACCEPT_WAIT_MS = 5_000;

export interface StopProgress {
  readonly begunAtMs: number;
  /** The time since which no node sends the task new connections; null while unknown. */
  readonly withdrawnAtMs: number | null;
  /** The last check of the task's connections; null before the first. */
  readonly lastCheck: ConnectionsCheck | null;
  readonly signalledAtMs: number | null;
  readonly killedAtMs: number | null;
}

export interface ConnectionsCheck {
  readonly atMs: number;
  /** True when a client is connected to a listening port, or this is unknown. */
  readonly isConnected: boolean;
  /** True when the kernel holds a connection that the program has not accepted. */
  readonly isWaiting: boolean;
  /** True when the container has no socket that a client could reach, as with a worker of a queue. */
  readonly servesNobody?: boolean;
}

export interface DrainObservation {
  readonly spec: Pick<TaskSpec, 'drainMs'>;
  readonly stop: StopProgress;
  /** True when no node sends the task new connections, according to the managers. */
  readonly withdrawn: boolean;
  readonly nowMs: number;
}

/** The next step before the stop signal; `drained` means that the signal can be sent. */
export type DrainStep =
  /** `isConfirmed` is false when the wait for the managers timed out. */
  | { readonly kind: 'recordWithdrawal'; readonly isConfirmed: boolean }
  | { readonly kind: 'checkConnections' }
  | { readonly kind: 'wait'; readonly untilMs: number }
  | { readonly kind: 'drained' };

/** Starts stopping a task. If nobody can connect to the task, its drain time is already over. */
export function beginStop(isReachable: boolean, nowMs: number): StopProgress {
  return {
    begunAtMs: nowMs,
    withdrawnAtMs: isReachable ? null : Number.NEGATIVE_INFINITY,
    lastCheck: null,
    signalledAtMs: null,
    killedAtMs: null,
  };
}

/**
 * First all nodes stop sending new connections to the task. Then existing connections have the service's drain time,
 * which ends early when no client is connected and none can still be about to connect. A busy program gets extra time
 * for connections that it has not accepted yet, because their clients already consider them open.
 */
export function nextDrainStep({ spec, stop, withdrawn, nowMs }: DrainObservation): DrainStep {
  if (stop.withdrawnAtMs === null) {
    const giveUpAtMs = stop.begunAtMs + MAX_WITHDRAWAL_WAIT_MS;
    return withdrawn || nowMs >= giveUpAtMs
      ? { kind: 'recordWithdrawal', isConfirmed: withdrawn }
      : { kind: 'wait', untilMs: giveUpAtMs };
  }
  const drainMs = Math.max(spec.drainMs, TRANSIT_MS);
  const endAtMs = stop.withdrawnAtMs + drainMs;
  if (nowMs >= endAtMs) return nextAcceptStep(stop.lastCheck, endAtMs, nowMs);
  const earliestMs = stop.withdrawnAtMs + Math.min(drainMs, CONNECT_AFTER_QUERY_MS);
  const arrivedAtMs = stop.withdrawnAtMs + TRANSIT_MS;
  if (nowMs < arrivedAtMs) return { kind: 'wait', untilMs: arrivedAtMs };
  if (stop.lastCheck === null) return { kind: 'checkConnections' };
  if (stop.lastCheck.servesNobody === true) return { kind: 'drained' };
  if (nowMs < earliestMs) return { kind: 'wait', untilMs: earliestMs };
  if (stop.lastCheck.atMs < earliestMs) return { kind: 'checkConnections' };
  if (!stop.lastCheck.isConnected) return { kind: 'drained' };
  const nextCheckMs = stop.lastCheck.atMs + CONNECTIONS_POLL_MS;
  return nowMs >= nextCheckMs
    ? { kind: 'checkConnections' }
    : { kind: 'wait', untilMs: Math.min(nextCheckMs, endAtMs) };
}

function nextAcceptStep(lastCheck: ConnectionsCheck | null, endAtMs: number, nowMs: number): DrainStep {
  const giveUpAtMs = endAtMs + MAX_ACCEPT_WAIT_MS;
  if (nowMs >= giveUpAtMs) return { kind: 'drained' };
  if (lastCheck === null || lastCheck.atMs < endAtMs) return { kind: 'checkConnections' };
  if (!lastCheck.isWaiting) return { kind: 'drained' };
  const nextCheckMs = lastCheck.atMs + CONNECTIONS_POLL_MS;
  return nowMs >= nextCheckMs
    ? { kind: 'checkConnections' }
    : { kind: 'wait', untilMs: Math.min(nextCheckMs, giveUpAtMs) };
}
