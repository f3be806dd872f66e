import { cutOffReason, isCutOff, losesReach } from '../../../lib/cluster/cut-off.ts';
import { hasDiskFault, isActive } from '../../../lib/cluster/nodes.ts';
import { hasReached, isTerminal, type Service, type Task } from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import type { StopBudget } from '../../../lib/services/disruption-budget.ts';
import { hasPlatform, platformNeeds } from '../../../lib/services/image-platforms.ts';
import { waitsForPredecessor } from '../../../lib/services/sibling-tasks.ts';
import type { OutdatedCheck } from '../../rules/versions/outdated.ts';
import type { StoreView } from '../../store/store.ts';
import { holdBack, type Turns } from '../leaving.ts';
import { type Pass, put, type ServicePass, wakeAt } from '../pass.ts';
import { isRunning, type Slot, shutDown } from '../slots.ts';
import { canStart, startsBeside } from './succession.ts';
import type { SlotProgress } from './update-progress.ts';

/** The context for the slots of an update that have an old and a new task. */
export interface HandoverContext {
  readonly service: Service;
  readonly isOutdated: OutdatedCheck;
  readonly nowMs: number;
  /** How many more slots may be updated within the parallelism. */
  readonly remainingParallelism: number;
  readonly budget: StopBudget;
  readonly turns: Turns;
  readonly view: StoreView;
  /** Returns false while the service waits for a dependency; its running tasks continue. */
  readonly mayStart: () => boolean;
  /** Reports whether new tasks can only be placed after an old one has stopped. */
  readonly mustStopFirst: () => boolean;
}

/**
 * Stops old tasks whose successor is prepared and waits for their resources. Also stops a start-first successor that
 * has no node yet and may no longer start beside the old task; the next successor then replaces the old task in place.
 */
export function replaceOldTasks(
  pass: Pass,
  progress: readonly SlotProgress[],
  context: HandoverContext,
): void {
  let { remainingParallelism } = context;
  for (const { slot, state } of progress) {
    if (state !== 'changing' && state !== 'retrying') continue;
    const successor = slot.wanted.findLast((task) => !context.isOutdated(task));
    const others = slot.wanted.filter((task) => task !== successor);
    if (successor === undefined || others.length === 0) continue;
    if (hasWrongOrder(context, successor, others)) put(pass, shutDown(successor));
    if (!waitsForPredecessor(successor)) continue;
    const isDeadlocked =
      successor.status.state === 'PENDING' &&
      context.mustStopFirst() &&
      hasPlatformFor(context, successor) &&
      !others.some(({ nodeId }) => hasDiskFault(context.view.nodes.get(nodeId)));
    if (!canStart(context.view.nodes, successor) && !isDeadlocked) continue;
    const notBeforeMs = successor.startNotBeforeMs ?? 0;
    if (context.nowMs < notBeforeMs) {
      wakeAt(pass, notBeforeMs);
      continue;
    }
    if (!context.mayStart()) continue;
    // A retried slot only counts towards the parallelism once its old task is stopped.
    if (state === 'retrying' && remainingParallelism <= 0) continue;
    const stopsRunningTask = others.some(isRunning);
    if (stopsRunningTask && !context.turns.hasCapacity()) {
      context.turns.report(successor);
      continue;
    }
    if (!others.every(context.budget.take)) {
      holdBack({ ...context, pass }, successor, others);
      continue;
    }
    if (stopsRunningTask) context.turns.take();
    if (state === 'retrying') remainingParallelism -= 1;
    for (const task of others) put(pass, shutDown(task));
  }
}

/** Reports whether a node that may get the task is known to run its images. No node has looked at them yet. */
function hasPlatformFor({ view, service }: HandoverContext, { nodeId, spec }: Task): boolean {
  const needs = platformNeeds(service, spec);
  const violatedConstraint = createPlacementCheck();
  return [...view.nodes.values()].some(
    (node) =>
      (nodeId === '' || node.id === nodeId) &&
      isActive(node) &&
      violatedConstraint(spec.placement.constraints, node) === undefined &&
      needs.every(({ platforms }) => hasPlatform(node, platforms)),
  );
}

/** Reports whether an unplaced successor was created to start beside the old tasks, but may no longer do so. */
function hasWrongOrder(
  { view, service }: HandoverContext,
  successor: Task,
  others: readonly Task[],
): boolean {
  return (
    successor.inPlace !== true &&
    !hasReached(successor.status.state, 'ASSIGNED') &&
    !startsBeside(view, service, others)
  );
}

/** Returns why the update fails, if it would move a running task out of reach, or has done so with the last one. */
export function judgeReach(
  { view, service }: ServicePass,
  progress: readonly SlotProgress[],
  isOutdated: OutdatedCheck,
): string | undefined {
  const { nodes } = view;
  for (const { slot, isInUpdate } of progress) {
    const successor = slot.wanted.findLast((task) => isCutOff(nodes, task) && !isOutdated(task));
    if (successor === undefined || !isInUpdate) continue;
    const old = slot.tasks.findLast((task) => isOutdated(task) && task.runningSinceMs !== undefined);
    if (old === undefined || !losesReach(nodes, old, successor)) continue;
    const isServed = view
      .tasksOfService(service.id)
      .some((task) => isRunning(task) && !isCutOff(nodes, task));
    if (isRunning(old) || !isServed) return cutOffReason(nodes, successor);
  }
  return undefined;
}

/** Counts the slots outside the state `changing` whose old task has stopped while the new task is starting. */
export function countLateStarts(progress: readonly SlotProgress[], isOutdated: OutdatedCheck): number {
  return progress.filter(({ slot, state }) => state !== 'changing' && isLateStart(slot, isOutdated)).length;
}

function isLateStart({ wanted }: Slot, isOutdated: OutdatedCheck): boolean {
  const [task] = wanted;
  if (task === undefined || wanted.length > 1 || isOutdated(task)) return false;
  return task.inPlace === true && task.runningSinceMs === undefined && !isTerminal(task.status.state);
}
