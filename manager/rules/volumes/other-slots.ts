// Backups stop the members of a cluster one at a time, so that they keep their quorum.

import { isWanted, type Task } from '../../../lib/domain/objects.ts';
import { mountsVolume } from '../../../lib/services/task-volumes.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { servicesMounting } from './volume-users.ts';

/** How long a backup waits for the replica that the previous one has stopped. */
export const MAX_RESTART_MS = 10 * MINUTE_MS;

/** Returns a function that finds, by their volume, the tasks of the other replicas of the services of `volume`. */
export function otherSlotsOf(view: StoreView, volume: string): (other: string) => readonly Task[] {
  const tasks = servicesMounting(view, volume)
    .flatMap((service) => view.tasksOfService(service.id))
    .filter((task) => !mountsVolume(task, volume));
  return (other) => tasks.filter((task) => mountsVolume(task, other));
}

export function isAwaited(task: Task): boolean {
  return isWanted(task) && task.status.state !== 'RUNNING';
}

/** Returns the volumes among `names` of the other replicas that do not run. */
export function absentSlots(view: StoreView, volume: string, names: readonly string[]): readonly string[] {
  const tasksOf = otherSlotsOf(view, volume);
  return names.flatMap((name) => {
    const { hold, nodeId = '' } = view.volumes.get(name) ?? {};
    const isDown = view.nodes.get(nodeId)?.status.state === 'down';
    const isAbsent = (task: Task): boolean =>
      hold !== undefined || (isDown && isWanted(task)) || isAwaited(task);
    return tasksOf(name).some(isAbsent) ? name : [];
  });
}

export function pausedInstead(absent: readonly string[]): string {
  return `its replica was paused rather than stopped, because that of ${absent[0]} did not run`;
}
