// Docker's client sends a stack service by service, in any order. So the update that weakens a middleware for other
// services waits for those that arrive around it.

import type { Deploy, Service } from '../../../lib/domain/objects.ts';
import { hasEnded, isSameRun } from '../../../lib/services/deploys.ts';
import { mayServePrevious } from '../../../lib/services/release.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { usersOfHeldGuards } from './shared-guards.ts';
import { createStandings, isStable, startedAtMsOf } from './standing.ts';

/** The longest pause between two updates of one stack, if nothing says that they belong together. */
const MAX_PAUSE_MS = 10_000;
const MAX_SENDING_MS = 5 * MINUTE_MS;

interface GuardedUpdates {
  readonly isOpen: boolean;
  /** The names of the services that still have their old code. */
  readonly failed: readonly string[];
  /** The names of those whose updates have not arrived in time. */
  readonly unsent: readonly string[];
}

function isPending({ deploysBy }: StoreView, { stackCalls, number }: Deploy, id: string): boolean {
  return (
    stackCalls?.pendingIds.includes(id) === true &&
    deploysBy.ofService(id).every((one) => one.number < number)
  );
}

/** Reports whether a deploy has to hear of the next update of the service, even if that changes nothing. */
export function isAwaitedCall(view: StoreView, service: Service): boolean {
  const stack = stackOf(service);
  return (
    stack !== undefined &&
    view.deploysBy.ofStack(stack).some((one) => !hasEnded(one) && isPending(view, one, service.id))
  );
}

/** Tells how far the services have come for which the deploy of one service holds a guard. */
export function guardedUpdatesOf(view: StoreView, deploy: Deploy, nowMs: number): GuardedUpdates {
  const startedAtMs = startedAtMsOf(deploy);
  const times = view.deploysBy
    .ofStack(deploy.stack)
    .map(startedAtMsOf)
    .filter((atMs) => Math.abs(atMs - startedAtMs) < MAX_SENDING_MS);
  const firstAtMs = times.reduceRight(
    (first, atMs) => (first - atMs <= MAX_PAUSE_MS ? Math.min(first, atMs) : first),
    startedAtMs,
  );
  const firstOfRun = view.deploysBy.ofStack(deploy.stack).find((one) => isSameRun(one, deploy)) ?? deploy;
  const stateOf = (service: Service): 'serves' | 'open' | 'failed' | 'unsent' => {
    if (isPending(view, deploy, service.id)) return nowMs < startedAtMs + MAX_SENDING_MS ? 'open' : 'unsent';
    const sinceMs = deploy.stackCalls?.sentIds.includes(service.id)
      ? Math.min(startedAtMs - MAX_SENDING_MS, startedAtMsOf(firstOfRun))
      : firstAtMs;
    const last = view.deploysBy.ofService(service.id).at(-1);
    const part = last?.parts.find(({ id }) => id === service.id);
    if (last !== undefined && part !== undefined && (last.endedAtMs ?? nowMs) >= sinceMs) {
      if (!hasEnded(last) && !isStable(createStandings(view, last)(part), nowMs)) return 'open';
      if (last.action === 'rollback' || (hasEnded(last) && part.result !== 'new')) return 'failed';
    }
    if (!mayServePrevious(service)) return 'serves';
    return last === undefined || hasEnded(last) ? 'failed' : 'open';
  };
  const users = usersOfHeldGuards(view, deploy);
  return {
    isOpen: nowMs < Math.max(...times) + MAX_PAUSE_MS || users.some((one) => stateOf(one) === 'open'),
    unsent: users.filter((one) => stateOf(one) === 'unsent').map(({ spec }) => spec.name),
    failed: users.filter((one) => stateOf(one) === 'failed').map(({ spec }) => spec.name),
  };
}
