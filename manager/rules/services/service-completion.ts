import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type {
  FileReferences,
  NetworkAttachmentSpec,
  Resources,
  RestartPolicy,
  ServiceSpec,
  Sidecars,
} from '../../../lib/domain/objects.ts';
import { formatReference, isDigest, parseReference } from '../../../lib/images/image-reference.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { jobOf, scheduleOf } from '../../../lib/schedules/schedule.ts';
import { completeHealth } from '../../../lib/services/health-check.ts';
import { containerNamed, mainContainerOf, mapContainers } from '../../../lib/services/sidecars.ts';

/**
 * Returns the canonical reference for a specification: `web` becomes `web:latest`. An image ID (`sha256:…`) is
 * unchanged. Throws INVALID_ARGUMENT when the text is neither.
 */
function completeImageReference(image: string): string {
  return isDigest(image) ? image : formatReference(parseReference(image));
}

function completeContainer(container: ContainerSpec): ContainerSpec {
  return {
    ...container,
    image: container.image === '' ? '' : completeImageReference(container.image),
    ...(container.health === undefined ? {} : { health: completeHealth(container.health) }),
  };
}

function completeSidecars({ items }: Sidecars): Sidecars {
  return {
    items: items.map((sidecar) => ({
      ...sidecar,
      ...(sidecar.container === undefined ? {} : { container: completeContainer(sidecar.container) }),
    })),
  };
}

/** Omits resources of zero, which mean "none" on the command line. */
function completeResources(resources: Resources): Resources {
  return Object.fromEntries(Object.entries(resources).filter(([, amount]) => amount !== 0));
}

/** Jobs restart their tasks only after a failure. Scheduled jobs do not restart them unless the user sets a policy. */
function completeRestart(spec: ServiceSpec, restart: RestartPolicy): RestartPolicy {
  if (restart?.condition !== 'any' || jobOf(spec) === undefined) return restart;
  return { ...restart, condition: scheduleOf(spec) === undefined ? 'on-failure' : 'none' };
}

/**
 * Applies the defaults for the image tag, the health check times, and the restart condition of jobs. If a required part
 * is missing, returns the specification unchanged, so that the validation reports it. Throws INVALID_ARGUMENT for an
 * invalid image reference.
 */
export function completeServiceSpec(spec: ServiceSpec): ServiceSpec {
  const { task } = spec;
  if (!containerNamed(task) || !task.limits || !task.reservations) return spec;
  return {
    ...spec,
    task: {
      ...task,
      container: completeContainer(mainContainerOf(task)),
      ...(task.sidecars === undefined ? {} : { sidecars: completeSidecars(task.sidecars) }),
      limits: completeResources(task.limits),
      reservations: completeResources(task.reservations),
      restart: completeRestart(spec, task.restart),
    },
  };
}

/** Sorts `wanted` in the order of `before`, with new items last. The order of these lists has no meaning. */
function inOrderOf<Item>(before: readonly Item[] | undefined, wanted: readonly Item[]): readonly Item[] {
  if (before === undefined) return wanted;
  const common = before.filter((item) => wanted.some((other) => isSameData(item, other)));
  const added = wanted.filter((item) => !common.some((other) => isSameData(item, other)));
  return common.length + added.length === wanted.length ? [...common, ...added] : wanted;
}

/** Returns `before` if it has the same items. Of two items with one key the last counts, so their order has a meaning. */
function unlessReordered<Item>(
  before: readonly Item[] | undefined,
  wanted: readonly Item[],
  keyOf: (item: Item) => string | undefined,
): readonly Item[] {
  if (before?.length !== wanted.length) return wanted;
  const remaining = new Map(wanted.map((item) => [keyOf(item), item]));
  const takes = (item: Item) => isSameData(item, remaining.get(keyOf(item))) && remaining.delete(keyOf(item));
  return before.every(takes) ? before : wanted;
}

/** Docker's client repeats an alias that is also the name of the service. */
function withAliasesOf(
  before: readonly NetworkAttachmentSpec[],
  wanted: NetworkAttachmentSpec,
): NetworkAttachmentSpec {
  const { aliases } = before.find(({ target }) => target === wanted.target) ?? wanted;
  const [old, next] = [aliases, wanted.aliases].map((names) => [...new Set(names)].sort());
  return isSameData(old, next) ? { ...wanted, aliases } : wanted;
}

function referencesInOrderOf(before: FileReferences | undefined, wanted: FileReferences): FileReferences {
  return { items: inOrderOf(before?.items, wanted.items) };
}

function containerInOrderOf(before: ContainerSpec | undefined, wanted: ContainerSpec): ContainerSpec {
  const { secrets, configs } = wanted;
  return {
    ...wanted,
    env: unlessReordered(before?.env, wanted.env, (line) => line.split('=', 1)[0]),
    mounts: unlessReordered(before?.mounts, wanted.mounts, ({ target }) => target),
    capabilityAdd: inOrderOf(before?.capabilityAdd, wanted.capabilityAdd),
    capabilityDrop: inOrderOf(before?.capabilityDrop, wanted.capabilityDrop),
    groups: inOrderOf(before?.groups, wanted.groups),
    hosts: inOrderOf(before?.hosts, wanted.hosts),
    ulimits: inOrderOf(before?.ulimits, wanted.ulimits),
    ...(secrets === undefined ? {} : { secrets: referencesInOrderOf(before?.secrets, secrets) }),
    ...(configs === undefined ? {} : { configs: referencesInOrderOf(before?.configs, configs) }),
  };
}

/** Returns the specification with the list order of `before`, so that a reordered file does not replace tasks. */
export function withOrderOf(before: ServiceSpec, wanted: ServiceSpec): ServiceSpec {
  const { task, endpoint } = wanted;
  const { placement } = task;
  const old = before.task;
  return {
    ...wanted,
    endpoint: { ...endpoint, ports: inOrderOf(before.endpoint.ports, endpoint.ports) },
    task: {
      ...mapContainers(task, (container, sidecar) =>
        containerInOrderOf(containerNamed(old, sidecar?.name), container),
      ),
      networks: inOrderOf(
        old.networks,
        task.networks.map((network) => withAliasesOf(old.networks, network)),
      ),
      placement: {
        ...placement,
        constraints: inOrderOf(old.placement.constraints, placement.constraints),
      },
    },
  };
}
