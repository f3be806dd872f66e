import { invalidArgument } from '../lib/errors.ts';
import type { Call, Method } from './method.ts';
import { endSource } from './send-requests.ts';

export type AnyHandler = (request: unknown, call: Call) => unknown;

/** Runs a handler of any method kind and yields its responses. Errors from the handler propagate. */
export async function* answerCall(
  { kind }: Pick<Method, 'kind'>,
  handler: AnyHandler,
  requests: AsyncGenerator<unknown>,
  call: Call,
): AsyncGenerator<unknown> {
  const streamsRequests = kind === 'clientStream' || kind === 'bidi';
  const request = streamsRequests ? requests : await singleRequest(requests);
  if (kind === 'unary' || kind === 'clientStream') {
    yield await handler(request, call);
    return;
  }
  yield* untilCancelled(() => handler(request, call) as AsyncIterable<unknown>, call.signal);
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

/** Returns the single request of a call without waiting for more. */
async function singleRequest(requests: AsyncGenerator<unknown>): Promise<unknown> {
  const first = await requests.next();
  await requests.return(undefined);
  if (first.done === true) throw invalidArgument('the call has no request');
  return first.value;
}
