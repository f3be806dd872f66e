import { cutOffReason, losesReach } from '../../../lib/cluster/cut-off.ts';
import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import {
  isTerminal,
  isWanted,
  type Release,
  type ReleaseFailure,
  type ReleaseNumbers,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { slotKeyOf, taskPlace } from '../../../lib/identifiers.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  addCounts,
  isFailing,
  LOAD_WINDOW_MS,
  requestsSince,
  responseTimeMs,
  slowerThan,
} from '../../../lib/services/load-windows.ts';
import { canFallBack } from '../../../lib/services/previous-version.ts';
import {
  DEFAULT_KEEP_MS,
  DEFAULT_PAUSE_MS,
  failureText,
  hasAllTraffic,
  isLastStep,
  isMeasured,
  isOfRelease,
  isReleasing,
  type Judgement,
  judgeNumbers,
  newTasksOf,
  releaseText,
  shareOfStep,
  withdrawRelease,
  withNextStep,
} from '../../../lib/services/release.ts';
import { endedByItself, mayRestart } from '../../../lib/services/restart-rule.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { withoutTakenClaims } from '../../rules/versions/held-claims.ts';
import { modeOfOldVersion } from '../../rules/versions/only-writer.ts';
import type { OutdatedCheck } from '../../rules/versions/outdated.ts';
import { phaseOf } from '../../rules/versions/phase.ts';
import { outcomeOfVersion, revisionChanges } from '../../rules/versions/service-revisions.ts';
import { stopFirstVolume } from '../../rules/volumes/volume-places.ts';
import { accessKeeperOf, withSitesInReason } from '../../rules/web/rollback-access.ts';
import { hasWebServer } from '../../store/core/manager-formats.ts';
import type { Decide, DecisionContext, StoreView } from '../../store/store.ts';
import { stoppedByManagers } from '../leaving.ts';
import {
  addChanges,
  createPass,
  existingServices,
  isFull,
  put,
  type ServicePass,
  toDecision,
  waitsUntil,
  wakeAt,
} from '../pass.ts';
import { endedWithin, isRunning } from '../slots.ts';
import { kindsOfRequests, lastAnswersAt } from './failing-requests.ts';
import {
  areManyWaiting,
  HANGING_REASON,
  hangingRequests,
  MAX_HANGING_MS,
  requestsGivenUp,
} from './hanging-requests.ts';
import { CATCH_UP_MS, followWatch, isCatchingUp, unknownRequests } from './interruptions.ts';
import { describeFailure, listenWaitMs, monitorMs } from './update-progress.ts';

/**
 * Advances releases (canary and blue-green updates). A release shifts traffic step by step from the old version to a
 * new version that runs beside it, and back if the new version fails. All its state is in the store, so any manager can
 * continue. The controllers for replicas and restarts maintain the tasks of both versions (`lanes.ts`).
 */
export const decideReleases: Decide = (view, context, focus) => {
  const pass = createPass();
  for (const service of existingServices(pass, view, focus)) {
    const phase = phaseOf(service);
    if ('release' in phase) advance({ pass, view, context, service, release: phase.release });
  }
  return toDecision(pass);
};

interface ReleasePass extends ServicePass {
  readonly release: Release;
}

/**
 * Returns the service with a release of its new specification. Returns undefined if an ordinary update must replace the
 * tasks: for example, when the service has no release policy, or no old version could serve the traffic.
 */
export function beginRelease(
  view: StoreView,
  { nowMs }: DecisionContext,
  service: Service,
  isOutdated: OutdatedCheck,
): Service | undefined {
  const { spec, previousSpec = spec, specVersion, unproven } = service;
  const { release: policy, mode } = spec;
  if (policy === undefined || mode.kind !== 'replicated' || mode.replicas === 0) return undefined;
  if (unproven !== 'spec' || !canFallBack(service) || stopFirstVolume(view, service) !== undefined)
    return undefined;
  // Old tasks that are only starting, or were lost with their node, will serve again.
  const cannotStart = view.tasksOfService(service.id).filter(isOutdated).every(hasNeverStarted);
  if (cannotStart && outcomeOfVersion(view, service, previousSpec.task) !== 'ran') return undefined;
  const release: Release = {
    state: 'starting',
    sinceMs: nowMs,
    startedAtMs: nowMs,
    newVersion: specVersion,
    policy,
    step: 0,
    share: 0,
  };
  return withRelease(service, release);
}

/** Reports whether the task belongs to the first version of its service, and has found a reason why it cannot run. */
function hasNeverStarted({ specVersion, runningSinceMs, restarts, status }: Task): boolean {
  return specVersion === 1 && runningSinceMs === undefined && (status.error ?? restarts) !== undefined;
}

/**
 * Returns the service with the release, and with its progress in the update status, because Docker's clients wait until
 * that status is `completed`. A blue-green update counts as completed after the traffic switch, while the old tasks
 * still run.
 */
function withRelease(service: Service, release: Release, blocker?: string): Service {
  const { state, sinceMs, startedAtMs, policy } = release;
  const next = { ...service, release };
  const progress = blocker === undefined ? releaseText(next) : `${releaseText(next)}, ${blocker}`;
  if (state === 'keeping' && policy.kind === 'blue-green') {
    const message = `update completed, ${progress}`;
    return { ...next, updateStatus: { state: 'completed', startedAtMs, completedAtMs: sinceMs, message } };
  }
  const message = `update in progress, ${progress}`;
  return { ...next, updateStatus: { state: 'updating', startedAtMs, message } };
}

function advance(scope: ReleasePass): void {
  const { pass, service } = scope;
  if (isReleasing(service) && followWatch(scope)) return;
  const next = nextService(scope);
  if (!isSameData(next, service)) put(pass, next);
}

/** Returns the service after the next step of its release, and stops the tasks of an abandoned version. */
function nextService(scope: ReleasePass): Service {
  const { view, service, release } = scope;
  const tasks = view.tasksOfService(service.id);
  if (release.state === 'withdrawing') return stopNewTasks(scope, tasks);
  if (release.state === 'finishing') return stopOldTasks(scope, tasks);
  if (service.specVersion !== release.newVersion) return endSuperseded(scope);
  if (replicasOf(service.spec.mode) === 0) {
    if (service.spec.autoscale?.minReplicas !== 0) return endStopped(scope);
    // decideAutoscale starts the tasks that the step needs.
    if (release.state === 'starting') return service;
  }
  const failure = findFailure(scope, tasks);
  if (failure !== undefined) return withdraw(scope, failure);
  if (release.state === 'starting') return withRelease(service, awaitTasks(scope, tasks));
  return isMeasuringRequests(scope) ? judgeStep(scope) : withRelease(service, awaitStep(scope));
}

/** Withdraws a version whose requests miss a limit. A step ends only on the current numbers of all nodes. */
function judgeStep(scope: ReleasePass): Service {
  const { pass, context, service, release } = scope;
  const { nowMs } = context;
  const dueAtMs = (release.numbers?.untilMs ?? release.sinceMs) + MEASURE_MS;
  wakeAt(pass, nowMs < dueAtMs ? dueAtMs : nowMs + MEASURE_MS);
  const stored = nowMs < dueAtMs ? scope : withCurrentNumbers(scope);
  const isEnding = awaitStep(stored) !== stored.release;
  const current = isEnding ? withCurrentNumbers(scope) : stored;
  for (const kind of kindsOfRequests(current)) {
    const judgement = judgeAnswers(kind === current ? kind : withCurrentNumbers(kind));
    if (judgement.verdict === 'bad')
      return withdraw(current, { failure: judgement.failure, text: failureText(judgement.failure) ?? '' });
  }
  const blocker = isEnding && isMeasured(release.policy) ? reasonToWait(scope) : undefined;
  return withRelease(service, blocker === undefined ? awaitStep(current) : stored.release, blocker);
}

function runningNewTasks({ view, service, release }: ReleasePass): readonly Task[] {
  return view.tasksOfService(service.id).filter((task) => isOfRelease(release, task) && isRunning(task));
}

/** Both versions run meanwhile, and the user can decide, so the wait for reports has no deadline. */
function reasonToWait(scope: ReleasePass): string | undefined {
  for (const kind of kindsOfRequests(scope)) {
    if (hangingRequests(kind, runningNewTasks(scope))?.isOverdue === false) return HANGING_REASON;
    if (areManyWaiting(kind, scope.release)) return 'many of its requests have no answer yet';
  }
  return unknownRequests(scope, stepEndMs(scope))?.reason;
}

/**
 * The numbers miss that requests hang, or that their visitors give up. They also lack those before the first report to
 * this leader, of which the nodes remember the last ones.
 */
function judgeAnswers(scope: ReleasePass): Judgement {
  const { policy, numbers, sinceMs } = scope.release;
  const judgement = judgeNumbers(policy, numbers);
  if (judgement.verdict === 'bad' || numbers === undefined) return judgement;
  const tasks = runningNewTasks(scope);
  const hasGap = numbers.sinceMs > Math.max(sinceMs, numbers.untilMs - LONGEST_WINDOW_MS);
  const last = hasGap && judgement.verdict === 'few' ? lastAnswersAt(scope, tasks).filter(isFailing) : [];
  const { count = 0, isOverdue = false } = hangingRequests(scope, tasks) ?? {};
  const unanswered = [
    isOverdue ? { requests: count, errors: count } : [],
    requestsGivenUp(scope, scope.release) ?? [],
  ].flat();
  const others = [
    ...last.map(({ requests, errors }) => ({ requests, errors: Math.round(errors), slow: 0, latencyMs: 0 })),
    ...unanswered.map((one) => ({ ...one, slow: one.errors, latencyMs: MAX_HANGING_MS })),
  ];
  return others.map((one) => judgeNumbers(policy, one)).find(({ verdict }) => verdict === 'bad') ?? judgement;
}

function withCurrentNumbers(scope: ReleasePass): ReleasePass {
  const numbers = measure(scope);
  const { numbers: _, ...others } = scope.release;
  const release: Release = numbers === undefined ? others : { ...others, numbers };
  return { ...scope, service: { ...scope.service, release }, release };
}

/** Ends a release that a later change of the service has superseded, so that the next release can begin. */
function endSuperseded({ context, service, release }: ReleasePass): Service {
  const sinceMs = context.nowMs;
  const next: Release = hasAllTraffic(service)
    ? { ...release, state: 'finishing', sinceMs }
    : { ...release, state: 'withdrawing', sinceMs, share: 0, failure: { cause: 'replaced' } };
  return { ...service, release: next };
}

/** Ends the release of a service that a user has stopped. Unless it had succeeded, it begins again with the next start. */
function endStopped(scope: ReleasePass): Service {
  const { updateStatus: _, ...service } = endSuperseded(scope);
  return service;
}

interface Failure {
  readonly failure: ReleaseFailure;
  readonly text: string;
}

/** Returns the failure when too many slots of the new version have failed, or do not start in time. */
function findFailure(scope: ReleasePass, tasks: readonly Task[]): Failure | undefined {
  const { service, release } = scope;
  const { update } = service.spec;
  const newTasks = tasks.filter((task) => isOfRelease(release, task) && task.desiredState !== 'REMOVE');
  const failed = newTasks.filter(
    (task) => task.standsInFor === undefined && hasFailed(task, monitorMs(update)),
  );
  const count = new Set(failed.map(slotKeyOf)).size;
  const total = newTasksOf(release, replicasOf(service.spec.mode));
  const [first] = failed;
  if (first !== undefined && count / total > update.maxFailureRatio) {
    return { failure: { cause: 'task', taskId: first.id }, text: describeFailure(first) };
  }
  const { nodes } = scope.view;
  const old = tasks.filter((task) => isRunning(task) && !isOfRelease(release, task));
  const wanted = newTasks.filter(isWanted);
  const lost = wanted.filter((next) => old.length > 0 && old.every((task) => losesReach(nodes, task, next)));
  if (lost[0] !== undefined && (release.state === 'starting' || lost.length === wanted.length))
    return { failure: { cause: 'task', taskId: lost[0].id }, text: cutOffReason(nodes, lost[0]) };
  const late = newTasks.find((task) => isWanted(task) && !isServing(task));
  if (release.state !== 'starting' || late === undefined || !isOverdue(scope, wanted)) return undefined;
  const text = `${taskPlace(late)} did not start in time: ${late.status.error ?? late.status.message}`;
  return { failure: { cause: 'task', taskId: late.id }, text };
}

/** A program that ends as its restart policy expects has not failed. */
function hasFailed(task: Task, monitorTimeMs: number): boolean {
  const { state, health } = task.status;
  if (!isTerminal(state)) return isWanted(task) && health === 'unhealthy';
  if (!endedByItself(task)) return false;
  return state === 'FAILED' || state === 'REJECTED' || (endedWithin(task, monitorTimeMs) && mayRestart(task));
}

function isServing(task: Task): boolean {
  const { health } = task.status;
  return isRunning(task) && (health === undefined || health === 'healthy' || health === 'failing');
}

/** Reports whether the tasks of this step should run by now. */
function isOverdue({ pass, context, service, release }: ReleasePass, tasks: readonly Task[]): boolean {
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = service.spec.update;
  return (
    deadlineMs !== 0 && !waitsUntil({ pass, context }, release.sinceMs + deadlineMs + listenWaitMs(tasks))
  );
}

/** Returns to the old version, whose tasks still run. */
function withdraw({ pass, view, context, service }: ReleasePass, { failure, text }: Failure): Service {
  const { nowMs } = context;
  const reason = `update rolled back: ${text}`;
  const mode = modeOfOldVersion(view, service);
  const withdrawn = withdrawRelease(service, { failure, reason, mode }, nowMs, accessKeeperOf(view, service));
  const next = withSitesInReason(view, withoutTakenClaims(view, service, withdrawn));
  const authorship = { nowMs, author: 'automatic rollback' };
  addChanges(pass, revisionChanges(view, service, next, authorship, 'failed'));
  return next;
}

/** Gives the new version its share of the traffic when all tasks of the step are ready. */
function awaitTasks({ view, context, service, release }: ReleasePass, tasks: readonly Task[]): Release {
  const ready = tasks.filter(
    (task) =>
      isOfRelease(release, task) && isServing(task) && view.nodes.get(task.nodeId)?.status.state === 'ready',
  );
  if (ready.length < newTasksOf(release, replicasOf(service.spec.mode))) return release;
  const state = isLastStep(release) ? 'keeping' : 'watching';
  return { ...release, state, sinceMs: context.nowMs, share: shareOfStep(release) };
}

/** Reports whether nodes measure the new version's responses. In a forecast (plan/forecast.ts), they never do. */
function isMeasuringRequests({ view, context, service, release }: ReleasePass): boolean {
  const isRouted = release.share > 0 && ingressOf(service.spec) !== undefined && hasWebServer(view);
  return isRouted && context.loads !== undefined;
}

/** The interval at which the request statistics of the new version are read, stored and judged. */
const MEASURE_MS = 2_000;
/** The longest period that is measured. The margin ensures that the leader still has a sample from its start. */
const LONGEST_WINDOW_MS = LOAD_WINDOW_MS - 30_000;

/** Returns the request statistics of the new version in the current step, as far as this leader knows them. */
function measure({ context, service, release }: ReleasePass): ReleaseNumbers | undefined {
  const { nowMs, loads } = context;
  const window = loads?.get(service.id);
  if (window === undefined || window.nodes.size === 0) return undefined;
  const countedSinceMs = Math.max(...window.nodes.values().map((report) => report.sinceMs));
  const sinceMs = Math.max(release.sinceMs, countedSinceMs, nowMs - LONGEST_WINDOW_MS);
  const counts = requestsSince(window, { sinceMs, specVersion: release.newVersion });
  const old = addCounts(requestsSince(window, { sinceMs }), counts, -1);
  const oldLatencyMs = Math.ceil(responseTimeMs(old, 0.95) ?? 0);
  const { latencyMs } = release.policy;
  return {
    sinceMs,
    untilMs: nowMs,
    requests: counts.requests,
    errors: counts.errors,
    slow: latencyMs === undefined ? 0 : Math.round(slowerThan(counts, latencyMs)),
    latencyMs: Math.ceil(responseTimeMs(counts, 0.95) ?? 0),
    ...(old.requests > 0
      ? { old: { requests: old.requests, errors: old.errors, latencyMs: oldLatencyMs } }
      : {}),
  };
}

/** Returns when the current step may end: after its pause, or after the time for which the old tasks are kept. */
function stepEndMs({ service, release }: ReleasePass): number {
  const { state, share, sinceMs, policy } = release;
  const { kind, keepMs = DEFAULT_KEEP_MS, pauseMs = DEFAULT_PAUSE_MS } = policy;
  const monitorTimeMs = monitorMs(service.spec.update);
  if (state === 'keeping') return sinceMs + (kind === 'canary' ? monitorTimeMs : keepMs);
  return sinceMs + (share === 0 ? monitorTimeMs : pauseMs);
}

/** Returns the release with its next step, or the same object while the current one goes on. */
function awaitStep(scope: ReleasePass): Release {
  const { context, release } = scope;
  const isOver = release.state === 'keeping' ? isKeepingOver(scope) : isPromotionDue(scope);
  return isOver ? withNextStep(release, context.nowMs) : release;
}

/** Reports whether the pause of the current step is over, and the statistics of a full window are good. */
function isPromotionDue(scope: ReleasePass): boolean {
  const { policy, numbers, sinceMs } = scope.release;
  const untilMs = stepEndMs(scope);
  if (policy.promote === 'manual' || waitsUntil(scope, untilMs)) return false;
  if (!isMeasuringRequests(scope) || !isMeasured(policy)) return true;
  const measuredMs = numbers === undefined ? 0 : numbers.untilMs - numbers.sinceMs;
  const hasFullWindow = measuredMs >= Math.min(untilMs - sinceMs, LONGEST_WINDOW_MS);
  return hasFullWindow && judgeNumbers(policy, numbers).verdict === 'good';
}

/** A new leader counts the requests at a node only from its first report on, and needs some of them too. */
function isKeepingOver(scope: ReleasePass): boolean {
  const { sinceMs, startedAtMs, numbers } = scope.release;
  const untilMs = stepEndMs(scope);
  const countedUntilMs = (numbers?.sinceMs ?? sinceMs) + Math.min(untilMs - sinceMs, CATCH_UP_MS);
  return !waitsUntil(scope, Math.max(untilMs, countedUntilMs)) && !isCatchingUp(scope, startedAtMs, untilMs);
}

function stopOldTasks({ pass, context, service, release }: ReleasePass, tasks: readonly Task[]): Service {
  for (const task of tasks) {
    if (!isWanted(task) || isOfRelease(release, task)) continue;
    if (isFull(pass)) return service;
    put(pass, stoppedByManagers(task, 'the new version has replaced it'));
  }
  const { nowMs } = context;
  const ended: Service = { ...service, release: { ...release, state: 'promoted', sinceMs: nowMs } };
  if (service.specVersion !== release.newVersion) return ended;
  const { completedAtMs = nowMs } = service.updateStatus ?? {};
  const times = { startedAtMs: release.startedAtMs, completedAtMs };
  const { unproven: _, ...proven } = ended;
  return { ...proven, updateStatus: { state: 'completed', ...times, message: 'update completed' } };
}

/** Stops the tasks of the new version. An ordinary rollback or update then replaces what still differs. */
function stopNewTasks({ pass, context, service, release }: ReleasePass, tasks: readonly Task[]): Service {
  const reason = service.updateStatus?.reason ?? 'a later version replaces this one';
  for (const task of tasks) {
    if (!isWanted(task) || task.specVersion !== release.newVersion) continue;
    if (isFull(pass)) return service;
    put(pass, { ...stoppedByManagers(task, reason), withdrawnBecause: reason });
  }
  return { ...service, release: { ...release, state: 'withdrawn', sinceMs: context.nowMs } };
}
