import type { Service, Task } from '../../lib/domain/objects.ts';
import { cachedUnmetDependency } from '../../lib/services/dependencies.ts';
import { namedMounts } from '../../lib/services/volume-mounts.ts';
import type { Focus, StoreView } from '../store/store.ts';

export interface DependencyCheck {
  /** Without a task, this is about the current version. */
  areMet(service: Service, task?: Task): boolean;
  /** Returns a message with the missing dependency; undefined when the service may start tasks. */
  unmet(service: Service): string | undefined;
  /** Reports whether any service had a missing dependency. */
  isWaiting(): boolean;
  /** Reports whether any of the checked services has dependencies, so that their changes matter. */
  hasDependencies(): boolean;
}

export function createDependencyCheck(view: StoreView): DependencyCheck {
  const reasonOf = cachedUnmetDependency(view);
  let isWaiting = false;
  let hasDependencies = false;
  const unmet = (service: Service, task?: Task): string | undefined => {
    if (service.spec.dependsOn === undefined) return undefined;
    hasDependencies = true;
    // The lane of a release shows only one of the service's versions.
    const reason = reasonOf(view.services.get(service.id) ?? service, task);
    isWaiting ||= reason !== undefined;
    return reason;
  };
  return {
    areMet: (service, task) => unmet(service, task) === undefined,
    unmet,
    isWaiting: () => isWaiting,
    hasDependencies: () => hasDependencies,
  };
}

/** When resources may have become free (`isWide`), adds the services that depend on others or on a volume's node. */
export function withDependents(view: StoreView, focus: Focus | undefined): Focus | undefined {
  if (focus?.isWide !== true) return focus;
  const dependentIds: string[] = [];
  for (const { id, spec, previousSpec = spec } of view.services.values()) {
    const hasVolumes = [spec, previousSpec].some(({ task }) => namedMounts(task).length > 0);
    const isDependent =
      (spec.dependsOn ?? spec.updateGroup ?? previousSpec.updateGroup) !== undefined ||
      (view.volumes.size > 0 && hasVolumes);
    if (isDependent && !focus.services.has(id)) dependentIds.push(id);
  }
  if (dependentIds.length === 0) return focus;
  const { isWide, isSliced } = focus;
  return {
    services: new Set([...focus.services, ...dependentIds]),
    // A getter, so that the original focus still computes its nodes only on demand.
    get nodes() {
      return focus.nodes;
    },
    isWide,
    isSliced,
  };
}
