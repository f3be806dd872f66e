/** The labels by which Docker Compose identifies the containers of a project. */
export const LABELS = {
  project: 'com.docker.compose.project',
  service: 'com.docker.compose.service',
  number: 'com.docker.compose.container-number',
  hash: 'com.docker.compose.config-hash',
  image: 'com.docker.compose.image',
  dependsOn: 'com.docker.compose.depends_on',
  oneOff: 'com.docker.compose.oneoff',
} as const;

export interface ExistingContainer {
  readonly id: string;
  readonly name: string;
  readonly service: string;
  /** The hash of its configuration; see {@link WantedContainers}. */
  readonly hash: string;
  readonly imageId: string;
  readonly isRunning: boolean;
  readonly dependsOn: readonly string[];
  /** The services whose restart also restarts it. */
  readonly restartsWith: readonly string[];
  /** Its position among the containers of its service, from 1; 0 for a container of `docker compose run`. */
  readonly number: number;
  /** The names of its anonymous volumes by target. */
  readonly anonymousVolumes: ReadonlyMap<string, string>;
}

export interface WantedContainers {
  readonly service: string;
  readonly names: readonly string[];
  /** The hash of the configuration, excluding the container name and the image ID. */
  readonly hash: string;
  readonly imageId: string;
  readonly dependsOn: readonly string[];
  /** Services whose namespaces or volumes these containers use. Starting one of them recreates these containers. */
  readonly joins: readonly string[];
}

export interface UpSettings {
  readonly recreate: 'changed' | 'always' | 'never';
  /** True when new containers start with new anonymous volumes. */
  readonly renewsVolumes?: boolean;
}

/** A container whose successor gets its anonymous volumes. */
export interface Replacement {
  readonly previous: ExistingContainer;
  /** The name of the successor. */
  readonly name: string;
}

/** The actions for one service. They run in the order of the fields. */
export interface ServicePlan {
  readonly service: string;
  readonly remove: readonly ExistingContainer[];
  readonly replace: readonly Replacement[];
  /** Names of containers to create and start. */
  readonly create: readonly string[];
  readonly start: readonly ExistingContainer[];
}

export interface UpPlan {
  /** Sorted by dependency. */
  readonly services: readonly ServicePlan[];
  /** Containers of services that are not in the files. */
  readonly orphans: readonly ExistingContainer[];
}

interface Dependent {
  readonly service: string;
  readonly dependsOn: readonly string[];
}

/** Sorts services so that dependencies come first. A cycle does not cause an error. */
export function byDependency<Item extends Dependent>(items: readonly Item[]): readonly Item[] {
  const ordered = new Set<Item>();
  const visited = new Set<Item>();
  const visit = (item: Item): void => {
    if (visited.has(item)) return;
    visited.add(item);
    for (const other of items) if (item.dependsOn.includes(other.service)) visit(other);
    ordered.add(item);
  };
  for (const item of items) visit(item);
  return [...ordered];
}

/** Returns the name of a successor until its predecessor is removed. Docker Compose uses the same name. */
export function temporaryName({ previous, name }: Replacement): string {
  return `${previous.id.slice(0, 12)}_${name}`;
}

/**
 * Finds the container with the anonymous volumes for each missing name: the one with that name, or else with its
 * number, such as the successor that an interrupted command left under a temporary name.
 */
function replacementsOf(
  names: readonly string[],
  missing: readonly string[],
  stale: readonly ExistingContainer[],
): readonly Replacement[] {
  return missing.flatMap((name) => {
    const previous =
      stale.find((container) => container.name === name) ??
      stale.find(
        (container) => container.number === names.indexOf(name) + 1 && !names.includes(container.name),
      );
    return previous === undefined || previous.anonymousVolumes.size === 0 ? [] : [{ previous, name }];
  });
}

/**
 * Returns the actions that turn the existing containers into the wanted containers. `definedServices` lists all
 * services in the Compose files, including those that are not started.
 */
export function planUp(
  wanted: readonly WantedContainers[],
  existing: readonly ExistingContainer[],
  definedServices: readonly string[],
  { recreate, renewsVolumes = false }: UpSettings,
): UpPlan {
  const changed = new Set<string>();
  const services = byDependency(
    wanted.map((service) => ({ ...service, dependsOn: [...service.dependsOn, ...service.joins] })),
  ).map(({ service, names, hash, imageId, joins }): ServicePlan => {
    const current = existing.filter((container) => container.service === service);
    const isJoinChanged = joins.some((other) => changed.has(other));
    const isStale = (container: ExistingContainer) =>
      recreate !== 'never' &&
      (recreate === 'always' || isJoinChanged || container.hash !== hash || container.imageId !== imageId);
    const upToDate = current.filter((container) => names.includes(container.name) && !isStale(container));
    const upToDateNames = new Set(upToDate.map(({ name }) => name));
    const stale = current.filter((container) => !upToDate.includes(container));
    const missing = names.filter((name) => !upToDateNames.has(name));
    const replace = renewsVolumes ? [] : replacementsOf(names, missing, stale);
    const plan = {
      service,
      remove: stale.filter((container) => replace.every(({ previous }) => previous !== container)),
      replace,
      create: missing.filter((name) => replace.every((replacement) => replacement.name !== name)),
      start: upToDate.filter(({ isRunning }) => !isRunning),
    };
    if (missing.length + plan.start.length > 0) changed.add(service);
    return plan;
  });
  return { services, orphans: existing.filter(({ service }) => !definedServices.includes(service)) };
}

/** Returns groups of containers to stop one after another, dependents first. */
export function stopOrder(existing: readonly ExistingContainer[]): readonly (readonly ExistingContainer[])[] {
  const services = new Map<string, { service: string; dependsOn: string[] }>();
  for (const { service, dependsOn } of existing) {
    const before = services.get(service)?.dependsOn ?? [];
    services.set(service, { service, dependsOn: [...before, ...dependsOn] });
  }
  return [...byDependency([...services.values()])]
    .reverse()
    .map(({ service }) => existing.filter((container) => container.service === service));
}

/** Returns the containers of these services and, except those of `compose run`, of all that they depend on. */
export function containersToStart(
  existing: readonly ExistingContainer[],
  names: readonly string[],
): readonly ExistingContainer[] {
  if (names.length === 0) return existing;
  return withDependencies(existing, names).filter(
    ({ service, number }) => names.includes(service) || number !== 0,
  );
}

/** Returns the containers of these services, and the running ones that restart with them. */
export function containersToRestart(
  existing: readonly ExistingContainer[],
  names: readonly string[],
): readonly ExistingContainer[] {
  if (names.length === 0) return existing;
  const followers = existing.filter(({ isRunning, number }) => isRunning && number !== 0);
  const services = new Set(names);
  for (const name of services)
    for (const { service, restartsWith } of followers) if (restartsWith.includes(name)) services.add(service);
  return existing.filter(
    (container) =>
      names.includes(container.service) || (services.has(container.service) && followers.includes(container)),
  );
}

/** Derives a project name from a directory name, as Docker Compose does. */
export function projectName(text: string): string {
  return text
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '');
}

export function withDependencies<Item extends Dependent>(
  items: readonly Item[],
  names: readonly string[],
): readonly Item[] {
  const wanted = new Set(names);
  for (const name of wanted)
    for (const other of items.find(({ service }) => service === name)?.dependsOn ?? []) wanted.add(other);
  return items.filter(({ service }) => wanted.has(service));
}
