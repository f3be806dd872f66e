/** What a folder remembers of its backups. On a server that returns from an image, this is as old as the data. */
export interface BackupNotes {
  /** The stamp of the last backup, by repository. It is a time, but never goes back with the clock. */
  readonly stampsMs: Readonly<Record<string, number>>;
  /** When a user last chose this data, with a restore or `volume adopt`. */
  readonly acceptedAtMs: number;
  /** A backup with newer data, until a user has chosen. */
  readonly newerBackupId?: string;
}

export const NO_NOTES: BackupNotes = { stampsMs: {}, acceptedAtMs: 0 };

export function isBackupNotes(value: unknown): value is BackupNotes {
  const { stampsMs, acceptedAtMs } = (value ?? {}) as Partial<Record<keyof BackupNotes, unknown>>;
  if (typeof stampsMs !== 'object' || stampsMs === null) return false;
  return [acceptedAtMs, ...Object.values(stampsMs)].every((time) => typeof time === 'number');
}

export function newestStampMs({ stampsMs, acceptedAtMs }: BackupNotes): number {
  return Math.max(acceptedAtMs, ...Object.values(stampsMs));
}

export function acceptedNotes(notes: BackupNotes | undefined, nowMs: number): BackupNotes {
  return { stampsMs: notes?.stampsMs ?? {}, acceptedAtMs: nowMs };
}
