import { DEFAULT_API_PORT, DEFAULT_DATA_PATH_PORT, RAFT_PORT_OFFSET } from '../defaults.ts';
import type { PortBinding } from '../domain/local-container.ts';
import type { PortConfig, Service } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { formatHostAddresses } from './port-access.ts';

/** Consecutive ports that differ only in their numbers. */
interface PortRange<Port> {
  readonly first: Port;
  readonly last: Port;
}

/** Groups sorted ports into ranges; `follows` reports whether a port continues a range. */
function rangesOf<Port>(
  ordered: readonly Port[],
  follows: (port: Port, last: Port) => boolean,
): readonly PortRange<Port>[] {
  const ranges: { readonly first: Port; last: Port }[] = [];
  for (const port of ordered) {
    const range = ranges.at(-1);
    if (range !== undefined && follows(port, range.last)) range.last = port;
    else ranges.push({ first: port, last: port });
  }
  return ranges;
}

function follows(port: PortConfig, last: PortConfig): boolean {
  return (
    port.protocol === last.protocol &&
    port.publishMode === last.publishMode &&
    port.policy === last.policy &&
    isSameData(port.access, last.access) &&
    port.targetPort === last.targetPort + 1 &&
    port.publishedPort > 0 &&
    port.publishedPort === last.publishedPort + 1
  );
}

/** Sorts ports and groups consecutive ones into ranges. */
export function portRanges(ports: readonly PortConfig[]): readonly PortRange<PortConfig>[] {
  const ordered = [...ports].sort(
    (left, right) =>
      left.protocol.localeCompare(right.protocol) ||
      left.publishedPort - right.publishedPort ||
      left.targetPort - right.targetPort,
  );
  return rangesOf(ordered, follows);
}

/** Formats `8000`, or `8000-8010` for several ports. */
export function shownNumbers(
  { first, last }: PortRange<PortConfig>,
  field: 'publishedPort' | 'targetPort',
): string {
  return first[field] === last[field] ? String(first[field]) : `${first[field]}-${last[field]}`;
}

/**
 * Formats ports for lists: `*:8000-8010->80-90/tcp`, or `127.0.0.1:80->80/tcp`, with the allowed clients and a policy
 * that is not the default. Ports in host mode have the same format.
 */
export function publishedRanges(ports: readonly PortConfig[]): readonly string[] {
  return portRanges(ports).map((range) => {
    const { protocol, policy = 'spread', access } = range.first;
    const numbers = `${shownNumbers(range, 'publishedPort')}->${shownNumbers(range, 'targetPort')}`;
    const notes = [
      ...(access?.clients.length ? [`from ${access.clients.join(' ')}`] : []),
      ...(policy === 'spread' ? [] : [policy]),
    ];
    return `${formatHostAddresses(access)}:${numbers}/${protocol}${notes.map((note) => ` (${note})`).join('')}`;
  });
}

/** Formats {@link publishedRanges} for a table cell. */
export function formatPublished(ports: readonly PortConfig[]): string {
  return publishedRanges(ports).join(', ');
}

/** Returns the ports that lists show for a service: those of the routing mesh, and private ones in host mode. */
export function listedPorts({ spec, endpoint }: Pick<Service, 'spec' | 'endpoint'>): readonly PortConfig[] {
  return (endpoint?.ports ?? spec.endpoint.ports).filter(
    ({ publishMode, access }) => publishMode === 'ingress' || access !== undefined,
  );
}

/** The port for image transfers between nodes: Swarm's gossip port, which firewalls usually allow. */
export const DEFAULT_TRANSFER_PORT = 7946;

/** Returns the UDP port of a WireGuard interface. Encrypted networks use two, on the ports after `dataPathPort`. */
export function encryptedPort(dataPathPort: number, device: 0 | 1): number {
  return dataPathPort + 1 + device;
}

/** A port that nodes use to reach each other. */
export interface NodePort {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
  /** The purpose, as part of a sentence. */
  readonly use: string;
  /** True if only managers listen on the port. */
  readonly ofManagers: boolean;
  readonly changeCommand: string;
}

export interface ChosenPorts {
  readonly api: number;
  readonly dataPath: number;
  /** 0 = the node does not serve images. */
  readonly transfer: number;
}

export const DEFAULT_PORTS: ChosenPorts = {
  api: DEFAULT_API_PORT,
  dataPath: DEFAULT_DATA_PATH_PORT,
  transfer: DEFAULT_TRANSFER_PORT,
};

export function nodePorts({ api, dataPath, transfer }: ChosenPorts): readonly NodePort[] {
  const listen = 'skep swarm init --listen-addr 0.0.0.0:PORT';
  const path = 'skep swarm init --data-path-port PORT';
  const images: NodePort = {
    protocol: 'tcp',
    port: transfer,
    use: 'images for other nodes',
    ofManagers: false,
    changeCommand: 'skepd --transfer-port PORT',
  };
  const encrypted = ([0, 1] as const).map(
    (device): NodePort => ({
      protocol: 'udp',
      port: encryptedPort(dataPath, device),
      use: 'encrypted networks',
      ofManagers: false,
      changeCommand: path,
    }),
  );
  return [
    { protocol: 'tcp', port: api, use: 'the managers', ofManagers: true, changeCommand: listen },
    {
      protocol: 'tcp',
      port: api + RAFT_PORT_OFFSET,
      use: 'communication between managers',
      ofManagers: true,
      changeCommand: listen,
    },
    ...(transfer === 0 ? [] : [images]),
    { protocol: 'udp', port: dataPath, use: 'overlay networks', ofManagers: false, changeCommand: path },
    ...encrypted,
  ];
}

/** Formats an address of the node: `0.0.0.0:8080`, `[::1]:8080`. */
export function hostEndpoint({
  hostAddress,
  hostPort,
}: Pick<PortBinding, 'hostAddress' | 'hostPort'>): string {
  const address = hostAddress === '' ? '0.0.0.0' : hostAddress;
  return `${address.includes(':') ? `[${address}]` : address}:${hostPort}`;
}

/** Returns the published ports of a container for both IP versions, as Docker lists them. */
export function portsOfBothFamilies(container: {
  readonly ports: readonly PortBinding[];
  readonly ipv6Ports?: readonly PortBinding[];
}): readonly PortBinding[] {
  return [...container.ports, ...(container.ipv6Ports ?? [])];
}

/** Reports whether a port continues the range that ends with `last`. */
function followsBinding(port: PortBinding, last: PortBinding): boolean {
  return (
    port.protocol === last.protocol &&
    port.hostAddress === last.hostAddress &&
    port.hostPort === last.hostPort + 1 &&
    port.containerPort === last.containerPort + 1
  );
}

/** Formats ports and ranges: `0.0.0.0:8080->80/tcp, 0.0.0.0:9000-9002->9000-9002/tcp`. */
export function formatPorts(ports: readonly PortBinding[]): string {
  const ordered = [...ports].sort(
    (left, right) =>
      left.protocol.localeCompare(right.protocol) ||
      left.hostAddress.localeCompare(right.hostAddress) ||
      left.containerPort - right.containerPort ||
      left.hostPort - right.hostPort,
  );
  return rangesOf(ordered, followsBinding)
    .map(({ first, last }) => {
      const isRange = first !== last;
      const outside = `${hostEndpoint(first)}${isRange ? `-${last.hostPort}` : ''}`;
      const inside = `${first.containerPort}${isRange ? `-${last.containerPort}` : ''}`;
      return `${outside}->${inside}/${first.protocol}`;
    })
    .join(', ');
}

/** Formats ports that are not published: `80/tcp, 9000-9002/tcp`. */
export function formatExposedPorts(ports: readonly PortBinding[]): string {
  const ordered = [...ports].sort(
    (left, right) => left.protocol.localeCompare(right.protocol) || left.containerPort - right.containerPort,
  );
  // Equal numbers on both sides make neighbours a range.
  return rangesOf(
    ordered.map((port) => ({ ...port, hostPort: port.containerPort })),
    followsBinding,
  )
    .map(
      ({ first, last }) =>
        `${first.containerPort}${first === last ? '' : `-${last.containerPort}`}/${first.protocol}`,
    )
    .join(', ');
}

function hostPorts(ports: readonly PortConfig[]): string {
  return ports
    .filter(({ publishMode }) => publishMode === 'host')
    .map(({ protocol, publishedPort, targetPort }) => `${protocol}/${publishedPort}/${targetPort}`)
    .sort()
    .join();
}

/**
 * Reports whether a task created for `taskPorts` can serve `wanted`. The host ports of a task never change, and the
 * task has an address in the ingress network only if its service published a port when the task was created. Ports of
 * the routing mesh can otherwise change while the task runs.
 */
export function canServePorts(taskPorts: readonly PortConfig[], wanted: readonly PortConfig[]): boolean {
  if (taskPorts === wanted) return true;
  if (taskPorts.length === 0 && wanted.length > 0) return false;
  return hostPorts(taskPorts) === hostPorts(wanted);
}
