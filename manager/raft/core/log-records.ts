import { assert, SkepError } from '../../../lib/errors.ts';
import type { Sealer } from '../seal.ts';
import type { EntryType } from './entry.ts';
import {
  decodeRecordAt,
  encodeRecord,
  type LogRecord,
  MARK_CONF_CHANGE,
  MARK_CONF_CHANGE_V2,
  MARK_GROUP,
  MARK_HARD_STATE,
  MARK_REPLACES,
  MARK_RESTART,
  SEGMENT_HEADER_BYTES,
} from './log-segment.ts';
import type { HardState } from './message.ts';

/** The size limit of a record, unless a single entry is larger. */
const MAX_GROUP_BYTES = 1024 * 1024;

export interface LogEntry {
  readonly index: number;
  readonly term: number;
  readonly payload: Uint8Array;
  readonly type?: Exclude<EntryType, 'EntryNormal'>;
}

/** The log according to the records that were read so far. */
export interface LogContent {
  /** The index before the first entry of `entries`, and its term if known. */
  baseIndex: number;
  baseTerm: number;
  entries: LogEntry[];
  hardState: HardState | undefined;
  /** The index of the snapshot in the last restart record; 0 if there is none. */
  restartIndex: number;
}

export interface SegmentBytes {
  readonly file: string;
  readonly bytes: Buffer;
  readonly sealer: Sealer;
  readonly isLast: boolean;
}

export const HELP_DAMAGED =
  'restore the data folder of this manager from a backup, or remove the manager and join it again';

/** Returns an empty log that continues after `baseIndex`. */
export function emptyContent(baseIndex: number): LogContent {
  return { baseIndex, baseTerm: 0, entries: [], hardState: undefined, restartIndex: 0 };
}

export function lastIndexOf(content: LogContent): number {
  return content.baseIndex + content.entries.length;
}

export function termAt(content: LogContent, index: number): number | undefined {
  if (index === content.baseIndex) return content.baseTerm === 0 ? undefined : content.baseTerm;
  return content.entries[index - content.baseIndex - 1]?.term;
}

export function damagedLog(file: string, offset: number, reason: string, cause?: unknown): SkepError {
  return new SkepError('DATA_LOSS', `the log is damaged in ${file} at offset ${offset}: ${reason}`, {
    help: HELP_DAMAGED,
    cause,
  });
}

/** Reports whether the segment's first record is intact and restarts the log. */
export function isRestartSegment(bytes: Buffer): boolean {
  const first = decodeRecordAt(bytes, SEGMENT_HEADER_BYTES);
  return first.kind === 'record' && ((first.record.marks ?? 0) & MARK_RESTART) !== 0;
}

/** Adds the records of a segment to `content`. Returns the segment's length up to its last complete record. */
export function readRecords(segment: SegmentBytes, content: LogContent): number {
  const { file, bytes, isLast } = segment;
  let offset = SEGMENT_HEADER_BYTES;
  for (;;) {
    const found = decodeRecordAt(bytes, offset);
    if (found.kind === 'end') return offset;
    if (found.kind === 'corrupt') throw damagedLog(file, offset, found.reason);
    if (found.kind === 'torn') {
      if (isLast) return offset;
      throw damagedLog(file, offset, 'a record is truncated, and another segment follows');
    }
    addRecord(segment, offset, found.record, content);
    offset = found.nextOffset;
  }
}

function addRecord(segment: SegmentBytes, offset: number, record: LogRecord, content: LogContent): void {
  const { index, term } = record;
  const marks = record.marks ?? 0;
  if ((marks & MARK_HARD_STATE) !== 0) {
    const payload = openRecord(segment, offset, record);
    if (payload.byteLength !== 8) throw damagedLog(segment.file, offset, 'a hard state has the wrong length');
    content.hardState = { term, vote: Number(Buffer.from(payload).readBigUInt64LE(0)), commit: index };
    return;
  }
  if ((marks & MARK_RESTART) !== 0) {
    openRecord(segment, offset, record);
    content.baseIndex = index;
    content.baseTerm = term;
    content.entries = [];
    content.restartIndex = index;
    return;
  }
  checkOrder(segment, offset, record, content);
  const payload = openRecord(segment, offset, record);
  if ((marks & MARK_GROUP) !== 0) {
    const payloads = splitPayloads(payload);
    if (payloads === undefined) throw damagedLog(segment.file, offset, `group ${index} is malformed`);
    for (const [position, entryPayload] of payloads.entries()) {
      content.entries.push({ index: index + position, term, payload: entryPayload });
    }
    return;
  }
  truncateFrom(content, index);
  const type = typeOfMarks(marks);
  content.entries.push({ index, term, payload, ...(type === undefined ? {} : { type }) });
}

/** Throws unless the entry continues the log or is marked as replacing its end. Also throws if the term decreases. */
function checkOrder(segment: SegmentBytes, offset: number, record: LogRecord, content: LogContent): void {
  const { index, term, marks = 0 } = record;
  const last = lastIndexOf(content);
  const hasExpectedIndex = (marks & MARK_REPLACES) === 0 ? index === last + 1 : index <= last;
  if (hasExpectedIndex && term >= (termAt(content, index - 1) ?? 0)) return;
  throw damagedLog(segment.file, offset, `entry ${index} of term ${term} is out of order`);
}

function truncateFrom(content: LogContent, index: number): void {
  if (index > content.baseIndex) {
    content.entries.length = index - content.baseIndex - 1;
    return;
  }
  // The first replaced entries were in older segments, which have since been removed. A snapshot covers all entries
  // before this one.
  content.baseIndex = index - 1;
  content.baseTerm = 0;
  content.entries = [];
}

function openRecord({ sealer, file }: SegmentBytes, offset: number, record: LogRecord): Uint8Array {
  try {
    return sealer.open(record.payload, recordContext(record.index, record.term, record.marks ?? 0));
  } catch (cause) {
    throw damagedLog(file, offset, `entry ${record.index} cannot be decrypted`, cause);
  }
}

/** Encodes one write: the hard state, if any, then the entries, which follow `lastIndex` or replace the end. */
export function encodeBatch(
  sealer: Sealer,
  lastIndex: number,
  entries: readonly LogEntry[],
  hardState?: HardState,
): Uint8Array {
  const records: Uint8Array[] = [];
  if (hardState !== undefined) {
    // An interrupted write can leave the hard state on disk without the entries, so its commit must not cover them.
    const commit = Math.min(hardState.commit, (entries[0]?.index ?? Number.POSITIVE_INFINITY) - 1);
    records.push(hardStateRecord(sealer, { ...hardState, commit }));
  }
  let last = lastIndex;
  for (let position = 0; position < entries.length;) {
    const count = countGroup(entries, position, last);
    const startsBatch = records.length === 0;
    records.push(encodeEntries(sealer, last, entries.slice(position, position + count), startsBatch));
    position += count;
    last = entries[position - 1]?.index ?? last;
  }
  return Buffer.concat(records);
}

/**
 * Returns how many entries from `position` on are written as one record: consecutive ordinary entries of one term.
 * Grouping saves time, because encrypting a record of a hundred entries takes hardly longer than encrypting one entry.
 */
function countGroup(entries: readonly LogEntry[], position: number, lastIndex: number): number {
  const term = entries[position]?.term;
  let bytes = 0;
  let count = 0;
  for (;;) {
    const entry = entries[position + count];
    if (entry === undefined || entry.term !== term || entry.type !== undefined) break;
    if (entry.index !== lastIndex + 1 + count) break;
    bytes += entry.payload.byteLength;
    if (count > 0 && bytes > MAX_GROUP_BYTES) break;
    count++;
  }
  return Math.max(count, 1);
}

/** Encodes the record of one entry of any type, or of a group. */
function encodeEntries(
  sealer: Sealer,
  lastIndex: number,
  entries: readonly LogEntry[],
  startsBatch: boolean,
): Uint8Array {
  const [first] = entries;
  assert(first !== undefined, 'a record has at least one entry');
  const { index, term, type } = first;
  assert(index <= lastIndex + 1, `entry ${index} does not continue the log at ${lastIndex + 1}`);
  const isGroup = entries.length > 1;
  const marks = (index <= lastIndex ? MARK_REPLACES : 0) | marksOfType(type) | (isGroup ? MARK_GROUP : 0);
  const payload = isGroup ? joinPayloads(entries.map((entry) => entry.payload)) : first.payload;
  const sealed = sealer.seal(payload, recordContext(index, term, marks));
  return encodeRecord({ index, term, payload: sealed, startsBatch, marks });
}

/** Encodes the first record of a segment that restarts the log after a snapshot. */
export function restartRecord(sealer: Sealer, index: number, term: number): Uint8Array {
  const payload = sealer.seal(new Uint8Array(0), recordContext(index, term, MARK_RESTART));
  return encodeRecord({ index, term, payload, startsBatch: true, marks: MARK_RESTART });
}

function hardStateRecord(sealer: Sealer, { term, vote, commit }: HardState): Uint8Array {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(vote));
  const payload = sealer.seal(bytes, recordContext(commit, term, MARK_HARD_STATE));
  return encodeRecord({ index: commit, term, payload, startsBatch: true, marks: MARK_HARD_STATE });
}

function marksOfType(type: LogEntry['type']): number {
  if (type === undefined) return 0;
  return type === 'EntryConfChange' ? MARK_CONF_CHANGE : MARK_CONF_CHANGE_V2;
}

function typeOfMarks(marks: number): LogEntry['type'] {
  if ((marks & MARK_CONF_CHANGE) !== 0) return 'EntryConfChange';
  return (marks & MARK_CONF_CHANGE_V2) !== 0 ? 'EntryConfChangeV2' : undefined;
}

/** Returns the data authenticated with the payload. Marks are omitted when 0, because older logs had none. */
function recordContext(index: number, term: number, marks: number): Uint8Array {
  const context = Buffer.alloc(marks === 0 ? 16 : 17);
  context.writeBigUInt64LE(BigInt(index), 0);
  context.writeBigUInt64LE(BigInt(term), 8);
  if (marks !== 0) context.writeUInt8(marks, 16);
  return context;
}

/** The size of the length (u32, little-endian) before each entry of a group. */
const LENGTH_BYTES = 4;

export function joinPayloads(payloads: readonly Uint8Array[]): Uint8Array {
  let byteLength = 0;
  for (const payload of payloads) byteLength += LENGTH_BYTES + payload.byteLength;
  const joined = Buffer.allocUnsafe(byteLength);
  let offset = 0;
  for (const payload of payloads) {
    joined.writeUInt32LE(payload.byteLength, offset);
    joined.set(payload, offset + LENGTH_BYTES);
    offset += LENGTH_BYTES + payload.byteLength;
  }
  return joined;
}

/** Splits the output of `joinPayloads` without copying; undefined when it is malformed. */
export function splitPayloads(joined: Uint8Array): readonly Uint8Array[] | undefined {
  const bytes = Buffer.from(joined.buffer, joined.byteOffset, joined.byteLength);
  const payloads: Uint8Array[] = [];
  let offset = 0;
  while (offset < bytes.byteLength) {
    if (offset + LENGTH_BYTES > bytes.byteLength) return undefined;
    const start = offset + LENGTH_BYTES;
    offset = start + bytes.readUInt32LE(offset);
    if (offset > bytes.byteLength) return undefined;
    payloads.push(bytes.subarray(start, offset));
  }
  return payloads;
}
