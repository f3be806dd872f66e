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
    const { volume, service, slot, path, endedAtMs } = cover ?? {};
    const isSame = volume === of.volume && service === of.service && slot === of.slot && path === of.path;
    return isSame && endedAtMs !== undefined ? { name, endedAtMs, lifeMs: endedAtMs - createdAtMs } : [];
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
