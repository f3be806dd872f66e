// A record has the replicas from just before its deploy, when a user may have stopped the service for maintenance.

import type { Deploy, Service } from '../../../lib/domain/objects.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import type { EarlierState } from './earlier-state.ts';

/** Returns the replicas that the successful deploys have last asked for, by the names of the services in lowercase. */
function askedReplicas(kept: readonly Deploy[]): ReadonlyMap<string, { replicas: number; isLast: boolean }> {
  const asked = new Map<string, { replicas: number; isLast: boolean }>();
  let newest = Number.POSITIVE_INFINITY;
  let isLast = true;
  for (const { number, state, returnsTo, parts } of kept.toReversed()) {
    if (number > newest || state !== 'succeeded') continue;
    if (returnsTo !== undefined) {
      newest = returnsTo;
      continue;
    }
    for (const { name, replicas } of parts) {
      const key = name.toLowerCase();
      if (replicas !== undefined && !asked.has(key)) asked.set(key, { replicas, isLast });
    }
    isLast = false;
  }
  return asked;
}

/** Lets no service return with fewer replicas than it has both today and by the deploys that are `kept`. */
export function withEnoughReplicas(
  earlier: EarlierState,
  kept: readonly Deploy[],
  members: ReadonlyMap<string, Service>,
): EarlierState {
  const services = new Map(earlier.services);
  for (const [key, asked] of askedReplicas(kept)) {
    const [service, current] = [services.get(key), members.get(key)];
    if (service?.spec?.mode.kind !== 'replicated' || service.spec.autoscale !== undefined) continue;
    // A later deploy may have given its files to another service.
    if (current === undefined && !asked.isLast) continue;
    const replicas = Math.min(asked.replicas, current ? replicasOf(current.spec.mode) : asked.replicas);
    if (replicas > service.spec.mode.replicas)
      services.set(key, { ...service, spec: { ...service.spec, mode: { ...service.spec.mode, replicas } } });
  }
  return { ...earlier, services };
}
