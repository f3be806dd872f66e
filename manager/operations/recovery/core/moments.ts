// Which volumes of a backup of the swarm are copied at the same moment.

import { nodeHas } from '../../../../lib/domain/abilities.ts';
import { groupBy } from '../../../../lib/lists.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import { mountedVolumes, servicesOfUsers, type VolumePart } from './coverage.ts';

/** Each copy takes up to two of the leader's tunnels, and users need some too. */
const MAX_GROUP_SIZE = 100;

export interface MomentPlan {
  /** Each has the paused volumes of a service, and of the services that share one of them. */
  readonly groups: readonly (readonly VolumePart[])[];
  readonly singles: readonly VolumePart[];
  readonly warnings: readonly string[];
}

export function planMoments(tables: ObjectTables, parts: readonly VolumePart[]): MomentPlan {
  const byName = groupBy(parts, ({ name }) => name);
  const uses = mountedVolumes(tables, servicesOfUsers(tables)).flatMap(({ name, services }) =>
    services.map(({ spec }) => ({ service: spec.name, folders: byName.get(name) ?? [] })),
  );
  const isAble = ({ nodeId }: VolumePart) => nodeHas(tables.nodes.get(nodeId), 'commonMoments');
  const groupOf = new Map<VolumePart, readonly VolumePart[]>();
  const warnings: string[] = [];
  for (const [service, used] of groupBy(uses, (use) => use.service)) {
    const all = used.flatMap(({ folders }) => folders).filter(({ during }) => during !== 'run');
    if (all.length < 2) continue;
    const apart = `the volumes of service ${service} are of different moments`;
    const paused = all.filter(({ during }) => during === 'pause');
    const old = paused.find((part) => tables.nodes.has(part.nodeId) && !isAble(part));
    if (paused.length < all.length)
      warnings.push(`${apart}, because --stop copies one at a time; --pause copies them together`);
    else if (old !== undefined) warnings.push(`${apart} until node ${old.nodeName} is upgraded`);
    const group = [...new Set(paused.filter(isAble).flatMap((part) => groupOf.get(part) ?? part))];
    if (group.length > MAX_GROUP_SIZE)
      warnings.push(`${apart}, because at most ${MAX_GROUP_SIZE} are copied together`);
    else if (group.length > 1) for (const part of group) groupOf.set(part, group);
  }
  return {
    groups: [...new Set(groupOf.values())],
    singles: parts.filter((part) => !groupOf.has(part)),
    warnings,
  };
}
