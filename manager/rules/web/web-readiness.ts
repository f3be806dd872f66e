import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { createOutdatedCheck } from '../versions/outdated.ts';
import { isUnproven } from '../versions/service-revisions.ts';

function takesRequests(view: StoreView, { status, desiredState, nodeId, attachments }: Task): boolean {
  return (
    status.state === 'RUNNING' &&
    desiredState === 'RUNNING' &&
    status.hasClosedPorts !== true &&
    (status.health ?? 'healthy') === 'healthy' &&
    view.nodes.get(nodeId)?.status.state === 'ready' &&
    attachments.some(({ networkId }) => view.networks.get(networkId)?.spec.ingress === true)
  );
}

export function servesRequests(view: StoreView, { id }: Service): boolean {
  return view.tasksOfService(id).some((task) => takesRequests(view, task));
}

/** Reports whether the service can take over a domain. It cannot while a rollback or an abort would drop it. */
export function isReadyForDomains(view: StoreView, service: Service): boolean {
  if (isUnproven(service) || isReleasing(service)) return false;
  const { mode, autoscale } = service.spec;
  // The first request wakes it.
  if (autoscale?.minReplicas === 0 && mode.kind === 'replicated' && mode.replicas === 0) return true;
  const isOutdated = createOutdatedCheck(view, service, createPlacementCheck());
  return view.tasksOfService(service.id).some((task) => takesRequests(view, task) && !isOutdated(task));
}

/** Reports whether all nodes know routes that wait for their domain. */
export function canMoveDomains(view: StoreView): boolean {
  const isKnown = [...view.nodes.values()].every(
    (node) => node.description === undefined || nodeHas(node, 'domainMoves'),
  );
  return isKnown && managersHave(view, 'domainMoves');
}
