import type { Mount } from '../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../lib/errors.ts';
import { lastName, normalizePath } from '../../../lib/text/normalize-path.ts';
import { planOverlay } from '../../containers/executor/core/mount-plan.ts';
import type { ContainerOnNode } from '../container-on-node.ts';

/** PATH_MAX of Linux, minus the final NUL. */
const MAX_PATH_BYTES = 4_095;
/** The native helper's limit. */
const MAX_VOLUMES = 128;

export interface ContainerPath {
  /** Absolute, without `.`, `..` and doubled slashes. */
  readonly path: string;
  /** The last path element; `.` for the root. */
  readonly name: string;
  /** True if the path ended with `/`, `.` or `..`. A symbolic link at the path is then followed. */
  readonly followsLink: boolean;
}

/** Normalizes a path lexically, as Docker does: `a/../b` is `/b` whatever `a` is. Throws INVALID_ARGUMENT. */
export function containerPath(text: string): ContainerPath {
  const refuse = (problem: string): never => {
    throw new SkepError('INVALID_ARGUMENT', `path ${JSON.stringify(text.slice(0, 100))} ${problem}`);
  };
  if (text === '') refuse('is empty');
  if (text.includes('\0')) refuse('contains a zero byte');
  if (new TextEncoder().encode(text).length > MAX_PATH_BYTES) {
    refuse(`is longer than ${MAX_PATH_BYTES} bytes`);
  }
  const path = normalizePath(text);
  return {
    path,
    name: lastName(path) || '.',
    followsLink: /(?:^|\/)\.{0,2}$/.test(text),
  };
}

interface OverlayOptions {
  /** The option `lowerdir=…`, whose paths are relative to `layersFolder`. */
  readonly lower: string;
  readonly layersFolder: string;
  /** All options of a mount with the container's writable folder. */
  readonly writable: string;
}

function overlayOptions({ layers, writableFolder }: ContainerOnNode): OverlayOptions {
  const { mountStep } = planOverlay(layers, writableFolder, { path: writableFolder, isVolatile: false });
  const writable = mountStep.text ?? '';
  const lower = writable.slice(0, writable.lastIndexOf(',upperdir='));
  return { lower, layersFolder: mountStep.other ?? '/', writable };
}

/** Returns the arguments for the volumes, folders and files that a stopped container would mount. */
function mountArguments({ spec, volumeFolders, networkFiles }: ContainerOnNode): readonly string[] {
  const sourceOf = (mount: Mount): string | undefined => {
    if (mount.kind === 'bind') return mount.source;
    return mount.kind === 'volume' ? volumeFolders.get(mount.target) : undefined;
  };
  const mounts = spec.mounts.flatMap((mount) => {
    const source = sourceOf(mount);
    const subpath = mount.kind === 'volume' ? (mount.subpath ?? '') : '';
    return source === undefined ? [] : [[source, subpath, mount.target, mount.readOnly ? 'ro' : 'rw']];
  });
  const mountTargets = new Set(spec.mounts.map(({ target }) => target));
  // Volumes that the image declares.
  const declared = [...volumeFolders].filter(([target]) => !mountTargets.has(target));
  for (const [target, source] of [...declared, ...(networkFiles ?? [])])
    mounts.push([source, '', target, 'rw']);
  // Mount deeper targets later.
  const depth = ([, , target = '']: readonly string[]): number => target.split('/').length;
  const ordered = [...mounts].sort((left, right) => depth(left) - depth(right)).slice(0, MAX_VOLUMES);
  return [String(ordered.length), ...ordered.flat()];
}

/**
 * Returns the arguments that give the native helper access to a container's files: through the first process while it
 * is running, otherwise through a separate mount, which is read-only unless the helper `writes`.
 */
export function accessArguments(container: ContainerOnNode, writes: boolean): readonly string[] {
  const { pid, cgroupPath, writableFolder, spec } = container;
  if (pid > 0) return ['--running', String(pid), cgroupPath];
  const { lower, layersFolder, writable } = overlayOptions(container);
  const readable = lower.replace(/^lowerdir=/, `lowerdir=${writableFolder}/upper:`);
  const access = writes && !spec.readOnlyRoot ? 'rw' : 'ro';
  return [
    '--stopped',
    writes ? writable : readable,
    layersFolder,
    writableFolder,
    access,
    ...mountArguments(container),
  ];
}

/** Returns the arguments for a mount that only creates the missing mount points. */
export function mountPointArguments(container: ContainerOnNode): readonly string[] {
  const writable = { ...container, spec: { ...container.spec, readOnlyRoot: false } };
  return [...accessArguments(writable, true), 'nothing'];
}

export function changesArguments(container: ContainerOnNode): readonly string[] {
  const { lower, layersFolder } = overlayOptions(container);
  const { writableFolder, pid } = container;
  const upper = `${writableFolder}/upper`;
  const [firstLayer = '', ...otherLayers] = lower.slice('lowerdir='.length).split(':');
  // overlayfs cannot mount a single read-only layer, so the helper reads that layer's folder directly.
  const image = otherLayers.length > 0 ? [lower, layersFolder] : ['', `${layersFolder}/${firstLayer}`];
  return ['--changes', upper, ...image, writableFolder, String(pid)];
}

/** Returns the mount points that a container gets when it starts, without leading slashes. */
export function mountPointsOf({ spec }: Pick<ContainerOnNode, 'spec'>): readonly string[] {
  const defaults = ['proc', 'sys', 'dev', 'etc/hosts', 'etc/hostname', 'etc/resolv.conf'];
  const targets = spec.mounts.map(({ target }) => containerPath(target).path.slice(1));
  return [...new Set([...defaults, ...targets])];
}
