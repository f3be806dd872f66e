// A request that gets no answer is logged only at its timeout, which may never come, or as one that its client has left.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import { isWanted, type Release, type Task } from '../../../lib/domain/objects.ts';
import {
  type Answers,
  addTotals,
  MIN_HANGING_REQUESTS,
  NO_TOTALS,
} from '../../../lib/services/load-windows.ts';
import { isOfRelease, isSignificant } from '../../../lib/services/release.ts';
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

/** The share of requests without an answer may vary by this much, for example with the networks of the visitors. */
const USUAL_SPREAD = 0.1;

/**
 * Returns the requests of a release, with those as errors that are without an answer beyond the share at the old version,
 * because visitors also leave good long polls. Returns undefined unless there are clearly more. `kind` selects all
 * requests, or only those that have ended.
 */
export function extraUnanswered(
  scope: ServicePass,
  release: Release,
  kind: 'sent' | 'ended',
): Answers | undefined {
  const { view, context, service } = scope;
  const totals = context.loads?.get(service.id)?.versions;
  const answersOf = (isNew: boolean): Answers => {
    const tasks = view
      .tasksOfService(service.id)
      .filter((task) => isWanted(task) && isOfRelease(release, task) === isNew);
    const versions = [...new Set(tasks.map(({ specVersion }) => specVersion))];
    const sum = versions.map((version) => totals?.get(version) ?? NO_TOTALS).reduce(addTotals, NO_TOTALS);
    return { requests: sum[kind], errors: Math.max(0, sum[kind] - sum.answered) };
  };
  const [old, { requests, errors }] = [answersOf(false), answersOf(true)];
  // The fewer requests the old version had, the closer this is to a half.
  const expected = (requests * (old.errors + 1)) / (old.requests + 2);
  const extra = Math.round(errors - expected);
  const isClear =
    extra >= Math.max(MIN_HANGING_REQUESTS, requests * USUAL_SPREAD) && isSignificant(errors, expected);
  return isClear ? { requests, errors: extra } : undefined;
}
