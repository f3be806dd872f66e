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

/**
 * Returns the named volume or bind mount of which a VOLUME of a task's image is a folder; undefined if the task gets an
 * anonymous volume there. Images declare `node_modules` to show their own packages inside a mount, and not to keep them.
 */
export function mountKeeping(
  mounts: readonly Mount[],
  path: string,
): Exclude<Mount, { kind: 'tmpfs' }> | undefined {
  const [mount] = mounts
    .filter(({ target }) => path.startsWith(`${normalizePath(target)}/`))
    .sort((left, right) => normalizePath(right.target).length - normalizePath(left.target).length);
  if (mount === undefined || mount.kind === 'tmpfs' || mount.readOnly || mount.source === '')
    return undefined;
  return path.endsWith('/node_modules') ? undefined : mount;
}

/** Returns the volumes of the image that end with a task. */
export function temporaryTargets(mounts: readonly Mount[], image: ImageVolumes): readonly string[] {
  return imageVolumeTargets(mounts, image).filter((path) => mountKeeping(mounts, path) === undefined);
}

/**
 * Reports whether this is the name of an anonymous volume of a standalone container. Such names start with the ID of
 * the container that created the volume, and the IDs of tasks are shorter.
 */
export function isContainerVolumeName(name: string): boolean {
  return /^[0-9a-f]{64}-(?:image-)?\d+$/.test(name);
}
