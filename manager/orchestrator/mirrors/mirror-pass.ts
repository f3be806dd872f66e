import { takesNewTasks } from '../../../lib/cluster/nodes.ts';
import { isWanted, type Task, type Volume } from '../../../lib/domain/objects.ts';
import type { TaskLookup } from '../../rules/volumes/volume-users.ts';
import type { DecisionContext, StoreView } from '../../store/store.ts';
import { type Pass, waitsUntil } from '../pass.ts';

/** Returns why the scheduler would refuse each node to a task whose volumes were there. Suitable nodes are left out. */
export type Refusals = (view: StoreView, task: Task) => ReadonlyMap<string, string>;

export interface MirrorPass {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly refusals: Refusals;
  readonly tasksOf: TaskLookup;
}

/** The time of a leader whose clock was far ahead counts as long ago. */
export function hasLasted(scope: MirrorPass, sinceMs: number, durationMs: number): boolean {
  return sinceMs > scope.context.nowMs + durationMs || !waitsUntil(scope, sinceMs + durationMs);
}

/** Each attempt may stop the tasks of a volume. Those of a new one wait anyway. */
const RETRY_MS = { used: 60 * 60_000, fresh: 10_000 };

/** Reports whether the files of the volume may enter or leave a mirror, after the last attempt failed. */
export function mayTryAgain(scope: MirrorPass, { mirrorFailure, nodeId }: Volume): boolean {
  return (
    mirrorFailure === undefined || hasLasted(scope, mirrorFailure.atMs, RETRY_MS[nodeId ? 'used' : 'fresh'])
  );
}

/** Returns why each unsuitable node could not run the tasks of the volumes. */
export function refusalsOfNodes(
  { view, tasksOf, refusals }: MirrorPass,
  group: readonly Volume[],
): ReadonlyMap<string, string> {
  const tasks = new Set(
    group.flatMap(({ id }) => tasksOf(id).filter((task) => isWanted(task) && task.slot > 0)),
  );
  const found = new Map<string, string>();
  for (const task of tasks)
    for (const [nodeId, reason] of refusals(view, task))
      found.set(nodeId, `${task.serviceName} cannot start: ${reason}`);
  for (const node of view.nodes.values()) if (!takesNewTasks(node)) found.set(node.id, 'it accepts no tasks');
  return found;
}
