import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
} from '../../lib/domain/objects.ts';
import { createPlacementCheck, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { type StopBudget, stopBudget } from '../../lib/services/disruption-budget.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { earlierRunOf, endsInPlace } from '../rules/versions/earlier-run.ts';
import type { Decide, Focus, StoreView } from '../store/store.ts';
import { mayKeepGlobalTask } from './global.ts';
import { brokenConstraint, constraintReason, stoppedByManagers } from './leaving.ts';
import { createPass, nodesToCheck, type Pass, put, toDecision, waitsUntil } from './pass.ts';

/**
 * Stops tasks whose active node no longer satisfies their constraints or reservations, so that they are replaced
 * elsewhere (swarmkit `constraint_enforcer.go`). Running replicated tasks with a violated constraint are left to
 * decideRestart, which moves them as in a drain. A task whose reservation no longer fits keeps running until the
 * disruption budget of its service allows a stop.
 */
export const decideConstraints: Decide = (view, context, focus) => {
  const pass = createPass();
  const scope: ConstraintPass = {
    pass,
    view,
    placement: createPlacementCheck(),
    budgets: new Map(),
    isWaitingForBudget: false,
  };
  for (const nodeId of nodesToCheck(pass, view, withOvercommittedNodes(view, focus))) {
    const node = view.nodes.get(nodeId);
    if (node?.drainUntilMs !== undefined && !waitsUntil({ pass, context }, node.drainUntilMs))
      stopEarlierRuns(scope, node);
    if (node?.spec.availability !== 'active' || node.status.state === 'down') continue;
    enforceOnNode(scope, node);
  }
  return scope.isWaitingForBudget ? { ...toDecision(pass), waitsFor: 'anything' } : toDecision(pass);
};

interface ConstraintPass {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly placement: PlacementCheck;
  /** By service ID. */
  readonly budgets: Map<string, StopBudget>;
  /** True when a task must stop but its budget does not allow it yet. */
  isWaitingForBudget: boolean;
}

/** The other controllers leave the services of these tasks alone. */
function stopEarlierRuns({ pass, view }: ConstraintPass, node: Node): void {
  for (const task of view.tasksOfNode(node.id).filter(isPlaced)) {
    const service = view.services.get(task.serviceId);
    if (service !== undefined && earlierRunOf(view, service).some(({ id }) => id === task.id))
      put(pass, stoppedByManagers(task, 'the deadline of the drain has passed'));
  }
}

interface Capacity {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
}

/** Returns the node's CPU and memory. A resource that the node has not reported counts as unlimited. */
function capacityOf({ description }: Node): Capacity {
  return {
    nanoCpus: description?.nanoCpus || Number.POSITIVE_INFINITY,
    memoryBytes: description?.memoryBytes || Number.POSITIVE_INFINITY,
  };
}

function hasCapacityForTasks(view: StoreView, node: Node): boolean {
  const use = view.useOfNode(node.id);
  if (use === undefined) return true;
  const { nanoCpus, memoryBytes } = capacityOf(node);
  return use.nanoCpus <= nanoCpus && use.memoryBytes <= memoryBytes;
}

/** When resources may have become free, also checks overcommitted nodes, whose tasks may now be allowed to stop. */
function withOvercommittedNodes(view: StoreView, focus: Focus | undefined): Focus | undefined {
  if (focus?.isWide !== true) return focus;
  const overcommitted = [...view.nodes.values()].filter((node) => !hasCapacityForTasks(view, node));
  return overcommitted.length === 0
    ? focus
    : { ...focus, nodes: new Set([...focus.nodes, ...overcommitted.map(({ id }) => id)]) };
}

function enforceOnNode(scope: ConstraintPass, node: Node): void {
  const { pass, view, placement } = scope;
  let { nanoCpus: freeNanoCpus, memoryBytes: freeBytes } = capacityOf(node);
  const hasCapacity = hasCapacityForTasks(view, node);
  for (const task of view.tasksOfNode(node.id)) {
    if (hasCapacity && task.spec.placement.constraints.length === 0) continue;
    const service = view.services.get(task.serviceId);
    if (service === undefined || !isPlaced(task)) continue;
    const violated = brokenConstraint(service, task, node, placement);
    if (violated !== undefined) {
      if (endsInPlace(view, service, task)) continue;
      // A running task continues until its replacement runs elsewhere.
      const isMoved = !isPerNode(service.spec.mode);
      // The update replaces a task whose service has dropped the constraint, within the disruption budget.
      const isUpdated =
        service.spec.minAvailable !== undefined && mayKeepGlobalTask(service, node, placement);
      if (task.status.state !== 'RUNNING' || !(isMoved || isUpdated))
        put(pass, stoppedByManagers(task, constraintReason(violated)));
      continue;
    }
    // Until the replaced task has stopped, its successor shares its resources.
    if (waitsForPredecessor(task)) continue;
    const { reservations } = task.spec;
    const reservedNanoCpus = reservations.nanoCpus ?? 0;
    const reservedBytes = reservations.memoryBytes ?? 0;
    if (reservedNanoCpus > freeNanoCpus || reservedBytes > freeBytes) {
      const resource = reservedNanoCpus > freeNanoCpus ? 'CPU' : 'memory';
      if (!mayStop(scope, service, task)) scope.isWaitingForBudget = true;
      else put(pass, stoppedByManagers(task, `its node no longer has the ${resource} that it reserves`));
      continue;
    }
    freeNanoCpus -= reservedNanoCpus;
    freeBytes -= reservedBytes;
  }
}

function mayStop({ view, budgets }: ConstraintPass, service: Service, task: Task): boolean {
  const budget = budgets.get(service.id) ?? stopBudget(service, view.tasksOfService(service.id), view.nodes);
  budgets.set(service.id, budget);
  return budget.take(task);
}

function isPlaced(task: Task): boolean {
  return isWanted(task) && hasReached(task.status.state, 'ASSIGNED') && !isTerminal(task.status.state);
}
