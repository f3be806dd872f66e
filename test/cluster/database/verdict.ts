/** The ID of a row. It begins with the time of its insertion, in milliseconds. */
export type Row = string;

/** What a backup must have, and what it cannot have. */
export interface BackupContent {
  /** The rows that were acknowledged before it began. */
  readonly required: readonly Row[];
  readonly endedAtMs: number;
}

export interface AfterRestore {
  readonly acknowledged: readonly Row[];
  readonly backup: BackupContent;
  readonly isReportedDone: boolean;
  /** The rows of the service. */
  readonly present: ReadonlySet<Row>;
  /** The rows of the content that the restore has set aside; undefined if there is none. */
  readonly former: ReadonlySet<Row> | undefined;
}

export function missingFrom(rows: ReadonlySet<Row>, expected: readonly Row[]): readonly Row[] {
  return expected.filter((row) => !rows.has(row));
}

/** Returns a problem unless `rows` has all expected rows. */
export function lossIn(place: string, rows: ReadonlySet<Row>, expected: readonly Row[]): readonly string[] {
  const missing = missingFrom(rows, expected);
  if (missing.length === 0) return [];
  return [`${place} lacks ${missing.length} of ${expected.length} acknowledged rows, first ${missing[0]}`];
}

/**
 * A restore that failed leaves all rows. Any other leaves those of the backup and those written since the restore, and
 * the former content has the rest.
 */
export function restoreProblems(after: AfterRestore): readonly string[] {
  const { acknowledged, backup, isReportedDone, present, former } = after;
  const replaced = missingFrom(present, acknowledged);
  if (replaced.length === 0) return isReportedDone ? ['the restore was reported, but changed nothing'] : [];
  if (former === undefined)
    return lossIn('the database, of which no former content exists,', present, acknowledged);
  const mixed = [...former].filter((row) => Number.parseInt(row, 10) > backup.endedAtMs && present.has(row));
  return [
    ...lossIn('the restored database', present, backup.required),
    ...lossIn('the former content', former, [...backup.required, ...replaced]),
    ...(mixed.length === 0 ? [] : [`the restored database has ${mixed.length} rows of the former content`]),
  ];
}
