import { type Cluster, isWanted, type LimitedStack, type Service } from '../../../../lib/domain/objects.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import {
  findLimitedStack,
  isAdmitted,
  limitedStacksOf,
  withLimitedStacks,
} from '../../../rules/limits/limited-stacks.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';

/** Adds the limits of one stack of a backup, or with an empty name of all. Those that the swarm has stay. */
export function withSavedLimits(
  cluster: Cluster,
  saved: ObjectTables,
  stack: string,
  services: readonly Service[],
): Cluster {
  const added = limitedStacksOf(saved).filter(
    ({ name }) => (stack === '' || isSameName(name, stack)) && !findLimitedStack({ cluster }, name),
  );
  if (added.length === 0) return cluster;
  const admitted = Map.groupBy(
    [...saved.tasks.values()].filter(isWanted).filter(isAdmitted),
    ({ serviceId }) => serviceId,
  );
  const withReplicas = ({ restored: _, ...limited }: LimitedStack): LimitedStack => {
    const members = services.filter((service) => isSameName(stackOf(service) ?? '', limited.name));
    const restored = members.flatMap(({ id, specVersion }) => {
      const tasks = admitted.get(id) ?? [];
      const count = new Set(tasks.map(({ slot, nodeId }) => slot || nodeId)).size;
      return count === 0
        ? []
        : { serviceId: id, specVersion, count, defaults: tasks[0]?.admission?.defaults ?? {} };
    });
    return restored.length === 0 ? limited : { ...limited, restored };
  };
  return withLimitedStacks(cluster, [...limitedStacksOf({ cluster }), ...added.map(withReplicas)]);
}
