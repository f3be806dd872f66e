import { crc32 } from 'node:zlib';
import { assert } from '../../../lib/errors.ts';
import { isIntactHeader } from '../intact-header.ts';
import { KEY_CHECK_BYTES, SALT_BYTES } from '../seal.ts';

/*
 * A segment is a header followed by records, all integers little-endian:
 *
 *   header   magic "SKEPLOG1" | salt 32 | key check 16 | first index u64 | CRC32 of the above
 *   record   magic "SR" | flags u8 | payload length u32 | index u64 | term u64 | CRC32 of the payload |
 *            CRC32 of the above | payload (sealed)
 *
 * The record header has its own checksum, so that a damaged length is not mistaken for a truncated record. Flag 1
 * marks the first record of a batch. A batch is written only after the previous one is durable, so a damaged record
 * followed by a later batch cannot be an interrupted write. The other flags are the marks below; a record without any
 * is an ordinary entry that continues the log. Sealed means encrypted and authenticated. The payload of a group
 * is a sequence of entries, each preceded by its length as u32.
 */

const SEGMENT_MAGIC = Buffer.from('SKEPLOG1', 'latin1');
const RECORD_MAGIC = Buffer.from('SR', 'latin1');
const FLAG_BATCH_START = 1;
/** An entry that replaces the end of the log from its index on. */
export const MARK_REPLACES = 2;
/** A configuration change: a single one, or one of several (`EntryConfChangeV2`). */
export const MARK_CONF_CHANGE = 4;
export const MARK_CONF_CHANGE_V2 = 8;
/** A hard state instead of an entry: `index` is the commit index, the payload the vote as u64. */
export const MARK_HARD_STATE = 16;
/** Not an entry: the log restarts after the snapshot with this index and term. */
export const MARK_RESTART = 32;
/** Consecutive ordinary entries of one term, sealed together; they continue the log from `index`. */
export const MARK_GROUP = 64;
const KNOWN_FLAGS =
  FLAG_BATCH_START |
  MARK_REPLACES |
  MARK_CONF_CHANGE |
  MARK_CONF_CHANGE_V2 |
  MARK_HARD_STATE |
  MARK_RESTART |
  MARK_GROUP;

const SALT_OFFSET = SEGMENT_MAGIC.byteLength;
const KEY_CHECK_OFFSET = SALT_OFFSET + SALT_BYTES;
const FIRST_INDEX_OFFSET = KEY_CHECK_OFFSET + KEY_CHECK_BYTES;
const SEGMENT_CRC_OFFSET = FIRST_INDEX_OFFSET + 8;
export const SEGMENT_HEADER_BYTES = SEGMENT_CRC_OFFSET + 4;

const FLAGS_OFFSET = RECORD_MAGIC.byteLength;
const LENGTH_OFFSET = FLAGS_OFFSET + 1;
const INDEX_OFFSET = LENGTH_OFFSET + 4;
const TERM_OFFSET = INDEX_OFFSET + 8;
const PAYLOAD_CRC_OFFSET = TERM_OFFSET + 8;
const HEADER_CRC_OFFSET = PAYLOAD_CRC_OFFSET + 4;
export const RECORD_HEADER_BYTES = HEADER_CRC_OFFSET + 4;

/** The unit of a disk write. After a power failure, whole sectors of the last write may be missing, as zeros. */
const SECTOR_BYTES = 512;
/**
 * The shortest run of zeros that counts as a missing sector. Shorter runs also occur in intact records, in the high
 * bytes of index and term.
 */
const ZERO_RUN_BYTES = 16;
/** The shorter limit at the end of a file. In ciphertext, four zeros occur only once in 2^32 records. */
const ZERO_RUN_BYTES_AT_END = 4;

export interface SegmentHeader {
  readonly salt: Uint8Array;
  readonly keyCheck: Uint8Array;
  readonly firstIndex: number;
}

export interface LogRecord {
  readonly index: number;
  readonly term: number;
  /** Sealed, as in the file. */
  readonly payload: Uint8Array;
  readonly startsBatch: boolean;
  /** The sum of its MARK_ values; absent for none. */
  readonly marks?: number;
}

/** A record, or the reason why there is none. */
export type RecordAt =
  | { readonly kind: 'record'; readonly record: LogRecord; readonly nextOffset: number }
  | { readonly kind: 'end' }
  /** The last write was interrupted. Nobody relies on the data from here on, because it was never acknowledged. */
  | { readonly kind: 'torn' }
  | { readonly kind: 'corrupt'; readonly reason: string };

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES);
  SEGMENT_MAGIC.copy(bytes, 0);
  bytes.set(header.salt, SALT_OFFSET);
  bytes.set(header.keyCheck, KEY_CHECK_OFFSET);
  bytes.writeBigUInt64LE(BigInt(header.firstIndex), FIRST_INDEX_OFFSET);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, SEGMENT_CRC_OFFSET)), SEGMENT_CRC_OFFSET);
  return bytes;
}

/** Returns undefined for a damaged header. Segments are created atomically, so a crash cannot cause that. */
export function decodeSegmentHeader(segment: Buffer): SegmentHeader | undefined {
  if (!isIntactHeader(segment, SEGMENT_MAGIC, SEGMENT_CRC_OFFSET)) return undefined;
  return {
    salt: segment.subarray(SALT_OFFSET, KEY_CHECK_OFFSET),
    keyCheck: segment.subarray(KEY_CHECK_OFFSET, FIRST_INDEX_OFFSET),
    firstIndex: Number(segment.readBigUInt64LE(FIRST_INDEX_OFFSET)),
  };
}

/** Encodes a record. Its term must be at least 1, and so must its index if the record contains entries. */
export function encodeRecord(record: LogRecord): Uint8Array {
  const marks = record.marks ?? 0;
  const firstIndex = (marks & (MARK_HARD_STATE | MARK_RESTART)) === 0 ? 1 : 0;
  assert(record.index >= firstIndex && record.term >= 1, 'log indexes and terms start at 1');
  const bytes = Buffer.allocUnsafe(RECORD_HEADER_BYTES + record.payload.byteLength);
  RECORD_MAGIC.copy(bytes, 0);
  bytes.writeUInt8(marks | (record.startsBatch ? FLAG_BATCH_START : 0), FLAGS_OFFSET);
  bytes.writeUInt32LE(record.payload.byteLength, LENGTH_OFFSET);
  bytes.writeBigUInt64LE(BigInt(record.index), INDEX_OFFSET);
  bytes.writeBigUInt64LE(BigInt(record.term), TERM_OFFSET);
  bytes.writeUInt32LE(crc32(record.payload), PAYLOAD_CRC_OFFSET);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, HEADER_CRC_OFFSET)), HEADER_CRC_OFFSET);
  bytes.set(record.payload, RECORD_HEADER_BYTES);
  return bytes;
}

/** Decodes the record at `offset`. Its payload is a view of `segment`, not a copy. */
export function decodeRecordAt(segment: Buffer, offset: number): RecordAt {
  if (offset === segment.byteLength) return { kind: 'end' };
  // A file ends inside a record header only after an interrupted write.
  if (offset + RECORD_HEADER_BYTES > segment.byteLength) return { kind: 'torn' };
  if (!hasValidHeader(segment, offset)) return tornOrCorrupt(segment, offset, 'its header is damaged');
  const payloadStart = offset + RECORD_HEADER_BYTES;
  const nextOffset = payloadStart + segment.readUInt32LE(offset + LENGTH_OFFSET);
  if (nextOffset > segment.byteLength) return { kind: 'torn' };
  const payload = segment.subarray(payloadStart, nextOffset);
  if (crc32(payload) !== segment.readUInt32LE(offset + PAYLOAD_CRC_OFFSET)) {
    return tornOrCorrupt(segment, offset, 'its payload is damaged');
  }
  const flags = segment.readUInt8(offset + FLAGS_OFFSET);
  const marks = flags & ~FLAG_BATCH_START;
  const record: LogRecord = {
    index: Number(segment.readBigUInt64LE(offset + INDEX_OFFSET)),
    term: Number(segment.readBigUInt64LE(offset + TERM_OFFSET)),
    payload,
    startsBatch: (flags & FLAG_BATCH_START) !== 0,
    ...(marks === 0 ? {} : { marks }),
  };
  return { kind: 'record', record, nextOffset };
}

function hasValidHeader(segment: Buffer, offset: number): boolean {
  if (offset + RECORD_HEADER_BYTES > segment.byteLength) return false;
  const header = segment.subarray(offset, offset + RECORD_HEADER_BYTES);
  return (
    isIntactHeader(header, RECORD_MAGIC, HEADER_CRC_OFFSET) &&
    (header.readUInt8(FLAGS_OFFSET) & ~KNOWN_FLAGS) === 0
  );
}

function tornOrCorrupt(segment: Buffer, offset: number, reason: string): RecordAt {
  // Sectors of one write may reach the disk in any order, so a later sector can exist without an earlier one. If no
  // sector is missing, the damage was not caused by an interrupted write.
  if (!hasMissingSector(segment, offset)) return { kind: 'corrupt', reason };
  if (hasLaterBatch(segment, offset)) return { kind: 'corrupt', reason: `${reason}, and more data follows` };
  return { kind: 'torn' };
}

function hasMissingSector(segment: Buffer, offset: number): boolean {
  let start = offset;
  while (start < segment.byteLength) {
    const end = Math.min(segment.byteLength, (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES);
    // A record begins with a nonzero byte, so at its start a single zero is enough.
    const endMinimum = end === segment.byteLength ? ZERO_RUN_BYTES_AT_END : ZERO_RUN_BYTES;
    const minimum = start === offset ? 1 : endMinimum;
    if (end - start >= minimum && segment.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
}

function hasLaterBatch(segment: Buffer, offset: number): boolean {
  let recordOffset = segment.indexOf(RECORD_MAGIC, offset + 1);
  while (recordOffset >= 0) {
    if (
      hasValidHeader(segment, recordOffset) &&
      (segment.readUInt8(recordOffset + FLAGS_OFFSET) & FLAG_BATCH_START) !== 0
    )
      return true;
    recordOffset = segment.indexOf(RECORD_MAGIC, recordOffset + 1);
  }
  return false;
}
