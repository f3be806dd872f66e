import type { Service, Task } from '../../../lib/domain/objects.ts';
import { hasReached, isWanted } from '../../../lib/domain/objects.ts';
import { specBefore } from '../../../lib/services/previous-version.ts';
import { isOfRelease, newTasksOf } from '../../../lib/services/release.ts';
import { modeOfOldTasks } from '../../rules/versions/only-writer.ts';
import { phaseOf } from '../../rules/versions/phase.ts';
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
  const phase = phaseOf(service);
  // If the service changed after the release began, there are no lanes until `decideReleases` has ended the release.
  if (phase.kind === 'ending-release') return [];
  if (phase.kind !== 'releasing') return [{ view, service }];
  const { release } = phase;
  const { spec } = service;
  if (spec.mode.kind !== 'replicated') return [];
  const { updateStatus: _status, release: _release, unproven: _unproven, ...others } = service;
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
  if (release.state === 'withdrawing') return [];
  const { task } = specBefore(service);
  const oldLane = laneOf(oldTasks, {
    spec: { ...spec, task, mode: modeOfOldTasks(view, service, oldTasks) },
    specVersion: release.newVersion - 1,
  });
  // When a service wakes up, the old version goes first. Otherwise the new one could get all waiting requests.
  const isWaking =
    release.share > 0 && release.share < 100 && !newTasks.some(isWanted) && isOnlyStarting(oldTasks);
  return isWaking ? [oldLane] : [oldLane, newLane];
}

/** Reports whether none of the tasks serves yet, and none has met a problem. */
function isOnlyStarting(tasks: readonly Task[]): boolean {
  return tasks
    .filter(isWanted)
    .every(
      ({ status, restarts }) =>
        !hasReached(status.state, 'RUNNING') && (status.error ?? restarts) === undefined,
    );
}
