import type { Service } from '../domain/objects.ts';
import { isReleasing } from './release.ts';

/** The upper bounds of the response times that nodes count, ascending. One more count is for longer times. */
export const RESPONSE_BOUNDS_MS = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000];

/** For how long the leader keeps the numbers of a service. */
export const LOAD_WINDOW_MS = 10 * 60_000;

/** Web requests that were sent to tasks. */
export interface RequestCounts {
  readonly requests: number;
  /** Answers with a status from 500 on, and incomplete ones. */
  readonly errors: number;
  /** The number of requests for each of {@link RESPONSE_BOUNDS_MS}, and for longer times. */
  readonly responseTimes: readonly number[];
}

/** The requests for a task up to a moment, since the leader began to count. */
export interface RequestTotals extends RequestCounts {
  readonly atMs: number;
}

/** A task that nodes reported, also when it has ended since. */
export interface TaskWindow {
  /** The version of the service; undefined for requests that found no task. */
  readonly specVersion: number | undefined;
  /** Oldest first. Totals that did not change are left out. */
  readonly history: readonly RequestTotals[];
}

/** The load of a service at one moment, from the latest reports of all nodes. */
export interface LoadSample {
  readonly atMs: number;
  /** The number of tasks that accept traffic. */
  readonly ready: number;
  /** How many of them have a known use of processors and memory. The next two fields are their sums. */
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
  /** Since when the numbers of all nodes are included; undefined while a node does not report. */
  readonly completeSinceMs: number | undefined;
  /** IDs of connected nodes whose version does not report the load. */
  readonly silentNodes: readonly string[];
  /** By task ID; empty for requests that found no task. */
  readonly tasks: ReadonlyMap<string, TaskWindow>;
  /** One for each second, oldest first. */
  readonly samples: readonly LoadSample[];
}

/** The leader's numbers by service ID. A new leader starts without any. */
export type LoadWindows = ReadonlyMap<string, LoadWindow>;

export function needsLoad(service: Service): boolean {
  return service.spec.autoscale !== undefined || isReleasing(service);
}

export const NO_REQUESTS: RequestCounts = {
  requests: 0,
  errors: 0,
  responseTimes: RESPONSE_BOUNDS_MS.map(() => 0).concat(0),
};

/** Returns the sum, or with the sign -1 the difference. */
export function addCounts(one: RequestCounts, other: RequestCounts, sign: 1 | -1 = 1): RequestCounts {
  return {
    requests: one.requests + sign * other.requests,
    errors: one.errors + sign * other.errors,
    responseTimes: one.responseTimes.map((count, index) => count + sign * (other.responseTimes[index] ?? 0)),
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

/** Returns the time within which a share of the requests was answered: 0.95. Undefined without answers. */
export function responseTimeMs({ responseTimes }: RequestCounts, share: number): number | undefined {
  const total = responseTimes.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let left = total * share;
  for (const [index, boundMs] of RESPONSE_BOUNDS_MS.entries()) {
    const count = responseTimes[index] ?? 0;
    const fromMs = RESPONSE_BOUNDS_MS[index - 1] ?? 0;
    if (left <= count && count > 0) return fromMs + ((boundMs - fromMs) * left) / count;
    left -= count;
  }
  return RESPONSE_BOUNDS_MS.at(-1);
}

/** Returns how many requests took longer than a time, assuming that they are spread evenly between two bounds. */
export function slowerThan({ responseTimes }: RequestCounts, limitMs: number): number {
  return responseTimes.reduce((sum, count, place) => {
    const fromMs = RESPONSE_BOUNDS_MS[place - 1] ?? 0;
    const boundMs = RESPONSE_BOUNDS_MS[place] ?? Number.POSITIVE_INFINITY;
    if (limitMs >= boundMs) return sum;
    if (limitMs <= fromMs || !Number.isFinite(boundMs)) return sum + count;
    return sum + (count * (boundMs - limitMs)) / (boundMs - fromMs);
  }, 0);
}
