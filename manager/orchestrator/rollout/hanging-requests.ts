// A request that gets no answer is logged only at its timeout, which may never come, or as one that its client has left.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import { isWanted, type Release, type Task } from '../../../lib/domain/objects.ts';
import {
  type Answers,
  addCounts,
  addTotals,
  MIN_HANGING_REQUESTS,
  NO_REQUESTS,
  NO_TOTALS,
  type ProxyTotals,
  requestsSince,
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

interface Unanswered extends ProxyTotals {
  /** The number of requests that have ended without an answer. */
  readonly left: number;
  /** Their share in the access logs. */
  readonly loggedShare: number;
}

function unansweredAt({ context, service }: ServicePass, tasks: readonly Task[]): Unanswered {
  const window = context.loads?.get(service.id);
  const versions = [...new Set(tasks.map(({ specVersion }) => specVersion))];
  const totals = versions
    .map((version) => window?.versions?.get(version) ?? NO_TOTALS)
    .reduce(addTotals, NO_TOTALS);
  const { requests, responseTimes } = versions
    .map((specVersion) =>
      window === undefined ? NO_REQUESTS : requestsSince(window, { sinceMs: 0, specVersion }),
    )
    .reduce((sum, counts) => addCounts(sum, counts), NO_REQUESTS);
  // Both are too low: each open stream hides one in the totals, and the log only counts since the leader has asked.
  const logged = responseTimes.reduce((rest, count) => rest - count, requests);
  // Nodes of 0.4.0 report no totals.
  const others = Math.max(0, requests - totals.ended);
  const all = addTotals(totals, { sent: others, answered: others, ended: others });
  return {
    ...all,
    left: Math.max(0, totals.ended - totals.answered, logged),
    loggedShare: logged / (requests || 1),
  };
}

/**
 * Returns the requests of a release, with those as errors that have no answer beyond the share at the old version, because
 * visitors also leave good long polls. Returns undefined unless there are clearly more.
 */
export function extraUnanswered(
  scope: ServicePass,
  release: Release,
  which: 'ended' | 'also open',
): Answers | undefined {
  const tasks = scope.view.tasksOfService(scope.service.id).filter(isWanted);
  const old = unansweredAt(
    scope,
    tasks.filter((task) => !isOfRelease(release, task)),
  );
  const { sent, answered, left } = unansweredAt(
    scope,
    tasks.filter((task) => isOfRelease(release, task)),
  );
  // The share of a new version is of all its requests, because the first long polls to end are those that were left.
  const errors = which === 'ended' ? left : sent - answered;
  const [oldErrors, oldRequests] =
    which === 'ended' ? [old.left, old.ended] : [old.sent - old.answered, old.sent];
  // The fewer requests the old version had, the closer its share is to a half.
  const expected = sent * Math.max((oldErrors + 1) / (oldRequests + 2), old.loggedShare);
  const extra = Math.min(sent, Math.round(errors - expected));
  const isClear =
    extra >= Math.max(MIN_HANGING_REQUESTS, sent * USUAL_SPREAD) && isSignificant(errors, expected);
  return isClear ? { requests: sent, errors: extra } : undefined;
}
