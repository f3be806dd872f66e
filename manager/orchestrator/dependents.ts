import type { Service } from '../../lib/domain/objects.ts';
import { unmetDependency } from '../../lib/services/dependencies.ts';
import { oneNodeVolumes } from '../rules/volumes/volume-places.ts';
import type { Focus, StoreView } from '../store/store.ts';

export interface DependencyCheck {
  areMet(service: Service): boolean;
  /** Returns a message with the missing dependency; undefined when the service may start tasks. */
  unmet(service: Service): string | undefined;
  /** Reports whether any service had a missing dependency. */
  isWaiting(): boolean;
  /** Reports whether any of the checked services has dependencies, so that their changes matter. */
  hasDependencies(): boolean;
}

/** Creates the check, which evaluates each service once. */
export function createDependencyCheck(view: StoreView): DependencyCheck {
  const reasons = new Map<string, string | undefined>();
  let isWaiting = false;
  const unmet = ({ id, spec }: Service): string | undefined => {
    if (spec.dependsOn === undefined) return undefined;
    const reason = reasons.has(id) ? reasons.get(id) : unmetDependency(view, spec);
    reasons.set(id, reason);
    isWaiting ||= reason !== undefined;
    return reason;
  };
  return {
    areMet: (service) => unmet(service) === undefined,
    unmet,
    isWaiting: () => isWaiting,
    hasDependencies: () => reasons.size > 0,
  };
}

/** When resources may have become free (`isWide`), adds the services that depend on others or on a volume's node. */
export function withDependents(view: StoreView, focus: Focus | undefined): Focus | undefined {
  if (focus?.isWide !== true) return focus;
  const dependentIds: string[] = [];
  for (const { id, spec } of view.services.values()) {
    const isDependent = spec.dependsOn !== undefined || oneNodeVolumes(view, spec.task).length > 0;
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
