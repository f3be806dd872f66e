// Backups stop the members of a cluster one at a time, so that they keep their quorum.

import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import { isWanted, type Task } from '../../../lib/domain/objects.ts';
import { mountsVolume } from '../../../lib/services/task-volumes.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { servicesMounting, volumesOfTask } from './volume-users.ts';

/** How long a backup waits for the replica that the previous one has stopped. */
export const MAX_RESTART_MS = 10 * MINUTE_MS;

/** Returns a function that finds, by their volume, the tasks of the other replicas of the services of `volume`. */
export function otherSlotsOf(view: StoreView, volume: string): (other: string) => readonly Task[] {
  const mounts = (task: Task, reference: string): boolean => {
    const { name, node } = splitVolume(reference);
    if (node === undefined) return mountsVolume(task, name);
    return task.nodeId === node && volumesOfTask(view, task).some((one) => one.name === name);
  };
  const tasks = servicesMounting(view, splitVolume(volume).name)
    .flatMap((service) => view.tasksOfService(service.id))
    .filter((task) => !mounts(task, volume));
  return (other) => tasks.filter((task) => mounts(task, other));
}

export function isAwaited(task: Task): boolean {
  return isWanted(task) && task.status.state !== 'RUNNING';
}

/** Returns the volumes among `names` of the other replicas that do not run. */
export function absentSlots(view: StoreView, volume: string, names: readonly string[]): readonly string[] {
  const tasksOf = otherSlotsOf(view, volume);
  return names.flatMap((name) => {
    const { hold, nodeId = '', isOfNode } = view.volumes.get(name) ?? {};
    const isDown = view.nodes.get(nodeId)?.status.state === 'down';
    // A global service wants no task on a node that is down.
    const isAbsent = (task: Task): boolean =>
      hold !== undefined || (isDown && (isOfNode === true || isWanted(task))) || isAwaited(task);
    return tasksOf(name).some(isAbsent) ? name : [];
  });
}

export function pausedInstead(absent: readonly string[]): string {
  return `its replica was paused rather than stopped, because that of ${absent[0]} did not run`;
}
