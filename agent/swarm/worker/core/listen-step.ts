/**
 * The longest wait for a task without a health check to listen on its web ports. After that time the task gets requests
 * anyway, because it may never listen.
 */
export const MAX_LISTEN_WAIT_MS = 30_000;
/** Shorter waits are not reported to the managers. */
const REPORT_AFTER_MS = 1_000;
const FIRST_PAUSE_MS = 5;
const LONGEST_PAUSE_MS = 500;
/** The pause between checks is this fraction of the time waited so far, which limits the added delay. */
const PAUSE_SHARE = 0.1;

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
  readonly nowMs: number;
}

export type ListenStep =
  | { readonly kind: 'checkPorts' }
  /** `problem` is set when the wait is long enough to be reported. */
  | { readonly kind: 'wait'; readonly untilMs: number; readonly problem?: string }
  /** `problem` is set when the program still does not listen. */
  | { readonly kind: 'ready'; readonly problem?: string };

/** Returns the next step of a task whose program has started and has no health check. */
export function nextListenStep({ webPorts, portsCheck, startedAtMs, nowMs }: ListenObservation): ListenStep {
  if (webPorts.length === 0) return { kind: 'ready' };
  if (portsCheck === null) return { kind: 'checkPorts' };
  const { atMs, closedPorts } = portsCheck;
  if (closedPorts.length === 0) return { kind: 'ready' };
  const problem = `the program does not listen on port ${closedPorts.join(' and ')}, where its web requests are sent`;
  const waitedMs = nowMs - startedAtMs;
  if (waitedMs >= MAX_LISTEN_WAIT_MS) return { kind: 'ready', problem };
  const pauseMs = Math.min(LONGEST_PAUSE_MS, Math.max(FIRST_PAUSE_MS, (atMs - startedAtMs) * PAUSE_SHARE));
  const untilMs = Math.ceil(atMs + pauseMs);
  if (nowMs >= untilMs) return { kind: 'checkPorts' };
  return { kind: 'wait', untilMs, ...(waitedMs < REPORT_AFTER_MS ? {} : { problem }) };
}
