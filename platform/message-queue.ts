import type { Clock } from '../lib/seams.ts';
import { pause } from './system-clock.ts';

const MAX_WAITING = 64;

/** Creates a queue that makes writers wait while it is full. Once the reader has stopped, messages are dropped. */
export function createMessageQueue<Message>() {
  let waiting: Message[] = [];
  let ended = false;
  let wakeReader: () => void = () => undefined;
  const writers: (() => void)[] = [];
  const freeWriters = (): void => {
    for (const wake of writers.splice(0)) wake();
  };
  return {
    /** Always accepts the message; resolves once the queue is no longer full. */
    async push(message: Message) {
      if (ended) return;
      waiting.push(message);
      wakeReader();
      if (waiting.length > MAX_WAITING) await new Promise<void>((resolve) => writers.push(resolve));
    },
    end() {
      ended = true;
      wakeReader();
      freeWriters();
    },
    /** Only one reader may call this. */
    async *read(): AsyncGenerator<Message> {
      try {
        for (;;) {
          const batch = waiting;
          waiting = [];
          freeWriters();
          yield* batch;
          if (waiting.length > 0) continue;
          if (ended) return;
          await new Promise<void>((resolve) => {
            wakeReader = resolve;
          });
        }
      } finally {
        ended = true;
        freeWriters();
      }
    },
  };
}

/** Yields together what arrives within one turn of the event loop. The caller has to end the source. */
export async function* inBursts<Item>(
  source: AsyncIterable<Item>,
  clock: Clock,
): AsyncGenerator<readonly Item[]> {
  const items = source[Symbol.asyncIterator]();
  let next = items.next();
  while ((await next).done !== true) {
    const burst: Item[] = [];
    const turn = pause(clock, 0).then(() => undefined);
    for (;;) {
      // The outer loop reports an error, after the items before it.
      const result = await Promise.race([next.catch(() => undefined), turn]);
      if (result === undefined || result.done === true) break;
      burst.push(result.value);
      next = items.next();
    }
    yield burst;
  }
}
