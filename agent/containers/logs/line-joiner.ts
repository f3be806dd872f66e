import type { LogRecord } from './log-files.ts';

/** The keeper splits a line after this many bytes, or up to three earlier to keep characters whole. */
const MAX_PIECE_BYTES = 16_384;
const MIN_PIECE_BYTES = MAX_PIECE_BYTES - 3;
/** The maximum buffered length of a line. Longer lines are returned in parts of this size. */
export const MAX_LINE_BYTES = 1024 * 1024;
/** The largest number of UTF-8 bytes for one UTF-16 unit. */
const MAX_BYTES_PER_UNIT = 3;
/** Matches the keeper's notice that records were lost because the disk was full. No line continues across it. */
const LOSS = /^skep: \d+ records \(\d+ bytes\) of this log were lost here/;

export interface LineJoiner {
  /** Returns the lines that end in these records, each with the time of its end. */
  join(records: readonly LogRecord[]): readonly LogRecord[];
  /** Returns and forgets the unfinished lines. */
  end(): readonly LogRecord[];
}

interface OpenLine {
  readonly texts: string[];
  bytes: number;
  last: LogRecord;
}

/** Reports whether a record of this size in the file is large enough to be a piece of a split line. */
export function mayHoldPiece(lineBytes: number): boolean {
  return lineBytes > MIN_PIECE_BYTES;
}

/** Reports whether the line continues in the next record of the same stream. */
export function lineContinues({ text }: LogRecord): boolean {
  if (text.endsWith('\n') || text.length * MAX_BYTES_PER_UNIT < MIN_PIECE_BYTES) return false;
  // A shorter piece is the last output of a container that exited without a final line feed.
  return Buffer.byteLength(text) >= MIN_PIECE_BYTES;
}

/** Reports whether this record is a loss notice, which ends all unfinished lines. */
export function isBreak({ stream, text }: LogRecord): boolean {
  return stream === 'stderr' && LOSS.test(text);
}

function lineOf({ texts, last }: OpenLine): LogRecord {
  return { ...last, text: texts.join('') };
}

/** Creates a joiner that returns lines in the order in which they end; stdout and stderr may be interleaved. */
export function createLineJoiner(): LineJoiner {
  const openLines = new Map<LogRecord['stream'], OpenLine>();

  function end(): readonly LogRecord[] {
    const lines = [...openLines.values()].map(lineOf);
    openLines.clear();
    return lines;
  }

  function add(record: LogRecord): readonly LogRecord[] {
    const before = isBreak(record) ? end() : [];
    const isOpen = lineContinues(record);
    const line = openLines.get(record.stream);
    if (line === undefined && !isOpen) return [...before, record];
    const bytes = Buffer.byteLength(record.text);
    const isFull = line !== undefined && line.bytes + bytes > MAX_LINE_BYTES;
    const full = isFull ? [lineOf(line)] : [];
    const current: OpenLine = line === undefined || isFull ? { texts: [], bytes: 0, last: record } : line;
    current.texts.push(record.text);
    current.bytes += bytes;
    current.last = record;
    if (isOpen) openLines.set(record.stream, current);
    else openLines.delete(record.stream);
    return [...before, ...full, ...(isOpen ? [] : [lineOf(current)])];
  }

  return { join: (records) => records.flatMap(add), end };
}
