import { hasReached, isTerminal, type Network } from '../../lib/domain/objects.ts';
import { ingressOf } from '../../lib/ingress/ingress.ts';
import { shortList } from '../../lib/lists.ts';
import type { StoreView } from './store.ts';

/**
 * Describes what uses the network: services that are connected to it or still have tasks with an address in it, and
 * standalone containers.
 */
export function* networkUsers(view: StoreView, network: Network): Generator<string, void> {
  for (const { spec } of view.services.values()) {
    const isAttached = spec.task.networks.some(({ target }) => target === network.id);
    const isPublished =
      network.spec.ingress &&
      (spec.endpoint.ports.some(({ publishMode }) => publishMode === 'ingress') ||
        ingressOf(spec) !== undefined);
    if (isAttached || isPublished) yield `service "${spec.name}"`;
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
  const hasServices = [...view.services.values()].some(({ spec }) =>
    spec.task.networks.some(({ target }) => target === network.id),
  );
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
