import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Change, Node, Volume, VolumeMove } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { hiddenInVolume } from '../../../lib/services/hidden-volumes.ts';
import { platformObstacle } from '../../../lib/services/image-platforms.ts';
import { validReplicas } from '../../../lib/services/replicated-volumes.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import {
  isUsingVolumes,
  type Mounter,
  mountsVolume,
  slotsMounting,
  taskVolumes,
} from '../../../lib/services/task-volumes.ts';
import { mayWrite } from '../../../lib/services/volume-mounts.ts';
import { requireLabels, requireVolumeName } from '../../../lib/text/names.ts';
import type {
  ClusterVolume,
  CreateClusterVolumeRequest,
  MoveVolumeRequest,
} from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findNode } from '../find.ts';
import { withReplicas } from '../mirrors/mirror-rules.ts';
import { isInDoubt, isMirrored, mirrorObstacle, mirrorWait, nameObstacle } from '../mirrors/mirror-state.ts';
import { replicationOf } from '../mirrors/replication-status.ts';
import { recordedOwner } from '../owners/records.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { findNodeVolume, nodeVolumeOf, volumeOn } from './node-volumes.ts';
import { requireNotLost, runOfBackup } from './volume-holds.ts';
import {
  absenceOn,
  countsAsRemovedAtMs,
  holdersOf,
  identityOn,
  isOnStorage,
  mayBeShared,
  newVolume,
  nodeWithNewerFolder,
  oneNodeVolumes,
  twinNodeOf,
  waysOut,
  whyLost,
  withoutDoubt,
} from './volume-places.ts';
import {
  createMountLookup,
  createTaskLookup,
  servicesMounting,
  tasksMounting,
  usersOn,
} from './volume-users.ts';

const SUBJECT = 'volume';

/** Returns what a user can do while the node of a volume is down. */
export function downNodeAdvice(
  view: Pick<StoreView, 'nodes' | 'backups' | 'cluster'>,
  volume: Volume,
): string {
  const twin = twinNodeOf(view, volume);
  return twin === undefined
    ? `if the node is gone for good, ${waysOut(view, volume)}`
    : `${nodeName(twin)} has joined again with this volume, so remove its old entry: skep node rm ${volume.nodeId}`;
}

/** A node's folder that becomes the only data of its volume keeps its identity and its backups. */
export function withDataOf(volume: Volume, folder: Volume | undefined): Volume {
  const { identity, lineage } = folder ?? {};
  return { ...volume, ...(identity && { identity }), ...(lineage && { lineage }) };
}

/** Records that a volume belongs to a node. The node must have created the volume already. */
export function createVolumeRule(
  view: StoreView,
  context: RuleContext,
  { spec, node: reference }: CreateClusterVolumeRequest,
): Outcome<Volume> {
  if (spec === undefined) throw invalidArgument('the request contains no volume specification');
  const { replicas, ...plain } = spec;
  const { name, labels, scope } = plain;
  requireVolumeName(SUBJECT, name);
  requireLabels(SUBJECT, 'labels', labels);
  requireAbility(view, 'boundVolumes', 'volumes with a node');
  const isUnplaced = scope === 'each-node' || (replicas !== undefined && reference === '');
  const node = isUnplaced ? undefined : findNode(view, reference);
  const before = view.volumes.get(name);
  const isGone =
    before !== undefined && (countsAsRemovedAtMs(view, before) ?? Number.POSITIVE_INFINITY) <= context.nowMs;
  const isUndecided = before?.spec.scope === 'one-node' && before.nodeId === '' && !isMirrored(before);
  if (before !== undefined && !isGone && !isUndecided) {
    requireNotLost(view, before);
    const holder = view.nodes.get(before.nodeId);
    if (replicas !== undefined) {
      if (isSameData(validReplicas(name, replicas), before.spec.replicas))
        return { changes: [], result: before };
      throw new SkepError('ALREADY_EXISTS', `volume ${name} already exists`, {
        help: `change its copies or size with skep volume replicate ${name} --size SIZE`,
      });
    }
    if (before.spec.scope === scope && holder?.id === node?.id) return { changes: [], result: before };
    const location = holder === undefined ? 'already exists' : `is on ${nodeName(holder)}`;
    throw new SkepError('ALREADY_EXISTS', `volume ${name} ${location}`, {
      help:
        holder?.status.state === 'down'
          ? downNodeAdvice(view, before)
          : `move it with skep volume move ${name} --to NODE, or remove it first`,
    });
  }
  const others = node === undefined ? [] : [...view.nodes.values()].filter(({ id }) => id !== node.id);
  const tasks = tasksMounting(view, name);
  const users = others.flatMap(({ id }) => usersOn(tasks, id));
  if (users.length > 0) {
    throw failedPrecondition(`volume ${name} is in use on another node, by ${users.join(', ')}`, {
      help: 'create it on the node of that task; you can then move it with skep volume move',
    });
  }
  const folder = node && nodeVolumeOf(view, name, node.id);
  if (folder !== undefined) requireNotLost(view, folder);
  const ordinary = withDataOf(newVolume(context.nowMs, plain, node?.id), folder);
  const wanted = replicas ?? before?.spec.replicas;
  const volume = wanted === undefined ? ordinary : withReplicas(view, ordinary, wanted);
  return { changes: [{ kind: 'put', object: volume }], result: volume };
}

/** Returns the volume with its current node. Throws if it is unknown, or if several nodes have such a volume. */
function volumeToMove(view: StoreView, context: RuleContext, request: MoveVolumeRequest): Volume {
  const { name, fromNode } = request;
  const from = fromNode === '' ? undefined : findNode(view, fromNode);
  const stored = findNodeVolume(view, name) ?? view.volumes.get(name);
  if (stored?.spec.scope === 'each-node') {
    throw failedPrecondition(`volume ${name} cannot be moved: each node has its own volume with this name`);
  }
  if (stored !== undefined && stored.nodeId !== '') {
    requireNotLost(view, stored);
    if (from === undefined || from.id === stored.nodeId) return stored;
    throw failedPrecondition(`volume ${name} is not on ${nodeName(from)}`, {
      help: `to use the folder of that node instead of the current data: skep volume adopt ${name} --node ${nodeName(from)}`,
    });
  }
  const holders = holdersOf(view, name);
  const [holder] = from === undefined ? holders : holders.filter(({ id }) => id === from.id);
  if (holder === undefined) {
    throw notFound(`no such volume: ${name}`, { help: 'skep volume ls lists the volumes of all nodes' });
  }
  if (from === undefined && holders.length > 1) {
    const names = holders.map(nodeName).join(', ');
    throw failedPrecondition(`several nodes have a volume ${name}: ${names}`, {
      help: `to move the folder of one node, name ${name}@NODE; to make it the only data of all tasks, choose it with --from NODE`,
    });
  }
  const volume = stored ?? newVolume(context.nowMs, { name, labels: {}, scope: 'one-node' });
  const bound = withDataOf({ ...volume, nodeId: holder.id }, nodeVolumeOf(view, name, holder.id));
  requireNotLost(view, bound);
  return bound;
}

/** Throws unless the node can send and receive volumes. */
function requireTransferSupport(node: Node, name: string): void {
  const subject = `volume ${name} cannot be moved: node ${nodeName(node)}`;
  if (node.status.state !== 'ready') {
    throw failedPrecondition(`${subject} is ${node.status.state}`);
  }
  if (!nodeHas(node, 'volumeMoves')) {
    throw failedPrecondition(`${subject} has an earlier version of Skep`, { help: 'upgrade it first' });
  }
}

/** An earlier release would cover the files below a VOLUME of the image with an empty folder. */
function requireSameView(view: StoreView, name: string, from: Node, to: Node): void {
  if (
    !nodeHas(from, 'innerFolders') ||
    nodeHas(to, 'innerFolders') ||
    hiddenInVolume(view, name).length === 0
  )
    return;
  throw failedPrecondition(
    `volume ${name} cannot be moved: node ${nodeName(to)} has an earlier version of Skep, which hides a VOLUME of the image in it`,
    { help: 'upgrade it first' },
  );
}

/** Until all managers know the volumes of slots, a task would not leave with its volume. */
function requireFollowingTasks(view: StoreView, { spec, nodeId }: Volume): void {
  const isOfSlot = createTaskLookup(view)(spec.name)
    .filter((task) => task.nodeId === nodeId && isUsingVolumes(task))
    .flatMap((task) => taskVolumes(task))
    .some(({ name, naming }) => name === spec.name && naming !== 'plain');
  if (isOfSlot) requireAbility(view, 'volumesOfSlots', 'moving the volume of a replica');
}

/** Returns the volumes that must move together, because a task mounts several of them. */
function volumesToMove(view: StoreView, first: Volume): readonly Volume[] {
  const found = new Map([[first.id, first]]);
  const volumesOf = (slot: Mounter): readonly Volume[] =>
    first.isOfNode === true
      ? taskVolumes(slot).flatMap(({ name }) => volumeOn(view, name, first.nodeId) ?? [])
      : oneNodeVolumes(view, slot);
  for (const { spec } of found.values()) {
    const slots = servicesMounting(view, spec.name).flatMap((service) => slotsMounting(service, spec.name));
    for (const volume of slots.flatMap(volumesOf)) {
      if (!found.has(volume.id) && volume.nodeId !== '') found.set(volume.id, volume);
    }
  }
  return [...found.values()];
}

/** Starts to move a volume, with the tasks that mount it and their other volumes. */
export function moveVolumeRule(
  view: StoreView,
  context: RuleContext,
  request: MoveVolumeRequest,
): Outcome<Volume> {
  requireAbility(view, 'volumeMoves', 'moving volumes');
  const volume = volumeToMove(view, context, request);
  const { name } = volume.spec;
  const from = findNode(view, volume.nodeId);
  const to = findNode(view, request.toNode);
  const volumes = volumesToMove(view, volume);
  const moving = volumes.find(({ move }) => move !== undefined);
  if (moving !== undefined) {
    if (moving.id === volume.id && volume.move?.toNodeId === to.id) return { changes: [], result: volume };
    throw failedPrecondition(`volume ${moving.spec.name} is already being moved`, {
      help: 'wait until that move is complete: skep volume ls shows its progress',
    });
  }
  const held = volumes.find(
    ({ id, hold }) => hold !== undefined && runOfBackup(view, id, hold.id) === undefined,
  );
  if (held?.hold !== undefined) {
    throw failedPrecondition(`volume ${held.spec.name} is in use: ${held.hold.reason}`, {
      help: 'try again when the volume is no longer in use',
    });
  }
  if (from.id === to.id) {
    throw failedPrecondition(`volume ${name} is already on ${nodeName(to)}`);
  }
  requireFollowingTasks(view, volume);
  requireTransferSupport(from, name);
  requireTransferSupport(to, name);
  for (const each of volumes) requireSameView(view, each.spec.name, from, to);
  requireMovableCopies(
    view,
    volumes.filter(({ nodeId }) => nodeId !== to.id),
    to,
  );
  for (const each of volumes) requireSuitableNode(view, each, to);
  const move: VolumeMove = {
    id: context.newId(),
    toNodeId: to.id,
    phase: 'copying',
    startedAtMs: context.nowMs,
    phaseAtMs: context.nowMs,
  };
  const changes = volumes
    .filter(({ nodeId }) => nodeId !== to.id)
    .map((object): Change => ({ kind: 'put', object: { ...object, move } }));
  return { changes, result: { ...volume, move } };
}

/** Replicated volumes switch to their other copy, so ordinary ones cannot move with them. */
function requireMovableCopies(view: StoreView, volumes: readonly Volume[], to: Node): void {
  const first = volumes.find(isMirrored);
  if (first === undefined) return;
  const subject = `volume ${first.id} cannot be moved to ${nodeName(to)}`;
  const isDoubted = volumes.some(({ mirror }) => mirror !== undefined && isInDoubt(mirror));
  const obstacle = isDoubted
    ? 'its nodes have to report first'
    : (mirrorObstacle(view, to) ?? nameObstacle(volumes, to));
  if (obstacle !== undefined) throw failedPrecondition(`${subject}: ${obstacle}`);
  const other = volumes.find(({ mirror }) => mirror?.plan.stage !== 'active');
  if (other === undefined) return;
  throw failedPrecondition(
    `${subject}: volume ${other.id} ${isMirrored(other) ? 'is changing its storage' : 'is not replicated'}`,
    {
      help: `the volumes of a task move together: skep volume replicate ${other.id} --size SIZE`,
    },
  );
}

/** Throws when a service that mounts the volume cannot run on the node. */
function requireSuitableNode(view: StoreView, volume: Volume, to: Node): void {
  const { name } = volume.spec;
  if (volume.isOfNode === true && volumeOn(view, name, to.id) !== undefined) {
    throw failedPrecondition(`volume ${name} cannot be moved to ${nodeName(to)}, which has its own`, {
      help: `choose another node, or first stop its tasks there and run skep volume rm ${name} --node ${nodeName(to)}`,
    });
  }
  const services = servicesMounting(view, name);
  // A node that ran a global service would have its own folder, so it gets this one before it accepts the tasks.
  if (volume.isOfNode === true && services.every(({ spec }) => isPerNode(spec.mode))) return;
  const refuse = (service: string, reason: string, help: string): never => {
    throw failedPrecondition(
      `volume ${name} cannot be moved to ${nodeName(to)}: service "${service}" ${reason}`,
      { help },
    );
  };
  for (const service of services) {
    const { spec } = service;
    const { constraints } = spec.task.placement;
    const obstacle = platformObstacle(service, to);
    if (obstacle !== undefined) refuse(spec.name, `cannot run there: ${obstacle}`, 'choose another node');
    if (isPerNode(spec.mode) && volume.isOfNode !== true && slotsMounting(service, name).length > 0)
      refuse(spec.name, 'uses it on every node', 'give that service another volume');
    const { maxReplicasPerNode } = spec.task.placement;
    const there = view
      .tasksOfService(service.id)
      .filter((task) => task.nodeId === to.id && isUsingVolumes(task));
    if (
      maxReplicasPerNode > 0 &&
      there.filter((task) => !mountsVolume(task, name)).length >= maxReplicasPerNode
    )
      refuse(
        spec.name,
        'already has its most replicas there',
        'choose another node, or raise --replicas-max-per-node',
      );
    if (nodeMatches(parseConstraints(constraints), to)) continue;
    refuse(spec.name, `has the constraint ${constraints.join(', ')}`, 'change the constraint first');
  }
  if (to.spec.availability !== 'active') {
    throw failedPrecondition(`volume ${name} cannot be moved to ${nodeName(to)}, which accepts no tasks`, {
      help: `skep node update --availability active ${nodeName(to)}`,
    });
  }
}

/** Returns a warning for each service whose tasks do not follow the volume when it moves. */
export function templateWarnings(view: Pick<StoreView, 'services'>, name: string): readonly string[] {
  return servicesMounting(view, name)
    .filter((service) => slotsMounting(service, name).length === 0)
    .map(
      ({ spec }) =>
        `the tasks of service ${spec.name} do not follow volume ${name}, because it is named after its node: on another node, they use that node's own folder`,
    );
}

/** An absent node that is older than that of the volume is only what the same machine was before. */
function hasJoinedAgain(view: StoreView, volume: Volume): boolean {
  const twin = twinNodeOf(view, volume);
  if (twin === undefined) return false;
  return (
    twin.status.state === 'ready' || twin.createdAtMs > (view.nodes.get(volume.nodeId)?.createdAtMs ?? 0)
  );
}

/** Returns the volumes whose data would be lost with a node, by the ID of the node. */
export function onlyCopies(
  view: StoreView,
  servicesOf = createMountLookup(view),
): ReadonlyMap<string, ReadonlySet<string>> {
  const found = new Map<string, Set<string>>();
  const add = (nodeId: string, name: string) =>
    found.set(nodeId, (found.get(nodeId) ?? new Set<string>()).add(name));
  for (const volume of view.volumes.values()) {
    const hasData = volume.nodeId !== '' && whyLost(view, withoutDoubt(volume)) === undefined;
    const { name } = volume.spec;
    const newer = nodeWithNewerFolder(view, volume);
    if (newer !== undefined) add(newer.id, name);
    const isNeeded = volume.isOfNode !== true || servicesOf(name).length > 0;
    if (hasData && isNeeded && !hasJoinedAgain(view, volume)) add(volume.nodeId, name);
    const { secondary } = volume.mirror?.plan ?? {};
    if (hasData && secondary !== undefined && mirrorWait(view, volume) !== undefined)
      add(secondary.nodeId, name);
  }
  const folders = [...view.nodes.values()].flatMap((node) =>
    (node.description?.volumes ?? []).map((name) => ({ node, name })),
  );
  // Without a record, any folder that a service would mount may be its data.
  for (const { node, name } of folders) {
    const volume = view.volumes.get(name) ?? nodeVolumeOf(view, name, node.id);
    const isDecided = volume !== undefined && (volume.nodeId !== '' || volume.spec.scope === 'each-node');
    if (isDecided || mayBeShared(node, name)) continue;
    if (servicesOf(name).some(({ spec }) => !isOnStorage(node, name) || mayWrite(spec, name)))
      add(node.id, name);
  }
  return found;
}

/** Reports whether the node's volume only leads into a copy that is not in use. The row of the primary names it. */
export function isStandbyOn(view: Pick<StoreView, 'volumes'>, name: string, node: Node): boolean {
  const { mirror, nodeId } = view.volumes.get(name) ?? {};
  if (mirror === undefined || nodeId === node.id) return false;
  return absenceOn(node, name) !== undefined || identityOn(node, name) === mirror.plan.id;
}

export function listClusterVolumes(view: StoreView): readonly ClusterVolume[] {
  const rows: ClusterVolume[] = [];
  const servicesOf = createMountLookup(view);
  const tasksOf = createTaskLookup(view);
  const endangered = onlyCopies(view, servicesOf);
  const add = (name: string, node: Node | undefined): void => {
    const volume = view.volumes.get(name);
    const isOfRecord = volume !== undefined && (node === undefined || node.id === volume.nodeId);
    const nodeVolume = node && nodeVolumeOf(view, name, node.id);
    const record = isOfRecord ? volume : nodeVolume;
    const lostBecause = record && whyLost(view, record);
    const { stack, copyOf } = recordedOwner(view, 'volume', name) ?? {};
    const replication = record && replicationOf(view, record);
    rows.push({
      name,
      ...(replication && { replication }),
      ...(stack !== undefined && { stack }),
      ...(copyOf !== undefined && { isCopy: true }),
      nodeId: node?.id ?? '',
      nodeName: node === undefined ? '' : nodeName(node),
      ...(node === undefined ? {} : { nodeState: node.status.state }),
      users: node === undefined ? [] : usersOn(tasksOf(name), node.id),
      ...(nodeVolume && { nodeVolume }),
      ...(volume === undefined ? {} : { volume }),
      services: servicesOf(name).map(({ spec }) => spec.name),
      ...(volume !== undefined &&
      node !== undefined &&
      twinNodeOf(view, volume) === node &&
      hasJoinedAgain(view, volume)
        ? { hasRejoined: true }
        : {}),
      ...(lostBecause === undefined ? {} : { lostBecause }),
      ...(endangered.get(node?.id ?? '')?.has(name) === true ? { isOnlyCopy: true } : {}),
    });
  };
  for (const node of view.nodes.values()) {
    for (const name of node.description?.volumes ?? []) if (!isStandbyOn(view, name, node)) add(name, node);
  }
  const reported = Map.groupBy(rows, ({ name }) => name);
  for (const { spec, nodeId } of view.volumes.values()) {
    const isListed = reported.get(spec.name)?.some((row) => nodeId === '' || row.nodeId === nodeId);
    if (!isListed) add(spec.name, view.nodes.get(nodeId));
  }
  return rows.sort(
    (left, right) =>
      left.name.localeCompare(right.name, 'en') || left.nodeName.localeCompare(right.nodeName, 'en'),
  );
}
