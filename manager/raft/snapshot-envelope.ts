import { crc32 } from 'node:zlib';
import { SkepError } from '../../lib/errors.ts';
import type { ConfState } from './core/message.ts';
import { isIntactHeader } from './intact-header.ts';
import { KEY_CHECK_BYTES, SALT_BYTES, SEAL_BYTES, type Sealer } from './seal.ts';

/** The size limit of a description: much more than the addresses of all members need. */
export const MAX_DESCRIPTION_BYTES = 1024 * 1024;

export interface MemberAddress {
  /** `host:port` of its Raft listener. */
  readonly address: string;
  /** Common name in its certificate; absent when certificates are not used or not checked individually. */
  readonly commonName?: string;
}

/** What a snapshot contains in addition to the state of the application. */
export interface SnapshotDescription {
  readonly confState: ConfState;
  /** By member id, as text. */
  readonly addresses: Readonly<Record<string, MemberAddress>>;
  /** False in the first snapshot of a cluster, which has no state to restore. */
  readonly hasState: boolean;
}

export function encodeDescription({ confState, addresses, hasState }: SnapshotDescription): Uint8Array {
  return Buffer.from(JSON.stringify({ confState, addresses, hasState } satisfies SnapshotDescription));
}

/** Decodes the output of `encodeDescription`. Throws DATA_LOSS for anything else. */
export function decodeDescription(bytes: Uint8Array): SnapshotDescription {
  if (bytes.byteLength > MAX_DESCRIPTION_BYTES) throw unreadable();
  try {
    const { confState, addresses, hasState } = JSON.parse(
      Buffer.from(bytes).toString(),
    ) as SnapshotDescription;
    if (!Array.isArray(confState.voters) || typeof addresses !== 'object') throw unreadable();
    return { confState, addresses, hasState };
  } catch (cause) {
    throw unreadable(cause);
  }
}

function unreadable(cause?: unknown): SkepError {
  return new SkepError('DATA_LOSS', 'the snapshot has no valid list of managers', {
    help: 'check that all managers run compatible versions',
    cause,
  });
}

/*
 * The format of a snapshot file, all integers little-endian:
 *
 *   header   magic "SKEPSNP4" | salt 32 | key check 16 | origin u8 | index u64 | term u64 | CRC32 of the above
 *   chunk    kind u8 | length u32 | that many bytes, sealed
 *
 * The first chunk is the description, then follow the parts of the state, and the last one marks the end. Each is
 * authenticated with its kind and number and the snapshot's origin, index and term, which detects chunks that were
 * changed, swapped, dropped, truncated or taken from another snapshot.
 */

const SNAPSHOT_MAGIC = Buffer.from('SKEPSNP4', 'latin1');
/** Much larger than the intended size of a part, but below gRPC's message limit. */
export const MAX_PART_BYTES = 8 * 1024 * 1024;

const SALT_OFFSET = SNAPSHOT_MAGIC.byteLength;
const KEY_CHECK_OFFSET = SALT_OFFSET + SALT_BYTES;
const ORIGIN_OFFSET = KEY_CHECK_OFFSET + KEY_CHECK_BYTES;
const INDEX_OFFSET = ORIGIN_OFFSET + 1;
const TERM_OFFSET = INDEX_OFFSET + 8;
const CRC_OFFSET = TERM_OFFSET + 8;
export const SNAPSHOT_HEADER_BYTES = CRC_OFFSET + 4;
/** The size of the header before each sealed chunk. */
export const CHUNK_HEAD_BYTES = 5;

/** `own`: taken by this member from its log. `received`: from the leader, so the log begins after the snapshot. */
export type SnapshotOrigin = 'own' | 'received';
/** Files store the index into this array, so its order must not change. */
const ORIGINS: readonly (SnapshotOrigin | undefined)[] = [undefined, 'own', 'received'];

/** Files store the index into this array, so its order must not change. */
const CHUNK_KINDS = ['description', 'part', 'end'] as const;
export type ChunkKind = (typeof CHUNK_KINDS)[number];

export interface SnapshotId {
  /** Index and term of the last entry in the snapshot. */
  readonly index: number;
  readonly term: number;
  readonly origin: SnapshotOrigin;
}

export interface SnapshotHeader extends SnapshotId {
  readonly salt: Uint8Array;
  readonly keyCheck: Uint8Array;
}

export interface ChunkHead {
  readonly kind: ChunkKind;
  readonly sealedBytes: number;
}

export function encodeSnapshotHeader({ salt, keyCheck, origin, index, term }: SnapshotHeader): Uint8Array {
  const bytes = Buffer.alloc(SNAPSHOT_HEADER_BYTES);
  SNAPSHOT_MAGIC.copy(bytes, 0);
  bytes.set(salt, SALT_OFFSET);
  bytes.set(keyCheck, KEY_CHECK_OFFSET);
  bytes.writeUInt8(ORIGINS.indexOf(origin), ORIGIN_OFFSET);
  bytes.writeBigUInt64LE(BigInt(index), INDEX_OFFSET);
  bytes.writeBigUInt64LE(BigInt(term), TERM_OFFSET);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, CRC_OFFSET)), CRC_OFFSET);
  return bytes;
}

export function decodeSnapshotHeader(bytes: Buffer): SnapshotHeader | undefined {
  if (!isIntactHeader(bytes, SNAPSHOT_MAGIC, CRC_OFFSET)) return undefined;
  const origin = ORIGINS[bytes.readUInt8(ORIGIN_OFFSET)];
  if (origin === undefined) return undefined;
  return {
    salt: Buffer.from(bytes.subarray(SALT_OFFSET, KEY_CHECK_OFFSET)),
    keyCheck: Buffer.from(bytes.subarray(KEY_CHECK_OFFSET, ORIGIN_OFFSET)),
    origin,
    index: Number(bytes.readBigUInt64LE(INDEX_OFFSET)),
    term: Number(bytes.readBigUInt64LE(TERM_OFFSET)),
  };
}

/** Encodes chunk `number` of the file. Throws INTERNAL when it is too large. */
export function sealChunk(
  sealer: Sealer,
  id: SnapshotId,
  number: number,
  kind: ChunkKind,
  content: Uint8Array,
): Uint8Array {
  if (content.byteLength > MAX_PART_BYTES) {
    const sizes = `${content.byteLength} bytes, more than ${MAX_PART_BYTES}`;
    throw new SkepError('INTERNAL', `a part of a snapshot has ${sizes}`);
  }
  const sealed = sealer.seal(content, chunkContext(id, number, kind));
  const bytes = Buffer.allocUnsafe(CHUNK_HEAD_BYTES + sealed.byteLength);
  bytes.writeUInt8(CHUNK_KINDS.indexOf(kind), 0);
  bytes.writeUInt32LE(sealed.byteLength, 1);
  bytes.set(sealed, CHUNK_HEAD_BYTES);
  return bytes;
}

export function decodeChunkHead(bytes: Buffer): ChunkHead | undefined {
  if (bytes.byteLength < CHUNK_HEAD_BYTES) return undefined;
  const kind = CHUNK_KINDS[bytes.readUInt8(0)];
  const sealedBytes = bytes.readUInt32LE(1);
  if (kind === undefined || sealedBytes < SEAL_BYTES || sealedBytes > MAX_PART_BYTES + SEAL_BYTES) {
    return undefined;
  }
  return { kind, sealedBytes };
}

/** Decrypts chunk `number`. Throws DATA_LOSS when it was changed. */
export function openChunk(
  sealer: Sealer,
  id: SnapshotId,
  number: number,
  kind: ChunkKind,
  sealed: Uint8Array,
): Uint8Array {
  return sealer.open(sealed, chunkContext(id, number, kind));
}

export function damagedSnapshot(file: string, offset: number, reason: string, cause?: unknown): SkepError {
  return new SkepError('DATA_LOSS', `the snapshot ${file} is damaged at offset ${offset}: ${reason}`, {
    help: 'restore the data folder of this manager from a backup, or remove the manager and join it again',
    cause,
  });
}

function chunkContext({ origin, index, term }: SnapshotId, number: number, kind: ChunkKind): Uint8Array {
  const context = Buffer.alloc(36);
  context.write('snapshot chunk', 'latin1');
  context.writeUInt8(ORIGINS.indexOf(origin), 14);
  context.writeUInt8(CHUNK_KINDS.indexOf(kind), 15);
  context.writeUInt32LE(number, 16);
  context.writeBigUInt64LE(BigInt(index), 20);
  context.writeBigUInt64LE(BigInt(term), 28);
  return context;
}
