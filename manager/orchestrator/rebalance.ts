import { DEFAULT_UPDATE_POLICY } from '../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Rebalancing,
  type Service,
  type Task,
  type TaskStatus,
} from '../../lib/domain/objects.ts';
import { budgetReason, type StopBudget, stopBudget } from '../../lib/services/disruption-budget.ts';
import { isReleasing } from '../../lib/services/release.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { wholeFocus } from '../store/core/draft.ts';
import { createPlacementCheck, type PlacementCheck } from '../store/core/placement-check.ts';
import type { Decide, DecisionContext, Focus, StoreView } from '../store/store.ts';
import type { DependencyCheck } from './dependents.ts';
import { type Departure, type DepartureOf, departuresOf } from './leaving.ts';
import {
  createPass,
  existingServices,
  type Pass,
  put,
  type ServicePass,
  toDecision,
  wakeAt,
} from './pass.ts';
import { isRunning, type Slot, shutDown } from './slots.ts';
import { canStart, isPrepared, startsBeside } from './succession.ts';
import { isPaused, isUpdating } from './update-progress.ts';

/** The limit of concurrent moves when the service has no update parallelism. */
const MAX_MOVES = 100;

/** Asks the scheduler for up to `limit` running tasks to move, so that nodes have similar numbers of tasks. */
export type PlanRebalance = (
  view: StoreView,
  context: DecisionContext,
  running: readonly Task[],
  limit: number,
  recomputesRows: boolean,
) => {
  readonly tasks: readonly Task[];
  readonly waitsForResources: boolean;
  readonly retryAtMs?: number;
};

interface RebalanceContext {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly placement: PlacementCheck;
  readonly planRebalance: PlanRebalance;
  readonly recomputesRows: boolean;
}

/**
 * Moves tasks to nodes that joined or returned, if the service has automatic rebalancing or the user requested it once.
 * This controller only selects the tasks: decideRestart creates a successor for each, and decideReplicated stops the old
 * task when the successor runs.
 */
export function rebalanceBy(planRebalance: PlanRebalance): Decide {
  return (view, context, focus) => {
    const pass = createPass();
    const placement = createPlacementCheck();
    const scope = { pass, view, context, placement, planRebalance, recomputesRows: focus === undefined };
    let waitsForResources = false;
    for (const service of existingServices(pass, view, withMovableServices(view, focus))) {
      if (mayMove(service)) waitsForResources = rebalance(scope, service) || waitsForResources;
    }
    return { ...toDecision(pass), ...(waitsForResources ? { waitsFor: 'nodes' } : {}) };
  };
}

function mayMove({ spec, rebalancing }: Service): boolean {
  return spec.mode.kind === 'replicated' && (spec.rebalance === 'auto' || rebalancing?.state === 'moving');
}

/** Adds all services that may move, because a changed node can be better for services without tasks on it. */
function withMovableServices(view: StoreView, focus: Focus | undefined): Focus {
  if (focus === undefined) return wholeFocus(view);
  if (!focus.isWide) return focus;
  const services = new Set(focus.services);
  for (const service of view.services.values()) if (mayMove(service)) services.add(service.id);
  return { services, nodes: new Set(), isWide: true, isSliced: focus.isSliced };
}

/** Advances the rebalancing of a service. Returns true when tasks would move if a node had enough resources. */
function rebalance(scope: RebalanceContext, service: Service): boolean {
  const { pass, view, context, placement } = scope;
  const tasks = view.tasksOfService(service.id);
  const last = service.rebalancing;
  const moving = last?.state === 'moving' ? last.taskIds : [];
  const departureOf = departuresOf(view, service, placement);
  const remaining = moving.filter((id) => {
    const task = view.tasks.get(id);
    return (
      task !== undefined && departureOf(task)?.cause === 'rebalance' && !hasSuccessorOnSameNode(task, tasks)
    );
  });
  if (last !== undefined && remaining.length > 0) {
    const untilMs = last.startedAtMs + MAX_DRAIN_WAIT_MS;
    if (context.nowMs >= untilMs)
      endRebalancing(scope, service, 0, 'stopped: a task did not start on its new node');
    else {
      wakeAt(pass, untilMs);
      if (remaining.length < moving.length)
        put(pass, withMoves(service, last, moving, remaining, last.startedAtMs));
    }
    return false;
  }
  // Other changes affect the distribution, so wait for them.
  const isChanging = isUpdating(service) || isPaused(service) || isReleasing(service);
  if (isChanging || tasks.some(isStartingSoon)) return false;
  const running = tasks.filter(isRunning);
  if (running.some(({ nodeId }) => isUnconfirmed(view.nodes.get(nodeId)))) return false;
  const { parallelism } = service.spec.update;
  const limit = parallelism === 0 ? MAX_MOVES : Math.min(parallelism, MAX_MOVES);
  const movable = running.filter((task) => isOnActiveNode(view, task) && !isForced(departureOf(task)));
  const plan = scope.planRebalance(view, context, movable, limit, scope.recomputesRows);
  if (plan.retryAtMs !== undefined) wakeAt(pass, plan.retryAtMs);
  if (plan.tasks.length > 0) {
    const taskIds = plan.tasks.map(({ id }) => id);
    put(pass, withMoves(service, last, moving, taskIds, context.nowMs));
  } else if (last?.state === 'moving')
    endRebalancing(scope, service, last.taskIds.length, 'no task needs to move');
  return plan.waitsForResources;
}

/** Reports whether the node has not yet reported to a new leader. */
function isUnconfirmed(node: Node | undefined): boolean {
  return node?.status.state === 'unknown' || node?.status.state === 'disconnected';
}

/** Only tasks on ready, active nodes are moved: a paused node keeps its tasks, and a node that is down may return. */
function isOnActiveNode({ nodes }: StoreView, { nodeId }: Task): boolean {
  const node = nodes.get(nodeId);
  return node?.status.state === 'ready' && node.spec.availability === 'active';
}

function isForced(departure: Departure | undefined): boolean {
  return departure !== undefined && departure.cause !== 'rebalance';
}

/** Reports whether the task's successor was placed on the same node, because conditions changed. */
function hasSuccessorOnSameNode(task: Task, tasks: readonly Task[]): boolean {
  return tasks.some(
    (other) => other !== task && other.slot === task.slot && isWanted(other) && other.nodeId === task.nodeId,
  );
}

function withMoves(
  service: Service,
  last: Rebalancing | undefined,
  previousIds: readonly string[],
  taskIds: readonly string[],
  startedAtMs: number,
): Service {
  const done = previousIds.filter((id) => !taskIds.includes(id)).length;
  const moved = (last?.state === 'moving' ? last.moved : 0) + done;
  return { ...service, rebalancing: { state: 'moving', startedAtMs, taskIds, moved, message: '' } };
}

/** Ends the rebalancing; `movedNow` is the number of selected tasks that have moved. */
function endRebalancing(
  { pass }: RebalanceContext,
  service: Service,
  movedNow: number,
  message: string,
): void {
  const { rebalancing } = service;
  if (rebalancing === undefined) return;
  const moved = rebalancing.moved + movedNow;
  put(pass, { ...service, rebalancing: { ...rebalancing, state: 'completed', taskIds: [], moved, message } });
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

interface MovesContext extends ServicePass {
  readonly placement: PlacementCheck;
  readonly dependencies: DependencyCheck;
}

/** Creates the moves of a service, within its update parallelism and disruption budget. */
export function createMoves(scope: MovesContext): Moves {
  const { view, service, placement } = scope;
  const departureOf = departuresOf(view, service, placement);
  const turns = createTurns(scope, service.spec.update.parallelism);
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
 * Successors that had to wait for a node may all become ready at once, so they replace the old tasks a few at a time.
 * Updates, drains and rebalancing share this limit. A `parallelism` of 0 means no limit.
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
export function isOverdue(
  { pass, view, context }: Pick<MovesContext, 'pass' | 'view' | 'context'>,
  task: Task,
) {
  const untilMs = view.nodes.get(task.nodeId)?.drainUntilMs;
  if (untilMs === undefined) return false;
  if (context.nowMs < untilMs) wakeAt(pass, untilMs);
  return context.nowMs >= untilMs;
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
    successor?.inPlace === true && canStart(view.nodes, successor) && dependencies.areMet(service);
  // If the successor cannot start, the volume does not move, and the task continues.
  if (cause === 'volume') return isReady;
  if (lost.some(({ status }) => isTerminal(status.state))) return true;
  if (successor === undefined) return false;
  if (isReady) return true;
  if (!hasReached(successor.status.state, 'ASSIGNED') && successor.status.error !== undefined) return true;
  const untilMs = successor.createdAtMs + MAX_DRAIN_WAIT_MS;
  if (context.nowMs < untilMs) wakeAt(pass, untilMs);
  return context.nowMs >= untilMs;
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
  if (startsBeside(view, service, others)) put(pass, shutDown(successor));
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

/** Returns the tasks that will run soon. After a time limit, a task no longer counts. */
export function startingTasks({
  pass,
  view,
  context,
  service,
}: Pick<MovesContext, 'pass' | 'view' | 'context' | 'service'>): readonly Task[] {
  return view.tasksOfService(service.id).filter((task) => {
    const untilMs = task.createdAtMs + MAX_DRAIN_WAIT_MS;
    if (!isStartingSoon(task) || context.nowMs >= untilMs) return false;
    wakeAt(pass, untilMs);
    return true;
  });
}

/** Reports whether a task will run soon. A failed or unplaceable task does not delay others. */
function isStartingSoon(task: Task): boolean {
  const { state, error } = task.status;
  if (!isWanted(task) || hasReached(state, 'RUNNING') || task.startNotBeforeMs !== undefined) return false;
  return hasReached(state, 'ASSIGNED') || error === undefined;
}
