import { hasReached, type Service, type Task, type TaskSpec } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { canServePorts } from '../../../lib/network/ports.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { isInPlace, type PlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import type { StoreView } from '../../store/store.ts';

/** Reports whether a task is outdated and must be replaced by an update. */
export type OutdatedCheck = (task: Task) => boolean;

/** The last comparison of each specification with that of its service. Specifications are never modified. */
const comparisons = new WeakMap<TaskSpec, { readonly current: TaskSpec; readonly differs: boolean }>();

/**
 * Reports whether the specifications of service and task differ in more than placement constraints and the contents of
 * secrets and configs that the running task reloads.
 */
export function differsBeyondConstraints(service: Service, task: Task): boolean {
  const current = service.spec.task;
  if (task.specVersion === service.specVersion || task.spec === current) return false;
  const last = comparisons.get(task.spec);
  if (last !== undefined && last.current === current) return last.differs;
  const differs = !isSameTaskSpec(withoutConstraints(task.spec), withoutConstraints(current));
  comparisons.set(task.spec, { current, differs });
  return differs;
}

/** Reports whether the service publishes ports that the task, with its ports and addresses, cannot serve. */
function lacksPorts({ endpoint }: Service, task: Task): boolean {
  if (endpoint === undefined || !hasReached(task.status.state, 'PENDING')) return false;
  return !canServePorts(task.ports, endpoint.ports);
}

/**
 * Reports whether web requests to the service cannot reach the task, because it has no address in the ingress network.
 */
function lacksWebAddress(view: StoreView, { spec }: Service, { status, attachments }: Task): boolean {
  if (ingressOf(spec) === undefined || !hasReached(status.state, 'PENDING')) return false;
  return !attachments.some(({ networkId }) => view.networks.get(networkId)?.spec.ingress === true);
}

/**
 * Returns the check for a service's tasks. A task is outdated when its specification differs from that of the service.
 * If only the placement constraints differ, it is not outdated if its node satisfies the new ones (swarmkit
 * `orchestrator/task.go`).
 */
export function createOutdatedCheck(
  view: StoreView,
  service: Service,
  placement: PlacementCheck,
): OutdatedCheck {
  const { constraints } = service.spec.task.placement;
  return (task) => {
    if (task.specVersion === service.specVersion) return false;
    if (lacksPorts(service, task) || lacksWebAddress(view, service, task)) return true;
    if (task.spec === service.spec.task) return false;
    if (differsBeyondConstraints(service, task)) return true;
    return !isInPlace(task, view.nodes.get(task.nodeId), constraints, placement);
  };
}
