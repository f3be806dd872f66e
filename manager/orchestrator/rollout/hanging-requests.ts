// A request that gets no answer is logged only at its timeout, which may never come, or as one that its client has left.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { type Answers, isFailing, sumOfAnswers } from '../../../lib/services/load-windows.ts';
import { type ServicePass, waitsUntil } from '../pass.ts';

/** The default timeout of domains, so long polls and slow starts that work with it still pass. */
export const MAX_HANGING_MS = 60_000;

export const HANGING_REASON = 'the first requests have no answer yet';

/** The errors are the requests without an answer. */
export interface HangingRequests extends Answers {
  /** False while the answers may still come. */
  readonly isOverdue: boolean;
}

/** Returns the requests of the tasks, if nearly all have no answer. A lost node cannot tell whether they got one. */
export function hangingRequests(scope: ServicePass, tasks: readonly Task[]): HangingRequests | undefined {
  const { view, context, service } = scope;
  const ids = new Set(tasks.map(({ id }) => id));
  const known = [...(context.loads?.get(service.id)?.nodes ?? [])].flatMap(([nodeId, { sent = [] }]) => {
    const node = view.nodes.get(nodeId);
    return node === undefined || isSilent(node) ? [] : sent.filter(({ taskId }) => ids.has(taskId));
  });
  const sum = sumOfAnswers(known);
  if (sum.requests === 0 || !isFailing(sum)) return undefined;
  const sinceMs = known.reduce(
    (firstMs, { hangingSinceMs = firstMs }) => Math.min(firstMs, hangingSinceMs),
    context.nowMs,
  );
  return { ...sum, isOverdue: !waitsUntil(scope, sinceMs + MAX_HANGING_MS) };
}
