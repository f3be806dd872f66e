/*
 * The kernel cannot translate between IPv6 and IPv4. So the daemon itself relays IPv6 clients to the published ports of
 * containers that only have an IPv4 address, as docker-proxy does.
 */
import { createSocket, type RemoteInfo, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { describeError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { familyOf, type LocalPort } from './core/address.ts';

/** Limits of connections and UDP clients, so that clients cannot use up the daemon's file descriptors. */
const MAX_CLIENTS = 4_096;
const MAX_CLIENTS_PER_PORT = 1_024;
const UDP_IDLE_MS = 90_000;
const KEEP_ALIVE_MS = 60_000;

interface RelayOptions {
  readonly clock: Clock;
  readonly log: Log;
}

/** The clients of one port, each with the function that disconnects it. */
interface Clients {
  hasRoom(): boolean;
  /** Returns a function that calls `end` once, and forgets the client. */
  add(end: () => void): () => void;
}

interface Relay {
  /** Resolves when the port is open, or has failed. */
  readonly opened: Promise<void>;
  close(): void;
}

function listenTcp(port: LocalPort, clients: Clients) {
  const options = {
    allowHalfOpen: true,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_MS,
  };
  const server = createServer(options, (client: Socket) => {
    if (!clients.hasRoom()) return void client.destroy();
    const container = connect({ ...options, host: port.address, port: port.containerPort });
    const end = clients.add(() => {
      client.destroy();
      container.destroy();
    });
    const endIfClosed = () => client.closed && container.closed && end();
    for (const socket of [client, container]) socket.on('error', end).on('close', endIfClosed);
    client.pipe(container).pipe(client);
  });
  return server.listen({ host: port.hostAddress || '::', port: port.hostPort, ipv6Only: true });
}

function listenUdp(port: LocalPort, clients: Clients, clock: Clock) {
  const server = createSocket({ type: 'udp6', ipv6Only: true });
  const flows = new Map<string, (bytes: Buffer) => void>();
  const openFlow = (key: string, client: RemoteInfo) => {
    const socket: UdpSocket = createSocket('udp4');
    let cancelTimeout = (): void => undefined;
    const end = clients.add(() => {
      cancelTimeout();
      flows.delete(key);
      socket.close();
    });
    const keepOpen = (): void => {
      cancelTimeout();
      cancelTimeout = clock.schedule(UDP_IDLE_MS, end);
    };
    socket.on('error', end).on('message', (bytes, from) => {
      if (from.address !== port.address || from.port !== port.containerPort) return;
      keepOpen();
      server.send(bytes, client.port, client.address, () => {});
    });
    const send = (bytes: Buffer): void => {
      keepOpen();
      socket.send(bytes, port.containerPort, port.address, () => {});
    };
    flows.set(key, send);
    return send;
  };
  server.on('message', (bytes, client) => {
    const key = `${client.address} ${client.port}`;
    if (client.port === 0) return;
    (flows.get(key) ?? (clients.hasRoom() ? openFlow(key, client) : undefined))?.(bytes);
  });
  return server.bind(port.hostPort, port.hostAddress || '::');
}

function needsRelay({ protocol, hostAddress, address, address6 }: LocalPort): boolean {
  const isForIpv6 = hostAddress === '' || familyOf(hostAddress) === 6;
  return isForIpv6 && protocol !== 'sctp' && address !== '' && address6 === undefined;
}

export type PortRelays = ReturnType<typeof createPortRelays>;

export function createPortRelays({ clock, log }: RelayOptions) {
  const relays = new Map<string, Relay>();
  let clientCount = 0;

  function open(port: LocalPort, key: string): Relay {
    const ends = new Set<() => void>();
    const clients: Clients = {
      hasRoom: () => clientCount < MAX_CLIENTS && ends.size < MAX_CLIENTS_PER_PORT,
      add: (end) => {
        const endOnce = (): void => {
          if (!ends.delete(endOnce)) return;
          clientCount--;
          end();
        };
        ends.add(endOnce);
        clientCount++;
        return endOnce;
      },
    };
    const server = port.protocol === 'tcp' ? listenTcp(port, clients) : listenUdp(port, clients, clock);
    const closing = new AbortController();
    const close = (): void => {
      if (!relays.delete(key)) return;
      closing.abort();
      for (const end of ends) end();
      server.close();
    };
    server.on('error', (error: NodeJS.ErrnoException) => {
      // A node without IPv6 has no such clients.
      if (error.code !== 'EAFNOSUPPORT')
        log('warn', 'A published port has failed for IPv6 clients.', {
          port: port.hostPort,
          error: describeError(error),
        });
    });
    // After a failure, the next change of ports tries again.
    const opened = once(server, 'listening', { signal: closing.signal }).then(
      () => undefined,
      () => (closing.signal.aborted ? undefined : close()),
    );
    return { opened, close };
  }

  return {
    /** Closes other ports at once, and resolves when these are open. Never rejects. */
    async set(ports: readonly LocalPort[]): Promise<void> {
      const wanted = new Map(ports.filter(needsRelay).map((port) => [JSON.stringify(port), port]));
      for (const [key, relay] of relays) if (!wanted.has(key)) relay.close();
      for (const [key, port] of wanted) if (!relays.has(key)) relays.set(key, open(port, key));
      await Promise.all([...relays.values()].map(({ opened }) => opened));
    },
  };
}
