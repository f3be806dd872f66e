import { losesReach } from '../../lib/cluster/cut-off.ts';
import { hasDiskFault } from '../../lib/cluster/nodes.ts';
import { DEFAULT_UPDATE_POLICY } from '../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
  type TaskStatus,
} from '../../lib/domain/objects.ts';
import type { PlacementCheck } from '../../lib/placement/placement-check.ts';
import { budgetReason, type StopBudget, stopBudget } from '../../lib/services/disruption-budget.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { slotsOf } from '../../lib/services/task-volumes.ts';
import { endsInPlace } from '../rules/versions/earlier-run.ts';
import { differsBeyondConstraints } from '../rules/versions/outdated.ts';
import { arrivingVolume, volumeElsewhere, volumeHere } from '../rules/volumes/volume-places.ts';
import type { StoreView } from '../store/store.ts';
import type { DependencyCheck } from './dependents.ts';
import { type Pass, put, type ServicePass, waitsUntil } from './pass.ts';
import { canStart, isPrepared, versionStartsBeside } from './rollout/succession.ts';
import { createdAtMsOf, isRunning, type Slot, shutDown } from './slots.ts';

/**
 * Why a running task must move: its node is drained or no longer satisfies a constraint, its volume moves to another
 * node, or the service is rebalanced.
 */
export type Departure =
  | { readonly cause: 'drain' | 'rebalance' | 'volume' }
  | { readonly cause: 'constraint'; readonly constraint: string };

/** Returns why a task leaves its node; undefined when it stays. */
export type DepartureOf = (task: Task) => Departure | undefined;

const DRAIN: Departure = { cause: 'drain' };
const REBALANCE: Departure = { cause: 'rebalance' };
const VOLUME: Departure = { cause: 'volume' };

/** Returns the check for running tasks that must move. Each task continues until its replacement runs. */
export function departuresOf(view: StoreView, service: Service, placement: PlacementCheck): DepartureOf {
  if (isPerNode(service.spec.mode)) return () => undefined;
  const moving = service.rebalancing?.taskIds ?? [];
  const causeOf: DepartureOf = (task) => {
    if (!isWanted(task) || task.status.state !== 'RUNNING') return undefined;
    const node = view.nodes.get(task.nodeId);
    if (node === undefined || node.status.state === 'down') return undefined;
    if (volumeElsewhere(view, service.spec.mode, task) !== undefined) return VOLUME;
    if (node.spec.availability === 'drain') return volumeHere(view, task) === undefined ? DRAIN : undefined;
    const constraint = brokenConstraint(service, task, node, placement);
    if (constraint !== undefined) return { cause: 'constraint', constraint };
    return moving.includes(task.id) ? REBALANCE : undefined;
  };
  return (task) => {
    const departure = causeOf(task);
    const canWait = departure?.cause === 'drain' || departure?.cause === 'constraint';
    return canWait && endsInPlace(view, service, task) ? undefined : departure;
  };
}

/**
 * Returns the constraint of a task that its node no longer satisfies. Paused nodes keep their tasks. If an update only
 * changed the constraints, satisfying the new ones is enough.
 */
export function brokenConstraint(
  service: Service,
  task: Task,
  node: Node,
  placement: PlacementCheck,
): string | undefined {
  const { constraints } = task.spec.placement;
  if (constraints.length === 0 || node.spec.availability !== 'active') return undefined;
  const violated = placement(constraints, node);
  if (violated === undefined) return undefined;
  const isAllowedNow =
    !differsBeyondConstraints(service, task) &&
    placement(service.spec.task.placement.constraints, node) === undefined;
  return isAllowedNow ? undefined : violated;
}

export function stoppedByManagers(task: Task, reason: string): Task {
  const status = { ...task.status, message: `stopped by the managers: ${reason}` };
  return { ...task, desiredState: 'SHUTDOWN', status };
}

export function constraintReason(constraint: string): string {
  return `its node no longer satisfies the constraint ${constraint}`;
}

/** The longest time that a task which has to leave its node waits for its successor. */
export const MAX_DRAIN_WAIT_MS = 10 * 60_000;

/** Decides, during one pass, when the running tasks of a service leave their nodes. */
export interface Moves {
  readonly departureOf: DepartureOf;
  /** Reports whether a leaving task must stop now; `lost` are the tasks of its slot that ended or lost their node. */
  readonly mustStop: (task: Task, slot: Slot, lost: readonly Task[]) => boolean;
  /** Reports whether one more slot may get a successor on another node. */
  readonly mayBegin: () => boolean;
}

export interface MovesContext extends ServicePass {
  readonly placement: PlacementCheck;
  readonly dependencies: DependencyCheck;
}

/** Creates the moves of a service, within its update parallelism and disruption budget. */
export function createMoves(scope: MovesContext): Moves {
  const { view, service, placement } = scope;
  const departureOf = departuresOf(view, service, placement);
  // No task starts before all have left a volume that moves, so they cannot take turns.
  const isAtOnce = slotsOf(service).every((slot) => arrivingVolume(view, slot) !== undefined);
  const turns = createTurns(scope, isAtOnce ? 0 : service.spec.update.parallelism);
  let budget: StopBudget | undefined;
  let remainingMoves: number | undefined;
  return {
    departureOf,
    mustStop(task, slot, lost) {
      const departure = departureOf(task);
      if (departure === undefined) return false;
      if (departure.cause === 'drain' && isOverdue(scope, task)) return true;
      const successor = slot.wanted.findLast(
        (other) => other !== task && !lost.includes(other) && departureOf(other) === undefined,
      );
      if (
        successor !== undefined &&
        losesReach(view.nodes, task, successor) &&
        waitsUntil(scope, createdAtMsOf(successor) + MAX_DRAIN_WAIT_MS)
      )
        return false;
      if (!shouldStopNow(scope, departure, successor, lost)) return false;
      budget ??= stopBudget(service, view.tasksOfService(service.id), view.nodes);
      const waiting =
        successor !== undefined && waitsForPredecessor(successor) && isPrepared(successor)
          ? successor
          : undefined;
      const hasTurn = waiting === undefined || turns.hasCapacity();
      // If it is not the slot's turn, the task keeps running, so only test a copy of the budget.
      const isAllowed = (hasTurn ? budget : budget.copy()).take(task);
      if (!isAllowed) {
        if (waiting !== undefined) holdBack(scope, waiting, [task]);
        return false;
      }
      if (!hasTurn) turns.report(waiting);
      else if (waiting !== undefined) turns.take();
      return hasTurn;
    },
    mayBegin() {
      if (isAtOnce) return true;
      remainingMoves ??= allowedMoves(scope);
      remainingMoves -= 1;
      return remainingMoves >= 0;
    },
  };
}

/** Limits how many slots at a time have no running task, between the old task's stop and its successor's start. */
export interface Turns {
  readonly hasCapacity: () => boolean;
  /** Counts one more slot. */
  readonly take: () => void;
  /** Records on a successor that it waits for its turn. */
  readonly report: (successor: Task) => void;
}

/**
 * Lets at most `parallelism` successors (0: any number) replace their old tasks at a time. Successors that had to wait
 * for a node could otherwise all do so at once. Updates, drains and rebalancing share this limit.
 */
export function createTurns(scope: ServicePass, parallelism: number): Turns {
  const { pass, view, service } = scope;
  let emptySlots: number | undefined;
  const countEmptySlots = (): number => {
    const running = view.tasksOfService(service.id).filter(isRunning);
    const served = new Set(running.map(({ slot }) => slot));
    const coming = startingTasks(scope).filter(({ inPlace, slot }) => inPlace === true && !served.has(slot));
    return new Set(coming.map(({ slot }) => slot)).size;
  };
  return {
    hasCapacity() {
      if (!isPaced(service) || parallelism === 0) return true;
      emptySlots ??= countEmptySlots();
      return emptySlots < parallelism;
    },
    take() {
      if (emptySlots !== undefined) emptySlots += 1;
    },
    report(successor) {
      const reason = `waits for its turn: ${parallelism} of ${service.spec.name} at a time (--update-parallelism)`;
      reportOnce(pass, successor, 'turn', reason);
    },
  };
}

/** Reports whether the drain deadline of the task's node has passed. */
export function isOverdue(scope: ServicePass, task: Task): boolean {
  const untilMs = scope.view.nodes.get(task.nodeId)?.drainUntilMs;
  return untilMs !== undefined && !waitsUntil(scope, untilMs);
}

/**
 * Reports whether the task should stop: its successor is ready to replace it or cannot be placed, or the time limit has
 * passed. A successor that starts beside the task replaces it once it runs. Rebalancing never forces a stop.
 */
function shouldStopNow(
  { pass, view, context, service, dependencies }: MovesContext,
  { cause }: Departure,
  successor: Task | undefined,
  lost: readonly Task[],
): boolean {
  if (cause === 'rebalance') return false;
  const isReady =
    successor?.inPlace === true && canStart(view.nodes, successor) && dependencies.areMet(service, successor);
  // If the successor cannot start, the volume does not move, and the task continues.
  if (cause === 'volume') return isReady;
  if (lost.some(({ status }) => isTerminal(status.state))) return true;
  if (successor === undefined) return false;
  if (isReady) return true;
  const isUnplaced = !hasReached(successor.status.state, 'ASSIGNED') && successor.status.error !== undefined;
  if (isUnplaced && !mayFindNodeSoon({ pass, view, context, service }, successor)) return true;
  return !waitsUntil({ pass, context }, createdAtMsOf(successor) + MAX_DRAIN_WAIT_MS);
}

/** The time that the scheduler gets to use a node that has returned. */
const RESCHEDULE_MS = 1_000;

/** Reports whether a node that may have room for the task is only away for a moment, or has just returned. */
function mayFindNodeSoon(scope: ServicePass, task: Task): boolean {
  return [...scope.view.nodes.values()].some((node) => {
    const { spec, status, updatedAtMs } = node;
    if (spec.availability !== 'active') return false;
    if (
      status.state === 'disconnected' ||
      status.state === 'unknown' ||
      (status.state === 'ready' && hasDiskFault(node))
    )
      return waitsUntil(scope, scope.context.nowMs + RESCHEDULE_MS);
    return updatedAtMs > task.updatedAtMs && waitsUntil(scope, updatedAtMs + RESCHEDULE_MS);
  });
}

/**
 * Delays a successor because the old tasks cannot stop yet. With start-first order and running old tasks, stops the
 * successor instead, so that the next successor can start beside them.
 */
export function holdBack(
  { pass, view, service }: Pick<ServicePass, 'pass' | 'view' | 'service'>,
  successor: Task,
  others: readonly Task[],
): void {
  if (versionStartsBeside(view, service, successor, others)) put(pass, shutDown(successor));
  else reportBudgetWait(pass, service, successor);
}

export function reportBudgetWait(pass: Pass, service: Service, task: Task): void {
  reportOnce(pass, task, 'budget', budgetReason(service));
}

function reportOnce(
  pass: Pass,
  task: Task,
  waitsFor: NonNullable<TaskStatus['waitsFor']>,
  message: string,
): void {
  if (task.status.message !== message) put(pass, { ...task, status: { ...task.status, message, waitsFor } });
}

/** Returns how many more slots may move: the update parallelism, or no limit with Docker's default policy. */
function allowedMoves(scope: MovesContext): number {
  const { service } = scope;
  return isPaced(service)
    ? service.spec.update.parallelism - startingTasks(scope).length
    : Number.POSITIVE_INFINITY;
}

/** Reports whether tasks leave their nodes a few at a time: with `minAvailable` or a non-default update policy. */
export function isPaced({ spec: { minAvailable, update } }: Service): boolean {
  const isDefaultPolicy =
    minAvailable === undefined &&
    update.order === DEFAULT_UPDATE_POLICY.order &&
    update.delayMs === DEFAULT_UPDATE_POLICY.delayMs &&
    update.parallelism === DEFAULT_UPDATE_POLICY.parallelism;
  return !isDefaultPolicy && update.parallelism > 0;
}

/** Returns the tasks that will run soon, except those that have been starting for more than MAX_DRAIN_WAIT_MS. */
export function startingTasks(scope: ServicePass): readonly Task[] {
  const tasks = scope.view.tasksOfService(scope.service.id);
  return tasks.filter(
    (task) => isStartingSoon(task) && waitsUntil(scope, createdAtMsOf(task) + MAX_DRAIN_WAIT_MS),
  );
}

/** Reports whether a task will run soon. A failed or unplaceable task does not delay others. */
export function isStartingSoon(task: Task): boolean {
  const { state, error } = task.status;
  if (!isWanted(task) || hasReached(state, 'RUNNING') || task.startNotBeforeMs !== undefined) return false;
  return hasReached(state, 'ASSIGNED') || error === undefined;
}
