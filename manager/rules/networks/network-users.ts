import { hasReached, isTerminal, type Network, type Service } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { mayStartPrevious } from '../../../lib/services/previous-version.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';

/** Reports whether new tasks of the service may need the network, including those that get its previous version. */
function isConnected(service: Service, { id }: Network): boolean {
  const previous = isReleasing(service) || mayStartPrevious(service) ? service.previousSpec : undefined;
  return [service.spec, previous].some((spec) => spec?.task.networks.some(({ target }) => target === id));
}

/**
 * Describes what uses the network: services that are connected to it or still have tasks with an address in it, and
 * standalone containers.
 */
export function* networkUsers(view: StoreView, network: Network): Generator<string, void> {
  for (const service of view.services.values()) {
    const { spec } = service;
    const isPublished =
      network.spec.ingress &&
      (spec.endpoint.ports.some(({ publishMode }) => publishMode === 'ingress') ||
        ingressOf(spec) !== undefined);
    if (isConnected(service, network) || isPublished) yield `service "${spec.name}"`;
  }
  for (const task of view.tasksOfNetwork(network.id)) {
    if (!isTerminal(task.status.state)) yield `service "${task.serviceName}"`;
  }
  for (const { networkId, containerName, nodeId } of view.attachments.values()) {
    if (networkId !== network.id) continue;
    const node = view.nodes.get(nodeId)?.description?.hostname ?? nodeId;
    yield `container "${containerName}" on node "${node}"`;
  }
}

/** Reports whether the network will soon be unused: only tasks that are stopping still have an address in it. */
export function isSoonUnused(view: StoreView, network: Network): boolean {
  const hasServices = [...view.services.values()].some((service) => isConnected(service, network));
  if (hasServices || network.spec.ingress) return false;
  if ([...view.attachments.values()].some(({ networkId }) => networkId === network.id)) return false;
  const tasks = [...view.tasksOfNetwork(network.id)].filter(({ status }) => !isTerminal(status.state));
  return (
    tasks.length > 0 &&
    tasks.every(
      ({ serviceId, desiredState }) => !view.services.has(serviceId) || hasReached(desiredState, 'SHUTDOWN'),
    )
  );
}

/** Returns the names of some users and the number of the others, for a message; empty when there are none. */
export function describeUsers(all: Iterable<string>): string {
  return shortList([...new Set(all)]);
}
