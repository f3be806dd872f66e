import { suspectedNodes } from '../../../lib/cluster/cut-off.ts';
import type {
  Change,
  Service,
  ServiceSpec,
  StoreObject,
  StoreObjectKind,
} from '../../../lib/domain/objects.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import type { Focus, StoreView } from '../store.ts';
import { allServiceIds } from '../store.ts';
import { createServiceIndex } from './indexes.ts';
import type { Changed } from './journal.ts';
import { withoutUnwantedPorts } from './node-use.ts';

/**
 * Collects the changes of several decisions for one transaction. Each decision sees the changes of the previous ones.
 */
export interface Draft {
  /**
   * Shows the services, networks, secrets, configs and volumes with the changes so far, and all other objects as
   * stored.
   */
  readonly view: StoreView;
  readonly changes: readonly Change[];
  add(changes: readonly Change[]): void;
  /** Reports whether the objects that the draft is based on (services, networks and so on) are unchanged. */
  isCurrent(view: StoreView): boolean;
  /** Makes the published ports and domains that `next` no longer contains available to the following decisions. */
  release(service: Service, next: ServiceSpec): void;
}

/** Creates a draft. The cost grows with the number of services, networks, secrets and configs, but not of tasks. */
export function createDraft(base: StoreView): Draft {
  const services = new Map(base.services);
  const networks = new Map(base.networks);
  const secrets = new Map(base.secrets);
  const configs = new Map(base.configs);
  const volumes = new Map(base.volumes);
  const tables = { service: services, network: networks, secret: secrets, config: configs, volume: volumes };
  const servicesBy = createServiceIndex(services);
  const changes: Change[] = [];
  const initialObjects = [...relevantObjects(base)];
  const putService = (service: Service): void => {
    const next = withoutUnwantedPorts(service);
    servicesBy.update(services.get(service.id), next);
    services.set(service.id, next);
  };
  return {
    view: { ...base, services, servicesBy, networks, secrets, configs, volumes },
    changes,
    add(newChanges) {
      for (const change of newChanges) {
        changes.push(change);
        if (change.kind === 'remove') {
          if (change.objectKind === 'service') servicesBy.update(services.get(change.id), undefined);
          if (isDrafted(change.objectKind)) tables[change.objectKind].delete(change.id);
          continue;
        }
        const { object } = change;
        if (object.kind === 'service') putService(object);
        else if (object.kind === 'network') networks.set(object.id, object);
        else if (object.kind === 'secret') secrets.set(object.id, object);
        else if (object.kind === 'config') configs.set(object.id, object);
        else if (object.kind === 'volume') volumes.set(object.id, object);
      }
    },
    isCurrent(view) {
      const current = [...relevantObjects(view)];
      return (
        current.length === initialObjects.length &&
        current.every((object, index) => object === initialObjects[index])
      );
    },
    release(service, { endpoint, labels, ingress }) {
      const next = withoutUnwantedPorts(service, endpoint.ports);
      const { ingress: _, ...spec } = next.spec;
      const domains = ingress === undefined ? { labels } : { labels, ingress };
      servicesBy.update(service, { ...next, spec: { ...spec, ...domains } });
    },
  };
}

/** Returns the objects that decisions about a draft depend on. */
function* relevantObjects({
  services,
  networks,
  secrets,
  configs,
  stacks,
  volumes,
  backups,
  deploys,
}: StoreView): Generator<StoreObject> {
  for (const table of [services, networks, secrets, configs, stacks, volumes, backups, deploys])
    yield* table.values();
}

const DRAFTED = ['service', 'network', 'secret', 'config', 'volume'] as const;

function isDrafted(kind: StoreObjectKind): kind is (typeof DRAFTED)[number] {
  return (DRAFTED as readonly StoreObjectKind[]).includes(kind);
}

/** Returns a focus on all services and nodes. */
export function wholeFocus(view: StoreView, isSliced = false): Focus {
  return {
    services: allServiceIds(view),
    nodes: new Set([...view.nodes.keys(), ...view.nodesWithTasks()]),
    isWide: true,
    isSliced,
  };
}

/**
 * Returns a focus on the changed objects and on everything that depends on them: services with tasks on changed nodes,
 * and nodes with tasks of changed services. `extraIds` has the IDs of other services and nodes to check.
 * `mayHaveFreeResources` is true when resources may have become available.
 */
export function focusOn(
  view: StoreView,
  changed: Changed,
  extraIds: readonly string[],
  mayHaveFreeResources: boolean,
): Focus {
  // The IDs in `extraIds` have waited longer than the changed services, so they come first.
  const services = new Set(extraIds);
  for (const id of changed.services) services.add(id);
  for (const id of changed.servicesOfTasks) services.add(id);
  for (const nodeId of changed.nodes) {
    for (const { serviceId } of view.tasksOfNode(nodeId)) services.add(serviceId);
  }
  if (changed.nodes.size > 0) {
    for (const { id } of suspectedNodes(view.nodes))
      for (const { serviceId } of view.tasksOfNode(id)) services.add(serviceId);
    for (const { id, spec } of view.services.values()) if (isPerNode(spec.mode)) services.add(id);
  }
  let nodes: ReadonlySet<string> | undefined;
  return {
    services,
    // Computed lazily: most controllers do not need it, and there may be many nodes.
    get nodes() {
      nodes ??= nodesOf(view, changed, extraIds);
      return nodes;
    },
    isWide: mayHaveFreeResources || changed.isOtherChanged || changed.nodes.size > 0,
    isSliced: true,
  };
}

function nodesOf(view: StoreView, changed: Changed, extraIds: readonly string[]): ReadonlySet<string> {
  const nodes = new Set([...extraIds, ...changed.nodes, ...changed.nodesOfTasks]);
  for (const serviceId of changed.services) {
    for (const { nodeId } of view.tasksOfService(serviceId)) if (nodeId !== '') nodes.add(nodeId);
  }
  return nodes;
}
