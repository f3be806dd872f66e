import type { TaskGroups } from './task-groups.ts';
import { slotKey } from './task-view.ts';

export interface TaskMovement {
  readonly taskId: string;
  readonly fromNodeId: string;
}

/** The maximum number of moves that are animated at once. More would be confusing. */
const MAX_MOVES = 40;

/** Returns the new tasks that replace a task on another node. */
export function movesBetween(
  { byNode: before }: TaskGroups,
  { byNode: after }: TaskGroups,
): readonly TaskMovement[] {
  if (before === after || before.size === 0) return [];
  const arrived = [...after].flatMap(([nodeId, tasks]) => {
    const previous = before.get(nodeId);
    if (nodeId === '' || previous === tasks) return [];
    const known = new Set(previous?.map(({ id }) => id));
    return tasks.filter(({ id, slot }) => slot > 0 && !known.has(id));
  });
  if (arrived.length === 0 || arrived.length > MAX_MOVES) return [];
  const slotNames = new Set(arrived.map(slotKey));
  const fromNode = new Map<string, string>();
  for (const [nodeId, tasks] of before) {
    for (const task of tasks) {
      const slotName = slotKey(task);
      if (nodeId !== '' && slotNames.has(slotName)) fromNode.set(slotName, nodeId);
    }
  }
  return arrived.flatMap((task) => {
    const fromNodeId = fromNode.get(slotKey(task));
    return fromNodeId === undefined || fromNodeId === task.nodeId ? [] : [{ taskId: task.id, fromNodeId }];
  });
}

/** These sizes must match the style sheet. */
const COLUMN_PX = 168;
const COLUMN_TITLE_PX = 60;
const CELL_PX = 28;
const HEADINGS_HEIGHT_PX = 240;
/** The list of services takes this width from the map, except in narrow windows. */
const SIDEBAR_PX = 360;
const NARROW_PX = 800;

/** Reports whether a map that shows task names fits in two window heights. `tasks` is the most on any node. */
export function hasRoomForNames({
  nodes,
  tasks,
  width,
  height,
}: {
  readonly nodes: number;
  readonly tasks: number;
  readonly width: number;
  readonly height: number;
}): boolean {
  const columns = Math.max(1, Math.floor((width - (width > NARROW_PX ? SIDEBAR_PX : 0)) / COLUMN_PX));
  const rows = Math.ceil(nodes / columns);
  return rows * (tasks * CELL_PX + COLUMN_TITLE_PX) <= 2 * height - HEADINGS_HEIGHT_PX;
}
