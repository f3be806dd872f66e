/** A member's id: positive and never reused. */
export type MemberId = number;

/** Means "no member" wherever a member id is expected. */
export const NO_MEMBER: MemberId = 0;

/**
 * `EntryConfChange` holds a single change and is always applied directly; `EntryConfChangeV2` may hold several and use
 * a joint configuration. `EntryNormal` belongs to the application; an empty one marks a new term.
 */
export type EntryType = 'EntryNormal' | 'EntryConfChange' | 'EntryConfChangeV2';

export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/** Identifies an entry: two entries with the same term and index are the same entry. */
export interface EntryId {
  readonly term: number;
  readonly index: number;
}

export const NO_DATA: Uint8Array = new Uint8Array(0);

/** Added to the data size of each entry: term, index, type and framing on the wire. */
const ENTRY_OVERHEAD_BYTES = 24;

/** Returns the approximate size of an entry on the wire and on disk. Message size limits use it. */
export function entryBytes(entry: Entry): number {
  return entry.data.byteLength + ENTRY_OVERHEAD_BYTES;
}

export function totalEntryBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}

/** Returns the size of the entries' data. The core's own entries have no data, so no limit blocks them. */
export function payloadBytes(entries: readonly Pick<Entry, 'data'>[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.byteLength;
  return bytes;
}

/** Returns a copy of the entries from `start` up to but excluding `end`, limited to `maxBytes` but at least one. */
export function limitEntries(
  entries: readonly Entry[],
  maxBytes: number,
  start = 0,
  end = entries.length,
): readonly Entry[] {
  if (maxBytes === Number.POSITIVE_INFINITY) return entries.slice(start, end);
  let bytes = 0;
  let position = start;
  for (; position < end; position++) {
    const entry = entries[position];
    if (entry === undefined) break;
    bytes += entryBytes(entry);
    if (position > start && bytes > maxBytes) break;
  }
  return entries.slice(start, position);
}
