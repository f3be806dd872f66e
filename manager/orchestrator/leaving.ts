import { isWanted, type Node, type Service, type Task } from '../../lib/domain/objects.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { differsBeyondConstraints } from '../store/core/outdated.ts';
import type { PlacementCheck } from '../store/core/placement-check.ts';
import { volumeElsewhere } from '../store/core/volume-places.ts';
import type { StoreView } from '../store/store.ts';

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
  return (task) => {
    if (!isWanted(task) || task.status.state !== 'RUNNING') return undefined;
    const node = view.nodes.get(task.nodeId);
    if (node === undefined || node.status.state === 'down') return undefined;
    if (volumeElsewhere(view, service.spec.mode, task) !== undefined) return VOLUME;
    if (node.spec.availability === 'drain') return DRAIN;
    const constraint = brokenConstraint(service, task, node, placement);
    if (constraint !== undefined) return { cause: 'constraint', constraint };
    return moving.includes(task.id) ? REBALANCE : undefined;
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
