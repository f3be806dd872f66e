// How the managers reach stored backups: their storage, key and credentials, and a node that can read them.

import { parseCredentials } from '../../../lib/backups/credentials.ts';
import { addressBelow, formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import { splitVolumesAddress, volumePath } from '../../../lib/backups/snapshots.ts';
import { requireVolumeReference, splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Backup, Node, SwarmBackup } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, tryOr } from '../../../lib/errors.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { formatOfNode, requireAbility } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { findFile, findNode } from '../find.ts';
import type { Outcome } from '../rule.ts';
import { lastGoodOf, recoveryOf, storageForNodes } from '../swarm/recovery.ts';
import { requireNodeOfVolume } from './volume-holds.ts';
import { holdersOf } from './volume-places.ts';

export function credentialsIn(view: StoreView, secret: string): Storage['environment'] {
  return parseCredentials(new TextDecoder().decode(findFile(view.secrets, 'secret', secret).data));
}

/** Returns the backups of a volume to a destination. An empty `to` matches all; with a `to`, so does an empty `volume`. */
export function backupsOf(view: Pick<StoreView, 'backups'>, volume: string, to: string): readonly Backup[] {
  const wanted = to === '' ? undefined : formatDestination(parseDestination(to));
  return [...view.backups.values()].filter(({ spec }) =>
    wanted === undefined
      ? spec.volume === volume
      : spec.to === wanted && (volume === '' || spec.volume === volume),
  );
}

/** Returns the volume's backup to the destination `to`, or its only backup if `to` is empty. Throws otherwise. */
export function findBackup(view: Pick<StoreView, 'backups'>, volume: string, to: string): Backup {
  const found = backupsOf(view, volume, to);
  const [backup] = found;
  if (backup === undefined) {
    throw notFound(`volume ${volume} has no backup${to === '' ? '' : ` in ${to}`}`, {
      help: `skep volume backup ls lists the backups, and --from STORAGE reads others; create one with skep volume backup ${volume} --to STORAGE`,
    });
  }
  if (found.length === 1) return backup;
  const destinations = found.map(({ spec }) => spec.to).join(', ');
  throw failedPrecondition(`volume ${volume} has backups in several places: ${destinations}`, {
    help: 'choose one with --from',
  });
}

/** Replaces the backup key of the cluster, for example with that of an earlier cluster to restore its backups. */
export function setBackupKeyRule(view: StoreView, key: string): Outcome<string> {
  requireAbility(view, 'volumeBackups', 'backups of volumes');
  const cluster = requireCluster(view);
  if (!/^[\x21-\x7e]{8,200}$/.test(key)) {
    throw invalidArgument(
      `invalid key for backups with ${key.length} characters: use 8 to 200 printable ASCII characters without spaces`,
    );
  }
  if (key === cluster.backupKey) return { changes: [], result: key };
  const ofSwarm = recoveryOf(view).backups.find((backup) => (backup.run ?? lastGoodOf(backup)) !== undefined);
  if (ofSwarm !== undefined) {
    throw failedPrecondition(
      `the key for backups cannot be replaced: the backups of the swarm in ${ofSwarm.spec.to} need the current key`,
      { help: 'write the current key down, then remove the schedule: skep swarm backup rm' },
    );
  }
  const dependent = [...view.backups.values()].find(
    ({ last, lastGood, run }) =>
      run !== undefined || lastGood !== undefined || (last !== undefined && last.problem === undefined),
  );
  if (dependent !== undefined) {
    const { volume, to } = dependent.spec;
    throw failedPrecondition(
      `the key for backups cannot be replaced: the backups of volume ${volume} in ${to} need the current key`,
      { help: `write the current key down, then remove the schedule: skep volume backup rm ${volume}` },
    );
  }
  return { changes: [{ kind: 'put', object: { ...cluster, backupKey: key } }], result: key };
}

/** Returns where a backup of the swarm has the volume, if the user names that place or the volume has no other. */
function swarmPartOf(
  view: StoreView,
  { volume, to }: { readonly volume: string; readonly to: string },
): ReturnType<typeof splitVolumesAddress> {
  if (volume === '') return undefined;
  if (to !== '') return splitVolumesAddress(formatDestination(parseDestination(to)));
  const goodAtMs = (backup: SwarmBackup): number => lastGoodOf(backup)?.endedAtMs ?? 0;
  const [newest] = recoveryOf(view).backups.toSorted((left, right) => goodAtMs(right) - goodAtMs(left));
  if (newest === undefined || backupsOf(view, volume, '').length > 0) return undefined;
  const { node } = splitVolume(volume);
  if (node !== undefined) return { to: newest.spec.to, nodeId: node };
  const [first, ...others] = view.volumes.get(volume)?.nodeId ? [] : holdersOf(view, volume);
  if (first === undefined || others.length === 0)
    return { to: newest.spec.to, ...(first && { nodeId: first.id }) };
  throw failedPrecondition(`each node has its own volume ${volume}, with its own backups`, {
    help: `name that of one node, such as ${volume}@${nodeName(first)}`,
  });
}

/**
 * Returns where 0.4.0 stored a volume that is now bound, such as that of a slot. Returns undefined once the swarm has a
 * later backup of it, for which an old one must not pass.
 */
export function earlierPlaceOf(view: StoreView, place: Pick<Storage, 'volume' | 'to'>): string | undefined {
  const volume = view.volumes.get(place.volume);
  if (!volume?.nodeId) return undefined;
  const part = swarmPartOf(view, place);
  if (part === undefined || part.nodeId !== undefined) return undefined;
  const backup = recoveryOf(view).backups.find(({ spec }) => spec.to === part.to);
  const hasLater = [backup?.last, backup?.lastGood].some((result) =>
    result?.stamps?.some(({ identity }) => identity === volume.identity),
  );
  return hasLater ? undefined : addressBelow(part.to, `_swarm/nodes/${volume.nodeId}`);
}

/**
 * Returns the destination, key and credentials for accessing a backup. Credentials in the request override those in a
 * secret, which override those stored with the backup. A volume without backups of its own has those of the swarm.
 */
export function storageOf(
  view: StoreView,
  destination: { readonly volume: string; readonly to: string },
  credentials: { readonly secret: string; readonly environment: Storage['environment'] },
): Storage {
  const key = view.cluster?.backupKey;
  if (key === undefined) {
    throw failedPrecondition('this cluster has no key for backups yet', {
      help: 'set the key that the backups were encrypted with: skep volume backup key --set',
    });
  }
  const { volume } = destination;
  const part = swarmPartOf(view, destination);
  // The name becomes a path, and decides the key.
  if (volume !== '') requireVolumeReference(volume);
  const [existing] =
    part !== undefined
      ? recoveryOf(view).backups.filter(({ spec }) => spec.to === part.to)
      : destination.to === ''
        ? [findBackup(view, volume, '')]
        : backupsOf(view, volume, destination.to);
  const to = part?.to ?? existing?.spec.to ?? formatDestination(parseDestination(destination.to));
  const secret = credentials.secret === '' ? (existing?.spec.secret ?? '') : credentials.secret;
  const fromSecret = secret === '' ? {} : credentialsIn(view, secret);
  const { identity, lineage } = view.volumes.get(volume) ?? {};
  const storage = {
    volume,
    to,
    key,
    environment: { ...existing?.environment, ...fromSecret, ...credentials.environment },
    ...(identity === undefined ? {} : { identity }),
    ...(lineage === undefined ? {} : { lineage }),
  };
  if (part === undefined) return storage;
  const { name, node } = splitVolume(volume);
  return storageForNodes({ ...storage, volume: name }, volumePath(name, part.nodeId ?? node));
}

export function isFolder(to: string): boolean {
  return parseDestination(to).kind === 'folder';
}

function isReady(node: Node | undefined): node is Node {
  return node?.status.state === 'ready';
}

/**
 * Returns a node that can read a volume's backups at the destination `to`. Unless `reference` names a node, this is the
 * node that has the volume or the one that made the last backup. If both are lost, any node can read a server;
 * a manager does unless the node `getsVolume`, because the reader learns the key of these backups.
 */
export function readerOf(
  view: StoreView,
  volume: string,
  to: string,
  reference = '',
  getsVolume = false,
): Node {
  if (reference !== '') {
    const node = findNode(view, reference);
    const { state } = node.status;
    if (state === 'ready') return node;
    throw failedPrecondition(`node ${nodeName(node)} cannot read the backups: it is ${state}`, {
      help: 'choose another one with --node',
    });
  }
  const [backup] = backupsOf(view, volume, to);
  const last = view.nodes.get((backup && (lastGoodOf(backup) ?? backup.last))?.nodeId ?? '');
  const own = view.nodes.get(splitVolume(volume).node ?? '');
  const holder = own ?? tryOr(() => requireNodeOfVolume(view, volume), undefined);
  const address = backup?.spec.to ?? to;
  const isOnNode = address === '' || isFolder(address);
  // A restore puts the volume on its reader.
  const isActive = ({ spec }: Node): number => Number(spec.availability === 'active');
  const mayKnowKey = ({ spec }: Node): number => Number(getsVolume || spec.role === 'manager');
  const newestFirst = [...view.nodes.values()].sort(
    (left, right) =>
      mayKnowKey(right) - mayKnowKey(left) ||
      formatOfNode(right) - formatOfNode(left) ||
      isActive(right) - isActive(left) ||
      nodeName(left).localeCompare(nodeName(right), 'en'),
  );
  // Other nodes may not have the folder to which the last backup went.
  const reader = (isOnNode ? [last, holder] : [holder, last, ...newestFirst]).find(isReady);
  if (reader !== undefined) return reader;
  if (!isOnNode) throw failedPrecondition(`no node is ready to read the backups in ${address}`);
  const reason =
    last === undefined
      ? 'no node is known to have this folder'
      : `they were made on ${nodeName(last)}, which is ${last.status.state}`;
  throw failedPrecondition(`cannot read the backups in ${address}: ${reason}`, {
    help: 'choose a node that has the folder with --node',
  });
}
