import { type Config, isTerminal, type Secret, type Task } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { filesOfSpec, filesOfTask } from '../../../lib/services/file-versions.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns the ID of the file version that the task should use. The node may ask for an older version. */
function currentFileId(task: Task, fileId: string): string | undefined {
  for (const kind of ['secret', 'config'] as const) {
    const files = filesOfTask(task, kind);
    if (files.some(({ id }) => id === fileId)) return fileId;
    const index = filesOfSpec(mainContainerOf(task.spec), kind).findIndex(({ id }) => id === fileId);
    if (index !== -1) return files[index]?.id;
  }
  return undefined;
}

/**
 * Returns a secret or config for the node of its task. Throws PERMISSION_DENIED for other nodes, unknown or ended
 * tasks, and files that the task does not use. Throws FAILED_PRECONDITION when the file was removed.
 */
export function fileOfTask(view: StoreView, nodeId: string, taskId: string, fileId: string): Secret | Config {
  const task = view.tasks.get(taskId);
  const id = task === undefined ? undefined : currentFileId(task, fileId);
  if (id === undefined || task?.nodeId !== nodeId || isTerminal(task.status.state)) {
    throw new SkepError('PERMISSION_DENIED', `task ${taskId} on node ${nodeId} does not use ${fileId}`);
  }
  const file = view.secrets.get(id) ?? view.configs.get(id);
  if (file !== undefined) return file;
  throw failedPrecondition(`a secret or config of the task was removed (${id})`);
}
