// The names of a task's volumes with their templates expanded, as the managers know them before the task has a node.

import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
  type TaskSpec,
} from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { addValue, type Multimap } from '../lists.ts';
import { requireVolumeName } from '../text/names.ts';
import { maxReplicasOf } from './autoscale.ts';
import { isPerNode } from './service-mode.ts';
import { mountsOf } from './sidecars.ts';
import { expandTemplate } from './task-template.ts';
import {
  hasOneTask,
  hasVolumeTemplates,
  isFolderMount,
  isOnMachine,
  namedMounts,
  type VolumeMount,
} from './volume-mounts.ts';

/** A task, or what the next task of a slot will be. */
export type Mounter = Pick<Task, 'spec' | 'serviceId' | 'serviceName' | 'slot' | 'serviceLabels'>;

/** The narrowest thing that a name depends on. A plain name has no template. */
type Naming = 'plain' | 'service' | 'slot' | 'node' | 'task';

export interface TaskVolume {
  readonly name: string;
  readonly naming: Naming;
  readonly mount: VolumeMount;
}

export interface TaskPlace {
  readonly nodeId: string;
  readonly hostname: string;
}

const NONE: readonly TaskVolume[] = [];
const NOWHERE: TaskPlace = { nodeId: '', hostname: '' };

export function namingOf(source: string): Naming {
  if (!source.includes('{{')) return 'plain';
  const actions = source.split('{{').slice(1);
  const code = actions.map((text) => text.split('}}', 1)[0]).join(' ');
  if (/\.Task\b/.test(code) && /(?<!\.Service|\.Node)\.(ID|Name)\b/.test(code)) return 'task';
  if (/\.Node\b/.test(code)) return 'node';
  return /\.Slot\b/.test(code) ? 'slot' : 'service';
}

/** Returns the name that a template has for a task; empty if it is invalid, for which the node rejects the task. */
function expandName(source: string, mounter: Mounter, { nodeId, hostname } = NOWHERE): string {
  const task = { ...mounter, id: '', nodeId };
  return tryOr(() => {
    const name = expandTemplate(source, { task, nodeHostname: hostname });
    requireVolumeName('volume', name);
    return name;
  }, '');
}

/** Returns the volumes that outlast the task. Those that are named after its node are only known with a `place`. */
function expandMounts(mounter: Mounter, place?: TaskPlace): readonly TaskVolume[] {
  return namedMounts(mounter.spec).flatMap((mount) => {
    const written = namingOf(mount.source);
    // The slot of a global service is its node.
    const naming = written === 'slot' && mounter.slot === 0 ? 'node' : written;
    if (naming === 'task' || (naming === 'node' && place === undefined)) return [];
    const name = naming === 'plain' ? mount.source : expandName(mount.source, mounter, place);
    return name === '' ? [] : { name, naming, mount };
  });
}

const volumesOfMounters = new WeakMap<Mounter, readonly TaskVolume[]>();

/** Returns the named volumes that a task has on whichever node it runs. */
export function taskVolumes(mounter: Mounter): readonly TaskVolume[] {
  if (namedMounts(mounter.spec).length === 0) return NONE;
  const volumes = volumesOfMounters.get(mounter) ?? expandMounts(mounter);
  volumesOfMounters.set(mounter, volumes);
  return volumes;
}

/** Like {@link taskVolumes}, with those that are named after the node. */
export function taskVolumesAt(mounter: Mounter, place: TaskPlace): readonly TaskVolume[] {
  const known = taskVolumes(mounter);
  return known.length === namedMounts(mounter.spec).length ? known : expandMounts(mounter, place);
}

export function mountsVolume(mounter: Mounter, name: string): boolean {
  return taskVolumes(mounter).some((volume) => volume.name === name);
}

/** Returns the mounts that give each slot a volume of its own. */
export function slotMounts(spec: TaskSpec): readonly VolumeMount[] {
  return namedMounts(spec).filter(({ source }) => namingOf(source) === 'slot');
}

/** Returns the volumes and paths to which the tasks of different slots would all write. */
export function commonSources(spec: TaskSpec): readonly string[] {
  return mountsOf(spec).flatMap((mount) => {
    if (mount.kind === 'tmpfs' || mount.readOnly || mount.source === '') return [];
    return ['slot', 'task'].includes(namingOf(mount.source)) ? [] : mount.source;
  });
}

/** Reports whether `spec` has {@link commonSources} that `other` lacks. */
export function hasOtherSources(spec: TaskSpec, other: TaskSpec): boolean {
  const shared = commonSources(other);
  return commonSources(spec).some((source) => !shared.includes(source));
}

export function isFolder({ mount }: TaskVolume): boolean {
  return isFolderMount(mount);
}

type Version = Pick<Service, 'id' | 'spec'>;

export function mounterOf({ id, spec }: Version, slot: number): Mounter {
  return {
    spec: spec.task,
    serviceId: id,
    serviceName: spec.name,
    slot,
    serviceLabels: { items: spec.labels },
  };
}

/** Further slots are only recognized by their number in the name of a volume. */
const MAX_LISTED_SLOTS = 1_000;

interface ServiceSlots {
  readonly serviceId: string;
  readonly all: readonly Mounter[];
  readonly byVolume: ReadonlyMap<string, readonly Mounter[]>;
}

const slotsOfSpecs = new WeakMap<Version['spec'], ServiceSlots>();

function listSlots(service: Version): ServiceSlots {
  const { id, spec } = service;
  const cached = slotsOfSpecs.get(spec);
  if (cached?.serviceId === id) return cached;
  const count = slotMounts(spec.task).length === 0 ? 1 : Math.min(maxReplicasOf(spec), MAX_LISTED_SLOTS);
  const numbers = isPerNode(spec.mode) ? [0] : Array.from({ length: count || 1 }, (_, index) => index + 1);
  const all = numbers.map((slot) => mounterOf(service, slot));
  const byVolume: Multimap<string, Mounter> = new Map();
  for (const slot of all) for (const { name } of taskVolumes(slot)) addValue(byVolume, name, slot);
  const slots = { serviceId: id, all, byVolume };
  slotsOfSpecs.set(spec, slots);
  return slots;
}

/** Returns the slots of a service that differ in their volumes; at least one. */
export function slotsOf(service: Version): readonly Mounter[] {
  return listSlots(service).all;
}

/** Returns the slots that mount a volume, also one that the service would only have with more replicas. */
export function slotsMounting(service: Version, name: string): readonly Mounter[] {
  const { task, mode } = service.spec;
  const listed = listSlots(service).byVolume.get(name);
  if (listed !== undefined || !hasVolumeTemplates(task) || isPerNode(mode)) return listed ?? [];
  const numbers = slotMounts(task).flatMap(({ source }) => {
    const prefix = source.slice(0, source.indexOf('{{'));
    return name.startsWith(prefix) ? (name.slice(prefix.length).match(/[1-9]\d*/g) ?? []) : [];
  });
  return [...new Set(numbers)]
    .map((number) => mounterOf(service, Number(number)))
    .filter((slot) => mountsVolume(slot, name));
}

export interface CopiesInUse {
  readonly nodeIds: readonly string[];
  readonly areRunning: boolean;
}

/** Reports whether the task's program has its volumes, and should keep them. */
export function isUsingVolumes(task: Task): boolean {
  return isWanted(task) && hasReached(task.status.state, 'STARTING') && !isTerminal(task.status.state);
}

/**
 * Returns the nodes whose folder may be the data of a volume that the managers do not track: those where `tasks` run
 * or, if none runs, all nodes that had one of them or report the name.
 */
export function copiesInUse(name: string, tasks: readonly Task[], nodes: readonly Node[]): CopiesInUse {
  const mounting = tasks.filter((task) => mountsVolume(task, name));
  const running = mounting.filter(isUsingVolumes);
  const areRunning = running.length > 0;
  const users = areRunning ? running : mounting.filter(({ runningSinceMs }) => runningSinceMs !== undefined);
  const hasCopy = ({ id, description }: Node): boolean =>
    users.some(({ nodeId }) => nodeId === id) ||
    (!areRunning && description?.volumes?.includes(name) === true);
  return { nodeIds: nodes.filter(hasCopy).map(({ id }) => id), areRunning };
}

/** Returns the folders of a task whose data exists once: those of its slot, or all if its service never had other tasks. */
export function ownVolumes({ spec, hasSeparateVolumes }: Service, mounter: Mounter): readonly TaskVolume[] {
  const isAlone = hasSeparateVolumes !== true && hasOneTask(spec);
  return taskVolumes(mounter).filter((volume) =>
    volume.naming === 'slot' ? isOnMachine(volume.mount) : isAlone && isFolder(volume),
  );
}
