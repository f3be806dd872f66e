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
 * Reports whether this is the name of an anonymous volume of a standalone container. Such names start with the ID of
 * the container that created the volume, and the IDs of tasks are shorter.
 */
export function isContainerVolumeName(name: string): boolean {
  return /^[0-9a-f]{64}-(?:image-)?\d+$/.test(name);
}
