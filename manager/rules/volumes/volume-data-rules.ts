import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  type Change,
  isTerminal,
  isWanted,
  type Node,
  type Task,
  type Volume,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../lib/errors.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { specsInUse } from '../../../lib/services/references.ts';
import { copiesOf, hasFilesInMirror } from '../../../lib/services/replicated-volumes.ts';
import { mayMount } from '../../../lib/services/volume-mounts.ts';
import type {
  ClaimVolumesRequest,
  ReleaseVolumeRequest,
  RemoveClusterVolumeRequest,
} from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { HELD_HELP } from '../check/removals.ts';
import { describeUsers, type ObjectUser } from '../check/users.ts';
import { findNode } from '../find.ts';
import { isMirrored, isServed, mirrorWait, withoutDiscarded } from '../mirrors/mirror-state.ts';
import type { Outcome } from '../rule.ts';
import { nodeVolumeOf, nodeVolumesNamed, volumeLabel, volumeOn } from './node-volumes.ts';
import {
  holdersOf,
  identityOn,
  newVolume,
  nodeBehindDoubt,
  nodeWithNewerFolder,
  oneNodeVolumes,
  waysOut,
  whyLost,
  withFolder,
  withoutDoubt,
} from './volume-places.ts';
import { missingNodeVolumes } from './volume-tracking.ts';
import { createMountLookup, tasksMounting, usersOn, volumesOfTask } from './volume-users.ts';

/*
 * Which folder is the data of a volume. The first task decides that, and afterwards only a user who names the volume.
 */

/** Returns why a task on this node must not use this folder as the volume; undefined if it may. */
function claimRefusal(view: StoreView, volume: Volume, nodeId: string, identity: string): string | undefined {
  const { move, hold } = volume;
  const id = volumeLabel(view, volume);
  if (hold !== undefined && volume.isOfNode === true) return hold.reason;
  if (move?.phase === 'switching') return `volume ${id} is being moved to another node`;
  const wait = mirrorWait(view, volume);
  if (wait !== undefined) return wait;
  if (volume.nodeId === '') return undefined;
  if (volume.nodeId !== nodeId) {
    const node = view.nodes.get(volume.nodeId);
    return `volume ${id} is on ${node === undefined ? 'a node that was removed' : nodeName(node)}`;
  }
  const other = nodeBehindDoubt(view, volume);
  if (other !== undefined) return `waiting, because ${nodeName(other)} may have newer data of volume ${id}`;
  if (volume.identity === undefined || volume.identity === identity) return undefined;
  return `volume ${id} is lost, because the folder with its name is another volume: ${waysOut(view, volume)}`;
}

/** Returns the records that a task's folders have to match, also new ones for the first folders of its node. */
function claimedVolumes(view: StoreView, task: Task, nowMs: number): ReadonlySet<Volume> {
  const { slot, nodeId } = task;
  const here = volumesOfTask(view, task).flatMap(
    ({ name }) =>
      volumeOn(view, name, nodeId) ??
      nodeVolumesNamed(view, name).filter(({ move }) => move?.toNodeId === nodeId),
  );
  // A global service uses the folders of each node.
  const bound = slot === 0 ? [] : oneNodeVolumes(view, task);
  return new Set([...bound, ...here, ...missingNodeVolumes(view, task, nowMs)]);
}

/**
 * Decides whether a task may start with the folders of its node; the result is why it has to wait. A volume without
 * data gets the folder. A task therefore never writes to a folder that the managers do not know.
 */
export function claimVolumesRule(
  view: StoreView,
  nodeId: string,
  { taskId, identities }: Omit<ClaimVolumesRequest, 'sessionId'>,
): Outcome<string | undefined> {
  const task = view.tasks.get(taskId);
  if (task?.nodeId !== nodeId || !isWanted(task)) return { changes: [], result: 'the task is being stopped' };
  const changes: Change[] = [];
  for (const volume of claimedVolumes(view, task, task.updatedAtMs)) {
    const identity = ownEntry(identities, volume.spec.name);
    if (identity === undefined) continue;
    const refusal = claimRefusal(view, volume, nodeId, identity);
    if (refusal !== undefined) return { changes: [], result: refusal };
    if (volume.identity !== undefined) continue;
    const object = withFolder(volume, nodeId, identity);
    if (whyLost(view, object) !== undefined)
      return { changes: [], result: `waiting for its node to report volume ${volume.spec.name}` };
    changes.push({ kind: 'put', object });
  }
  return { changes, result: undefined };
}

/**
 * Forgets the data of a volume whose folder a user removed. If a service mounts it, its next task creates a new one.
 * After a prune that did not know of the service yet, the volume is lost instead.
 */
export function releaseVolumeRule(
  view: StoreView,
  nowMs: number,
  nodeId: string,
  { name, identity, wasNamed }: Omit<ReleaseVolumeRequest, 'sessionId'>,
): readonly Change[] {
  const volume = volumeOn(view, name, nodeId) ?? view.volumes.get(name);
  // The identity also counts on another node: the machine may have joined again under a new ID.
  const isData = volume?.identity === undefined ? volume?.nodeId === nodeId : volume.identity === identity;
  const isOwnerUp =
    volume?.nodeId !== nodeId && view.nodes.get(volume?.nodeId ?? '')?.status.state === 'ready';
  if (volume === undefined || !isData || isOwnerUp) return [];
  if (createMountLookup(view)(name).length === 0 || (wasNamed && volume.isOfNode === true))
    return [{ kind: 'remove', objectKind: 'volume', id: volume.id }];
  if (!wasNamed) return [];
  return [{ kind: 'put', object: newVolume(nowMs, { ...volume.spec, scope: 'one-node' }) }];
}

export interface VolumeRemoval {
  /** The node that removes its folder; absent if none has one, or can be asked. */
  readonly node?: Node;
  /** The record that ends; absent if the folder is not its data. */
  readonly volume?: Volume;
}

/** Returns the node whose folder the user means; undefined for a record without a folder. */
function nodeToRemoveFrom(view: StoreView, name: string, reference: string | undefined): Node | undefined {
  const volume = view.volumes.get(name);
  const isLost = volume !== undefined && whyLost(view, volume) !== undefined;
  const owner = isLost ? undefined : view.nodes.get(volume?.nodeId ?? '');
  const recorded = nodeVolumesNamed(view, name).flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
  const nodes = [
    ...new Set([...holdersOf(view, name), ...recorded, ...(owner === undefined ? [] : [owner])]),
  ];
  const help = 'skep volume ls lists the volumes';
  const { plan } = volume?.mirror ?? {};
  if (plan !== undefined && hasFilesInMirror(plan)) {
    if (reference === undefined) return owner;
    if (copiesOf(plan).some(({ nodeId }) => nodeId === findNode(view, reference).id)) {
      throw failedPrecondition(`remove ${name}: the volume of that node is one copy of a replicated volume`, {
        help: `skep volume rm ${name} removes both; skep volume replicate ${name} --copies 1 keeps one`,
      });
    }
  }
  if (reference !== undefined) {
    const node = findNode(view, reference);
    if (nodes.includes(node)) return node;
    throw notFound(`no such volume on ${nodeName(node)}: ${name}`, { help });
  }
  if (volume === undefined && nodes.length === 0) throw notFound(`no such volume: ${name}`, { help });
  if (isLost) return undefined;
  if (nodes.length < 2) return nodes[0];
  throw failedPrecondition(`several nodes have a volume ${name}: ${nodes.map(nodeName).sort().join(', ')}`, {
    help: 'choose one with --node NODE',
  });
}

/** Returns the services of which only the previous version mounts the volume, also through a template. */
function earlierVersionsMounting({ services }: StoreView, name: string): readonly ObjectUser[] {
  return [...services.values()].flatMap((service) => {
    const [, previous] = specsInUse(service);
    const isHeld = previous !== undefined && mayMount(previous, name) && !mayMount(service.spec, name);
    return isHeld ? { kind: 'earlier-version', name: service.spec.name, service } : [];
  });
}

/** Says which unfinished updates may return to the node's folder; undefined if none does. */
export function whyHeld(view: StoreView, name: string, nodeId: string): string | undefined {
  const held = earlierVersionsMounting(view, name);
  const isData = (view.volumes.get(name)?.nodeId || nodeId) === nodeId;
  return held.length > 0 && isData ? `volume is in use by ${describeUsers(held)}; ${HELD_HELP}` : undefined;
}

/** Returns what a removal has to do. Throws if the volume is in use, or the request could mean several folders. */
export function planRemoval(
  view: StoreView,
  { reference: name, force, node: reference }: RemoveClusterVolumeRequest,
): VolumeRemoval {
  const node = nodeToRemoveFrom(view, name, reference);
  const stored = (node && volumeOn(view, name, node.id)) ?? view.volumes.get(name);
  const isLost = stored !== undefined && whyLost(view, stored) !== undefined;
  const isOfRecord =
    node === undefined || stored?.isOfNode === true || (node.id === stored?.nodeId && !isLost);
  const volume = isOfRecord ? stored : undefined;
  const tasks = tasksMounting(view, name);
  const users = node === undefined ? [] : usersOn(tasks, node.id);
  if (users.length > 0) throw failedPrecondition(`remove ${name}: volume is in use - [${users.join(', ')}]`);
  const held = earlierVersionsMounting(view, name);
  const isGivenUp = force && node?.status.state !== 'ready';
  if (held.length > 0 && !isGivenUp && (isOfRecord || stored === undefined))
    throw failedPrecondition(`remove ${name}: volume is in use by ${describeUsers(held)}`, {
      help: HELD_HELP,
    });
  const work = stored?.move === undefined ? volume?.hold?.reason : 'it is being moved';
  if (work !== undefined) {
    throw failedPrecondition(`remove ${name}: volume is in use: ${work}`, {
      help: 'try again when that has ended',
    });
  }
  const waiting = tasks.find((task) => isWanted(task) && !isTerminal(task.status.state));
  if (
    volume !== undefined &&
    volume.nodeId !== '' &&
    volume.isOfNode !== true &&
    waiting !== undefined &&
    (node?.status.state !== 'ready' || isMirrored(volume))
  ) {
    throw failedPrecondition(`remove ${name}: service ${waiting.serviceName} waits for the volume`, {
      help: waysOut(view, volume),
    });
  }
  const record = volume === undefined ? {} : { volume };
  if (node === undefined || (isLost && !holdersOf(view, name).includes(node))) return record;
  if (node.status.state === 'ready') return { ...record, node };
  if (force) return record;
  throw failedPrecondition(`volume ${name} is on ${nodeName(node)}, which is ${node.status.state}`, {
    help: 'to remove it only from the cluster, use --force; its content stays on that node',
  });
}

/** Reports whether a volume's data is out of reach, so that users may give it other data on any node. */
export function isOutOfReach(view: StoreView, volume: Volume): boolean {
  if (isMirrored(volume) && hasFilesInMirror(volume.mirror.plan)) return !isServed(view, volume);
  return whyLost(view, volume) !== undefined || view.nodes.get(volume.nodeId)?.status.state === 'down';
}

/** Reports whether a service has used the node's folder, but no record names it any more. */
export function isAbandonedFolder({ volumes }: StoreView, node: Node, name: string): boolean {
  const identity = identityOn(node, name);
  return identity !== undefined && ![...volumes.values()].some((volume) => volume.identity === identity);
}

/** Another folder that becomes the data of a volume. */
export interface NewFolder {
  readonly name: string;
  readonly nodeId: string;
  readonly identity: string | undefined;
  /** Only the node's answer tells this, not its description. */
  readonly isMirrorCopy?: boolean;
  /** True if the folder continues the earlier data, as after a restore. Its backups then count as earlier ones. */
  readonly isSameData: boolean;
  /** True if the user chose the folder although the volume's own data is available. */
  readonly replacesData: boolean;
  /** The hold that keeps the services stopped meanwhile. */
  readonly holdId: string;
}

/** Returns the record that a folder on this node would become the data of. `data@NODE` never means another node's. */
export function volumeToReplace(view: StoreView, reference: string, nodeId: string): Volume | undefined {
  const { name, node } = splitVolume(reference);
  if (node !== undefined) return volumeOn(view, name, nodeId);
  const [volume, own] = [view.volumes.get(name), nodeVolumeOf(view, name, nodeId)];
  const isOwnMeant = own !== undefined && (!volume?.nodeId || whyLost(view, own) !== undefined);
  return isOwnMeant ? own : volume;
}

/**
 * Throws if the folder is a copy of a replicated volume that its tasks do not use, such as an abandoned one that a
 * container keeps mounted. All copies of a mirror have one identity, and the node exports this one when it is free.
 */
export function requireUsableFolder(
  volume: Volume,
  node: Node,
  { identity, isMirrorCopy = false }: Pick<NewFolder, 'identity' | 'isMirrorCopy'>,
): void {
  const { nodeId, mirror } = withFolder(volume, node.id, identity);
  if (mirror === undefined ? !isMirrorCopy : nodeId === node.id) return;
  const { name } = volume.spec;
  throw failedPrecondition(`volume ${name} of ${nodeName(node)} leads into a copy that is no longer in use`, {
    help: `once no container there has it, its files become the volume ${name}_former_DATE`,
  });
}

/** Makes a folder the data of a volume. Throws if the volume's own data has come back in the meantime. */
export function replaceFolderRule(view: StoreView, folder: NewFolder): readonly Change[] {
  const { name, nodeId, identity, isSameData, replacesData, holdId } = folder;
  const volume = [view.volumes.get(name), nodeVolumeOf(view, name, nodeId)].find(
    (one) => one?.hold?.id === holdId,
  );
  if (volume === undefined) {
    throw failedPrecondition(`volume ${name} was changed in the meantime`, { help: 'try again' });
  }
  const owner = view.nodes.get(volume.nodeId);
  if (owner !== undefined && owner.id !== nodeId && !replacesData && !isOutOfReach(view, volume)) {
    throw failedPrecondition(`volume ${name} was not replaced: ${nodeName(owner)} is back with its data`, {
      help: `the services continue there; to use the new folder all the same: skep volume adopt ${name} --node NODE --stop`,
    });
  }
  requireUsableFolder(volume, findNode(view, nodeId), folder);
  const isConfirmed = identity === volume.identity && nodeWithNewerFolder(view, volume) !== undefined;
  const { lineage: _, ...withoutLineage } = volume;
  const before = withoutDiscarded(withoutDoubt(isSameData || isConfirmed ? volume : withoutLineage));
  return [{ kind: 'put', object: withFolder(before, nodeId, identity) }];
}
