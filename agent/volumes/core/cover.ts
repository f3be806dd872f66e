// A cover is the anonymous volume for a VOLUME of an image below a mount of a task. Its files seem to be in that mount.

import { HOUR_MS } from '../../../lib/text/units.ts';

export interface Cover {
  /** The named volume around it; empty for a bind mount. */
  readonly volume: string;
  readonly service: string;
  readonly slot: number;
  /** The path in the container. */
  readonly path: string;
  /** The digest of the files from the image; absent if an earlier release has copied them. */
  readonly seed?: string;
  /** When it became former data. */
  readonly endedAtMs?: number;
  /** True once its files have begun to enter the mount, so that a crash does not leave half of them. */
  readonly isEntering?: boolean;
}

/** The folder of a mount that a cover would hide. */
export interface InnerFolder {
  readonly coverName: string;
  readonly cover: Cover;
  /** The name of the volume, or the path on the node. */
  readonly source: string;
  readonly subpath: string;
  readonly isReadOnly: boolean;
  /** The path from the mount to the folder. */
  readonly below: string;
}

export function isSamePlace({ volume, service, slot, path }: Cover, other: Cover): boolean {
  return volume === other.volume && service === other.service && slot === other.slot && path === other.path;
}

export function isCover(value: unknown): value is Cover {
  const { volume, service, path } = (value ?? {}) as Partial<Record<keyof Cover, unknown>>;
  return [volume, service, path].every((text) => typeof text === 'string');
}

interface Covering {
  readonly name: string;
  readonly createdAtMs: number;
  readonly cover?: Cover;
}

const KEPT_LONGEST = 3;
const KEPT_LATEST = 2;

/** Returns the former covers of the same place as `of` that would fill the disk. A crash loop pushes out no long run. */
export function surplusCovers(records: readonly Covering[], of: Cover): readonly string[] {
  const runs = records.flatMap(({ name, createdAtMs, cover }) => {
    if (cover?.endedAtMs === undefined || !isSamePlace(cover, of)) return [];
    return { name, endedAtMs: cover.endedAtMs, lifeMs: cover.endedAtMs - createdAtMs };
  });
  const short = runs.filter(({ lifeMs }) => lifeMs >= 0 && lifeMs < HOUR_MS);
  const long = runs.filter(({ lifeMs }) => lifeMs >= HOUR_MS);
  return [short, long].flatMap((group) =>
    group
      .sort((left, right) => right.endedAtMs - left.endedAtMs)
      .slice(KEPT_LATEST)
      .sort((left, right) => right.lifeMs - left.lifeMs)
      .slice(KEPT_LONGEST)
      .map(({ name }) => name),
  );
}
