import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, type Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { MIN_TLS_VERSION } from '../../lib/defaults.ts';
import { describeError, invalidArgument, SkepError, systemCodeOf, toSkepError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { createByteGatherer } from '../../lib/text/user-text.ts';
import { createCall } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import { formatApiVersion, MAX_API_VERSION } from '../api-version.ts';
import type { Answer, Headers, NodeCalls, Route } from '../endpoint.ts';
import { createRouter } from '../find-route.ts';
import { type Fields, fieldsOf } from '../json/fields.ts';
import { parseJson } from '../json/json-text.ts';
import { MISSING_ROUTES } from '../missing-routes.ts';
import { queryOf } from '../query.ts';
import { refusalText, STATUS_OF_ERROR } from '../refusal-text.ts';
import { requireRoutePermission } from '../route-permissions.ts';
import { ROUTES } from '../routes.ts';
import { endResponse, type Recipient, responseOn, sendAnswer, writeJson } from './send-answer.ts';

/** The time limit for request headers. Uploads and streams have none. */
const HEADERS_TIMEOUT_MS = 30_000;
/** The timeout is long because a client reports an error if a connection closes just as the client reuses it. */
const IDLE_TIMEOUT_MS = 600_000;
const HTTP_OPTIONS = {
  headersTimeout: HEADERS_TIMEOUT_MS,
  requestTimeout: 0,
  keepAliveTimeout: IDLE_TIMEOUT_MS,
  // Handwritten requests often have no Host header.
  requireHostHeader: false,
};
/** Anyone can open a TCP connection, so this limit leaves file descriptors for the rest of the daemon. */
const MAX_TCP_CONNECTIONS = 1_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;

export interface DockerServerOptions {
  readonly node: NodeCalls;
  /** Skep's version for the header `Server`. */
  readonly version: string;
  readonly log: Log;
  /** Requests wait for this, while the daemon starts. */
  readonly ready?: Promise<void>;
}

/** Returns who is at the other end of a connection. Throws the reason why a client may not use the API. */
type IdentifyClient<Connection = Socket> = (
  socket: Connection,
  onlyReads: boolean,
) => Caller | Promise<Caller>;

const findRoute = createRouter(ROUTES, MISSING_ROUTES);

function callOf(caller: Caller, socket: Socket, signal: AbortSignal): Call {
  const peerAddress = socket.remoteAddress ?? 'unix:docker.sock';
  return createCall(caller, { peerCertificate: null, peerAddress, signal, header: () => undefined });
}

async function identifyOrRecord(
  identify: () => ReturnType<IdentifyClient>,
  socket: Socket,
  { recorder }: NodeCalls,
): Promise<Caller> {
  try {
    return await identify();
  } catch (error) {
    const caller: Caller = {
      kind: 'stranger',
      name: '',
      nodeId: '',
      way: 'api',
      address: socket.remoteAddress ?? '',
    };
    recorder.record({ verb: 'connect', caller, error });
    throw error;
  }
}

function permitOrRecord(caller: Caller, route: Route, { recorder }: NodeCalls): void {
  try {
    requireRoutePermission(caller, route);
  } catch (error) {
    recorder.record({ verb: 'connect', caller, endpoint: `${route.method} ${route.path}`, error });
    throw error;
  }
}

function sendError(recipient: Recipient, thrown: unknown, statuses: Route['statuses']): void {
  const { request, response, isUpgrade } = recipient;
  const error = toSkepError(thrown);
  if (response.headersSent || response.socket === null) {
    // A partial response must not look complete.
    request.socket.destroy();
    return;
  }
  const status = statuses?.[error.code] ?? STATUS_OF_ERROR[error.code];
  const { complete, headers } = request;
  const isRead = complete || (headers['content-length'] ?? headers['transfer-encoding'] ?? '0') === '0';
  const extraHeaders = !isRead && isUpgrade ? { Connection: 'close' } : {};
  writeJson(recipient, status, { message: refusalText(error) }, extraHeaders);
  endResponse(recipient);
}

async function serve(
  { node, log, identify, ready }: DockerServerOptions & { readonly identify: IdentifyClient },
  recipient: Recipient,
  input: AsyncIterable<Uint8Array>,
): Promise<void> {
  const { request } = recipient;
  // Save the socket now, because Node may clear `request.socket` when the request ends.
  const { socket } = request;
  const closed = new AbortController();
  const onClose = () => closed.abort();
  socket.once('close', onClose);
  recipient.response.once('close', () => {
    if (recipient.isUpgrade) return;
    // Remove the listener, because the connection may serve thousands more requests.
    socket.off('close', onClose);
    onClose();
  });
  const [path = '/', search = ''] = splitOnce(request.url ?? '/', '?');
  let statuses: Route['statuses'];
  try {
    if (ready !== undefined) await ready;
    const onlyReads = (request.method === 'GET' || request.method === 'HEAD') && !recipient.isUpgrade;
    const caller = await identifyOrRecord(() => identify(socket, onlyReads), socket, node);
    const { route, version, parameters } = findRoute(request.method ?? 'GET', path);
    permitOrRecord(caller, route, node);
    statuses = route.statuses;
    const answer: Answer = await route.answer(
      {
        version,
        parameters,
        query: queryOf(search),
        header: (name) => [request.headers[name.toLowerCase()]].flat()[0],
        body: () => readFields(input),
        input,
        connection: socket,
        call: callOf(caller, socket, closed.signal),
      },
      node,
    );
    // Skip the request body, so that only the data after it is treated as input. A client that upgrades may announce a
    // chunked one, and never send it.
    const mayNeverEnd = recipient.isUpgrade && request.headers['transfer-encoding'] !== undefined;
    if (answer.kind === 'connection' && !mayNeverEnd) await discard(input);
    await sendAnswer(recipient, answer);
  } catch (thrown) {
    if (closed.signal.aborted) return;
    const error = toSkepError(thrown);
    if (error.code === 'INTERNAL')
      log('warn', 'A request to the Docker API failed.', {
        method: request.method,
        path,
        error: describeError(error),
      });
    sendError(recipient, error, statuses);
  }
}

async function discard(input: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _ of input) {
    // The body only repeats the options in the query.
  }
}

function splitOnce(text: string, separator: string): readonly string[] {
  const at = text.indexOf(separator);
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + separator.length)];
}

/** Returns the body without closing the connection when reading stops early. */
function bodyOf(request: IncomingMessage): AsyncIterable<Uint8Array> {
  return { [Symbol.asyncIterator]: () => request.iterator({ destroyOnReturn: false }) };
}

/** The HTTP status for each error code of the HTTP parser. Other parser errors get 400. */
const STATUS_OF_PARSER_ERROR: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
};

/** Responds to an invalid request, unless a response has started. */
function refuseInvalidRequest(error: Error, socket: Duplex, isResponding: boolean): void {
  const code = systemCodeOf(error);
  const isRequestError = code.startsWith('HPE_') || code in STATUS_OF_PARSER_ERROR;
  if (!isRequestError || isResponding || !socket.writable) {
    socket.destroy();
    return;
  }
  const status = STATUS_OF_PARSER_ERROR[code] ?? '400 Bad Request';
  const body = `${JSON.stringify({ message: `invalid HTTP/1.1 request: ${error.message}` })}\n`;
  const head = ['Connection: close', 'Content-Type: application/json', `Content-Length: ${body.length}`];
  socket.end(`HTTP/1.1 ${status}\r\n${head.join('\r\n')}\r\n\r\n${body}`);
}

function handleRequests(
  server: Server | SecureServer,
  options: DockerServerOptions,
  identify: IdentifyClient,
): void {
  const headers: Headers = {
    'Api-Version': formatApiVersion(MAX_API_VERSION),
    'Docker-Experimental': 'false',
    Ostype: 'linux',
    Server: `Skep/${options.version} (linux)`,
  };
  const serverOptions = { ...options, identify };
  const responding = new WeakSet<Duplex>();
  server.on('clientError', (error, socket) => refuseInvalidRequest(error, socket, responding.has(socket)));
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    responding.add(socket);
    response.once('finish', () => responding.delete(socket));
    // Ignore errors: a disconnected client is detected when the socket closes.
    request.on('error', () => undefined);
    response.on('error', () => undefined);
    const recipient = { request, response, connection: socket, isUpgrade: false, headers };
    void serve(serverOptions, recipient, bodyOf(request));
  });
  server.on('upgrade', (request: IncomingMessage, connection: Duplex, head: Buffer) => {
    connection.on('error', () => undefined);
    request.on('error', () => undefined);
    // Data after the body is the first input.
    if (head.length > 0) connection.unshift(head);
    const response = responseOn(request);
    void serve(serverOptions, { request, response, connection, isUpgrade: true, headers }, bodyOf(request));
  });
}

/** Returns a server for the Docker API over HTTP, not yet listening. */
export function createDockerServer(options: DockerServerOptions, identify: IdentifyClient): Server {
  const server = createServer(HTTP_OPTIONS);
  handleRequests(server, options, identify);
  return server;
}

/**
 * Returns the server over TLS. It requests a certificate from every client, which `identify` checks before each
 * request, so that rejected clients get a reason. Handshakes fail until `setSecureContext` sets a certificate.
 */
export function createSecureDockerServer(
  options: DockerServerOptions,
  identify: IdentifyClient<TLSSocket>,
): SecureServer {
  const server = createSecureServer({
    ...HTTP_OPTIONS,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    minVersion: MIN_TLS_VERSION,
    requestCert: true,
    rejectUnauthorized: false,
    // A client may close its side and still read.
    allowHalfOpen: true,
  });
  server.maxConnections = MAX_TCP_CONNECTIONS;
  handleRequests(server, options, (socket, onlyReads) => identify(socket as TLSSocket, onlyReads));
  return server;
}

/** Leaves room for the largest bodies, such as a config of one megabyte in base64 or a seccomp profile. */
const MAX_JSON_BYTES = 4 * 1024 * 1024;
const JSON_TIMEOUT_MS = 60_000;

async function withTimeout<T>(work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(
      () => reject(new SkepError('DEADLINE_EXCEEDED', 'timeout while reading the request body')),
      JSON_TIMEOUT_MS,
    );
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

async function readBytes(input: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const gatherer = createByteGatherer('the request body', MAX_JSON_BYTES);
  try {
    for await (const piece of input) gatherer.add(piece);
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    throw invalidArgument(thrown.message);
  }
  return gatherer.bytes();
}

async function readFields(input: AsyncIterable<Uint8Array>): Promise<Fields> {
  const text = Buffer.from(await withTimeout(readBytes(input))).toString('utf8');
  return fieldsOf(text.trim() === '' ? {} : parseJson(text, 'the request body'));
}
