import type { Server, Socket } from 'node:net';
import { connectionToEnd, sourceOf } from './core/connection-room.ts';

const MAX_CONNECTIONS = 1_000;

/** The same for a TLS socket and the TCP socket below it. */
function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Makes a full server end a connection for each new one. Returns a function that exempts one with a login. */
export function limitConnections(server: Server): (socket: Socket) => void {
  const open = new Set<Socket>();
  const strangers = new Map<string, { readonly source: string; readonly end: () => void }>();
  server.on('connection', (socket: Socket) => {
    const key = keyOf(socket);
    const end = () => {
      open.delete(socket);
      if (strangers.get(key)?.end === end) strangers.delete(key);
      socket.destroy();
    };
    open.add(socket.once('close', end));
    strangers.set(key, { source: sourceOf(socket.remoteAddress ?? ''), end });
    if (open.size > MAX_CONNECTIONS) connectionToEnd([...strangers.values()])?.end();
  });
  return (socket) => void strangers.delete(keyOf(socket));
}
