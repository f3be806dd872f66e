import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex, Writable } from 'node:stream';
import { createWebSocketStream, WebSocketServer } from 'ws';
import type { Answer, Headers } from '../endpoint.ts';
import { jsonBytes } from '../json/json-text.ts';

/** How long a client may keep sending its request after the response has been written. */
const REST_OF_REQUEST_MS = 5_000;
/** The TCP keep-alive delay for detecting a lost remote client. The kernel's probe timeout adds to it. */
const KEEP_ALIVE_MS = 15_000;

export interface Recipient {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The socket, or Node's stream of the data after the body of an upgrade request. */
  readonly connection: Duplex;
  /** True when the client requested the raw connection. */
  readonly isUpgrade: boolean;
  readonly headers: Headers;
}

/** Writes a JSON value without ending the response. */
export function writeJson(
  { response, headers }: Recipient,
  status: number,
  value: unknown,
  extraHeaders: Headers = {},
): void {
  const bytes = jsonBytes(value);
  response.writeHead(status, {
    ...headers,
    ...extraHeaders,
    'Content-Type': 'application/json',
    'Content-Length': bytes.length + 1,
  });
  response.write(bytes);
  response.write('\n');
}

/**
 * Ends a response after the rest of the request has arrived. The connection may close at the end of the response, and a
 * client that still writes would get an error instead of the response.
 */
export function endResponse({ request, response, isUpgrade }: Recipient): void {
  if (request.complete || isUpgrade) {
    response.end();
    return;
  }
  const { socket } = request;
  const closeTimer = setTimeout(() => response.end(() => socket.destroy()), REST_OF_REQUEST_MS);
  request.once('close', () => clearTimeout(closeTimer));
  request.once('end', () => response.end());
  request.resume();
}

/** Returns the data after the request. Detaches Node's HTTP parser. */
async function* inputOf(socket: Duplex): AsyncGenerator<Uint8Array> {
  try {
    yield* socket.iterator({ destroyOnReturn: false });
  } catch {
    // A broken connection just ends the input. The request's abort signal reports the disconnect.
  }
}

function takeConnection({ request, response, connection, isUpgrade }: Recipient): Duplex {
  const { socket } = request;
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  if (isUpgrade) response.detachSocket(socket);
  if (isUpgrade && request.complete) return connection;
  // Adding a data listener makes Node's HTTP parser release the socket. The parser's listeners are then removed.
  socket.on('data', () => undefined);
  socket.pause();
  for (const event of ['data', 'end', 'drain', 'timeout']) socket.removeAllListeners(event);
  return socket;
}

type Connection = Extract<Answer, { kind: 'connection' }>;

async function forward(answer: Connection, connection: Duplex): Promise<void> {
  try {
    await sendParts(connection, answer.talk(inputOf(connection)));
  } finally {
    // Close both directions, because the client may keep its side open although nobody reads its input.
    connection.end(() => connection.destroy());
  }
}

async function talk(recipient: Recipient, answer: Connection): Promise<void> {
  const { headers, isUpgrade } = recipient;
  const connection = takeConnection(recipient);
  closeOnDisconnect(connection);
  if (answer.protocol === 'websocket') {
    await forward(answer, await openWebSocket(recipient.request, connection));
    return;
  }
  const all = {
    ...(isUpgrade ? { Connection: 'Upgrade', Upgrade: answer.protocol ?? 'tcp' } : {}),
    'Content-Type': answer.contentType,
    ...headers,
  };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  connection.write(`HTTP/1.1 ${isUpgrade ? '101 UPGRADED' : '200 OK'}\r\n${lines.join('')}\r\n`);
  await forward(answer, connection);
}

/** Throws if a stream fails. `response.headersSent` then shows whether an error status can still be sent. */
export async function sendAnswer(recipient: Recipient, answer: Answer): Promise<void> {
  const { response, headers } = recipient;
  switch (answer.kind) {
    case 'json':
      writeJson(recipient, answer.status ?? 200, answer.value, answer.headers);
      response.end();
      return;
    case 'text':
      response.writeHead(200, {
        ...headers,
        'Content-Type': 'text/plain; charset=utf-8',
        'Content-Length': Buffer.byteLength(answer.text),
        ...answer.headers,
      });
      response.end(answer.text);
      return;
    case 'empty':
      response.writeHead(answer.status, { ...headers, ...answer.headers });
      response.end();
      return;
    case 'stream': {
      const begin = () => {
        response.writeHead(200, { ...headers, 'Content-Type': answer.contentType, ...answer.headers });
        response.flushHeaders();
      };
      const waitsForPart = answer.head === 'with the first part';
      if (!waitsForPart) begin();
      await sendParts(response, answer.parts, waitsForPart ? begin : undefined);
      endResponse(recipient);
      return;
    }
    case 'connection':
      await talk(recipient, answer);
  }
}

/** Creates the response to an upgrade request, for which Node does not create one. */
export function responseOn(request: IncomingMessage): ServerResponse {
  const { socket } = request;
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  response.on('finish', () => {
    socket.end();
    // Discard the remaining input, because the socket closes only after all its data has been read.
    socket.resume();
    const closeTimer = setTimeout(() => socket.destroy(), REST_OF_REQUEST_MS);
    socket.once('close', () => clearTimeout(closeTimer));
  });
  return response;
}

const EMPTY_BUFFER = Buffer.alloc(0);
const server = new WebSocketServer({ noServer: true, clientTracking: false });

/** Accepts a WebSocket (RFC 6455); written data is sent as binary messages. */
function openWebSocket(request: IncomingMessage, socket: Duplex): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    // An invalid WebSocket request is rejected on the connection, which closes it.
    socket.once('close', () => reject(new Error('the client did not open a WebSocket')));
    server.handleUpgrade(request, socket, EMPTY_BUFFER, (opened) => resolve(createWebSocketStream(opened)));
  });
}

/** Resolves when the stream accepts more data or is closed. */
function drained(stream: Writable): Promise<void> {
  return new Promise((resolve) => {
    if (stream.destroyed || !stream.writableNeedDrain) return resolve();
    const onEvent = () => {
      stream.off('drain', onEvent);
      stream.off('close', onEvent);
      resolve();
    };
    stream.on('drain', onEvent);
    stream.on('close', onEvent);
  });
}

/**
 * Writes all parts with backpressure, and throws if the source fails. Stops the source when the reader disconnects.
 * `onFirst` is called before the first part, or at the end if there are no parts.
 */
async function sendParts(
  stream: Writable,
  parts: AsyncIterable<Uint8Array>,
  onFirst: () => void = () => undefined,
): Promise<void> {
  const iterator = parts[Symbol.asyncIterator]();
  const onClose = () => void iterator.return?.()?.catch(() => undefined);
  stream.once('close', onClose);
  try {
    let isFirst = true;
    for (;;) {
      const next = await iterator.next();
      if (isFirst) onFirst();
      isFirst = false;
      if (next.done === true || stream.destroyed) break;
      if (!stream.write(next.value)) await drained(stream);
    }
  } finally {
    stream.off('close', onClose);
    onClose();
  }
}

/** The interval for detecting a lost local client. */
const CHECK_EVERY_MS = 1_000;
/**
 * Closes a connection once its client has disconnected. Until something is written, a disconnect looks like a client
 * that has only finished sending. An empty write detects the disconnect on a Unix socket, and keep-alive on TCP.
 */
function closeOnDisconnect(connection: Duplex): void {
  // Ignore errors: an error also closes the connection, and the close is handled elsewhere.
  connection.on('error', () => undefined);
  const timer = setInterval(() => {
    // Skip the empty write if data is pending, because that data detects a disconnect too.
    if (connection.writable && connection.writableLength === 0) connection.write(EMPTY_BUFFER);
  }, CHECK_EVERY_MS);
  connection.once('close', () => clearInterval(timer));
}
