import {
  type ImageVolumes,
  imageVolumeTargets,
  isContainerVolumeName,
} from '../../../../lib/containers/anonymous-volumes.ts';
import type { Mount } from '../../../../lib/domain/container-spec.ts';
import { normalizePath } from '../../../../lib/text/normalize-path.ts';

/** Returns the names of a container's anonymous volumes by target. Their folders are `.../volumes/NAME/data`. */
export function anonymousVolumesOf(folders: Readonly<Record<string, string>>): ReadonlyMap<string, string> {
  const volumes = Object.entries(folders).map(
    ([target, folder]) => [normalizePath(target), folder.split('/').at(-2) ?? ''] as const,
  );
  return new Map(volumes.filter(([, name]) => isContainerVolumeName(name)));
}

/**
 * Returns the mounts of a container that replaces another one. Wherever it would get a new anonymous volume, it gets
 * the one in `previous`. `sharedMounts` are those that it gets through `volumes_from`.
 */
export function withInheritedVolumes(
  mounts: readonly Mount[],
  image: ImageVolumes,
  previous: ReadonlyMap<string, string>,
  sharedMounts: readonly Mount[],
): readonly Mount[] {
  const requested = mounts.map((mount) =>
    mount.kind === 'volume' && mount.source === ''
      ? { ...mount, source: previous.get(normalizePath(mount.target)) ?? '' }
      : mount,
  );
  const declared = imageVolumeTargets([...mounts, ...sharedMounts], image).flatMap((target): Mount[] => {
    const source = previous.get(target);
    return source === undefined ? [] : [{ kind: 'volume', source, target, readOnly: false }];
  });
  return [...requested, ...declared];
}
