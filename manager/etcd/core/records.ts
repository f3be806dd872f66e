import { crc32 } from 'node:zlib';
import { invalidArgument, SkepError, tryOr } from '../../../lib/errors.ts';
import type { KeyValue, Operation, TransactionRequest } from './etcd-request.ts';

/*
 * The format of a log entry in etcd, whose payload is an encoded transaction, integers big-endian:
 *
 *   magic "SKE1" | term u64 | index u64 | CRC32 of term, index and payload | payload
 *
 * The term identifies the leader that wrote the entry. The checksum detects changes by others. The values of the keys
 * `head` and `latest`, which are described below, are JSON, so that users can read them with etcdctl.
 */

const MAGIC = Buffer.from('SKE1', 'latin1');
const TERM_OFFSET = MAGIC.byteLength;
const INDEX_OFFSET = TERM_OFFSET + 8;
const CRC_OFFSET = INDEX_OFFSET + 8;
/** An encoded entry is larger than its payload by this size. */
const ENTRY_HEADER_BYTES = CRC_OFFSET + 4;

export interface LogEntry {
  readonly index: number;
  /** The term of the leader: the revision of etcd at which the leader created the key `leader`. */
  readonly term: number;
  readonly payload: Uint8Array;
}

/** The end of the log: index and term of the last entry. */
export interface Head {
  readonly index: number;
  readonly term: number;
}

/** Describes the newest complete snapshot, from which a manager starts. */
export interface SnapshotReference {
  /** Index of the last entry in the snapshot. */
  readonly index: number;
  readonly id: string;
  readonly chunks: number;
  readonly bytes: number;
  /** The hash of the whole snapshot, in hexadecimal digits. */
  readonly sha256: string;
}

export function encodeEntry({ index, term, payload }: LogEntry): Uint8Array {
  const bytes = Buffer.allocUnsafe(ENTRY_HEADER_BYTES + payload.byteLength);
  MAGIC.copy(bytes);
  bytes.writeBigUInt64BE(BigInt(term), TERM_OFFSET);
  bytes.writeBigUInt64BE(BigInt(index), INDEX_OFFSET);
  bytes.set(payload, ENTRY_HEADER_BYTES);
  bytes.writeUInt32BE(checksum(bytes), CRC_OFFSET);
  return bytes;
}

/** Throws DATA_LOSS unless the entry was written for `index`. */
export function decodeEntry(value: Uint8Array, index: number): LogEntry {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const hasHeader = bytes.byteLength >= ENTRY_HEADER_BYTES && bytes.subarray(0, TERM_OFFSET).equals(MAGIC);
  if (!hasHeader || bytes.readUInt32BE(CRC_OFFSET) !== checksum(bytes)) {
    throw damaged(`log entry ${index} in etcd is invalid`);
  }
  const storedIndex = Number(bytes.readBigUInt64BE(INDEX_OFFSET));
  if (storedIndex !== index)
    throw damaged(`the key of log entry ${index} in etcd contains log entry ${storedIndex}`);
  return {
    index,
    term: Number(bytes.readBigUInt64BE(TERM_OFFSET)),
    payload: bytes.subarray(ENTRY_HEADER_BYTES),
  };
}

function checksum(bytes: Buffer): number {
  return crc32(bytes.subarray(ENTRY_HEADER_BYTES), crc32(bytes.subarray(TERM_OFFSET, CRC_OFFSET)));
}

export function encodeHead(head: Head): Uint8Array {
  return Buffer.from(JSON.stringify(head));
}

/** Throws DATA_LOSS when invalid. */
export function decodeHead(value: Uint8Array): Head {
  const { index, term } = parseObject(value, 'the head of the log');
  if (!isCount(index) || !isCount(term)) throw damaged('the head of the log in etcd is invalid');
  return { index, term };
}

export function encodeReference(reference: SnapshotReference): Uint8Array {
  return Buffer.from(JSON.stringify(reference));
}

/** Throws DATA_LOSS when invalid. */
export function decodeReference(value: Uint8Array): SnapshotReference {
  const { index, id, chunks, bytes, sha256 } = parseObject(value, 'the snapshot reference');
  const isValid =
    isCount(index) &&
    isCount(chunks) &&
    isCount(bytes) &&
    typeof id === 'string' &&
    typeof sha256 === 'string';
  if (!isValid) throw damaged('the snapshot reference in etcd is invalid');
  return { index, id, chunks, bytes, sha256 };
}

function parseObject(value: Uint8Array, what: string): Readonly<Record<string, unknown>> {
  const parsed: unknown = tryOr(() => JSON.parse(Buffer.from(value).toString()), null);
  if (typeof parsed === 'object' && parsed !== null) return parsed as Readonly<Record<string, unknown>>;
  throw damaged(`${what} in etcd is invalid`);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export function damaged(message: string): SkepError {
  return new SkepError('DATA_LOSS', message, {
    help: 'check who else writes below the prefix of this cluster; a running manager still has the whole state',
  });
}

/*
 * The keys below the prefix of a cluster:
 *
 *   head               the end of the log: index and term of the last entry
 *   latest             which snapshot is the newest complete one
 *   leader             the node ID of the leader; etcd removes the key when the lease of the leader ends
 *   log/INDEX          an entry, with the same payload as in the Raft log
 *   snapshot/ID/CHUNK  a chunk of a snapshot
 *
 * A single watch covers all keys from `head` to `log/`, so everything except the snapshots.
 */

export const DEFAULT_PREFIX = '/skep/v1';
/** The number of digits of the largest safe integer. */
const DIGITS = 16;

export interface KeyRange {
  readonly key: string;
  /** The first key after the range. */
  readonly end: string;
}

export interface KeyLayout {
  readonly head: string;
  readonly latest: string;
  readonly leader: string;
  /** Everything except the snapshots. */
  readonly watched: KeyRange;
  readonly log: KeyRange;
  readonly snapshots: KeyRange;
  entry(index: number): string;
  /** Returns the index in the key of an entry; undefined for other keys. */
  indexOf(key: string): number | undefined;
  /** Returns the range from `first` to `last`, inclusive. */
  entries(first: number, last: number): KeyRange;
  chunk(snapshotId: string, chunk: number): string;
  chunks(snapshotId: string): KeyRange;
  snapshotsBefore(snapshotId: string): KeyRange;
}

/** Throws INVALID_ARGUMENT unless `prefix` is a path like `/skep/v1`. */
export function createKeyLayout(prefix: string): KeyLayout {
  if (!/^(?:\/[A-Za-z0-9._-]+)+$/.test(prefix)) {
    throw invalidArgument(`the key prefix "${prefix}" must be a path like ${DEFAULT_PREFIX}`);
  }
  const logPrefix = `${prefix}/log/`;
  const snapshotPrefix = `${prefix}/snapshot/`;
  const entry = (index: number): string => logPrefix + numberInKey(index);
  const log = { key: logPrefix, end: `${prefix}/log0` };
  return {
    head: `${prefix}/head`,
    latest: `${prefix}/latest`,
    leader: `${prefix}/leader`,
    watched: { key: `${prefix}/head`, end: log.end },
    log,
    snapshots: { key: snapshotPrefix, end: `${prefix}/snapshot0` },
    entry,
    indexOf: (key) => {
      const digits = key.startsWith(logPrefix) ? key.slice(logPrefix.length) : '';
      return /^\d{16}$/.test(digits) ? Number(digits) : undefined;
    },
    entries: (first, last) => ({ key: entry(first), end: entry(last + 1) }),
    chunk: (snapshotId, chunk) => `${snapshotPrefix}${snapshotId}/${numberInKey(chunk)}`,
    chunks: (snapshotId) => ({
      key: `${snapshotPrefix}${snapshotId}/`,
      end: `${snapshotPrefix}${snapshotId}0`,
    }),
    snapshotsBefore: (snapshotId) => ({ key: snapshotPrefix, end: `${snapshotPrefix}${snapshotId}/` }),
  };
}

/** Formats a number so that keys sort numerically. */
export function numberInKey(value: number): string {
  return String(value).padStart(DIGITS, '0');
}

const SCHEME = 'etcd://';
/** An etcd cluster has three to seven members. */
const MAX_ENDPOINTS = 16;
const HOST = /^(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:.]+\])$/;
const EXAMPLE =
  'use etcd://HOST:PORT, with commas between several members: etcd://10.0.0.1:2379,10.0.0.2:2379';

/** Returns the endpoints (`host:port`) of `etcd://HOST:PORT[,HOST:PORT…]`, in order. Throws INVALID_ARGUMENT. */
export function parseStoreAddress(address: string): readonly string[] {
  if (!address.startsWith(SCHEME)) {
    throw invalid(`the store address "${address}" must begin with ${SCHEME}`);
  }
  const endpoints = address.slice(SCHEME.length).split(',');
  if (endpoints.length > MAX_ENDPOINTS) {
    throw invalid(`the store address has ${endpoints.length} endpoints, more than ${MAX_ENDPOINTS}`);
  }
  for (const [index, endpoint] of endpoints.entries()) {
    checkEndpoint(endpoint, address);
    if (endpoints.indexOf(endpoint) !== index) {
      throw invalid(`the store address contains ${endpoint} twice`);
    }
  }
  return endpoints;
}

function checkEndpoint(endpoint: string, address: string): void {
  if (endpoint === '') throw invalid(`the store address "${address}" has an empty endpoint`);
  if (endpoint.includes('@')) {
    throw invalidArgument('the store address contains a user name, which other users could read', {
      help: 'start skepd with --etcd-user and --etcd-password-file',
    });
  }
  if (endpoint.includes('/')) throw invalid(`the store address has a path in "${endpoint}"`);
  const colon = endpoint.lastIndexOf(':');
  const isBareIpv6 = !endpoint.startsWith('[') && endpoint.indexOf(':') !== colon;
  if (isBareIpv6) throw invalid(`the IPv6 address in "${endpoint}" needs brackets`);
  const host = colon < 0 ? endpoint : endpoint.slice(0, colon);
  const port = colon < 0 ? '' : endpoint.slice(colon + 1);
  if (!HOST.test(host)) throw invalid(`"${host}" in the store address is not a host name or IP address`);
  if (!/^\d{1,5}$/.test(port) || Number(port) < 1 || Number(port) > 65_535) {
    throw invalid(`"${endpoint}" in the store address has no port between 1 and 65535`);
  }
}

function invalid(message: string): SkepError {
  return invalidArgument(message, { help: EXAMPLE });
}

/** Well below etcd's default limit of 128 operations per transaction. A batch also needs one to write `head`. */
export const MAX_BATCH_ENTRIES = 64;
/** By default etcd accepts requests up to 1.5 MiB; a single entry has at most 1 MiB plus its header. */
export const MAX_BATCH_BYTES = 1024 * 1024;

/** Entries written in one etcd transaction. */
export interface EntryBatch {
  /** Index of the first entry. */
  readonly first: number;
  readonly payloads: readonly Uint8Array[];
  readonly term: number;
  /** The revision of the head as last written by the leader. */
  readonly headRevision: number;
}

/** Returns how many waiting entries fit in the next transaction, at least one. */
export function batchSize(waiting: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const [count, payload] of waiting.entries()) {
    bytes += payload.byteLength + ENTRY_HEADER_BYTES;
    if (count > 0 && (count >= MAX_BATCH_ENTRIES || bytes > MAX_BATCH_BYTES)) return count;
  }
  return waiting.length;
}

/** Returns the reads that show whether a batch was written. `batchOutcome` expects the results in this order. */
function evidenceKeys(keys: KeyLayout, batch: EntryBatch): Operation[] {
  return [keys.leader, keys.head, keys.entry(batch.first), keys.latest].map((key) => ({ kind: 'get', key }));
}

/**
 * Returns the transaction that writes a batch. It has two conditions: this manager still holds the key `leader`, and
 * `head` is still at `headRevision`, so that a repeated request does not write the batch twice. If a condition fails,
 * the answer contains what `batchOutcome` needs.
 */
export function batchRequest(keys: KeyLayout, batch: EntryBatch): TransactionRequest {
  const { first, payloads, term, headRevision } = batch;
  const last = first + payloads.length - 1;
  return {
    conditions: [
      { what: 'created', key: keys.leader, revision: term },
      { what: 'modified', key: keys.head, revision: headRevision },
    ],
    steps: [
      ...payloads.map(
        (payload, index): Operation => ({
          kind: 'put',
          key: keys.entry(first + index),
          value: encodeEntry({ index: first + index, term, payload }),
        }),
      ),
      { kind: 'put', key: keys.head, value: encodeHead({ index: last, term }) },
    ],
    otherwise: evidenceKeys(keys, batch),
  };
}

/** Returns the transaction that only asks whether a batch was written. */
export function evidenceRequest(keys: KeyLayout, batch: EntryBatch): TransactionRequest {
  return { conditions: [], steps: evidenceKeys(keys, batch) };
}

export type BatchOutcome =
  | { readonly kind: 'written'; readonly revision: number }
  /** The batch was not written and never will be: there is a new leader, or `head` has changed. */
  | { readonly kind: 'not-written'; readonly because: 'deposed' | 'head-moved' }
  /** The batch is not written yet, but a request that is still on its way may write it. */
  | { readonly kind: 'open' }
  /** The outcome cannot be determined, because a snapshot has replaced the entries at this index. */
  | { readonly kind: 'unknowable' };

/**
 * Determines whether a batch was written. If the entry at its first index has the term of this leader, it belongs to
 * the batch, because a leader uses each index once. Otherwise, the batch can still be written as long as the conditions
 * of its transaction are true.
 */
export function batchOutcome(found: readonly (KeyValue | undefined)[], batch: EntryBatch): BatchOutcome {
  const [leader, head, entry, latest] = found;
  if (entry !== undefined && isOfBatchTerm(entry, batch))
    return { kind: 'written', revision: entry.modRevision };
  if (latest !== undefined && coversBatch(latest, batch)) return { kind: 'unknowable' };
  if (leader?.createRevision !== batch.term) return { kind: 'not-written', because: 'deposed' };
  if ((head?.modRevision ?? 0) !== batch.headRevision) return { kind: 'not-written', because: 'head-moved' };
  return { kind: 'open' };
}

function isOfBatchTerm(entry: KeyValue, { first, term }: EntryBatch): boolean {
  return tryOr(() => decodeEntry(entry.value, first).term === term, false);
}

function coversBatch(latest: KeyValue, { first }: EntryBatch): boolean {
  return tryOr(() => decodeReference(latest.value).index >= first, true);
}
