/** Shorter waits are not reported to the managers. */
const REPORT_AFTER_MS = 1_000;
const FIRST_PAUSE_MS = 5;
const LONGEST_PAUSE_MS = 500;
/** The pause between checks is this fraction of the time waited so far, which limits the added delay. */
const PAUSE_SHARE = 0.1;

/** A running program that lacks a port is checked again after this time. */
export const RECHECK_MS = 5_000;

/** The result of a check: the ports on which no program listens. */
export interface PortsCheck {
  readonly atMs: number;
  readonly closedPorts: readonly number[];
}

export interface ListenObservation {
  /** The ports that web requests arrive at. */
  readonly webPorts: readonly number[];
  /** The last check; null before the first. */
  readonly portsCheck: PortsCheck | null;
  readonly startedAtMs: number;
  /** How long after its start the task waits for the ports. */
  readonly maxWaitMs: number;
  readonly nowMs: number;
}

export type ListenStep =
  | { readonly kind: 'checkPorts' }
  /** `problem` is set when the wait is long enough to be reported. */
  | { readonly kind: 'wait'; readonly untilMs: number; readonly problem?: string }
  | { readonly kind: 'ready' };

export function describeClosedPorts(closedPorts: readonly number[]): string {
  return `the program does not listen on port ${closedPorts.join(' and ')}, where its web requests are sent`;
}

/** Returns the next step of a task whose program has started, and has passed its health check if it has one. */
export function nextListenStep(observation: ListenObservation): ListenStep {
  const { webPorts, portsCheck, startedAtMs, maxWaitMs, nowMs } = observation;
  if (webPorts.length === 0) return { kind: 'ready' };
  if (portsCheck === null) return { kind: 'checkPorts' };
  const { atMs, closedPorts } = portsCheck;
  if (closedPorts.length === 0) return { kind: 'ready' };
  const problem = describeClosedPorts(closedPorts);
  const waitedMs = nowMs - startedAtMs;
  if (waitedMs >= maxWaitMs) return { kind: 'ready' };
  const pauseMs = Math.min(LONGEST_PAUSE_MS, Math.max(FIRST_PAUSE_MS, (atMs - startedAtMs) * PAUSE_SHARE));
  const untilMs = Math.ceil(atMs + pauseMs);
  if (nowMs >= untilMs) return { kind: 'checkPorts' };
  return { kind: 'wait', untilMs, ...(waitedMs < REPORT_AFTER_MS ? {} : { problem }) };
}
