import { isSilent } from '../../../lib/cluster/nodes.ts';
import { compareTaskStates, isTerminal, type Service } from '../../../lib/domain/objects.ts';
import { runVersion } from '../../../lib/schedules/runs.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isLeftBehind } from '../../../lib/services/service-mode.ts';
import type { ListServicesResponse, ServiceStatus } from '../../../proto/messages.ts';
import { createOutdatedCheck } from '../../store/core/outdated.ts';
import { createPlacementCheck } from '../../store/core/placement-check.ts';
import type { StoreView } from '../../store/store.ts';
import { withoutLogin } from './registry-logins.ts';

/** Counts running and desired tasks. Tasks that are stopping or on lost nodes do not count as running. */
export function serviceStatus(
  view: StoreView,
  service: Service,
  placement = createPlacementCheck(),
): ServiceStatus {
  const isOutdated = createOutdatedCheck(view, service, placement);
  let running = 0;
  let outdated = 0;
  let completed = 0;
  let wanted = 0;
  const wantedNodes = new Set<string>();
  const version = runVersion(service);
  for (const task of view.tasksOfService(service.id)) {
    if (task.status.state === 'COMPLETE' && task.specVersion === version) completed += 1;
    if (compareTaskStates(task.desiredState, 'RUNNING') > 0) continue;
    const node = view.nodes.get(task.nodeId);
    if (isLeftBehind(service, node)) continue;
    if (!isTerminal(task.status.state) && task.standsInFor === undefined) wanted += 1;
    if (task.status.state === 'RUNNING' && node !== undefined && !isSilent(node)) {
      running += 1;
      if (isOutdated(task)) outdated += 1;
    }
    wantedNodes.add(task.nodeId);
  }
  const { mode } = service.spec;
  if (jobOf(service.spec) !== undefined)
    return { serviceId: service.id, running, desired: wanted, completed };
  const desired = mode.kind === 'replicated' ? mode.replicas : wantedNodes.size;
  return { serviceId: service.id, running, desired, ...(outdated === 0 ? {} : { outdated }) };
}

export function listServices(view: StoreView): ListServicesResponse {
  const placement = createPlacementCheck();
  const services = [...view.services.values()]
    .filter((service) => !isCommandJob(service))
    .sort((left, right) => (left.spec.name < right.spec.name ? -1 : 1));
  return {
    services: services.map(withoutLogin),
    statuses: services.map((service) => serviceStatus(view, service, placement)),
  };
}
