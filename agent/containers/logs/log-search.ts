import type { FileHandle } from 'node:fs/promises';
import { createLineJoiner, isBreak, lineContinues, MAX_LINE_BYTES, mayHoldPiece } from './line-joiner.ts';
import { type LogFile, type LogRecord, parseLines } from './log-files.ts';

/** More than the longest record: 16 KiB of output with up to six bytes for each character, and its frame. */
export const READ_BYTES = 128 * 1024;
/** The read size for finding the last line feed, which is nearly always at the very end of the file. */
const END_BYTES = 4 * 1024;
/** The largest distance between two pieces of a line that is interleaved with other output. */
const MAX_GAP_BYTES = 256 * 1024;
const LINE_FEED = 0x0a;

/** A position in the files of a log; `index` 0 is the oldest file. */
export interface LogPosition {
  readonly index: number;
  readonly offset: number;
}

export async function readBytes(handle: FileHandle, from: number, end: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(Math.max(0, end - from));
  let length = 0;
  while (length < buffer.length) {
    const { bytesRead } = await handle.read(buffer, length, buffer.length - length, from + length);
    if (bytesRead === 0) break;
    length += bytesRead;
  }
  return buffer.subarray(0, length);
}

/** Reads whole lines that end at `end`, as many as fit into one read. `start` is the offset of the first. */
async function linesBefore(handle: FileHandle, end: number): Promise<{ start: number; lines: Buffer }> {
  const from = Math.max(0, end - READ_BYTES);
  const bytes = await readBytes(handle, from, end);
  if (from === 0) return { start: 0, lines: bytes };
  const cut = bytes.indexOf(LINE_FEED) + 1;
  // A line that fills the whole read is too long for a record. It is returned cut, and fails to parse.
  const start = cut === 0 || cut === bytes.length ? from : from + cut;
  return { start, lines: bytes.subarray(start - from) };
}

/** Returns the end of the last complete line. */
async function endOfLines(handle: FileHandle): Promise<number> {
  const { size } = await handle.stat();
  for (let end = size; end > 0;) {
    const from = Math.max(0, end - END_BYTES);
    const last = (await readBytes(handle, from, end)).lastIndexOf(LINE_FEED);
    if (last >= 0) return from + last + 1;
    end = from;
  }
  return 0;
}

/** Returns the earlier pieces of lines that continue at the position, oldest first. */
export async function earlierPieces(
  files: readonly LogFile[],
  position: LogPosition,
): Promise<readonly LogRecord[]> {
  const pieces: LogRecord[] = [];
  // The bytes collected for each stream. A stream is removed once the start of its line is found.
  const openLineBytes = new Map<LogRecord['stream'], number>([
    ['stdout', 0],
    ['stderr', 0],
  ]);
  let { index, offset } = position;
  for (let gap = 0; openLineBytes.size > 0 && gap < MAX_GAP_BYTES;) {
    const file = files[index];
    if (file === undefined) break;
    const { start, lines } = await linesBefore(file.handle, offset);
    gap += offset - start;
    for (const record of parseLines(lines).toReversed()) {
      const bytes = openLineBytes.get(record.stream);
      if (isBreak(record)) openLineBytes.clear();
      else if (bytes !== undefined && (!lineContinues(record) || bytes > MAX_LINE_BYTES))
        openLineBytes.delete(record.stream);
      else if (bytes !== undefined) {
        pieces.push(record);
        openLineBytes.set(record.stream, bytes + Buffer.byteLength(record.text));
        gap = 0;
      }
    }
    offset = start;
    if (offset > 0) continue;
    index--;
    const before = files[index];
    if (before !== undefined) offset = await endOfLines(before.handle);
  }
  return pieces.reverse();
}

async function unfinishedLines(files: readonly LogFile[]): Promise<readonly LogRecord[]> {
  const index = files.length - 1;
  const newest = files[index];
  if (newest === undefined) return [];
  const joiner = createLineJoiner();
  joiner.join(await earlierPieces(files, { index, offset: await endOfLines(newest.handle) }));
  return joiner.end();
}

export interface TailSearch {
  readonly count: number;
  /** Null means that every line matches, so that none has to be parsed. */
  readonly isWanted: ((record: LogRecord) => boolean) | null;
  /** Returns true for a record before which nothing can match. */
  readonly isTooOld: (record: LogRecord) => boolean;
}

/** Reports whether a matching line ends here. */
function endsMatchingLine(record: Buffer, isWanted: TailSearch['isWanted']): boolean {
  if (isWanted === null && !mayHoldPiece(record.length)) return true;
  const [parsed] = parseLines(record);
  if (parsed === undefined) return isWanted === null;
  return !lineContinues(parsed) && (isWanted === null || isWanted(parsed));
}

/**
 * Searches backwards for the `count`th matching line, and returns the offset of that line's last record. If there are
 * fewer matches, the offset is null. `found` is the number of matches.
 */
function findInLines(
  lines: Buffer,
  { count, isWanted }: TailSearch,
): { offset: number | null; found: number } {
  let found = 0;
  for (let end = lines.length; end > 0;) {
    // lastIndexOf counts a negative offset from the end of the buffer.
    const start = end === 1 ? 0 : lines.lastIndexOf(LINE_FEED, end - 2) + 1;
    if (endsMatchingLine(lines.subarray(start, end), isWanted) && ++found === count)
      return { offset: start, found };
    end = start;
  }
  return { offset: null, found };
}

function isAllTooOld(lines: Buffer, { isTooOld }: TailSearch): boolean {
  const records = parseLines(lines);
  return records.length > 0 && records.every(isTooOld);
}

/** Returns the position from which a reader gets the last `count` matching lines. Reads backwards, only as needed. */
export async function findTail(files: readonly LogFile[], search: TailSearch): Promise<LogPosition> {
  const unfinished = search.count === 0 ? [] : await unfinishedLines(files);
  let remaining = Math.max(0, search.count - unfinished.filter(search.isWanted ?? (() => true)).length);
  const newest = files.at(-1);
  if (remaining === 0 && newest !== undefined)
    return { index: files.length - 1, offset: await endOfLines(newest.handle) };
  for (const [index, { handle }] of [...files.entries()].reverse()) {
    for (let end = await endOfLines(handle); end > 0;) {
      const { start, lines } = await linesBefore(handle, end);
      const { offset, found } = findInLines(lines, { ...search, count: remaining });
      if (offset !== null) return { index, offset: start + offset };
      remaining -= found;
      if (found === 0 && search.isWanted !== null && isAllTooOld(lines, search))
        return { index, offset: end };
      end = start;
    }
  }
  return { index: 0, offset: 0 };
}

/** Returns the first record at or after `offset`. */
async function recordFrom(
  handle: FileHandle,
  offset: number,
): Promise<{ start: number; record: LogRecord } | null> {
  const bytes = await readBytes(handle, offset, offset + 2 * READ_BYTES);
  const begin = offset === 0 ? 0 : bytes.indexOf(LINE_FEED) + 1;
  const end = bytes.indexOf(LINE_FEED, begin);
  if ((begin === 0 && offset > 0) || end < 0) return null;
  const [record] = parseLines(bytes.subarray(begin, end + 1));
  return record === undefined ? null : { start: offset + begin, record };
}

/** Returns a position before which all records are older than `sinceMs`. Records are assumed to be in time order. */
export async function findSince(files: readonly LogFile[], sinceMs: number): Promise<LogPosition> {
  for (const [index, { handle }] of [...files.entries()].reverse()) {
    const first = await recordFrom(handle, 0);
    if (first === null || first.record.timestampMs >= sinceMs) continue;
    let older = 0;
    let newer = (await handle.stat()).size;
    while (newer - older > READ_BYTES) {
      const middle = Math.floor((older + newer) / 2);
      const found = await recordFrom(handle, middle);
      if (found !== null && found.start < newer && found.record.timestampMs < sinceMs) older = found.start;
      else newer = middle;
    }
    return { index, offset: older };
  }
  return { index: 0, offset: 0 };
}
