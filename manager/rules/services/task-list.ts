import { compareTaskStates, type Task } from '../../../lib/domain/objects.ts';
import type { ListTasksRequest, ListTasksResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { findNode, findService } from '../find.ts';
import { progressOfServices } from '../versions/service-progress.ts';
import { withWaitingReason } from './dependency-rules.ts';

function compareTasks(left: Task, right: Task): number {
  const byService = left.serviceName.localeCompare(right.serviceName, 'en');
  if (byService !== 0) return byService;
  if (left.slot !== right.slot) return left.slot - right.slot;
  if (left.slot === 0 && left.nodeId !== right.nodeId) return left.nodeId < right.nodeId ? -1 : 1;
  return right.createdAtMs - left.createdAtMs || (left.id < right.id ? -1 : 1);
}

function candidatesOf(
  view: StoreView,
  serviceIds: ReadonlySet<string>,
  nodeIds: ReadonlySet<string>,
): Iterable<Task> {
  if (serviceIds.size > 0) return [...serviceIds].flatMap((id) => view.tasksOfService(id));
  if (nodeIds.size > 0) return [...nodeIds].flatMap((id) => view.tasksOfNode(id));
  return view.tasks.values();
}

/**
 * Returns the tasks of the services and nodes in the filter (all tasks if the filter is empty), newest first in each
 * slot. If the request asks for the progress of services, returns only the progress. Throws NOT_FOUND.
 */
export function listTasks(view: StoreView, filter: ListTasksRequest): ListTasksResponse {
  const { progress = [] } = filter;
  if (progress.length > 0) return { tasks: [], progress: progressOfServices(view, progress) };
  const serviceIds = new Set(
    filter.serviceReferences.flatMap((reference) => {
      const { id, deployment } = findService(view, reference);
      return deployment?.jobId === undefined ? [id] : [id, deployment.jobId];
    }),
  );
  const nodeIds = new Set(filter.nodeReferences.map((reference) => findNode(view, reference).id));
  const candidates = candidatesOf(view, serviceIds, nodeIds);
  const tasks: Task[] = [];
  for (const task of candidates) {
    if (nodeIds.size > 0 && !nodeIds.has(task.nodeId)) continue;
    if (filter.desiredRunning && compareTaskStates(task.desiredState, 'RUNNING') > 0) continue;
    tasks.push(task);
  }
  return { tasks: tasks.sort(compareTasks).map(withWaitingReason(view)) };
}
