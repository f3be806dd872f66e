import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Mount } from '../../../lib/domain/container-spec.ts';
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
import { isJob, isPerNode } from '../../../lib/services/service-mode.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import {
  isFolder,
  type Mounter,
  namingOf,
  slotMounts,
  slotsOf,
  taskVolumes,
} from '../../../lib/services/task-volumes.ts';
import {
  folderVolumeNames,
  hasOneTask,
  isOnMachine,
  mayMount,
  namedMounts,
  volumeMounts,
} from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { mirrorWait } from '../mirrors/mirror-state.ts';
import type { RuleContext } from '../rule.ts';
import { specOfVolume, volumeOn } from './node-volumes.ts';
import { stopReasonOf } from './volume-holds.ts';
import {
  arrivingVolume,
  candidateNodes,
  holdersOf,
  isOnStorage,
  newVolume,
  oneNodeVolumes,
  stopFirstVolume,
  targetNodeOfVolume,
  volumeHere,
  volumeObstacle,
  volumesOfService,
} from './volume-places.ts';
import { downNodeAdvice } from './volume-rules.ts';
import { undecidedNames } from './volume-tracking.ts';
import { servicesMounting, volumesOfTask, yieldsToWriter } from './volume-users.ts';

/*
 * What the volumes that a service mounts mean for it: which of them the managers track, what the user should know about
 * them, and why its tasks wait.
 */

/**
 * Returns new records for the volumes that a service mounts for the first time. A record ties the service's tasks to
 * the node where the first task creates the volume. No record is created for volumes on shared storage, or for services
 * with several tasks, which have a volume on each node. `decideVolumes` tracks those of earlier versions, and
 * those whose readers have made folders already.
 */
export function volumesOfNewMounts(
  view: StoreView,
  { nowMs }: RuleContext,
  spec: ServiceSpec,
  before?: ServiceSpec,
): readonly Volume[] {
  if (!hasOneTask(spec) || !managersHave(view, 'boundVolumes')) return [];
  const stored = new Set(before === undefined ? [] : volumeMounts(before.task).map(({ source }) => source));
  const isUnused = (name: string): boolean =>
    servicesMounting(view, name).every(
      (user) => yieldsToWriter(view, user, spec, name) && view.tasksOfService(user.id).length === 0,
    );
  return folderVolumeNames(spec.task)
    .filter((name) => !stored.has(name) && !view.volumes.has(name) && isUnused(name))
    .map((name) => newVolume(nowMs, specOfVolume(name, { spec })));
}

function untrackedNames({ volumes }: StoreView, { task }: ServiceSpec): readonly string[] {
  return folderVolumeNames(task).filter((name) => !volumes.has(name));
}

/**
 * Marks a service whose volumes are separate on each node, so that they stay so while it has one task. Otherwise all
 * its later tasks would share one node and one folder. `view` includes the records of its new mounts.
 */
export function withSeparateVolumes(view: StoreView, service: Service, before: Service | undefined): Service {
  const names = volumeMounts(service.spec.task).flatMap((mount) =>
    isOnMachine(mount) && !view.volumes.has(mount.source) ? mount.source : [],
  );
  const isSeparate = ({ spec, hasSeparateVolumes }: Service) =>
    hasSeparateVolumes === true || !hasOneTask(spec);
  const deciding = (name: string) =>
    servicesMounting(view, name).filter((user) => !yieldsToWriter(view, user, service.spec, name));
  const users = [service, ...names.flatMap(deciding)];
  const wasSeparate = before !== undefined && isSeparate(before);
  return names.length > 0 && (wasSeparate || users.some(isSeparate))
    ? { ...service, hasSeparateVolumes: true }
    : service;
}

const MAX_WAIT_WARNINGS = 10;

/** Returns why the tasks would wait for their volumes. */
function placementWarnings(view: StoreView, slot: Mounter): readonly string[] {
  const task = slot.spec;
  const constraints = parseConstraints(task.placement.constraints);
  const placed = new Map<string, string>();
  const warnings = oneNodeVolumes(view, slot).flatMap((volume) => {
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

/** Names the settings that would run two tasks on a volume that only one may use, and that therefore have no effect. */
function overlapWarnings(view: StoreView, service: Service): readonly string[] {
  const { update, release } = service.spec;
  const flags = [
    update.order === 'start-first' && '--update-order start-first',
    release && `--${release.kind}`,
  ].filter(Boolean);
  const exclusive = flags.length > 0 ? stopFirstVolume(view, service) : undefined;
  if (exclusive === undefined) return [];
  const pace = release === undefined ? '' : '; all replicas are updated, without a promotion';
  return [
    `only one task may use the volume ${exclusive}, so updates stop the old task first, in spite of ${flags.join(' and ')}${pace}`,
  ];
}

/** Returns warnings about the number of tasks that use a volume. */
function sharingWarnings(
  view: StoreView,
  service: Service,
  before: ServiceSpec | undefined,
): readonly string[] {
  const { spec } = service;
  if (hasOneTask(spec)) {
    const isNews = before === undefined ? service.hasSeparateVolumes === true : maxReplicasOf(before) !== 1;
    return (isNews && maxReplicasOf(spec) === 1 ? untrackedNames(view, spec) : []).map(
      (name) =>
        `each node has a separate volume ${name}, so the task finds other data whenever it changes nodes; to keep it with one of them: skep volume create ${name} --node NODE`,
    );
  }
  const mayMeet = (version: ServiceSpec): boolean =>
    version.mode.kind === 'replicated' &&
    !hasOneTask(version) &&
    version.task.placement.maxReplicasPerNode !== 1;
  const written = slotsOf(service)
    .slice(0, 1)
    .flatMap(taskVolumes)
    .filter(({ naming, mount }) => naming !== 'slot' && !mount.readOnly);
  return written.flatMap((volume) => {
    const { name, mount } = volume;
    const scope = view.volumes.get(name)?.spec.scope;
    const ownVolume = `${mount.source}-{{.Task.Slot}}`;
    if (scope === 'one-node')
      return `${maxReplicasOf(spec)} tasks will write to the same volume ${name} on one node, which destroys the data of most databases; for several database servers, name the volume ${ownVolume}`;
    const isKnown = before !== undefined && mayMeet(before) && mayMount(before, name);
    const isShare = !isFolder(volume) || holdersOf(view, name).some((node) => isOnStorage(node, name));
    if (scope !== undefined || isShare || isKnown || !mayMeet(spec)) return [];
    return `each node has a separate volume ${name}, and tasks on the same node write to one folder, which destroys the data of most databases; name the volume ${ownVolume}, or set --replicas-max-per-node 1`;
  });
}

/** Readers that run already follow the first writer of their volume. */
function readerWarnings(view: StoreView, service: Service): readonly string[] {
  const { spec, hasSeparateVolumes } = service;
  const hasFollowers = (name: string): boolean =>
    servicesMounting(view, name).some(
      (user) => yieldsToWriter(view, user, spec, name) && !isPerNode(user.spec.mode),
    );
  return (hasSeparateVolumes === true ? [] : untrackedNames(view, spec))
    .filter(hasFollowers)
    .map(
      (name) =>
        `volume ${name} stays on the node of this service, and its readers have to run there too; for readers on several nodes, use shared storage`,
    );
}

/** A global service uses the folder of each node, even if the volume has its data on one of them. */
function globalWarnings(view: StoreView, service: Service): readonly string[] {
  const constraints = parseConstraints(service.spec.task.placement.constraints);
  return volumesOfService(view, service).flatMap(({ id, nodeId }) => {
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

function sourceText(mount: Mount | undefined): string | undefined {
  if (mount === undefined || mount.kind === 'tmpfs' || mount.source === '') return undefined;
  return `${mount.kind === 'bind' ? 'folder' : 'volume'} ${mount.source}`;
}

/** Returns a warning for each path of a container that no longer shows the data that tasks have written there. */
function changedPathWarnings({ task }: ServiceSpec, before: ServiceSpec | undefined): readonly string[] {
  const mounts = mountsOf(task);
  const warnings = (before === undefined ? [] : mountsOf(before.task)).flatMap((old) => {
    const source = sourceText(old);
    const now = mounts.filter(({ target }) => normalizePath(target) === normalizePath(old.target));
    if (source === undefined || old.readOnly || now.map(sourceText).includes(source)) return [];
    const next = sourceText(now[0]);
    if (old.kind === 'bind' && now[0]?.kind !== 'volume') return [];
    const isMounted = mounts.map(sourceText).includes(source);
    if (next === undefined && isMounted) return [];
    const fate = old.kind === 'volume' && !isMounted ? ', until a prune removes it' : '';
    return `${old.target} changes from ${source} to ${next ?? 'no named volume'}; the data is not copied, and stays in ${source}${fate}`;
  });
  return [...new Set(warnings)];
}

function isBelow(inner: Mount, outer: Mount): boolean {
  return normalizePath(inner.target).startsWith(`${normalizePath(outer.target)}/`);
}

/** Like {@link changedPathWarnings}, for a volume that stays, while a new mount above or below it shifts or hides its files. */
function nestedPathWarnings({ task }: ServiceSpec, before: ServiceSpec | undefined): readonly string[] {
  const [mounts, earlier] = [mountsOf(task), before === undefined ? [] : mountsOf(before.task)];
  const isAt = (one: Mount) => (other: Mount) => normalizePath(one.target) === normalizePath(other.target);
  const isData = (one: Mount) => one.kind === 'volume' && one.source !== '' && !one.readOnly && !one.subpath;
  const added = mounts.filter((one) => isData(one) && !earlier.some(isAt(one)));
  return earlier.filter(isData).flatMap((old) =>
    added.flatMap((next) => {
      const [source, stays] = [sourceText(old), mounts.some(isAt(old))];
      if (stays && isBelow(next, old))
        return `${sourceText(next)} hides the files that ${source} has in ${next.target}; they are not copied`;
      return !stays && sourceText(next) === source && (isBelow(old, next) || isBelow(next, old))
        ? `${source} moves from ${old.target} to ${next.target}, so its files get other paths, and the program may start without them`
        : [];
    }),
  );
}

function perTaskWarnings({ mode, task }: ServiceSpec): readonly string[] {
  return (isJob(mode) ? [] : namedMounts(task))
    .filter(({ source }) => namingOf(source) === 'task')
    .map(
      ({ source }) =>
        `each task gets a new, empty volume ${source}; with {{.Task.Slot}}, a replica keeps its data`,
    );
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
  const ofChanges = [
    ...changedPathWarnings(spec, before?.spec),
    ...nestedPathWarnings(spec, before?.spec),
    ...perTaskWarnings(spec),
    ...driverWarnings(view, spec, before?.spec),
  ];
  if (isPerNode(spec.mode))
    return [
      ...ofChanges,
      ...globalWarnings(view, service),
      ...overlapWarnings(view, service),
      ...storageWarnings(view, spec),
    ];
  return [
    ...ofChanges,
    ...[...new Set(slotsOf(service).flatMap((slot) => placementWarnings(view, slot)))].slice(
      0,
      MAX_WAIT_WARNINGS,
    ),
    ...overlapWarnings(view, service),
    ...sharingWarnings(view, service, before?.spec),
    ...readerWarnings(view, service),
    ...(hasOneTask(spec) ? [] : storageWarnings(view, spec)),
    ...renamingWarnings(view, service, created),
  ];
}

/** Returns why a task waits for its volume, or stays with it on a drained node; undefined otherwise. */
export function volumeWaitReason(view: StoreView, task: Task): string | undefined {
  if (task.slot === 0 || !isWanted(task) || isTerminal(task.status.state)) return undefined;
  const hasStarted = hasReached(task.status.state, 'RUNNING');
  for (const volume of oneNodeVolumes(view, task)) {
    const obstacle = hasStarted && volume.nodeId === '' ? undefined : volumeObstacle(view, volume, task.spec);
    const wait = obstacle ?? mirrorWait(view, volume);
    if (wait !== undefined) return wait;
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
  const moved = slotMounts(task.spec).length > 0 ? `${task.serviceName}.${task.slot}` : task.serviceName;
  const volume = hasStarted && node?.spec.availability === 'drain' ? volumeHere(view, task) : undefined;
  return volume && `stays on the drained node with volume ${volume.id}: skep service move ${moved} --to NODE`;
}

/** Returns why a task must not get a node yet. `nodeId` is the node of its slot, whose own volumes it would use. */
export function volumeDelay(view: StoreView, task: Task, nodeId = ''): string | undefined {
  const bound = task.slot === 0 ? [] : oneNodeVolumes(view, task);
  const here = volumesOfTask(view, { ...task, nodeId }).flatMap(
    ({ name }) => volumeOn(view, name, nodeId) ?? [],
  );
  const [stopReason] = [...bound, ...here].flatMap(
    (volume) => stopReasonOf(volume) ?? mirrorWait(view, volume) ?? [],
  );
  if (stopReason !== undefined) return stopReason;
  // A task that starts later can already be placed and prepared.
  const moving = task.slot > 0 && task.desiredState === 'RUNNING' ? arrivingVolume(view, task) : undefined;
  if (moving !== undefined) return `volume ${moving.id} is being moved to another node`;
  const [undecided] = undecidedNames(view, task);
  if (undecided === undefined || !managersHave(view, 'volumesOfSlots')) return undefined;
  return `waiting for the other users of volume ${undecided}, to tell which folder is its data`;
}
