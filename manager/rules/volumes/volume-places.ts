import { newLineage } from '../../../lib/backups/retention.ts';
import { isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { MAX_REPORTED_VOLUMES } from '../../../lib/defaults.ts';
import type {
  Mirror,
  MirrorCopy,
  Node,
  Service,
  ServiceMode,
  Task,
  TaskSpec,
  Volume,
} from '../../../lib/domain/objects.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { copiesOf, hasFilesInMirror, lastReportOf } from '../../../lib/services/replicated-volumes.ts';
import { isJob, isPerNode } from '../../../lib/services/service-mode.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import {
  type Mounter,
  mounterOf,
  namingOf,
  slotsOf,
  taskVolumes,
} from '../../../lib/services/task-volumes.ts';
import { isFolderMount, namedMounts } from '../../../lib/services/volume-mounts.ts';
import type { StoreView } from '../../store/store.ts';
import { recoveryOf } from '../swarm/recovery.ts';
import { createMountLookup } from './volume-users.ts';

type Volumes = Pick<StoreView, 'volumes'>;

type Nodes = Pick<StoreView, 'nodes'>;

type Backups = Pick<StoreView, 'backups' | 'cluster'>;

const NONE: readonly Volume[] = [];

/** Returns the mounted volumes that exist on a single node. All others are created on each node that needs them. */
export function oneNodeVolumes({ volumes }: Volumes, task: Mounter): readonly Volume[] {
  if (volumes.size === 0) return NONE;
  return taskVolumes(task).flatMap(({ name, naming }) => {
    const volume = volumes.get(name);
    return volume?.spec.scope === 'one-node' && (naming === 'plain' || volume.bindsSlots === true)
      ? [volume]
      : [];
  });
}

/** Like {@link oneNodeVolumes}, for all slots of a service. */
export function volumesOfService(view: Volumes, service: Pick<Service, 'id' | 'spec'>): readonly Volume[] {
  return [...new Set(slotsOf(service).flatMap((slot) => oneNodeVolumes(view, slot)))];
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
  return oneNodeVolumes(view, task).find((volume) => {
    const volumeNodeId = targetNodeOfVolume(volume);
    return volumeNodeId !== '' && volumeNodeId !== task.nodeId;
  });
}

/** Returns a volume that keeps the task on its node, because no other node has the data. */
export function volumeHere(view: Volumes, task: Task): Volume | undefined {
  if (task.slot === 0 || task.nodeId === '') return undefined;
  return oneNodeVolumes(view, task).find((volume) => targetNodeOfVolume(volume) === task.nodeId);
}

/** Returns a mounted volume in the last phase of a move, during which no task may use it; undefined if none is. */
export function arrivingVolume(view: Volumes, task: Mounter): Volume | undefined {
  return oneNodeVolumes(view, task).find(({ move }) => move?.phase === 'switching');
}

/**
 * Returns the name or template of a volume to which only one task writes: that of a slot, or of the only replica. If
 * there is one, the old and the new task must not run at the same time during an update.
 */
export function exclusiveVolume(
  { volumes }: Volumes,
  service: Pick<Service, 'id' | 'spec'>,
): string | undefined {
  const { spec } = service;
  if (spec.mode.kind !== 'replicated') return undefined;
  const [slot = mounterOf(service, 1)] = slotsOf(service);
  return taskVolumes(slot).find((volume) => {
    const scope = volumes.get(volume.name)?.spec.scope;
    if (volume.mount.readOnly || scope === 'each-node') return false;
    return volume.naming === 'slot' || (maxReplicasOf(spec) <= 1 && scope === 'one-node');
  })?.mount.source;
}

/** Reports whether the task writes to a volume or path of its slot, which other nodes may reach too. */
export function writesDataOfSlot({ volumes }: Volumes, task: Task): boolean {
  return (
    taskVolumes(task).some(
      ({ name, naming, mount }) =>
        naming === 'slot' && !mount.readOnly && volumes.get(name)?.spec.scope !== 'each-node',
    ) ||
    mountsOf(task.spec).some(
      (mount) => mount.kind === 'bind' && !mount.readOnly && namingOf(mount.source) === 'slot',
    )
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

export function isOnOwnDisk({ description }: Node, name: string): boolean {
  return description?.volumeDetails?.onOwnDisk?.includes(name) === true;
}

/** Reports whether other nodes may reach the same files under this name. */
export function mayBeShared(node: Node, name: string): boolean {
  return isOnStorage(node, name) && !isOnOwnDisk(node, name);
}

/** Returns another node that has the very folder of a volume, as after its machine has joined again. */
export function twinNodeOf(view: Nodes, { spec, nodeId, identity, mirror }: Volume): Node | undefined {
  if (identity === undefined || mirror !== undefined) return undefined;
  return [...view.nodes.values()].find(
    (node) => node.id !== nodeId && identityOn(node, spec.name) === identity,
  );
}

/** Returns why a node has the record of a volume, but not its data. */
export function absenceOn({ description }: Node, name: string): string | undefined {
  return description?.volumeDetails?.absent?.find((volume) => volume.name === name)?.reason;
}

/** Marks a record from a state that may be old. Replicated volumes and moves ask their nodes anyway. */
export function withDoubt({ nodes }: Nodes, volume: Volume): Volume {
  const { id, identity, isOfNode, move, mirror, knownIdentities = [] } = volume;
  if (identity === undefined || isOfNode || move || mirror) return volume;
  const reported = [...nodes.values()]
    .filter((node) => !isInDoubt(volume) || node.areFoldersCompared === true)
    .flatMap((node) => identityOn(node, id) ?? []);
  return {
    ...withoutDoubt(volume),
    knownIdentities: [...new Set([identity, ...knownIdentities, ...reported])],
  };
}

export function withoutDoubt({ knownIdentities: _, doubtUntilMs: _untilMs, ...volume }: Volume): Volume {
  return volume;
}

export function isInDoubt({ knownIdentities = [] }: Volume): boolean {
  return knownIdentities.length > 0;
}

/** Reports whether the node's folder became the volume of a service after the state that the record is from. */
export function hasNewerFolder(node: Node, volume: Volume): boolean {
  if (node.areFoldersCompared === true || node.id === volume.nodeId || volume.mirror) return false;
  const identity = identityOn(node, volume.id);
  if (identity === undefined || identity === volume.identity) return false;
  return (
    !volume.knownIdentities?.includes(identity) && node.description?.volumes?.includes(volume.id) === true
  );
}

export function nodeWithNewerFolder({ nodes }: Nodes, volume: Volume): Node | undefined {
  if (!isInDoubt(volume) || volume.move) return undefined;
  return [...nodes.values()].find((node) => hasNewerFolder(node, volume));
}

/** Returns a node that has a newer folder than the record names, or is about to tell. */
export function nodeBehindDoubt(view: Nodes, volume: Volume): Node | undefined {
  if (!isInDoubt(volume)) return undefined;
  const isAwaited = (node: Node) =>
    node.areFoldersCompared === false && node.status.state !== 'ready' && !isSilent(node);
  return nodeWithNewerFolder(view, volume) ?? [...view.nodes.values()].find(isAwaited);
}

function whyCopiesLost({ nodes }: Nodes, mirror: Mirror): string | undefined {
  const isThere = (copy: MirrorCopy) => nodes.has(copy.nodeId) && lastReportOf(mirror, copy)?.fileBytes !== 0;
  const isKept = mirror.plan.stage === 'removing' || copiesOf(mirror.plan).some(isThere);
  return isKept ? undefined : 'no node of the swarm has one of its copies';
}

/** Returns why the data of a volume is gone; undefined if its node has it, even a node that is down. */
export function whyLost({ nodes }: Nodes, volume: Volume): string | undefined {
  const { nodeId, identity, removedNodeName = nodeId } = volume;
  const { name } = volume.spec;
  if (nodeId === '') return undefined;
  if (volume.mirror !== undefined && hasFilesInMirror(volume.mirror.plan))
    return whyCopiesLost({ nodes }, volume.mirror);
  const node = nodes.get(nodeId);
  if (node === undefined) return `its node ${removedNodeName} was removed`;
  const newer = nodeWithNewerFolder({ nodes }, volume);
  if (newer !== undefined && identityOn(node, name) === identity)
    return `${nodeName(newer)} has a folder for it that is newer than the state of the managers`;
  const absence = absenceOn(node, name);
  if (absence !== undefined) return `on ${nodeName(node)}, ${absence}`;
  const { volumes = [], volumeDetails } = node.description ?? {};
  if (identity === undefined || volumeDetails === undefined || identityOn(node, name) === identity)
    return undefined;
  if (volumes.includes(name)) return `the folder with its name on ${nodeName(node)} is another volume`;
  return volumes.length < MAX_REPORTED_VOLUMES ? `${nodeName(node)} no longer has it` : undefined;
}

function waysOutOnNode({ nodes }: Nodes, { spec: { name }, nodeId }: Volume): string {
  const node = nodes.get(nodeId);
  const host = node === undefined ? nodeId : nodeName(node);
  const folder = `${name} --node ${host}`;
  return `check that its disk is mounted; otherwise restore it with skep volume backup restore ${name}@${host}, use the present folder with skep volume adopt ${folder}, or accept an empty one with skep volume reset ${folder}`;
}

/** Returns the commands that give a lost volume data again. */
export function waysOut(view: Nodes & Backups, volume: Volume): string {
  if (volume.isOfNode === true) return waysOutOnNode(view, volume);
  const { id, nodeId } = volume;
  const newer = nodeWithNewerFolder(view, volume);
  if (newer !== undefined)
    return `continue with skep volume adopt ${id} --node ${nodeName(newer)}, or name the node of the earlier folder`;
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
  const isNodeReady = view.nodes.get(nodeId)?.status.state === 'ready';
  const mount = isNodeReady ? 'is its disk mounted? If the data is gone, ' : '';
  return `${mount}${all}${hasBackup ? '' : ' (the swarm knows of no backup)'}`;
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
  if (candidates.length < 2 || candidates.every((node) => mayBeShared(node, id))) return undefined;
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
  view: Pick<StoreView, 'nodes' | 'services'>,
  { spec, nodeId, move, identity, updatedAtMs }: Volume,
  servicesOf = createMountLookup(view),
): number | undefined {
  if (spec.scope !== 'one-node' || move !== undefined || identity !== undefined) return undefined;
  if (spec.replicas !== undefined) return undefined;
  const node = view.nodes.get(nodeId);
  const isUnreachable = nodeId !== '' && (node?.status.state !== 'ready' || node.description === undefined);
  if (isUnreachable || node?.description?.volumes?.includes(spec.name) === true) return undefined;
  return servicesOf(spec.name).length > 0 ? undefined : updatedAtMs + MAX_UNREPORTED_MS;
}

/** Returns the record of a volume that has no data yet. */
export function newVolume(nowMs: number, spec: Volume['spec'], nodeId = ''): Volume {
  // The name is the ID, because services and Docker's clients know a volume only by its name.
  return {
    kind: 'volume',
    id: spec.name,
    version: 0,
    createdAtMs: nowMs,
    updatedAtMs: nowMs,
    spec,
    nodeId,
    bindsSlots: true,
  };
}

/** Returns the volume with its data in another folder. `identity` is undefined if the node cannot tell it. */
export function withFolder(
  { identity: before, removedNodeName: _name, mirror, ...volume }: Volume,
  nodeId: string,
  identity: string | undefined,
): Volume {
  // Other data is replicated anew.
  const isInMirror = mirror !== undefined && identity === before && identity === mirror.plan.id;
  if (isInMirror) return { ...volume, mirror, identity };
  if (identity === undefined) return { ...volume, nodeId };
  return { ...volume, nodeId, identity, lineage: volume.lineage ?? newLineage(identity, volume.updatedAtMs) };
}

/**
 * Like {@link exclusiveVolume}, also for the folder of a node: a task that started beside its predecessor would share
 * that, or go to an empty one. Replicas that may share a node still get the canary or blue-green update that they ask for.
 */
export function stopFirstVolume(
  view: Volumes & Nodes,
  service: Pick<Service, 'id' | 'spec'>,
): string | undefined {
  const { mode, task, release } = service.spec;
  const mayShare = isJob(mode) || (release !== undefined && task.placement.maxReplicasPerNode !== 1);
  const ofNode = (mayShare ? [] : namedMounts(task)).find((mount) => {
    const { source, readOnly } = mount;
    const isOwn = namingOf(source) !== 'task' && (isPerNode(mode) || namingOf(source) !== 'slot');
    const isShare =
      !isFolderMount(mount) || holdersOf(view, source).some((node) => isOnStorage(node, source));
    return isOwn && !readOnly && !isShare && !view.volumes.has(source);
  });
  return exclusiveVolume(view, service) ?? ofNode?.source;
}
