import { takesNewTasks } from '../../lib/cluster/nodes.ts';
import { compareTaskStates, type Node, type Resources, type Task } from '../../lib/domain/objects.ts';
import { hostPortKeys, type NodeUse } from '../store/core/node-use.ts';
import { type FreeGeneric, genericOf, releaseGeneric, takeGeneric } from './generic-resources.ts';

/** A row in the scheduler's table of nodes: the resources and tasks of one node during a pass. Updated in place. */
export interface NodeRow {
  readonly node: Node;
  /** True when the node is ready and accepts new tasks. */
  readonly isOpen: boolean;
  readonly totalNanoCpus: number;
  readonly totalMemoryBytes: number;
  /** Free resources after the reservations of all tasks that have not ended. */
  freeNanoCpus: number;
  freeMemoryBytes: number;
  readonly freeGeneric: FreeGeneric;
  /** Placed tasks with desired state RUNNING or earlier. */
  taskCount: number;
  /** The tasks of the service that is being scheduled. */
  taskCountOfService: number;
  /** The host ports in use, such as `8080/tcp`. */
  readonly hostPorts: Set<string>;
  /** True when the pass placed a task on the node. */
  isTouched: boolean;
  /** The rank for the service that is being scheduled: see ranking.ts. */
  rank: number;
  /** The free share of CPU plus the free share of memory: 0 to 2. */
  freeShare: number;
  /** The task count under which the row is filed in `Levels` (ranking.ts); -1 if the row is not filed. */
  level: number;
  /** The value of `freeShare` when the level was last updated. */
  levelShare: number;
}

/** Counts a task that is on the node, or was just placed there. */
export function occupy(row: NodeRow, task: Task): void {
  const reserved: Resources = task.spec.reservations;
  row.freeNanoCpus -= reserved.nanoCpus ?? 0;
  row.freeMemoryBytes -= reserved.memoryBytes ?? 0;
  if (task.assignedGeneric !== undefined) takeGeneric(row.freeGeneric, task.assignedGeneric);
  for (const key of hostPortKeys(task.ports)) row.hostPorts.add(key);
  if (compareTaskStates(task.desiredState, 'RUNNING') > 0) return;
  row.taskCount += 1;
  row.taskCountOfService += 1;
}

/** Undoes {@link occupy}. */
export function vacate(row: NodeRow, { spec, ports, assignedGeneric, desiredState }: Task): void {
  row.freeNanoCpus += spec.reservations.nanoCpus ?? 0;
  row.freeMemoryBytes += spec.reservations.memoryBytes ?? 0;
  releaseGeneric(row.freeGeneric, assignedGeneric);
  for (const key of hostPortKeys(ports)) row.hostPorts.delete(key);
  if (compareTaskStates(desiredState, 'RUNNING') > 0) return;
  row.taskCount -= 1;
  row.taskCountOfService -= 1;
}

export function emptyRow(node: Node): NodeRow {
  const totalNanoCpus = node.description?.nanoCpus ?? 0;
  const totalMemoryBytes = node.description?.memoryBytes ?? 0;
  return {
    node,
    isOpen: takesNewTasks(node),
    totalNanoCpus,
    totalMemoryBytes,
    freeNanoCpus: totalNanoCpus,
    freeMemoryBytes: totalMemoryBytes,
    freeGeneric: genericOf(node),
    taskCount: 0,
    taskCountOfService: 0,
    hostPorts: new Set(),
    isTouched: false,
    rank: 0,
    freeShare: 0,
    level: -1,
    levelShare: 0,
  };
}

/** Sets the row's usage from the store's totals for the node. Only valid if no task there has generic resources. */
export function setUse(row: NodeRow, use: NodeUse | undefined): void {
  row.freeNanoCpus = row.totalNanoCpus - (use?.nanoCpus ?? 0);
  row.freeMemoryBytes = row.totalMemoryBytes - (use?.memoryBytes ?? 0);
  row.taskCount = use?.taskCount ?? 0;
  if (row.hostPorts.size > 0) row.hostPorts.clear();
  if (use !== undefined && use.hostPorts.size > 0) {
    for (const key of use.hostPorts.keys()) row.hostPorts.add(key);
  }
}
