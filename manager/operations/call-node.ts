import { SkepError } from '../../lib/errors.ts';
import type { Caller, TunnelFrame } from '../../proto/messages.ts';
import type { ServerStreamMethod, UnaryMethod } from '../../proto/method.ts';
import { BLANK_FRAME, END_FRAME, messagesOf, piecesOf } from '../../proto/tunnel-frames.ts';
import type { TunnelBroker } from '../tunnel/tunnel-broker.ts';
import type { RunnerOptions } from './runner.ts';

/** The caller of what the leader asks of nodes, also for a user, whose permission the gate has checked before. */
const THE_LEADER: Caller = { kind: 'system', name: 'the leader', nodeId: '' };

export type Tunnels = Pick<TunnelBroker, 'open'>;

/** What operations need that call nodes. */
export interface NodeCallOptions extends RunnerOptions {
  readonly tunnels: Tunnels;
}

export interface CalledNode {
  readonly tunnels: Tunnels;
  readonly nodeId: string;
  readonly signal: AbortSignal;
}

/** Calls a method of a node from the leader, and returns its answers. */
export function callNode<Request, Response>(
  node: CalledNode,
  method: ServerStreamMethod<Request, Response> | UnaryMethod<Request, Response>,
  request: Request,
): AsyncGenerator<Response, void> {
  return streamToNode(node, method, [request]);
}

/** Like {@link callNode}, for any number of requests. */
export async function* streamToNode<Request, Response>(
  { tunnels, nodeId, signal }: CalledNode,
  method: Pick<UnaryMethod<Request, Response>, 'path' | 'request' | 'response'>,
  requests: Iterable<Request>,
): AsyncGenerator<Response, void> {
  const frames = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, target: { nodeId, method: method.path, caller: THE_LEADER } };
    for (const request of requests) yield* piecesOf(method.request.encode(request));
    yield END_FRAME;
  };
  for await (const answer of messagesOf(tunnels.open(frames(), signal))) yield method.response.decode(answer);
}

/** Like {@link callNode}, for a single answer. */
export async function askNode<Request, Response>(
  node: CalledNode,
  method: UnaryMethod<Request, Response>,
  request: Request,
): Promise<Response> {
  for await (const answer of callNode(node, method, request)) return answer;
  throw new SkepError('INTERNAL', 'the node did not answer');
}
