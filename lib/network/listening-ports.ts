// The ports of a node's own programs. Published ports are translated before a packet reaches a socket, so they win.

import type { ListeningPorts, Node, PortConfig } from '../domain/objects.ts';

const MAX_REPORTED_PORTS = 1_000;

type Sockets = readonly { readonly protocol: keyof ListeningPorts; readonly port: number }[];

/** The UDP socket of a client looks like that of a server, so it only counts if the previous look has found it too. */
export function lastingPorts(now: Sockets, previous: Sockets): ListeningPorts {
  const portsOf = (sockets: Sockets, wanted: keyof ListeningPorts) =>
    new Set(sockets.filter(({ protocol }) => protocol === wanted).map(({ port }) => port));
  const lowest = (ports: readonly number[]) =>
    ports.toSorted((left, right) => left - right).slice(0, MAX_REPORTED_PORTS);
  const previousUdp = portsOf(previous, 'udp');
  return {
    tcp: lowest([...portsOf(now, 'tcp')]),
    udp: lowest([...portsOf(now, 'udp')].filter((port) => previousUdp.has(port))),
  };
}

export function hasListener(
  nodes: Iterable<Node>,
  { publishedPort, protocol }: Pick<PortConfig, 'publishedPort' | 'protocol'>,
): boolean {
  if (protocol === 'sctp') return false;
  return [...nodes].some(({ description }) =>
    description?.listeningPorts?.[protocol].includes(publishedPort),
  );
}
