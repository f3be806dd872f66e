import type { Event } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { EventsMessage, EventsRequest } from '../../proto/messages.ts';

const MAX_HISTORY = 1_000;
/** A reader with more unread events is disconnected. */
const MAX_UNREAD = 10_000;

/** Keeps recent events, and passes new events on to readers. */
export interface EventLog {
  add(events: readonly Event[]): void;
  /**
   * Returns the events from `sinceMs` on, or only new events if `sinceMs` is undefined. Ends when the signal aborts.
   * Throws RESOURCE_EXHAUSTED if the reader is too slow.
   */
  read(sinceMs: number | undefined, signal: AbortSignal): AsyncGenerator<readonly Event[]>;
  readers(): number;
}

interface Reader {
  waiting: Event[];
  wakeUp: () => void;
}

export function createEventLog(): EventLog {
  const readers = new Set<Reader>();
  let history: readonly Event[] = [];
  return {
    add(events) {
      if (events.length === 0) return;
      history = [...history, ...events].slice(-MAX_HISTORY);
      for (const reader of readers) {
        reader.waiting.push(...events.slice(0, MAX_UNREAD + 1 - reader.waiting.length));
        reader.wakeUp();
      }
    },
    async *read(sinceMs, signal) {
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
  { sinceMs, untilMs }: EventsRequest,
  signal: AbortSignal,
): AsyncGenerator<EventsMessage> {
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
