import { type FileHandle, open, stat } from 'node:fs/promises';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import {
  type AccessCounts,
  createAccessCounts,
  type RequestsByTask,
  type ServiceRequests,
} from './core/access-counts.ts';

/** How often the log is read. A busy node needs much longer to fill a log file. */
const CHECK_MS = 5_000;
/** The number of bytes that are read in one turn of the event loop. */
const PIECE_BYTES = 256 * 1024;

/** Counts the requests in the access log of this node from now on. */
export interface AccessLog {
  /** Reads the new lines of the log, and resolves with all requests counted so far. */
  requests(): Promise<readonly ServiceRequests[]>;
  /** Returns requests by service name. A service is counted from its first call to the first call without it. */
  requestsByTask(
    services: readonly string[],
    isLive: (taskId: string) => boolean,
  ): Promise<ReadonlyMap<string, RequestsByTask>>;
  close(): Promise<void>;
}

interface Reading {
  readonly path: string;
  readonly counts: AccessCounts;
  file: FileHandle | undefined;
  offset: number;
  /** The start of a line that is not complete yet. */
  partial: string;
}

/** Starts at the end of the file, because earlier requests were counted by an earlier daemon. */
export async function followAccessLog(path: string, clock: Clock): Promise<AccessLog> {
  const reading: Reading = { path, counts: createAccessCounts(), file: undefined, offset: 0, partial: '' };
  reading.file = await open(path, 'r').catch(() => undefined);
  reading.offset = (await reading.file?.stat())?.size ?? 0;
  let busy: Promise<void> = Promise.resolve();
  const catchUp = () => {
    busy = busy.then(() => readNewRecords(reading)).catch(() => undefined);
    return busy;
  };
  const stop = runPeriodically(clock, CHECK_MS, catchUp);
  return {
    async requests() {
      await catchUp();
      return reading.counts.read();
    },
    async requestsByTask(services, isLive) {
      // Earlier requests do not belong to the services that are counted from now on.
      await catchUp();
      reading.counts.countTasks(services, clock.nowMs());
      return reading.counts.readTasks(isLive);
    },
    async close() {
      stop();
      await busy;
      await reading.file?.close();
    },
  };
}

/** Reads the rest of the open file, and continues with the new one after a rotation. */
async function readNewRecords(reading: Reading): Promise<void> {
  await readFile(reading);
  const [current, opened] = await Promise.all([
    stat(reading.path).catch(() => undefined),
    reading.file?.stat(),
  ]);
  if (current === undefined || current.ino === opened?.ino) return;
  await readFile(reading);
  await reading.file?.close();
  reading.file = await open(reading.path, 'r');
  reading.offset = 0;
  reading.partial = '';
  await readFile(reading);
}

async function readFile(reading: Reading): Promise<void> {
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  while (reading.file !== undefined) {
    const { bytesRead } = await reading.file.read(piece, 0, PIECE_BYTES, reading.offset);
    if (bytesRead === 0) return;
    reading.offset += bytesRead;
    // The counted fields are ASCII.
    const text = reading.partial + piece.toString('latin1', 0, bytesRead);
    const end = text.lastIndexOf('\n') + 1;
    reading.partial = text.slice(end);
    reading.counts.add(text.slice(0, end));
  }
}
