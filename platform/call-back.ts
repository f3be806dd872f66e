import { connect, createServer, type Server, type Socket } from 'node:net';
import type { HostPort } from '../lib/network/host-port.ts';

/** Long enough for two retransmissions of a lost SYN, which happen after one and three seconds. */
const CALL_TIMEOUT_MS = 4_000;
const MAX_LINE_CHARACTERS = 64;

/**
 * Connects to an address and sends this address as a line, so that the listener learns under which address it was
 * reached. Resolves when the listener has closed the connection or the time is over. Never rejects.
 */
export function callBack({ host, port }: HostPort): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) });
    socket.on('error', () => undefined);
    socket.once('close', () => resolve());
    socket.resume().write(`${host}:${port}\n`);
  });
}

/**
 * Listens at `addresses` while `ask` makes another machine use {@link callBack}. Returns the `host:port` of the calls
 * that arrived. A successful connection alone proves nothing, because another machine may have the same private
 * address. Returns null if it cannot listen at any address.
 */
export async function collectCallBacks(
  addresses: readonly HostPort[],
  ask: () => Promise<unknown>,
): Promise<ReadonlySet<string> | null> {
  const arrived = new Set<string>();
  const sockets = new Set<Socket>();
  const accept = (socket: Socket) => {
    let text = '';
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.setEncoding('latin1').on('data', (part: string) => {
      text += part;
      if (text.endsWith('\n')) arrived.add(text.trim());
      if (text.includes('\n') || text.length > MAX_LINE_CHARACTERS) socket.destroy();
    });
  };
  const listen = (address: HostPort) =>
    new Promise<readonly Server[]>((resolve) => {
      const server = createServer(accept).on('error', () => resolve([]));
      server.listen(address, () => resolve([server]));
    });
  const servers = (await Promise.all(addresses.map(listen))).flat();
  if (servers.length === 0) return null;
  try {
    await ask();
    return arrived;
  } finally {
    for (const socket of sockets) socket.destroy();
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
