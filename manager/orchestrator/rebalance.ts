import { isActive } from '../../lib/cluster/nodes.ts';
import { isWanted, type Node, type Rebalancing, type Service, type Task } from '../../lib/domain/objects.ts';
import { createPlacementCheck, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { phaseOf } from '../rules/versions/phase.ts';
import { wholeFocus } from '../store/core/draft.ts';
import type { Decide, DecisionContext, Focus, StoreView } from '../store/store.ts';
import { type Departure, departuresOf, isStartingSoon, MAX_DRAIN_WAIT_MS } from './leaving.ts';
import { createPass, existingServices, type Pass, put, toDecision, waitsUntil, wakeAt } from './pass.ts';
import { isRunning } from './slots.ts';

/** The maximum number of concurrent moves when the service has no update parallelism. */
const MAX_MOVES = 100;

/**
 * Asks the scheduler for up to `limit` running tasks to move, so that nodes have similar numbers of tasks. With
 * `recomputesRows`, the scheduler rebuilds its table of nodes instead of using the cached one.
 */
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
    if (!waitsUntil(scope, last.startedAtMs + MAX_DRAIN_WAIT_MS)) {
      endRebalancing(scope, service, 0, 'stopped: a task did not start on its new node');
    } else if (remaining.length < moving.length) {
      put(pass, withMoves(service, last, moving, remaining, last.startedAtMs));
    }
    return false;
  }
  // Other changes affect the distribution, so wait for them.
  if (phaseOf(service).kind !== 'steady' || tasks.some(isStartingSoon)) return false;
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
  return node !== undefined && isActive(node);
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
