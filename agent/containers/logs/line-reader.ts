import { createLineJoiner } from './line-joiner.ts';
import {
  closeFiles,
  type LogFile,
  type LogRecord,
  newestKey,
  openLogFiles,
  parseLines,
} from './log-files.ts';
import { earlierPieces, type LogPosition, READ_BYTES, readBytes } from './log-search.ts';

const LINE_FEED = 0x0a;

/** Records, and the number of bytes that they and skipped lines take in the file. */
export interface LogBatch {
  readonly records: readonly LogRecord[];
  readonly bytes: number;
  /** The last line, including its line feed. */
  readonly lastLine: Uint8Array;
}

/** The next unread line of `file` starts at `offset`. */
export interface ReaderPosition {
  readonly file: string;
  readonly offset: number;
}

/** Reads the files of a log forwards, also during rotation. */
export type LogReader = ReturnType<typeof createLogReader>;

/** Creates a reader at a position in `allFiles`, which must not be empty. The reader closes the files at the end. */
function createLogReader(path: string, allFiles: readonly LogFile[], start: LogPosition) {
  let files: readonly LogFile[] = allFiles.slice(start.index);
  let offset = start.offset;
  const olderClosed = closeFiles(allFiles.slice(0, start.index));
  // A failure is reported when the reader is closed, and must not end the daemon before that.
  olderClosed.catch(() => undefined);

  /** Skips the oldest file. */
  async function skip(): Promise<void> {
    const [first, ...laterFiles] = files;
    if (first === undefined || laterFiles.length === 0) return;
    files = laterFiles;
    offset = 0;
    await first.handle.close();
  }

  /** Returns the next whole lines; null when there are none at the moment. */
  async function read(): Promise<LogBatch | null> {
    for (;;) {
      const first = files[0];
      if (first === undefined) return null;
      // A file is complete when a newer one exists. This is checked before the read, which then includes the last line.
      const isComplete = files.length > 1;
      const { size } = await first.handle.stat();
      const bytes = await readBytes(first.handle, offset, Math.min(size, offset + READ_BYTES));
      const end = bytes.lastIndexOf(LINE_FEED) + 1;
      if (end > 0) {
        offset += end;
        const lastLine = bytes.subarray(end < 2 ? 0 : bytes.lastIndexOf(LINE_FEED, end - 2) + 1, end);
        return { records: parseLines(bytes.subarray(0, end)), bytes: end, lastLine };
      }
      // A full read without a line feed is too long for a record, and is skipped. A shorter one is a partial record.
      // It is read again next time, because the keeper may complete or truncate it.
      if (bytes.length >= READ_BYTES) {
        offset += bytes.length;
        return { records: [], bytes: bytes.length, lastLine: new Uint8Array() };
      }
      if (!isComplete) return null;
      await skip();
    }
  }

  /** Opens new files. `lost` means that rotation removed files that were never opened. */
  async function check(): Promise<{ grew: boolean; lost: boolean }> {
    const newest = files.at(-1);
    const key = await newestKey(path);
    if (key === null || key === newest?.key) return { grew: false, lost: false };
    const current = await openLogFiles(path);
    const newestIndex = current.findIndex((file) => file.key === newest?.key);
    const added = current.slice(newestIndex + 1);
    await closeFiles(current.slice(0, newestIndex + 1));
    files = [...files, ...added];
    return { grew: added.length > 0, lost: newestIndex < 0 && added.length > 0 };
  }

  return {
    read,
    check,
    skip,
    position: (): ReaderPosition => ({ file: files[0]?.key ?? '', offset }),
    /** Returns the unread files, oldest first. */
    files: (): readonly LogFile[] => files,
    close: async () => {
      await olderClosed;
      await closeFiles(files);
    },
  };
}

/** A reader that joins the records of a split line, and returns whole lines. */
export interface LineReader extends LogReader {
  /** Returns the unfinished lines. Called at the end, or when the next record does not continue them. */
  end(): readonly LogRecord[];
}

/**
 * Creates a reader at a position. A line that spans the position is returned whole. Unless this function rejects, the
 * reader takes over the files and closes them.
 */
export async function createLineReader(
  path: string,
  allFiles: readonly LogFile[],
  start: LogPosition,
): Promise<LineReader> {
  const joiner = createLineJoiner();
  joiner.join(await earlierPieces(allFiles, start));
  const reader = createLogReader(path, allFiles, start);
  return {
    ...reader,
    read: async () => {
      const batch = await reader.read();
      return batch === null ? null : { ...batch, records: joiner.join(batch.records) };
    },
    end: joiner.end,
  };
}
