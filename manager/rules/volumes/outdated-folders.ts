import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import type { StoreView } from '../../store/store.ts';
import { lastGoodOf, recoveryOf } from '../swarm/recovery.ts';
import { volumeOn } from './node-volumes.ts';
import { identityOn } from './volume-places.ts';

/** A folder that is older than one of its backups, as after its server has returned from an image. */
export interface OutdatedFolder {
  readonly name: string;
  readonly node: Node;
  /** Absent if only a backup of the swarm is known, in which the volume has another ID. */
  readonly newerBackupId: string | undefined;
  /** The time of the last backup. */
  readonly sinceMs: number;
  /** False if the node's report about that backup may still be on its way. */
  readonly isCertain: boolean;
}

function stampsByIdentity(view: StoreView) {
  const stamps = [...view.backups.values(), ...recoveryOf(view).backups].flatMap((backup) => {
    const good = lastGoodOf(backup);
    const id = 'kind' in backup ? good?.backupId.slice(0, 8) : undefined;
    return good?.stamps?.map((stamp) => ({ ...stamp, id, endedAtMs: good.endedAtMs })) ?? [];
  });
  return Map.groupBy(
    stamps.sort((left, right) => right.stampMs - left.stampMs),
    ({ identity }) => identity,
  );
}

export function outdatedFolders(view: StoreView): readonly OutdatedFolder[] {
  const stamps = stampsByIdentity(view);
  return [...view.nodes.values()].flatMap((node) => {
    const { volumes = [], volumeDetails } = node.description ?? {};
    if (node.status.state !== 'ready' || !nodeHas(node, 'backupProofs')) return [];
    const ages = new Map(volumeDetails?.ages?.map((age) => [age.name, age]));
    return volumes.flatMap((name): readonly OutdatedFolder[] => {
      if (view.volumes.get(name)?.nodeId && volumeOn(view, name, node.id) === undefined) return [];
      const { stampMs = 0, newerBackupId } = ages.get(name) ?? {};
      if (newerBackupId !== undefined)
        return [{ name, node, newerBackupId, sinceMs: stampMs, isCertain: true }];
      const [last] = stamps.get(identityOn(node, name) ?? '') ?? [];
      return last && last.stampMs > stampMs
        ? [{ name, node, newerBackupId: last.id, sinceMs: last.endedAtMs, isCertain: false }]
        : [];
    });
  });
}
