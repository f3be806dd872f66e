import type { Failure } from './traffic-log.ts';

/** A change or fault during the trial. */
export interface TrialEvent {
  readonly what: string;
  /** The host that was lost or disconnected. Absent for planned changes. */
  readonly lost?: string;
  /** The host lost its power. */
  readonly losesPower?: boolean;
  /** Only the daemon was stopped; containers and the network kept working. */
  readonly onlyDaemon?: boolean;
  /** How long the loss can affect other hosts. Absent: {@link LOSS_MS}. */
  readonly effectMs?: number;
  readonly startMs: number;
  /** When the change was complete or the host returned. */
  readonly endMs: number;
}

/** How long the loss of a host may affect others. New connections must work after 5 s. */
export const LOSS_MS = 5_000;
/** How long a returned host may take to update its network state. Until then, its clients may fail. */
export const RETURN_MS = 5_000;

/** At a power cut, processes end before the network does, so connections can be refused for this time. */
export const DYING_MS = 1_000;

/** Reasons of failures without any response. All others come from a running host. */
const SILENCE = /ETIMEDOUT|EAGAIN|EINPROGRESS|EHOSTUNREACH|ENETUNREACH|late|dns-timeout/;

/** A stopped daemon does not resolve names. If its node is marked as down, existing connections to its tasks end. */
function isByDaemon({ from, kind, answeringHost, reason, startMs }: Failure, event: TrialEvent): boolean {
  if (startMs > event.endMs + RETURN_MS) return false;
  if (reason.startsWith('name/')) return from === event.lost;
  return (kind === 'kept' || kind === 'flow') && answeringHost === event.lost;
}

/** Returns whether the event explains the failure. */
export function isExplained(failure: Failure, event: TrialEvent): boolean {
  const { lost } = event;
  if (lost === undefined || failure.endMs < event.startMs) return false;
  if (event.onlyDaemon === true) return isByDaemon(failure, event);
  // Clients on the host, or that connect through it, can fail until it has returned.
  if (failure.from === lost || failure.target === lost) return failure.startMs <= event.endMs + RETURN_MS;
  if (failure.startMs > event.startMs + (event.effectMs ?? LOSS_MS)) return false;
  if (failure.startMs <= event.startMs + DYING_MS && event.losesPower === true) return true;
  const isExisting = failure.kind === 'kept' || failure.kind === 'flow';
  // The host of an existing connection is known from earlier responses. For a new connection, it is not.
  if (isExisting && failure.answeringHost !== '' && !failure.reason.startsWith('connect')) {
    return failure.answeringHost === lost;
  }
  return SILENCE.test(failure.reason);
}

/** Returns the failures that no event explains. */
export function unexplained(failures: readonly Failure[], events: readonly TrialEvent[]): readonly Failure[] {
  return failures.filter((failure) => !events.some((event) => isExplained(failure, event)));
}

/** Returns for each lost host the time until the last failed request on other hosts, explained or not. */
export function gapsMs(
  failures: readonly Failure[],
  events: readonly TrialEvent[],
): readonly { readonly what: string; readonly gapMs: number }[] {
  return events.flatMap((event) => {
    if (event.lost === undefined) return [];
    const felt = failures
      .filter(({ from, target }) => from !== event.lost && target !== event.lost)
      .filter(({ startMs, endMs }) => endMs >= event.startMs && startMs <= event.endMs + RETURN_MS)
      .map(({ startMs }) => startMs - event.startMs);
    return [{ what: event.what, gapMs: Math.max(0, ...felt) }];
  });
}

/** Formats a failure with the events at that time. */
export function formatFailure(failure: Failure, events: readonly TrialEvent[], originMs: number): string {
  const { from, kind, target, answeringHost, reason, startMs, endMs } = failure;
  const at = (ms: number) => ((ms - originMs) / 1_000).toFixed(2);
  const near = events
    .filter((event) => event.startMs <= endMs && startMs <= event.endMs + 2 * RETURN_MS)
    .map((event) => `${event.what} (${at(event.startMs)}–${at(event.endMs)} s)`);
  const answered = answeringHost === '' ? '' : `, answered before by ${answeringHost}`;
  return `${at(startMs)}–${at(endMs)} s ${from} → ${target} ${kind}: ${reason}${answered}; at that time: ${near.join(', ') || 'nothing'}`;
}
