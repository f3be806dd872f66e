import type { DeployReport, ServiceProgress } from '../../proto/messages.ts';

/** A service has converged once its outcome has been `settled` for this long. */
export const STABILITY_MS = 1_000;

/** The state between two observations of a service. */
export interface ProgressState {
  readonly stableSinceMs: number | undefined;
}

export type Verdict = 'waiting' | 'verifying' | 'converged' | 'failed';

/** Returns the time until {@link stepProgress} can report convergence, unless something changes. */
export function untilStableMs({ stableSinceMs }: ProgressState, nowMs: number): number {
  return stableSinceMs === undefined ? Number.POSITIVE_INFINITY : stableSinceMs + STABILITY_MS - nowMs;
}

/** Updates the state with a new observation. A service converges after {@link STABILITY_MS} without change. */
export function stepProgress(
  state: ProgressState,
  { outcome }: Pick<ServiceProgress, 'outcome'>,
  nowMs: number,
): { readonly state: ProgressState; readonly verdict: Verdict } {
  if (outcome === 'failed') return { state, verdict: 'failed' };
  if (outcome === 'waiting') return { state: { stableSinceMs: undefined }, verdict: 'waiting' };
  const stableSinceMs = state.stableSinceMs ?? nowMs;
  const verdict = nowMs - stableSinceMs >= STABILITY_MS ? 'converged' : 'verifying';
  return { state: { stableSinceMs }, verdict };
}

export function serviceLine(name: string, { running, desired, slots, note }: ServiceProgress): string {
  const reason = note || slots.find((slot) => !slot.done && slot.reason !== '')?.reason || '';
  return `${name} ${running}/${desired}${reason === '' ? '' : ` (${reason})`}`;
}

/** Returns a line for each service that a deploy waits for. */
export function waitingServices({ deploy, progress }: DeployReport): readonly string[] {
  return progress
    .filter(({ outcome }) => deploy.scope === 'stack' || outcome !== 'settled')
    .map((one) =>
      serviceLine(deploy.parts.find(({ id }) => id === one.serviceId)?.name ?? one.serviceId, one),
    );
}

const MAX_SHOWN = 3;

/** `waiting` has the lines of at least some of the services that do not run. */
export function stackLine(
  running: number,
  total: number,
  waiting: readonly string[],
  isDone: boolean,
): string {
  const count = `${running} of ${total} services running`;
  if (running === total && !isDone)
    return `${count}; waiting ${STABILITY_MS / 1_000} seconds to verify that tasks are stable`;
  if (waiting.length === 0) return count;
  const shown = waiting.slice(0, MAX_SHOWN);
  const more = total - running - shown.length;
  return `${count}; waiting for ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}
