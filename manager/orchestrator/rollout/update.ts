import { isCutOff } from '../../../lib/cluster/cut-off.ts';
import {
  isTerminal,
  isWanted,
  type Service,
  type Task,
  type UpdateState,
  type UpdateStatus,
} from '../../../lib/domain/objects.ts';
import { slotKeyOf, taskPlace } from '../../../lib/identifiers.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { createPlacementCheck, type PlacementCheck } from '../../../lib/placement/placement-check.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { stopBudget } from '../../../lib/services/disruption-budget.ts';
import { isWatchedUpdate } from '../../../lib/services/load-windows.ts';
import { canFallBack, takeBack } from '../../../lib/services/previous-version.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { waitsForPredecessor } from '../../../lib/services/sibling-tasks.ts';
import { withoutTakenClaims } from '../../rules/versions/held-claims.ts';
import { createOutdatedCheck, type OutdatedCheck } from '../../rules/versions/outdated.ts';
import { type ByPhase, phaseOf } from '../../rules/versions/phase.ts';
import { revisionChanges } from '../../rules/versions/service-revisions.ts';
import { oneNodeVolumes } from '../../rules/volumes/volume-places.ts';
import { accessKeeperOf, withSitesInReason } from '../../rules/web/rollback-access.ts';
import { hostPortKeys } from '../../store/core/node-use.ts';
import type { Decide, StoreView } from '../../store/store.ts';
import { createDependencyCheck, type DependencyCheck, withDependents } from '../dependents.ts';
import { acceptsGlobalTask, needsGlobalTask } from '../global.ts';
import { createTurns, isPaced, startingTasks } from '../leaving.ts';
import {
  addChanges,
  createPass,
  existingServices,
  isFull,
  type Pass,
  put,
  type ServicePass,
  toDecision,
  waitsUntil,
  wakeAt,
} from '../pass.ts';
import { firstDesiredState } from '../promotion.ts';
import {
  createTask,
  groupSlots,
  isRunning,
  mustListen,
  type Slot,
  slotPhase,
  withListening,
} from '../slots.ts';
import { judgeRequests, kindsOfRequests, reasonForDoubt } from './failing-requests.ts';
import { countLateStarts, judgeReach, replaceOldTasks } from './handover.ts';
import { followWatch } from './interruptions.ts';
import { beginRelease } from './releases.ts';
import { startsBeside } from './succession.ts';
import { groupObstacle, groupOf } from './update-groups.ts';
import {
  activePolicy,
  blockingReason,
  describeFailure,
  measureProgress,
  missingReports,
  monitorMs,
  type SlotProgress,
} from './update-progress.ts';

/** What this controller does in each phase. It leaves a service to other controllers, or a paused one to the user. */
const STEPS: ByPhase<'start' | 'advance' | 'leave'> = {
  steady: 'start',
  preparing: 'leave',
  'command-failed': 'leave',
  'awaiting-trial': 'start',
  releasing: 'leave',
  'ending-release': 'leave',
  updating: 'advance',
  paused: 'leave',
  'rolling-back': 'advance',
  'rollback-paused': 'leave',
};

/**
 * Rolls out a changed specification, monitors the new tasks, and pauses or rolls back after too many failures (swarmkit
 * `update/updater.go`). The progress is derived from the stored tasks, so any manager can continue.
 */
export const decideUpdate: Decide = (view, context, focus) => {
  const pass = createPass();
  const placement = createPlacementCheck();
  const dependencies = createDependencyCheck(view);
  let hasGroups = false;
  for (const service of existingServices(pass, view, withDependents(view, focus))) {
    const scope = { pass, view, context, service };
    if (jobOf(service.spec) !== undefined) {
      // Jobs have no rolling update: the next run starts at once.
      const { updateStatus, ...withoutStatus } = service;
      if (updateStatus?.state === 'rollback_started') put(pass, withoutStatus);
      else markProven(scope, (task) => task.specVersion !== service.specVersion);
      continue;
    }
    const step = STEPS[phaseOf(service).kind];
    if (step === 'leave') continue;
    hasGroups ||= step === 'advance' && groupOf(service) !== undefined;
    const isOutdated = createOutdatedCheck(view, service, placement);
    const shouldSkip = slotFilter(view, service, placement);
    if (step === 'advance') advance(scope, dependencies, isOutdated, shouldSkip);
    else startIfDue(scope, isOutdated, shouldSkip);
  }
  return hasGroups || dependencies.hasDependencies()
    ? { ...toDecision(pass), waitsFor: 'anything' }
    : toDecision(pass);
};

/** Returns a function that tells which slots to skip: those on nodes that accept no new task of a global service. */
function slotFilter(view: StoreView, service: Service, placement: PlacementCheck): (slot: Slot) => boolean {
  if (service.spec.mode.kind === 'replicated') return () => false;
  return (slot) => {
    const node = view.nodes.get(String(slot.key));
    // If the node cannot run the new image, the successor of its task waits and says so.
    const takesPart = slot.wanted.length > 0 ? acceptsGlobalTask : needsGlobalTask;
    return node === undefined || !takesPart(service, node, placement);
  };
}

function startIfDue(
  scope: ServicePass,
  isOutdated: OutdatedCheck,
  shouldSkip: (slot: Slot) => boolean,
): void {
  const { pass, view, context, service } = scope;
  // The trial waits for replicas; the tasks that are left are being removed.
  if (phaseOf(service).kind === 'awaiting-trial' && replicasOf(service.spec.mode) === 0) return;
  const tasks = view.tasksOfService(service.id);
  const isDue =
    tasks.some(isOutdated) &&
    [...groupSlots(tasks).values()].some((slot) => !shouldSkip(slot) && isSlotOutdated(slot, isOutdated));
  if (!isDue && !needsMonitoring(service, tasks, isOutdated)) {
    markProven(scope, isOutdated);
    return;
  }
  const updateStatus: UpdateStatus = {
    state: 'updating',
    startedAtMs: context.nowMs,
    message: 'update in progress',
  };
  if (!isDue) {
    // Tasks that follow in this log entry get its time, which may be before now.
    const startedAtMs = Math.min(context.nowMs, service.updatedAtMs);
    put(pass, { ...service, updateStatus: { ...updateStatus, startedAtMs } });
    return;
  }
  const recorded = withListening(service, tasks);
  put(pass, beginRelease(view, context, recorded, isOutdated) ?? { ...recorded, updateStatus });
}

/**
 * Reports whether the new version of a site that has worked needs an update, although no task is left to replace: it
 * starts from zero tasks, or its update was continued after failing requests had paused it.
 */
function needsMonitoring(service: Service, all: readonly Task[], isOutdated: OutdatedCheck): boolean {
  const { spec, specVersion, unproven, updateStatus, hasListened } = service;
  if (unproven !== 'spec' || updateStatus !== undefined || hasListened !== true) return false;
  if (ingressOf(spec) === undefined || phaseOf(service).kind !== 'steady') return false;
  const tasks = all.filter(({ desiredState }) => desiredState !== 'REMOVE');
  const current = tasks.filter((task) => task.specVersion === specVersion);
  if (current.length === tasks.length)
    return wantsReplicas(service) && current.every(({ runningSinceMs }) => runningSinceMs === undefined);
  return (
    spec.release === undefined && current.length > 0 && current.every(isRunning) && tasks.some(isOutdated)
  );
}

function wantsReplicas({ spec: { mode } }: Service): boolean {
  return mode.kind === 'replicated' && mode.replicas > 0;
}

function isSlotOutdated(slot: Slot, isOutdated: OutdatedCheck): boolean {
  if (slot.wanted.length > 0) return slot.wanted.some(isOutdated);
  const newest = slot.tasks.at(-1);
  return newest !== undefined && slotPhase(slot) === 'spent' && isOutdated(newest);
}

function advance(
  scope: ServicePass,
  dependencies: DependencyCheck,
  isOutdated: OutdatedCheck,
  shouldSkip: (slot: Slot) => boolean,
): void {
  const { pass, view, context, service } = scope;
  if (isWatchedUpdate(service) && followWatch(scope)) return;
  const tasks = view.tasksOfService(service.id);
  const progress = measureProgress(scope, tasks, isOutdated, shouldSkip);
  // An update from zero waits for `decideReplicated` to create its tasks.
  if (progress.length === 0 && wantsReplicas(service) && mustListen(service)) return;
  const ofTasks = judgeTasks(service, progress) ?? judgeReach(scope, progress, isOutdated);
  const cause =
    ofTasks ??
    kindsOfRequests(scope)
      .map((kind) => judgeRequests(kind, isOutdated))
      .find(Boolean);
  if (cause !== undefined) {
    applyFailureAction(
      ofTasks === undefined ? { ...scope, service: { ...service, hasFailedRequests: true } } : scope,
      cause,
    );
    return;
  }
  const interrupts = ({ slot }: SlotProgress) =>
    slot.wanted.some((task) => isRunning(task) && isOutdated(task));
  const obstacle = progress.some(interrupts) ? groupObstacle(scope) : undefined;
  if (obstacle?.kind === 'failure') {
    applyFailureAction(scope, obstacle.reason);
    return;
  }
  const allowed = progress.filter((entry) => obstacle === undefined || !interrupts(entry));
  const changing = progress.filter((entry) => entry.state === 'changing');
  const outdated = allowed.filter((entry) => entry.state === 'outdated');
  const { parallelism, delayMs } = activePolicy(service);
  const limit = parallelism === 0 ? Number.POSITIVE_INFINITY : parallelism;
  const moving = movingSlots(scope, isOutdated);
  const available = Math.max(0, limit - changing.length - countLateStarts(progress, isOutdated));
  const remainingParallelism = Math.max(0, available - moving.size);
  // Moving slots already count towards the parallelism.
  const outdatedMoving = outdated.filter(({ slot }) => moving.has(slot.key)).slice(0, available);
  const others = outdated.filter(({ slot }) => !moving.has(slot.key));
  for (const { slot } of [
    ...outdatedMoving,
    ...sortForUpdate(scope, others).slice(0, remainingParallelism),
  ]) {
    if (isFull(pass)) return;
    replaceSlot(scope, slot);
  }
  replaceOldTasks(pass, allowed, {
    service,
    isOutdated,
    nowMs: context.nowMs,
    remainingParallelism: remainingParallelism - Math.min(remainingParallelism, others.length),
    budget: stopBudget(service, tasks, view.nodes),
    turns: createTurns(scope, parallelism),
    view,
    mayStart: () => dependencies.areMet(service),
    mustStopFirst: () => hasPortDeadlock(view, service),
  });
  for (const { deadlineAtMs = 0 } of progress) if (deadlineAtMs > context.nowMs) wakeAt(pass, deadlineAtMs);
  for (const { settledAtMs } of changing) {
    // Wake up when the update delay ends. If it has already ended, the slot waits for a task and needs no timer.
    const delayEndMs = (settledAtMs ?? 0) + delayMs;
    if (delayEndMs > context.nowMs) wakeAt(pass, delayEndMs);
  }
  const blocker = () => blockingReason(progress, isOutdated, view.nodes) ?? dependencies.unmet(service);
  if (obstacle !== undefined) showProgress(pass, service, obstacle.reason);
  else if (outdated.length === 0 && changing.length === 0) finish(scope, progress, isOutdated);
  else showProgress(pass, service, blocker());
}

/** Returns the slots whose old task is moving to another node, which also count towards the parallelism. */
function movingSlots(scope: ServicePass, isOutdated: OutdatedCheck): ReadonlySet<Slot['key']> {
  const { view, service } = scope;
  if (!isPaced(service)) return new Set();
  const running = new Set(view.tasksOfService(service.id).filter(isRunning).map(slotKeyOf));
  const isMove = (task: Task): boolean =>
    isOutdated(task) && (task.inPlace === true || running.has(slotKeyOf(task)));
  return new Set(startingTasks(scope).filter(isMove).map(slotKeyOf));
}

/**
 * Sorts slots without a running task first, because updating them interrupts nothing. A member whose data is out of reach
 * comes next, so that the update waits for it and costs no quorum. A rollback repairs all others before it waits.
 */
function sortForUpdate(
  { view, service }: ServicePass,
  outdated: readonly SlotProgress[],
): readonly SlotProgress[] {
  const isAway = (task: Task): boolean =>
    oneNodeVolumes(view, task).some(
      ({ nodeId }) => nodeId !== '' && view.nodes.get(nodeId)?.status.state !== 'ready',
    );
  const rank = ({ slot: { wanted } }: SlotProgress): number => {
    if (wanted.some(isAway)) return service.updateStatus?.state === 'rollback_started' ? 3 : 1;
    return wanted.some((task) => isRunning(task) && !isCutOff(view.nodes, task)) ? 2 : 0;
  };
  return [...outdated].sort((left, right) => rank(left) - rank(right) || compareKeys(left.slot, right.slot));
}

function compareKeys(left: Slot, right: Slot): number {
  if (typeof left.key === 'number' && typeof right.key === 'number') return left.key - right.key;
  return String(left.key) < String(right.key) ? -1 : 1;
}

/** Creates the slot's task with the new version. The old task is not stopped yet. */
function replaceSlot({ pass, view, context, service }: ServicePass, { key, all, wanted }: Slot): void {
  const place = typeof key === 'number' ? { slot: key, nodeId: '' } : { slot: 0, nodeId: key };
  const message =
    service.updateStatus?.state === 'updating' ? 'created by an update' : 'created by a rollback';
  let desiredState = firstDesiredState(view, all);
  let inPlace = false;
  if (startsBeside(view, service, wanted)) desiredState = 'RUNNING';
  else if (wanted.length > 0) {
    desiredState = 'READY';
    inPlace = true;
  }
  const request = { service, ...place, desiredState, inPlace, message };
  put(pass, createTask({ ...request, mustListen: mustListen(service) }, context));
}

/** Returns why the update has failed, if too many of its tasks have. */
function judgeTasks(service: Service, progress: readonly SlotProgress[]): string | undefined {
  const policy = activePolicy(service);
  const failures = progress.filter((entry) => entry.failed !== undefined);
  const failed = failures[0]?.failed;
  const total = progress.filter((entry) => entry.isInUpdate).length;
  if (policy.failureAction === 'continue' || failed === undefined) return undefined;
  return failures.length / total <= policy.maxFailureRatio ? undefined : causeOf(failed);
}

function applyFailureAction({ pass, view, context, service }: ServicePass, cause: string): void {
  const policy = activePolicy(service);
  const isRollback = service.updateStatus?.state === 'rollback_started';
  if (isRollback) {
    pause(pass, service, `rollback paused: ${cause}`);
  } else if (policy.failureAction !== 'rollback') {
    pause(pass, service, `update paused: ${cause}`);
  } else if (!canFallBack(service)) {
    const problem = 'no earlier version of the service ran, so it cannot roll back';
    pause(pass, service, `update paused: ${cause}; ${problem}`);
  } else {
    const reason = `update rolled back: ${cause}`;
    const restored = takeBack(service, reason, context.nowMs, accessKeeperOf(view, service));
    const next = withSitesInReason(view, withoutTakenClaims(view, service, restored));
    put(pass, next);
    const authorship = { nowMs: context.nowMs, author: 'automatic rollback' };
    addChanges(pass, revisionChanges(view, service, next, authorship, 'failed'));
  }
}

function causeOf(failed: Task): string {
  const isLate = !isTerminal(failed.status.state) && failed.runningSinceMs === undefined;
  if (isLate) return `${taskPlace(failed)} did not start in time: ${failed.status.message}`;
  return describeFailure(failed);
}

function pause(pass: Pass, service: Service, message: string): void {
  const isRollback = service.updateStatus?.state === 'rollback_started';
  setStatus(pass, service, isRollback ? 'rollback_paused' : 'paused', message);
}

/** Monitors the last slots for one more monitor time, then completes the update. */
function finish(scope: ServicePass, progress: readonly SlotProgress[], isOutdated: OutdatedCheck): void {
  const { pass, context, service } = scope;
  const policy = activePolicy(service);
  const kind = service.updateStatus?.state === 'rollback_started' ? 'rollback' : 'update';
  if (progress.some((entry) => entry.state === 'retrying')) {
    showProgress(pass, service, blockingReason(progress, isOutdated, scope.view.nodes));
    return;
  }
  const stuck = progress.find((entry) => entry.state === 'stuck');
  const failed = stuck?.slot.tasks.findLast((task) => !isOutdated(task));
  if (failed !== undefined) {
    const message = `${kind} paused: ${describeFailure(failed)}`;
    pause(pass, service, `${message}, and its restart policy allows no more restarts`);
    return;
  }
  const settled = progress.flatMap((entry) => (entry.settledAtMs === undefined ? [] : [entry.settledAtMs]));
  // An update that was continued with nothing left to replace still watches the requests.
  if (settled.length === 0 && progress.length > 0 && isWatchedUpdate(service))
    settled.push(service.updateStatus?.startedAtMs ?? 0);
  const monitorTimeMs = policy.failureAction === 'continue' ? 0 : monitorMs(policy);
  const doneAtMs = Math.max(0, ...settled) + monitorTimeMs;
  if (settled.length > 0 && context.nowMs < doneAtMs) {
    wakeAt(pass, doneAtMs);
    showProgress(pass, service, undefined);
    return;
  }
  const isMonitored = kind === 'update' && settled.length > 0 && monitorTimeMs > 0;
  const missing = isMonitored ? missingReports(scope, progress, doneAtMs) : undefined;
  if (missing !== undefined) {
    if (missing.kind === 'failure') applyFailureAction(scope, missing.reason);
    else showProgress(pass, service, missing.reason);
    return;
  }
  const doubt = kindsOfRequests(scope)
    .map((kind) => reasonForDoubt(kind, isOutdated, doneAtMs))
    .find(Boolean);
  if (doubt !== undefined) {
    showProgress(pass, service, doubt);
    return;
  }
  const state = kind === 'rollback' ? 'rollback_completed' : 'completed';
  // After an automatic rollback, the status keeps the reason, because nothing else shows the failed update.
  const reason = kind === 'rollback' ? service.updateStatus?.reason : undefined;
  const { hasFailedRequests: _over, ...working } = service;
  setStatus(pass, working, state, reason ?? `${kind} completed`, context.nowMs);
}

function showProgress(pass: Pass, service: Service, blocker: string | undefined): void {
  const status = service.updateStatus;
  if (status === undefined) return;
  const { state, reason } = status;
  const inProgress = state === 'rollback_started' ? 'rollback in progress' : 'update in progress';
  const message = blocker === undefined ? (reason ?? inProgress) : `${inProgress}, ${blocker}`;
  setStatus(pass, service, state, message);
}

function setStatus(
  pass: Pass,
  service: Service,
  state: UpdateState,
  message: string,
  completedAtMs?: number,
): void {
  const status = service.updateStatus;
  if (status === undefined || (status.state === state && status.message === message)) return;
  put(pass, {
    ...service,
    updateStatus: { ...status, state, message, ...(completedAtMs === undefined ? {} : { completedAtMs }) },
  });
}

/**
 * Records that the current specification works, so that a later rollback may return to it: one of its tasks ran for the
 * monitor time or completed. Only called when no update is due.
 */
function markProven(scope: ServicePass, isOutdated: OutdatedCheck): void {
  const { pass, view, service } = scope;
  if (service.unproven !== 'spec') return;
  const monitorTimeMs = monitorMs(service.spec.update);
  const provenTimes = view.tasksOfService(service.id).flatMap((task) => {
    if (isOutdated(task)) return [];
    if (task.status.state === 'COMPLETE') return [task.statusAppliedAtMs];
    return isRunning(task) && task.runningSinceMs !== undefined ? [task.runningSinceMs + monitorTimeMs] : [];
  });
  if (provenTimes.length === 0) return;
  const provenAtMs = Math.min(...provenTimes);
  if (waitsUntil(scope, provenAtMs)) return;
  const { unproven: _, ...proven } = service;
  put(pass, proven);
}

/** Returns the host ports that a service's unplaced new tasks wait for. */
function awaitedPorts({ pendingTasks }: StoreView, serviceId: string): ReadonlySet<string> {
  return new Set(
    pendingTasks
      .of(serviceId)
      .filter(waitsForPredecessor)
      .flatMap(({ ports }) => hostPortKeys(ports)),
  );
}

/** Reports whether outdated tasks of the service use one of the ports. */
function usesPorts(view: StoreView, serviceId: string, ports: ReadonlySet<string>): boolean {
  const specVersion = view.services.get(serviceId)?.specVersion;
  return view
    .tasksOfService(serviceId)
    .some(
      (task) =>
        task.specVersion !== specVersion &&
        isWanted(task) &&
        hostPortKeys(task.ports).some((key) => ports.has(key)),
    );
}

/** Reports whether services wait for each other's host ports in a cycle, so that an old task must stop first. */
function hasPortDeadlock(view: StoreView, { id }: Service): boolean {
  const visited = new Set<string>();
  const queue = [id];
  for (let waiting = queue.pop(); waiting !== undefined; waiting = queue.pop()) {
    const ports = awaitedPorts(view, waiting);
    if (ports.size === 0) continue;
    for (const other of view.pendingTasks.services()) {
      if (other === waiting || visited.has(other) || !usesPorts(view, other, ports)) continue;
      if (other === id) return true;
      visited.add(other);
      queue.push(other);
    }
  }
  return false;
}
