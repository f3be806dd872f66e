import { SkepError } from '../../lib/errors.ts';
import type { TunnelFrame, TunnelTarget } from '../../proto/messages.ts';
import { endSource } from '../../proto/rpc.ts';
import { BLANK_FRAME, END_FRAME, framesOf, messagesOf, piecesOf } from '../../proto/tunnel-frames.ts';
import { ConnectionError } from '../../proto/wire-error.ts';
import type { Replica } from '../store/replica.ts';
import type { ToLeader } from './to-leader.ts';

interface TunnelOpenerDependencies {
  readonly toLeader: ToLeader;
  readonly replica: Replica;
}

type OpenTunnel = (frames: AsyncIterable<TunnelFrame>) => AsyncIterable<TunnelFrame>;

/**
 * Calls a method of a node through the leader, with encoded requests and responses. Waits for a leader if there is
 * none. A call that has started is never retried. Throws the node's errors, or UNAVAILABLE if the leader or node is
 * lost.
 */
export async function* openTunnel(
  { toLeader, replica }: TunnelOpenerDependencies,
  target: Required<TunnelTarget>,
  requests: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const source = watchFailure(requests);
  const abort = new AbortController();
  const cancel = () => abort.abort();
  signal.addEventListener('abort', cancel, { once: true });
  if (signal.aborted) cancel();
  let unwatch = (): void => undefined;
  try {
    const first = await source.next();
    const begin = (open: OpenTunnel) => beginTunnel(target, first, source, abort.signal, open);
    const { leaderId } = replica.leadership();
    const answers = await toLeader.run(
      (leading) => begin((frames) => leading.tunnels.open(frames, abort.signal)),
      (calls) => begin((frames) => calls.openTunnel(frames, { signal: abort.signal })),
    );
    const initialLeaderId = leaderId ?? replica.leadership().leaderId;
    // Abort when the leader changes: a connection to a dead leader stays open long after a new leader is elected.
    unwatch = replica.onLeadership((now) => {
      if (now.leaderId !== initialLeaderId) abort.abort();
    });
    yield* messagesOf(answers);
  } catch (thrown) {
    const failure = source.failure();
    if (failure !== undefined) throw failure.thrown;
    if (signal.aborted) throw thrown;
    const wasCutOff = thrown instanceof ConnectionError && thrown.wasSent;
    if (abort.signal.aborted || wasCutOff) throw leaderLost(thrown);
    throw thrown;
  } finally {
    unwatch();
    signal.removeEventListener('abort', cancel);
    abort.abort();
    endSource(source);
  }
}

function leaderLost(cause: unknown): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    'the connection to the container was lost, because the leader changed or failed',
    {
      help: 'check whether the request was carried out, then try again',
      cause,
    },
  );
}

/** Records an error of the request stream, because the tunnel would report it only as a closed connection. */
function watchFailure(requests: AsyncIterable<Uint8Array>) {
  const source = requests[Symbol.asyncIterator]();
  let failure: { readonly thrown: unknown } | undefined;
  return {
    next: async () => {
      try {
        return await source.next();
      } catch (thrown) {
        failure = { thrown };
        throw thrown;
      }
    },
    return: async () => (await source.return?.()) ?? { done: true as const, value: undefined },
    failure: () => failure,
  };
}

/**
 * Opens a tunnel, and resolves with its responses once the node has accepted it. Until then only the first request is
 * sent, so that the call can be retried if the leader refuses it.
 */
async function beginTunnel(
  target: TunnelTarget,
  first: IteratorResult<Uint8Array>,
  source: AsyncIterator<Uint8Array>,
  signal: AbortSignal,
  open: OpenTunnel,
): Promise<AsyncIterable<TunnelFrame>> {
  let resolveAccepted: (isAccepted: boolean) => void = () => undefined;
  const accepted = new Promise<boolean>((resolve) => {
    resolveAccepted = resolve;
  });
  const frames = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, target };
    if (first.done === true) {
      yield END_FRAME;
      return;
    }
    yield* piecesOf(first.value);
    // Closing this generator must not close `source`, because the call may be retried with another leader.
    if (await accepted) yield* framesOf({ [Symbol.asyncIterator]: () => ({ next: () => source.next() }) });
  };
  if (signal.aborted) throw new SkepError('CANCELLED', 'the call was cancelled');
  const answers = open(frames())[Symbol.asyncIterator]();
  try {
    const head = await answers.next();
    if (head.done === true || !head.value.accepted) {
      throw new SkepError('UNAVAILABLE', 'the leader did not confirm the connection to the node');
    }
    resolveAccepted(true);
  } finally {
    resolveAccepted(false);
  }
  return { [Symbol.asyncIterator]: () => answers };
}
