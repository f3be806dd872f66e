import { isSilent } from '../../../lib/cluster/nodes.ts';
import {
  compareTaskStates,
  isTerminal,
  type Node,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { runVersion } from '../../../lib/schedules/runs.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isLeftBehind } from '../../../lib/services/service-mode.ts';
import type { ListServicesResponse, ServiceStatus } from '../../../proto/messages.ts';
import type { Journal } from '../../store/core/journal.ts';
import type { StoreView } from '../../store/store.ts';
import { withoutLogin } from '../images/registry-logins.ts';
import { createOutdatedCheck } from '../versions/outdated.ts';

/** Counts running and desired tasks. Tasks that are stopping or on lost nodes do not count as running. */
export function serviceStatus(
  view: StoreView,
  service: Service,
  placement = createPlacementCheck(),
): ServiceStatus {
  const isOutdated = createOutdatedCheck(view, service, placement);
  let running = 0;
  let outdated = 0;
  // A slot can complete twice, if its first task was replaced while its node was cut off.
  const completed = new Set<number | string>();
  let wanted = 0;
  const wantedNodes = new Set<string>();
  const version = runVersion(service);
  for (const task of view.tasksOfService(service.id)) {
    if (task.status.state === 'COMPLETE' && task.specVersion === version)
      completed.add(task.slot || task.nodeId);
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
    return { serviceId: service.id, running, desired: wanted, completed: completed.size };
  const desired = mode.kind === 'replicated' ? mode.replicas : wantedNodes.size;
  return { serviceId: service.id, running, desired, ...(outdated === 0 ? {} : { outdated }) };
}

/** A status with the objects that it was counted from, none of which is ever modified. */
interface CountedStatus {
  readonly tasks: readonly Task[];
  readonly nodes: readonly Node[];
  readonly status: ServiceStatus;
}

/** Tools poll the list of services, and few of them change between two requests. */
const countedStatuses = new WeakMap<Service, CountedStatus>();
const nodeLists = new WeakMap<Journal, readonly Node[]>();

/** Returns the same array until a node changes. */
function nodesOf({ nodes, journal }: StoreView): readonly Node[] {
  const [last, now] = [nodeLists.get(journal), [...nodes.values()]];
  if (last?.length === now.length && now.every((node, place) => node === last[place])) return last;
  nodeLists.set(journal, now);
  return now;
}

export function listServices(view: StoreView): ListServicesResponse {
  const placement = createPlacementCheck();
  const nodes = nodesOf(view);
  const statusOf = (service: Service): ServiceStatus => {
    const [last, tasks] = [countedStatuses.get(service), view.tasksOfService(service.id)];
    if (last?.tasks === tasks && last.nodes === nodes) return last.status;
    const status = serviceStatus(view, service, placement);
    countedStatuses.set(service, { tasks, nodes, status });
    return status;
  };
  const services = [...view.services.values()]
    .filter((service) => !isCommandJob(service))
    .sort((left, right) => (left.spec.name < right.spec.name ? -1 : 1));
  return {
    services: services.map(withoutLogin),
    statuses: services.map(statusOf),
  };
}
