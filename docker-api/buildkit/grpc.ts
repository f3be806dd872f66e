// gRPC on a connection that a client has taken over from HTTP. On `/session` the daemon is the gRPC client of such a
// connection, which the gRPC library of the cluster cannot do (docs/decisions/0043-buildx.md).

import {
  type ClientHttp2Stream,
  connect,
  constants,
  type Http2Session,
  type Http2Stream,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2';
import { type Duplex, PassThrough, Readable, Writable } from 'node:stream';
import { SkepError, toCancellation, toSkepError, tryOr } from '../../lib/errors.ts';
import { duplexOf } from '../../platform/duplex.ts';
import { MAX_MESSAGE_BYTES } from '../../proto/method.ts';
import { drained } from '../../proto/send-requests.ts';
import { codeOfStatus, STATUS_OF_CODE } from '../../proto/wire-error.ts';
import { refusalText } from '../refusal-text.ts';

/** A byte for compression, and four for the length. */
const PREFIX_BYTES = 5;
const CONTENT_TYPE = 'application/grpc';
/** With the default of 64 KiB, a remote client would wait for an acknowledgement after every two pieces of a file. */
const WINDOW_BYTES = 4 * 2 ** 20;
const SETTINGS = { initialWindowSize: WINDOW_BYTES };
/** The lines of a `.dockerignore` travel as headers. */
const MAX_HEADER_BYTES = 8 * 2 ** 20;
/** Longer error messages are cut, because they travel in a header. */
const MAX_ERROR_CHARACTERS = 4_000;
/** The status for errors that clients only print. They put the name of any other status before the message. */
const UNKNOWN = 2;

export function frame(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Yields the messages of a stream, as many at a time as have arrived. Throws for a truncated or oversized one. */
export async function* messagesOf(pieces: AsyncIterable<Buffer>): AsyncGenerator<readonly Buffer[]> {
  let held: Buffer[] = [];
  let heldBytes = 0;
  let neededBytes = PREFIX_BYTES;
  for await (const piece of pieces) {
    held.push(piece);
    heldBytes += piece.length;
    if (heldBytes < neededBytes) continue;
    let rest = held.length === 1 ? piece : Buffer.concat(held);
    const messages: Buffer[] = [];
    for (neededBytes = PREFIX_BYTES; rest.length >= PREFIX_BYTES; neededBytes = PREFIX_BYTES) {
      if (rest[0] !== 0) throw new SkepError('UNIMPLEMENTED', 'compressed messages are not supported');
      neededBytes += rest.readUInt32BE(1);
      if (neededBytes > MAX_MESSAGE_BYTES)
        throw new SkepError('RESOURCE_EXHAUSTED', `a message is larger than ${MAX_MESSAGE_BYTES} bytes`);
      if (rest.length < neededBytes) break;
      messages.push(rest.subarray(PREFIX_BYTES, neededBytes));
      rest = rest.subarray(neededBytes);
    }
    held = rest.length === 0 ? [] : [rest];
    heldBytes = rest.length;
    if (messages.length > 0) yield messages;
  }
  if (heldBytes > 0) throw new SkepError('CANCELLED', 'the connection ended within a message');
}

/** Runs HTTP/2 on the client's data. `output` has the data for the client, and ends with the session. */
function openSession<Session extends Http2Session>(
  input: AsyncIterable<Uint8Array>,
  start: (connection: Duplex) => Session,
): { readonly session: Session; readonly output: AsyncIterable<Uint8Array> } {
  const output = new PassThrough().on('error', () => undefined);
  // The session destroys its connection at the end, which must not discard what `output` still holds.
  const writable = new Writable({ write: (data, _encoding, done) => void output.write(data, done) });
  const readable = Readable.from(input, { objectMode: false });
  const session = start(duplexOf(readable, writable));
  // An error also closes the session, and its streams report it.
  session.on('error', () => undefined);
  session.on('close', () => output.end());
  session.once('connect', () => {
    if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES);
  });
  readable.on('close', () => session.destroy());
  return { session, output };
}

export interface GrpcCall {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly requests: AsyncIterable<Uint8Array>;
  /** Aborts when the call ends. */
  readonly signal: AbortSignal;
}

type AnswerCall = (call: GrpcCall) => AsyncIterable<Uint8Array>;

async function* requestsOf(stream: Http2Stream): AsyncGenerator<Uint8Array> {
  for await (const messages of messagesOf(stream.iterator({ destroyOnReturn: false }))) yield* messages;
}

function errorTrailers(thrown: unknown) {
  const text = Buffer.from(refusalText(thrown).slice(0, MAX_ERROR_CHARACTERS)).toString();
  const { code } = toSkepError(thrown);
  return {
    'grpc-status': String(code === 'UNIMPLEMENTED' || code === 'CANCELLED' ? STATUS_OF_CODE[code] : UNKNOWN),
    'grpc-message': encodeURIComponent(text),
  };
}

async function respond(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, answer: AnswerCall) {
  const ended = new AbortController();
  const { signal } = ended;
  let trailers: Record<string, string> = { 'grpc-status': '0' };
  stream.on('error', () => undefined);
  stream.on('close', () => ended.abort());
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  try {
    stream.respond({ ':status': 200, 'content-type': CONTENT_TYPE }, { waitForTrailers: true });
    const requests = requestsOf(stream);
    for await (const message of answer({ path: headers[':path'] ?? '', headers, requests, signal })) {
      if (stream.destroyed) return;
      if (!stream.write(frame(message))) await drained(stream, signal);
    }
  } catch (thrown) {
    trailers = errorTrailers(thrown);
  }
  // The stream only closes when all requests are read.
  if (!stream.destroyed) stream.end().resume();
}

/** Answers calls until the client disconnects. Returns the data for the client. */
export function serveCalls(input: AsyncIterable<Uint8Array>, answer: AnswerCall): AsyncIterable<Uint8Array> {
  const { session, output } = openSession(input, (connection) =>
    performServerHandshake(connection, { settings: SETTINGS }),
  );
  session.on('stream', (stream, headers) => void respond(stream, headers, answer));
  return output;
}

export type GrpcHeaders = Readonly<Record<string, string | string[]>>;

/** A call from the daemon to a client. */
export interface GrpcStream {
  send(messages: readonly Uint8Array[]): void;
  /** Says that no more requests follow. */
  end(): void;
  /** Throws the error of the client, or CANCELLED if it disconnects. */
  readonly responses: AsyncIterator<readonly Buffer[]> & AsyncIterable<readonly Buffer[]>;
}

/** Starts a call, which ends at the latest when `signal` aborts. */
export type OpenCall = (path: string, headers: GrpcHeaders, signal: AbortSignal) => GrpcStream;

function disconnected(cause?: unknown): SkepError {
  return new SkepError('CANCELLED', 'the client has disconnected', { cause });
}

async function* responsesOf(
  stream: ClientHttp2Stream,
  trailers: () => IncomingHttpHeaders,
  signal: AbortSignal,
): AsyncGenerator<readonly Buffer[]> {
  try {
    yield* messagesOf(stream);
  } catch (thrown) {
    if (signal.aborted) throw toCancellation(signal);
    if (thrown instanceof SkepError) throw thrown;
    if (trailers()['grpc-status'] === undefined) throw disconnected(thrown);
  }
  const { 'grpc-status': status, 'grpc-message': message = '' } = trailers();
  if (status === undefined) throw signal.aborted ? toCancellation(signal) : disconnected();
  if (status === '0') return;
  const text = String(message);
  throw new SkepError(
    codeOfStatus(Number(status)),
    tryOr(() => decodeURIComponent(text), text),
  );
}

/** Makes calls to a client that has offered its connection. `output` has the data for the client. */
export function callClient(input: AsyncIterable<Uint8Array>) {
  const { session, output } = openSession(input, (connection) =>
    connect('http://client', {
      createConnection: () => connection,
      settings: SETTINGS,
      maxSendHeaderBlockLength: MAX_HEADER_BYTES,
    }),
  );
  const open: OpenCall = (path, headers, signal) => {
    if (signal.aborted) throw toCancellation(signal);
    if (session.closed || session.destroyed) throw disconnected();
    const fixed = { ':method': 'POST', ':path': path, 'content-type': CONTENT_TYPE, te: 'trailers' };
    const stream = session.request({ ...headers, ...fixed });
    const cancel = () => stream.close(constants.NGHTTP2_CANCEL);
    signal.addEventListener('abort', cancel);
    stream.on('close', () => signal.removeEventListener('abort', cancel));
    stream.on('error', () => undefined);
    // A call that fails at once has its status in the headers.
    let trailers: IncomingHttpHeaders = {};
    for (const event of ['response', 'trailers']) {
      stream.on(event, (received: IncomingHttpHeaders) => {
        trailers = received;
      });
    }
    return {
      send: (messages) => void (stream.writable && stream.write(Buffer.concat(messages.map(frame)))),
      end: () => void stream.end(),
      responses: responsesOf(stream, () => trailers, signal),
    };
  };
  return { open, output };
}
