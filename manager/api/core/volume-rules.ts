import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  type Change,
  isTerminal,
  isWanted,
  type Node,
  type ServiceSpec,
  type Task,
  type Volume,
  type VolumeMove,
  type VolumeSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import { requireLabels, requireVolumeName } from '../../../lib/validation/name.ts';
import { THIRD_FORMAT } from '../../../proto/log-format.ts';
import type {
  ClusterVolume,
  CreateClusterVolumeRequest,
  MoveVolumeRequest,
} from '../../../proto/messages.ts';
import { commonFormat, formatOfNode, requireFormat } from '../../store/core/manager-formats.ts';
import {
  countsAsRemovedAtMs,
  exclusiveVolume,
  oneNodeVolumes,
  servicesMounting,
  targetNodeOfVolume,
  volumeMounts,
} from '../../store/core/volume-places.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { findNode } from './references.ts';

const SUBJECT = 'volume';

function newVolume({ nowMs }: RuleContext, spec: VolumeSpec, nodeId: string): Volume {
  const times = { createdAtMs: nowMs, updatedAtMs: nowMs };
  // A volume is known by its name alone, as in Docker.
  return { kind: 'volume', id: spec.name, version: 0, ...times, spec, nodeId };
}

/** Returns the nodes that report a volume with this name. */
export function holdersOf({ nodes }: Pick<StoreView, 'nodes'>, name: string): readonly Node[] {
  return [...nodes.values()].filter(({ description }) => description?.volumes?.includes(name));
}

/**
 * Returns new records for the volumes that a service mounts for the first time. A record ties the service's tasks to
 * the node where the first task creates the volume. No record is created for volumes on shared storage, for services
 * with several tasks (which have a volume on each node), or for volumes that services already used under an earlier
 * version of Skep.
 */
export function volumesOfNewMounts(
  view: StoreView,
  context: RuleContext,
  spec: ServiceSpec,
  before?: ServiceSpec,
): readonly Volume[] {
  const { task } = spec;
  if (maxReplicasOf(spec) > 1) return [];
  if (commonFormat(view) < THIRD_FORMAT) return [];
  const stored = new Set(before === undefined ? [] : volumeMounts(before.task).map(({ source }) => source));
  const names = new Map(volumeMounts(task).map((mount) => [mount.source, mount.driver]));
  return [...names].flatMap(([name, driver]) => {
    if (stored.has(name) || view.volumes.has(name) || servicesMounting(view, name).length > 0) return [];
    // A volume with options or a driver may be on storage that all nodes share.
    const isLocal = Object.keys(driver?.options ?? {}).length === 0 && driver?.name === undefined;
    if (!isLocal) return [];
    return [newVolume(context, { name, labels: {}, scope: 'one-node' }, '')];
  });
}

/** Returns warnings about volumes that conflict with the placement constraints or the update order. */
export function volumeWarnings(
  view: Pick<StoreView, 'volumes' | 'nodes'>,
  spec: ServiceSpec,
): readonly string[] {
  if (isPerNode(spec.mode)) return [];
  const constraints = parseConstraints(spec.task.placement.constraints);
  const misplaced = oneNodeVolumes(view, spec.task).flatMap((volume) => {
    const node = view.nodes.get(targetNodeOfVolume(volume));
    if (node === undefined || nodeMatches(constraints, node)) return [];
    return [
      `volume ${volume.spec.name} is on ${nodeName(node)}, which does not satisfy the constraints; the tasks wait until it is moved: skep volume move ${volume.spec.name} --to NODE`,
    ];
  });
  const exclusive = spec.update.order === 'start-first' ? exclusiveVolume(view, spec) : undefined;
  if (exclusive === undefined) return misplaced;
  return [
    ...misplaced,
    `only one task may use the volume ${exclusive.spec.name}, so updates stop the old task first, in spite of --update-order start-first`,
  ];
}

function tasksUsing(view: StoreView, name: string, nodeId?: string): readonly string[] {
  return servicesMounting(view, name)
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => task.nodeId !== '' && (nodeId === undefined || task.nodeId === nodeId))
    .filter((task) => isWanted(task) && !isTerminal(task.status.state))
    .map(taskName);
}

/** Records that a volume belongs to a node. The node must have created the volume already. */
export function createVolumeRule(
  view: StoreView,
  context: RuleContext,
  { spec, node: reference }: CreateClusterVolumeRequest,
): Outcome<Volume> {
  if (spec === undefined) throw invalidArgument('the request contains no volume specification');
  const { name, labels, scope } = spec;
  requireVolumeName(SUBJECT, name);
  requireLabels(SUBJECT, 'labels', labels);
  requireFormat(view, 'volumes with a node', THIRD_FORMAT);
  const node = scope === 'each-node' ? undefined : findNode(view, reference);
  const before = view.volumes.get(name);
  const isGone =
    before !== undefined && (countsAsRemovedAtMs(view, before) ?? Number.POSITIVE_INFINITY) <= context.nowMs;
  if (before !== undefined && !isGone) {
    const holder = view.nodes.get(before.nodeId);
    if (before.spec.scope === scope && holder?.id === node?.id) return { changes: [], result: before };
    const location = holder === undefined ? 'already exists' : `is on ${nodeName(holder)}`;
    throw new SkepError('ALREADY_EXISTS', `volume ${name} ${location}`, {
      help: `move it with skep volume move ${name} --to NODE, or remove it first`,
    });
  }
  const others = node === undefined ? [] : [...view.nodes.values()].filter(({ id }) => id !== node.id);
  const users = others.flatMap(({ id }) => tasksUsing(view, name, id));
  if (users.length > 0) {
    throw failedPrecondition(`volume ${name} is in use on another node, by ${users.join(', ')}`, {
      help: 'create it on the node of that task; you can then move it with skep volume move',
    });
  }
  const volume = newVolume(context, spec, node?.id ?? '');
  return { changes: [{ kind: 'put', object: volume }], result: volume };
}

/** Removes the record of a volume. Its node must have removed the content already. */
export function removeVolumeRule(view: StoreView, name: string): Outcome<undefined> {
  const isKnown = view.volumes.has(name);
  return {
    changes: isKnown ? [{ kind: 'remove', objectKind: 'volume', id: name }] : [],
    result: undefined,
  };
}

/** Returns the volume with its current node. Throws if it is unknown, or if several nodes have such a volume. */
function volumeToMove(view: StoreView, context: RuleContext, request: MoveVolumeRequest): Volume {
  const { name, fromNode } = request;
  const from = fromNode === '' ? undefined : findNode(view, fromNode);
  const stored = view.volumes.get(name);
  if (stored?.spec.scope === 'each-node') {
    throw failedPrecondition(`volume ${name} cannot be moved: each node has its own volume with this name`);
  }
  if (stored !== undefined && stored.nodeId !== '') {
    if (from === undefined || from.id === stored.nodeId) return stored;
    throw failedPrecondition(`volume ${name} is not on ${nodeName(from)}`);
  }
  const holders = holdersOf(view, name);
  const [holder] = from === undefined ? holders : holders.filter(({ id }) => id === from.id);
  if (holder === undefined) {
    throw notFound(`no such volume: ${name}`, { help: 'skep volume ls lists the volumes of all nodes' });
  }
  if (from === undefined && holders.length > 1) {
    const names = holders.map(nodeName).join(', ');
    throw failedPrecondition(`several nodes have a volume ${name}: ${names}`, {
      help: 'choose one with --from NODE',
    });
  }
  return {
    ...(stored ?? newVolume(context, { name, labels: {}, scope: 'one-node' }, '')),
    nodeId: holder.id,
  };
}

/** Throws unless the node can send and receive volumes. */
function requireTransferSupport(node: Node, name: string): void {
  const subject = `volume ${name} cannot be moved: node ${nodeName(node)}`;
  if (node.status.state !== 'ready') {
    throw failedPrecondition(`${subject} is ${node.status.state}`);
  }
  if (formatOfNode(node) < THIRD_FORMAT) {
    throw failedPrecondition(`${subject} has an earlier version of Skep`, { help: 'upgrade it first' });
  }
}

/** Returns the volumes that must move together, because a task mounts several of them. */
function volumesToMove(view: StoreView, first: Volume): readonly Volume[] {
  const found = new Map([[first.id, first]]);
  for (const { spec } of found.values()) {
    for (const service of servicesMounting(view, spec.name)) {
      for (const volume of oneNodeVolumes(view, service.spec.task)) {
        if (!found.has(volume.id) && volume.nodeId !== '') found.set(volume.id, volume);
      }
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
  requireFormat(view, 'moving volumes', THIRD_FORMAT);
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
  const held = volumes.find(({ hold }) => hold !== undefined);
  if (held?.hold !== undefined) {
    throw failedPrecondition(`volume ${held.spec.name} is in use: ${held.hold.reason}`, {
      help: 'try again when the volume is no longer in use',
    });
  }
  if (from.id === to.id) {
    throw failedPrecondition(`volume ${name} is already on ${nodeName(to)}`);
  }
  requireTransferSupport(from, name);
  requireTransferSupport(to, name);
  for (const { spec } of volumes) requireSuitableNode(view, spec.name, to);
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

/** Throws when a service that mounts the volume cannot run on the node. */
function requireSuitableNode(view: StoreView, name: string, to: Node): void {
  const refuse = (service: string, reason: string, help: string): never => {
    throw failedPrecondition(
      `volume ${name} cannot be moved to ${nodeName(to)}: service "${service}" ${reason}`,
      { help },
    );
  };
  for (const { spec } of servicesMounting(view, name)) {
    const { constraints } = spec.task.placement;
    if (isPerNode(spec.mode)) refuse(spec.name, 'uses it on every node', 'give that service another volume');
    if (nodeMatches(parseConstraints(constraints), to)) continue;
    refuse(spec.name, `has the constraint ${constraints.join(', ')}`, 'change the constraint first');
  }
  if (to.spec.availability !== 'active') {
    throw failedPrecondition(`volume ${name} cannot be moved to ${nodeName(to)}, which accepts no tasks`, {
      help: `skep node update --availability active ${nodeName(to)}`,
    });
  }
}

/** Returns the message of a task that waits for the node of its volume; undefined if the node is ready. */
export function volumeWaitReason(view: StoreView, task: Task): string | undefined {
  const node = task.slot === 0 || !isWanted(task) ? undefined : view.nodes.get(task.nodeId);
  if (node === undefined || node.status.state === 'ready') return undefined;
  const volume = oneNodeVolumes(view, task.spec).find(({ nodeId }) => nodeId === node.id);
  return (
    volume && `waiting for node ${nodeName(node)}, which is ${node.status.state}: it has volume ${volume.id}`
  );
}

export function listClusterVolumes(view: StoreView): readonly ClusterVolume[] {
  const rows: ClusterVolume[] = [];
  const add = (name: string, node: Node | undefined): void => {
    const volume = view.volumes.get(name);
    rows.push({
      name,
      nodeId: node?.id ?? '',
      nodeName: node === undefined ? '' : nodeName(node),
      ...(node === undefined ? {} : { nodeState: node.status.state }),
      users: node === undefined ? [] : tasksUsing(view, name, node.id),
      ...(volume === undefined ? {} : { volume }),
    });
  };
  for (const node of view.nodes.values()) {
    for (const name of node.description?.volumes ?? []) add(name, node);
  }
  for (const { spec, nodeId } of view.volumes.values()) {
    const isListed = rows.some((row) => row.name === spec.name && (nodeId === '' || row.nodeId === nodeId));
    if (!isListed) add(spec.name, view.nodes.get(nodeId));
  }
  return rows.sort(
    (left, right) =>
      left.name.localeCompare(right.name, 'en') || left.nodeName.localeCompare(right.nodeName, 'en'),
  );
}
