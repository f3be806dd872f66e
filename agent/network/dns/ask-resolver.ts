import { createSocket } from 'node:dgram';
import { connect, isIPv6 } from 'node:net';
import { isResponseTo, type Query } from './core/message.ts';
import type { Resolver } from './core/resolvers.ts';
import type { Transport } from './core/response.ts';

const LENGTH_BYTES = 2;
const MAX_FRAME_BYTES = LENGTH_BYTES + 65_535;

/** A query that was sent to one resolver. */
export interface Attempt {
  /** Rejects when the resolver cannot be reached or closes the connection. There is no timeout. */
  readonly response: Promise<Uint8Array>;
  /** Ends the attempt. A pending `response` then rejects (TCP) or never settles (UDP). */
  cancel(): void;
}

/** Sends a query to one resolver. Packets that do not answer it may be forged, and are ignored (RFC 5452, 9.1). */
export function askResolver(
  query: Query,
  bytes: Uint8Array,
  id: number,
  transport: Transport,
  resolver: Resolver,
): Attempt {
  const isResponse = (message: Uint8Array): boolean => isResponseTo(message, query, id);
  return transport === 'udp' ? askByUdp(bytes, resolver, isResponse) : askByTcp(bytes, resolver, isResponse);
}

type IsResponse = (message: Uint8Array) => boolean;

/** Uses one socket for each query, so that its port cannot be guessed (RFC 5452). */
function askByUdp(bytes: Uint8Array, resolver: Resolver, isResponse: IsResponse): Attempt {
  const socket = createSocket(isIPv6(resolver.address) ? 'udp6' : 'udp4');
  let isOver = false;
  const cancel = (): void => {
    if (isOver) return;
    isOver = true;
    socket.removeAllListeners();
    socket.on('error', () => {});
    socket.close();
  };
  const response = new Promise<Uint8Array>((resolve, reject) => {
    socket.on('error', (error) => {
      cancel();
      reject(error);
    });
    socket.on('message', (message) => {
      if (!isResponse(message)) return;
      cancel();
      resolve(message);
    });
    // A connected socket receives only packets of this resolver, and learns when its port is closed.
    socket.on('connect', () => socket.send(bytes));
    socket.connect(resolver.port, resolver.address);
  });
  return { response, cancel };
}

function askByTcp(bytes: Uint8Array, resolver: Resolver, isResponse: IsResponse): Attempt {
  const socket = connect(resolver.port, resolver.address);
  socket.on('error', () => {});
  const response = new Promise<Uint8Array>((resolve, reject) => {
    let received = Buffer.alloc(0);
    socket.on('error', reject);
    socket.on('close', () => reject(new Error('closed')));
    socket.on('connect', () => socket.write(Buffer.concat([lengthPrefix(bytes.length), bytes])));
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      for (let frame = takeFrame(received); frame !== null; frame = takeFrame(received)) {
        received = received.subarray(LENGTH_BYTES + frame.length);
        if (!isResponse(frame)) continue;
        resolve(frame);
        socket.destroy();
        return;
      }
      if (received.length > MAX_FRAME_BYTES) socket.destroy();
    });
  });
  return { response, cancel: () => socket.destroy() };
}

/** Returns the first complete TCP message without its length prefix; null while it is incomplete. */
export function takeFrame(received: Buffer): Buffer | null {
  if (received.length < LENGTH_BYTES) return null;
  const end = LENGTH_BYTES + received.readUInt16BE(0);
  return received.length < end ? null : received.subarray(LENGTH_BYTES, end);
}

/** Returns the length prefix of a TCP message (RFC 1035, 4.2.2). */
export function lengthPrefix(length: number): Uint8Array {
  return new Uint8Array([length >>> 8, length & 255]);
}
