import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { LogOptions } from '../../../proto/messages.ts';
import { createLineReader, type LineReader } from './line-reader.ts';
import { closeFiles, type LogFile, type LogRecord, openLogFiles } from './log-files.ts';
import { findSince, findTail, type LogPosition } from './log-search.ts';

const FOLLOW_PERIOD_MS = 100;
const LOSS_TEXT = 'skep: lines of this log were removed by rotation before they could be read\n';

export interface FollowLog {
  readonly clock: Clock;
  /** Returns false when the log is complete. */
  readonly isLive: () => boolean;
  readonly signal: AbortSignal;
}

function isWanted(record: LogRecord, options: LogOptions): boolean {
  if (options.sinceMs !== undefined && record.timestampMs < options.sinceMs) return false;
  return options.untilMs === undefined || record.timestampMs <= options.untilMs;
}

function findStart(files: readonly LogFile[], options: LogOptions): Promise<LogPosition> {
  const { tail, sinceMs, untilMs } = options;
  if (tail >= 0) {
    const isBounded = sinceMs !== undefined || untilMs !== undefined;
    return findTail(files, {
      count: tail,
      isWanted: isBounded ? (record) => isWanted(record, options) : null,
      isTooOld: (record) => sinceMs !== undefined && record.timestampMs < sinceMs,
    });
  }
  return sinceMs === undefined ? Promise.resolve({ index: 0, offset: 0 }) : findSince(files, sinceMs);
}

async function openAt(path: string, files: readonly LogFile[], options: LogOptions): Promise<LineReader> {
  try {
    return await createLineReader(path, files, await findStart(files, options));
  } catch (thrown) {
    await closeFiles(files);
    throw thrown;
  }
}

async function bytesAhead(reader: LineReader): Promise<number> {
  const sizes = await Promise.all(reader.files().map(async ({ handle }) => (await handle.stat()).size));
  return sizes.reduce((sum, size) => sum + size, 0) - reader.position().offset;
}

/** Reports whether the records are later than the requested time. */
function isPast(records: readonly LogRecord[], { untilMs }: LogOptions): boolean {
  return (
    untilMs !== undefined && records.length > 0 && records.every(({ timestampMs }) => timestampMs > untilMs)
  );
}

/** Reads only what exists now, because a log can grow faster than it is read. */
async function* readExisting(reader: LineReader, options: LogOptions): AsyncGenerator<readonly LogRecord[]> {
  for (let remainingBytes = await bytesAhead(reader); remainingBytes > 0;) {
    const batch = await reader.read();
    if (batch === null) break;
    remainingBytes -= batch.bytes;
    yield batch.records.filter((record) => isWanted(record, options));
    if (isPast(batch.records, options)) return;
  }
  if (options.tail !== 0) yield reader.end().filter((record) => isWanted(record, options));
}

async function* followLines(
  reader: LineReader,
  options: LogOptions,
  { clock, isLive, signal }: FollowLog,
): AsyncGenerator<readonly LogRecord[]> {
  while (!signal.aborted) {
    // Check before the read, so that the last lines of a container that has just exited are included.
    const live = isLive();
    const batch = await reader.read();
    if (batch !== null) {
      yield batch.records.filter((record) => isWanted(record, options));
      if (isPast(batch.records, options)) return;
      continue;
    }
    const { grew, lost } = await reader.check();
    if (lost) {
      const timestampMs = clock.nowMs();
      yield reader.end().filter((record) => isWanted(record, options));
      yield [{ stream: 'stderr', timestampMs, time: new Date(timestampMs).toISOString(), text: LOSS_TEXT }];
    }
    if (grew) continue;
    if (!live || clock.nowMs() > (options.untilMs ?? Number.POSITIVE_INFINITY)) {
      yield reader.end().filter((record) => isWanted(record, options));
      return;
    }
    await pause(clock, FOLLOW_PERIOD_MS);
  }
}

/**
 * Reads the lines of a json-file log in batches, across all rotated files, oldest first. With `follow` it continues
 * until the signal aborts or `isLive` returns false. `tail` counts lines within the time limits.
 */
export async function* readLog(
  path: string,
  options: LogOptions,
  follow: FollowLog,
): AsyncGenerator<readonly LogRecord[]> {
  let files = await openLogFiles(path);
  while (files.length === 0) {
    if (!options.follow || follow.signal.aborted || !follow.isLive()) return;
    await pause(follow.clock, FOLLOW_PERIOD_MS);
    files = await openLogFiles(path);
  }
  const reader = await openAt(path, files, options);
  try {
    yield* options.follow ? followLines(reader, options, follow) : readExisting(reader, options);
  } finally {
    await reader.close();
  }
}
