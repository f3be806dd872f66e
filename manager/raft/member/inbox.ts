import { X509Certificate } from 'node:crypto';
import { createServer, type Socket } from 'node:net';
import { createServer as createTlsServer, TLSSocket } from 'node:tls';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { admit, guard, type Identify } from '../../../proto/gate.ts';
import type { Arrival } from '../../../proto/method.ts';
import type { RaftMessage } from '../../../proto/raft-messages.ts';
import { MAX_MESSAGE_BYTES, serve } from '../../../proto/rpc.ts';
import { raftMethods } from '../../../proto/services.ts';
import type { MemberId } from '../core/entry.ts';
import { FRAMES_PROTOCOL, FROM_HEADER, receiveFrames, TO_HEADER } from './peer-stream.ts';
import { type ReceivedSnapshot, type ReceiveOptions, receiveChunks } from './snapshots.ts';
import { checkSubject, contextOptions, splitAddress, type Transport } from './transport-settings.ts';

/** The maximum number of snapshots received at once: one from the leader, and one left from the previous leader. */
const MAX_INCOMING_SNAPSHOTS = 2;
/** The minimum interval between log messages about refused connections, which members retry at once. */
const REFUSAL_LOG_INTERVAL_MS = 10_000;

export interface InboxOptions {
  readonly id: MemberId;
  readonly transport: Transport;
  /** Returns the common name required in a member's certificate, if known. */
  readonly commonNameOf: (id: MemberId) => string | undefined;
  /** Handles the messages of one member, in order. Must not throw. */
  readonly onMessages: (messages: readonly RaftMessage[]) => void;
  /** Starts storing a received snapshot. */
  readonly openSnapshot: ReceiveOptions['open'];
  /** Handles a complete snapshot. */
  readonly onSnapshot: (received: ReceivedSnapshot) => void;
  readonly log: Log;
}

/** Receives messages and snapshots from the other members. */
export interface Inbox {
  readonly port: number;
  close(): void;
}

/** Throws UNAVAILABLE when the address is not available. */
export async function openInbox(options: InboxOptions): Promise<Inbox> {
  const server = new Server({
    'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
    'grpc.max_send_message_length': MAX_MESSAGE_BYTES,
    'grpc.keepalive_time_ms': 2_000,
    'grpc.keepalive_timeout_ms': 2_000,
    'grpc.enable_channelz': 0,
  });
  let incomingSnapshots = 0;
  const receiveFrom = (from: MemberId, messages: readonly RaftMessage[]): void => {
    for (const message of messages) checkMessage(message, from, options.id);
    if (messages.some(({ type }) => type === 'MsgSnap')) {
      throw new SkepError('INVALID_ARGUMENT', `member ${from} sent a snapshot over the message stream`);
    }
    options.onMessages(messages);
  };
  const handlers = guard(raftMethods, {
    // Members that run the first release of Skep send their messages this way.
    send: async (frames, call) => {
      const { from } = senderOf(call);
      for await (const { messages } of frames) receiveFrom(from, messages);
      return {};
    },
    sendSnapshot: async (chunks, call) => {
      const { from } = senderOf(call);
      if (incomingSnapshots >= MAX_INCOMING_SNAPSHOTS) {
        throw new SkepError(
          'UNAVAILABLE',
          `member ${options.id} is already receiving ${incomingSnapshots} snapshots`,
          { help: 'the snapshot will be sent again' },
        );
      }
      incomingSnapshots++;
      try {
        const check = (message: RaftMessage): void => checkMessage(message, from, options.id);
        options.onSnapshot(await receiveChunks(chunks, { check, open: options.openSnapshot }));
      } finally {
        incomingSnapshots--;
      }
      return {};
    },
  });
  const identify: Identify = (arrival) => {
    const nodeId = options.commonNameOf(authenticate(senderOf(arrival), options)) ?? '';
    return { kind: 'node', name: nodeId, role: 'manager', nodeId };
  };
  serve(server, raftMethods, admit(raftMethods, handlers, identify));
  // The gRPC server has no port of its own: it gets its connections from the listener below.
  const http2 = server.createConnectionInjector(ServerCredentials.createInsecure());
  let nextRefusalLogMs = 0;
  const listener = await openPeerListener({
    transport: options.transport,
    onHttp2: http2.injectConnection,
    onFrames: (socket) =>
      receiveFrames(socket, {
        authenticate: ({ from, to }) => {
          const member = authenticate({ from, to, ...peerOf(socket) }, options);
          return (messages) => receiveFrom(member, messages);
        },
        onRefused: (thrown) => {
          if (Date.now() < nextRefusalLogMs) return;
          nextRefusalLogMs = Date.now() + REFUSAL_LOG_INTERVAL_MS;
          const fields = { address: peerOf(socket).peerAddress, error: ensureError(thrown).message };
          options.log('warn', 'Closed a connection from another member.', fields);
        },
      }),
  });
  return {
    port: listener.port,
    close: () => {
      listener.close();
      server.forceShutdown();
    },
  };
}

/** Who the other end of a connection claims to be, with its certificate as the proof. */
interface Sender {
  readonly from: number;
  /** The member that the caller wants to reach. */
  readonly to: number;
  readonly peerAddress: string;
  readonly peerCertificate: Uint8Array | null;
}

function senderOf(call: Arrival): Sender {
  const { peerAddress, peerCertificate } = call;
  return {
    from: Number(call.header(FROM_HEADER)),
    to: Number(call.header(TO_HEADER)),
    peerAddress,
    peerCertificate,
  };
}

function peerOf(socket: Socket): Pick<Sender, 'peerAddress' | 'peerCertificate'> {
  const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
  return {
    peerAddress: `${socket.remoteAddress}:${socket.remotePort}`,
    peerCertificate: certificate?.raw ?? null,
  };
}

/** Returns the member at the other end. TLS has already verified its certificate chain. */
function authenticate(sender: Sender, { id, transport, commonNameOf }: InboxOptions): MemberId {
  const { from, to, peerAddress, peerCertificate } = sender;
  if (!Number.isSafeInteger(from) || from <= 0 || from === id) {
    throw new SkepError('INVALID_ARGUMENT', `${peerAddress} sent the invalid member id ${from}`);
  }
  if (to !== id) {
    throw new SkepError('FAILED_PRECONDITION', `this is member ${id}, not ${to}`, {
      help: 'the address now belongs to another member',
    });
  }
  const tls = transport.tls();
  if (tls === undefined) return from;
  if (peerCertificate === null) {
    throw new SkepError('UNAUTHENTICATED', `a stream from ${peerAddress} has no certificate`);
  }
  const error = checkSubject(tls, subjectOf(peerCertificate), commonNameOf(from));
  if (error !== undefined) throw error;
  return from;
}

/** Returns the organization, organizational unit and common name in a certificate. */
function subjectOf(der: Uint8Array): { O: string; OU: string; CN: string } {
  const subject = { O: '', OU: '', CN: '' };
  for (const line of new X509Certificate(der).subject.split('\n')) {
    const separator = line.indexOf('=');
    const name = line.slice(0, separator);
    if (name === 'O' || name === 'OU' || name === 'CN') subject[name] = line.slice(separator + 1);
  }
  return subject;
}

function checkMessage(message: RaftMessage, from: MemberId, to: MemberId): void {
  if (message.from === from && message.to === to) return;
  throw new SkepError(
    'PERMISSION_DENIED',
    `member ${from} sent member ${to} a message from ${message.from} to ${message.to}`,
  );
}

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** HTTP/2 begins with the text `PRI`. In the frame protocol (peer-stream.ts), the first byte is always lower. */
const FIRST_BYTE_OF_HTTP2 = 0x50;

interface PeerListenerOptions {
  readonly transport: Transport;
  /**
   * `onFrames` and `onHttp2` take over new connections. With TLS, the root of the cluster has signed the certificate of
   * the other end.
   */
  readonly onFrames: (socket: Socket) => void;
  readonly onHttp2: (socket: Socket) => void;
}

interface PeerListener {
  readonly port: number;
  /** Closes the listener and all connections. */
  close(): void;
}

/** Opens one port for both protocols between members. Throws UNAVAILABLE when the address is not available. */
async function openPeerListener(options: PeerListenerOptions): Promise<PeerListener> {
  const { transport } = options;
  const sockets = new Set<Socket>();
  const server = createListener(options);
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.setNoDelay(true);
    // The `close` event follows each error.
    socket.on('error', () => undefined);
    socket.once('close', () => sockets.delete(socket));
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.once('error', (cause) => {
      reject(new SkepError('UNAVAILABLE', `cannot listen for members on ${transport.listen}`, { cause }));
    });
    server.listen(splitAddress(transport.listen), () => {
      const address = server.address();
      resolve(typeof address === 'object' && address !== null ? address.port : 0);
    });
  });
  return {
    port,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function createListener({ transport, onFrames, onHttp2 }: PeerListenerOptions) {
  const tls = transport.tls();
  if (tls === undefined) {
    return createServer((socket) => {
      socket.once('readable', () => {
        const first: Buffer | null = socket.read();
        if (first === null) return void socket.destroy();
        socket.unshift(first);
        if (first[0] === FIRST_BYTE_OF_HTTP2) onHttp2(socket);
        else onFrames(socket);
      });
    });
  }
  const server = createTlsServer(
    {
      ...contextOptions(tls),
      requestCert: true,
      rejectUnauthorized: true,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      ALPNProtocols: [FRAMES_PROTOCOL, 'h2'],
    },
    (socket: TLSSocket) => {
      socket.setNoDelay(true);
      socket.on('error', () => undefined);
      if (socket.alpnProtocol === FRAMES_PROTOCOL) onFrames(socket);
      else onHttp2(socket);
    },
  );
  transport.onRenewal(() => {
    const renewed = transport.tls();
    if (renewed !== undefined) server.setSecureContext(contextOptions(renewed));
  });
  return server;
}
