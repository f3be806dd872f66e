import type { Mount } from '../domain/container-spec.ts';
import type { Service, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import { maxReplicasOf } from './autoscale.ts';
import { isPerNode } from './service-mode.ts';
import { mountsOf } from './sidecars.ts';

export type VolumeMount = Extract<Mount, { kind: 'volume' }>;

const NO_MOUNTS: readonly VolumeMount[] = [];

/** Reports whether a path of a node has devices, sockets or settings, and so no data of an application. */
export function isSystemPath(path: string): boolean {
  return /^\/(dev|etc|proc|run|sys|var\/run)(\/|$)/.test(path);
}

export function namedMounts(task: TaskSpec): readonly VolumeMount[] {
  const mounts = mountsOf(task);
  if (mounts.length === 0) return NO_MOUNTS;
  return mounts.filter((mount): mount is VolumeMount => mount.kind === 'volume' && mount.source !== '');
}

/** Returns the mounts of volumes with plain names. task-volumes.ts also has those with a template. */
export function volumeMounts(task: TaskSpec): readonly VolumeMount[] {
  return namedMounts(task).filter(({ source }) => !source.includes('{{'));
}

export function hasVolumeTemplates(task: TaskSpec): boolean {
  return namedMounts(task).some(({ source }) => source.includes('{{'));
}

/** Reports whether the volume is a folder of a node. One with options may be on shared storage. */
export function isFolderMount({ driver }: VolumeMount): boolean {
  return driver?.name === undefined && Object.keys(driver?.options ?? {}).length === 0;
}

export function folderVolumeNames(task: TaskSpec): readonly string[] {
  return [...new Set(volumeMounts(task).flatMap((mount) => (isFolderMount(mount) ? [mount.source] : [])))];
}

export function hasOneTask(spec: ServiceSpec): boolean {
  return !isPerNode(spec.mode) && maxReplicasOf(spec) <= 1;
}

/** Returns the volumes whose data exists once, unless they are on a share: the service never had more than one task. */
export function ownVolumeNames({ spec, hasSeparateVolumes }: Service): readonly string[] {
  if (hasSeparateVolumes === true || !hasOneTask(spec)) return [];
  return volumeMounts(spec.task).flatMap((mount) => (isOnMachine(mount) ? mount.source : []));
}

/** Reports whether a task of the service may mount a volume with this name, also through a template. */
export function mayMount(spec: ServiceSpec, name: string): boolean {
  return namedMounts(spec.task).some((mount) => mayName(spec, mount, name));
}

export function mayWrite(spec: ServiceSpec, name: string): boolean {
  return namedMounts(spec.task).some((mount) => !mount.readOnly && mayName(spec, mount, name));
}

export function mayName(spec: ServiceSpec, { source }: VolumeMount, name: string): boolean {
  if (!source.includes('{{')) return source === name;
  // No later task gets the volume of an earlier one.
  if (/\.Task\.(ID|Name)\b/.test(source)) return false;
  const known = source.replace(/\{\{\s*\.Service\.Name\s*\}\}/g, spec.name);
  return hasParts(name, known.split(/\{\{[^{}]*\}\}/));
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

/** Copies that moves, snapshots and restores leave match the template of their volume too. */
export function isCopyName(name: string): boolean {
  return /_(moved|former|snapshot)_\d{8}-\d{6}$/.test(name);
}

/** Reports whether only one machine at a time can mount a file system of this type. */
export function isDiskType(type: string): boolean {
  return /^(ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|overlay)$/.test(type);
}

/** Reports whether the volume is a folder or a disk of a node, also if options say which. */
export function isOnMachine({ driver }: VolumeMount): boolean {
  const type = driver?.options.type || 'none';
  return (driver?.name ?? 'local') === 'local' && (type === 'none' || isDiskType(type));
}
