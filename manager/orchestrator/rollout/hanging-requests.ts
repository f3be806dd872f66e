// A request that gets no answer is logged only at its timeout, which may never come, or as one that its client has left.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { MIN_HANGING_REQUESTS } from '../../../lib/services/load-windows.ts';
import { type ServicePass, waitsUntil } from '../pass.ts';

/** The default timeout of domains, so long polls and slow starts that work with it still pass. */
export const MAX_HANGING_MS = 60_000;

/** Tasks that have answered within this time do not hang. It spans two reports of a node. */
const QUIET_MS = 2_000;

export const HANGING_REASON = 'its requests have no answer yet';

export interface HangingRequests {
  readonly count: number;
  /** False while the answers may still come. */
  readonly isOverdue: boolean;
}

/**
 * Returns the requests since the last answer of the tasks. A few only count, for a while, if there was no answer at
 * all. A lost node cannot tell whether its requests got one.
 */
export function hangingRequests(scope: ServicePass, tasks: readonly Task[]): HangingRequests | undefined {
  const { view, context, service } = scope;
  const ids = new Set(tasks.map(({ id }) => id));
  const known = [...(context.loads?.get(service.id)?.nodes ?? [])].flatMap(([nodeId, { sent = [] }]) => {
    const node = view.nodes.get(nodeId);
    return node === undefined || isSilent(node) ? [] : sent.filter(({ taskId }) => ids.has(taskId));
  });
  const answeredAtMs = known.reduce((atMs, { lastAnswerAtMs = 0 }) => Math.max(atMs, lastAnswerAtMs), 0);
  if (context.nowMs < answeredAtMs + QUIET_MS) return undefined;
  const later = known.filter(({ lastSentAtMs }) => lastSentAtMs > answeredAtMs);
  const count = later.reduce((sum, { unanswered }) => sum + unanswered, 0);
  const timesMs = later.flatMap(({ unansweredAtMs }) => unansweredAtMs).sort((left, right) => left - right);
  const [firstMs, enoughMs] = [timesMs[0], timesMs[MIN_HANGING_REQUESTS - 1]];
  if (enoughMs !== undefined)
    return { count, isOverdue: !waitsUntil(scope, Math.max(enoughMs, answeredAtMs) + MAX_HANGING_MS) };
  const isAwaited =
    answeredAtMs === 0 && firstMs !== undefined && waitsUntil(scope, firstMs + MAX_HANGING_MS);
  return isAwaited ? { count, isOverdue: false } : undefined;
}
