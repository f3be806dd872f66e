import type { Clock } from '../lib/seams.ts';

/** With `follow`, how long lines are held back in case an idle log produces an earlier line. */
const QUIET_MS = 100;

interface Timed {
  readonly timestampMs: number;
}

interface Reader<Line> {
  readonly source: AsyncGenerator<readonly Line[]>;
  /** Lines that were read but not returned yet, oldest first. */
  lines: readonly Line[];
  next: Promise<void> | undefined;
  /** True if the pending read has taken longer than QUIET_MS, so the merge no longer waits for this log. */
  isQuiet: boolean;
  isDone: boolean;
}

function readMore<Line>(reader: Reader<Line>): void {
  if (reader.isDone || reader.next !== undefined || reader.lines.length > 0) return;
  reader.next = reader.source.next().then((result) => {
    reader.next = undefined;
    reader.isQuiet = false;
    if (result.done === true) reader.isDone = true;
    else reader.lines = result.value;
  });
  // Errors are handled where the promise is awaited.
  reader.next.catch(() => undefined);
}

/** The position of a merge in the buffered lines of a log. */
interface Head<Line> {
  readonly reader: Reader<Line>;
  at: number;
}

/** Takes the earliest line; undefined when a log has no buffered lines but could still produce an earlier one. */
function takeEarliest<Line extends Timed>(heads: readonly Head<Line>[]): Line | undefined {
  let earliest: Line | undefined;
  let earliestHead: Head<Line> | undefined;
  for (const head of heads) {
    const { lines, isDone, isQuiet } = head.reader;
    const line = lines[head.at];
    if (line === undefined && !isDone && !isQuiet) return undefined;
    if (line !== undefined && (earliest === undefined || line.timestampMs < earliest.timestampMs)) {
      earliest = line;
      earliestHead = head;
    }
  }
  if (earliestHead !== undefined) earliestHead.at++;
  return earliest;
}

function takeInOrder<Line extends Timed>(readers: readonly Reader<Line>[]): readonly Line[] {
  const taken: Line[] = [];
  const heads = readers.map((reader) => ({ reader, at: 0 }));
  for (let line = takeEarliest(heads); line !== undefined; line = takeEarliest(heads)) taken.push(line);
  for (const { reader, at } of heads) reader.lines = reader.lines.slice(at);
  return taken;
}

/** Returns true when one of the reads has ended, false after the time limit. */
async function waitForOne(reads: readonly Promise<void>[], clock: Clock, limitMs?: number): Promise<boolean> {
  if (limitMs === undefined) {
    await Promise.race(reads);
    return true;
  }
  let cancel = () => {};
  const timeout = new Promise<false>((resolve) => {
    cancel = clock.schedule(limitMs, () => resolve(false));
  });
  try {
    return await Promise.race([...reads.map((read) => read.then(() => true)), timeout]);
  } finally {
    cancel();
  }
}

/** Merges the lines of several logs by time. With `follow`, a late line from an idle log may be out of order. */
export async function* mergeByTime<Line extends Timed>(
  sources: readonly AsyncGenerator<readonly Line[]>[],
  follow: boolean,
  clock: Clock,
): AsyncGenerator<readonly Line[]> {
  const readers = sources.map(
    (source): Reader<Line> => ({ source, lines: [], next: undefined, isQuiet: false, isDone: false }),
  );
  try {
    for (;;) {
      for (const reader of readers) readMore(reader);
      const lines = takeInOrder(readers);
      if (lines.length > 0) yield lines;
      const reads = readers.flatMap(({ next }) => next ?? []);
      if (reads.length === 0 && readers.every(({ isDone }) => isDone)) return;
      if (lines.length > 0 || reads.length === 0) continue;
      const isWaitingForOthers = follow && readers.some((reader) => reader.lines.length > 0);
      if (await waitForOne(reads, clock, isWaitingForOthers ? QUIET_MS : undefined)) continue;
      for (const reader of readers) if (reader.next !== undefined) reader.isQuiet = true;
    }
  } finally {
    await Promise.allSettled(readers.map(({ source }) => source.return(undefined)));
  }
}
