import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { SkepError, toSkepError } from '../../../lib/errors.ts';
import { waitForDistantHosts } from '../../../platform/distant-hosts.ts';
import { detailToError } from '../../../proto/error-detail.ts';
import { errorDetailCodec } from '../../../proto/messages.ts';
import { MAX_MESSAGE_BYTES } from '../../../proto/method.ts';
import {
  type RaftFrame,
  type RaftHello,
  type RaftMessage,
  raftFrameCodec,
  raftHelloCodec,
} from '../../../proto/raft-messages.ts';
import { type Connection, connect } from '../../../proto/rpc.ts';
import { raftMethods } from '../../../proto/services.ts';
import { encodeError } from '../../../proto/wire-error.ts';
import type { MemberId } from '../core/entry.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import {
  peerChannelOptions,
  peerCredentials,
  peerTlsOptions,
  splitAddress,
  type Transport,
} from './transport-settings.ts';

/** The timeout from the first packet to the end of the handshake. */
const CONNECT_TIMEOUT_MS = 5_000;
/** The interval of keepalives, and the number without a reply after which the connection counts as broken. */
const KEEPALIVE_MS = 1_000;
const MAX_UNANSWERED_KEEPALIVES = 3;
/** The size limit of the reason for a refused connection. */
const MAX_REFUSAL_BYTES = 16 * 1024;

/** The headers of each call of the Raft service: the sender and the intended receiver. */
export const FROM_HEADER = 'skep-raft-from';
export const TO_HEADER = 'skep-raft-to';

/** Where the streams to one member get their frames. There is one stream at a time. */
export interface FrameSource {
  /** Removes and returns the next frame to send; undefined when there is none. */
  take(): RaftFrame | undefined;
  /** Reports whether the current stream must send no more frames, and end when the sent ones have arrived. */
  isEnding(): boolean;
  /** Set by the current stream and called when `take` or `isEnding` may return something new. */
  wake: () => void;
}

export interface PeerStreamOptions {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly address: MemberAddress;
  readonly transport: Transport;
  readonly signal: AbortSignal;
}

/** Sends frames as fast as the member accepts them. Resolves when the source ends the stream; throws if it breaks. */
export async function streamToPeer(source: FrameSource, options: PeerStreamOptions): Promise<void> {
  const socket = await openSocket(options);
  const needsGrpc = 'alpnProtocol' in socket && socket.alpnProtocol !== FRAMES_PROTOCOL;
  if (!needsGrpc) return sendFrames(source, socket, options);
  socket.destroy();
  await sendWithGrpc(source, options);
}

export function connectToPeer(
  { address, commonName }: MemberAddress,
  transport: Transport,
): Connection<typeof raftMethods> {
  return connect(raftMethods, address, peerCredentials(transport, commonName), peerChannelOptions(transport));
}

/** Returns the headers that identify both sides of a call. */
export function peerHeaders(from: MemberId, to: MemberId): Record<string, string> {
  return { [FROM_HEADER]: String(from), [TO_HEADER]: String(to) };
}

/** Connects to the member. Only tests connect without TLS; they skip the negotiation and always use frames. */
function openSocket({ address, transport, signal }: PeerStreamOptions): Promise<Socket> {
  waitForDistantHosts();
  const hostAndPort = splitAddress(address.address);
  const tls = peerTlsOptions(transport, address.commonName);
  const socket =
    tls === undefined
      ? connectTcp(hostAndPort)
      : connectTls({ ...hostAndPort, ...tls, ALPNProtocols: [FRAMES_PROTOCOL, 'h2'] });
  socket.setNoDelay(true);
  return new Promise((resolve, reject) => {
    const abort = (): void => void socket.destroy(unreachable(address, 'the connection is no longer needed'));
    const timer = setTimeout(() => socket.destroy(unreachable(address, 'timeout')), CONNECT_TIMEOUT_MS);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      clearTimeout(timer);
      resolve(socket);
    });
    socket.on('error', (cause) => reject(unreachable(address, cause.message, cause)));
    socket.once('close', () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
      reject(unreachable(address, 'the connection was closed'));
    });
  });
}

function unreachable({ address }: MemberAddress, reason: string, cause?: Error): SkepError {
  return new SkepError('UNAVAILABLE', `cannot reach ${address}: ${reason}`, { cause });
}

function sendFrames(source: FrameSource, socket: Socket, options: PeerStreamOptions): Promise<void> {
  const { from, to, address } = options;
  const sendNext = (): void => {
    while (socket.writable && !socket.writableNeedDrain) {
      const frame = source.isEnding() ? undefined : source.take();
      if (frame === undefined) break;
      socket.write(packFrame(raftFrameCodec.encode(frame)));
    }
    if (socket.writable && source.isEnding()) socket.end();
  };
  return new Promise((resolve, reject) => {
    const read = createFrameReader(MAX_REFUSAL_BYTES);
    let unansweredKeepalives = 0;
    const keepalive = setInterval(() => {
      if (unansweredKeepalives++ >= MAX_UNANSWERED_KEEPALIVES)
        socket.destroy(unreachable(address, 'no response to keepalives'));
      else if (socket.writable) socket.write(KEEPALIVE_FRAME);
    }, KEEPALIVE_MS);
    socket.on('data', (piece: Buffer) => {
      unansweredKeepalives = 0;
      try {
        const refusal = read(piece).find(({ byteLength }) => byteLength > 0);
        if (refusal !== undefined) socket.destroy(detailToError(errorDetailCodec.decode(refusal)));
      } catch (cause) {
        socket.destroy(unreachable(address, `it does not support ${FRAMES_PROTOCOL}: ${String(cause)}`));
      }
    });
    socket.on('drain', sendNext);
    socket.once('error', reject);
    socket.once('close', () => {
      clearInterval(keepalive);
      if (source.isEnding() && socket.writableFinished) resolve();
      else reject(unreachable(address, 'the connection was closed'));
    });
    socket.write(packFrame(raftHelloCodec.encode({ from, to })));
    source.wake = sendNext;
    sendNext();
  });
}

/** Sends the frames with gRPC, the only protocol of the first release of Skep. */
async function sendWithGrpc(source: FrameSource, options: PeerStreamOptions): Promise<void> {
  const { from, to, address, transport, signal } = options;
  const connection = connectToPeer(address, transport);
  let isOver = false;
  const frames = async function* (): AsyncGenerator<RaftFrame> {
    while (!isOver && !source.isEnding()) {
      const frame = source.take();
      if (frame !== undefined) yield frame;
      else
        await new Promise<void>((resolve) => {
          source.wake = resolve;
        });
    }
  };
  try {
    const settings = { timeoutMs: Number.POSITIVE_INFINITY, headers: peerHeaders(from, to), signal };
    await connection.call.send(frames(), settings);
  } finally {
    isOver = true;
    source.wake();
    connection.close();
  }
}

/*
 * The protocol between two members: frames, each with its length as u32, little-endian. The client begins with a
 * RaftHello, followed by RaftFrames. The server only sends an ErrorDetail before it closes the connection. An empty
 * frame is a keepalive, which the server echoes.
 */

/** The protocol's name in the TLS handshake. Members that run the first release of Skep only know `h2` and get gRPC. */
export const FRAMES_PROTOCOL = 'skep-raft/1';

const LENGTH_BYTES = 4;

const KEEPALIVE_FRAME = packFrame(new Uint8Array(0));

/** Returns a frame with its length, in one buffer: a single write is sent as one packet. */
export function packFrame(bytes: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + bytes.byteLength);
  frame.writeUInt32LE(bytes.byteLength);
  frame.set(bytes, LENGTH_BYTES);
  return frame;
}

/**
 * Returns a function that takes the received pieces and returns the frames that are complete. It throws
 * RESOURCE_EXHAUSTED for a frame larger than `maxBytes`.
 */
export function createFrameReader(maxBytes: number): (piece: Buffer) => readonly Uint8Array[] {
  let pieces: Buffer[] = [];
  let receivedBytes = 0;
  let neededBytes = LENGTH_BYTES;
  return (piece) => {
    pieces.push(piece);
    receivedBytes += piece.byteLength;
    if (receivedBytes < neededBytes) return [];
    const received = pieces.length === 1 ? piece : Buffer.concat(pieces);
    const frames: Uint8Array[] = [];
    let offset = 0;
    neededBytes = LENGTH_BYTES;
    while (offset + LENGTH_BYTES <= received.byteLength) {
      const byteLength = received.readUInt32LE(offset);
      if (byteLength > maxBytes) {
        throw new SkepError(
          'RESOURCE_EXHAUSTED',
          `a frame of ${byteLength} bytes exceeds the limit of ${maxBytes}`,
        );
      }
      const start = offset + LENGTH_BYTES;
      if (start + byteLength > received.byteLength) {
        neededBytes = LENGTH_BYTES + byteLength;
        break;
      }
      frames.push(received.subarray(start, start + byteLength));
      offset = start + byteLength;
    }
    receivedBytes = received.byteLength - offset;
    pieces = receivedBytes === 0 ? [] : [received.subarray(offset)];
    return frames;
  };
}

/** A connection without data for this long is dead and gets closed: a live client sends a keepalive every second. */
const IDLE_TIMEOUT_MS = 10_000;
/** How long a refused client can read the reason before the connection closes. */
const REFUSAL_READ_MS = 1_000;

interface ReceiveFramesOptions {
  /** Throws when the client is not the member that it claims to be. Returns the message handler, which may throw. */
  readonly authenticate: (hello: RaftHello) => (messages: readonly RaftMessage[]) => void;
  /** Called once for a connection that ends because of an error. */
  readonly onRefused: (thrown: unknown) => void;
}

/** Receives the messages of another member from a connection with frames. Invalid data ends the connection. */
export function receiveFrames(socket: Socket, { authenticate, onRefused }: ReceiveFramesOptions): void {
  const read = createFrameReader(MAX_MESSAGE_BYTES);
  let handleMessages: ((messages: readonly RaftMessage[]) => void) | undefined;

  const receive = (frame: Uint8Array): void => {
    if (handleMessages === undefined) handleMessages = authenticate(raftHelloCodec.decode(frame));
    else if (frame.byteLength > 0) handleMessages(raftFrameCodec.decode(frame).messages);
    else if (socket.writable) socket.write(KEEPALIVE_FRAME);
  };
  const onData = (piece: Buffer): void => {
    try {
      for (const frame of read(piece)) receive(frame);
    } catch (thrown) {
      socket.off('data', onData);
      // Discard all remaining data.
      socket.resume();
      socket.end(packFrame(encodeError(toSkepError(thrown))));
      setTimeout(() => socket.destroy(), REFUSAL_READ_MS).unref();
      onRefused(thrown);
    }
  };
  socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
  socket.on('data', onData);
}
