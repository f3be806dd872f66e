import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Node, Volume } from '../../../../lib/domain/objects.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { formatMemory, MINUTE_MS } from '../../../../lib/text/units.ts';
import { replicationOf } from '../../../rules/mirrors/replication-status.ts';
import { stackOfVolume } from '../../../rules/owners/volume-owners.ts';
import { volumeLabel, volumeOn } from '../../../rules/volumes/node-volumes.ts';
import { type OutdatedFolder, outdatedFolders } from '../../../rules/volumes/outdated-folders.ts';
import { waysOut, whyLost } from '../../../rules/volumes/volume-places.ts';
import { isStandbyOn } from '../../../rules/volumes/volume-rules.ts';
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
    if (service === undefined || volumeOn(view, name, node.id) !== undefined || isStandbyOn(view, name, node))
      return [];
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

/** Longer than a failover. */
const STALLED_MS = MINUTE_MS;
/** Longer than a reboot. */
const UNPROTECTED_MS = 5 * MINUTE_MS;
const FULL_PERCENT = { warning: 85, critical: 95 };

function replicationConditions(view: StoreView, volume: Volume): readonly Condition[] {
  const status = whyLost(view, volume) === undefined ? replicationOf(view, volume) : undefined;
  if (status === undefined) return [];
  const { id, mirror, updatedAtMs } = volume;
  const { state, reason: cause, usedPercent = 0 } = status;
  const sinceMs = mirror?.troubledSinceMs ?? updatedAtMs;
  const common = { object: `volume/${id}`, stack: stackOfVolume(view, id) ?? stackOf(volume) ?? '', sinceMs };
  const ofCopies = { ...common, key: `copies/${id}`, cause, help: 'skep volume ls' };
  const conditions: Condition[] = [];
  if (mirror?.unservedSinceMs !== undefined) {
    conditions.push({
      ...ofCopies,
      key: `stalled/${id}`,
      kind: 'volume-stalled',
      severity: 'critical',
      summary: `no copy of volume ${id} is in use`,
      sinceMs: mirror.unservedSinceMs,
      dueAtMs: mirror.unservedSinceMs + STALLED_MS,
    });
  }
  // A warning from before a pause goes on.
  if (
    state === 'unprotected' ||
    state === 'failed' ||
    sinceMs + UNPROTECTED_MS <= (mirror?.unservedSinceMs ?? 0)
  ) {
    const summary =
      state === 'failed'
        ? `the copies of volume ${id} could not be changed`
        : `volume ${id} would not survive the loss of its node`;
    const dueAtMs = state === 'failed' ? sinceMs : sinceMs + UNPROTECTED_MS;
    conditions.push({ ...ofCopies, kind: 'volume-unprotected', severity: 'warning', summary, dueAtMs });
  }
  if (usedPercent < FULL_PERCENT.warning) return conditions;
  return conditions.concat({
    ...common,
    key: `full/${id}`,
    kind: 'volume-full',
    severity: usedPercent < FULL_PERCENT.critical ? 'warning' : 'critical',
    summary: `volume ${id} is nearly full`,
    cause: `${usedPercent}% of ${formatMemory(status.sizeBytes)} are used`,
    help: `skep volume replicate ${id} --size SIZE`,
  });
}

export function volumeConditions(view: StoreView): readonly (Condition | undefined)[] {
  const servicesOf = createMountLookup(view);
  return [
    ...[...view.volumes.values()].map((volume) => lostVolume(view, volume, servicesOf)),
    ...[...view.nodes.values()].flatMap((node) => absentFolders(view, node, servicesOf)),
    ...[...view.volumes.values()].flatMap((volume) => replicationConditions(view, volume)),
    ...outdatedFolders(view).map((folder) => outdatedFolder(folder, servicesOf)),
  ];
}
