import type { ContainerSpec, Mount } from '../domain/container-spec.ts';
import type { Resources, Sidecar, Task, TaskSpec } from '../domain/objects.ts';

const NONE: readonly Sidecar[] = [];

export function sidecarsOf({ spec }: Pick<Task, 'spec'>): readonly Sidecar[] {
  return spec.sidecars?.items ?? NONE;
}

/** Returns the main container, followed by those of the sidecars. */
export function containersOf(spec: TaskSpec): readonly ContainerSpec[] {
  return [spec.container, ...sidecarsOf({ spec }).map(({ container }) => container)];
}

/**
 * Returns the container of the service's own program, for code that does not mean the sidecars. It also has the secrets
 * and configs of the whole task. On an agent, each sidecar is the main container of its own task: see `sidecarTask`.
 */
export function mainContainerOf(spec: Pick<TaskSpec, 'container'>): ContainerSpec {
  return spec.container;
}

/** Returns the mounts of all containers. */
export function mountsOf(spec: TaskSpec): readonly Mount[] {
  return containersOf(spec).flatMap(({ mounts }) => mounts);
}

/** Returns the image references of all containers, each once. */
export function imagesOf(spec: TaskSpec): readonly string[] {
  return [...new Set(containersOf(spec).map(({ image }) => image))];
}

/** Returns the task with each container replaced by the result of `change`. The main container has no `sidecar`. */
export function mapContainers(
  spec: TaskSpec,
  change: (container: ContainerSpec, sidecar?: Sidecar) => ContainerSpec,
): TaskSpec {
  const changed = { ...spec, container: change(spec.container) };
  if (spec.sidecars === undefined) return changed;
  const items = spec.sidecars.items.map((sidecar) => ({
    ...sidecar,
    container: change(sidecar.container, sidecar),
  }));
  return { ...changed, sidecars: { items } };
}

/** Returns the arguments of `containerNamed` for all containers. Accepts a task that has not been validated. */
export function containerNamesOf(spec: TaskSpec | undefined): readonly (string | undefined)[] {
  return [undefined, ...(spec?.sidecars?.items ?? NONE).map(({ name }) => name)];
}

/**
 * Returns how long the containers of a task may take to stop. The sidecars with `startsAfter` stop together, then the
 * main container, then the other sidecars.
 */
export function stopGraceMsOf(spec: TaskSpec): number {
  const longestMs = (isLate: boolean): number =>
    sidecarsOf({ spec })
      .filter(({ startsAfter = false }) => startsAfter === isLate)
      .reduce((soFarMs, { container }) => Math.max(soFarMs, container.stopGracePeriodMs), 0);
  return longestMs(true) + spec.container.stopGracePeriodMs + longestMs(false);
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
