import { isWanted, type Service, type Task, type UpdateStatus } from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { taskReason } from '../../../lib/services/task-reason.ts';
import type { ProgressQuestion, ServiceProgress } from '../../../proto/messages.ts';

const STATES_OF_RUNNING_UPDATE: readonly (UpdateStatus['state'] | undefined)[] = [
  'updating',
  'rollback_started',
];

/** Computes the progress from the tasks. Only needed for managers of earlier versions, which do not report it. */
export function countProgress(
  { earlierStatus }: Pick<ProgressQuestion, 'earlierStatus'>,
  service: Service,
  tasks: readonly Task[],
): ServiceProgress {
  const { mode, task: spec } = service.spec;
  const isCurrent = (task: Task) => isSameTaskSpec(withoutConstraints(task.spec), withoutConstraints(spec));
  const isDone = (task: Task) => {
    const { state } = task.status;
    return (state === 'RUNNING' && isWanted(task)) || (state === 'COMPLETE' && !mayRestart(task));
  };
  const countSlots = (selected: readonly Task[]) =>
    new Set(selected.map(({ slot, nodeId }) => slot || nodeId)).size;
  const running = countSlots(tasks.filter((task) => isCurrent(task) && isDone(task)));
  const desired = 'replicas' in mode ? mode.replicas : countSlots(tasks.filter(isWanted));
  const { state, startedAtMs, message = '' } = service.updateStatus ?? {};
  const isPaused = state?.endsWith('paused') === true && startedAtMs !== earlierStatus?.startedAtMs;
  const isUpdating = STATES_OF_RUNNING_UPDATE.includes(state);
  const counted = {
    serviceId: service.id,
    running: Math.min(running, desired),
    desired,
    slots: [],
    note: '',
  };
  if (isPaused) return { ...counted, outcome: 'failed', message: `service ${message}`, help: '' };
  const hasFailedForGood = (task: Task) =>
    task.status.state === 'FAILED' && isCurrent(task) && !mayRestart(task);
  // During an update, the update's failure action decides what a failed task means.
  const failedTask = isUpdating ? undefined : tasks.find(hasFailedForGood);
  if (failedTask !== undefined) {
    const reason = `task ${taskName(failedTask)} failed: ${taskReason(failedTask)}`;
    return { ...counted, outcome: 'failed', message: reason, help: '' };
  }
  return {
    ...counted,
    outcome: desired === running && !isUpdating ? 'settled' : 'waiting',
    message: '',
    help: '',
  };
}
