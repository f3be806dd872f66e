import { hasDiskFault, takesNewTasks } from '../../lib/cluster/nodes.ts';
import { hasReached, type Task } from '../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../lib/placement/placement-check.ts';
import { endedByItself } from '../../lib/services/restart-rule.ts';
import { volumeHere } from '../rules/volumes/volume-places.ts';
import type { StoreView } from '../store/store.ts';

/** Reports whether the disk of its node keeps a task from starting. */
export function isStuck({ nodes }: Pick<StoreView, 'nodes'>, { status, nodeId }: Task): boolean {
  return !hasReached(status.state, 'STARTING') && hasDiskFault(nodes.get(nodeId));
}

/** A task that has no other place stays, because a slow disk may be busy with its image. */
export function hasOtherPlace(view: StoreView, task: Task): boolean {
  if (volumeHere(view, task) !== undefined) return false;
  // Slow disks must not pass a large image back and forth.
  const before = view
    .tasksOfService(task.serviceId)
    .findLast(({ id, slot }) => slot === task.slot && id !== task.id);
  if (before !== undefined && before.runningSinceMs === undefined && !endedByItself(before)) return false;
  const violated = createPlacementCheck();
  return [...view.nodes.values()].some(
    (node) => takesNewTasks(node) && violated(task.spec.placement.constraints, node) === undefined,
  );
}
