import { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { closeFiles, openLogFiles } from '../../agent/containers/logs/log-files.ts';
import { READ_BYTES, readBytes } from '../../agent/containers/logs/log-search.ts';
import { nullIfMissing, replaceFile, writeFully } from '../../platform/files.ts';

/** Rotation removes a tenth of a log at a time. */
const FILES = 10;
const LINE_FEED = 0x0a;
const FLAGS = constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW;

/** The file that says until when entries were removed. */
const markerOf = (path: string): string => `${path}.trimmed`;

/** Returns the time of the newest entry that rotation has removed; 0 if it has removed none. */
export async function trimmedUntilMs(path: string): Promise<number> {
  return Number(await nullIfMissing(readFile(markerOf(path), 'utf8'))) || 0;
}

/** Makes room for a new file. The older files may be larger than today's, if the limit was lowered. */
async function rotate(path: string, roomBytes: number): Promise<void> {
  const paths = Array.from({ length: FILES }, (_, age) => (age === 0 ? path : `${path}.${age}`));
  const found = await Promise.all(paths.map((one) => nullIfMissing(stat(one))));
  let bytes = found.reduce((sum, status) => sum + (status?.size ?? 0), 0);
  for (const [age, one] of [...paths.entries()].reverse()) {
    const status = found[age];
    if (!status) continue;
    if (age < FILES - 1 && bytes <= roomBytes) {
      await rename(one, `${path}.${age + 1}`);
      continue;
    }
    await rm(one);
    bytes -= status.size;
    await replaceFile(markerOf(path), String(Math.ceil(status.mtimeMs)), { durably: false, mode: 0o600 });
  }
}

/** Removes the part of a line that a crash has left at the end. Returns the new size. */
async function cutTornLine(handle: FileHandle): Promise<number> {
  const { size } = await handle.stat();
  for (let end = size; end > 0; end -= READ_BYTES) {
    const from = Math.max(0, end - READ_BYTES);
    const at = (await readBytes(handle, from, end)).lastIndexOf(LINE_FEED);
    if (at < 0) continue;
    if (from + at + 1 < size) await handle.truncate(from + at + 1);
    return from + at + 1;
  }
  await handle.truncate(0);
  return 0;
}

export type SeriesFile = ReturnType<typeof createSeriesFile>;

/** Appends to `path`, with older lines in `path.1` to `path.9`. The caller runs one function at a time. */
export function createSeriesFile(path: string, maxBytes: number) {
  const fileBytes = Math.floor(maxBytes / FILES);
  let current: { readonly handle: FileHandle; size: number } | undefined;

  async function opened() {
    // Lines in a file that somebody has removed would be lost.
    if (current !== undefined && (await current.handle.stat()).nlink === 0) await close();
    if (current !== undefined) return current;
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    const handle = await open(path, FLAGS, 0o600);
    try {
      current = { handle, size: await cutTornLine(handle) };
    } finally {
      if (current === undefined) await handle.close();
    }
    return current;
  }
  async function close(): Promise<void> {
    const handle = current?.handle;
    current = undefined;
    await handle?.datasync().finally(() => handle.close());
  }
  return {
    /** Writes as many of the lines as fit into the newest file, and returns their number. A failure writes none. */
    async append(lines: readonly Buffer[]): Promise<number> {
      const file = await opened();
      let end = file.size;
      const fitting = lines.filter(({ length }, index) => {
        end += length;
        return end <= fileBytes || (index === 0 && file.size === 0);
      });
      if (fitting.length === 0) {
        await close();
        await rotate(path, maxBytes - fileBytes);
        return 0;
      }
      const bytes = Buffer.concat(fitting);
      try {
        await writeFully(file.handle, bytes, file.size);
      } catch (thrown) {
        await file.handle.truncate(file.size).catch(() => undefined);
        await close().catch(() => undefined);
        throw thrown;
      }
      file.size += bytes.length;
      return fitting.length;
    },
    sync: async () => current?.handle.datasync(),
    close,
  };
}

/** Calls `onLine` for each whole line, roughly from the newest to the oldest, and holds little in memory. */
export async function readLinesBackwards(
  path: string,
  signal: AbortSignal,
  onLine: (line: string) => void,
): Promise<void> {
  const files = await openLogFiles(path);
  try {
    for (const { handle } of files.toReversed()) {
      // The start of the oldest line so far; undefined before the last line feed, after which there is no whole line.
      let rest: Buffer | undefined;
      for (let end = (await handle.stat()).size; end > 0; end -= READ_BYTES) {
        signal.throwIfAborted();
        const read = await readBytes(handle, Math.max(0, end - READ_BYTES), end);
        const bytes =
          rest === undefined
            ? read.subarray(0, read.lastIndexOf(LINE_FEED) + 1)
            : Buffer.concat([read, rest]);
        if (bytes.length === 0) continue;
        const start = end > READ_BYTES ? bytes.indexOf(LINE_FEED) + 1 : 0;
        // No entry is this long, so it is reported as damaged.
        rest = start > READ_BYTES ? bytes.subarray(start - 2, start) : bytes.subarray(0, start);
        for (const line of bytes.toString('utf8', start).split('\n').reverse()) if (line !== '') onLine(line);
      }
    }
  } finally {
    await closeFiles(files);
  }
}
