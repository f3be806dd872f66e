// Volumes that are separate on each node. Each folder has a record, so that it can be lost, saved and moved like any other.

import { nodeVolumeId, splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Backup, Change, Service, Volume } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';
import { findNode } from '../find.ts';

type Volumes = Pick<StoreView, 'volumes'>;

type Places = Pick<StoreView, 'volumes' | 'nodes'>;

export function nodeVolumeOf({ volumes }: Volumes, name: string, nodeId: string): Volume | undefined {
  return volumes.get(nodeVolumeId(name, nodeId));
}

export function nodeVolumesNamed(view: Places, name: string): readonly Volume[] {
  return [...view.nodes.keys()].flatMap((nodeId) => nodeVolumeOf(view, name, nodeId) ?? []);
}

/** Returns the record of the node's folder with this name; undefined if that folder is not the data of any volume. */
export function volumeOn(view: Volumes, name: string, nodeId: string): Volume | undefined {
  const volume = view.volumes.get(name);
  const own = nodeVolumeOf(view, name, nodeId);
  if (volume?.nodeId !== nodeId) return own;
  return volume.identity === undefined ? (own ?? volume) : volume;
}

/** A record outlasts the stack of its service, and then still says whose data it is. */
export function specOfVolume(name: string, service: Pick<Service, 'spec'> | undefined): Volume['spec'] {
  const stack = service && stackOf(service);
  return { name, labels: stack === undefined ? {} : { [STACK_LABEL]: stack }, scope: 'one-node' };
}

export function newNodeVolume(nowMs: number, spec: Volume['spec'], nodeId: string): Volume {
  const id = nodeVolumeId(spec.name, nodeId);
  return {
    kind: 'volume',
    id,
    version: 0,
    createdAtMs: nowMs,
    updatedAtMs: nowMs,
    spec,
    nodeId,
    isOfNode: true,
  };
}

/** Returns what users call a volume: `data`, or `data@h2` for the folder of one node. */
export function volumeLabel(
  { nodes }: Pick<StoreView, 'nodes'>,
  { id, spec, nodeId, isOfNode }: Volume,
): string {
  const node = isOfNode === true ? nodes.get(nodeId) : undefined;
  return node === undefined ? id : `${spec.name}@${nodeName(node)}`;
}

/** Returns the record for `NAME@NODE`; undefined for a name without a node. Throws if the node has no such volume. */
export function findNodeVolume(view: StoreView, reference: string): Volume | undefined {
  const { name, node } = splitVolume(reference);
  if (node === undefined) return undefined;
  const volume = volumeOn(view, name, findNode(view, node).id);
  if (volume !== undefined) return volume;
  throw notFound(`no service has used a volume ${reference}`, {
    help: 'skep volume ls lists the volumes of all nodes',
  });
}

/** Returns the settings of a backup for another volume, which has a repository of its own, and so no results yet. */
export function backupFor(volume: string, backup: Backup): Backup {
  const { run: _run, last: _last, lastGood: _lastGood, verification: _verification, ...settings } = backup;
  return { ...settings, spec: { ...backup.spec, volume } };
}

/** Returns the changes that make a node's volume, with the settings of its backups, that of the node `volume.nodeId`. */
export function handedOver(view: Pick<StoreView, 'volumes' | 'backups'>, volume: Volume): readonly Change[] {
  const id = nodeVolumeId(volume.spec.name, volume.nodeId);
  const all = [...view.backups.values()];
  const covered = new Set(all.flatMap(({ spec }) => (spec.volume === id ? spec.to : [])));
  const backups = all.filter(({ spec }) => spec.volume === volume.id && !covered.has(spec.to));
  const objects = [
    ...(view.volumes.has(id) ? [] : [{ ...volume, id, version: 0 }]),
    ...backups.map((backup) => backupFor(id, backup)),
  ];
  return [
    { kind: 'remove', objectKind: 'volume', id: volume.id },
    ...objects.map((object): Change => ({ kind: 'put', object })),
  ];
}
