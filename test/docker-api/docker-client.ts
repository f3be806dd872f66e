import { type IncomingMessage, request } from 'node:http';
import { connect, type Socket } from 'node:net';

export interface Answered {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
}

/** Sends a request to Docker's API, and returns the complete response. */
export function ask(socketPath: string, method: string, path: string, body?: unknown): Promise<Answered> {
  const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body);
  return new Promise((resolve, reject) => {
    const headers =
      text === undefined
        ? {}
        : { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(text) };
    const sent = request({ socketPath, method, path, headers, agent: false }, (answer) => {
      const pieces: Buffer[] = [];
      answer.on('data', (piece: Buffer) => pieces.push(piece));
      answer.on('error', reject);
      answer.on('end', () =>
        resolve({
          status: answer.statusCode ?? 0,
          headers: answer.headers,
          text: Buffer.concat(pieces).toString(),
        }),
      );
    });
    sent.on('error', reject);
    sent.end(text);
  });
}

/** Opens a connection, and writes these raw lines. `received` returns all data so far. */
export function openRaw(
  socketPath: string,
  lines: string,
): { readonly socket: Socket; received(): string; readonly closed: Promise<void> } {
  const socket = connect({ path: socketPath, allowHalfOpen: true });
  let received = '';
  socket.on('data', (piece) => {
    received += piece.toString('latin1');
  });
  socket.on('error', () => undefined);
  socket.write(lines);
  const closed = new Promise<void>((resolve) => socket.on('end', () => resolve()));
  return { socket, received: () => received, closed };
}

/** Returns the output of an attached container by Docker's stream number. */
export function textByStream(framed: string): Readonly<Record<number, string>> {
  const bytes = Buffer.from(framed, 'latin1');
  const texts: Record<number, string> = {};
  for (let at = 0; at < bytes.length;) {
    const [stream = 0, end] = [bytes[at], at + 8 + bytes.readUInt32BE(at + 4)];
    texts[stream] = (texts[stream] ?? '') + bytes.toString('utf8', at + 8, end);
    at = end;
  }
  return texts;
}
