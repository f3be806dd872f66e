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
import { isOfRelease, isSignificant, MIN_REQUESTS } from '../../../lib/services/release.ts';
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

/** The requests of a version that have no answer. */
interface Unanswered extends ProxyTotals {
  /** The number of those that have ended. */
  readonly left: number;
  /** Their share in the access logs; 0 while those have too few requests. */
  readonly loggedShare: number;
  /** The number of those that are still open, at nodes that can be reached. */
  readonly waiting: number;
}

function unansweredAt({ view, context, service }: ServicePass, release: Release, isNew: boolean): Unanswered {
  const window = context.loads?.get(service.id);
  const tasks = view
    .tasksOfService(service.id)
    .filter((task) => isWanted(task) && isOfRelease(release, task) === isNew);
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
  const left = Math.max(0, totals.ended - totals.answered, logged);
  const current = [...view.nodes.values()]
    .flatMap((node) => (isSilent(node) ? [] : (window?.nodes.get(node.id) ?? [])))
    .flatMap((report) => tasks.flatMap(({ id }) => report.totals.get(id) ?? []))
    .reduce(addTotals, NO_TOTALS);
  const waiting = Math.max(0, Math.min(totals.sent - totals.answered - left, current.sent - current.ended));
  // Nodes of 0.4.0 report no totals.
  const others = Math.max(0, requests - totals.ended);
  const all = addTotals(totals, { sent: others, answered: others, ended: others });
  return { ...all, left, loggedShare: requests < MIN_REQUESTS ? 0 : logged / requests, waiting };
}

/** The fewer requests there were, the closer this is to a half. */
function likelyShare(count: number, requests: number): number {
  return (count + 1) / (requests + 2);
}

/** Returns by how many the count exceeds a share of the requests; 0 unless it does so clearly. */
function excessOf(count: number, requests: number, share: number): number {
  const excess = Math.min(requests, Math.round(count - requests * share));
  const isLarge = excess >= Math.max(MIN_HANGING_REQUESTS, requests * USUAL_SPREAD);
  return isLarge && isSignificant(count, requests * share) ? excess : 0;
}

/**
 * Returns the requests of a release, if clearly more end without an answer than at the old version, where visitors leave
 * good long polls too. The errors are that excess.
 */
export function requestsGivenUp(scope: ServicePass, release: Release): Answers | undefined {
  const [old, next] = [unansweredAt(scope, release, false), unansweredAt(scope, release, true)];
  // Open requests count for the new version, because the first long polls to end are those that were left.
  const errors = excessOf(next.left, next.sent, Math.max(likelyShare(old.left, old.ended), old.loggedShare));
  return errors === 0 ? undefined : { requests: next.sent, errors };
}

/** Reports whether clearly more requests wait than at the old version. Their answers or timeouts end that. */
export function areManyWaiting(scope: ServicePass, release: Release): boolean {
  const [old, next] = [unansweredAt(scope, release, false), unansweredAt(scope, release, true)];
  return excessOf(next.waiting, next.sent, likelyShare(old.waiting, old.sent)) > 0;
}
