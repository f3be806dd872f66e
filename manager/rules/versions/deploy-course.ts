import type { DeployCourse, DeployResult, Service } from '../../../lib/domain/objects.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';

type Tasks = Pick<StoreView, 'tasksOfService'>;

/** Returns the task of the deploy command that is running, as a field of its result. */
export function commandTaskOf(view: Tasks, { deployment }: Service): Pick<DeployResult, 'taskId'> {
  const { jobId = '', jobVersion } = deployment ?? {};
  const task = view.tasksOfService(jobId).find(({ specVersion }) => specVersion === jobVersion);
  return task === undefined ? {} : { taskId: task.id };
}

function commandsOf(view: Tasks, service: Service, sinceMs: number): readonly DeployResult[] {
  const { beforeResult, result, phase, jobVersion } = service.deployment ?? {};
  const ended = [beforeResult ?? [], result ?? []].flat();
  // A version that is held back by its failed command stays so through changes that replace no tasks.
  const own = ended.filter(({ endedAtMs }) => endedAtMs >= sinceMs || phase === 'failed');
  if (jobVersion === undefined || (phase !== 'before' && phase !== 'after')) return own;
  return [...own, { command: phase, endedAtMs: 0, ...commandTaskOf(view, service) }];
}

/** Returns a task of the current version, preferably one that has failed, as a field of the course. */
function witnessOf(view: Tasks, { id, specVersion }: Service): Pick<DeployCourse, 'failedTaskId'> {
  const tasks = view.tasksOfService(id).filter((task) => task.specVersion === specVersion);
  const task =
    tasks.findLast(({ status }) => status.state === 'FAILED') ??
    tasks.find(({ runningSinceMs }) => runningSinceMs !== undefined);
  return task === undefined ? {} : { failedTaskId: task.id };
}

/** Returns what has happened since the service got its specification at `sinceMs`; undefined for nothing. */
export function courseOf(view: Tasks, service: Service, sinceMs: number): DeployCourse | undefined {
  const { release, specVersion, updateStatus: update } = service;
  const commands = commandsOf(view, service, sinceMs);
  const isOwn = release?.newVersion === specVersion && (isReleasing(service) || release.sinceMs >= sinceMs);
  if (commands.length === 0 && !isOwn && update === undefined) return undefined;
  return {
    commands,
    ...(isOwn ? { release } : {}),
    ...(update === undefined ? {} : { update }),
    ...(update?.state === 'paused' ? witnessOf(view, service) : {}),
  };
}

/** Like {@link courseOf}, for a specification that `after` replaces. */
export function endedCourseOf(
  view: Tasks,
  before: Service,
  after: Service,
  sinceMs: number,
): DeployCourse | undefined {
  const course = courseOf(view, before, sinceMs);
  const { state, reason } = after.updateStatus ?? {};
  if (state !== 'rollback_started' || reason === undefined) return course;
  return { commands: [], ...course, ...witnessOf(view, before), withdrawnBecause: reason };
}
