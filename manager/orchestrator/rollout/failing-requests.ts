// A rolling update has no limits of its own for requests, so it only fails if nearly all of them do.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { holds } from '../../../lib/ingress/domain-moves.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import {
  type Answers,
  isFailing,
  isWatchedUpdate,
  type LoadWindow,
  requestsSince,
} from '../../../lib/services/load-windows.ts';
import { canFallBack } from '../../../lib/services/previous-version.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import type { OutdatedCheck } from '../../rules/versions/outdated.ts';
import { isReadyForDomains } from '../../rules/web/web-readiness.ts';
import { type ServicePass, waitsUntil, wakeAt } from '../pass.ts';
import { isRunning } from '../slots.ts';
import { HANGING_REASON, hangingRequests } from './hanging-requests.ts';
import {
  awaitReport,
  CATCH_UP_REASON,
  isCatchingUp,
  type MissingReport,
  unknownRequests,
} from './interruptions.ts';
import { monitorMs } from './update-progress.ts';

const MIN_REQUESTS = 10;
const WORKING_SHARE = 0.25;
/** A program may answer with errors while it starts: for this time, or for half of a longer monitor time. */
const WARM_UP_MS = 5_000;
const CHECK_PERIOD_MS = 1_000;
/** The time after the monitor time in which a version whose first requests have failed may get enough for a verdict. */
const MAX_DOUBT_MS = 60_000;
const DOUBT_REASON = 'the first requests have failed; waiting for more';

function isDead(last: Answers): boolean {
  return last.requests >= MIN_REQUESTS && isFailing(last);
}

function failureText({ requests, errors }: Answers): string {
  return `failed ${Math.round(errors)} of its last ${requests} requests`;
}

function hangingText(scope: ServicePass, tasks: readonly Task[]): string | undefined {
  const hanging = hangingRequests(scope, tasks);
  return hanging?.isOverdue ? `left ${hanging.count} requests without an answer` : undefined;
}

function isWorking({ requests, errors }: Answers): boolean {
  return errors <= requests * WORKING_SHARE;
}

function sumOf(answers: Iterable<Answers>): Answers {
  const sum = { requests: 0, errors: 0 };
  for (const { requests, errors } of answers) {
    sum.requests += requests;
    sum.errors += errors;
  }
  return sum;
}

function answersWhere({ lastAnswers }: LoadWindow, isCounted: (taskId: string) => boolean): Answers {
  return sumOf([...(lastAnswers?.values() ?? [])].flat().filter(({ taskId }) => isCounted(taskId)));
}

function totalsOf(
  { tasks }: LoadWindow,
  specVersion: number,
  isCounted: (nodeId: string) => boolean,
): Answers {
  const ofVersion = tasks.values().filter((task) => task.specVersion === specVersion);
  const byNode = ofVersion.flatMap((task) => task.byNode).filter(([nodeId]) => isCounted(nodeId));
  return sumOf(byNode.map(([, answers]) => answers));
}

function lastAnswersOf(window: LoadWindow, tasks: readonly Task[]): Answers {
  const ids = new Set(tasks.map(({ id }) => id));
  return answersWhere(window, (id) => ids.has(id));
}

/**
 * Returns the windows in each of which a version has to pass. Its failures at a lost node count, but nothing that such
 * a node saw outweighs the answers at the others. The history of tasks is not kept by node, so it is left out there.
 */
function windowsOf({ view, context, service }: ServicePass): readonly LoadWindow[] {
  const window = context.loads?.get(service.id);
  if (window === undefined) return [];
  const isLost = (node: Node | undefined) => node === undefined || isSilent(node);
  const nodes = new Map([...window.nodes].filter(([id]) => !isLost(view.nodes.get(id))));
  if (nodes.size === window.nodes.size) return [window];
  const lastAnswers = new Map([...(window.lastAnswers ?? [])].filter(([id]) => nodes.has(id)));
  return [window, { ...window, nodes, lastAnswers, tasks: new Map() }];
}

/** Reports whether the old version is no better. One that has never passed an update excuses nothing. */
function isExcused(
  scope: ServicePass,
  window: LoadWindow,
  isOutdated: OutdatedCheck,
  sinceMs: number,
): boolean {
  const { view, service } = scope;
  if (service.hasFailedRequests === true) return false;
  const outdated = view.tasksOfService(service.id).filter(isOutdated);
  const proven = canFallBack(service) ? outdated.filter((task) => isOfPrevious(service, task)) : outdated;
  return [outdated, proven].every((tasks) => areNoBetter(scope, window, tasks, sinceMs));
}

/** The previous version gets the secrets and configs that are rotated during an update, unless these are the update. */
function isOfPrevious({ spec, previousSpec = spec }: Service, task: Task): boolean {
  const [previous, own] = [withoutConstraints(previousSpec.task), withoutConstraints(task.spec)];
  const isRotation = isSameTaskButForContents(previous, withoutConstraints(spec.task));
  return isRotation ? isSameTaskSpec(previous, own) : isSameTaskButForContents(previous, own);
}

/**
 * That takes proof, because the counts of tasks are lost with the node that had the requests. Old tasks that still run
 * count by themselves, because they share a fault that began during the update.
 */
function areNoBetter(
  { view, service }: ServicePass,
  window: LoadWindow,
  outdated: readonly Task[],
  sinceMs: number,
): boolean {
  const { specVersion = 0 } = outdated.findLast(({ runningSinceMs }) => runningSinceMs !== undefined) ?? {};
  const known = [
    lastAnswersOf(
      window,
      outdated.filter((task) => task.specVersion === specVersion),
    ),
    lastAnswersOf(window, outdated.filter(isRunning)),
    requestsSince(window, { sinceMs, specVersion }),
  ];
  if (known.some(({ requests }) => requests > 0)) return !known.every(isWorking);
  // The limit of the task history may have removed the old tasks.
  const forgotten = answersWhere(window, (id) => !view.tasks.has(id));
  return forgotten.requests > 0 ? isFailing(forgotten) : !canFallBack(service);
}

/** A login service has to pass twice: with the requests to its domains, and with the questions about other sites. */
export function kindsOfRequests<Scope extends ServicePass>(scope: Scope): readonly Scope[] {
  const { context, service } = scope;
  const questions = context.loads?.get(service.id)?.questions;
  if (questions === undefined) return [scope];
  return [scope, { ...scope, context: { ...context, loads: new Map([[service.id, questions]]) } }];
}

/** Returns why the update has failed, if the new version fails nearly all requests and the old one did not. */
export function judgeRequests(scope: ServicePass, isOutdated: OutdatedCheck): string | undefined {
  const { pass, view, context, service } = scope;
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
  for (const judged of windowsOf(scope)) {
    const last = lastAnswersOf(judged, warm);
    const all = totalsOf(window, specVersion, (nodeId) => judged.nodes.has(nodeId));
    if (isDead(last) && isFailing(all) && !isExcused(scope, judged, isOutdated, sinceMs))
      return `the new version ${failureText(last)}`;
  }
  const text = hangingText(scope, warm);
  if (text === undefined || windowsOf(scope).every((judged) => isExcused(scope, judged, isOutdated, sinceMs)))
    return undefined;
  return `the new version ${text}`;
}

/** Returns the last answers of the tasks, with and without those at lost nodes. */
export function lastAnswersAt(scope: ServicePass, tasks: readonly Task[]): readonly Answers[] {
  return windowsOf(scope).map((window) => lastAnswersOf(window, tasks));
}

function isInDoubt(last: Answers): boolean {
  return last.requests > 0 && last.requests < MIN_REQUESTS && isFailing(last);
}

/** Returns why an update whose monitor time ended at `doneAtMs` has to go on for {@link judgeRequests}. */
export function reasonForDoubt(
  scope: ServicePass,
  isOutdated: OutdatedCheck,
  doneAtMs: number,
): string | undefined {
  const { pass, view, service } = scope;
  const { nowMs } = scope.context;
  if (!isWatchedUpdate(service)) return undefined;
  const started = view.tasksOfService(service.id).filter((task) => !isOutdated(task) && isRunning(task));
  const isHanging = hangingRequests(scope, started)?.isOverdue === false;
  const doubtful = windowsOf(scope).filter(
    (window) => isHanging || (nowMs < doneAtMs + MAX_DOUBT_MS && isInDoubt(lastAnswersOf(window, started))),
  );
  if (doubtful.length > 0) wakeAt(pass, nowMs + CHECK_PERIOD_MS);
  if (doubtful.every((window) => isExcused(scope, window, isOutdated, doneAtMs))) return undefined;
  return isHanging ? HANGING_REASON : DOUBT_REASON;
}

/** A site that is not ready must not end the service whose domains it got. */
function missingTasks(scope: ServicePass, doneAtMs: number): MissingReport | undefined {
  const { view, service } = scope;
  if (wantsNoTasks(service.spec) || isReadyForDomains(view, service)) return undefined;
  const isPredecessor = ({ leavesAtMs, handedAddresses }: Service) =>
    leavesAtMs !== undefined && handedAddresses?.items.some((address) => holds(service, address));
  return view.services.values().some(isPredecessor)
    ? awaitReport(scope, doneAtMs, 'it has no ready task')
    : undefined;
}

export interface SiteWatch {
  readonly isWatching: boolean;
  /** Why the watch goes on after the monitor time. */
  readonly doubt?: string;
  readonly failure?: string;
}

/** Watches a site for its monitor time from `sinceMs` on, without an old version to compare it with. */
export function judgeNewSite(scope: ServicePass, sinceMs: number): SiteWatch {
  const { pass, view, context, service } = scope;
  const running = view.tasksOfService(service.id).filter(isRunning);
  const kinds = kindsOfRequests(scope);
  const answers = kinds.flatMap((kind) => lastAnswersAt(kind, running));
  const last = answers.find(isDead);
  const text =
    last === undefined ? kinds.map((kind) => hangingText(kind, running)).find(Boolean) : failureText(last);
  if (text !== undefined) return { isWatching: false, failure: `it ${text}` };
  const watching = (doubt?: string): SiteWatch => {
    wakeAt(pass, context.nowMs + CHECK_PERIOD_MS);
    return { isWatching: true, ...(doubt !== undefined && { doubt }) };
  };
  const untilMs = sinceMs + service.spec.update.monitorMs;
  if (waitsUntil(scope, untilMs)) return watching();
  if (answers.some(isInDoubt) && waitsUntil(scope, untilMs + MAX_DOUBT_MS)) return watching(DOUBT_REASON);
  if (kinds.some((kind) => hangingRequests(kind, running))) return watching(HANGING_REASON);
  if (isCatchingUp(scope, service.createdAtMs, untilMs)) return watching(CATCH_UP_REASON);
  const missing = missingTasks(scope, untilMs) ?? unknownRequests(scope, untilMs);
  if (missing === undefined) return { isWatching: false };
  return missing.kind === 'wait' ? watching(missing.reason) : { isWatching: false, failure: missing.reason };
}
