// A request that gets no answer is logged only at its timeout, which may never come, or as one that its client has left.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { MIN_HANGING_REQUESTS } from '../../../lib/services/load-windows.ts';
import { type ServicePass, waitsUntil } from '../pass.ts';

/** The default timeout of domains, so long polls and slow starts that work with it still pass. */
export const MAX_HANGING_MS = 60_000;

export const HANGING_REASON = 'its requests have no answer yet';

export interface HangingRequests {
  readonly count: number;
  /** False while the answers may still come. */
  readonly isOverdue: boolean;
}

/**
 * Returns the latest requests of the tasks, if nearly all have no answer. A few only count, for a while, if the version
 * has never worked. A lost node cannot tell whether its requests got one.
 */
export function hangingRequests(scope: ServicePass, tasks: readonly Task[]): HangingRequests | undefined {
  const { view, context, service } = scope;
  const ids = new Set(tasks.map(({ id }) => id));
  const versions = new Set(tasks.map(({ specVersion }) => specVersion));
  const backlogs = [...versions].flatMap(
    (version) => context.loads?.get(service.id)?.backlogs?.get(version) ?? [],
  );
  const timesMs = backlogs
    .flatMap(({ sent }) => [...sent.values()])
    .flatMap(({ nodeId, taskId, timesMs }) => {
      const node = view.nodes.get(nodeId);
      return node === undefined || isSilent(node) || !ids.has(taskId) ? [] : timesMs;
    })
    .sort((left, right) => left - right);
  const count = backlogs.reduce((sum, { errors }) => sum + errors, 0);
  const [firstMs, enoughMs] = [timesMs[0], timesMs[MIN_HANGING_REQUESTS - 1]];
  if (enoughMs !== undefined) return { count, isOverdue: !waitsUntil(scope, enoughMs + MAX_HANGING_MS) };
  if (firstMs === undefined || backlogs.some(({ hasWorked }) => hasWorked)) return undefined;
  return waitsUntil(scope, firstMs + MAX_HANGING_MS) ? { count, isOverdue: false } : undefined;
}
