import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import { type ClientMessage, LIVE_PATH, SESSION_ENDED, type ServerMessage } from '../../protocol.ts';
import type { Calls, InJson, Streams } from './calls.ts';

const RECONNECT_BACKOFF: RetryPauses = { firstMs: 500, longestMs: 15_000 };

/** The error of a call, with the manager's message and help. */
export class Refusal extends Error {
  readonly code: string;
  readonly help: string;
  readonly subject: string | undefined;

  constructor(code: string, message: string, help = '', subject?: string) {
    super(message);
    this.code = code;
    this.help = help;
    this.subject = subject;
  }
}

export type ConnectionStatus =
  | { readonly kind: 'connecting' }
  | { readonly kind: 'live' }
  | { readonly kind: 'lost' }
  /** The session has ended, so another attempt would not help. */
  | { readonly kind: 'ended' };

export interface StreamHandlers<Item> {
  readonly item: (value: Item) => void;
  /** Called once, with an error if the call failed. */
  readonly end: (refusal: Refusal | undefined) => void;
}

export interface OpenStream<Request> {
  say(value: Request): void;
  /** Cancels the stream. No more items are delivered. */
  cancel(): void;
}

/** The page's connection to its manager. It is reopened after a failure, and pending calls fail. */
export interface Connection {
  call<Method extends keyof Calls>(
    method: Method,
    request: InJson<Calls[Method][0]>,
  ): Promise<InJson<Calls[Method][1]>>;
  stream<Method extends keyof Streams>(
    method: Method,
    request: InJson<Streams[Method][0]>,
    handlers: StreamHandlers<InJson<Streams[Method][1]>>,
  ): OpenStream<InJson<Streams[Method][0]>>;
  /** Reconnects immediately. */
  retry(): void;
}

interface Listeners {
  readonly message: (message: ServerMessage) => void;
  readonly status: (status: ConnectionStatus) => void;
}

const CONNECTION_LOST = 'the connection to the manager was lost';

function addressOf(path: string): string {
  const url = new URL(path, location.href);
  url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:';
  url.hash = '';
  return url.href;
}

/** Browsers do not report why a WebSocket failed, but a request for the page shows whether the session has ended. */
async function isSessionOver(): Promise<boolean> {
  try {
    return (await fetch('/', { cache: 'no-store' })).status === 401;
  } catch {
    return false;
  }
}

/** Connects, and stays connected while the page is open. */
export function openConnection(listeners: Listeners): Connection {
  const pending = new Map<number, StreamHandlers<unknown>>();
  let socket: WebSocket | undefined;
  let lastCall = 0;
  let pauseMs = 0;
  let timer = 0;

  const send = (message: ClientMessage): void => {
    if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message));
  };
  const receive = (message: ServerMessage): void => {
    if (!('call' in message)) {
      listeners.message(message);
      return;
    }
    const handlers = pending.get(message.call);
    if (message.kind === 'item') handlers?.item(message.value);
    else {
      pending.delete(message.call);
      if (message.kind === 'answer') handlers?.item(message.value);
      handlers?.end(
        message.kind === 'refused'
          ? new Refusal(message.code, message.message, message.help, message.subject)
          : undefined,
      );
    }
  };
  const disconnected = async (code: number): Promise<void> => {
    socket = undefined;
    const failed = [...pending.values()];
    pending.clear();
    for (const { end } of failed) end(new Refusal('UNAVAILABLE', CONNECTION_LOST));
    pauseMs = nextPauseMs(RECONNECT_BACKOFF, pauseMs);
    listeners.status({ kind: 'lost' });
    timer = window.setTimeout(connect, pauseMs);
    if (code === SESSION_ENDED || (await isSessionOver())) {
      clearTimeout(timer);
      listeners.status({ kind: 'ended' });
    }
  };
  function connect(): void {
    clearTimeout(timer);
    listeners.status({ kind: 'connecting' });
    const opened = new WebSocket(addressOf(LIVE_PATH));
    socket = opened;
    opened.onmessage = ({ data }) => {
      pauseMs = 0;
      receive(JSON.parse(String(data)) as ServerMessage);
    };
    opened.onopen = () => listeners.status({ kind: 'live' });
    opened.onclose = ({ code }) => {
      if (socket === opened) void disconnected(code);
    };
  }

  const startCall = (method: string, request: unknown, handlers: StreamHandlers<unknown>): number => {
    lastCall++;
    const call = lastCall;
    if (socket?.readyState !== WebSocket.OPEN) {
      queueMicrotask(() => handlers.end(new Refusal('UNAVAILABLE', CONNECTION_LOST)));
      return call;
    }
    pending.set(call, handlers);
    send({ kind: 'call', call, method, request });
    return call;
  };

  connect();
  return {
    call: (method, request) =>
      new Promise((resolve, reject) => {
        startCall(method, request, {
          item: (value) => resolve(value as never),
          end: (refusal) => refusal !== undefined && reject(refusal),
        });
      }),
    stream: (method, request, handlers) => {
      const call = startCall(method, request, handlers as StreamHandlers<unknown>);
      return {
        say: (value) => send({ kind: 'say', call, value }),
        cancel: () => {
          if (pending.delete(call)) send({ kind: 'cancel', call });
        },
      };
    },
    retry: () => {
      if (socket === undefined) connect();
    },
  };
}

/** Resolves with all messages of a stream at its end. */
export function readAll<Method extends keyof Streams>(
  connection: Connection,
  method: Method,
  request: InJson<Streams[Method][0]>,
  onItem?: (item: InJson<Streams[Method][1]>) => void,
): Promise<readonly InJson<Streams[Method][1]>[]> {
  const items: InJson<Streams[Method][1]>[] = [];
  return new Promise((resolve, reject) => {
    connection.stream(method, request, {
      item: (item) => {
        items.push(item);
        onItem?.(item);
      },
      end: (refusal) => (refusal === undefined ? resolve(items) : reject(refusal)),
    });
  });
}

/** Returns the last step of a stream. Throws unless that reports the success. */
export function lastStep<Step extends { readonly doing: string }>(steps: readonly Step[]): Step {
  const last = steps.at(-1);
  if (last?.doing !== 'done') throw new Refusal('INTERNAL', 'the work ended without a result');
  return last;
}
