import type { RegistryLogin } from '../../lib/domain/image.ts';
import { isTerminal } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { StoreView } from '../store/store.ts';

/** Returns a task's registry login. Throws PERMISSION_DENIED if the task is on another node or has ended. */
export function loginOfTask(view: StoreView, nodeId: string, taskId: string): RegistryLogin | null {
  const task = view.tasks.get(taskId);
  if (task === undefined || task.nodeId !== nodeId || isTerminal(task.status.state)) {
    throw new SkepError('PERMISSION_DENIED', `task ${taskId} is not assigned to node ${nodeId}`);
  }
  return view.services.get(task.serviceId)?.registryLogin ?? null;
}
