import type { ContainerStatsMessage } from '../../proto/messages.ts';
import { endSource } from '../../proto/rpc.ts';

type StatsStream = AsyncIterable<ContainerStatsMessage>;

/** The latest message of one node's stream. `isFresh` is true until the message has been sent to the client. */
interface NodeStats {
  latest: ContainerStatsMessage | undefined;
  isFresh: boolean;
}

/**
 * Merges the stats streams of several nodes. Sends a message when every node has new values, or when one node reports
 * again before that, so that slow nodes do not delay the others. Ends with the last stream, and throws the first error.
 */
export async function* mergeStats(sources: readonly StatsStream[]): AsyncGenerator<ContainerStatsMessage> {
  const iterators = sources.map((source) => source[Symbol.asyncIterator]());
  const parts = new Map<number, NodeStats>(
    iterators.map((_, index) => [index, { latest: undefined, isFresh: false }]),
  );
  const readNext = (sourceIndex: number) => {
    const reading = (async () => ({ sourceIndex, result: await iterators[sourceIndex]?.next() }))();
    // The promise may reject when nobody awaits it any more.
    reading.catch(() => undefined);
    return reading;
  };
  const pending = new Map(iterators.map((_, index) => [index, readNext(index)]));
  try {
    while (pending.size > 0) {
      const { sourceIndex, result } = await Promise.race(pending.values());
      if (result === undefined || result.done === true) {
        pending.delete(sourceIndex);
        const part = parts.get(sourceIndex);
        // When a stream ends, keep its last values only if they have not been sent yet.
        if (part?.isFresh !== true) parts.delete(sourceIndex);
        if (isRoundComplete(parts, pending)) yield finishRound(parts, pending);
        continue;
      }
      const part = parts.get(sourceIndex);
      if (part?.isFresh === true) yield finishRound(parts, pending);
      parts.set(sourceIndex, { latest: result.value, isFresh: true });
      pending.set(sourceIndex, readNext(sourceIndex));
      if (isRoundComplete(parts, pending)) yield finishRound(parts, pending);
    }
  } finally {
    for (const iterator of iterators) endSource(iterator);
  }
}

type Pending = ReadonlyMap<number, unknown>;

/** Reports whether every connected node has new values. */
function isRoundComplete(parts: ReadonlyMap<number, NodeStats>, pending: Pending): boolean {
  const isAnyFresh = [...parts.values()].some(({ isFresh }) => isFresh);
  return isAnyFresh && [...pending.keys()].every((sourceIndex) => parts.get(sourceIndex)?.isFresh === true);
}

function finishRound(parts: Map<number, NodeStats>, pending: Pending): ContainerStatsMessage {
  const containers = [...parts.values()].flatMap(({ latest }) => latest?.containers ?? []);
  for (const [sourceIndex, part] of [...parts]) {
    part.isFresh = false;
    if (!pending.has(sourceIndex)) parts.delete(sourceIndex);
  }
  return { containers };
}
