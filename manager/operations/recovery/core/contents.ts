// The list of the parts of one backup of a swarm, and which snapshots the storage no longer needs.

import { backupsToRemove, beganIn } from '../../../../lib/backups/retention.ts';
import {
  BACKUP_TAG,
  IMAGES_PATH,
  type Snapshot,
  type SwarmSnapshot,
  tagValue,
} from '../../../../lib/backups/snapshots.ts';
import type { Labels, SwarmBackupSpec } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError, tryOr } from '../../../../lib/errors.ts';
import { shortList } from '../../../../lib/lists.ts';
import { counted } from '../../../../lib/text/units.ts';
import type { Omission, VolumeSource } from '../../../../proto/backup-messages.ts';
import type { ImagePart, VolumePart } from './coverage.ts';

export const STATE_FILE = 'state.backup';
export const CONTENTS_FILE = 'contents.json';
const CONTENTS_FORMAT = 1;

export interface SavedVolume extends VolumePart {
  readonly snapshotId: string;
  /** Differs for a folder that was removed and created again. */
  readonly lineage?: string;
  /** The same for copies that show one moment. Absent = it shares its moment with no other. */
  readonly momentId?: string;
  readonly labels: Labels;
  readonly source?: VolumeSource;
  readonly totalBytes: number;
}

export interface SavedImage extends ImagePart {
  readonly snapshotId: string;
}

export interface MissingPart extends Omission {
  /** The name, if it is a volume. */
  readonly volume?: string;
  /** Set if the storage keeps its data in this folder. */
  readonly storage?: Pick<VolumePart, 'nodeId' | 'isBound'>;
  /** True for files that are in no volume, and so in no earlier backup either. */
  readonly isOutside?: boolean;
}

export interface Contents {
  readonly volumes: readonly SavedVolume[];
  readonly images: readonly SavedImage[];
  /** The parts that could not be copied. */
  readonly missing: readonly MissingPart[];
}

export function encodeContents(contents: Contents): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify({ format: CONTENTS_FORMAT, ...contents }, null, 2)}\n`);
}

/** Only checks the outline, because restic has authenticated the bytes. */
export function decodeContents(bytes: Uint8Array): Contents {
  const parsed: unknown = tryOr(() => JSON.parse(new TextDecoder().decode(bytes)), null);
  const { format = 0, volumes, images, missing } = (parsed ?? {}) as Partial<Contents & { format: number }>;
  if (format > CONTENTS_FORMAT) {
    throw failedPrecondition('the backup was written by a newer version of Skep', {
      help: 'restore it with the version that wrote it, or a later one',
    });
  }
  if (Array.isArray(volumes) && Array.isArray(images) && Array.isArray(missing))
    return { volumes, images, missing };
  throw new SkepError('DATA_LOSS', `the backup is damaged: its ${CONTENTS_FILE} is invalid`, {
    help: 'use an earlier backup',
  });
}

/** Returns the repository and the snapshot of each part. */
export function storedParts({
  volumes,
  images,
}: Contents): readonly Pick<SavedVolume, 'path' | 'snapshotId'>[] {
  return [...volumes, ...images.map(({ snapshotId }) => ({ path: IMAGES_PATH, snapshotId }))];
}

/** Returns the end of the identity that any restore gives to this copy on the node. */
export function copyMarkOf({ snapshotId }: SavedVolume, nodeId: string): string {
  return `-${nodeId.slice(0, 8)}-${snapshotId.slice(0, 8)}`;
}

/** Reports whether `next` is a later copy of the same data, which may have moved, or been restored from `last`. */
function continues(next: SavedVolume, last: SavedVolume): boolean {
  if (next.lineage?.includes(copyMarkOf(last, next.nodeId))) return true;
  return last.lineage === undefined ? next.nodeId === last.nodeId : beganIn(next.lineage, last.lineage);
}

interface Comparison {
  readonly isRestored: boolean;
  readonly isNeeded: (name: string) => boolean;
  readonly isOfSlot: (name: string) => boolean;
}

/**
 * Returns the volumes of which the folder of a node or a slot had data in the `last` backup, and has none or other data
 * in the `next`. A node only notices when its folder was emptied. After a restore, all nodes and folders are new, so only
 * their number counts.
 */
export function vanishedVolumes(
  last: Contents,
  next: Contents,
  { isRestored, isNeeded, isOfSlot }: Comparison,
): readonly MissingPart[] {
  const withData = (parts: readonly SavedVolume[]) =>
    Map.groupBy(
      parts.filter(({ totalBytes }) => totalBytes > 0),
      ({ name }) => name,
    );
  const present = withData(next.volumes);
  const failed = new Set(next.missing.map(({ volume }) => volume));
  return [...withData(last.volumes.filter(({ name, isBound }) => !isBound || isOfSlot(name)))].flatMap(
    ([volume, parts]) => {
      const copies = present.get(volume) ?? [];
      // Once a volume is bound to one of its folders, the others are no longer its data.
      const [only, ...others] = copies;
      const isNewlyBound =
        only?.isBound === true &&
        others.length === 0 &&
        parts.some((part) => !part.isBound && continues(only, part));
      if (isNewlyBound) return [];
      const lost = parts.filter((part) =>
        isRestored ? copies.length < parts.length : !copies.some((copy) => continues(copy, part)),
      );
      if (lost.length === 0 || failed.has(volume) || !isNeeded(volume)) return [];
      const nodes = shortList(lost.map(({ nodeName }) => nodeName));
      const problem = isRestored
        ? `the old swarm had data in it on ${nodes}, and this one on ${counted(copies.length, 'node')}`
        : `the data that it had on ${nodes} in the last backup is gone`;
      const help = 'restore it, or let --keep remove it in time: back up once with --allow-empty';
      return [{ volume, what: `volume ${volume}`, reason: `${problem}; ${help}` }];
    },
  );
}

/** Returns the repositories among `known` that no longer have their part of a backup. */
export function vanishedPaths(
  contents: Contents,
  known: ReadonlyMap<string, readonly Snapshot[]>,
): readonly string[] {
  const vanished = storedParts(contents).filter(({ path, snapshotId }) =>
    known.get(path)?.every(({ id }) => !id.startsWith(snapshotId)),
  );
  return [...new Set(vanished.map(({ path }) => path))];
}

/**
 * Returns the backups that end after a complete one: incomplete ones, and those that no rule keeps. `backups` are all
 * in the storage, and only those of the clusters `ownIds` are touched.
 */
export function expiredBackups(
  backups: readonly SwarmSnapshot[],
  ownIds: readonly string[],
  { keep, timeZone }: Pick<SwarmBackupSpec, 'keep' | 'timeZone'>,
  newestId: string,
): readonly SwarmSnapshot[] {
  const own = backups.filter(({ clusterId }) => ownIds.includes(clusterId));
  const outdated = new Set(
    backupsToRemove(
      own.filter(({ isComplete }) => isComplete),
      keep,
      timeZone,
    ),
  );
  // Backups whose volumes may disagree do not replace the last one in which they agree.
  outdated.delete(own.find(({ isComplete, moments }) => isComplete && moments === 'one')?.id ?? '');
  // After a clock was set back, the backup that was just made does not have the latest time.
  return own.filter(({ id, isComplete }) => id !== newestId && (!isComplete || outdated.has(id)));
}

export interface Removal {
  readonly removed: readonly SwarmSnapshot[];
  readonly kept: readonly SwarmSnapshot[];
  /**
   * The clusters whose leftovers are removed too: images, and the parts of interrupted backups. Empty unless the caller
   * is the only backup that runs, because one that has just begun looks the same.
   */
  readonly ownIds: readonly string[];
}

/** Returns the snapshots of volumes and images that no kept backup needs. */
export function unneededParts(
  snapshots: readonly Snapshot[],
  { removed, kept, ownIds }: Removal,
): readonly string[] {
  const removedRunIds = new Set(removed.map(({ runId }) => runId));
  const isOwn = (snapshot: Snapshot): boolean =>
    ownIds.includes(tagValue(snapshot, 'cluster') ?? '') ||
    removedRunIds.has(tagValue(snapshot, 'run') ?? '');
  const runIds = new Set(kept.map(({ runId }) => runId));
  const imageKeys = new Set(kept.flatMap((backup) => backup.imageKeys));
  const isNeeded = (snapshot: Snapshot): boolean => {
    const image = tagValue(snapshot, 'image');
    if (image !== undefined) return imageKeys.has(image);
    return snapshot.tags.includes(BACKUP_TAG) && runIds.has(tagValue(snapshot, 'run') ?? '');
  };
  return snapshots.filter((snapshot) => isOwn(snapshot) && !isNeeded(snapshot)).map(({ id }) => id);
}
