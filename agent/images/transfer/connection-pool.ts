import type { SocketConstructorOpts } from 'node:net';
import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
} from 'node:tls';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import { type Answer, type AnswerHead, type AnswerReader, createAnswerReader } from './core/wire.ts';
import type { ImageSource } from './image-fetcher.ts';
import type { TransferTls } from './transfer-server.ts';

const MAX_WAITING = 1_000;

export interface ConnectionPoolOptions {
  readonly clusterId: string;
  readonly tls: () => TransferTls;
  readonly onTlsChange: (listener: () => void) => () => void;
}

interface PooledConnection extends ConnectionUse {
  readonly connection: PeerConnection;
  readonly secureContext: SecureContext;
  isBusy: boolean;
}

interface WaitingRequest {
  readonly source: ImageSource;
  readonly use: (pooled: PooledConnection) => void;
  readonly fail: (error: SkepError) => void;
}

interface Pool {
  readonly options: ConnectionPoolOptions;
  /** The context of the current certificate. Reused, because creating it takes as long as sending a part. */
  secureContext: SecureContext;
  connections: PooledConnection[];
  waiting: WaitingRequest[];
  isClosed: boolean;
}

function closedError(): SkepError {
  return new SkepError('UNAVAILABLE', 'this node is stopping');
}

function secureContextOf({ rootCertificatePem, certificatePem, keyPem }: TransferTls): SecureContext {
  return createSecureContext({
    ca: rootCertificatePem,
    cert: certificatePem,
    key: keyPem,
    minVersion: 'TLSv1.3',
  });
}

function drop(pool: Pool, pooled: PooledConnection): void {
  pool.connections = pool.connections.filter((other) => other !== pooled);
  pooled.connection.close();
}

function open(pool: Pool, peer: string, source: ImageSource): PooledConnection {
  const { secureContext } = pool;
  const onClosed = () => {
    drop(pool, pooled);
    serveWaiting(pool);
  };
  const { clusterId } = pool.options;
  const connection = openPeerConnection({ source, clusterId, secureContext, onClosed });
  const pooled: PooledConnection = { peer, connection, secureContext, isBusy: false };
  pool.connections.push(pooled);
  return pooled;
}

/** Reserves a connection for a request to this node; null when none is available. */
function takeConnection(pool: Pool, source: ImageSource): PooledConnection | null {
  const peer = `${source.nodeId} ${source.address}`;
  const choice = chooseConnection(pool.connections, peer);
  if (choice.kind === 'wait') return null;
  if (choice.kind === 'open' && choice.closing !== null) drop(pool, choice.closing);
  const pooled = choice.kind === 'use' ? choice.connection : open(pool, peer, source);
  pooled.isBusy = true;
  return pooled;
}

/** Gives free connections to the waiting requests, in order. */
function serveWaiting(pool: Pool): void {
  for (const waiting of [...pool.waiting]) {
    const pooled = takeConnection(pool, waiting.source);
    if (pooled === null) continue;
    pool.waiting = pool.waiting.filter((other) => other !== waiting);
    waiting.use(pooled);
  }
}

async function wait(pool: Pool, source: ImageSource, signal: AbortSignal): Promise<PooledConnection> {
  if (pool.waiting.length >= MAX_WAITING)
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `too many requests to other nodes: ${MAX_WAITING} are waiting for a connection`,
    );
  return new Promise((resolve, reject) => {
    const onAbort = () => {
      pool.waiting = pool.waiting.filter((other) => other !== waiting);
      reject(signal.reason);
    };
    const use = (pooled: PooledConnection) => {
      signal.removeEventListener('abort', onAbort);
      resolve(pooled);
    };
    const fail = (error: SkepError) => {
      signal.removeEventListener('abort', onAbort);
      reject(error);
    };
    const waiting: WaitingRequest = { source, use, fail };
    pool.waiting.push(waiting);
    signal.addEventListener('abort', onAbort);
  });
}

async function ask(pool: Pool, source: ImageSource, request: PeerRequest): Promise<Answer> {
  const { signal } = request;
  signal.throwIfAborted();
  if (pool.isClosed) throw closedError();
  const pooled = takeConnection(pool, source) ?? (await wait(pool, source, signal));
  let isReusable = false;
  try {
    const answer = await pooled.connection.ask(request);
    isReusable = answer.head.staysOpen && pooled.secureContext === pool.secureContext;
    return answer;
  } finally {
    if (isReusable) pooled.isBusy = false;
    else drop(pool, pooled);
    serveWaiting(pool);
  }
}

export type ConnectionPool = ReturnType<typeof createConnectionPool>;

/** New connections use the current certificate. */
export function createConnectionPool(options: ConnectionPoolOptions) {
  const pool: Pool = {
    options,
    secureContext: secureContextOf(options.tls()),
    connections: [],
    waiting: [],
    isClosed: false,
  };
  const unwatch = options.onTlsChange(() => {
    pool.secureContext = secureContextOf(options.tls());
    // Connections with a pending request are closed after the answer.
    for (const pooled of pool.connections.filter(({ isBusy }) => !isBusy)) drop(pool, pooled);
  });
  return {
    /** Throws RESOURCE_EXHAUSTED when too many requests wait, and the errors of {@link PeerConnection}. */
    ask: (source: ImageSource, request: PeerRequest): Promise<Answer> => ask(pool, source, request),
    close() {
      unwatch();
      pool.isClosed = true;
      for (const { fail } of pool.waiting.splice(0)) fail(closedError());
      for (const pooled of pool.connections) drop(pool, pooled);
    },
  };
}

export const CONNECTIONS_PER_NODE = 4;
export const MAX_CONNECTIONS = 32;

export interface ConnectionUse {
  /** The same for all connections to one node at one address. */
  readonly peer: string;
  /** True while a request is pending. */
  readonly isBusy: boolean;
}

type ConnectionChoice<T> =
  | { readonly kind: 'use'; readonly connection: T }
  /** `closing` is an idle connection to close first, because the pool is full. */
  | { readonly kind: 'open'; readonly closing: T | null }
  | { readonly kind: 'wait' };

export function chooseConnection<T extends ConnectionUse>(
  connections: readonly T[],
  peer: string,
): ConnectionChoice<T> {
  const toPeer = connections.filter((connection) => connection.peer === peer);
  const free = toPeer.find(({ isBusy }) => !isBusy);
  if (free !== undefined) return { kind: 'use', connection: free };
  if (toPeer.length >= CONNECTIONS_PER_NODE) return { kind: 'wait' };
  if (connections.length < MAX_CONNECTIONS) return { kind: 'open', closing: null };
  const idle = connections.find(({ isBusy }) => !isBusy);
  return idle === undefined ? { kind: 'wait' } : { kind: 'open', closing: idle };
}

/** A node that sends nothing for this long has failed. Idle connections are closed after the same time. */
const NO_PROGRESS_MS = 10_000;
/** The largest TLS record. */
const RECORD_BYTES = 16 * 1024;

interface PeerRequest {
  readonly path: string;
  /** See {@link createAnswerReader}. */
  readonly allocate: (head: AnswerHead) => Uint8Array;
  /** Called with the buffer of `allocate` after a failure, when nothing is written to it any more. */
  readonly release: (body: Uint8Array) => void;
  readonly signal: AbortSignal;
}

/** A TLS 1.3 connection to one node, for one request at a time. */
interface PeerConnection {
  /** Rejects with the error of the connection or of the signal, and closes the connection. */
  ask(request: PeerRequest): Promise<Answer>;
  close(): void;
}

interface PeerConnectionOptions {
  readonly source: ImageSource;
  readonly clusterId: string;
  readonly secureContext: SecureContext;
  /** Called once when the connection has closed, for whatever reason. */
  readonly onClosed: () => void;
}

interface PendingRequest {
  readonly text: string;
  readonly request: PeerRequest;
  readonly reader: AnswerReader;
  readonly finish: (outcome: Answer | Error) => void;
}

/** Accepts only the certificate of the expected node. */
function identityCheck(clusterId: string, nodeId: string) {
  return (_name: string, { subject }: PeerCertificate): Error | undefined => {
    if (subject.O !== clusterId) return new Error(`node ${subject.CN} belongs to cluster ${subject.O}`);
    return subject.CN === nodeId ? undefined : new Error(`this is the address of node ${subject.CN}`);
  };
}

function requestText(path: string): string {
  // Paths consist of digests and escaped names. Other characters could start a second request.
  if (!/^\/[\x21-\x7e]*$/.test(path)) throw new Error('the request has an invalid path');
  return `GET ${path} HTTP/1.1\r\nhost: skep-node\r\n\r\n`;
}

/**
 * Node's HTTP client would allocate a buffer and four objects for every 16 KiB, and their garbage collection would
 * cost more than the rest of the transfer. Here each connection reads into one buffer, and answers are copied to
 * their destination.
 */
function openPeerConnection(options: PeerConnectionOptions): PeerConnection {
  const { source, clusterId, secureContext, onClosed } = options;
  const split = source.address.lastIndexOf(':');
  const buffer = Buffer.allocUnsafeSlow(RECORD_BYTES);
  let pending: PendingRequest | null = null;
  let isReady = false;
  let failure: Error | null = null;

  const fail = (error: Error): void => {
    failure ??= error;
    socket.destroy();
    const body = pending?.reader.body() ?? null;
    if (body !== null) pending?.request.release(body);
    pending?.finish(failure);
  };
  const receive = (length: number): boolean => {
    if (failure !== null) return false;
    try {
      if (pending === null) throw new Error('the node sent data without a request');
      const answer = pending.reader.read(buffer.subarray(0, length));
      if (answer !== null) pending.finish(answer);
    } catch (thrown) {
      fail(ensureError(thrown));
    }
    return failure === null;
  };
  const connectOptions: ConnectionOptions & SocketConstructorOpts = {
    host: source.address.slice(0, split).replace(/^\[(.*)\]$/, '$1'),
    port: Number(source.address.slice(split + 1)),
    secureContext,
    // A fixed name, because TLS allows no IP address here; `identityCheck` checks the node. Sessions are never resumed,
    // because a resumed connection has no certificate to check.
    servername: 'skep-node',
    checkServerIdentity: identityCheck(clusterId, source.nodeId),
    timeout: NO_PROGRESS_MS,
    onread: { buffer, callback: receive },
  };
  const socket = connect(connectOptions);
  const send = () => {
    if (isReady && pending !== null) socket.write(pending.text);
  };
  socket.once('secureConnect', () => {
    isReady = true;
    send();
  });
  socket.once('timeout', () => fail(new Error(`the node sent nothing for ${NO_PROGRESS_MS / 1_000} s`)));
  socket.on('error', fail);
  socket.once('end', () => fail(new Error('the connection ended early')));
  socket.once('close', () => {
    fail(new Error('the connection was closed'));
    onClosed();
  });

  return {
    ask: (request) =>
      new Promise((resolve, reject) => {
        const { signal } = request;
        const onAbort = () => fail(signal.reason instanceof Error ? signal.reason : new Error('aborted'));
        const finish = (outcome: Answer | Error): void => {
          pending = null;
          signal.removeEventListener('abort', onAbort);
          if (outcome instanceof Error) reject(outcome);
          else resolve(outcome);
        };
        const text = requestText(request.path);
        pending = { text, request, reader: createAnswerReader(request.allocate), finish };
        if (failure !== null) return fail(failure);
        if (signal.aborted) return onAbort();
        signal.addEventListener('abort', onAbort);
        send();
      }),
    close: () => fail(new Error('the connection was closed')),
  };
}
