import type { Mount } from '../domain/container-spec.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from '../domain/objects.ts';
import { maxReplicasOf } from './autoscale.ts';
import { isPerNode } from './service-mode.ts';
import { mountsOf } from './sidecars.ts';

export type VolumeMount = Extract<Mount, { kind: 'volume' }>;

function namedMounts(task: TaskSpec): readonly VolumeMount[] {
  return mountsOf(task).filter(
    (mount): mount is VolumeMount => mount.kind === 'volume' && mount.source !== '',
  );
}

/** Returns the mounts of named volumes. Leaves out names with a template (`{{`), which are different for each task. */
export function volumeMounts(task: TaskSpec): readonly VolumeMount[] {
  return namedMounts(task).filter(({ source }) => !source.includes('{{'));
}

export function hasVolumeTemplates(task: TaskSpec): boolean {
  return namedMounts(task).some(({ source }) => source.includes('{{'));
}

/** Returns the names of the mounted volumes that are folders of a node. One with options may be on shared storage. */
export function folderVolumeNames(task: TaskSpec): readonly string[] {
  const isFolder = ({ driver }: VolumeMount): boolean =>
    driver?.name === undefined && Object.keys(driver?.options ?? {}).length === 0;
  return [...new Set(volumeMounts(task).flatMap((mount) => (isFolder(mount) ? [mount.source] : [])))];
}

export function hasOneTask(spec: ServiceSpec): boolean {
  return !isPerNode(spec.mode) && maxReplicasOf(spec) <= 1;
}

/** Returns the volumes whose data exists once, because the service never had more than one task. */
export function ownVolumeNames({ spec, hasSeparateVolumes }: Service): readonly string[] {
  return hasSeparateVolumes === true || !hasOneTask(spec) ? [] : folderVolumeNames(spec.task);
}

/** Reports whether a task of the service may mount a volume with this name, also through a template. */
export function mayMount(spec: ServiceSpec, name: string): boolean {
  return namedMounts(spec.task).some(({ source }) => {
    if (!source.includes('{{')) return source === name;
    // No later task gets the volume of an earlier one.
    if (/\.Task\.(ID|Name)\b/.test(source)) return false;
    const known = source.replace(/\{\{\s*\.Service\.Name\s*\}\}/g, spec.name);
    return hasParts(name, known.split(/\{\{[^{}]*\}\}/));
  });
}

/** Reports whether the name consists of the parts with any text between them. */
function hasParts(name: string, [first = '', ...others]: readonly string[]): boolean {
  const last = others.pop();
  if (last === undefined || !name.startsWith(first)) return name === first;
  let from = first.length;
  for (const part of others) {
    const at = name.indexOf(part, from);
    if (at < 0) return false;
    from = at + part.length;
  }
  return name.slice(from).endsWith(last);
}

/**
 * Returns the nodes whose folder may be the data of a volume that the managers do not track: those where `tasks` run
 * or, if none runs, all nodes that had one of them or report the name.
 */
export function copiesInUse(
  name: string,
  tasks: readonly Task[],
  nodes: readonly Node[],
): { readonly nodeIds: readonly string[]; readonly areRunning: boolean } {
  const mounting = tasks.filter(({ spec }) => volumeMounts(spec).some(({ source }) => source === name));
  const running = mounting.filter(
    (task) => isWanted(task) && hasReached(task.status.state, 'STARTING') && !isTerminal(task.status.state),
  );
  const areRunning = running.length > 0;
  const users = areRunning ? running : mounting.filter(({ runningSinceMs }) => runningSinceMs !== undefined);
  const hasCopy = ({ id, description }: Node): boolean =>
    users.some(({ nodeId }) => nodeId === id) ||
    (!areRunning && description?.volumes?.includes(name) === true);
  return { nodeIds: nodes.filter(hasCopy).map(({ id }) => id), areRunning };
}
