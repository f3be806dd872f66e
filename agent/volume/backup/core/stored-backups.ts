import { backupsToRemove } from '../../../../lib/backups/retention.ts';
import type { BackupRetention } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';

/** The tag of Skep's backups. Other snapshots in the same storage are ignored. */
const BACKUP_TAG = 'skep';
/** The tag of incomplete copies, which were made while containers wrote. */
const PARTIAL_TAG = 'skep-partial';

export interface Snapshot {
  readonly id: string;
  readonly createdAtMs: number;
  readonly tags: readonly string[];
}

export function tagsOf(runId: string, nodeName: string, isPartial: boolean): readonly string[] {
  return [isPartial ? PARTIAL_TAG : BACKUP_TAG, `run=${runId}`, `node=${nodeName}`];
}

/** Reads the answer of `restic snapshots --json`. */
export function readSnapshots(answer: unknown): readonly Snapshot[] {
  if (!Array.isArray(answer)) return [];
  return answer.flatMap(({ id, time, tags }: Partial<Record<'id' | 'time' | 'tags', unknown>>) => {
    if (typeof id !== 'string' || typeof time !== 'string') return [];
    const texts = Array.isArray(tags) ? tags.filter((tag) => typeof tag === 'string') : [];
    return [{ id, createdAtMs: Date.parse(time), tags: texts }];
  });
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

export function nodeOf({ tags }: Snapshot): string {
  return tags.find((tag) => tag.startsWith('node='))?.slice('node='.length) ?? '';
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

/** Returns the snapshots to remove: named, expired, and incomplete ones. */
export function snapshotsToRemove(snapshots: readonly Snapshot[], removal: Removal): readonly string[] {
  const { ids, keep, timeZone } = removal;
  const backups = backupsAmong(snapshots);
  const named = ids.map((wanted) => findBackup(backups, wanted));
  const others = backups.filter((backup) => !named.includes(backup));
  const outdated = keep === undefined ? [] : backupsToRemove(others, keep, timeZone);
  const partial = snapshots.filter(({ tags }) => tags.includes(PARTIAL_TAG));
  return [...new Set([...[...named, ...partial].map(({ id }) => id), ...outdated])];
}
