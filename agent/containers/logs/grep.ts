import { dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import type { LogOptions } from '../../../proto/messages.ts';
import type { LogRecord } from './log-files.ts';
import { type FollowLog, readLog } from './read-log.ts';

const IDLE_MS = 30_000;
/** The most that is held back for `tail`. Beyond it, the reader gets more lines than it asked for. */
const MAX_HELD_BYTES = 8 * 1024 * 1024;

/** Reports for each text whether it matches. */
export type Matcher = (pattern: string, texts: readonly string[]) => Promise<readonly boolean[]>;

interface Thread {
  readonly worker: Worker;
  /** The thread answers in the order of the requests. */
  readonly waiting: { resolve(matches: readonly boolean[]): void; reject(error: SkepError): void }[];
}

function startThread(onEnd: (thread: Thread) => void): Thread {
  const thisFile = fileURLToPath(import.meta.url);
  const worker = new Worker(join(dirname(thisFile), `grep-thread${extname(thisFile)}`), { name: 'grep' });
  const thread: Thread = { worker, waiting: [] };
  const end = (cause?: unknown): void => {
    onEnd(thread);
    for (const { reject } of thread.waiting.splice(0))
      reject(new SkepError('UNAVAILABLE', 'cannot search the logs', { cause }));
  };
  worker.on('message', (matches: readonly boolean[]) => thread.waiting.shift()?.resolve(matches));
  worker.on('error', end);
  worker.on('exit', () => end());
  return thread;
}

/** Returns a matcher whose thread exists only while there are searches. */
export function createMatcher(clock: Clock): { readonly match: Matcher; close(): void } {
  let current: Thread | undefined;
  let cancelIdleTimer = (): void => undefined;
  const close = (): void => {
    cancelIdleTimer();
    void current?.worker.terminate();
    current = undefined;
  };
  const match: Matcher = async (pattern, texts) => {
    cancelIdleTimer();
    current ??= startThread((ended) => {
      if (current === ended) current = undefined;
    });
    const thread = current;
    const matches = await new Promise<readonly boolean[]>((resolve, reject) => {
      thread.waiting.push({ resolve, reject });
      thread.worker.postMessage({ pattern, texts });
    });
    if (thread === current && thread.waiting.length === 0) cancelIdleTimer = clock.schedule(IDLE_MS, close);
    return matches;
  };
  return { match, close };
}

/** Yields the last `count` lines of a source that ends; all for a negative count. */
export async function* lastLines<Line>(
  source: AsyncIterable<readonly Line[]>,
  count: number,
  sizeOf: (line: Line) => number,
): AsyncGenerator<readonly Line[]> {
  if (count < 0) return yield* source;
  const held: (readonly Line[])[] = [];
  const sizeOfAll = (lines: readonly Line[]) => lines.reduce((sum, line) => sum + sizeOf(line), 0);
  let lines = 0;
  let bytes = 0;
  for await (const batch of source) {
    if (batch.length > 0) held.push(batch);
    lines += batch.length;
    bytes += sizeOfAll(batch);
    while (held.length > 0 && (lines > count || bytes > MAX_HELD_BYTES)) {
      const oldest = held.shift() ?? [];
      const isSurplus = lines > count;
      const gone = isSurplus ? oldest.slice(0, lines - count) : oldest;
      if (gone.length < oldest.length) held.unshift(oldest.slice(gone.length));
      lines -= gone.length;
      bytes -= sizeOfAll(gone);
      if (!isSurplus) yield gone;
    }
  }
  yield* held;
}

export interface SearchLog extends FollowLog {
  readonly match: Matcher;
  /** Called for each batch that was read, also if nothing in it matches. */
  readonly onProgress: () => void;
}

async function* matchingLines(path: string, options: LogOptions, search: SearchLog) {
  const { grep = '' } = options;
  for await (const records of readLog(path, options, search)) {
    if (search.signal.aborted) return;
    const texts = grep === '' ? [] : records.map(({ text }) => text);
    const matches = texts.length === 0 ? undefined : await search.match(grep, texts);
    search.onProgress();
    yield matches === undefined ? records : records.filter((_, index) => matches[index]);
  }
}

/** Like {@link readLog}, but only the lines that match `grep`. `tail` counts these. */
export async function* searchLog(
  path: string,
  options: LogOptions,
  search: SearchLog,
): AsyncGenerator<readonly LogRecord[]> {
  const { grep = '', tail, follow, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = options;
  if (grep === '' || tail <= 0) return yield* matchingLines(path, options, search);
  const nowMs = search.clock.nowMs();
  const past = {
    ...options,
    tail: -1,
    follow: false,
    ...(follow && { untilMs: Math.min(untilMs, nowMs - 1) }),
  };
  yield* lastLines(matchingLines(path, past, search), tail, ({ text }) => text.length);
  if (follow) yield* matchingLines(path, { ...options, tail: -1, sinceMs: Math.max(sinceMs, nowMs) }, search);
}
