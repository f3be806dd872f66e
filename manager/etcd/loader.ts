import { createHash } from 'node:crypto';
import { SkepError, tryOr } from '../../lib/errors.ts';
import type { Restoration } from '../store/replica.ts';
import type { KeyValue, RangeRequest } from './core/etcd-request.ts';
import {
  damaged,
  decodeEntry,
  decodeHead,
  decodeReference,
  type KeyLayout,
  type KeyRange,
  type LogEntry,
  type SnapshotReference,
} from './core/records.ts';
import type { EtcdClient } from './etcd-client.ts';
import type { Journal } from './journal.ts';

/** The page size for reading log entries, which have at most 1 MiB each. */
const ENTRIES_PER_PAGE = 64;
/** The page size for chunks of snapshots, which have about 256 KiB each. All chunks of a page are decoded at once. */
const CHUNKS_PER_PAGE = 4;
/** The page size for keys without values. */
export const KEYS_PER_PAGE = 2_000;
const MAX_PAGES = 100_000;

/** The keys `leader`, `head` and `latest` at one revision, and the end of the log. */
export interface Outline {
  readonly revision: number;
  /** The index of the last entry. It may be higher than the index in `head` if another program has changed `head`. */
  readonly lastIndex: number;
  /** The term in `head`; 0 when `head` is invalid. */
  readonly headTerm: number;
  readonly headRevision: number;
  /** False when `head` does not name the last entry, is invalid, or is missing although there is a log. */
  readonly isHeadValid: boolean;
  readonly latest: SnapshotReference | undefined;
  readonly isLatestValid: boolean;
  readonly leader: KeyValue | undefined;
}

/** Reads the main keys. If `head` is invalid, reads the log to find its end. */
export async function readOutline(client: EtcdClient, keys: KeyLayout): Promise<Outline> {
  const { revision, found } = await client.transact({
    conditions: [],
    steps: [keys.leader, keys.head, keys.latest].map((key) => ({ kind: 'get', key })),
  });
  const [leader, headKey, latestKey] = found;
  const latest = tryDecode(latestKey, decodeReference);
  const head = tryDecode(headKey, decodeHead);
  const headIndex = Math.max(head?.index ?? 0, latest?.index ?? 0);
  const lastIndex = await findLastIndex(client, keys, headIndex, revision);
  return {
    revision,
    lastIndex,
    headTerm: head?.term ?? 0,
    headRevision: headKey?.modRevision ?? 0,
    isHeadValid: lastIndex === (head?.index ?? 0) && (headKey === undefined) === (head === undefined),
    latest,
    isLatestValid: (latestKey === undefined) === (latest === undefined),
    leader,
  };
}

function tryDecode<Value>(
  key: KeyValue | undefined,
  decode: (value: Uint8Array) => Value,
): Value | undefined {
  return tryOr(() => (key === undefined ? undefined : decode(key.value)), undefined);
}

/** Returns the index of the last valid entry that follows entry `index` without a gap. */
async function findLastIndex(
  client: EtcdClient,
  keys: KeyLayout,
  index: number,
  revision: number,
): Promise<number> {
  let lastIndex = index;
  const laterEntries = { key: keys.entry(index + 1), end: keys.log.end };
  for await (const { key, value } of rangeOf(client, laterEntries, { revision, limit: ENTRIES_PER_PAGE })) {
    if (keys.indexOf(key) !== lastIndex + 1 || !isValidEntry(value, lastIndex + 1)) return lastIndex;
    lastIndex++;
  }
  return lastIndex;
}

function isValidEntry(value: Uint8Array, index: number): boolean {
  return tryOr(() => decodeEntry(value, index).index === index, false);
}

/**
 * Updates the state in memory to the revision of `outline`. Reads the snapshot if it is newer than the state, or if
 * `isFullReload` is set, and then the entries after it. Changes the state only when all data is valid. Throws DATA_LOSS
 * for missing or damaged data, and FAILED_PRECONDITION when etcd no longer has the revision, or when entries were
 * applied during a full reload.
 */
export async function load(
  client: EtcdClient,
  keys: KeyLayout,
  journal: Journal,
  outline: Outline,
  isFullReload = false,
): Promise<void> {
  const { lastIndex, latest, revision } = outline;
  const indexBefore = journal.index();
  const isFromSnapshot = isFullReload || (latest !== undefined && journal.index() < latest.index);
  const restoration = isFromSnapshot ? journal.restore(latest?.index ?? 0) : undefined;
  if (restoration !== undefined && latest !== undefined) {
    await readSnapshot(client, keys, latest, revision, restoration);
  }
  const first = (isFromSnapshot ? (latest?.index ?? 0) : journal.index()) + 1;
  const entries = await readEntries(client, keys, first, lastIndex, revision);
  // A full reload must not undo entries that were applied while the data was being read.
  if (isFullReload && journal.index() !== indexBefore)
    throw new SkepError('FAILED_PRECONDITION', 'entries were applied while the state was read');
  if (isFullReload || journal.index() < (latest?.index ?? 0)) restoration?.finish();
  for (const { entry, modRevision } of entries) journal.apply(entry, modRevision);
  if (latest !== undefined) journal.noteSnapshot(latest);
}

async function readSnapshot(
  client: EtcdClient,
  keys: KeyLayout,
  reference: SnapshotReference,
  revision: number,
  restoration: Restoration,
): Promise<void> {
  const hash = createHash('sha256');
  let chunks = 0;
  const values = rangeOf(client, keys.chunks(reference.id), { revision, limit: CHUNKS_PER_PAGE });
  for await (const { value } of values) {
    hash.update(value);
    restoration.add(value);
    chunks++;
  }
  if (chunks !== reference.chunks || hash.digest('hex') !== reference.sha256) {
    throw damaged(`the snapshot of log entry ${reference.index} in etcd is incomplete`);
  }
}

interface ReadEntry {
  readonly entry: LogEntry;
  readonly modRevision: number;
}

async function readEntries(
  client: EtcdClient,
  keys: KeyLayout,
  first: number,
  last: number,
  revision: number,
): Promise<readonly ReadEntry[]> {
  const entries: ReadEntry[] = [];
  if (first > last) return entries;
  const range = keys.entries(first, last);
  let next = first;
  const options = { revision, limit: ENTRIES_PER_PAGE };
  for await (const { key, value, modRevision } of rangeOf(client, range, options)) {
    if (keys.indexOf(key) !== next) throw damaged(`log entry ${next} is missing in etcd`);
    entries.push({ entry: decodeEntry(value, next), modRevision });
    next++;
  }
  if (next !== last + 1) throw damaged(`log entry ${next} is missing in etcd, where the log ends at ${last}`);
  return entries;
}

/** Reads all keys of a range at one revision, page by page. */
export async function* rangeOf(
  client: EtcdClient,
  { key, end }: KeyRange,
  options: Pick<RangeRequest, 'limit' | 'isKeysOnly'> & { readonly revision: number },
): AsyncGenerator<KeyValue, void> {
  let from = key;
  for (let page = 0; page < MAX_PAGES; page++) {
    const answer = await client.range({ key: from, end, ...options });
    yield* answer.keys;
    const last = answer.keys.at(-1);
    if (!answer.hasMore || last === undefined) return;
    from = `${last.key}\0`;
  }
}
