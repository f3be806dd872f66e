import { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { createHistogram, type Distribution } from '../../lib/time/histogram.ts';
import { syncFolder, writeFully } from '../../platform/files.ts';
import type { EntryId } from './core/entry.ts';
import {
  damagedLog,
  emptyContent,
  encodeBatch,
  HELP_DAMAGED,
  isRestartSegment,
  type LogContent,
  type LogEntry,
  lastIndexOf,
  readRecords,
  restartRecord,
  termAt,
} from './core/log-records.ts';
import { decodeSegmentHeader, encodeSegmentHeader } from './core/log-segment.ts';
import type { HardState } from './core/message.ts';
import { type KeyOrRing, newestKey, whileWriting } from './keys/key-ring.ts';
import { createSealer, newSalt, type Sealer, sealerOfFile } from './seal.ts';
import { isTemporary, putFile } from './unfinished-file.ts';

export type { LogEntry } from './core/log-records.ts';

/** The size at which the log continues in a new file. Entries can only be removed with their whole file. */
const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024;
/** Makes writes durable when they return (open(2), O_DSYNC), a third faster than a separate fdatasync. */
const WRITE_THROUGH = constants.O_RDWR | constants.O_DSYNC;
/** Histogram buckets for the duration of a write: from a disk with its own cache to a failing one. */
const WRITE_SECONDS = [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 4.096];
export const SEGMENT_NAME = /^log-(\d{16})\.segment$/;

export function segmentFile(folder: string, number: number): string {
  return path.join(folder, `log-${String(number).padStart(16, '0')}.segment`);
}

export interface DiskLogOptions {
  readonly folder: string;
  /** New segments are sealed with the newest key at the time of their creation. */
  readonly key: KeyOrRing;
  readonly log: Log;
  readonly segmentBytes?: number;
  /** The index of the snapshot that the log continues; 0 if there is none. */
  readonly afterIndex: number;
  /** Set if that snapshot came from the leader. If a crash left the old log behind, the log restarts after it. */
  readonly received?: EntryId;
  /** Called for each entry above `afterIndex`, in order, while the log opens. */
  readonly replay: (entry: LogEntry) => void;
}

/**
 * The log on disk, which consists of files called segments. Calls of `append`, `restartAfter` and `startSegment` must
 * not overlap.
 */
export interface DiskLog {
  lastIndex(): number;
  /** Returns the term of the last entry; 0 if there is none. */
  lastTerm(): number;
  /** Returns the last hard state written; undefined if the log contains none. */
  hardState(): HardState | undefined;
  /**
   * Writes the hard state, if any, and the entries as one batch; resolves once all is durable. The entries continue the
   * log or replace its end from their first index on. After an error the content of the disk is unknown, so every later
   * call rejects too (UNAVAILABLE).
   */
  append(entries: readonly LogEntry[], hardState?: HardState): Promise<void>;
  /** Drops every entry and continues the log after a snapshot that is already durable. */
  restartAfter(snapshot: EntryId, hardState?: HardState): Promise<void>;
  /** Continues the log in a new segment with the newest key, so that all earlier segments can be removed. */
  startSegment(): Promise<void>;
  /** Removes the segments whose entries are covered by a durable snapshot at `index`. */
  removeThrough(index: number): Promise<void>;
  /** Returns the duration of each batch write since the log was opened, in seconds. */
  writeSeconds(): Distribution;
  close(): Promise<void>;
}

interface SegmentFile {
  readonly file: string;
  /** Increases from file to file. Usually equal to `firstIndex`, but higher after entries were replaced. */
  readonly number: number;
  readonly firstIndex: number;
}

type SegmentName = Omit<SegmentFile, 'firstIndex'>;

interface ActiveSegment extends SegmentFile {
  readonly handle: FileHandle;
  readonly sealer: Sealer;
  byteLength: number;
  isEmpty: boolean;
}

interface RunningState {
  readonly folder: string;
  readonly key: KeyOrRing;
  readonly segmentBytes: number;
  segments: SegmentFile[];
  active: ActiveSegment;
  lastIndex: number;
  lastTerm: number;
  hardState: HardState | undefined;
}

/**
 * Opens and replays the log in `folder`, which is created if missing. Truncates an interrupted last write and logs a
 * message about it. Throws DATA_LOSS with file and offset for any other damage, and FAILED_PRECONDITION for a wrong
 * key.
 */
export async function openDiskLog(options: DiskLogOptions): Promise<DiskLog> {
  const { folder, key, afterIndex } = options;
  const segmentBytes = options.segmentBytes ?? DEFAULT_SEGMENT_BYTES;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await syncFolder(path.dirname(folder));
  const names = await findSegments(folder);
  const { content, active, segments } = await readSegments(names, options);
  const { received } = options;
  const mustRestart = received !== undefined && !followsSnapshot(content, received);
  if (!mustRestart && lastIndexOf(content) < afterIndex) {
    await active?.handle.close();
    throw new SkepError(
      'DATA_LOSS',
      `the log in ${folder} ends at ${lastIndexOf(content)}, before the snapshot`,
      { help: HELP_DAMAGED },
    );
  }
  const state: RunningState = {
    folder,
    key,
    segmentBytes,
    segments,
    active: active ?? (await createSegment(folder, key, { number: afterIndex + 1, lastIndex: afterIndex })),
    lastIndex: lastIndexOf(content),
    lastTerm: termAt(content, lastIndexOf(content)) ?? 0,
    hardState: content.hardState,
  };
  if (segments.length === 0) state.segments = [state.active];
  if (mustRestart) await restartLog(state, received);
  else for (const entry of content.entries) if (entry.index > afterIndex) options.replay(entry);
  return runningLog(state);
}

function followsSnapshot(content: LogContent, { index, term }: EntryId): boolean {
  return content.restartIndex >= index || termAt(content, index) === term;
}

function runningLog(state: RunningState): DiskLog {
  let failure: SkepError | undefined;
  const writeSeconds = createHistogram(WRITE_SECONDS);

  /** Runs a write. After the first error, all later ones fail too. */
  const guarded = async (step: () => Promise<void>): Promise<void> => {
    if (failure !== undefined) throw failure;
    try {
      await step();
    } catch (cause) {
      failure = new SkepError('UNAVAILABLE', `cannot write the log in ${state.folder}`, {
        help: 'check the disk, then restart this manager',
        cause,
      });
      throw failure;
    }
  };

  return {
    lastIndex: () => state.lastIndex,
    lastTerm: () => state.lastTerm,
    hardState: () => state.hardState,
    append: (entries, hardState) =>
      guarded(async () => {
        if (state.active.byteLength >= state.segmentBytes) await nextSegment(state);
        const { active } = state;
        const batch = encodeBatch(active.sealer, state.lastIndex, entries, hardState);
        const startedAtMs = performance.now();
        await writeFully(active.handle, batch, active.byteLength);
        writeSeconds.observe((performance.now() - startedAtMs) / 1_000);
        active.byteLength += batch.byteLength;
        active.isEmpty &&= entries.length === 0;
        const last = entries.at(-1);
        state.lastIndex = last?.index ?? state.lastIndex;
        state.lastTerm = last?.term ?? state.lastTerm;
        state.hardState = hardState ?? state.hardState;
      }),
    restartAfter: (snapshot, hardState) =>
      guarded(async () => {
        state.hardState = hardState ?? state.hardState;
        await restartLog(state, snapshot);
      }),
    startSegment: () => guarded(() => nextSegment(state)),
    removeThrough: async (index) => {
      // The newest segment always stays: it records where the log continues.
      const firstKept = state.segments.findIndex((_, position) => {
        const next = state.segments[position + 1];
        return next === undefined || next.firstIndex > index + 1;
      });
      const old = state.segments.slice(0, firstKept);
      for (const segment of old) {
        // Oldest first, so that a crash leaves no gap.
        await rm(segment.file, { force: true });
        state.segments = state.segments.filter((other) => other !== segment);
      }
      if (old.length > 0) await syncFolder(state.folder);
    },
    writeSeconds: writeSeconds.read,
    close: () => state.active.handle.close(),
  };
}

async function nextSegment(state: RunningState): Promise<void> {
  // An empty segment can be reused, unless its key is being replaced.
  const hasNewestKey = state.active.sealer.key === newestKey(state.key);
  if (state.active.isEmpty && hasNewestKey) return;
  try {
    await switchSegment(state, undefined);
  } catch (thrown) {
    if (!hasNewestKey || systemCodeOf(thrown) !== 'ENOSPC') throw thrown;
    // The present segment has room reserved (log-room.ts), and can go on as long as it is the last one.
    if ((await findSegments(state.folder)).at(-1)?.number !== state.active.number) throw thrown;
  }
}

async function restartLog(state: RunningState, snapshot: EntryId): Promise<void> {
  await switchSegment(state, snapshot);
  state.lastIndex = snapshot.index;
  state.lastTerm = snapshot.term;
}

async function switchSegment(state: RunningState, restart: EntryId | undefined): Promise<void> {
  const lastIndex = restart?.index ?? state.lastIndex;
  const number = Math.max(state.active.number + 1, lastIndex + 1);
  const { hardState } = state;
  const next = await createSegment(state.folder, state.key, { number, lastIndex, restart, hardState });
  await state.active.handle.close();
  state.active = next;
  state.segments = [...state.segments, next];
}

interface NewSegment {
  readonly number: number;
  readonly lastIndex: number;
  /** The snapshot after which the log restarts. */
  readonly restart?: EntryId | undefined;
  /** Written to each segment, because the earlier ones may be removed. */
  readonly hardState?: HardState | undefined;
}

function createSegment(folder: string, key: KeyOrRing, segment: NewSegment): Promise<ActiveSegment> {
  return whileWriting(key, () => writeSegment(folder, key, segment));
}

async function writeSegment(folder: string, key: KeyOrRing, segment: NewSegment): Promise<ActiveSegment> {
  const { number, lastIndex, restart, hardState } = segment;
  const file = segmentFile(folder, number);
  const sealer = createSealer(key, newSalt());
  const firstIndex = lastIndex + 1;
  const parts = [encodeSegmentHeader({ salt: sealer.salt, keyCheck: sealer.keyCheck, firstIndex })];
  if (restart !== undefined) parts.push(restartRecord(sealer, restart.index, restart.term));
  if (hardState !== undefined) parts.push(encodeBatch(sealer, lastIndex, [], hardState));
  await putFile(file, parts);
  const byteLength = parts.reduce((sum, part) => sum + part.byteLength, 0);
  return {
    file,
    number,
    firstIndex,
    handle: await open(file, WRITE_THROUGH),
    sealer,
    byteLength,
    isEmpty: true,
  };
}

async function findSegments(folder: string): Promise<SegmentName[]> {
  const segments: SegmentName[] = [];
  for (const name of (await readdir(folder)).sort()) {
    const digits = SEGMENT_NAME.exec(name)?.[1];
    const file = path.join(folder, name);
    if (digits !== undefined) segments.push({ file, number: Number(digits) });
    else if (isTemporary(name) && SEGMENT_NAME.test(name.slice(0, name.lastIndexOf('.')))) {
      await rm(file, { force: true });
    }
  }
  return segments;
}

interface LoadedLog {
  readonly content: LogContent;
  readonly active: ActiveSegment | undefined;
  readonly segments: SegmentFile[];
}

async function readSegments(names: readonly SegmentName[], options: DiskLogOptions): Promise<LoadedLog> {
  const { afterIndex, folder, received } = options;
  if (names.length === 0) {
    if (afterIndex !== 0 && received === undefined)
      throw missingEntries(folder, afterIndex, 'there is no log');
    return { content: emptyContent(afterIndex), active: undefined, segments: [] };
  }
  const segments: SegmentFile[] = [];
  let content: LogContent | undefined;
  let active: ActiveSegment | undefined;
  for (const [index, name] of names.entries()) {
    const read = await readHeader(name, options.key);
    content ??= emptyContent(read.firstIndex - 1);
    if (index === 0 && read.firstIndex > afterIndex + 1) {
      throw missingEntries(folder, afterIndex, `the log begins at ${read.firstIndex}`);
    }
    if (!isRestartSegment(read.bytes) && read.firstIndex !== lastIndexOf(content) + 1) {
      const gap = `entries ${lastIndexOf(content) + 1} to ${read.firstIndex - 1} are missing before it`;
      throw damagedLog(name.file, 0, gap);
    }
    segments.push({ ...name, firstIndex: read.firstIndex });
    active = await readSegment(read, index === names.length - 1, content, options);
  }
  return { content: content ?? emptyContent(afterIndex), active, segments };
}

function missingEntries(folder: string, afterIndex: number, found: string): SkepError {
  return new SkepError('DATA_LOSS', `log entries after ${afterIndex} are missing in ${folder}: ${found}`, {
    help: HELP_DAMAGED,
  });
}

interface LoadedSegment extends SegmentFile {
  readonly bytes: Buffer;
  readonly sealer: Sealer;
}

async function readHeader({ file, number }: SegmentName, key: KeyOrRing): Promise<LoadedSegment> {
  const bytes = await readFile(file);
  const header = decodeSegmentHeader(bytes);
  if (header === undefined) throw damagedLog(file, 0, 'the header is damaged');
  const { firstIndex } = header;
  if (firstIndex > number) throw damagedLog(file, 0, 'the file name belongs to another segment');
  const sealer = sealerOfFile(key, file, header.salt, header.keyCheck);
  return { file, number, firstIndex, bytes, sealer };
}

/** Reads a segment into `content`. Returns the last segment open for writing, without any interrupted write. */
async function readSegment(
  segment: LoadedSegment,
  isLast: boolean,
  content: LogContent,
  options: DiskLogOptions,
): Promise<ActiveSegment | undefined> {
  const { file, bytes, sealer, number, firstIndex } = segment;
  const byteLength = readRecords({ file, bytes, sealer, isLast }, content);
  if (!isLast) return undefined;
  const handle = await open(file, WRITE_THROUGH);
  if (byteLength < bytes.byteLength) {
    options.log('warn', 'Truncated the log after an interrupted write.', {
      file,
      offset: byteLength,
      bytes: bytes.byteLength - byteLength,
    });
    await handle.truncate(byteLength);
  }
  // Data that a killed process wrote may still be only in the page cache. Sync it, because the log now relies on it.
  await handle.sync();
  const isEmpty = lastIndexOf(content) < firstIndex;
  return { file, number, firstIndex, handle, sealer, byteLength, isEmpty };
}
