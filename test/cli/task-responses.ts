import type { Node, Service, Task } from '../../lib/domain/objects.ts';
import { differsBeyondConstraints } from '../../manager/rules/versions/outdated.ts';
import { assessProgress } from '../../manager/rules/versions/service-progress.ts';
import type { ListTasksRequest, ListTasksResponse } from '../../proto/messages.ts';

/** Responds as managers do: with the tasks of a service, or with its progress. */
export function respondWithTasks(
  { progress = [] }: ListTasksRequest,
  service: Service,
  tasks: readonly Task[],
  nodes: readonly Node[] = [],
): ListTasksResponse {
  if (progress.length === 0) return { tasks };
  const isOutdated = (task: Task) => differsBeyondConstraints(service, task);
  const items = progress.map((question) => assessProgress({ question, service, tasks, nodes, isOutdated }));
  return { tasks: [], progress: items };
}
