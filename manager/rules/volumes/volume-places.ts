import { newLineage } from '../../../lib/backups/retention.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { MAX_REPORTED_VOLUMES } from '../../../lib/defaults.ts';
import type { Node, Service, ServiceMode, Task, TaskSpec, Volume } from '../../../lib/domain/objects.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import { volumeMounts } from '../../../lib/services/volume-mounts.ts';
import type { StoreView } from '../../store/store.ts';
import { servicesUsing } from '../check/users.ts';
import { recoveryOf } from '../swarm/recovery.ts';

type Volumes = Pick<StoreView, 'volumes'>;

type Nodes = Pick<StoreView, 'nodes'>;

type Backups = Pick<StoreView, 'backups' | 'cluster'>;

const NONE: readonly Volume[] = [];

/**
 * Returns the mounted volumes that exist on a single node. All other volumes are created on each node that needs them.
 */
export function oneNodeVolumes({ volumes }: Volumes, spec: TaskSpec): readonly Volume[] {
  if (volumes.size === 0) return NONE;
  return volumeMounts(spec).flatMap(({ source }) => {
    const volume = volumes.get(source);
    return volume?.spec.scope === 'one-node' ? [volume] : [];
  });
}

/**
 * Returns the ID of the node where tasks that mount the volume must run; empty when the volume will be created on the
 * node of its first task.
 */
export function targetNodeOfVolume({ nodeId, move }: Volume): string {
  return move?.phase === 'switching' ? move.toNodeId : nodeId;
}

/**
 * Returns a volume of the task that is on another node, so that the task must move. Tasks of global services never
 * move, because they use the volumes of their node.
 */
export function volumeElsewhere(view: Volumes, mode: ServiceMode, task: Task): Volume | undefined {
  if (task.nodeId === '' || isPerNode(mode)) return undefined;
  return oneNodeVolumes(view, task.spec).find((volume) => {
    const volumeNodeId = targetNodeOfVolume(volume);
    return volumeNodeId !== '' && volumeNodeId !== task.nodeId;
  });
}

/** Returns a volume that keeps the task on its node, because no other node has the data. */
export function volumeHere(view: Volumes, task: Task): Volume | undefined {
  if (task.slot === 0 || task.nodeId === '') return undefined;
  return oneNodeVolumes(view, task.spec).find((volume) => targetNodeOfVolume(volume) === task.nodeId);
}

/** Returns a mounted volume in the last phase of a move, during which no task may use it; undefined if none is. */
export function arrivingVolume(view: Volumes, spec: TaskSpec): Volume | undefined {
  return oneNodeVolumes(view, spec).find(({ move }) => move?.phase === 'switching');
}

/**
 * For a service with at most one replica, returns a single-node volume that the service writes to. If there is one, the
 * old and the new task must not run at the same time during an update.
 */
export function exclusiveVolume(view: Volumes, spec: Service['spec']): Volume | undefined {
  const { mode, task } = spec;
  if (mode.kind !== 'replicated' || maxReplicasOf(spec) > 1) return undefined;
  const written = volumeMounts(task).filter(({ readOnly }) => !readOnly);
  return oneNodeVolumes(view, task).find(({ spec }) => written.some(({ source }) => source === spec.name));
}

export function servicesMounting(
  { services }: Pick<StoreView, 'services'>,
  name: string,
): readonly Service[] {
  return [...services.values()].filter(({ spec }) =>
    volumeMounts(spec.task).some(({ source }) => source === name),
  );
}

/** Returns the nodes that report a folder with this name. */
export function holdersOf({ nodes }: Nodes, name: string): readonly Node[] {
  return [...nodes.values()].filter(({ description }) => description?.volumes?.includes(name));
}

/** Returns the identity of the node's folder with this name; undefined if the node reports none. */
export function identityOn({ description }: Node, name: string): string | undefined {
  return ownEntry(description?.volumeDetails?.identities ?? {}, name);
}

/** Reports whether the node's volume with this name is on other storage, such as a share. */
export function isOnStorage({ description }: Node, name: string): boolean {
  return description?.volumeDetails?.onStorage.includes(name) === true;
}

/** Returns another node that has the very folder of a volume, as after its machine has joined again. */
export function twinNodeOf(view: Nodes, { id, nodeId, identity }: Volume): Node | undefined {
  if (identity === undefined) return undefined;
  return [...view.nodes.values()].find((node) => node.id !== nodeId && identityOn(node, id) === identity);
}

/** Returns why the data of a volume is gone; undefined if its node has it, even a node that is down. */
export function whyLost({ nodes }: Nodes, volume: Volume): string | undefined {
  const { id, nodeId, identity, removedNodeName = nodeId } = volume;
  if (nodeId === '') return undefined;
  const node = nodes.get(nodeId);
  if (node === undefined) return `its node ${removedNodeName} was removed`;
  const { volumes = [], volumeDetails } = node.description ?? {};
  if (identity === undefined || volumeDetails === undefined || identityOn(node, id) === identity)
    return undefined;
  if (volumes.includes(id)) return `the folder with its name on ${nodeName(node)} is another volume`;
  return volumes.length < MAX_REPORTED_VOLUMES ? `${nodeName(node)} no longer has it` : undefined;
}

/** Returns the commands that give a lost volume data again. */
export function waysOut(view: Nodes & Backups, { id, nodeId }: Volume): string {
  const hasFolder = holdersOf(view, id).some((node) => node.id !== nodeId || node.status.state === 'ready');
  const hasBackup =
    [...view.backups.values()].some(({ spec }) => spec.volume === id) ||
    recoveryOf(view).backups.some(({ spec }) => ownEntry(spec.volumes, id) !== 'exclude');
  const copies = [...view.nodes.values()].flatMap(({ status, description }) =>
    status.state === 'ready'
      ? (description?.volumes ?? []).filter((name) => name.startsWith(`${id}_moved_`))
      : [],
  );
  const newest = copies.sort().at(-1);
  const ways = [
    hasBackup && `restore it with skep volume backup restore ${id} --node NODE`,
    newest !== undefined && `go back to the copy from before a move with skep volume restore ${id} ${newest}`,
    hasFolder && `use a node's folder with skep volume adopt ${id} --node NODE`,
  ].filter(Boolean);
  const reset = `accept an empty one with skep volume reset ${id} --node NODE`;
  const all = ways.length === 0 ? reset : `${ways.join(', ')}, or ${reset}`;
  return hasBackup ? all : `${all} (the swarm knows of no backup)`;
}

/**
 * Returns the nodes that have a folder for a volume without a node, and of those only the ones that the task may use,
 * if there are any.
 */
export function candidateNodes(view: Nodes, name: string, { placement }: TaskSpec): readonly Node[] {
  const holders = holdersOf(view, name);
  const constraints = parseConstraints(placement.constraints);
  const allowed = holders.filter((node) => nodeMatches(constraints, node));
  return allowed.length > 0 ? allowed : holders;
}

/** Returns what the user has to decide before a task can get its volume, on any node; undefined if nothing. */
export function volumeObstacle(view: Nodes & Backups, volume: Volume, spec: TaskSpec): string | undefined {
  const { id, nodeId } = volume;
  if (nodeId !== '') {
    const reason = whyLost(view, volume);
    return reason && `volume ${id} is lost, because ${reason}: ${waysOut(view, volume)}`;
  }
  const candidates = candidateNodes(view, id, spec);
  if (candidates.length < 2 || candidates.every((node) => isOnStorage(node, id))) return undefined;
  const names = candidates.map(nodeName).sort().join(', ');
  return `several nodes have a volume ${id} (${names}): choose one with skep volume create ${id} --node NODE`;
}

/** A stored volume counts as removed after this time, unless its node reports it or a service mounts it. */
const MAX_UNREPORTED_MS = 60_000;

/**
 * Returns when a volume counts as removed, because its node does not report it. Returns undefined while the node has it
 * or cannot be asked, and while a service mounts it. A volume with an identity only ends when a user removes it.
 */
export function countsAsRemovedAtMs(
  view: Pick<StoreView, 'nodes' | 'servicesBy'>,
  { spec, nodeId, move, identity, updatedAtMs }: Volume,
): number | undefined {
  if (spec.scope !== 'one-node' || move !== undefined || identity !== undefined) return undefined;
  const node = view.nodes.get(nodeId);
  const isUnreachable = nodeId !== '' && (node?.status.state !== 'ready' || node.description === undefined);
  if (isUnreachable || node?.description?.volumes?.includes(spec.name) === true) return undefined;
  return servicesUsing(view, 'volume', spec.name).length > 0 ? undefined : updatedAtMs + MAX_UNREPORTED_MS;
}

/** Returns the record of a volume that has no data yet. */
export function newVolume(nowMs: number, spec: Volume['spec'], nodeId = ''): Volume {
  // The name is the ID, because services and Docker's clients know a volume only by its name.
  return { kind: 'volume', id: spec.name, version: 0, createdAtMs: nowMs, updatedAtMs: nowMs, spec, nodeId };
}

/** Returns the volume with its data in another folder. `identity` is undefined if the node cannot tell it. */
export function withFolder(
  { identity: _, removedNodeName: _name, ...volume }: Volume,
  nodeId: string,
  identity: string | undefined,
): Volume {
  if (identity === undefined) return { ...volume, nodeId };
  return { ...volume, nodeId, identity, lineage: volume.lineage ?? newLineage(identity, volume.updatedAtMs) };
}
