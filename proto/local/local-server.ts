import { createServer, type Server as SocketServer } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionInjector, Server, ServerCredentials } from '@grpc/grpc-js';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import { ownEntry } from '../../lib/same-data.ts';
import type { Codec } from '../codec.ts';
import { errorToDetail } from '../error-detail.ts';
import { THIRD_FORMAT } from '../log-format.ts';
import { type Arrival, type Handlers, MAX_MESSAGE_BYTES, type Method, type MethodTable } from '../method.ts';
import { serve } from '../rpc.ts';
import { drained, untilCancelled } from '../send-requests.ts';
import { createSlot } from '../slot.ts';
import { GREETING, type Line, linesOf, type ReceivedLine, readLine, writeLine } from './json-lines.ts';

/** Serves two protocols on one socket: JSON lines for `skep`, and gRPC for all other clients. */
export interface LocalServer {
  /** Registers the handlers. Their errors reach the caller with code, hint and causes. */
  serve<Table extends MethodTable>(table: Table, handlers: Handlers<Table, Arrival>): void;
  /** Not yet listening. */
  readonly listener: SocketServer;
  /** Serves a connection that did not come from the listener. */
  accept(connection: Duplex): void;
  close(): void;
}

type AnyHandler = (request: unknown, call: Arrival) => unknown;

/** The handlers, keyed by method path. */
type Served = Map<string, { readonly method: Method; readonly handler: AnyHandler }>;

/**
 * The command line of release 7c07d153 does not name its format over gRPC, so only its greeting identifies it. It is
 * therefore served with JSON lines, which works as long as its fields keep their names.
 */
const THIRD_GREETING = JSON.stringify({ contract: '9c67c24835445619' });

export function createLocalServer(): LocalServer {
  const served: Served = new Map();
  const registrations: ((server: Server) => void)[] = [];
  let grpc: { readonly server: Server; readonly injector: ConnectionInjector } | undefined;
  // A client over TLS has a server of its own, and rarely needs gRPC.
  const startGrpc = () => {
    const server = new Server({
      'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
      'grpc.enable_channelz': 0,
    });
    for (const register of registrations) register(server);
    return { server, injector: server.createConnectionInjector(ServerCredentials.createInsecure()) };
  };
  const callers = new Set<Duplex>();
  const accept = (socket: Duplex): void => {
    socket.on('error', () => undefined);
    socket.once('data', (first: Buffer) => {
      socket.pause();
      socket.unshift(first);
      if (first[0] !== GREETING.charCodeAt(0)) {
        grpc ??= startGrpc();
        return grpc.injector.injectConnection(socket);
      }
      callers.add(socket);
      socket.on('close', () => callers.delete(socket));
      void answerCaller(socket, served);
    });
  };
  const listener = createServer(accept);
  return {
    serve: (table, handlers) => {
      if (grpc === undefined) registrations.push((server) => serve(server, table, handlers));
      else serve(grpc.server, table, handlers);
      for (const [name, method] of Object.entries(table)) {
        served.set(method.path, { method, handler: handlers[name] as AnyHandler });
      }
    },
    listener,
    accept,
    close: () => {
      listener.close();
      grpc?.server.forceShutdown();
      for (const socket of callers) socket.destroy();
    },
  };
}

/** Answers the single call on a socket. */
async function answerCaller(socket: Duplex, served: Served): Promise<void> {
  const abort = new AbortController();
  const { signal } = abort;
  // Read one request ahead, to notice a disconnect even when the handler does not read.
  const received = createSlot<ReceivedLine>();
  const giveUp = (): void => {
    abort.abort();
    received.end();
  };
  socket.on('close', giveUp);
  const send = async (line: Line): Promise<void> => {
    if (!socket.write(writeLine(line))) await drained(socket, signal);
  };
  const receive = async (): Promise<void> => {
    for await (const line of linesOf(socket)) await received.put(line);
  };
  void receive()
    .catch(() => undefined)
    .finally(giveUp);
  const lines = received.values[Symbol.asyncIterator]();
  try {
    const { value: greeting } = await lines.next();
    const isThirdRelease = greeting?.text === THIRD_GREETING;
    socket.write(`${isThirdRelease ? THIRD_GREETING : GREETING}\n`);
    // A different greeting means a different version. The caller then reconnects and uses gRPC.
    if (greeting?.text !== GREETING && !isThirdRelease) return void socket.end();
    const { value: opening } = await lines.next();
    const line = opening === undefined ? undefined : readLine(opening);
    const { call: path = '', headers = {} } = line !== undefined && 'call' in line ? line : {};
    const found = served.get(path);
    if (found === undefined) throw new SkepError('UNIMPLEMENTED', 'the daemon does not support this call');
    const { method, handler } = found;
    const call: Arrival = {
      peerCertificate: null,
      peerAddress: 'unix:',
      signal,
      header: (name) => ownEntry(headers, name),
      ...(isThirdRelease ? { callerFormat: THIRD_FORMAT } : {}),
    };
    const requests = requestsOf(method.request, lines);
    for await (const answer of answerCall(method, handler, requests, call)) {
      for await (const piece of piecesOf(method.response, answer)) await send(piece);
    }
    socket.end(writeLine({ end: true }));
  } catch (thrown) {
    socket.end(writeLine({ error: errorToDetail(thrown) }));
  } finally {
    received.discard();
  }
}

/** Runs a handler of any method kind and yields its responses. Errors from the handler propagate. */
export async function* answerCall<Context extends Arrival>(
  { kind }: Pick<Method, 'kind'>,
  handler: (request: unknown, call: Context) => unknown,
  requests: AsyncGenerator<unknown>,
  call: Context,
): AsyncGenerator<unknown> {
  const streamsRequests = kind === 'clientStream' || kind === 'bidi';
  const request = streamsRequests ? requests : await singleRequest(requests);
  if (kind === 'unary' || kind === 'clientStream') {
    yield await handler(request, call);
    return;
  }
  yield* untilCancelled(() => handler(request, call) as AsyncIterable<unknown>, call.signal);
}

/** Returns the single request of a call without waiting for more. */
async function singleRequest(requests: AsyncGenerator<unknown>): Promise<unknown> {
  const first = await requests.next();
  await requests.return(undefined);
  if (first.done === true) throw invalidArgument('the call has no request');
  return first.value;
}

/** Yields the requests until the `end` line. Throws CANCELLED if the caller disconnects first. */
async function* requestsOf(
  codec: Codec<unknown>,
  lines: AsyncIterator<ReceivedLine>,
): AsyncGenerator<unknown> {
  try {
    for (;;) {
      const next = await lines.next();
      if (next.done === true) throw new SkepError('CANCELLED', 'the call was cancelled');
      const line = readLine(next.value);
      if (!('request' in line)) return;
      yield withDefaults(codec, line.request);
    }
  } finally {
    await lines.return?.();
  }
}

/** Returns a message as gRPC clients get it: with all defaults and without unknown fields. */
function withDefaults(codec: Codec<unknown>, message: unknown): unknown {
  return codec.decode(codec.encode(message));
}

/** Yields the lines of an answer. Long lists take several lines, and other calls can run between them. */
async function* piecesOf(codec: Codec<unknown>, answer: unknown): AsyncGenerator<Line> {
  let last: object | undefined;
  for (const bytes of codec.encodePieces?.(answer) ?? [codec.encode(answer)]) {
    if (last !== undefined) {
      yield { part: last };
      await new Promise((resolve) => setImmediate(resolve));
    }
    last = codec.decode(bytes) as object;
  }
  yield { answer: last };
}
