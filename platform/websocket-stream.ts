import { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';

/** The largest message that {@link streamOverWebSocket} sends. */
export const MAX_FRAME_BYTES = 256 * 1024;

/**
 * Returns a stream of bytes over an open WebSocket. An empty message ends one direction, so that an answer still
 * arrives when the other side has more to write. Destroying the stream closes the connection.
 */
export function streamOverWebSocket(socket: WebSocket): Duplex {
  let hasEnded = false;
  const end = (): void => {
    if (!hasEnded) stream.push(null);
    hasEnded = true;
  };
  // A failed write is ignored: the reader learns of the loss after it has read what arrived before.
  const stream = new Duplex({
    allowHalfOpen: false,
    read: () => socket.resume(),
    write(chunk: Buffer, _, done) {
      if (chunk.length === 0) return done();
      let start = 0;
      for (; start + MAX_FRAME_BYTES < chunk.length; start += MAX_FRAME_BYTES)
        socket.send(chunk.subarray(start, start + MAX_FRAME_BYTES), () => undefined);
      socket.send(chunk.subarray(start), () => done());
    },
    final: (done) => socket.send(Buffer.alloc(0), () => done()),
    destroy(error, done) {
      socket.terminate();
      done(error);
    },
  });
  socket.on('message', (data: Buffer) => {
    if (data.length === 0) end();
    else if (!hasEnded && !stream.push(data)) socket.pause();
  });
  socket.on('error', end).on('close', end);
  return stream.on('error', () => undefined);
}
