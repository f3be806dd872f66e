import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { tryOr } from '../../lib/errors.ts';

/** Longer files are truncated; the kernel's control group files have only a few KiB. */
const BUFFER_BYTES = 64 * 1024;
const MAX_OPEN_FILES = 32_768;
/** The share of the process's open-file limit that these files may use. */
const MAX_SHARE_OF_LIMIT = 1 / 4;
/** A container's files are closed when none of them has been read for this long. */
const IDLE_TIMEOUT_MS = 150_000;
const MISSING = -1;

interface OwnerFiles {
  /** Descriptors by name. */
  readonly files: Map<string, number>;
  readAtMs: number;
}

function openFilesLimit(): number {
  const limit = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
  return limit === undefined ? Number.POSITIVE_INFINITY : Number(limit);
}

/** Keeps small kernel files open, which makes reads three times as fast. Synchronous, so run it in its own thread. */
export function createOpenFileCache(nowMs: () => number) {
  const buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  const owners = new Map<string, OwnerFiles>();
  const maxOpen = Math.min(MAX_OPEN_FILES, openFilesLimit() * MAX_SHARE_OF_LIMIT);
  let openCount = 0;

  const open = (path: string): number => tryOr(() => openSync(path, 'r'), MISSING);
  const textOf = (file: number): string => {
    if (file === MISSING) return '';
    // Reading fails when the group was removed with its container.
    return tryOr(() => buffer.toString('latin1', 0, readSync(file, buffer, 0, BUFFER_BYTES, 0)), '');
  };
  const closeFiles = (owner: string, { files }: OwnerFiles): void => {
    for (const file of files.values()) if (file !== MISSING) closeSync(file);
    openCount -= files.size;
    owners.delete(owner);
  };

  return {
    /**
     * Returns the text of a file; empty if it is missing. `owner` identifies one run of a container, because a later
     * run has new files at the same paths. File names must be unique per owner.
     */
    read(owner: string, folder: string, name: string) {
      let entry = owners.get(owner);
      if (entry === undefined) {
        entry = { files: new Map(), readAtMs: 0 };
        owners.set(owner, entry);
      }
      entry.readAtMs = nowMs();
      const openedFile = entry.files.get(name);
      if (openedFile !== undefined) return textOf(openedFile);
      const file = open(`${folder}/${name}`);
      const text = textOf(file);
      if (openCount < maxOpen) {
        entry.files.set(name, file);
        openCount++;
      } else if (file !== MISSING) closeSync(file);
      return text;
    },
    closeUnused(now: number) {
      for (const [owner, entry] of owners)
        if (now - entry.readAtMs >= IDLE_TIMEOUT_MS) closeFiles(owner, entry);
    },
  };
}
