import { SkepError } from '../../../lib/errors.ts';

export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The number of writes since the key was created; 1 for the first. */
  readonly version: number;
  readonly lease: string;
}

/** Requires that the key was created or last modified at a revision. Revision 0 means that the key does not exist. */
export interface Condition {
  readonly what: 'created' | 'modified';
  readonly key: string;
  readonly revision: number;
}

export type Operation =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array; readonly lease?: string }
  /** Without `end`, a single key. */
  | { readonly kind: 'delete'; readonly key: string; readonly end?: string }
  | { readonly kind: 'get'; readonly key: string };

/** Runs `steps` if all conditions are true and `otherwise` if not, atomically. */
export interface TransactionRequest {
  readonly conditions: readonly Condition[];
  readonly steps: readonly Operation[];
  readonly otherwise?: readonly Operation[];
}

export interface TransactionAnswer {
  /** True if all conditions were true. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** The results of each operation: at most one key for `get`, none for the others. */
  readonly found: readonly (KeyValue | undefined)[];
}

export interface RangeRequest {
  readonly key: string;
  readonly end: string;
  readonly limit: number;
  /** The revision to read; absent for the current one, confirmed by a majority of etcd's members. */
  readonly revision?: number;
  readonly isKeysOnly?: boolean;
}

export interface RangeAnswer {
  readonly revision: number;
  readonly keys: readonly KeyValue[];
  readonly hasMore: boolean;
}

export interface WatchEvent {
  readonly kind: 'put' | 'delete';
  /** For a deletion, only key and `modRevision` are set. */
  readonly key: KeyValue;
}

/** Why a watch ended: etcd no longer has the requested revision, or an error. */
export type WatchEnd = { readonly kind: 'compacted' } | { readonly kind: 'broken'; readonly error: Error };

export interface Watcher {
  /** `isComplete` is false when more events of the last revision follow. */
  readonly onEvents: (events: readonly WatchEvent[], isComplete: boolean) => void;
  /** Called once, unless the watch was canceled. */
  readonly onEnd: (end: WatchEnd) => void;
}

export function unknownOutcome(timeoutMs: number, cause: unknown): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    `etcd did not confirm the change within ${timeoutMs / 1_000} s: it may or may not have been made`,
    { help: 'check that a majority of its members is up, and whether the change was made', cause },
  );
}

export function tooMany(what: string, count: number): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', `${count} ${what} are already waiting for etcd`, {
    help: 'try again in a moment',
  });
}

export function stopping(): SkepError {
  return new SkepError('UNAVAILABLE', 'this manager is stopping');
}

/** The keys in etcd at one revision, for the audit. The values of log entries are not read. */
export interface Listing {
  readonly lastIndex: number;
  readonly isHeadValid: boolean;
  readonly isLatestValid: boolean;
  /** True when the leader has finished taking over, which ends with a write of `head`. */
  readonly isLeaderSettled: boolean;
  readonly entries: readonly ListedKey[];
  readonly snapshot:
    | { readonly index: number; readonly chunks: number; readonly found: readonly ListedKey[] }
    | undefined;
}

export interface ListedKey {
  /** The index of an entry or the number of a snapshot chunk; undefined for invalid keys. */
  readonly number: number | undefined;
  readonly modRevision: number;
  readonly version: number;
}

/** What this manager has applied to its copy in memory. */
export interface AppliedState {
  /** The index of the last applied entry before the listing was read. etcd must have this entry. */
  readonly index: number;
  /** Returns the revision at which an applied entry was written; undefined when unknown. */
  readonly revisionOf: (index: number) => number | undefined;
}

export interface Difference {
  readonly kind:
    | 'head-damaged'
    | 'etcd-behind-memory'
    | 'entry-missing'
    | 'entry-changed'
    | 'foreign-key'
    | 'snapshot-damaged';
  readonly index?: number;
  /** True when the key of the entry was written more than once, which a manager never does. */
  readonly isOverwritten?: boolean;
}

const MAX_DIFFERENCES = 100;

/** Compares the entries in etcd with those in memory by their revisions, because each entry is written only once. */
export function compare(listing: Listing, memory: AppliedState): readonly Difference[] {
  const differences: Difference[] = [];
  if (!listing.isHeadValid) differences.push({ kind: 'head-damaged' });
  if (listing.lastIndex < memory.index) {
    differences.push({ kind: 'etcd-behind-memory', index: listing.lastIndex });
  }
  // Without a valid `latest`, the start of the log is unknown. A new snapshot repairs that.
  if (!listing.isLatestValid) return [...differences, { kind: 'snapshot-damaged' }];
  if (listing.snapshot !== undefined && !isSnapshotComplete(listing.snapshot)) {
    differences.push({ kind: 'snapshot-damaged', index: listing.snapshot.index });
  }
  compareEntries(listing, memory, differences);
  return differences.slice(0, MAX_DIFFERENCES);
}

function compareEntries(
  { entries, lastIndex, snapshot }: Listing,
  memory: AppliedState,
  differences: Difference[],
): void {
  let next = (snapshot?.index ?? 0) + 1;
  for (const { number: index, modRevision, version } of entries) {
    if (index === undefined || index > lastIndex) {
      differences.push({ kind: 'foreign-key', ...(index === undefined ? {} : { index }) });
      continue;
    }
    // Ignore entries that the snapshot covers: the leader has not deleted them yet.
    if (index < next) continue;
    for (; next < index && differences.length < MAX_DIFFERENCES; next++)
      differences.push({ kind: 'entry-missing', index: next });
    next = index + 1;
    const appliedRevision = memory.revisionOf(index);
    const isOverwritten = version !== 1;
    const isDifferent = appliedRevision !== undefined && appliedRevision !== modRevision;
    if (isOverwritten) differences.push({ kind: 'entry-changed', index, isOverwritten });
    else if (isDifferent) differences.push({ kind: 'entry-changed', index });
  }
  for (; next <= lastIndex && differences.length < MAX_DIFFERENCES; next++)
    differences.push({ kind: 'entry-missing', index: next });
}

function isSnapshotComplete({ chunks, found }: NonNullable<Listing['snapshot']>): boolean {
  return (
    found.length === chunks && found.every(({ number, version }, index) => number === index && version === 1)
  );
}

interface Repair {
  /** The leader writes a snapshot of its state, which replaces the log before it. */
  readonly writesSnapshot: boolean;
  /**
   * The leader gives up its leadership. The next one writes `head` again, and removes entries beyond the end of the
   * log.
   */
  readonly stepsDown: boolean;
  /** This manager loads the state again, because it has applied entries that etcd no longer has. */
  readonly reloads: boolean;
}

/** Chooses the repair. The leader repairs etcd from its memory, which only has acknowledged entries. */
export function repairFor(differences: readonly Difference[], listing: Listing, isLeader: boolean): Repair {
  const kinds = new Set(differences.map(({ kind }) => kind));
  // Nobody acknowledged the new content of an overwritten entry, and a snapshot of the leader will replace the entry.
  // Loading the state before that would apply the wrong content here.
  const isDiverged = differences.some(
    ({ kind, isOverwritten }) =>
      kind === 'etcd-behind-memory' || (kind === 'entry-changed' && isOverwritten !== true),
  );
  return {
    writesSnapshot:
      isLeader && (kinds.has('entry-missing') || kinds.has('entry-changed') || kinds.has('snapshot-damaged')),
    stepsDown:
      isLeader && (kinds.has('head-damaged') || kinds.has('foreign-key') || kinds.has('etcd-behind-memory')),
    reloads: !isLeader && isDiverged && listing.isLeaderSettled,
  };
}
