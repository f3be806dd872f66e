import path from 'node:path';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';

type FileChange =
  | { readonly kind: 'write'; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: 'truncate'; readonly byteLength: number };

/** The content of a file, without its name. */
export interface SimFile {
  /** The content that programs read. */
  content: Bytes;
  /** The content after a power failure. */
  durable: Bytes;
  unsynced: FileChange[];
}

interface Bytes {
  buffer: Buffer;
  byteLength: number;
}

type NameChange =
  | { readonly kind: 'set'; readonly path: string; readonly file: SimFile }
  | { readonly kind: 'remove'; readonly path: string };

/**
 * The disk of a machine. Content is durable after a sync of the file, and names after a sync of the folder. After a
 * power failure, only some of the first unsynced changes remain, and the last of them may be incomplete.
 */
export interface SimDisk {
  readonly names: Map<string, SimFile>;
  readonly folders: Set<string>;
  /** Whether syncs of file data are confirmed, but not done. This is a planted bug. */
  isLying: boolean;
  setName(path: string, file: SimFile): void;
  removeName(path: string): void;
  write(file: SimFile, position: number, bytes: Uint8Array): void;
  truncate(file: SimFile, byteLength: number): void;
  syncFile(file: SimFile): void;
  syncFolder(folder: string): void;
  powerCut(chance: Chance): void;
  tornWrites(): number;
}

export function createFile(): SimFile {
  return { content: noBytes(), durable: noBytes(), unsynced: [] };
}

/** Returns a copy of the current content. */
export function readBytes(file: SimFile): Buffer {
  return Buffer.from(file.content.buffer.subarray(0, file.content.byteLength));
}

export function createDisk(): SimDisk {
  const durableNames = new Map<string, SimFile>();
  const names = new Map<string, SimFile>();
  let unsyncedNames: NameChange[] = [];
  let torn = 0;

  const changeName = (change: NameChange): void => {
    applyName(names, change);
    unsyncedNames.push(change);
  };

  const disk: SimDisk = {
    names,
    folders: new Set(),
    isLying: false,
    setName: (name, file) => changeName({ kind: 'set', path: name, file }),
    removeName: (name) => changeName({ kind: 'remove', path: name }),
    write: (file, position, bytes) => {
      // Copies the data, because the caller may reuse its buffer.
      changeFile(file, { kind: 'write', position, bytes: Uint8Array.from(bytes) });
    },
    truncate: (file, byteLength) => changeFile(file, { kind: 'truncate', byteLength }),
    syncFile: (file) => {
      for (const change of file.unsynced) applyChange(file.durable, change);
      file.unsynced = [];
    },
    syncFolder: (folder) => {
      const isInside = ({ path: name }: NameChange): boolean => path.dirname(name) === folder;
      for (const change of unsyncedNames.filter(isInside)) applyName(durableNames, change);
      unsyncedNames = unsyncedNames.filter((change) => !isInside(change));
    },
    powerCut: (chance) => {
      // A journal preserves the order of name changes.
      for (const change of unsyncedNames.slice(0, chance.below(unsyncedNames.length + 1))) {
        applyName(durableNames, change);
      }
      unsyncedNames = [];
      for (const file of new Set(durableNames.values())) torn += cutFile(file, chance);
      names.clear();
      for (const [name, file] of durableNames) names.set(name, file);
    },
    tornWrites: () => torn,
  };
  return disk;
}

/** Discards unsynced changes. Returns 1 if one was written partially. */
function cutFile(file: SimFile, chance: Chance): number {
  const kept = chance.below(file.unsynced.length + 1);
  for (const change of file.unsynced.slice(0, kept)) applyChange(file.durable, change);
  const next = file.unsynced[kept];
  let torn = 0;
  if (next?.kind === 'write' && next.bytes.byteLength > 1 && chance.happens(0.7)) {
    const byteLength = 1 + chance.below(next.bytes.byteLength - 1);
    applyChange(file.durable, { ...next, bytes: next.bytes.subarray(0, byteLength) });
    torn = 1;
  }
  file.unsynced = [];
  file.content = copyOf(file.durable);
  return torn;
}

function applyName(names: Map<string, SimFile>, change: NameChange): void {
  if (change.kind === 'set') names.set(change.path, change.file);
  else names.delete(change.path);
}

function changeFile(file: SimFile, change: FileChange): void {
  applyChange(file.content, change);
  file.unsynced.push(change);
}

function applyChange(bytes: Bytes, change: FileChange): void {
  if (change.kind === 'truncate') {
    bytes.buffer.fill(0, change.byteLength, bytes.byteLength);
    bytes.byteLength = change.byteLength;
    return;
  }
  const end = change.position + change.bytes.byteLength;
  if (end > bytes.buffer.byteLength) {
    const larger = Buffer.alloc(Math.max(end, 2 * bytes.buffer.byteLength));
    larger.set(bytes.buffer.subarray(0, bytes.byteLength));
    bytes.buffer = larger;
  }
  bytes.buffer.set(change.bytes, change.position);
  bytes.byteLength = Math.max(bytes.byteLength, end);
}

function noBytes(): Bytes {
  return { buffer: Buffer.alloc(0), byteLength: 0 };
}

function copyOf(bytes: Bytes): Bytes {
  return { buffer: Buffer.from(bytes.buffer.subarray(0, bytes.byteLength)), byteLength: bytes.byteLength };
}
