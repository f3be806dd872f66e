import type { Event } from '../lib/domain/objects.ts';
import { SkepError } from '../lib/errors.ts';

const MAX_HISTORY = 1_000;
/** A reader with more unread events is disconnected. */
const MAX_UNREAD = 10_000;

interface Reader {
  waiting: Event[];
  wakeUp: () => void;
}

/** Keeps recent events, and passes new events on to readers. */
export type EventLog = ReturnType<typeof createEventLog>;

export function createEventLog() {
  const readers = new Set<Reader>();
  let history: readonly Event[] = [];
  return {
    add(events: readonly Event[]) {
      if (events.length === 0) return;
      history = [...history, ...events].slice(-MAX_HISTORY);
      for (const reader of readers) {
        reader.waiting.push(...events.slice(0, MAX_UNREAD + 1 - reader.waiting.length));
        reader.wakeUp();
      }
    },
    /**
     * Returns the events from `sinceMs` on, or only new events if `sinceMs` is undefined. Ends when the signal aborts.
     * Throws RESOURCE_EXHAUSTED if the reader is too slow.
     */
    async *read(sinceMs: number | undefined, signal: AbortSignal): AsyncGenerator<readonly Event[]> {
      const past = sinceMs === undefined ? [] : history.filter(({ timeMs }) => timeMs >= sinceMs);
      const reader: Reader = { waiting: [...past], wakeUp: () => undefined };
      readers.add(reader);
      const end = () => reader.wakeUp();
      signal.addEventListener('abort', end);
      try {
        for (;;) {
          const events = reader.waiting;
          if (events.length > MAX_UNREAD) {
            throw new SkepError('RESOURCE_EXHAUSTED', 'the client reads events too slowly');
          }
          reader.waiting = [];
          if (events.length > 0) yield events;
          else if (signal.aborted) return;
          else {
            await new Promise<void>((resolve) => {
              reader.wakeUp = resolve;
            });
          }
        }
      } finally {
        signal.removeEventListener('abort', end);
        readers.delete(reader);
      }
    },
    readers: () => readers.size,
  };
}

export async function* messagesOf(
  read: EventLog['read'],
  { sinceMs, untilMs }: { readonly sinceMs?: number; readonly untilMs?: number },
  signal: AbortSignal,
): AsyncGenerator<{ readonly events: readonly Event[] }> {
  const end = new AbortController();
  const stop = () => end.abort();
  signal.addEventListener('abort', stop);
  // setTimeout supports delays of at most 2 ** 31 - 1 ms.
  const remainingMs = untilMs === undefined ? undefined : Math.min(untilMs - Date.now(), 2 ** 31 - 1);
  const timer = remainingMs === undefined ? undefined : setTimeout(stop, Math.max(remainingMs, 0));
  if (signal.aborted) stop();
  try {
    for await (const all of read(sinceMs, end.signal)) {
      const events = untilMs === undefined ? all : all.filter(({ timeMs }) => timeMs <= untilMs);
      if (events.length > 0) yield { events };
    }
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
  }
}
