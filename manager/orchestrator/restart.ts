import {
  hasReached,
  isTerminal,
  isWanted,
  type RestartHistory,
  type Service,
  type Task,
} from '../../lib/domain/objects.ts';
import { slotKeyOf } from '../../lib/identifiers.ts';
import { createPlacementCheck } from '../../lib/placement/placement-check.ts';
import { jobOf, scheduleOf } from '../../lib/schedules/schedule.ts';
import { awaitsRun } from '../../lib/services/dependencies.ts';
import { mayRestart } from '../../lib/services/restart-rule.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { holdsUpDrain, isLastOfEarlierRun } from '../rules/versions/earlier-run.ts';
import { isBesideOnlyWriter } from '../rules/versions/only-writer.ts';
import {
  createOutdatedCheck,
  differsBeyondConstraints,
  type OutdatedCheck,
} from '../rules/versions/outdated.ts';
import { arrivingVolume, volumeElsewhere, volumeHere } from '../rules/volumes/volume-places.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { isGivenUp, outlastsNode } from './absent-nodes.ts';
import { createDependencyCheck, type DependencyCheck, withDependents } from './dependents.ts';
import {
  constraintReason,
  createMoves,
  type Departure,
  isOverdue,
  type Moves,
  type MovesContext,
  stoppedByManagers,
} from './leaving.ts';
import { createPass, existingServices, isFull, put, type ServicePass, toDecision, wakeAt } from './pass.ts';
import { firstDesiredState, isPortOrAddressTaken, promotionAtMs } from './promotion.ts';
import { lanesOf } from './rollout/lanes.ts';
import { isPrepared, versionStartsBeside, wasPrepared } from './rollout/succession.ts';
import { isUpdating } from './rollout/update-progress.ts';
import {
  createTask,
  groupSlots,
  nextHistory,
  restartDelayMs,
  type Slot,
  shutDown,
  type TaskVersion,
} from './slots.ts';
import { hasOtherPlace, isStuck } from './stuck-tasks.ts';

/** How often a stuck task looks for another node, whose changes do not wake its service. */
const STUCK_CHECK_MS = 5_000;

/**
 * Replaces tasks that ended, or whose node is down, removed or drained, according to their restart policy, and promotes
 * tasks that wait at READY when their time has come. A task and its replacement are changed together, so that the slot
 * never appears empty.
 */
export const decideRestart: Decide = (view, context, focus) => {
  const pass = createPass();
  const placement = createPlacementCheck();
  const dependencies = createDependencyCheck(view);
  for (const service of existingServices(pass, view, withDependents(view, focus))) {
    for (const lane of lanesOf(view, service)) {
      restartTasks({ pass, context, ...lane, placement, dependencies });
    }
  }
  return dependencies.isWaiting() ? { ...toDecision(pass), waitsFor: 'anything' } : toDecision(pass);
};

function restartTasks(scope: MovesContext): void {
  const { pass, view, context, service, placement, dependencies } = scope;
  const tasks = view.tasksOfService(service.id);
  const moves = createMoves(scope);
  const isLostTask = (task: Task): boolean => isLost({ pass, view, context, service, moves }, task);
  const needsCheck = (task: Task): boolean =>
    waitsAtReady(task) || isLostTask(task) || moves.departureOf(task) !== undefined;
  const slots = new Set(tasks.filter(needsCheck).map(slotKeyOf));
  if (slots.size === 0) return;
  const isOutdated = createOutdatedCheck(view, service, placement);
  for (const slot of groupSlots(tasks.filter((task) => slots.has(slotKeyOf(task)))).values()) {
    if (isFull(pass)) break;
    const slotScope = { pass, view, context, service, moves, slot, isOutdated, dependencies };
    restartSlot(slotScope);
    promote(slotScope);
  }
}

interface RestartPass extends ServicePass {
  readonly moves: Moves;
}

interface SlotPass extends RestartPass {
  readonly slot: Slot;
  readonly isOutdated: OutdatedCheck;
  readonly dependencies: DependencyCheck;
}

function waitsAtReady(task: Task): boolean {
  return task.desiredState === 'READY';
}

/** Reports whether a wanted task will not run or not continue. */
function isLost(scope: RestartPass, task: Task): boolean {
  const { view, service, moves } = scope;
  if (!isWanted(task)) return false;
  if (isTerminal(task.status.state)) return true;
  // A global task cannot move: decideGlobal stops it when its node is no longer suitable.
  if (isPerNode(service.spec.mode) || task.nodeId === '') return false;
  // While its volume moves, a running task continues until its successor is prepared.
  if (task.status.state !== 'RUNNING' && volumeElsewhere(view, service.spec.mode, task) !== undefined)
    return true;
  const node = view.nodes.get(task.nodeId);
  if (node === undefined) return true;
  if (isGivenUp(scope, node, task)) return !outlastsNode(scope, task, node);
  if (node.status.state === 'down') return false;
  if (isStuck(view, task)) {
    if (hasOtherPlace(view, task)) return true;
    wakeAt(scope.pass, scope.context.nowMs + STUCK_CHECK_MS);
  }
  if (node.spec.availability !== 'drain' || moves.departureOf(task) !== undefined) return false;
  // A task that has started stays with its volume, until that moves or the deadline of the drain has passed.
  const staysWithVolume = hasReached(task.status.state, 'STARTING') && volumeHere(view, task) !== undefined;
  return !(staysWithVolume || holdsUpDrain(view, task)) || isOverdue(scope, task);
}

/** Reports whether the task's preparation failed before its restart delay ended. */
function isInRestartDelay({ status, desiredState, startNotBeforeMs = 0 }: Task, nowMs: number): boolean {
  return status.state === 'REJECTED' && desiredState === 'READY' && nowMs < startNotBeforeMs;
}

function restartSlot(scope: SlotPass): void {
  const { pass, view, context, service, slot, isOutdated, moves } = scope;
  const isLeaving = (task: Task): boolean => moves.departureOf(task) !== undefined;
  const lost = slot.wanted.filter((task) => isLost(scope, task));
  // Tasks in their restart delay are only replaced when the delay ends.
  const delayed = lost.filter((task) => isInRestartDelay(task, context.nowMs));
  for (const { startNotBeforeMs = 0 } of delayed) wakeAt(pass, startNotBeforeMs);
  const leaving = slot.wanted.filter((task) => isLeaving(task) && moves.mustStop(task, slot, lost));
  for (const task of leaving) put(pass, stopLeaving(task, moves.departureOf(task)));
  const ended = lost.filter((task) => !delayed.includes(task));
  for (const task of ended) put(pass, shutDown(task));
  const stopped = [...leaving, ...ended];
  const others = slot.wanted.filter((task) => !stopped.includes(task) && !delayed.includes(task));
  const replaced = taskToReplace(scope, stopped, others);
  if (replaced !== undefined && mayRestart(replaced) && isNodeAvailable(view, service, replaced)) {
    if (!isLastOfEarlierRun(view, service, replaced))
      put(pass, replacement(scope, replaced, stopped, others));
    return;
  }
  const [current] = others;
  if (current === undefined || !others.every(isLeaving) || isLastOfEarlierRun(view, service, current)) return;
  // A failed successor is retried with increasing delays while the current task must leave its node.
  const failed = lost.findLast((task) => isOutdated(task) === isOutdated(current));
  if (failed !== undefined || moves.mayBegin())
    put(pass, replacement(scope, failed ?? current, stopped, others));
}

function stopLeaving(task: Task, departure: Departure | undefined): Task {
  return departure?.cause === 'constraint'
    ? stoppedByManagers(task, constraintReason(departure.constraint))
    : shutDown(task);
}

/** Returns the stopped task that needs a replacement; undefined when other tasks of the slot are sufficient. */
function taskToReplace(
  { view, service, isOutdated }: SlotPass,
  stopped: readonly Task[],
  others: readonly Task[],
): Task | undefined {
  const newestUpToDate = stopped.findLast((task) => !isOutdated(task));
  const newestOutdated = stopped.findLast(isOutdated);
  if (newestOutdated !== undefined && !others.some(isOutdated) && awaitsRun(view, service))
    return newestOutdated;
  // Until the new version is prepared, the slot continues with the old one.
  if (others.length === 0) {
    return newestUpToDate !== undefined && (newestOutdated === undefined || wasPrepared(newestUpToDate))
      ? newestUpToDate
      : newestOutdated;
  }
  const upcoming = others.findLast((task) => !isOutdated(task));
  if (upcoming !== undefined) return isPrepared(upcoming) ? undefined : newestOutdated;
  // The slot still runs the old version: the new one is only retried during the update.
  return isUpdating(service) ? newestUpToDate : undefined;
}

/** A global service gets no task on an unavailable node; decideGlobal adds it later. */
function isNodeAvailable(view: StoreView, service: Service, replaced: Task): boolean {
  if (!isPerNode(service.spec.mode)) return true;
  const node = view.nodes.get(replaced.nodeId);
  return node !== undefined && node.status.state !== 'down' && node.spec.availability === 'active';
}

function replacement(
  { view, context, service, slot, isOutdated, moves }: SlotPass,
  replaced: Task,
  stopped: readonly Task[],
  others: readonly Task[],
): Task {
  // An outdated task is replaced by the same version, because only the update changes versions.
  const isOfEarlierRun = replaced.specVersion !== service.specVersion && jobOf(service.spec) !== undefined;
  const keepsVersion =
    isOfEarlierRun ||
    differsBeyondConstraints(service, replaced) ||
    isBesideOnlyWriter(view, service, replaced);
  const isSameVersion = keepsVersion || replaced.specVersion === service.specVersion;
  const { startNotBeforeMs, restarts, message } = restartDelay(
    replaced,
    context.nowMs,
    reasonOf(moves.departureOf(replaced)),
  );
  const slotTasks = slot.all.map((task) => (stopped.includes(task) ? shutDown(task) : task));
  // The old version continues until the new one is ready.
  const isOldVersion = isOutdated(replaced) && others.some((task) => !isOutdated(task));
  const isRebalanced = others.some((task) => moves.departureOf(task)?.cause === 'rebalance');
  const inPlace =
    others.length > 0 &&
    !isOldVersion &&
    !isRebalanced &&
    !versionStartsBeside(view, service, replaced, others);
  const mustWait = inPlace || startNotBeforeMs !== undefined;
  return createTask(
    {
      service,
      slot: replaced.slot,
      nodeId: isPerNode(service.spec.mode) ? replaced.nodeId : '',
      desiredState: mustWait ? 'READY' : firstDesiredState(view, slotTasks),
      message,
      inPlace,
      mustListen: isSameVersion && replaced.mustListen === true && replaced.runningSinceMs === undefined,
      startNotBeforeMs,
      restarts: isSameVersion ? restarts : undefined,
      taskVersion: keepsVersion ? earlierVersion(service, replaced) : undefined,
    },
    context,
  );
}

/**
 * Returns the version for the replacement of a task with an earlier version. A scheduled run gets the current restart
 * policy: updates do not stop it, so nothing else could end its retries.
 */
function earlierVersion({ spec }: Service, replaced: Task): TaskVersion {
  if (scheduleOf(spec) === undefined) return replaced;
  return { ...replaced, spec: { ...replaced.spec, restart: spec.task.restart } };
}

interface RestartDelay {
  /** Undefined to start at once. */
  readonly startNotBeforeMs: number | undefined;
  readonly restarts: RestartHistory | undefined;
  readonly message: string;
}

/** Returns why a successor was created. */
function reasonOf(departure: Departure | undefined): string {
  if (departure?.cause === 'rebalance') return 'to spread the service better';
  if (departure?.cause === 'volume') return 'whose volume moves to another node';
  return departure?.cause === 'constraint'
    ? `as ${constraintReason(departure.constraint)}`
    : 'whose node is not available';
}

/** Returns the delay and history for a replacement. Only a program that ended causes a delay; a lost node does not. */
function restartDelay(ended: Task, nowMs: number, reason: string): RestartDelay {
  const { state, lostWithNode } = ended.status;
  if (!isTerminal(state) || state === 'ORPHANED' || lostWithNode === true) {
    const { startNotBeforeMs = 0, restarts } = ended;
    return {
      startNotBeforeMs: startNotBeforeMs > nowMs ? startNotBeforeMs : undefined,
      restarts,
      message: `created in place of task ${ended.id}, ${reason}`,
    };
  }
  const restarts = nextHistory(ended, nowMs);
  const delayMs = restartDelayMs(ended, restarts);
  const after = delayMs > 0 ? `; starts after ${delayMs / 1000} s` : '';
  return {
    startNotBeforeMs: delayMs > 0 ? nowMs + delayMs : undefined,
    restarts,
    message: `created in place of task ${ended.id} (${state.toLowerCase()})${after}`,
  };
}

function promote(scope: SlotPass): void {
  const { pass, view, context, service, slot, dependencies } = scope;
  for (const waiting of slot.wanted.filter(waitsAtReady)) {
    if (isLost(scope, waiting)) continue;
    // The controller that created this task will stop its predecessors.
    if (waitsForPredecessor(waiting) && slot.all.filter(isWanted).length > 1) continue;
    const atMs = promotionAtMs(view, slot, waiting);
    if (context.nowMs < atMs) wakeAt(pass, atMs);
    // The predecessor still holds the port or address. Stop this task; the next pass creates one with its own.
    else if (isPortOrAddressTaken(slot, waiting)) put(pass, shutDown(waiting));
    else if (arrivingVolume(view, waiting) !== undefined) continue;
    // Dependencies may fail while the task is prepared, so they are checked afterwards.
    else if (service.spec.dependsOn !== undefined && !isPrepared(waiting)) continue;
    else if (dependencies.areMet(service, waiting)) put(pass, { ...waiting, desiredState: 'RUNNING' });
  }
}
