import type { Mount } from '../domain/container-spec.ts';
import { normalizePath } from '../text/normalize-path.ts';

/** The part of an image's configuration that has the paths of its VOLUME instructions. */
export interface ImageVolumes {
  readonly volumes: readonly string[];
}

/** Returns the paths that the image declares as volumes, except those where the container mounts something else. */
export function imageVolumeTargets(mounts: readonly Mount[], { volumes }: ImageVolumes): readonly string[] {
  const mounted = new Set(mounts.map(({ target }) => normalizePath(target)));
  return [...new Set(volumes.map(normalizePath))].filter((path) => path !== '/' && !mounted.has(path));
}

/** A VOLUME of the image below a mount that is meant to keep files. */
interface HiddenPath {
  readonly path: string;
  /** The source of that mount; empty for a bind mount. */
  readonly volume: string;
  readonly mount: Exclude<Mount, { kind: 'tmpfs' }>;
}

export function innerPaths(mounts: readonly Mount[], image: ImageVolumes): readonly HiddenPath[] {
  const innermostFirst = mounts
    .map((mount) => ({ mount, prefix: `${normalizePath(mount.target)}/` }))
    .sort((left, right) => right.prefix.length - left.prefix.length);
  return imageVolumeTargets(mounts, image).flatMap((path) => {
    const mount = innermostFirst.find(({ prefix }) => path.startsWith(prefix))?.mount;
    if (mount === undefined || mount.kind === 'tmpfs' || mount.source === '') return [];
    return { path, mount, volume: mount.kind === 'volume' ? mount.source : '' };
  });
}

/** Leaves out those below read-only mounts, where a task expects to keep nothing. */
export function hiddenPaths(mounts: readonly Mount[], image: ImageVolumes): readonly HiddenPath[] {
  return innerPaths(mounts, image).filter(({ mount }) => !mount.readOnly);
}

/**
 * Reports whether this is the name of an anonymous volume of a standalone container. Such names start with the ID of
 * the container that created the volume, and the IDs of tasks are shorter.
 */
export function isContainerVolumeName(name: string): boolean {
  return /^[0-9a-f]{64}-(?:image-)?\d+$/.test(name);
}
