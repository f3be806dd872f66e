import type { ContainerSpec } from '../domain/container-spec.ts';
import type { Resources, Sidecar, Task, TaskSpec } from '../domain/objects.ts';
import { encodeBase36, shortId } from '../identifiers.ts';
import { digestOf } from '../images/digest.ts';

const NONE: readonly Sidecar[] = [];

/** A sidecar, represented as a task on the agent. The managers know only the task that it belongs to. */
export interface SidecarTask extends Task {
  readonly sidecar: string;
}

export function sidecarsOf({ spec }: Pick<Task, 'spec'>): readonly Sidecar[] {
  return spec.sidecars?.items ?? NONE;
}

/** Returns the main container, followed by those of the sidecars. */
export function containersOf(spec: TaskSpec): readonly ContainerSpec[] {
  return [spec.container, ...sidecarsOf({ spec }).map(({ container }) => container)];
}

/** Returns the task with each sidecar's container replaced by the result of `containerOf`. */
export function withSidecarContainers(
  task: TaskSpec,
  containerOf: (sidecar: Sidecar) => ContainerSpec,
): TaskSpec {
  if (task.sidecars === undefined) return task;
  const items = task.sidecars.items.map((sidecar) => ({ ...sidecar, container: containerOf(sidecar) }));
  return { ...task, sidecars: { items } };
}

/** Returns the container of the named sidecar, or the main container if no name is given; undefined if not found. */
export function containerNamed(task: TaskSpec | undefined, sidecar?: string): ContainerSpec | undefined {
  if (sidecar === undefined) return task?.container;
  return task?.sidecars?.items.find(({ name }) => name === sidecar)?.container;
}

/** Returns the reservations of the main container: those of the task, without the parts of its sidecars. */
export function mainReservations({
  reservations,
  sidecars,
}: Pick<TaskSpec, 'reservations' | 'sidecars'>): Resources {
  if (sidecars === undefined) return reservations;
  const remaining = (kind: 'nanoCpus' | 'memoryBytes'): Resources => {
    const amount = sidecars.items.reduce(
      (rest, sidecar) => rest - (sidecar.reservations?.[kind] ?? 0),
      reservations[kind] ?? 0,
    );
    return amount > 0 ? { [kind]: amount } : {};
  };
  const { nanoCpus: _cpus, memoryBytes: _memory, ...others } = reservations;
  return { ...others, ...remaining('nanoCpus'), ...remaining('memoryBytes') };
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
  const { secrets, configs, hostname = shortId(task.id) } = task.spec.container;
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
