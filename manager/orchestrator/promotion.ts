import { isWanted, type PortConfig, type Task } from '../../lib/domain/objects.ts';
import { stopGraceMsOf } from '../../lib/services/sidecars.ts';
import { isHanging } from '../rules/mirrors/mirror-state.ts';
import { oneNodeVolumes } from '../rules/volumes/volume-places.ts';
import type { StoreView } from '../store/store.ts';
import { isStopAwaited } from './absent-nodes.ts';
import { createdAtMsOf, hasStopped, type Slot } from './slots.ts';
import { isStuck } from './stuck-tasks.ts';

/** How long a new task waits for its predecessor beyond the drain and grace periods (swarmkit `restart.go`). */
export const MAX_STOP_WAIT_MS = 60_000;

/** Such a task cannot end, and can acknowledge no write. */
function hangsOnFormerCopy(view: StoreView, task: Task): boolean {
  return oneNodeVolumes(view, task).some(
    ({ mirror }) =>
      mirror?.plan.secondary?.nodeId === task.nodeId && isHanging(view, mirror, mirror.plan.secondary),
  );
}

/** Returns the tasks that a successor waits for: stopping, and on a node that can still report the end. */
export function stoppingTasks(view: StoreView, tasks: readonly Task[]): readonly Task[] {
  return tasks.filter(
    (task) =>
      !isWanted(task) &&
      !hasStopped(task) &&
      isStopAwaited(view, task) &&
      !isStuck(view, task) &&
      !hangsOnFormerCopy(view, task),
  );
}

/** Returns when a task should have stopped, counted from its last change: the stop request, or a later report. */
export function stopDeadlineMs({ spec, updatedAtMs }: Task): number {
  return updatedAtMs + spec.drainMs + stopGraceMsOf(spec) + MAX_STOP_WAIT_MS;
}

/** Returns the initial desired state of a new task: READY while earlier tasks of its slot are still stopping. */
export function firstDesiredState(view: StoreView, tasks: readonly Task[]): 'READY' | 'RUNNING' {
  return stoppingTasks(view, tasks).length > 0 ? 'READY' : 'RUNNING';
}

/** Returns when a task at READY may run: after its start delay, and once its predecessors stop or time out. */
export function promotionAtMs(view: StoreView, slot: Slot, waiting: Task): number {
  const notBeforeMs = waiting.startNotBeforeMs ?? createdAtMsOf(waiting);
  const waits = stoppingTasks(view, slot.all).map((task) =>
    stopDeadlineMs({ ...task, updatedAtMs: Math.max(createdAtMsOf(waiting), task.updatedAtMs) }),
  );
  return Math.max(notBeforeMs, ...waits);
}

/** Reports whether another task of the slot still uses this task's host port or address, which cannot be shared. */
export function isPortOrAddressTaken(slot: Slot, successor: Task): boolean {
  if (successor.inPlace !== true) return false;
  const ports = hostPorts(successor.ports);
  const addresses = successor.attachments.map(({ networkId, address }) => `${networkId}/${address}`);
  return slot.all.some((task) => {
    if (isWanted(task) || hasStopped(task)) return false;
    const sharesPort =
      task.nodeId === successor.nodeId && hostPorts(task.ports).some((key) => ports.includes(key));
    return (
      sharesPort ||
      task.attachments.some(({ networkId, address }) => addresses.includes(`${networkId}/${address}`))
    );
  });
}

function hostPorts(ports: readonly PortConfig[]): readonly string[] {
  return ports.flatMap(({ publishMode, publishedPort, protocol }) =>
    publishMode === 'host' ? [`${publishedPort}/${protocol}`] : [],
  );
}
