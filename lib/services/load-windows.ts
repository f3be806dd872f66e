import type { Service } from '../domain/objects.ts';
import { ingressOf } from '../ingress/ingress.ts';
import { isReleasing } from './release.ts';

/** The upper bounds of the response time buckets, ascending. An additional bucket counts slower responses. */
export const RESPONSE_BOUNDS_MS = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000];

/** How long the leader keeps the load statistics of a service. */
export const LOAD_WINDOW_MS = 10 * 60_000;

/** The load of a service counts as incomplete when a node has not reported for this time. */
export const LATE_REPORT_MS = 4_000;

/** Web requests that were sent to tasks. */
export interface RequestCounts {
  readonly requests: number;
  /** The number of responses that were incomplete or had a status of 500 or above. */
  readonly errors: number;
  /** The number of requests for each of {@link RESPONSE_BOUNDS_MS}, and for longer times. */
  readonly responseTimes: readonly number[];
}

export type Answers = Pick<RequestCounts, 'requests' | 'errors'>;

const FAILING_SHARE = 0.9;

/** Reports whether nearly all requests have failed. */
export function isFailing({ requests, errors }: Answers): boolean {
  return errors >= requests * FAILING_SHARE;
}

/** The number of requests for which a node keeps the {@link LastAnswers} of a task. */
export const REMEMBERED_ANSWERS = 10;

/** The last few requests that one node has sent to a task, also before the leader began to count. */
export interface LastAnswers extends Answers {
  readonly taskId: string;
}

/** The number of requests without an answer that it takes to fail a version. */
export const MIN_HANGING_REQUESTS = 10;

/** The requests that one node has sent to one task. */
export interface SentRequests {
  readonly nodeId: string;
  readonly taskId: string;
  readonly count: number;
  /** When the first {@link MIN_HANGING_REQUESTS} of them were reported. */
  readonly timesMs: readonly number[];
}

/** The latest requests to a version, of which nearly all have no answer. The errors are those without one. */
export interface Backlog extends Answers {
  /** Whether the version has answered earlier requests. */
  readonly hasWorked: boolean;
  readonly sent: ReadonlyMap<string, SentRequests>;
}

/** The requests that HAProxy has sent to tasks. Some end without an answer, and streams have one before they end. */
export interface ProxyTotals {
  readonly sent: number;
  readonly answered: number;
  readonly ended: number;
}

export const NO_TOTALS: ProxyTotals = { sent: 0, answered: 0, ended: 0 };

export function addTotals(left: ProxyTotals, right: ProxyTotals): ProxyTotals {
  return {
    sent: left.sent + right.sent,
    answered: left.answered + right.answered,
    ended: left.ended + right.ended,
  };
}

export interface NodeWindow {
  /** When the node began to read its last report. */
  readonly readAtMs: number;
  /** The time from which the requests at this node are counted. */
  readonly sinceMs: number;
  /** When it last reported new or open requests. */
  readonly visitedAtMs?: number;
  /** Since when requests have ended without a new record in its access log. */
  readonly unloggedSinceMs?: number | undefined;
  /** By the ID of the task. */
  readonly totals: ReadonlyMap<string, ProxyTotals>;
}

/** The cumulative request counts of a task at one time, since the leader began to count. */
export interface RequestTotals extends RequestCounts {
  readonly atMs: number;
}

/** The request history of a task, which is kept after the task has ended. */
export interface TaskWindow {
  /** The version of the service; undefined for requests that found no task. */
  readonly specVersion: number | undefined;
  /** Oldest first. Totals that did not change are left out. */
  readonly history: readonly RequestTotals[];
  /** The totals by the ID of the node that had the requests. */
  readonly byNode: ReadonlyMap<string, Answers>;
}

/** The load of a service at one moment, from the latest reports of all nodes. */
export interface LoadSample {
  readonly atMs: number;
  /** The number of tasks that accept traffic. */
  readonly ready: number;
  /** The number of ready tasks whose CPU and memory usage is known. `cpus` and `memoryBytes` are their totals. */
  readonly measured: number;
  readonly cpus: number;
  readonly memoryBytes: number;
  /** Web requests per second; absent while the report of a node is missing. */
  readonly requests?: number;
  /** Open requests and WebSockets; absent while the report of a node is missing. */
  readonly connections?: number;
}

/** The load of a service in the last minutes. */
export interface LoadWindow {
  /** The time since which all nodes have reported; undefined while a node is not reporting. */
  readonly completeSinceMs: number | undefined;
  /** IDs of connected nodes that have not reported for long, such as those of a version that cannot. */
  readonly silentNodes: readonly string[];
  /** By the ID of the node. */
  readonly nodes: ReadonlyMap<string, NodeWindow>;
  /** The time since which a node's report has been missing, by its ID. */
  readonly missingSinceMs: ReadonlyMap<string, number>;
  /** By task ID. The empty ID stands for requests that found no task. */
  readonly tasks: ReadonlyMap<string, TaskWindow>;
  /** By the ID of the node. */
  readonly lastAnswers?: ReadonlyMap<string, readonly LastAnswers[]>;
  /** By the version of the service. */
  readonly backlogs?: ReadonlyMap<number, Backlog>;
  /** The totals of all nodes, by the version of the service. They may begin long before the window. */
  readonly versions?: ReadonlyMap<number, ProxyTotals>;
  /** The questions to it as a login service, from the nodes that have had any. */
  readonly questions?: LoadWindow;
  /** One for each second, oldest first. */
  readonly samples: readonly LoadSample[];
}

/** The leader's load statistics by service ID. A new leader starts with none. */
export type LoadWindows = ReadonlyMap<string, LoadWindow>;

/** Reports whether the service is in an update that failing requests would stop. */
export function isWatchedUpdate({ spec, updateStatus }: Service): boolean {
  if (updateStatus?.state !== 'updating' || ingressOf(spec) === undefined) return false;
  return spec.update.failureAction !== 'continue' && spec.update.maxFailureRatio < 1;
}

export function needsLoad(service: Service): boolean {
  return service.spec.autoscale !== undefined || isReleasing(service) || isWatchedUpdate(service);
}

export const NO_REQUESTS: RequestCounts = {
  requests: 0,
  errors: 0,
  responseTimes: RESPONSE_BOUNDS_MS.map(() => 0).concat(0),
};

/** Returns the sum of two counts, or their difference if `sign` is -1. */
export function addCounts(left: RequestCounts, right: RequestCounts, sign: 1 | -1 = 1): RequestCounts {
  return {
    requests: left.requests + sign * right.requests,
    errors: left.errors + sign * right.errors,
    responseTimes: left.responseTimes.map((count, index) => count + sign * (right.responseTimes[index] ?? 0)),
  };
}

/**
 * Returns the requests after `sinceMs` that reached tasks of one version of the service, or of all versions. The numbers
 * are complete from `completeSinceMs` on, and exact to a few seconds.
 */
export function requestsSince(
  { tasks }: Pick<LoadWindow, 'tasks'>,
  { sinceMs, specVersion }: { readonly sinceMs: number; readonly specVersion?: number },
): RequestCounts {
  let sum = NO_REQUESTS;
  for (const task of tasks.values()) {
    const last = task.history.at(-1);
    if (last === undefined || last.atMs <= sinceMs) continue;
    if (specVersion !== undefined && task.specVersion !== specVersion) continue;
    const before = task.history.findLast(({ atMs }) => atMs <= sinceMs) ?? NO_REQUESTS;
    sum = addCounts(addCounts(sum, last), before, -1);
  }
  return sum;
}

/** Returns a quantile of the response times, such as 0.95; undefined if there were no responses. */
export function responseTimeMs({ responseTimes }: RequestCounts, share: number): number | undefined {
  const total = responseTimes.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let remaining = total * share;
  for (const [index, boundMs] of RESPONSE_BOUNDS_MS.entries()) {
    const count = responseTimes[index] ?? 0;
    const fromMs = RESPONSE_BOUNDS_MS[index - 1] ?? 0;
    if (remaining <= count && count > 0) return fromMs + ((boundMs - fromMs) * remaining) / count;
    remaining -= count;
  }
  return RESPONSE_BOUNDS_MS.at(-1);
}

/** Estimates how many requests took longer than `limitMs`, assuming an even distribution within each bucket. */
export function slowerThan({ responseTimes }: RequestCounts, limitMs: number): number {
  return responseTimes.reduce((sum, count, bucket) => {
    const fromMs = RESPONSE_BOUNDS_MS[bucket - 1] ?? 0;
    const boundMs = RESPONSE_BOUNDS_MS[bucket] ?? Number.POSITIVE_INFINITY;
    if (limitMs >= boundMs) return sum;
    if (limitMs <= fromMs || !Number.isFinite(boundMs)) return sum + count;
    return sum + (count * (boundMs - limitMs)) / (boundMs - fromMs);
  }, 0);
}
