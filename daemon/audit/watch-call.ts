import { SkepError } from '../../lib/errors.ts';
import type { Method } from '../../proto/method.ts';

/** Follows one call. `ended` is called once. */
export interface CallWatcher {
  answered(response: unknown): void;
  ended(failure?: { readonly thrown: unknown }): void;
}

interface StreamListeners {
  readonly onItem: (item: unknown) => void;
  readonly onEnd?: CallWatcher['ended'];
}

/** Unlike a generator, this passes `return` on at once, also while the source is waiting. */
export function tapStream(
  source: AsyncIterable<unknown>,
  { onItem, onEnd }: StreamListeners,
): AsyncIterable<unknown> {
  const iterator = source[Symbol.asyncIterator]();
  const onResult = (result: IteratorResult<unknown>) => {
    if (result.done === true) onEnd?.();
    else onItem(result.value);
    return result;
  };
  const onFailure = (thrown: unknown): never => {
    onEnd?.({ thrown });
    throw thrown;
  };
  const tapped: AsyncIterableIterator<unknown> = {
    [Symbol.asyncIterator]: () => tapped,
    next: () => iterator.next().then(onResult, onFailure),
    async return(value) {
      onEnd?.();
      return (await iterator.return?.(value)) ?? { done: true, value };
    },
  };
  return tapped;
}

/** Returns the result of `run`, which the caller sees unchanged. A stream also ends when `signal` aborts. */
export function watchCall(
  { kind }: Method,
  signal: AbortSignal | undefined,
  run: () => unknown,
  watcher: CallWatcher,
): unknown {
  let result: unknown;
  try {
    result = run();
  } catch (thrown) {
    watcher.ended({ thrown });
    throw thrown;
  }
  if (kind === 'unary' || kind === 'clientStream') {
    return Promise.resolve(result).then(
      (response) => {
        watcher.answered(response);
        watcher.ended();
        return response;
      },
      (thrown: unknown) => {
        watcher.ended({ thrown });
        throw thrown;
      },
    );
  }
  let hasEnded = false;
  const onEnd: CallWatcher['ended'] = (failure) => {
    if (hasEnded) return;
    hasEnded = true;
    signal?.removeEventListener('abort', onAbort);
    watcher.ended(failure);
  };
  const onAbort = () => onEnd({ thrown: new SkepError('CANCELLED', 'the caller has left') });
  signal?.addEventListener('abort', onAbort);
  return tapStream(result as AsyncIterable<unknown>, { onItem: watcher.answered, onEnd });
}
