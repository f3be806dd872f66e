import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { SkepError } from '../../../lib/errors.ts';

/** HAProxy answers within a millisecond, except while it loads a large configuration. */
const TIMEOUT_MS = 10_000;

/** Sends text to a socket of HAProxy, and returns the whole response. Rejects with UNAVAILABLE if that fails. */
export function askHaproxy(path: string, text: string, timeoutMs = TIMEOUT_MS): Promise<string> {
  return new Promise((resolve, reject) => {
    const pieces: Buffer[] = [];
    const socket = connect(path);
    const fail = (cause: Error): void => {
      socket.destroy();
      reject(new SkepError('UNAVAILABLE', 'HAProxy does not answer', { cause }));
    };
    socket.setTimeout(timeoutMs, () => fail(new Error('timeout')));
    socket.on('error', fail);
    socket.on('data', (piece: Buffer) => pieces.push(piece));
    socket.on('end', () => {
      socket.destroy();
      resolve(Buffer.concat(pieces).toString());
    });
    socket.on('connect', () => socket.write(text));
  });
}

/** The longest line that HAProxy sends. */
const LINE_LENGTH = 200;

/** Listens at a path for the lines that scripts of HAProxy send. Replaces the socket of an earlier daemon. */
export async function listenToHaproxy(path: string, onLine: (line: string) => void): Promise<Server> {
  await rm(path, { force: true });
  const server = createServer((socket) => {
    let text = '';
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy());
    socket.on('error', () => socket.destroy());
    socket.setEncoding('latin1').on('data', (piece: string) => {
      text += piece;
      if (text.length > LINE_LENGTH) socket.destroy();
    });
    socket.on('end', () => onLine(text.trim()));
  });
  server.on('error', () => undefined);
  server.unref();
  await once(server.listen({ path, writableAll: true }), 'listening');
  return server;
}
