import {
  isTerminal,
  isWanted,
  type RestartHistory,
  type Service,
  type Task,
} from '../../lib/domain/objects.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { mayRestart } from '../../lib/services/restart-rule.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { createDirtyCheck, type DirtyCheck, differsBeyondConstraints } from '../store/core/outdated.ts';
import { createPlacementCheck } from '../store/core/placement-check.ts';
import { arrivingVolume, volumeElsewhere } from '../store/core/volume-places.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createDependencyCheck, type DependencyCheck, withDependents } from './dependents.ts';
import { lanesOf } from './lanes.ts';
import { constraintReason, type Departure, stoppedByManagers } from './leaving.ts';
import {
  createPass,
  existingServices,
  isAwaited,
  isFull,
  put,
  type ServicePass,
  toDecision,
  wakeAt,
} from './pass.ts';
import { firstDesiredState, isPlaceTaken, promotionAtMs } from './promotion.ts';
import { createMoves, type Moves } from './rebalance.ts';
import {
  createTask,
  groupSlots,
  nextHistory,
  restartDelayMs,
  type Slot,
  shutDown,
  slotKeyOf,
} from './slots.ts';
import { isPrepared, startsBeside, wasPrepared } from './succession.ts';
import { isUpdating } from './update-progress.ts';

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

function restartTasks(scope: Parameters<typeof createMoves>[0]): void {
  const { pass, view, context, service, placement, dependencies } = scope;
  const tasks = view.tasksOfService(service.id);
  const moves = createMoves(scope);
  const isGone = (task: Task): boolean => isLost({ pass, view, context, service, moves }, task);
  const needsCheck = (task: Task): boolean =>
    waitsAtReady(task) || isGone(task) || moves.departureOf(task) !== undefined;
  const slots = new Set(tasks.filter(needsCheck).map(slotKeyOf));
  if (slots.size === 0) return;
  const isDirty = createDirtyCheck(view, service, placement);
  for (const slot of groupSlots(tasks.filter((task) => slots.has(slotKeyOf(task)))).values()) {
    if (isFull(pass)) break;
    const slotScope = { pass, view, context, service, moves, slot, isDirty, dependencies };
    restartSlot(slotScope);
    promote(slotScope);
  }
}

interface RestartPass extends ServicePass {
  readonly moves: Moves;
}

interface SlotPass extends RestartPass {
  readonly slot: Slot;
  readonly isDirty: DirtyCheck;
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
  if (node.status.state === 'down') return !isAwaited(scope, node);
  return node.spec.availability === 'drain' && moves.departureOf(task) === undefined;
}

/** Reports whether the task's preparation failed before its restart delay ended. */
function isInRestartDelay({ status, desiredState, startNotBeforeMs = 0 }: Task, nowMs: number): boolean {
  return status.state === 'REJECTED' && desiredState === 'READY' && nowMs < startNotBeforeMs;
}

function restartSlot(scope: SlotPass): void {
  const { pass, view, context, service, slot, isDirty, moves } = scope;
  const isLeaving = (task: Task): boolean => moves.departureOf(task) !== undefined;
  const lost = slot.wanted.filter((task) => isLost(scope, task));
  // These are only replaced after their restart delay.
  const delayed = lost.filter((task) => isInRestartDelay(task, context.nowMs));
  for (const { startNotBeforeMs = 0 } of delayed) wakeAt(pass, startNotBeforeMs);
  const leaving = slot.wanted.filter((task) => isLeaving(task) && moves.mustStop(task, slot, lost));
  for (const task of leaving) put(pass, stopLeaving(task, moves.departureOf(task)));
  const ended = lost.filter((task) => !delayed.includes(task));
  for (const task of ended) put(pass, shutDown(task));
  const stopped = [...leaving, ...ended];
  const others = slot.wanted.filter((task) => !stopped.includes(task) && !delayed.includes(task));
  const former = taskToReplace(service, stopped, others, isDirty);
  if (former !== undefined && mayRestart(former) && isNodeAvailable(view, service, former)) {
    put(pass, replacement(scope, former, stopped, others));
    return;
  }
  const [current] = others;
  if (current === undefined || !others.every(isLeaving)) return;
  // A failed successor is retried with increasing delays while the current task must leave its node.
  const failed = lost.findLast((task) => isDirty(task) === isDirty(current));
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
  service: Service,
  stopped: readonly Task[],
  others: readonly Task[],
  isDirty: DirtyCheck,
): Task | undefined {
  const newestClean = stopped.findLast((task) => !isDirty(task));
  const newestDirty = stopped.findLast(isDirty);
  // Until the new version is prepared, the slot continues with the old one.
  if (others.length === 0) {
    return newestClean !== undefined && (newestDirty === undefined || wasPrepared(newestClean))
      ? newestClean
      : newestDirty;
  }
  const coming = others.findLast((task) => !isDirty(task));
  if (coming !== undefined) return isPrepared(coming) ? undefined : newestDirty;
  // The slot still runs the old version: the new one is only retried during the update.
  return isUpdating(service) ? newestClean : undefined;
}

/** A global service gets no task on an unavailable node; decideGlobal adds it later. */
function isNodeAvailable(view: StoreView, service: Service, former: Task): boolean {
  if (!isPerNode(service.spec.mode)) return true;
  const node = view.nodes.get(former.nodeId);
  return node !== undefined && node.status.state !== 'down' && node.spec.availability === 'active';
}

function replacement(
  { view, context, service, slot, isDirty, moves }: SlotPass,
  former: Task,
  stopped: readonly Task[],
  others: readonly Task[],
): Task {
  // An outdated task is replaced by the same version, because only the update changes versions.
  const isOfEarlierRun = former.specVersion !== service.specVersion && jobOf(service.spec) !== undefined;
  const keepsVersion = isOfEarlierRun || differsBeyondConstraints(service, former);
  const isSameVersion = keepsVersion || former.specVersion === service.specVersion;
  const { startNotBeforeMs, restarts, message } = restartDelay(
    former,
    context.nowMs,
    reasonOf(moves.departureOf(former)),
  );
  const slotTasks = slot.all.map((task) => (stopped.includes(task) ? shutDown(task) : task));
  // The old version continues until the new one is ready.
  const isOldVersion = isDirty(former) && others.some((task) => !isDirty(task));
  const isRebalanced = others.some((task) => moves.departureOf(task)?.cause === 'rebalance');
  const inPlace = others.length > 0 && !isOldVersion && !isRebalanced && !startsBeside(view, service, others);
  const mustWait = inPlace || startNotBeforeMs !== undefined;
  return createTask(
    {
      service,
      slot: former.slot,
      nodeId: isPerNode(service.spec.mode) ? former.nodeId : '',
      desiredState: mustWait ? 'READY' : firstDesiredState(view, slotTasks),
      message,
      inPlace,
      startNotBeforeMs,
      restarts: isSameVersion ? restarts : undefined,
      taskVersion: keepsVersion ? former : undefined,
    },
    context,
  );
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

/** Only an ended program causes a delay, not the loss of a node. */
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
    if (waitsForPredecessor(waiting) && slot.wanted.length > 1) continue;
    const atMs = promotionAtMs(view, slot, waiting);
    if (context.nowMs < atMs) wakeAt(pass, atMs);
    // The next pass creates a task that gets its own port and address.
    else if (isPlaceTaken(slot, waiting)) put(pass, shutDown(waiting));
    else if (arrivingVolume(view, waiting.spec) !== undefined) continue;
    // Dependencies may fail while the task is prepared, so they are checked afterwards.
    else if (service.spec.dependsOn !== undefined && !isPrepared(waiting)) continue;
    else if (dependencies.areMet(service)) put(pass, { ...waiting, desiredState: 'RUNNING' });
  }
}
