import { SkepError } from '../../../lib/errors.ts';
import type { Codec } from '../../../proto/codec.ts';
import { createCall, type Guarded } from '../../../proto/gate.ts';
import { answerCall } from '../../../proto/local/local-server.ts';
import type { Caller, TunnelFrame, TunnelOpening } from '../../../proto/messages.ts';
import type { Call, MethodTable, RpcClient } from '../../../proto/rpc.ts';
import { createSlot } from '../../../proto/slot.ts';
import { BLANK_FRAME, errorFrame, framesOf, messagesOf } from '../../../proto/tunnel-frames.ts';
import type { tunnelAgentMethods } from '../../../proto/tunnel-services.ts';

/** The limit for concurrent calls. Further calls are refused. */
export const MAX_CALLS = 64;

/**
 * Leaders up to release 0.3.0 name no caller. The session has authenticated the leader, so the call counts as its own.
 */
const EARLIER_LEADER: Caller = { kind: 'system', name: 'a leader of an earlier release', nodeId: '' };

type Client = RpcClient<typeof tunnelAgentMethods>;

/** The calls that this node answers. */
export interface TunnelService<Table extends MethodTable> {
  readonly table: Table;
  readonly handlers: Guarded<Table>;
}

type Responder = (requests: AsyncIterable<Uint8Array>, signal: AbortSignal) => AsyncIterable<Uint8Array>;

/** Answers the calls that the leader forwards, until the signal aborts. Throws if the leader ends the stream. */
export async function serveTunnels<Table extends MethodTable>(
  client: Client,
  sessionId: string,
  service: TunnelService<Table>,
  signal: AbortSignal,
): Promise<void> {
  const calls = new Map<string, AbortController>();
  const endAll = (): void => {
    for (const abort of calls.values()) abort.abort();
  };
  signal.addEventListener('abort', endAll, { once: true });
  try {
    for await (const opening of client.listen({ sessionId }, { signal })) {
      if (opening.close) {
        calls.get(opening.id)?.abort();
        continue;
      }
      const answer = calls.size < MAX_CALLS ? responderFor(service, opening) : refuse;
      const abort = new AbortController();
      calls.set(opening.id, abort);
      void serveCall(client, opening.id, answer, abort).finally(() => calls.delete(opening.id));
    }
    throw new SkepError('UNAVAILABLE', 'the manager closed the connection that forwards calls to this node');
  } finally {
    signal.removeEventListener('abort', endAll);
    endAll();
  }
}

function responderFor<Table extends MethodTable>(
  { table, handlers }: TunnelService<Table>,
  opening: TunnelOpening,
): Responder {
  const found = Object.entries(table).find(([, { path }]) => path === opening.method);
  if (found === undefined) {
    return () => {
      throw new SkepError('UNIMPLEMENTED', `this node does not support the call ${opening.method}`, {
        help: 'it may run an older version of Skep',
      });
    };
  }
  const [name, method] = found;
  const handler = handlers[name] as (request: unknown, call: Call) => unknown;
  return async function* (requests, signal) {
    const arrival = { peerCertificate: null, peerAddress: 'tunnel', signal, header: () => undefined };
    const call = createCall(opening.caller ?? EARLIER_LEADER, arrival);
    const decoded = decodeAll(method.request, requests);
    for await (const answer of answerCall(method, handler, decoded, call))
      yield method.response.encode(answer);
  };
}

async function* decodeAll(
  codec: Codec<unknown>,
  messages: AsyncIterable<Uint8Array>,
): AsyncGenerator<unknown> {
  for await (const message of messages) yield codec.decode(message);
}

function refuse(): never {
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `too many calls from other nodes: ${MAX_CALLS} are already in progress`,
    { help: 'end one of them first, or run the command on the node itself' },
  );
}

/** Serves one forwarded call over a stream of its own. Errors of the handler are sent to the caller. */
async function serveCall(
  client: Client,
  id: string,
  answer: Responder,
  abort: AbortController,
): Promise<void> {
  const { signal } = abort;
  // Frames are read one ahead of the handler, so that the end of the stream is noticed even while the handler reads
  // nothing.
  const requests = createSlot<TunnelFrame>();
  signal.addEventListener('abort', requests.discard, { once: true });
  const answers = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, id };
    try {
      yield* framesOf(answer(messagesOf(requests.values), signal));
    } catch (thrown) {
      yield errorFrame(thrown);
    } finally {
      requests.discard();
    }
  };
  try {
    for await (const frame of client.serve(answers(), { signal })) await requests.put(frame);
    requests.end();
  } catch (thrown) {
    requests.end(thrown);
  } finally {
    abort.abort();
  }
}
