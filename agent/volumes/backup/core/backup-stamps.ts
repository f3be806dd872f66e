import { keptRunIds, type Snapshot, tagValue, tagValues } from '../../../../lib/backups/snapshots.ts';
import type { Storage } from '../../../../proto/backup-messages.ts';
import { type BackupNotes, newestStampMs } from '../../core/backup-notes.ts';
import { type CurrentVolume, ownBackups, shortId } from './stored-backups.ts';

export interface StampFacts {
  readonly storage: Storage;
  readonly snapshots: readonly Snapshot[];
  readonly current: CurrentVolume;
  readonly identity: string;
  readonly notes: BackupNotes;
}

/** How the next backup relates to those in the storage. */
export interface Stamping {
  readonly repository: string;
  readonly stampMs: number;
  readonly tags: readonly string[];
  /** True if the storage has backups that the folder does not remember. */
  readonly isBehind: boolean;
  /** The newest of them, unless a user has chosen the data since. */
  readonly newerBackupId: string | undefined;
}

function stampOf(snapshot: Snapshot): number {
  return Number(tagValue(snapshot, 'stamp')) || 0;
}

export function nextStamping(
  { storage, snapshots, current, identity, notes }: StampFacts,
  nowMs: number,
): Stamping {
  const repository = `${storage.to}/${storage.path ?? storage.volume}`;
  // A repository that is new to the folder may be a known one at another address.
  const notedMs = notes.stampsMs[repository] ?? Math.max(0, ...Object.values(notes.stampsMs));
  const own = ownBackups(snapshots, current);
  // A folder that a restore has just made continues the backups of other folders.
  const newer = own.filter(
    (backup) => stampOf(backup) > notedMs && (notedMs > 0 || tagValue(backup, 'folder') === identity),
  );
  const stampMs = Math.ceil(Math.max(nowMs, newestStampMs(notes), ...own.map(stampOf))) + 1;
  // Each backup repeats the list, because retention removes the one that began it.
  const kept = new Set([...keptRunIds(snapshots), ...newer.flatMap((backup) => tagValues(backup, 'run'))]);
  const unknown = newer.find((backup) => stampOf(backup) > notes.acceptedAtMs);
  return {
    repository,
    stampMs,
    tags: [`folder=${identity}`, `stamp=${stampMs}`, ...[...kept].map((id) => `keeps=${id}`)],
    isBehind: newer.length > 0,
    newerBackupId: unknown && shortId(unknown.id),
  };
}

export function withStamp(notes: BackupNotes, { repository, stampMs, newerBackupId }: Stamping): BackupNotes {
  const stampsMs = { ...notes.stampsMs, [repository]: Math.max(stampMs, notes.stampsMs[repository] ?? 0) };
  return { ...notes, stampsMs, ...(newerBackupId && { newerBackupId }) };
}
