import type { Sidecar, Task } from '../domain/objects.ts';
import { encodeBase36, shortId } from '../identifiers.ts';
import { digestOf } from '../images/digest.ts';
import { mainContainerOf } from './sidecars.ts';

/** A sidecar, represented as a task on the agent. The managers know only the task that it belongs to. */
export interface SidecarTask extends Task {
  readonly sidecar: string;
}

export function isSidecar(task: Task): task is SidecarTask {
  return 'sidecar' in task;
}

/** Returns the ID of a sidecar. The ID has the format of a task ID, and every node derives the same ID. */
export function sidecarId(taskId: string, name: string): string {
  const digest = digestOf(new TextEncoder().encode(`${taskId}/${name}`));
  return encodeBase36(Buffer.from(digest.slice('sha256:'.length), 'hex'), taskId.length);
}

/** Returns the task that represents a sidecar on the agent. It shares the addresses, secrets and configs of `task`. */
export function sidecarTask(
  task: Task,
  { name, container, limits, reservations = {} }: Sidecar,
): SidecarTask {
  const { secrets, configs, hostname = shortId(task.id) } = mainContainerOf(task.spec);
  const { sidecars: _, ...spec } = task.spec;
  return {
    ...task,
    id: sidecarId(task.id, name),
    sidecar: name,
    ports: [],
    spec: {
      ...spec,
      container: {
        hostname,
        ...container,
        ...(secrets === undefined ? {} : { secrets }),
        ...(configs === undefined ? {} : { configs }),
      },
      limits,
      reservations,
      drainMs: 0,
    },
  };
}
