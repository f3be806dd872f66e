import type { Readable, Writable } from 'node:stream';
import {
  type CallOptions,
  type ChannelCredentials,
  Client,
  type ClientOptions,
  connectivityState,
  type Deadline,
  Metadata,
  type Server,
  type ServerDuplexStream,
  type ServerReadableStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type ServiceDefinition,
  type StatusObject,
  type sendUnaryData,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { ensureError, SkepError, toSkepError } from '../lib/errors.ts';
import type { Codec } from './codec.ts';
import { LOG_FORMAT, SECOND_FORMAT } from './log-format.ts';
import {
  type Arrival,
  type CallSettings,
  DEFAULT_CALL_TIMEOUT_MS,
  type Handlers,
  MAX_MESSAGE_BYTES,
  type Method,
  type MethodTable,
  type RpcClient,
} from './method.ts';
import { drained, type RequestSink, sendRequests, untilCancelled } from './send-requests.ts';
import { ERROR_HEADER, encodeError, STATUS_OF_CODE, statusToError } from './wire-error.ts';

export type { Call, CallSettings, Handlers, MethodTable, RpcClient } from './method.ts';
export {
  bidi,
  clientStream,
  DEFAULT_CALL_TIMEOUT_MS,
  MAX_MESSAGE_BYTES,
  serverStream,
  unary,
} from './method.ts';
export { endSource } from './send-requests.ts';

function errorToStatus(thrown: unknown): Partial<StatusObject> {
  const error = toSkepError(thrown);
  const metadata = new Metadata();
  metadata.set(ERROR_HEADER, Buffer.from(encodeError(error)));
  return { code: STATUS_OF_CODE[error.code], details: error.message, metadata };
}

/** The common part of all kinds of server calls. */
type AnyServerCall = Pick<ServerUnaryCall<unknown, unknown>, 'getAuthContext' | 'getPeer' | 'metadata'> & {
  on(event: 'cancelled', listener: () => void): unknown;
};

/** Tells the server which fields the caller knows, so that an update keeps the others. */
const FORMAT_HEADER = 'skep-format';

function formatOfCaller(metadata: Metadata): number | null {
  const [declared] = metadata.get(FORMAT_HEADER);
  if (declared !== undefined && /^\d{1,6}$/.test(declared.toString())) return Number(declared);
  // Libraries for gRPC name themselves. Only the command line of release fee407b8 had its own client, which did not.
  return metadata.get('user-agent').length === 0 ? SECOND_FORMAT : null;
}

/** The properties of the call are computed on first use, because they are slow and rarely used. */
function describeCall(call: AnyServerCall): Arrival {
  let abort: AbortController | undefined;
  let isCancelled = false;
  // gRPC emits this event at the end of every call, also after an answer.
  call.on('cancelled', () => {
    isCancelled = true;
    abort?.abort();
  });
  return {
    get peerCertificate() {
      return call.getAuthContext().sslPeerCertificate?.raw ?? null;
    },
    get peerAddress() {
      return call.getPeer();
    },
    get signal() {
      abort ??= new AbortController();
      if (isCancelled) abort.abort();
      return abort.signal;
    },
    get callerFormat() {
      return formatOfCaller(call.metadata);
    },
    header: (name) => call.metadata.get(name)[0]?.toString(),
  };
}

/** Yields the requests of a call. A handler may stop reading early and still answer. Throws CANCELLED on disconnect. */
async function* requestsOf(stream: Readable, signal: AbortSignal): AsyncGenerator<unknown> {
  const cancelled = (cause?: unknown) => new SkepError('CANCELLED', 'the call was cancelled', { cause });
  try {
    yield* stream.iterator({ destroyOnReturn: false });
  } catch (thrown) {
    throw cancelled(thrown);
  }
  // HTTP/2 reports the end of a broken stream first and the error a moment later. Wait for that error, so that a
  // truncated stream does not look complete.
  await new Promise((resolve) => setImmediate(resolve));
  if (signal.aborted) throw cancelled();
}

async function writeAll(
  stream: ServerWritableStream<unknown, unknown> | ServerDuplexStream<unknown, unknown>,
  produce: () => AsyncIterable<unknown>,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const answer of untilCancelled(produce, signal)) {
      if (!stream.write(answer)) await drained(stream, signal);
    }
    stream.end();
  } catch (thrown) {
    stream.emit('error', errorToStatus(thrown));
  }
}

/** Registers the handlers on a gRPC server. Their errors reach the caller with code, hint and causes. */
export function serve<Table extends MethodTable>(
  server: Server,
  table: Table,
  handlers: Handlers<Table, Arrival>,
): void {
  const definition: Record<string, ServiceDefinition[string]> = {};
  const implementation: UntypedServiceImplementation = {};
  for (const [name, method] of Object.entries(table)) {
    const isStream = method.kind === 'serverStream' || method.kind === 'bidi';
    definition[name] = {
      path: method.path,
      requestStream: method.kind === 'clientStream' || method.kind === 'bidi',
      responseStream: isStream,
      requestSerialize: serializer(method.request),
      requestDeserialize: (bytes: Buffer) => method.request.decode(bytes),
      // Single answers are encoded before they are passed to gRPC.
      responseSerialize: isStream ? serializer(method.response) : toBuffer,
      responseDeserialize: (bytes: Buffer) => method.response.decode(bytes),
    };
    const handler = handlers[name] as (request: unknown, call: Arrival) => unknown;
    if (method.kind === 'serverStream') {
      implementation[name] = (stream: ServerWritableStream<unknown, unknown>) => {
        const call = describeCall(stream);
        void writeAll(stream, () => handler(stream.request, call) as AsyncIterable<unknown>, call.signal);
      };
    } else if (method.kind === 'bidi') {
      implementation[name] = (stream: ServerDuplexStream<unknown, unknown>) => {
        const call = describeCall(stream);
        // A disconnect ends the requests with an error; the handler sees its signal.
        stream.on('error', () => undefined);
        const requests = requestsOf(stream, call.signal);
        void writeAll(stream, () => handler(requests, call) as AsyncIterable<unknown>, call.signal);
      };
    } else {
      const isStreaming = method.kind === 'clientStream';
      implementation[name] = (
        grpcCall: ServerUnaryCall<unknown, unknown> | ServerReadableStream<unknown, unknown>,
        answer: sendUnaryData<unknown>,
      ) => {
        const call = describeCall(grpcCall);
        const request = isStreaming
          ? requestsOf(grpcCall as ServerReadableStream<unknown, unknown>, call.signal)
          : (grpcCall as ServerUnaryCall<unknown, unknown>).request;
        void Promise.resolve()
          .then(() => handler(request, call))
          .then((response) => encodeIncrementally(method.response, response))
          .then(
            (bytes) => answer(null, bytes),
            (thrown: unknown) => answer(errorToStatus(thrown)),
          );
      };
    }
  }
  server.addService(definition, implementation);
}

function toMetadata(settings: CallSettings | undefined): Metadata {
  const metadata = new Metadata();
  metadata.set(FORMAT_HEADER, String(LOG_FORMAT));
  if (settings?.headers === undefined) return metadata;
  for (const [name, value] of Object.entries(settings.headers)) metadata.set(name, value);
  return metadata;
}

function toCallOptions(settings: CallSettings | undefined, hasSingleResponse: boolean): CallOptions {
  const timeoutMs = settings?.timeoutMs ?? (hasSingleResponse ? DEFAULT_CALL_TIMEOUT_MS : undefined);
  return timeoutMs === undefined || timeoutMs === Number.POSITIVE_INFINITY
    ? {}
    : { deadline: new Date(Date.now() + timeoutMs) };
}

interface RunningCall {
  cancelWithStatus(code: status, details: string): void;
}

/** The calls under way on the connections that were given this set. */
export type RunningCalls = Set<RunningCall>;

/** Ends calls with a ConnectionError, as if their connection had broken. */
export function dropCalls(running: RunningCalls, reason: string): void {
  for (const call of [...running]) call.cancelWithStatus(status.UNAVAILABLE, reason);
}

/** What the calls of one connection share. */
interface Link {
  readonly client: Client;
  readonly address: string;
  readonly running: RunningCalls;
}

/** Lists a call as running and cancels it on abort, until the returned function is called. */
function trackCall(
  { running }: Link,
  call: RunningCall | undefined,
  signal: AbortSignal | undefined,
): () => void {
  if (call === undefined) return () => undefined;
  const cancel = () => call.cancelWithStatus(status.CANCELLED, 'Cancelled on client');
  running.add(call);
  if (signal?.aborted === true) cancel();
  signal?.addEventListener('abort', cancel);
  return () => {
    running.delete(call);
    signal?.removeEventListener('abort', cancel);
  };
}

function toBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function serializer(codec: Codec<unknown>): (value: unknown) => Buffer {
  return (value) => toBuffer(codec.encode(value));
}

function callUnary(link: Link, method: Method) {
  const { client, address } = link;
  const serialize = serializer(method.request);
  const decode = (bytes: Buffer): unknown => method.response.decode(bytes);
  return (request: unknown, settings?: CallSettings): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const call = startUnaryCall({
        client,
        path: method.path,
        request: serialize(request),
        decode,
        metadata: toMetadata(settings),
        deadline: toCallOptions(settings, true).deadline ?? Number.POSITIVE_INFINITY,
        onDone: (outcome) => {
          stopListening();
          if (outcome.kind === 'failed') reject(statusToError(outcome.failure, address, outcome.wasSent));
          else resolve(outcome.response);
        },
      });
      const stopListening = trackCall(link, call, settings?.signal);
    });
}

function callServerStream(link: Link, method: Method) {
  const { client, address } = link;
  return async function* (request: unknown, settings?: CallSettings): AsyncGenerator<unknown> {
    const stream = client.makeServerStreamRequest(
      method.path,
      serializer(method.request),
      (bytes: Buffer) => method.response.decode(bytes),
      request,
      toMetadata(settings),
      toCallOptions(settings, false),
    );
    const stopListening = trackCall(link, stream.call, settings?.signal);
    // The stream may fail while nobody reads it; the loop below reports the error.
    stream.on('error', () => undefined);
    try {
      for await (const message of stream) yield message;
    } catch (thrown) {
      throw statusToError(thrown, address, wasSent(client, stream));
    } finally {
      stopListening();
      stream.cancel();
    }
  };
}

function sinkOf(stream: Writable): RequestSink {
  return {
    write: async (request, signal) => {
      if (!stream.write(request)) await drained(stream, signal);
      return !stream.destroyed;
    },
    end: () => void stream.end(),
  };
}

function callClientStream(link: Link, method: Method) {
  const { client, address } = link;
  return (requests: AsyncIterable<unknown>, settings?: CallSettings): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const stream = client.makeClientStreamRequest(
        method.path,
        serializer(method.request),
        (bytes: Buffer) => method.response.decode(bytes),
        toMetadata(settings),
        toCallOptions(settings, true),
        (error, response) => {
          stopListening();
          stop();
          if (error) reject(statusToError(error, address, wasSent(client, stream)));
          else resolve(response);
        },
      );
      const stopListening = trackCall(link, stream.call, settings?.signal);
      stream.on('error', () => undefined);
      const stop = sendRequests(sinkOf(stream), requests, (thrown) => {
        stream.cancel();
        reject(thrown);
      });
    });
}

function callBidi(link: Link, method: Method) {
  const { client, address } = link;
  return async function* (
    requests: AsyncIterable<unknown>,
    settings?: CallSettings,
  ): AsyncGenerator<unknown> {
    const stream = client.makeBidiStreamRequest(
      method.path,
      serializer(method.request),
      (bytes: Buffer) => method.response.decode(bytes),
      toMetadata(settings),
      toCallOptions(settings, false),
    );
    const stopListening = trackCall(link, stream.call, settings?.signal);
    stream.on('error', () => undefined);
    let failure: { readonly thrown: unknown } | undefined;
    const stop = sendRequests(sinkOf(stream), requests, (thrown) => {
      failure = { thrown };
      stream.cancel();
    });
    try {
      for await (const message of stream) yield message;
    } catch (thrown) {
      throw failure === undefined ? statusToError(thrown, address, wasSent(client, stream)) : failure.thrown;
    } finally {
      stopListening();
      stop();
      stream.cancel();
    }
  };
}

export interface Connection<Table extends MethodTable> {
  readonly call: RpcClient<Table>;
  /** Refuses new calls. Those under way continue. */
  close(): void;
}

export interface SharedConnection<Table extends MethodTable> extends Connection<Table> {
  /** Returns a client for another service at the same port. */
  callsOf<Other extends MethodTable>(table: Other): RpcClient<Other>;
}

/** Returns a lazy client for `host:port` or `unix:/path`. Calls have timeouts; errors are SkepErrors. */
export function connect<Table extends MethodTable>(
  table: Table,
  address: string,
  credentials: ChannelCredentials,
  options: ClientOptions = {},
  running: RunningCalls = new Set(),
): SharedConnection<Table> {
  const client = new Client(address, credentials, {
    'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
    'grpc.max_send_message_length': MAX_MESSAGE_BYTES,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 2_000,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_http_proxy': 0,
    'grpc.enable_channelz': 0,
    ...options,
  });
  const callers = {
    unary: callUnary,
    serverStream: callServerStream,
    clientStream: callClientStream,
    bidi: callBidi,
  } as const;
  const link: Link = { client, address, running };
  const callsOf = <Other extends MethodTable>(other: Other) => {
    const entries = Object.entries(other).map(([name, method]) => [name, callers[method.kind](link, method)]);
    return Object.fromEntries(entries) as RpcClient<Other>;
  };
  return { call: callsOf(table), callsOf, close: () => closeClient(client) };
}

/** Encodes long lists in pieces and lets other calls run in between. The message must not change meanwhile. */
export async function encodeIncrementally<T>(codec: Codec<T>, message: T): Promise<Uint8Array> {
  if (codec.encodePieces === undefined) return codec.encode(message);
  const pieces: Uint8Array[] = [];
  for (const piece of codec.encodePieces(message)) {
    if (pieces.length > 0) await new Promise((resolve) => setImmediate(resolve));
    pieces.push(piece);
  }
  const [only] = pieces;
  return only !== undefined && pieces.length === 1 ? only : Buffer.concat(pieces);
}

const CHECK_MS = 50;

/** Closes a client once it has connected or failed: grpc-js can leak a connection that is closed while connecting. */
export function closeClient(client: Client): void {
  const isConnecting = () => client.getChannel().getConnectivityState(false) === connectivityState.CONNECTING;
  if (!isConnecting()) {
    client.close();
    return;
  }
  const timer = setInterval(() => {
    if (isConnecting()) return;
    clearInterval(timer);
    client.close();
  }, CHECK_MS);
  // The timer must not keep the process from exiting.
  timer.unref();
}

interface UnaryCall {
  readonly client: Client;
  readonly path: string;
  readonly request: Buffer;
  readonly decode: (bytes: Buffer) => unknown;
  readonly metadata: Metadata;
  /** `Infinity` = none. */
  readonly deadline: Deadline;
  readonly onDone: (outcome: UnaryOutcome) => void;
}

/** `failure` has the fields of a gRPC status; for `wasSent` see {@link wasSent}. */
type UnaryOutcome =
  | { readonly kind: 'answered'; readonly response: unknown }
  | { readonly kind: 'failed'; readonly failure: Error & StatusObject; readonly wasSent: boolean };

/** Reports whether a call got a connection: until then, its gRPC peer is the client's target. */
function wasSent(client: Client, call: { getPeer(): string }): boolean {
  return call.getPeer() !== client.getChannel().getTarget();
}

/**
 * Makes a unary call directly on the client's channel and calls `onDone` once. Throws if the client is closed. This
 * bypasses `makeUnaryRequest` of grpc-js, which spends a fifth of the caller's time on capturing a stack trace and
 * running unneeded interceptors.
 */
function startUnaryCall({ client, ...options }: UnaryCall): RunningCall {
  const call = client.getChannel().createCall(options.path, options.deadline, null, null, null);
  let answer: { readonly response: unknown } | undefined;
  let isRefused = false;
  const refuse = (details: string, code: status): void => {
    isRefused = true;
    call.cancelWithStatus(code, details);
  };
  call.start(options.metadata, {
    onReceiveMetadata: () => undefined,
    onReceiveMessage: (bytes: Buffer | null) => {
      if (bytes === null || isRefused) return;
      if (answer !== undefined) return refuse('received more than one answer', status.UNIMPLEMENTED);
      try {
        answer = { response: options.decode(bytes) };
      } catch (thrown) {
        refuse(`cannot decode the answer: ${ensureError(thrown).message}`, status.INTERNAL);
      }
    },
    onReceiveStatus: (ended) => {
      const isAnswered = ended.code === status.OK && answer !== undefined && !isRefused;
      if (isAnswered) options.onDone({ kind: 'answered', response: answer?.response });
      else options.onDone({ kind: 'failed', failure: toFailure(ended), wasSent: wasSent(client, call) });
    },
  });
  call.sendMessageWithContext({}, options.request);
  call.halfClose();
  call.startRead();
  return call;
}

function toFailure({ code, details, metadata }: StatusObject): Error & StatusObject {
  const ended =
    code === status.OK
      ? { code: status.UNIMPLEMENTED, details: 'received no answer', metadata: new Metadata() }
      : { code, details, metadata };
  return Object.assign(new Error(`${ended.code} ${status[ended.code]}: ${ended.details}`), ended);
}
