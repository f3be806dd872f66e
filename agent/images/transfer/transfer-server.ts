import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, createServer as createListener, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import {
  describeError,
  type ErrorCode,
  failedPrecondition,
  SkepError,
  toSkepError,
} from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import { tryPorts } from '../../../platform/try-ports.ts';
import type { ImageExchange } from '../store/image-exchange.ts';
import type { ImageStore } from '../store/image-store.ts';
import {
  parsePath,
  RETRY_AFTER_HEADER,
  type ReachAnswer,
  TAR_BYTES_HEADER,
  type TransferRequest,
  writeAnswer,
  writeError,
} from './core/wire.ts';
import { type CachedPart, createPartCache, type PartCache } from './part-cache.ts';

const MAX_CONNECTIONS = 256;
const MAX_REQUESTS_PER_CONNECTION = 10_000;
const MAX_HEADER_BYTES = 8 * 1024;
const HANDSHAKE_TIMEOUT_MS = 5_000;
const REQUEST_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 60_000;
/** The size of one write to a connection. */
const WRITE_BYTES = 512 * 1024;
/** The size of one write with a rate limit: smaller, so that all connections progress at low rates. */
const LIMITED_WRITE_BYTES = 256 * 1024;
/** The certificate of a connection is checked again after this time. */
const AUTHENTICATED_MS = 1_000;
/** A new node may ask before this one has heard of it. Clients wait twice as long for an answer. */
const MEMBER_WAIT_MS = 5_000;
const MEMBER_POLL_MS = 100;
/** Unused buffers are kept, because V8 runs a full garbage collection after every few megabytes of new buffers. */
const MAX_FREE_BUFFERS = 12;

/** The node's TLS identity and trusted roots. */
export interface TransferTls {
  readonly rootCertificatePem: string;
  readonly certificatePem: string;
  readonly keyPem: string;
}

export interface TransferServerOptions {
  readonly exchange: ImageExchange;
  readonly images: Pick<ImageStore, 'inspect'>;
  readonly tls: () => TransferTls;
  readonly onTlsChange: (listener: () => void) => () => void;
  /** Returns the owner of a certificate (DER). Throws UNAUTHENTICATED unless it is valid in this cluster. */
  readonly authenticate: (certificate: Uint8Array | null) => { readonly nodeId: string };
  /** Reports whether the managers list a node. The certificate of a removed one stays valid. */
  readonly isMember: (nodeId: string) => boolean;
  readonly hasSession?: () => boolean;
  /** Sends a volume that was offered to a node. Throws when no volume is offered at the path. */
  readonly sendVolume: (path: string, nodeId: string, socket: Duplex) => Promise<void>;
  /** Port 0 chooses any free port. */
  readonly listen: { readonly host: string; readonly port: number };
  /** The limit for all transfers together; 0 for none. */
  readonly rateBytesPerSecond: number;
  readonly clock: Clock;
  readonly log: Log;
}

interface ServerState extends TransferServerOptions {
  readonly parts: PartCache;
  readonly freeBuffers: Buffer[];
  readonly callers: WeakMap<Socket, { readonly nodeId: string; readonly seenAtMs: number }>;
  slots: UploadSlots;
  /** See {@link RateLimit}. */
  reservedUntilMs: number;
  sentBytes: number;
}

const STATUS: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  UNAUTHENTICATED: 401,
  NOT_FOUND: 404,
  RESOURCE_EXHAUSTED: 503,
};

function secureOptions({ rootCertificatePem, certificatePem, keyPem }: TransferTls) {
  return { ca: rootCertificatePem, cert: certificatePem, key: keyPem, minVersion: 'TLSv1.3' } as const;
}

function sendJson(response: ServerResponse, status: number, body: string | Uint8Array): void {
  const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
  response.writeHead(status, headers);
  response.end(body);
}

async function sendImage(state: ServerState, reference: string, response: ServerResponse): Promise<void> {
  const { exchange, images } = state;
  const documents = await exchange.documents(reference);
  const layers = documents.diffIds.map((diffId) => {
    const layer = exchange.layer(diffId);
    if (layer === null)
      throw new SkepError('NOT_FOUND', `this node does not have layer ${diffId} of the image`);
    return { diffId, tarBytes: layer.tarBytes };
  });
  sendJson(response, 200, writeAnswer(documents, layers, images.inspect(documents.id)));
}

/**
 * Resolves when the kernel has the whole chunk, so that its buffer can be reused. Rejects when the connection is lost.
 */
function writeChunk(chunk: Uint8Array, response: ServerResponse): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = () => reject(new Error('the connection was closed'));
    response.once('close', end);
    response.write(chunk, (error) => {
      response.off('close', end);
      if (error) reject(error);
      else resolve();
    });
  });
}

async function send(state: ServerState, part: CachedPart, response: ServerResponse): Promise<void> {
  const { freeBuffers, rateBytesPerSecond: bytesPerSecond, clock } = state;
  const buffer = freeBuffers.pop() ?? Buffer.allocUnsafeSlow(WRITE_BYTES);
  const stepBytes = bytesPerSecond > 0 ? LIMITED_WRITE_BYTES : WRITE_BYTES;
  for (let start = 0; start < part.byteLength; start += stepBytes) {
    const chunk = buffer.subarray(0, Math.min(stepBytes, part.byteLength - start));
    await part.read(chunk, start);
    const { reservedUntilMs } = state;
    const { limit, delayMs } = grant({ reservedUntilMs, bytesPerSecond }, chunk.byteLength, clock.nowMs());
    state.reservedUntilMs = limit.reservedUntilMs;
    if (delayMs > 0) await pause(clock, delayMs);
    if (response.destroyed) return;
    await writeChunk(chunk, response);
    state.sentBytes += chunk.byteLength;
  }
  response.end();
  // Reuse the buffer only after success, because a failed write may still refer to it.
  if (freeBuffers.length < MAX_FREE_BUFFERS) freeBuffers.push(buffer);
}

const EMPTY_PART: CachedPart = { byteLength: 0, read: async () => undefined, release: () => undefined };

async function sendPart(
  state: ServerState,
  { diffId, part }: Extract<TransferRequest, { kind: 'part' }>,
  nodeId: string,
  response: ServerResponse,
): Promise<void> {
  const { exchange, clock } = state;
  const layer = exchange.layer(diffId);
  if (layer === null) throw new SkepError('NOT_FOUND', `this node does not have layer ${diffId}`);
  const slots = beginUpload(state.slots, nodeId, clock.nowMs());
  if (slots === null) throw new SkepError('RESOURCE_EXHAUSTED', 'the node is busy sending images to others');
  state.slots = slots;
  try {
    // A client that expected a larger layer gets an empty part with the correct size, and asks again.
    const isInLayer = part.toByte <= layer.tarBytes;
    const sent = isInLayer ? await state.parts.get(diffId, part) : EMPTY_PART;
    try {
      response.writeHead(200, {
        'content-type': 'application/octet-stream',
        'content-length': sent.byteLength,
        [TAR_BYTES_HEADER]: layer.tarBytes,
      });
      await send(state, sent, response);
    } finally {
      sent.release();
    }
  } finally {
    state.slots = endUpload(state.slots, nodeId, clock.nowMs());
  }
}

/** Connects only to the address of the client, so that a client cannot make this node scan other hosts. */
async function sendReach(
  { clock }: ServerState,
  ports: readonly number[],
  caller: Socket,
  response: ServerResponse,
): Promise<void> {
  const answer: ReachAnswer = {
    ports: await tryPorts(caller.remoteAddress ?? '', ports),
    nowMs: clock.nowMs(),
  };
  sendJson(response, 200, JSON.stringify(answer));
}

/** Returns the ID of the connected node. The result is cached briefly, because parsing a certificate is slow. */
function callerOf({ authenticate, callers, clock }: ServerState, socket: Socket): string {
  const nowMs = clock.nowMs();
  const known = callers.get(socket);
  if (known !== undefined && Math.abs(nowMs - known.seenAtMs) < AUTHENTICATED_MS) return known.nodeId;
  const certificate = socket instanceof TLSSocket ? (socket.getPeerX509Certificate()?.raw ?? null) : null;
  const { nodeId } = authenticate(certificate);
  callers.set(socket, { nodeId, seenAtMs: nowMs });
  return nodeId;
}

async function requireMember({ isMember, clock }: ServerState, nodeId: string): Promise<void> {
  for (let waitedMs = 0; !isMember(nodeId); waitedMs += MEMBER_POLL_MS) {
    if (waitedMs >= MEMBER_WAIT_MS)
      throw new SkepError(
        'UNAUTHENTICATED',
        `node ${nodeId} was removed, or this node has not heard of it yet`,
      );
    await pause(clock, MEMBER_POLL_MS);
  }
}

async function answer(state: ServerState, message: IncomingMessage, response: ServerResponse): Promise<void> {
  const nodeId = callerOf(state, message.socket);
  if (message.method !== 'GET') throw new SkepError('INVALID_ARGUMENT', 'only GET is supported');
  const request = parsePath(message.url ?? '');
  if (request.kind === 'image' || request.kind === 'part') await requireMember(state, nodeId);
  switch (request.kind) {
    case 'image':
      return sendImage(state, request.reference, response);
    case 'part':
      return sendPart(state, request, nodeId, response);
    case 'reach':
      return sendReach(state, request.ports, message.socket, response);
    case 'session':
      if (state.hasSession?.() !== true) throw new SkepError('NOT_FOUND', 'this node has no session');
      return void response.writeHead(200, { 'content-length': 0 }).end();
    case 'leave':
      state.slots = releaseSlot(state.slots, nodeId);
      response.writeHead(200, { 'content-length': 0 });
      response.end();
  }
}

/** Sends a volume over an upgraded connection, which no longer carries HTTP. */
async function sendVolume(
  { authenticate, sendVolume: send }: TransferServerOptions,
  request: IncomingMessage,
  socket: Duplex,
): Promise<void> {
  const certificate = socket instanceof TLSSocket ? (socket.getPeerX509Certificate()?.raw ?? null) : null;
  const { nodeId } = authenticate(certificate);
  if (socket instanceof TLSSocket) socket.setTimeout(0);
  await send(request.url ?? '', nodeId, socket);
}

function refuse(thrown: unknown, response: ServerResponse, log: Log): void {
  // A closed connection is better than half an answer.
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  const error = toSkepError(thrown);
  const status = STATUS[error.code] ?? 500;
  if (status === 500 || status === 401) {
    log('warn', 'Refused to send an image to another node.', { error: describeError(error) });
  }
  if (error.code === 'RESOURCE_EXHAUSTED')
    response.setHeader('retry-after', 1).setHeader(RETRY_AFTER_HEADER, RETRY_AFTER_MS);
  sendJson(response, status, writeError(error));
}

async function listen(server: Server, { host, port }: TransferServerOptions['listen']): Promise<void> {
  await once(server.listen(port, host), 'listening').catch((cause: unknown) => {
    throw failedPrecondition(`cannot listen on ${host}:${port} to send images to other nodes`, {
      help: 'if another program uses the port, choose another one with --transfer-port',
      cause,
    });
  });
}

export type TransferServer = Awaited<ReturnType<typeof startTransferServer>>;

/** Uses TLS 1.3 with certificates on both sides. Throws FAILED_PRECONDITION when the port is unavailable. */
export async function startTransferServer(options: TransferServerOptions) {
  const { exchange, clock, log } = options;
  const parts = createPartCache({ open: exchange.openParts, clock });
  const state: ServerState = {
    ...options,
    parts,
    freeBuffers: [],
    callers: new WeakMap(),
    slots: new Map(),
    reservedUntilMs: 0,
    sentBytes: 0,
  };
  const server = createServer({
    ...secureOptions(options.tls()),
    requestCert: true,
    rejectUnauthorized: true,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    maxHeaderSize: MAX_HEADER_BYTES,
    headersTimeout: REQUEST_TIMEOUT_MS,
    requestTimeout: REQUEST_TIMEOUT_MS,
    keepAliveTimeout: IDLE_TIMEOUT_MS,
    noDelay: true,
  });
  server.maxConnections = MAX_CONNECTIONS;
  server.maxRequestsPerSocket = MAX_REQUESTS_PER_CONNECTION;
  server.timeout = IDLE_TIMEOUT_MS;
  server.on('request', (request, response) => {
    answer(state, request, response).catch((thrown: unknown) => refuse(thrown, response, log));
  });
  server.on('upgrade', (request, socket) => {
    sendVolume(options, request, socket).catch((thrown: unknown) => {
      log('warn', 'A volume was not sent to another node.', { error: describeError(thrown) });
      socket.destroy();
    });
  });
  server.on('tlsClientError', (error, socket) => {
    log('debug', 'Refused a connection for images.', {
      caller: socket.remoteAddress,
      error: describeError(error),
    });
  });
  await listen(server, options.listen);
  // Once the server listens, an error affects only one connection, so it is only logged.
  server.on('error', (error) =>
    log('warn', 'Cannot accept a connection for images.', { error: describeError(error) }),
  );
  const unwatch = options.onTlsChange(() => server.setSecureContext(secureOptions(options.tls())));
  const { port } = server.address() as AddressInfo;
  let second: { readonly host: string; readonly listener: Server } | null = null;
  const listenAlsoOn = (host: string | null): void => {
    if (host === (second?.host ?? null)) return;
    second?.listener.close();
    second = null;
    if (host === null) return;
    const listener = createListener({ noDelay: true }, (socket) => server.emit('connection', socket));
    listener.maxConnections = MAX_CONNECTIONS;
    listener.on('error', (error) =>
      log('warn', 'Cannot accept connections for images.', { host, error: describeError(error) }),
    );
    second = { host, listener: listener.listen({ host, port }) };
  };
  return {
    port,
    /** Accepts connections at another address of this node too, instead of the previous one; null = at none. */
    listenAlsoOn,
    /** Returns the bytes of layers that were sent, after compression. */
    sentBytes: () => state.sentBytes,
    /** Closes the server and all transfers. */
    async close() {
      unwatch();
      listenAlsoOn(null);
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      server.closeAllConnections();
      await closed;
      await parts.close();
    },
  };
}

/** After an idle time, the bytes for this many milliseconds may be sent at once. */
const BURST_MS = 100;

interface RateLimit {
  /** 0 means no limit. */
  readonly bytesPerSecond: number;
  /** The time by which all bytes granted so far will have been sent at this rate. */
  readonly reservedUntilMs: number;
}

/** Returns the delay after which `bytes` may be sent. */
export function grant(
  limit: RateLimit,
  bytes: number,
  nowMs: number,
): { readonly limit: RateLimit; readonly delayMs: number } {
  if (limit.bytesPerSecond <= 0) return { limit, delayMs: 0 };
  const beginMs = Math.max(limit.reservedUntilMs, nowMs - BURST_MS);
  const reservedUntilMs = beginMs + (bytes / limit.bytesPerSecond) * 1_000;
  return { limit: { ...limit, reservedUntilMs }, delayMs: Math.max(0, beginMs - nowMs) };
}

/** The number of nodes that are served at once. Others wait, so that these nodes soon become sources themselves. */
export const MAX_UPLOAD_PEERS = 4;
/** A node keeps its upload slot for this long after its last request, unless it reports that it has finished. */
export const SLOT_RESERVED_MS = 1_000;
export const UPLOADS_PER_PEER = 6;
const RETRY_AFTER_MS = 100;

interface UploadSlot {
  readonly uploads: number;
  /** The end of the last upload. */
  readonly endedAtMs: number;
  /** True when the node has finished. */
  readonly isLeaving: boolean;
}

export type UploadSlots = ReadonlyMap<string, UploadSlot>;

/** Adds an upload; null when no slot is free, or the node has too many uploads. */
export function beginUpload(slots: UploadSlots, nodeId: string, nowMs: number): UploadSlots | null {
  const active = new Map(
    [...slots].filter(([, { uploads, endedAtMs }]) => uploads > 0 || nowMs - endedAtMs < SLOT_RESERVED_MS),
  );
  const slot = active.get(nodeId);
  if (slot === undefined && active.size >= MAX_UPLOAD_PEERS) return null;
  if (slot !== undefined && slot.uploads >= UPLOADS_PER_PEER) return null;
  return active.set(nodeId, { uploads: (slot?.uploads ?? 0) + 1, endedAtMs: nowMs, isLeaving: false });
}

export function endUpload(slots: UploadSlots, nodeId: string, nowMs: number): UploadSlots {
  const slot = slots.get(nodeId);
  if (slot === undefined) return slots;
  return updateSlot(slots, nodeId, { ...slot, uploads: Math.max(0, slot.uploads - 1), endedAtMs: nowMs });
}

/** Frees the slot of a node that has finished, when its last upload ends. */
export function releaseSlot(slots: UploadSlots, nodeId: string): UploadSlots {
  const slot = slots.get(nodeId);
  return slot === undefined ? slots : updateSlot(slots, nodeId, { ...slot, isLeaving: true });
}

function updateSlot(slots: UploadSlots, nodeId: string, slot: UploadSlot): UploadSlots {
  const changed = new Map(slots);
  if (slot.isLeaving && slot.uploads === 0) changed.delete(nodeId);
  else changed.set(nodeId, slot);
  return changed;
}
