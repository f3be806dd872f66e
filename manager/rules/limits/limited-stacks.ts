import {
  type Cluster,
  hasReached,
  type LimitedStack,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';

export function limitedStacksOf({ cluster }: Pick<StoreView, 'cluster'>): readonly LimitedStack[] {
  return cluster?.limitedStacks?.items ?? [];
}

export function withLimitedStacks(
  { limitedStacks: _, ...cluster }: Cluster,
  items: readonly LimitedStack[],
): Cluster {
  return items.length === 0 ? cluster : { ...cluster, limitedStacks: { items } };
}

export function findLimitedStack(view: Pick<StoreView, 'cluster'>, name: string): LimitedStack | undefined {
  return limitedStacksOf(view).find((one) => isSameName(one.name, name));
}

/** The job of a deploy command counts for the stack of its service. */
function stackNameOf({ services }: StoreView, service: Service): string {
  return stackOf(services.get(service.deployment?.ownerId ?? '') ?? service) ?? '';
}

export function limitedStackOf(view: StoreView, service: Service | undefined): LimitedStack | undefined {
  return service && view.cluster?.limitedStacks && findLimitedStack(view, stackNameOf(view, service));
}

export function membersOf(view: StoreView, name: string): readonly Service[] {
  return [...view.services.values()].filter((service) => isSameName(stackNameOf(view, service), name));
}

/** A task that had its node before the stack had limits needs no admission. */
export function isAdmitted({ admission, awaitsRoom, status }: Task): boolean {
  return admission !== undefined || awaitsRoom === true || hasReached(status.state, 'ASSIGNED');
}

export function awaitsAdmission(view: StoreView, task: Task): boolean {
  return limitedStackOf(view, view.services.get(task.serviceId)) !== undefined && !isAdmitted(task);
}

export function unadmittedTasks({ pendingTasks, newTasks }: StoreView, serviceId: string): readonly Task[] {
  return [...pendingTasks.of(serviceId), ...newTasks.of(serviceId)].filter((task) => !isAdmitted(task));
}
