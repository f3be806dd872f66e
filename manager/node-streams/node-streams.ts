import { SkepError } from '../../lib/errors.ts';
import { createWakeup, type Wakeup } from '../../lib/time/timing.ts';

/** The maximum number of waiting messages to a node; above it, the node is disconnected. */
const MAX_OUTBOX = 1_000;

export interface CallingNode {
  readonly nodeId: string;
  readonly signal: AbortSignal;
}

/** A node with an open stream for requests. */
export interface NodeListener<Message> {
  readonly nodeId: string;
  readonly wakeup: Wakeup;
  readonly outbox: Message[];
  ended: SkepError | undefined;
}

/** The streams through which a broker sends requests to nodes, because managers cannot open calls to nodes. */
export interface NodeStreams<Message> {
  readonly listeners: Map<string, NodeListener<Message>>;
  /** Why the broker no longer accepts streams. */
  stopped: SkepError | undefined;
}

/** The broker's callbacks for connecting and disconnecting nodes. */
interface NodeStreamEvents<Message> {
  /** What the nodes listen for, used in messages: `tunnels`. */
  readonly subject: string;
  readonly onConnected: (listener: NodeListener<Message>) => void;
  /** Called once when a listener disconnects. Responses to its requests can no longer arrive over this connection. */
  readonly onDisconnected: (listener: NodeListener<Message>) => void;
}

/** Yields the messages for a node until it disconnects. Replaces the node's earlier stream. */
export async function* streamToNode<Message>(
  streams: NodeStreams<Message>,
  { nodeId, signal }: CallingNode,
  { subject, onConnected, onDisconnected }: NodeStreamEvents<Message>,
): AsyncGenerator<Message> {
  const { listeners } = streams;
  const leave = (leaving: NodeListener<Message>): void => {
    if (listeners.get(nodeId) !== leaving) return;
    listeners.delete(nodeId);
    onDisconnected(leaving);
  };
  if (streams.stopped !== undefined) throw streams.stopped;
  const previous = listeners.get(nodeId);
  if (previous !== undefined) {
    const message = `node ${nodeId} opened another connection for ${subject}, which replaces this one`;
    const help = 'if this repeats, two machines have the identity of the same node';
    end(previous, new SkepError('CONFLICT', message, { help }));
    leave(previous);
  }
  const listener: NodeListener<Message> = {
    nodeId,
    wakeup: createWakeup(signal),
    outbox: [],
    ended: undefined,
  };
  listeners.set(nodeId, listener);
  onConnected(listener);
  try {
    while (!signal.aborted) {
      const next = listener.outbox.shift();
      if (next !== undefined) yield next;
      else if (listener.ended !== undefined) throw listener.ended;
      else await listener.wakeup.next();
    }
  } finally {
    leave(listener);
  }
}

function end<Message>(listener: NodeListener<Message>, reason: SkepError): void {
  listener.ended = reason;
  listener.wakeup.wake();
}

export function sendToNode<Message>(listener: NodeListener<Message>, message: Message): void {
  listener.outbox.push(message);
  if (listener.outbox.length > MAX_OUTBOX) {
    listener.outbox.length = 0;
    const text = `too many requests to node ${listener.nodeId} are waiting: the node does not read them`;
    listener.ended = new SkepError('RESOURCE_EXHAUSTED', text);
  }
  listener.wakeup.wake();
}

export function stopNodeStreams<Message>(streams: NodeStreams<Message>, reason: SkepError): void {
  streams.stopped = reason;
  for (const listener of streams.listeners.values()) end(listener, reason);
}
