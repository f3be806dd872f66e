import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { failedPrecondition, SkepError, tryOr } from '../../../lib/errors.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';

/*
 * The format of a backup, all integers u32 little-endian:
 *
 *   start    magic "SKEPBACK" | format version | length of the description | CRC32 of the other fields of the
 *            start | description as JSON
 *   part     length, not 0 | CRC32 of the part | part
 *   end      0 | number of parts | SHA-256 of everything before it, 32 bytes
 *
 * The format version is that of the newest kind of object in the backup (proto/log-format.ts), so that earlier versions
 * of Skep can read it if possible. The layout of `start` is the same in every version. The description is a
 * BackupHeader. A part is a transaction that stores some objects, as in a snapshot. The cluster's private key, join
 * tokens and unlock key are not encrypted.
 */
const MAGIC = 'SKEPBACK';
/** The format that every version of Skep can read. It only has the original kinds of objects. */
export const FIRST_VERSION = 1;

export const VERSION_OFFSET = MAGIC.length;
const LENGTH_OFFSET = VERSION_OFFSET + 4;
export const CRC_OFFSET = LENGTH_OFFSET + 4;
export const START_BYTES = CRC_OFFSET + 4;
const PART_HEAD_BYTES = 8;
const HASH_BYTES = 32;

/** The description has about a hundred bytes. */
const MAX_DESCRIPTION_BYTES = 64 * 1024;
/** The size limit of a part, which must fit in memory when a backup is read. */
const MAX_PART_BYTES = 64 * 1024 * 1024;
/** Larger than any state that fits in a manager's memory. */
const MAX_BACKUP_BYTES = 2 * 1024 * 1024 * 1024;

export interface BackupHeader {
  readonly clusterId: string;
  readonly createdAtMs: number;
  /** Index of the last entry in the backup; no object has a higher version. */
  readonly index: number;
  readonly objects: number;
}

function decodeHeader(text: string): BackupHeader | undefined {
  const parsed: unknown = tryOr(() => JSON.parse(text), null);
  const { clusterId, createdAtMs, index, objects } = (parsed ?? {}) as Partial<BackupHeader>;
  if (typeof clusterId !== 'string' || clusterId === '') return undefined;
  if (!isCount(createdAtMs) || !isCount(index) || !isCount(objects)) return undefined;
  return { clusterId, createdAtMs, index, objects };
}

function isCount(value: number | undefined): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}

export function damagedBackup(problem: string): SkepError {
  return new SkepError('DATA_LOSS', `the backup is ${problem}`, {
    help: 'use another copy of the file or an earlier backup',
  });
}

function notABackup(): SkepError {
  return new SkepError('DATA_LOSS', 'this is not a backup of a cluster', {
    help: 'use a file written by skep swarm snapshot save',
  });
}

function newerBackup(version: number): SkepError {
  return failedPrecondition(
    `the backup was written by a newer version of Skep: it has format ${version}, this version supports ${LOG_FORMAT}`,
    { help: 'restore it with the version that wrote it, or a later one' },
  );
}

/** A queue that accepts and returns bytes in pieces of different sizes. */
function createByteQueue() {
  let pieces: Uint8Array[] = [];
  let byteLength = 0;
  return {
    byteLength: () => byteLength,
    push: (bytes: Uint8Array) => {
      if (bytes.byteLength > 0) pieces.push(bytes);
      byteLength += bytes.byteLength;
    },
    /** Returns the first `count` bytes, which must be available; only copies if they are in several pieces. */
    take: (count: number): Buffer => {
      let end = 0;
      let usedPieces = 0;
      while (end < count) end += pieces[usedPieces++]?.byteLength ?? Number.POSITIVE_INFINITY;
      const joined = asBuffer(usedPieces === 1 ? pieces[0] : Buffer.concat(pieces.slice(0, usedPieces)));
      pieces = pieces.slice(usedPieces);
      if (joined.byteLength > count) pieces.unshift(joined.subarray(count));
      byteLength -= count;
      return joined.subarray(0, count);
    },
  };
}

function asBuffer(bytes: Uint8Array = new Uint8Array(0)): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** The size limit of a piece, below that of a message between managers and the command line. */
const MAX_PIECE_BYTES = 1024 * 1024;

/**
 * Encodes a backup in the format `version`, piece by piece while it is read. Throws RESOURCE_EXHAUSTED if it exceeds a
 * limit.
 */
export function* encodeBackup(
  header: BackupHeader,
  parts: Iterable<Uint8Array>,
  version = FIRST_VERSION,
): Generator<Uint8Array, void> {
  const hash = createHash('sha256');
  let byteLength = 0;
  function* emit(bytes: Uint8Array): Generator<Uint8Array, void> {
    hash.update(bytes);
    byteLength += bytes.byteLength;
    checkLimit('backup', byteLength, MAX_BACKUP_BYTES);
    for (let at = 0; at < bytes.byteLength; at += MAX_PIECE_BYTES) {
      yield bytes.subarray(at, at + MAX_PIECE_BYTES);
    }
  }

  yield* emit(encodeStart(header, version));
  let count = 0;
  for (const part of parts) {
    // A length of 0 marks the end, so omit empty parts.
    if (part.byteLength === 0) continue;
    checkLimit('part of a backup', part.byteLength, MAX_PART_BYTES);
    yield* emit(encodeNumbers(part.byteLength, crc32(part)));
    yield* emit(part);
    count++;
  }
  yield* emit(encodeNumbers(0, count));
  yield hash.digest();
}

function encodeStart(header: BackupHeader, version: number): Uint8Array {
  const text = Buffer.from(JSON.stringify(header));
  const start = Buffer.alloc(START_BYTES);
  start.write(MAGIC, 'latin1');
  start.writeUInt32LE(version, VERSION_OFFSET);
  start.writeUInt32LE(text.byteLength, LENGTH_OFFSET);
  start.writeUInt32LE(crc32(text, crc32(start.subarray(0, CRC_OFFSET))), CRC_OFFSET);
  return Buffer.concat([start, text]);
}

function encodeNumbers(first: number, second: number): Uint8Array {
  const bytes = Buffer.alloc(PART_HEAD_BYTES);
  bytes.writeUInt32LE(first, 0);
  bytes.writeUInt32LE(second, 4);
  return bytes;
}

function checkLimit(what: string, byteLength: number, limit: number): void {
  if (byteLength <= limit) return;
  throw new SkepError('RESOURCE_EXHAUSTED', `a ${what} of ${byteLength} bytes exceeds the limit of ${limit}`);
}

/** The contents of a backup in order: the header, then the parts. */
type BackupItem =
  | { readonly kind: 'header'; readonly header: BackupHeader }
  | { readonly kind: 'part'; readonly part: Uint8Array };

/** Decodes a backup from pieces of any size. The result must not be used before `end` has returned. */
interface BackupReader {
  /**
   * Returns the items that are complete. Throws DATA_LOSS for a damaged or invalid backup, with the position if
   * possible, and FAILED_PRECONDITION for one of a newer version of Skep.
   */
  push(piece: Uint8Array): readonly BackupItem[];
  /** Throws DATA_LOSS when the backup is incomplete. */
  end(): void;
}

/** The reader decodes a backup in steps, one for each field or part. */
interface Step {
  readonly byteLength: number;
  /** Decodes these bytes and returns the next step; null at the end of the backup. */
  readonly read: (bytes: Buffer, items: BackupItem[]) => Step | null;
}

export function createBackupReader(): BackupReader {
  const queue = createByteQueue();
  const hash = createHash('sha256');
  /** The start of the current step. */
  let offset = 0;
  let received = 0;
  let parts = 0;

  const readStart = (start: Buffer): Step => {
    if (start.toString('latin1', 0, VERSION_OFFSET) !== MAGIC) throw notABackup();
    const length = start.readUInt32LE(LENGTH_OFFSET);
    if (length > MAX_DESCRIPTION_BYTES) throw damagedBackup(`damaged at byte ${LENGTH_OFFSET}`);
    return { byteLength: length, read: (text, items) => readDescription(start, text, items) };
  };
  const readDescription = (start: Buffer, text: Buffer, items: BackupItem[]): Step => {
    if (crc32(text, crc32(start.subarray(0, CRC_OFFSET))) !== start.readUInt32LE(CRC_OFFSET)) {
      throw damagedBackup('damaged at the beginning');
    }
    const version = start.readUInt32LE(VERSION_OFFSET);
    if (version > LOG_FORMAT) throw newerBackup(version);
    const header = decodeHeader(text.toString());
    if (header === undefined) throw damagedBackup('damaged: it has no valid description');
    items.push({ kind: 'header', header });
    return partHead;
  };
  const partHead: Step = {
    byteLength: PART_HEAD_BYTES,
    read: (head) => {
      const byteLength = head.readUInt32LE(0);
      const checksumOrCount = head.readUInt32LE(4);
      if (byteLength === 0) return readEnd(checksumOrCount);
      if (byteLength > MAX_PART_BYTES) throw damagedBackup(`damaged at byte ${offset}`);
      return { byteLength, read: (part, items) => readPart(part, checksumOrCount, items) };
    },
  };
  const readPart = (part: Buffer, expected: number, items: BackupItem[]): Step => {
    if (crc32(part) !== expected) {
      throw damagedBackup(`damaged between byte ${offset} and ${offset + part.byteLength - 1}`);
    }
    parts++;
    items.push({ kind: 'part', part });
    return partHead;
  };
  const readEnd = (count: number): Step => {
    if (count !== parts) throw damagedBackup(`damaged: it has ${parts} of ${count} parts`);
    return { byteLength: HASH_BYTES, read: readHash };
  };
  const readHash = (expected: Buffer): null => {
    if (!hash.digest().equals(expected)) throw damagedBackup('damaged: its hash does not match');
    return null;
  };

  let step: Step | null = { byteLength: START_BYTES, read: readStart };
  return {
    push: (piece) => {
      received += piece.byteLength;
      if (received > MAX_BACKUP_BYTES) throw damagedBackup(`larger than ${MAX_BACKUP_BYTES} bytes`);
      queue.push(piece);
      const items: BackupItem[] = [];
      while (step !== null && queue.byteLength() >= step.byteLength) {
        const bytes = queue.take(step.byteLength);
        if (step.read !== readHash) hash.update(bytes);
        step = step.read(bytes, items);
        offset += bytes.byteLength;
      }
      if (step === null && queue.byteLength() > 0) {
        throw damagedBackup(`damaged: extra data after its end at byte ${offset}`);
      }
      return items;
    },
    end: () => {
      if (step === null) return;
      if (
        offset === 0 &&
        !MAGIC.startsWith(queue.take(Math.min(received, VERSION_OFFSET)).toString('latin1'))
      ) {
        throw notABackup();
      }
      throw damagedBackup(`truncated at byte ${received}`);
    },
  };
}
