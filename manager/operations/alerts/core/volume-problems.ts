import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Node, Volume } from '../../../../lib/domain/objects.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { stackOfVolume } from '../../../rules/owners/volume-owners.ts';
import { volumeLabel, volumeOn } from '../../../rules/volumes/node-volumes.ts';
import { type OutdatedFolder, outdatedFolders } from '../../../rules/volumes/outdated-folders.ts';
import { waysOut, whyLost } from '../../../rules/volumes/volume-places.ts';
import { createMountLookup } from '../../../rules/volumes/volume-users.ts';
import type { StoreView } from '../../../store/store.ts';
import type { Condition } from './service-problems.ts';

type ServicesOf = ReturnType<typeof createMountLookup>;

function lostVolume(view: StoreView, volume: Volume, servicesOf: ServicesOf): Condition | undefined {
  const { id, nodeId, updatedAtMs } = volume;
  const cause = whyLost(view, volume);
  if (cause === undefined) return undefined;
  const isMounted = servicesOf(volume.spec.name).length > 0;
  return {
    key: `volume/${id}`,
    object: `volume/${id}`,
    stack: stackOfVolume(view, id) ?? stackOf(volume) ?? '',
    kind: 'volume-lost',
    severity: isMounted ? 'critical' : 'warning',
    summary: `the data of volume ${volumeLabel(view, volume)} is lost`,
    cause: isMounted
      ? cause
      : `${cause}; no service mounts it, and skep volume rm ${volume.spec.name} forgets it`,
    help: waysOut(view, volume),
    sinceMs: Math.max(updatedAtMs, view.nodes.get(nodeId)?.updatedAtMs ?? 0),
  };
}

/** For the volumes of which the managers have no record, such as those with options in their mount. */
function absentFolders(view: StoreView, node: Node, servicesOf: ServicesOf): readonly Condition[] {
  return (node.description?.volumeDetails?.absent ?? []).flatMap(({ name, reason }) => {
    const [service] = servicesOf(name);
    if (service === undefined || volumeOn(view, name, node.id) !== undefined) return [];
    return {
      key: `volume/${name}/${node.id}`,
      object: `volume/${name}`,
      stack: stackOf(service) ?? '',
      kind: 'volume-lost',
      severity: 'critical',
      summary: `the data of volume ${name} on ${nodeName(node)} is lost`,
      cause: reason,
      help: `is its disk mounted? If the data is gone, accept the folder as it is with skep volume adopt ${name} --node ${nodeName(node)}`,
      sinceMs: node.updatedAtMs,
    };
  });
}

function outdatedFolder(folder: OutdatedFolder, servicesOf: ServicesOf): Condition {
  const { name, node, newerBackupId = 'ID', sinceMs, isCertain } = folder;
  const [service] = servicesOf(name);
  return {
    key: `outdated/${name}/${node.id}`,
    object: `volume/${name}`,
    stack: (service && stackOf(service)) ?? '',
    kind: 'volume-outdated',
    severity: 'critical',
    summary: `volume ${name} went back to data that is older than a backup`,
    cause: `${nodeName(node)} may have returned from an image of its disk; the newer backups are kept`,
    help: `skep volume backup restore ${name} ${newerBackupId} --stop, or keep this data with skep volume adopt ${name} --node ${nodeName(node)}`,
    sinceMs,
    ...(isCertain ? {} : { dueAtMs: sinceMs + MINUTE_MS }),
  };
}

export function volumeConditions(view: StoreView): readonly (Condition | undefined)[] {
  const servicesOf = createMountLookup(view);
  return [
    ...[...view.volumes.values()].map((volume) => lostVolume(view, volume, servicesOf)),
    ...[...view.nodes.values()].flatMap((node) => absentFolders(view, node, servicesOf)),
    ...outdatedFolders(view).map((folder) => outdatedFolder(folder, servicesOf)),
  ];
}
