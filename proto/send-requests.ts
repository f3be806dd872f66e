import type { Writable } from 'node:stream';

/** Closes a source without waiting, because the source may be blocked on user input. Ignores its errors. */
export function endSource(source: AsyncIterator<unknown> | undefined): void {
  (async () => source?.return?.())().catch(() => undefined);
}

/** Yields the responses of `produce`, and closes the producer at the end or when the signal aborts. */
export async function* untilCancelled(
  produce: () => AsyncIterable<unknown>,
  signal: AbortSignal,
): AsyncGenerator<unknown> {
  const answers = produce()[Symbol.asyncIterator]();
  // After the caller has disconnected, the producer must not wait for its next value.
  const release = () => endSource(answers);
  signal.addEventListener('abort', release, { once: true });
  try {
    for (;;) {
      const next = await answers.next();
      if (next.done === true || signal.aborted) return;
      yield next.value;
    }
  } finally {
    signal.removeEventListener('abort', release);
    release();
  }
}

/** Resolves when the stream accepts more data, is destroyed, or the signal aborts. */
export function drained(stream: Writable, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    // Check the state first, because the event may have fired already.
    if (signal.aborted || stream.destroyed || !stream.writableNeedDrain) return resolve();
    const settle = () => {
      stream.off('drain', settle);
      stream.off('close', settle);
      signal.removeEventListener('abort', settle);
      resolve();
    };
    stream.on('drain', settle);
    stream.on('close', settle);
    signal.addEventListener('abort', settle);
  });
}

export interface RequestSink {
  /** Resolves true when there is room for another request, false when no more are accepted. */
  write(request: unknown, signal: AbortSignal): Promise<boolean>;
  end(): void;
}

/**
 * Sends requests one after the other, as fast as the call accepts them, and then ends the stream. The returned function
 * cancels this and closes the source. `onFailure` gets errors of the source.
 */
export function sendRequests(
  sink: RequestSink,
  requests: AsyncIterable<unknown>,
  onFailure: (thrown: unknown) => void,
): () => void {
  const abort = new AbortController();
  const source = requests[Symbol.asyncIterator]();
  const send = async (): Promise<void> => {
    for (;;) {
      const next = await source.next();
      if (abort.signal.aborted) return;
      if (next.done === true) break;
      // Stop once the call has ended, or an endless source would be read forever.
      if (!(await sink.write(next.value, abort.signal))) return;
    }
    sink.end();
  };
  send().catch((thrown: unknown) => {
    if (!abort.signal.aborted) onFailure(thrown);
  });
  return () => {
    abort.abort();
    endSource(source);
  };
}
