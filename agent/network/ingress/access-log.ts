import { type FileHandle, open, stat } from 'node:fs/promises';
import type { Clock } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { pathExists } from '../../../platform/files.ts';
import { createAccessCounts, type RequestsByTask, type ServiceRequests } from './core/access-counts.ts';

/** How often the log is read. Even a busy node takes much longer to fill a file, so no rotation is missed. */
const READ_INTERVAL_MS = 5_000;
/** For how long after a request its service counts as one with visitors. */
const VISIT_MS = 15_000;
const SPARE_POLL_MS = 250;
/** The number of bytes that are read in one turn of the event loop. */
const PIECE_BYTES = 256 * 1024;
/** The part of the log that a new daemon reads for the last answers of tasks. */
const RECALLED_BYTES = 4 * 1024 * 1024;

interface LogReader {
  readonly path: string;
  readonly onLines: (lines: string) => void;
  file: FileHandle | undefined;
  offset: number;
  /** The start of a line that is not complete yet. */
  partial: string;
}

/** Counts the requests in the access log of this node from now on. */
export type AccessLog = Awaited<ReturnType<typeof followAccessLog>>;

/** An earlier daemon has counted the requests so far, but an update that goes on is still judged by the last of them. */
export async function followAccessLog(path: string, sparePath: string, clock: Clock) {
  const counts = createAccessCounts();
  const unread = { file: undefined, offset: 0, partial: '' };
  const reader: LogReader = { path, onLines: counts.add, ...unread };
  const spare: LogReader = { path: sparePath, onLines: counts.addSpare, ...unread };
  reader.file = await open(path, 'r').catch(() => undefined);
  reader.offset = Math.max(0, ((await reader.file?.stat())?.size ?? 0) - RECALLED_BYTES);
  const readLog = inTurn(() => readNewRecords(reader));
  const readSpare = inTurn(() => readSpareRecords(spare));
  /** On a disk that hangs, a read may wait for a write. The spare file then has the new records. */
  async function catchUp(): Promise<void> {
    const spareFound = Promise.withResolvers<void>();
    const stopLooking = runPeriodically(clock, SPARE_POLL_MS, async () => {
      await readSpare();
      if (spare.file !== undefined) spareFound.resolve();
    });
    await Promise.race([readLog(), spareFound.promise]);
    stopLooking();
    await readSpare();
  }
  await readLog();
  await readSpare();
  counts.reset();
  const stop = runPeriodically(clock, READ_INTERVAL_MS, catchUp);
  const visitedAtMs = new Map<string, number>();
  return {
    /** Reads the new lines of the log, and resolves with all requests counted so far. */
    async requests(): Promise<readonly ServiceRequests[]> {
      await catchUp();
      return counts.read();
    },
    /** Returns per-task requests by service name. Counts only `services`; the counters of all others are dropped. */
    async requestsByTask(
      services: readonly string[],
      isLive: (taskId: string) => boolean,
    ): Promise<ReadonlyMap<string, RequestsByTask>> {
      // Catch up first, so that newly listed services do not count earlier requests.
      await catchUp();
      counts.countTasks(services, clock.nowMs());
      return counts.readTasks(isLive);
    },
    /** Returns the names of the services that have had requests lately. */
    visitedServices(): ReadonlySet<string> {
      const nowMs = clock.nowMs();
      for (const name of counts.takeVisited()) visitedAtMs.set(name, nowMs);
      for (const [name, atMs] of visitedAtMs) if (Math.abs(nowMs - atMs) > VISIT_MS) visitedAtMs.delete(name);
      return new Set(visitedAtMs.keys());
    },
    lastAnswers: counts.lastAnswers,
    judge: counts.judge,
    setReadyTasks: counts.setReadyTasks,
    async close() {
      stop();
      await Promise.all([readLog(), readSpare()]);
      await Promise.all([reader.file?.close(), spare.file?.close()]);
    },
  };
}

/** Returns a function that reads once the read before has ended. Calls that wait for the same read share the next one. */
function inTurn(read: () => Promise<void>): () => Promise<void> {
  let last = Promise.resolve();
  let isNextWaiting = false;
  return () => {
    if (isNextWaiting) return last;
    isNextWaiting = true;
    last = last.then(() => {
      isNextWaiting = false;
      return read().catch(() => undefined);
    });
    return last;
  };
}

/** The writer removes the spare file once the log has worked for a while. */
async function readSpareRecords(spare: LogReader): Promise<void> {
  await readNewRecords(spare);
  if (spare.file === undefined || (await pathExists(spare.path))) return;
  await readToEnd(spare);
  const { file } = spare;
  spare.file = undefined;
  await file.close();
}

/** Reads the rest of the open file, and continues with the new one after a rotation. */
async function readNewRecords(reader: LogReader): Promise<void> {
  await readToEnd(reader);
  const [current, opened] = await Promise.all([
    stat(reader.path).catch(() => undefined),
    reader.file?.stat(),
  ]);
  if (current === undefined || current.ino === opened?.ino) return;
  await readToEnd(reader);
  const previous = reader.file;
  reader.file = await open(reader.path, 'r');
  reader.offset = 0;
  reader.partial = '';
  await previous?.close();
  await readToEnd(reader);
}

async function readToEnd(reader: LogReader): Promise<void> {
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  while (reader.file !== undefined) {
    const { bytesRead } = await reader.file.read(piece, 0, PIECE_BYTES, reader.offset);
    if (bytesRead === 0) return;
    reader.offset += bytesRead;
    // Latin-1 is enough, because the counted fields are ASCII.
    const text = reader.partial + piece.toString('latin1', 0, bytesRead);
    const end = text.lastIndexOf('\n') + 1;
    reader.partial = text.slice(end);
    reader.onLines(text.slice(0, end));
  }
}
