import { backupsToRemove, beganIn } from '../../../../lib/backups/retention.ts';
import {
  BACKUP_TAG,
  EXTRA_TAG,
  keptRunIds,
  REHEARSAL_TAG,
  type Snapshot,
  tagValue,
} from '../../../../lib/backups/snapshots.ts';
import type { BackupRetention } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../../lib/errors.ts';
import { counted } from '../../../../lib/text/units.ts';
import type { ExpectedBackup, Storage, StoredBackup } from '../../../../proto/backup-messages.ts';
import type { VolumeRecord } from '../../core/volume-record.ts';

/** The tag of incomplete copies, which were made while containers wrote. */
const PARTIAL_TAG = 'skep-partial';
/** The tag of backups without files. Release 7c07d153 did not set it. */
const EMPTY_TAG = 'empty';

export interface SnapshotFacts {
  readonly runId: string;
  readonly nodeName: string;
  readonly lineage: string;
  readonly isPartial: boolean;
  readonly isEmpty: boolean;
}

export function tagsOf({ runId, nodeName, lineage, isPartial, isEmpty }: SnapshotFacts): readonly string[] {
  const tags = [
    isPartial ? PARTIAL_TAG : BACKUP_TAG,
    `run=${runId}`,
    `node=${nodeName}`,
    `lineage=${lineage}`,
  ];
  return isEmpty ? [...tags, EMPTY_TAG] : tags;
}

/** Returns the backups among the snapshots, newest first. */
export function backupsAmong(snapshots: readonly Snapshot[]): readonly Snapshot[] {
  return snapshots
    .filter(({ tags }) => tags.includes(BACKUP_TAG))
    .sort((left, right) => right.createdAtMs - left.createdAtMs);
}

export function isOfRun({ tags }: Snapshot, runId: string): boolean {
  return tags.includes(`run=${runId}`);
}

/** Returns undefined for a backup of release 7c07d153. */
export function lineageOf(snapshot: Snapshot): string | undefined {
  return tagValue(snapshot, 'lineage');
}

export function isMarkedEmpty({ tags }: Snapshot): boolean {
  return tags.includes(EMPTY_TAG);
}

export function shortId(id: string): string {
  return id.slice(0, 8);
}

/** What a node knows of the volume that has a name now. */
export interface CurrentVolume {
  readonly lineage: string | undefined;
  /** Absent if the volume is not on this node. */
  readonly folder?: {
    readonly createdAtMs: number;
    /** False if a move or a restore brought the data from another folder. */
    readonly isFirst: boolean;
  };
}

/** Combines what the managers know with the node's folder of that name, which may be another volume. */
export function currentVolumeOf(
  known: Pick<Storage, 'identity' | 'lineage'>,
  folder: Pick<VolumeRecord, 'identity' | 'createdAtMs' | 'moveId'> | undefined,
): CurrentVolume {
  if (folder === undefined || (known.identity !== undefined && known.identity !== folder.identity)) {
    return { lineage: known.lineage ?? known.identity };
  }
  const lineage = known.lineage ?? folder.identity;
  const isFirst = folder.moveId === undefined && beganIn(lineage, folder.identity);
  return { lineage, folder: { createdAtMs: folder.createdAtMs, isFirst } };
}

export type Origin = NonNullable<StoredBackup['origin']>;

/** Returns which volume a backup was made of. Without a lineage, only its time can tell. */
export function originOf(backup: Snapshot, { lineage, folder }: CurrentVolume): Origin {
  const tagged = lineageOf(backup);
  if (tagged !== undefined) {
    if (tagged === lineage) return 'current';
    return lineage === undefined && folder === undefined ? 'unknown' : 'earlier';
  }
  if (folder === undefined) return 'unknown';
  if (backup.createdAtMs >= folder.createdAtMs) return 'current';
  return folder.isFirst ? 'earlier' : 'unknown';
}

/** Returns the backups that are certainly of the current volume, newest first. */
export function ownBackups(snapshots: readonly Snapshot[], current: CurrentVolume): readonly Snapshot[] {
  return backupsAmong(snapshots).filter((backup) => originOf(backup, current) === 'current');
}

function createKeptCheck(snapshots: readonly Snapshot[]): (backup: Snapshot) => boolean {
  const runIds = keptRunIds(snapshots);
  return (backup) => runIds.has(tagValue(backup, 'run') ?? '');
}

/** If no volume has the name, as in a new cluster, the volume of the newest backup counts as the current one. */
export function listedBackups(
  snapshots: readonly Snapshot[],
  current: CurrentVolume,
): readonly StoredBackup[] {
  const backups = backupsAmong(snapshots);
  const [newest] = backups;
  const isKnown = current.lineage !== undefined || current.folder !== undefined;
  const latest = isKnown ? current : { lineage: newest && lineageOf(newest) };
  const isKept = createKeptCheck(snapshots);
  return backups.map((backup) => ({
    id: backup.id,
    createdAtMs: backup.createdAtMs,
    nodeName: tagValue(backup, 'node') ?? '',
    origin: originOf(backup, latest),
    isEmpty: isMarkedEmpty(backup),
    ...(isKept(backup) && { isKept: true }),
  }));
}

/** Returns the backup that must have no files either, for a backup without files to be good. */
export function backupToCompare(
  snapshots: readonly Snapshot[],
  current: CurrentVolume,
  runId: string,
): Snapshot | undefined {
  const last = backupsAmong(snapshots).find(
    (backup) => !isOfRun(backup, runId) && originOf(backup, current) !== 'earlier',
  );
  return last === undefined || isMarkedEmpty(last) ? undefined : last;
}

export function suddenlyEmptyError(volume: string, last: Snapshot, fileCount: number): SkepError {
  return failedPrecondition(
    `volume ${volume} has no files, but its last backup ${shortId(last.id)} has ${counted(fileCount, 'file')}`,
    { help: 'restore the volume; if it is meant to be empty, back it up once with --allow-empty' },
  );
}

export function vanishedStorageError({ volume, to }: Storage, { id, otherNode }: ExpectedBackup): SkepError {
  const isElsewhere = otherNode !== undefined && to.startsWith('/');
  const problem = isElsewhere
    ? `the backups of volume ${volume} are in ${to} on ${otherNode}, but not in that folder on this node`
    : `the backups of volume ${volume} have vanished from ${to}, where backup ${shortId(id)} was made`;
  return failedPrecondition(problem, {
    help: `mount the disk or share that has them; to start anew there: skep volume backup ${volume} --to ${to} --new-storage`,
  });
}

export function isSwarmPart(snapshot: Snapshot): boolean {
  return tagValue(snapshot, 'cluster') !== undefined;
}

/**
 * Throws if the backup of a single volume would join the parts of a backup of the swarm, or one of a rehearsal those of
 * the old swarm. The managers refuse their addresses, but not a link or another mount that leads there.
 */
export function requireOwnRepository(
  snapshots: readonly Snapshot[],
  { to }: Storage,
  tags: readonly string[] = [],
): void {
  if (snapshots.some(isSwarmPart)) {
    throw failedPrecondition(`${to} is inside the backups of a swarm`, { help: 'use another folder' });
  }
  if (!tags.includes(REHEARSAL_TAG) || snapshots.every((one) => one.tags.includes(REHEARSAL_TAG))) return;
  throw failedPrecondition(`this is a rehearsal, and ${to} has backups that may be the old swarm's`, {
    help: 'if the old swarm is gone for good, run skep swarm take-over; or use another storage',
  });
}

/** For a repository of a backup of the swarm, which a manager has just prepared. */
export function unsharedStorageError({ to }: Storage, nodeName: string): SkepError {
  return failedPrecondition(`${to} on ${nodeName} is not the storage that the managers have there`, {
    help: 'mount the same share there on every node, or use an SSH server or S3',
  });
}

/** Returns a warning if the storage has backups, but not the last good one. */
export function missingBackupWarning(
  snapshots: readonly Snapshot[],
  expected: ExpectedBackup | undefined,
): string | undefined {
  if (expected === undefined || snapshots.some(({ id }) => id.startsWith(expected.id))) return undefined;
  return `the storage no longer has the previous backup ${shortId(expected.id)}; unless you removed it, check that the right disk is mounted`;
}

const ORIGINS_BY_PREFERENCE: readonly Origin[] = ['current', 'unknown', 'earlier'];

/** Returns the backups in the order in which a restore without an ID tries them. It takes the first with files. */
export function restoreCandidates(
  snapshots: readonly Snapshot[],
  current: CurrentVolume,
): readonly Snapshot[] {
  const backups = backupsAmong(snapshots);
  return ORIGINS_BY_PREFERENCE.flatMap((origin) =>
    backups.filter((backup) => originOf(backup, current) === origin),
  );
}

/** Returns what the user should know about the backup that was chosen for a restore without an ID. */
export function choiceWarning(
  snapshots: readonly Snapshot[],
  current: CurrentVolume,
  chosen: Snapshot,
): string | undefined {
  const candidates = restoreCandidates(snapshots, current);
  const origin = originOf(chosen, current);
  const skipped = candidates.findIndex(({ id }) => id === chosen.id);
  const ofOthers = candidates
    .slice(skipped + 1)
    .filter((backup) =>
      origin === 'current'
        ? originOf(backup, current) === 'earlier'
        : lineageOf(backup) !== lineageOf(chosen),
    );
  const isOutdated = candidates
    .slice(skipped + 1)
    .some(({ createdAtMs }) => createdAtMs > chosen.createdAtMs);
  const facts = [
    ...(origin === 'earlier' ? ['it is of an earlier volume with this name'] : []),
    ...(skipped > 0
      ? [`${counted(skipped, 'backup')} without files ${skipped === 1 ? 'was' : 'were'} skipped`]
      : []),
    ...(ofOthers.length > 0
      ? [`the storage also has ${counted(ofOthers.length, 'backup')} of another volume with this name`]
      : []),
    ...(isOutdated ? ['it is not the newest one there'] : []),
  ];
  if (facts.length === 0) return undefined;
  return `backup ${shortId(chosen.id)} was chosen: ${facts.join(', and ')}; skep volume backup ls VOLUME lists the others`;
}

/** Returns the backup with this ID, or the only backup with this ID prefix. Throws NOT_FOUND. */
export function findBackup(backups: readonly Snapshot[], reference: string): Snapshot {
  const [found, ...others] = backups.filter(({ id }) => id.startsWith(reference));
  if (found !== undefined && others.length === 0 && reference !== '') return found;
  const problem = found === undefined ? 'there is no backup' : 'several backup IDs begin with';
  throw new SkepError('NOT_FOUND', `${problem} ${reference}`, {
    help: 'skep volume backup ls VOLUME lists the backups of a volume',
  });
}

export interface Removal {
  /** Backups that the user named. */
  readonly ids: readonly string[];
  readonly keep?: BackupRetention;
  readonly timeZone: string;
}

/** Returns the snapshots to remove: named and incomplete ones, and the expired backups of the current volume. */
export function snapshotsToRemove(
  all: readonly Snapshot[],
  { ids, keep, timeZone }: Removal,
  current: CurrentVolume,
): readonly string[] {
  // Only the clean-up of a backup of the swarm knows which of its parts are needed.
  const snapshots = all.filter((snapshot) => !isSwarmPart(snapshot));
  const named = ids.map((wanted) => findBackup(backupsAmong(snapshots), wanted));
  const isKept = createKeptCheck(snapshots);
  const others = ownBackups(snapshots, current).filter(
    (backup) => !named.includes(backup) && !isKept(backup),
  );
  // Each kind is counted by itself, so that a deployer cannot push out the backups of the schedule.
  const kinds = [false, true].map((isExtra) =>
    others.filter(({ tags }) => tags.includes(EXTRA_TAG) === isExtra),
  );
  const outdated = keep === undefined ? [] : kinds.flatMap((kind) => backupsToRemove(kind, keep, timeZone));
  const partial = snapshots.filter(({ tags }) => tags.includes(PARTIAL_TAG));
  return [...new Set([...[...named, ...partial].map(({ id }) => id), ...outdated])];
}
