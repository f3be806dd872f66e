// A rolling update has no limits of its own for requests, so only a clear contrast between the versions fails it.

import type { Task } from '../../../lib/domain/objects.ts';
import { groupBy } from '../../../lib/lists.ts';
import {
  type Answers,
  isWatchedUpdate,
  type LoadWindow,
  requestsSince,
} from '../../../lib/services/load-windows.ts';
import type { OutdatedCheck } from '../../rules/versions/outdated.ts';
import { type ServicePass, wakeAt } from '../pass.ts';
import { isRunning } from '../slots.ts';
import { monitorMs } from './update-progress.ts';

/** For each of the two versions. */
const MIN_REQUESTS = 10;
const FAILING_SHARE = 0.9;
const WORKING_SHARE = 0.25;
/** A program may answer with errors while it starts: for this time, or for half of a longer monitor time. */
const WARM_UP_MS = 5_000;
const CHECK_PERIOD_MS = 1_000;
/** The time after the monitor time in which a version whose first requests have failed may get enough for a verdict. */
const MAX_DOUBT_MS = 60_000;

function isFailing({ requests, errors }: Answers): boolean {
  return errors >= requests * FAILING_SHARE;
}

function isWorking({ requests, errors }: Answers): boolean {
  return errors <= requests * WORKING_SHARE;
}

function answersWhere({ lastAnswers }: LoadWindow, isCounted: (taskId: string) => boolean): Answers {
  const sum = { requests: 0, errors: 0 };
  for (const { taskId, requests, errors } of [...(lastAnswers?.values() ?? [])].flat()) {
    if (!isCounted(taskId)) continue;
    sum.requests += requests;
    sum.errors += errors;
  }
  return sum;
}

function lastAnswersOf(window: LoadWindow, tasks: readonly Task[]): Answers {
  const ids = new Set(tasks.map(({ id }) => id));
  return answersWhere(window, (id) => ids.has(id));
}

/** Old tasks that still run count by themselves, because they share a fault that began during the update. */
function hasWorked(
  window: LoadWindow,
  tasks: readonly Task[],
  isOutdated: OutdatedCheck,
  sinceMs: number,
): boolean {
  const outdated = tasks.filter(isOutdated);
  const stored = new Set(tasks.map(({ id }) => id));
  // The limit of the task history may have removed the old tasks.
  const forgotten = answersWhere(window, (id) => !stored.has(id));
  const specVersion = outdated.findLast(({ runningSinceMs }) => runningSinceMs !== undefined)?.specVersion;
  if (specVersion === undefined) return forgotten.requests >= MIN_REQUESTS && isWorking(forgotten);
  const last = lastAnswersOf(
    window,
    outdated.filter((task) => task.specVersion === specVersion),
  );
  const ofRunning = lastAnswersOf(window, outdated.filter(isRunning));
  const meanwhile = requestsSince(window, { sinceMs, specVersion });
  // A rollback gives the same version another number, and a version may have had few requests before the next one.
  const workingRequests = [...groupBy(outdated, (task) => task.specVersion).values()]
    .map((ofVersion) => lastAnswersOf(window, ofVersion))
    .concat(forgotten)
    .filter(isWorking)
    .reduce((sum, { requests }) => sum + requests, 0);
  return workingRequests >= MIN_REQUESTS && [last, ofRunning, meanwhile].every(isWorking);
}

/** Returns why the update has failed, if the new version fails nearly all requests and the old one did not. */
export function judgeRequests(
  { pass, view, context, service }: ServicePass,
  isOutdated: OutdatedCheck,
): string | undefined {
  const { loads, nowMs } = context;
  if (loads === undefined || !isWatchedUpdate(service)) return undefined;
  const { id, spec, specVersion } = service;
  const tasks = view.tasksOfService(id);
  const started = tasks.filter((task) => task.specVersion === specVersion && isRunning(task));
  if (started.length === 0) return undefined;
  wakeAt(pass, nowMs + CHECK_PERIOD_MS);
  const monitorTimeMs = monitorMs(spec.update);
  const warmUpMs = Math.min(monitorTimeMs, Math.max(WARM_UP_MS, monitorTimeMs / 2));
  const sinceMs = started.reduce((firstMs, task) => Math.min(firstMs, task.runningSinceMs ?? nowMs), nowMs);
  const window = loads.get(id);
  if (window === undefined || nowMs < sinceMs + warmUpMs) return undefined;
  const warm = started.filter(({ runningSinceMs = nowMs }) => nowMs >= runningSinceMs + warmUpMs);
  const last = lastAnswersOf(window, warm);
  const all = requestsSince(window, { sinceMs: 0, specVersion });
  if (last.requests < MIN_REQUESTS || !isFailing(last) || !isFailing(all)) return undefined;
  if (service.hasFailedRequests !== true && !hasWorked(window, tasks, isOutdated, sinceMs)) return undefined;
  return `the new version failed ${last.errors} of its last ${last.requests} requests, and the old one did not`;
}

function isInDoubt(last: Answers): boolean {
  return last.requests > 0 && last.requests < MIN_REQUESTS && isFailing(last);
}

/** Reports whether an update whose monitor time ended at `doneAtMs` has to go on for {@link judgeRequests}. */
export function needsMoreRequests(
  { pass, view, context: { loads, nowMs }, service }: ServicePass,
  isOutdated: OutdatedCheck,
  doneAtMs: number,
): boolean {
  const window = isWatchedUpdate(service) ? loads?.get(service.id) : undefined;
  if (window === undefined || nowMs >= doneAtMs + MAX_DOUBT_MS) return false;
  const tasks = view.tasksOfService(service.id);
  if (
    !isInDoubt(
      lastAnswersOf(
        window,
        tasks.filter((task) => !isOutdated(task) && isRunning(task)),
      ),
    )
  )
    return false;
  wakeAt(pass, nowMs + CHECK_PERIOD_MS);
  return service.hasFailedRequests === true || hasWorked(window, tasks, isOutdated, doneAtMs);
}

/** Watches a site for its monitor time from `sinceMs` on, without an old version to compare it with. */
export function judgeNewSite(
  { pass, view, context, service }: ServicePass,
  sinceMs: number,
): { readonly isWatching: boolean; readonly failure?: string } {
  const window = context.loads?.get(service.id);
  const last = window && lastAnswersOf(window, view.tasksOfService(service.id).filter(isRunning));
  const untilMs = sinceMs + service.spec.update.monitorMs + (last && isInDoubt(last) ? MAX_DOUBT_MS : 0);
  const isWatching = context.nowMs < untilMs;
  if (isWatching) wakeAt(pass, Math.min(untilMs, context.nowMs + CHECK_PERIOD_MS));
  if (last === undefined || last.requests < MIN_REQUESTS || !isFailing(last)) return { isWatching };
  return { isWatching, failure: `it failed ${last.errors} of its last ${last.requests} requests` };
}
