import type { Service, Task, TaskSpec } from '../../../lib/domain/objects.ts';
import { isOfRelease, isReleasing, newTasksOf } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';

/** A lane is one version of a service with its tasks. Controllers treat it like a separate service. */
export interface Lane {
  readonly view: StoreView;
  readonly service: Service;
}

/**
 * Returns the versions of a service that need tasks: usually the service itself; during a release (a canary or
 * blue-green update), the old and the new version, each with its own slots. A version that is being stopped is left
 * out.
 */
export function lanesOf(view: StoreView, service: Service): readonly Lane[] {
  const { release, spec } = service;
  if (release === undefined || !isReleasing(service)) return [{ view, service }];
  // If the service changed after the release began, there are no lanes until `decideReleases` has ended the release.
  if (service.specVersion !== release.newVersion || spec.mode.kind !== 'replicated') return [];
  const { updateStatus: _, ...others } = service;
  const tasks = view.tasksOfService(service.id);
  const newTasks = tasks.filter((task) => isOfRelease(release, task));
  const oldTasks = tasks.filter((task) => !isOfRelease(release, task));
  const laneOf = (laneTasks: readonly Task[], version: Partial<Service>): Lane => ({
    view: { ...view, tasksOfService: (id) => (id === service.id ? laneTasks : view.tasksOfService(id)) },
    service: { ...others, ...version },
  });
  const mode = { ...spec.mode, replicas: newTasksOf(release, spec.mode.replicas) };
  const newLane = laneOf(newTasks, { spec: { ...spec, mode } });
  if (release.state === 'finishing') return [newLane];
  const task = newestSpec(oldTasks) ?? service.previousSpec?.task ?? spec.task;
  return [laneOf(oldTasks, { spec: { ...spec, task }, specVersion: release.newVersion - 1 }), newLane];
}

/** Returns the specification of the newest version among the tasks that should run. */
function newestSpec(tasks: readonly Task[]): TaskSpec | undefined {
  const wanted = tasks.filter(({ desiredState }) => desiredState === 'RUNNING');
  return wanted.reduce<Task | undefined>(
    (newest, task) => (newest !== undefined && newest.specVersion >= task.specVersion ? newest : task),
    undefined,
  )?.spec;
}
