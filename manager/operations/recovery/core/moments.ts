// Which volumes of a backup of the swarm are copied at the same moment.

import { nodeHas } from '../../../../lib/domain/abilities.ts';
import { shortList } from '../../../../lib/lists.ts';
import { slotsMounting } from '../../../../lib/services/task-volumes.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import type { SavedVolume } from './contents.ts';
import { type MountedVolume, mountedVolumes, servicesOfUsers, type VolumePart } from './coverage.ts';

/** Each copy takes up to two of the leader's tunnels, and users need some too. */
const MAX_GROUP_SIZE = 100;

export interface MomentPlan {
  /** Each has the paused volumes of a service, and of the services that share one of them. */
  readonly groups: readonly (readonly VolumePart[])[];
  readonly singles: readonly VolumePart[];
  /** For a single with `--stop`: the other volumes that no task uses while its own are stopped. */
  readonly companions: ReadonlyMap<VolumePart, readonly VolumePart[]>;
  readonly warnings: readonly string[];
}

/** Returns the folders of each service that should show one moment. With `--live`, the user does without. */
function partsByService<Part extends VolumePart>(mounted: readonly MountedVolume[], parts: readonly Part[]) {
  const byName = Map.groupBy(
    parts.filter(({ during }) => during !== 'run'),
    ({ name }) => name,
  );
  const uses = mounted.flatMap(({ name, services }) =>
    services.map(({ spec }) => ({ service: spec.name, folders: byName.get(name) ?? [] })),
  );
  return [...Map.groupBy(uses, ({ service }) => service)].map(([service, used]) => ({
    service,
    all: used.flatMap(({ folders }) => folders),
  }));
}

function findCompanions(
  mounted: readonly MountedVolume[],
  parts: readonly VolumePart[],
): MomentPlan['companions'] {
  const slots = new Map(
    mounted.map(({ name, services }) => [
      name,
      services.flatMap((service) => {
        const known = slotsMounting(service, name).map(({ slot }) => `${service.id} ${slot}`);
        return known.length > 0 ? known : `${service.id} with ${name}`;
      }),
    ]),
  );
  const usersOf = ({ name }: VolumePart) => slots.get(name) ?? [];
  const open = new Set(parts.filter(({ isBound, during }) => isBound && during !== 'run'));
  const stopped = [...open].filter(({ during }) => during === 'stop');
  const companions = new Map<VolumePart, readonly VolumePart[]>();
  for (const part of stopped.sort((left, right) => usersOf(right).length - usersOf(left).length)) {
    if (!open.delete(part)) continue;
    const others = [...open].filter(
      (other) => other.nodeId === part.nodeId && usersOf(other).every((user) => usersOf(part).includes(user)),
    );
    for (const other of others) open.delete(other);
    companions.set(part, others);
  }
  return companions;
}

export function planMoments(tables: ObjectTables, parts: readonly VolumePart[]): MomentPlan {
  const mounted = mountedVolumes(tables, servicesOfUsers(tables));
  const companions = findCompanions(mounted, parts);
  const taken = new Set([...companions.values()].flat());
  const rest = parts.filter((part) => !taken.has(part));
  const isAble = ({ nodeId }: VolumePart) => nodeHas(tables.nodes.get(nodeId), 'commonMoments');
  const groupOf = new Map<VolumePart, readonly VolumePart[]>();
  const join = (some: readonly VolumePart[]): boolean => {
    const group = [...new Set(some.flatMap((part) => groupOf.get(part) ?? part))];
    if (group.length > MAX_GROUP_SIZE) return false;
    if (group.length > 1) for (const part of group) groupOf.set(part, group);
    return true;
  };
  const warnings = new Set<string>();
  for (const { all } of partsByService(mounted, rest)) {
    if (all.length < 2) continue;
    const paused = all.filter(({ during }) => during === 'pause');
    const old = paused.find((part) => tables.nodes.has(part.nodeId) && !isAble(part));
    if (paused.length < all.length)
      warnings.add('--stop takes one replica at a time, and --pause all together');
    else if (old !== undefined)
      warnings.add(`there is no common pause until node ${old.nodeName} is upgraded`);
    const able = paused.filter(isAble);
    if (join(able)) continue;
    warnings.add(`at most ${MAX_GROUP_SIZE} volumes are copied together`);
    for (const ofNode of Map.groupBy(able, ({ nodeId }) => nodeId).values()) join(ofNode);
  }
  return {
    groups: [...new Set(groupOf.values())],
    singles: rest.filter((part) => !groupOf.has(part)),
    companions,
    warnings: [...warnings],
  };
}

/** Goes by what the copies were, whatever was planned, and so also holds for the backups of 0.4.0. */
export function servicesOfSeveralMoments(
  mounted: readonly MountedVolume[],
  saved: readonly SavedVolume[],
): readonly string[] {
  return partsByService(mounted, saved)
    .filter(({ all }) => new Set(all.map(({ momentId, path }) => momentId ?? path)).size > 1)
    .map(({ service }) => service);
}

export function momentWarnings(services: readonly string[]): readonly string[] {
  if (services.length === 0) return [];
  return [`the volumes of service ${shortList(services)} are of different moments, and may disagree`];
}
