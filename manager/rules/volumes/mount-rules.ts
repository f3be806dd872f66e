import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
  type Volume,
} from '../../../lib/domain/objects.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import { folderVolumeNames, hasOneTask, volumeMounts } from '../../../lib/services/volume-mounts.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import type { RuleContext } from '../rule.ts';
import {
  candidateNodes,
  exclusiveVolume,
  holdersOf,
  isOnStorage,
  newVolume,
  oneNodeVolumes,
  servicesMounting,
  targetNodeOfVolume,
  volumeHere,
  volumeObstacle,
} from './volume-places.ts';
import { downNodeAdvice } from './volume-rules.ts';

/*
 * What the volumes that a service mounts mean for it: which of them the managers track, what the user should know about
 * them, and why its tasks wait.
 */

/**
 * Returns new records for the volumes that a service mounts for the first time. A record ties the service's tasks to
 * the node where the first task creates the volume. No record is created for volumes on shared storage, or for services
 * with several tasks, which have a volume on each node. `decideVolumes` tracks those of earlier versions.
 */
export function volumesOfNewMounts(
  view: StoreView,
  { nowMs }: RuleContext,
  spec: ServiceSpec,
  before?: ServiceSpec,
): readonly Volume[] {
  if (!hasOneTask(spec) || !managersHave(view, 'boundVolumes')) return [];
  const stored = new Set(before === undefined ? [] : volumeMounts(before.task).map(({ source }) => source));
  // The record outlasts the stack, and then still says whose data it is.
  const stack = stackOf({ spec });
  const labels = stack === undefined ? {} : { [STACK_LABEL]: stack };
  return folderVolumeNames(spec.task)
    .filter(
      (name) => !stored.has(name) && !view.volumes.has(name) && servicesMounting(view, name).length === 0,
    )
    .map((name) => newVolume(nowMs, { name, labels, scope: 'one-node' }));
}

function untrackedNames({ volumes }: StoreView, { task }: ServiceSpec): readonly string[] {
  return folderVolumeNames(task).filter((name) => !volumes.has(name));
}

/**
 * Marks a service whose volumes are separate on each node, so that they stay so while it has one task. Otherwise all
 * its later tasks would share one node and one folder. `view` includes the records of its new mounts.
 */
export function withSeparateVolumes(view: StoreView, service: Service, before: Service | undefined): Service {
  const names = untrackedNames(view, service.spec);
  const isSeparate = ({ spec, hasSeparateVolumes }: Service) =>
    hasSeparateVolumes === true || !hasOneTask(spec);
  const users = [service, ...names.flatMap((name) => servicesMounting(view, name))];
  const wasSeparate = before !== undefined && isSeparate(before);
  return names.length > 0 && (wasSeparate || users.some(isSeparate))
    ? { ...service, hasSeparateVolumes: true }
    : service;
}

/** Returns why the tasks would wait for their volumes. */
function placementWarnings(view: StoreView, { task }: ServiceSpec): readonly string[] {
  const constraints = parseConstraints(task.placement.constraints);
  const placed = new Map<string, string>();
  const warnings = oneNodeVolumes(view, task).flatMap((volume) => {
    const { id } = volume;
    const obstacle = volumeObstacle(view, volume, task);
    if (obstacle !== undefined) return [`the tasks wait: ${obstacle}`];
    const [candidate, ...others] = volume.nodeId === '' ? candidateNodes(view, id, task) : [];
    const node = view.nodes.get(targetNodeOfVolume(volume)) ?? candidate;
    if (node === undefined) return [];
    if (others.length === 0) placed.set(node.id, `${id} is on ${nodeName(node)}`);
    if (nodeMatches(constraints, node)) return [];
    const orNew =
      volume.nodeId === '' ? `, or a new one is created: skep volume create ${id} --node NODE` : '';
    return [
      `volume ${id} is on ${nodeName(node)}, which does not satisfy the constraints; the tasks wait until it is moved: skep volume move ${id} --to NODE${orNew}`,
    ];
  });
  if (placed.size < 2) return warnings;
  const places = [...placed.values()].join(' and ');
  return [
    ...warnings,
    `volume ${places}; the tasks wait until they are on one node: skep volume move VOLUME --to NODE`,
  ];
}

/** Returns warnings about the number of tasks that use a volume. */
function sharingWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): readonly string[] {
  if (hasOneTask(spec)) {
    const exclusive = spec.update.order === 'start-first' ? exclusiveVolume(view, spec) : undefined;
    const hadOther = before !== undefined && maxReplicasOf(before) !== 1;
    const separate = hadOther && maxReplicasOf(spec) === 1 ? untrackedNames(view, spec) : [];
    return [
      ...(exclusive === undefined
        ? []
        : [
            `only one task may use the volume ${exclusive.id}, so updates stop the old task first, in spite of --update-order start-first`,
          ]),
      ...separate.map(
        (name) =>
          `each node has a separate volume ${name}, so the task finds other data whenever it changes nodes; to keep it with one of them: skep volume create ${name} --node NODE`,
      ),
    ];
  }
  const written = volumeMounts(spec.task).flatMap(({ source, readOnly }) => (readOnly ? [] : [source]));
  return oneNodeVolumes(view, spec.task)
    .filter(({ id }) => written.includes(id))
    .map(
      ({ id }) =>
        `${maxReplicasOf(spec)} tasks will write to the same volume ${id} on one node, which destroys the data of most databases; for several database servers, create a service and a volume for each`,
    );
}

/** A global service uses the folder of each node, even if the volume has its data on one of them. */
function globalWarnings(view: StoreView, { task }: ServiceSpec): readonly string[] {
  const constraints = parseConstraints(task.placement.constraints);
  return oneNodeVolumes(view, task).flatMap(({ id, nodeId }) => {
    const owner = view.nodes.get(nodeId);
    const isElsewhere = [...view.nodes.values()].some(
      (node) => node !== owner && nodeMatches(constraints, node),
    );
    return owner === undefined || !isElsewhere
      ? []
      : [
          `volume ${id} is on ${nodeName(owner)}; the tasks of a global service get a separate, empty one on each other node`,
        ];
  });
}

/** A task of a global service cannot go to the nodes that have the storage. */
function storageWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const constraints = parseConstraints(spec.task.placement.constraints);
  return folderVolumeNames(spec.task).flatMap((name) => {
    const holders = holdersOf(view, name).filter((node) => isOnStorage(node, name));
    const others = [...view.nodes.values()].filter(
      (node) => !holders.includes(node) && nodeMatches(constraints, node),
    );
    if (holders.length === 0 || others.length === 0) return [];
    const effect = isPerNode(spec.mode)
      ? 'tasks on other nodes get an empty folder'
      : 'the tasks run only there';
    return [
      `volume ${name} was created with its storage only on ${holders.map(nodeName).join(', ')}, so ${effect}; put its options into the mount to use it on every node`,
    ];
  });
}

/** A stack that is deployed under a new name starts with empty volumes, which is rarely intended. */
function renamingWarnings(view: StoreView, service: Service, created: readonly Volume[]): readonly string[] {
  const stack = stackOf(service);
  if (stack === undefined) return [];
  return created.flatMap(({ id }) => {
    if (!id.startsWith(`${stack}_`) || holdersOf(view, id).length > 0) return [];
    const old = [...view.volumes.values()].find(
      (other) =>
        other.nodeId !== '' &&
        other.id.endsWith(id.slice(stack.length)) &&
        servicesMounting(view, other.id).length === 0,
    );
    return old === undefined
      ? []
      : [
          `volume ${id} is new and empty; to use the unused volume ${old.id} instead, give it "name: ${old.id}" in the stack file`,
        ];
  });
}

/** A volume that exists keeps its storage, as in Docker, whatever a mount says later. */
function driverWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): readonly string[] {
  const earlier = before === undefined ? [] : volumeMounts(before.task);
  const folders = folderVolumeNames(spec.task);
  const ignored = volumeMounts(spec.task).filter(({ source, driver }) => {
    if (folders.includes(source)) return false;
    const mounts = earlier.filter((mount) => mount.source === source);
    if (mounts.length > 0) return !mounts.some((mount) => isSameData(mount.driver, driver));
    return holdersOf(view, source).some((node) => !isOnStorage(node, source));
  });
  return [...new Set(ignored.map(({ source }) => source))].map(
    (name) =>
      `where volume ${name} exists, it keeps its storage and ignores the new driver and options; to use them, give the volume another name, and copy its data`,
  );
}

/** Returns what the user should know about the volumes of a service. `view` includes the records in `created`. */
export function volumeWarnings(
  view: StoreView,
  service: Service,
  before: Service | undefined,
  created: readonly Volume[],
): readonly string[] {
  const { spec } = service;
  const ofDrivers = driverWarnings(view, spec, before?.spec);
  if (isPerNode(spec.mode))
    return [...ofDrivers, ...globalWarnings(view, spec), ...storageWarnings(view, spec)];
  return [
    ...ofDrivers,
    ...placementWarnings(view, spec),
    ...sharingWarnings(view, spec, before?.spec),
    ...(hasOneTask(spec) ? [] : storageWarnings(view, spec)),
    ...renamingWarnings(view, service, created),
  ];
}

/** Returns why a task waits for its volume, or stays with it on a drained node; undefined otherwise. */
export function volumeWaitReason(view: StoreView, task: Task): string | undefined {
  if (task.slot === 0 || !isWanted(task) || isTerminal(task.status.state)) return undefined;
  const hasStarted = hasReached(task.status.state, 'RUNNING');
  for (const volume of oneNodeVolumes(view, task.spec)) {
    const obstacle = hasStarted && volume.nodeId === '' ? undefined : volumeObstacle(view, volume, task.spec);
    if (obstacle !== undefined) return obstacle;
    const node = view.nodes.get(volume.nodeId);
    if (
      node?.status.state === 'ready' &&
      node.spec.availability !== 'active' &&
      task.nodeId === '' &&
      volume.move === undefined
    ) {
      return `volume ${volume.id} is on ${nodeName(node)}, which accepts no tasks: skep volume move ${volume.id} --to NODE, or skep node update --availability active ${nodeName(node)}`;
    }
    if (node === undefined || node.status.state === 'ready' || ![node.id, ''].includes(task.nodeId)) continue;
    const advice = node.status.state === 'down' ? `; ${downNodeAdvice(view, volume)}` : '';
    return `waiting for node ${nodeName(node)}, which is ${node.status.state}: it has volume ${volume.id}${advice}`;
  }
  const node = view.nodes.get(task.nodeId);
  const volume = hasStarted && node?.spec.availability === 'drain' ? volumeHere(view, task) : undefined;
  return (
    volume &&
    `stays on the drained node with volume ${volume.id}: skep service move ${task.serviceName} --to NODE`
  );
}
