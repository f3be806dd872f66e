import type { ServiceRow, TaskRow } from '../../protocol.ts';
import { hasEnded, isDesired, newestFirst, slotKey } from './task-view.ts';

type Group = readonly TaskRow[];

/** Tasks grouped for the views. An unchanged group keeps its object identity, so that it is not rendered again. */
export interface TaskGroups {
  /** Current tasks by node. Unassigned tasks are under the empty key. */
  readonly byNode: ReadonlyMap<string, Group>;
  readonly byService: ReadonlyMap<string, Group>;
  /** The same groups before sorting, to detect unchanged ones. */
  readonly unsorted: Pick<TaskGroups, 'byNode' | 'byService'> | undefined;
}

export const NO_GROUPS: TaskGroups = { byNode: new Map(), byService: new Map(), unsorted: undefined };

function compareTasks(left: TaskRow, right: TaskRow): number {
  if (left.serviceId !== right.serviceId) return left.serviceId < right.serviceId ? -1 : 1;
  return left.slot - right.slot || (left.id < right.id ? -1 : 1);
}

function isSameGroup(left: Group, right: Group | undefined): boolean {
  return left.length === right?.length && left.every((task, index) => task === right[index]);
}

/** Sorts new and changed groups, and reuses the others. */
function sorted(
  groups: ReadonlyMap<string, Group>,
  before: ReadonlyMap<string, Group>,
  unsortedBefore: ReadonlyMap<string, Group> | undefined,
): ReadonlyMap<string, Group> {
  return new Map(
    [...groups].map(([key, group]) => {
      const previous = isSameGroup(group, unsortedBefore?.get(key)) ? before.get(key) : undefined;
      return [key, previous ?? [...group].sort(compareTasks)];
    }),
  );
}

/** Returns the newest failed task of each slot in which all tasks have ended. */
function unreplacedFailures(tasks: readonly TaskRow[]): ReadonlySet<TaskRow> {
  const failed = tasks.filter(({ state }) => state === 'FAILED' || state === 'REJECTED').sort(newestFirst);
  if (failed.length === 0) return new Set();
  const services = new Set(failed.map(({ serviceId }) => serviceId));
  const taken = new Set(
    tasks.filter((task) => services.has(task.serviceId) && !hasEnded(task)).map((task) => slotKey(task)),
  );
  return new Set(
    failed.filter((task) => {
      const key = slotKey(task);
      if (taken.has(key)) return false;
      taken.add(key);
      return true;
    }),
  );
}

/** Groups tasks by node and by service. `byNode` omits ended tasks, except failed ones that are not replaced yet. */
export function groupTasks(tasks: ReadonlyMap<string, TaskRow>, before: TaskGroups): TaskGroups {
  const all = [...tasks.values()];
  const failures = unreplacedFailures(all);
  // A task that is stopped before it has a node keeps its state for ever.
  const isOver = (task: TaskRow) => hasEnded(task) || (task.nodeId === '' && !isDesired(task));
  const current = all.filter((task) => !isOver(task) || failures.has(task));
  const unsorted = {
    byNode: Map.groupBy(current, (task) => task.nodeId),
    byService: Map.groupBy(all, (task) => task.serviceId),
  };
  return {
    byNode: sorted(unsorted.byNode, before.byNode, before.unsorted?.byNode),
    byService: sorted(unsorted.byService, before.byService, before.unsorted?.byService),
    unsorted,
  };
}

/** Returns the volumes of the services with tasks on a node. The page shows them if the node does not answer. */
export function knownVolumes(
  nodeId: string,
  services: readonly ServiceRow[],
  { byService }: TaskGroups,
): readonly string[] {
  const used = services.filter(
    ({ id, volumes }) => volumes.length > 0 && byService.get(id)?.some((task) => task.nodeId === nodeId),
  );
  return [...new Set(used.flatMap(({ volumes }) => volumes))];
}
