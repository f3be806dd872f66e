import { randomBytes } from 'node:crypto';
import { type FileHandle, mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { nullIfMissing, syncFolder, writeFully } from '../../platform/files.ts';
import { type KeyOrRing, whileWriting } from './keys/key-ring.ts';
import { createSealer, newSalt, type Sealer, sealerOfFile } from './seal.ts';
import {
  CHUNK_HEAD_BYTES,
  type ChunkKind,
  damagedSnapshot,
  decodeChunkHead,
  decodeDescription,
  decodeSnapshotHeader,
  encodeDescription,
  encodeSnapshotHeader,
  openChunk,
  SNAPSHOT_HEADER_BYTES,
  type SnapshotDescription,
  type SnapshotId,
  sealChunk,
} from './snapshot-envelope.ts';
import { isTemporary, temporaryName } from './unfinished-file.ts';

export type { SnapshotOrigin } from './snapshot-envelope.ts';

export const SNAPSHOT_NAME = /^snapshot-(\d{16})\.skep$/;

/** Creates the temporary file of a new snapshot in `folder`. `publishSnapshot` makes it the snapshot of the folder. */
export function createSnapshot(folder: string, key: KeyOrRing, head: SnapshotHead): Promise<SnapshotWriter> {
  return openSnapshotWriter(snapshotFile(folder, head.index), key, head);
}

/** Makes a complete snapshot the newest one in the folder, durably, and removes older ones. */
export async function publishSnapshot(folder: string, staged: StagedSnapshot): Promise<void> {
  await staged.publish();
  await removeOlder(folder, staged.index);
}

/** Writes and publishes a snapshot. An error leaves no files behind. */
export async function writeSnapshot(
  folder: string,
  key: KeyOrRing,
  head: SnapshotHead,
  parts: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<void> {
  const writer = await createSnapshot(folder, key, head);
  let staged: StagedSnapshot;
  try {
    for await (const part of parts) await writer.add(part);
    staged = await writer.finish();
  } catch (thrown) {
    await writer.discard();
    throw thrown;
  }
  await publishSnapshot(folder, staged);
}

/**
 * Opens the newest snapshot in `folder`, or returns undefined if there is none. Creates a missing folder, and removes
 * unfinished files, so nothing else may use the folder at this time. A damaged snapshot throws DATA_LOSS, here or while
 * it is read: an older one would not help, because the log before the newest snapshot is removed. Throws
 * FAILED_PRECONDITION for a wrong key.
 */
export async function openNewestSnapshot(
  folder: string,
  key: KeyOrRing,
): Promise<SnapshotReader | undefined> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  for (const name of await readdir(folder)) {
    if (isTemporary(name) && name.startsWith('snapshot-')) await rm(path.join(folder, name), { force: true });
  }
  const newest = (await findSnapshots(folder)).at(-1);
  return newest === undefined ? undefined : openSnapshot(folder, key, newest);
}

/**
 * Opens the snapshot at that index; undefined if a newer one has replaced it. Other snapshots may be written meanwhile.
 */
export function openSnapshot(
  folder: string,
  key: KeyOrRing,
  index: number,
): Promise<SnapshotReader | undefined> {
  return openSnapshotFile(snapshotFile(folder, index), key);
}

async function findSnapshots(folder: string): Promise<number[]> {
  const indexes: number[] = [];
  for (const name of await readdir(folder)) {
    const digits = SNAPSHOT_NAME.exec(name)?.[1];
    if (digits !== undefined) indexes.push(Number(digits));
  }
  return indexes.sort((left, right) => left - right);
}

async function removeOlder(folder: string, newest: number): Promise<void> {
  const older = (await findSnapshots(folder)).filter((index) => index < newest);
  for (const index of older) await rm(snapshotFile(folder, index), { force: true });
  if (older.length > 0) await syncFolder(folder);
}

function snapshotFile(folder: string, index: number): string {
  return path.join(folder, `snapshot-${String(index).padStart(16, '0')}.skep`);
}

/** An open snapshot. It stays readable when a newer one replaces the file. */
export interface SnapshotReader extends SnapshotHead {
  /**
   * Returns the parts of the state, each in its own buffer. Read them once and to the end, because only the end proves
   * that the file is complete. Throws DATA_LOSS with file and offset when damaged.
   */
  parts(): AsyncGenerator<Uint8Array, void>;
  close(): Promise<void>;
}

/**
 * Opens a snapshot; undefined if the file does not exist. Throws DATA_LOSS when damaged, FAILED_PRECONDITION for a
 * wrong key.
 */
async function openSnapshotFile(file: string, key: KeyOrRing): Promise<SnapshotReader | undefined> {
  const handle = await nullIfMissing(open(file, 'r'));
  if (handle === null) return undefined;
  try {
    return await createReader(handle, file, key);
  } catch (thrown) {
    await handle.close();
    throw thrown;
  }
}

interface Chunk {
  readonly kind: ChunkKind;
  readonly content: Uint8Array;
}

async function createReader(handle: FileHandle, file: string, key: KeyOrRing): Promise<SnapshotReader> {
  const header = decodeSnapshotHeader(await readAt(handle, 0, SNAPSHOT_HEADER_BYTES));
  if (header === undefined) throw damagedSnapshot(file, 0, 'the header is damaged');
  const sealer = sealerOfFile(key, file, header.salt, header.keyCheck);
  const id: SnapshotId = { index: header.index, term: header.term, origin: header.origin };
  const nextChunk = chunkReader(handle, file, sealer, id);
  const first = await nextChunk();
  if (first.kind !== 'description') {
    throw damagedSnapshot(file, SNAPSHOT_HEADER_BYTES, 'it has no description at the start');
  }
  return {
    ...id,
    description: decodeDescription(first.content),
    parts: async function* () {
      for (;;) {
        const chunk = await nextChunk();
        if (chunk.kind === 'end') return;
        yield chunk.content;
      }
    },
    close: () => handle.close(),
  };
}

/** Returns a function that reads the next chunk. It must not be called after the last one. */
function chunkReader(handle: FileHandle, file: string, sealer: Sealer, id: SnapshotId): () => Promise<Chunk> {
  let offset = SNAPSHOT_HEADER_BYTES;
  let number = 0;
  return async () => {
    const head = decodeChunkHead(await readAt(handle, offset, CHUNK_HEAD_BYTES));
    if (head === undefined) throw damagedSnapshot(file, offset, 'a chunk is damaged or missing');
    const { kind, sealedBytes } = head;
    const sealed = await readAt(handle, offset + CHUNK_HEAD_BYTES, sealedBytes);
    if (sealed.byteLength < sealedBytes) throw damagedSnapshot(file, offset, 'a chunk is truncated');
    const content = decryptOrThrow(() => openChunk(sealer, id, number, kind, sealed), file, offset);
    if ((kind === 'description') !== (number === 0)) {
      throw damagedSnapshot(file, offset, 'a chunk is out of order');
    }
    offset += CHUNK_HEAD_BYTES + sealedBytes;
    number++;
    if (kind === 'end' && (await readAt(handle, offset, 1)).byteLength > 0) {
      throw damagedSnapshot(file, offset, 'extra data after its end');
    }
    return { kind, content };
  };
}

function decryptOrThrow(decrypt: () => Uint8Array, file: string, offset: number): Uint8Array {
  try {
    return decrypt();
  } catch (cause) {
    throw damagedSnapshot(file, offset, 'a chunk cannot be decrypted', cause);
  }
}

/** Reads up to `length` bytes; fewer at the end of the file. */
async function readAt(handle: FileHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(length);
  let read = 0;
  while (read < length) {
    const { bytesRead } = await handle.read(bytes, read, length - read, position + read);
    if (bytesRead === 0) break;
    read += bytesRead;
  }
  return bytes.subarray(0, read);
}

/** These files contain secrets of the cluster: only their owner may read them. */
const FILE_MODE = 0o600;
/** Snapshots are synced in steps of this size, because one large sync would delay the log on the same disk. */
const SYNC_EVERY_BYTES = 4 * 1024 * 1024;

export interface SnapshotHead extends SnapshotId {
  readonly description: SnapshotDescription;
}

/** Writes a snapshot to a temporary file. Calls must not overlap. */
export interface SnapshotWriter {
  /** Adds the next part of the state, at most MAX_PART_BYTES. Resolves once it is written. */
  add(part: Uint8Array): Promise<void>;
  /** Makes the whole file durable. */
  finish(): Promise<StagedSnapshot>;
  discard(): Promise<void>;
}

/** A complete and durable snapshot, which takes effect when published. */
export interface StagedSnapshot extends SnapshotHead {
  /** Gives the file its final name; durable once this resolves. */
  publish(): Promise<void>;
  discard(): Promise<void>;
}

/** Creates a temporary file next to `file`, its final name. The folder is created if missing. */
async function openSnapshotWriter(file: string, key: KeyOrRing, head: SnapshotHead): Promise<SnapshotWriter> {
  await mkdir(path.dirname(file), { recursive: true, mode: 0o700 });
  // A local and a received snapshot with the same index may be written at once.
  const temporary = temporaryName(`${file}.${randomBytes(6).toString('hex')}`);
  const handle = await open(temporary, 'wx', FILE_MODE);
  const releaseKey = protectKey(key);
  try {
    return await createWriter(handle, { file, temporary, key, head, releaseKey });
  } catch (thrown) {
    await remove(handle, temporary).finally(releaseKey);
    throw thrown;
  }
}

/** Protects the newest key from removal until the returned function is called. */
function protectKey(key: KeyOrRing): () => void {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  void whileWriting(key, () => released);
  return release;
}

interface WriterOptions {
  readonly file: string;
  readonly temporary: string;
  readonly key: KeyOrRing;
  readonly head: SnapshotHead;
  readonly releaseKey: () => void;
}

async function createWriter(handle: FileHandle, options: WriterOptions): Promise<SnapshotWriter> {
  const { file, temporary, key, head, releaseKey } = options;
  const sealer = createSealer(key, newSalt());
  let position = 0;
  let syncedPosition = 0;
  let number = 0;

  const write = async (bytes: Uint8Array): Promise<void> => {
    await writeFully(handle, bytes, position);
    position += bytes.byteLength;
    if (position - syncedPosition < SYNC_EVERY_BYTES) return;
    await handle.datasync();
    syncedPosition = position;
  };
  const writeChunk = (kind: ChunkKind, content: Uint8Array): Promise<void> =>
    write(sealChunk(sealer, head, number++, kind, content));

  await write(encodeSnapshotHeader({ ...head, salt: sealer.salt, keyCheck: sealer.keyCheck }));
  await writeChunk('description', encodeDescription(head.description));
  return {
    add: (part) => writeChunk('part', part),
    finish: async () => {
      await writeChunk('end', new Uint8Array(0));
      await handle.sync();
      await handle.close();
      return {
        ...head,
        publish: async () => {
          await rename(temporary, file);
          await syncFolder(path.dirname(file));
          releaseKey();
        },
        discard: () => rm(temporary, { force: true }).finally(releaseKey),
      };
    },
    discard: () => remove(handle, temporary).finally(releaseKey),
  };
}

async function remove(handle: FileHandle, temporary: string): Promise<void> {
  await handle.close().catch(() => undefined);
  await rm(temporary, { force: true });
}
