import { assert } from '../../../../lib/errors.ts';
import { type Entry, type EntryId, limitEntries, totalEntryBytes } from '../entry.ts';
import type { ConfState, HardState, Snapshot } from '../message.ts';

/** The whole log: stored entries, entries not on disk yet, and the commit and apply indexes. */
export interface RaftLog {
  readonly storage: RaftStorage;
  readonly unstable: Unstable;
  /** The highest index known to be held by a quorum. */
  committed: number;
  /** The highest index that was handed to the application; `applied <= applying <= committed`. */
  applying: number;
  /** The highest index that the application has applied. */
  applied: number;
  /** The limit of entries that were handed to the application and are not applied yet, in bytes. */
  readonly maxApplyingBytes: number;
  applyingBytes: number;
  /** True when the limit is reached, so that the application gets no more entries until it has applied some. */
  isApplyingPaused: boolean;
}

/** Creates the log over a storage; everything up to its snapshot counts as committed and applied. */
export function createRaftLog(storage: RaftStorage, maxApplyingBytes: number): RaftLog {
  const compacted = storage.firstIndex() - 1;
  return {
    storage,
    unstable: createUnstable(storage.lastIndex() + 1),
    committed: compacted,
    applying: compacted,
    applied: compacted,
    maxApplyingBytes,
    applyingBytes: 0,
    isApplyingPaused: false,
  };
}

export function firstIndex(log: RaftLog): number {
  const { snapshot } = log.unstable;
  return snapshot === undefined ? log.storage.firstIndex() : snapshot.index + 1;
}

/** Returns the last index; the snapshot's when no entry follows it. */
export function lastIndex(log: RaftLog): number {
  return unstableLastIndex(log.unstable) ?? log.storage.lastIndex();
}

/** Returns the term at an index; undefined when compacted or missing. The last compacted term is still known. */
export function termAt(log: RaftLog, index: number): number | undefined {
  const unstable = unstableTerm(log.unstable, index);
  if (unstable !== undefined) return unstable;
  if (index + 1 < firstIndex(log) || index > lastIndex(log)) return undefined;
  return log.storage.term(index);
}

/** Returns the last entry's id; {0, 0} for an empty log. */
export function lastEntryId(log: RaftLog): EntryId {
  const index = lastIndex(log);
  const term = termAt(log, index);
  assert(term !== undefined, `the term of the last entry, ${index}, is known`);
  return { term, index };
}

export function committedEntryId(log: RaftLog): EntryId {
  return { term: termAt(log, log.committed) ?? 0, index: log.committed };
}

export function matchesTerm(log: RaftLog, id: EntryId): boolean {
  return termAt(log, id.index) === id.term;
}

/** Reports whether a log ending in `last` is at least as up-to-date as this one (Raft paper, section 5.4.1). */
export function isUpToDate(log: RaftLog, last: EntryId): boolean {
  const localLast = lastEntryId(log);
  return last.term > localLast.term || (last.term === localLast.term && last.index >= localLast.index);
}

/** Returns the entries from `from` on, within `maxBytes` but at least one; undefined when `from` is compacted. */
export function entriesFrom(log: RaftLog, from: number, maxBytes: number): readonly Entry[] | undefined {
  if (from > lastIndex(log)) return [];
  return sliceLog(log, from, lastIndex(log) + 1, maxBytes);
}

/** Returns the entries from `low` up to but excluding `high`; limits as in `entriesFrom`. */
export function sliceLog(
  log: RaftLog,
  low: number,
  high: number,
  maxBytes: number,
): readonly Entry[] | undefined {
  assert(low <= high && high <= lastIndex(log) + 1, `entries ${low} to ${high} are within the log`);
  if (low < firstIndex(log)) return undefined;
  if (low === high) return [];
  const { offset } = log.unstable;
  if (low >= offset) return unstableSlice(log.unstable, low, high, maxBytes);
  const stableHigh = Math.min(high, offset);
  const stable = log.storage.entries(low, stableHigh, maxBytes);
  // If the storage returned fewer entries than requested, the size limit is already reached.
  if (stable === undefined || high <= offset || stable.length < stableHigh - low) return stable;
  const bytesLeft = maxBytes - totalEntryBytes(stable);
  if (bytesLeft <= 0) return stable;
  const rest = unstableSlice(log.unstable, offset, high, bytesLeft);
  // `unstableSlice` returns at least one entry, even above the limit. Drop that entry, since others precede it.
  if (rest.length === 1 && totalEntryBytes(rest) > bytesLeft) return stable;
  return [...stable, ...rest];
}

/** Appends entries, replacing existing ones from their first index on. Returns the last index. */
export function appendToLog(log: RaftLog, entries: readonly Entry[]): number {
  const first = entries[0];
  if (first === undefined) return lastIndex(log);
  assert(first.index > log.committed, `entry ${first.index} is above the committed ${log.committed}`);
  truncateAndAppend(log.unstable, entries);
  return lastIndex(log);
}

/** Entries that follow `previous`, as sent by a leader. */
export interface LogSlice {
  readonly previous: EntryId;
  readonly entries: readonly Entry[];
}

/**
 * Appends a leader's entries if the log has the entry before them, then commits up to `committed` as far as the logs
 * match. Returns the last matching index, or undefined when the previous entry differs.
 */
export function maybeAppend(log: RaftLog, slice: LogSlice, committed: number): number | undefined {
  if (!matchesTerm(log, slice.previous)) return undefined;
  const lastNew = slice.previous.index + slice.entries.length;
  const conflictAt = slice.entries.findIndex((entry) => !matchesTerm(log, entry));
  if (conflictAt >= 0) {
    const fresh = slice.entries.slice(conflictAt);
    assert((fresh[0]?.index ?? 0) > log.committed, 'a leader never contradicts a committed entry');
    appendToLog(log, fresh);
  }
  commitTo(log, Math.min(committed, lastNew));
  return lastNew;
}

/** Returns the last entry at or below `index` with at most `term`; with term 0 if it is compacted. */
export function findConflictByTerm(log: RaftLog, index: number, term: number): EntryId {
  for (let position = index; position > 0; position--) {
    const localTerm = termAt(log, position);
    if (localTerm === undefined) return { index: position, term: 0 };
    if (localTerm <= term) return { index: position, term: localTerm };
  }
  return { index: 0, term: 0 };
}

/** Commits up to `index`; never moves back. */
export function commitTo(log: RaftLog, index: number): void {
  if (index <= log.committed) return;
  assert(index <= lastIndex(log), `commit index ${index} is within the log, which ends at ${lastIndex(log)}`);
  log.committed = index;
}

/** Commits up to an entry if it is new and in the log. Only valid for entries of the current term. */
export function maybeCommitTo(log: RaftLog, id: EntryId): boolean {
  if (id.term === 0 || id.index <= log.committed || !matchesTerm(log, id)) return false;
  commitTo(log, id.index);
  return true;
}

/** Returns the highest index that may be applied. With `allowUnstable`, the entry need not be on disk yet. */
function maxAppliable(log: RaftLog, allowUnstable: boolean): number {
  return allowUnstable ? log.committed : Math.min(log.committed, log.unstable.offset - 1);
}

export function hasNextCommitted(log: RaftLog, allowUnstable: boolean): boolean {
  if (log.isApplyingPaused || log.unstable.snapshot !== undefined) return false;
  return log.applying < maxAppliable(log, allowUnstable);
}

/** Returns the next committed entries to apply, within the limit; none while a snapshot is to be applied first. */
export function nextCommitted(log: RaftLog, allowUnstable: boolean): readonly Entry[] {
  if (!hasNextCommitted(log, allowUnstable)) return [];
  const high = maxAppliable(log, allowUnstable) + 1;
  const entries = sliceLog(log, log.applying + 1, high, log.maxApplyingBytes - log.applyingBytes);
  assert(entries !== undefined, `committed entries from ${log.applying + 1} on are still in the log`);
  return entries;
}

/** Records that the entries up to `index`, with a total size of `bytes`, were handed to the application. */
export function acceptApplying(log: RaftLog, index: number, bytes: number, allowUnstable: boolean): void {
  assert(index <= log.committed, `entry ${index} to apply is committed`);
  log.applying = index;
  log.applyingBytes += bytes;
  // If `index` is below the highest possible index, the next entry was too large for the limit.
  log.isApplyingPaused =
    log.applyingBytes >= log.maxApplyingBytes || index < maxAppliable(log, allowUnstable);
}

/** Records that everything up to `index` is applied, which frees `bytes` of the limit. */
export function applyTo(log: RaftLog, index: number, bytes: number): void {
  assert(
    index <= log.committed && index >= log.applied,
    `applied index ${index} is committed and does not decrease`,
  );
  log.applied = index;
  log.applying = Math.max(log.applying, index);
  log.applyingBytes = Math.max(0, log.applyingBytes - bytes);
  log.isApplyingPaused = log.applyingBytes >= log.maxApplyingBytes;
}

/** Replaces the whole log by a leader's snapshot. */
export function restoreLog(log: RaftLog, snapshot: Snapshot): void {
  restoreUnstable(log.unstable, snapshot);
  log.committed = snapshot.index;
}

/** Returns a snapshot for a member that needs compacted entries; undefined while there is none. */
export function logSnapshot(log: RaftLog): Snapshot | undefined {
  return log.unstable.snapshot ?? log.storage.snapshot();
}

/** Reports whether any entries are not known to be on disk. */
export function hasUnstableEntries(log: RaftLog): boolean {
  return log.unstable.entries.length > 0;
}

/** Reports whether there is a snapshot or an entry whose write has not begun. */
export function hasNextUnstable(log: RaftLog): boolean {
  return hasNextUnstableEntries(log.unstable) || nextUnstableSnapshot(log.unstable) !== undefined;
}

/** Reports whether an entry above `after`, up to and including `last`, meets the condition. Reads in pages. */
export function someEntry(
  log: RaftLog,
  after: number,
  last: number,
  condition: (entry: Entry) => boolean,
  pageBytes: number,
): boolean {
  // A snapshot that is still to be applied covers the entries before it.
  let next = Math.max(after + 1, firstIndex(log));
  while (next <= last) {
    const page = sliceLog(log, next, last + 1, pageBytes) ?? [];
    assert(page.length > 0, `entry ${next} is still in the log`);
    if (page.some(condition)) return true;
    next += page.length;
  }
  return false;
}

/** The core's view of its durable state, in memory. The caller of the core writes what each `Ready` contains. */
export interface RaftStorage {
  /** Read once, at the start. */
  initialState(): { readonly hardState: HardState; readonly confState: ConfState };
  /** Returns the first index available from `entries`: the one after the compacted part. */
  firstIndex(): number;
  lastIndex(): number;
  /** Known from `firstIndex() - 1` to `lastIndex()`; otherwise undefined. */
  term(index: number): number | undefined;
  /** Returns at least one entry from `low` up to but excluding `high`, within `maxBytes`; undefined if compacted. */
  entries(low: number, high: number, maxBytes: number): readonly Entry[] | undefined;
  /**
   * Returns a snapshot for a member that is behind the log, the newer the better; undefined while there is none. The
   * core asks again later, also when the snapshot is older than the membership (event `snapshot-outdated`).
   */
  snapshot(): Snapshot | undefined;
}

/**
 * The end of the log that is not known to be on disk: `entries` from index `offset` on, and perhaps a snapshot before
 * them. Entries below `offsetInProgress` are being written.
 */
interface Unstable {
  snapshot: Snapshot | undefined;
  /** Modified in place, so callers always get a copy. */
  entries: Entry[];
  offset: number;
  isSnapshotInProgress: boolean;
  offsetInProgress: number;
}

/** Creates the empty end of a log whose next index is `offset`. */
function createUnstable(offset: number): Unstable {
  return {
    snapshot: undefined,
    entries: [],
    offset,
    isSnapshotInProgress: false,
    offsetInProgress: offset,
  };
}

/** Returns the last index; undefined if this part of the log is empty. */
function unstableLastIndex(unstable: Unstable): number | undefined {
  const { entries, offset, snapshot } = unstable;
  return entries.length > 0 ? offset + entries.length - 1 : snapshot?.index;
}

/** Returns the term at an index; undefined if this part of the log does not contain it. */
function unstableTerm(unstable: Unstable, index: number): number | undefined {
  const { entries, offset, snapshot } = unstable;
  if (index >= offset) return entries[index - offset]?.term;
  return snapshot?.index === index ? snapshot.term : undefined;
}

function hasNextUnstableEntries(unstable: Unstable): boolean {
  return unstable.offset + unstable.entries.length > unstable.offsetInProgress;
}

/** Returns the entries whose write has not begun. */
export function nextUnstableEntries(unstable: Unstable): readonly Entry[] {
  return unstable.entries.slice(unstable.offsetInProgress - unstable.offset);
}

/** Returns the snapshot if its write has not begun. */
export function nextUnstableSnapshot(unstable: Unstable): Snapshot | undefined {
  return unstable.isSnapshotInProgress ? undefined : unstable.snapshot;
}

/** Marks everything as being written. */
export function acceptUnstable(unstable: Unstable): void {
  unstable.offsetInProgress = unstable.offset + unstable.entries.length;
  if (unstable.snapshot !== undefined) unstable.isSnapshotInProgress = true;
}

/** Marks the entries up to `id` as on disk. Ignored when another leader has replaced them during the write. */
export function stableTo(unstable: Unstable, id: EntryId): void {
  if (id.index < unstable.offset || unstableTerm(unstable, id.index) !== id.term) return;
  unstable.entries = unstable.entries.slice(id.index + 1 - unstable.offset);
  unstable.offset = id.index + 1;
  unstable.offsetInProgress = Math.max(unstable.offsetInProgress, unstable.offset);
}

/** Marks the snapshot with that index as on disk. */
export function stableSnapshotTo(unstable: Unstable, index: number): void {
  if (unstable.snapshot?.index !== index) return;
  unstable.snapshot = undefined;
  unstable.isSnapshotInProgress = false;
}

/** Replaces everything by a leader's snapshot. */
function restoreUnstable(unstable: Unstable, snapshot: Snapshot): void {
  unstable.offset = snapshot.index + 1;
  unstable.offsetInProgress = unstable.offset;
  unstable.entries = [];
  unstable.snapshot = snapshot;
  unstable.isSnapshotInProgress = false;
}

/** Appends entries, replacing existing ones from their first index on. */
function truncateAndAppend(unstable: Unstable, entries: readonly Entry[]): void {
  const from = entries[0]?.index;
  if (from === undefined) return;
  const end = unstable.offset + unstable.entries.length;
  assert(from <= end, `entry ${from} continues the log at ${end}`);
  if (from <= unstable.offset) {
    unstable.entries = [...entries];
    unstable.offset = from;
    unstable.offsetInProgress = from;
    return;
  }
  unstable.entries.length = from - unstable.offset;
  for (const entry of entries) unstable.entries.push(entry);
  unstable.offsetInProgress = Math.min(unstable.offsetInProgress, from);
}

/** Returns the entries from `low` up to but excluding `high`, which must exist; limits as in `limitEntries`. */
function unstableSlice(unstable: Unstable, low: number, high: number, maxBytes: number): readonly Entry[] {
  const { offset, entries } = unstable;
  assert(low >= offset && high <= offset + entries.length, `entries ${low} to ${high} are not stable yet`);
  return limitEntries(entries, maxBytes, low - offset, high - offset);
}
