// What the internet sees of a machine: the ports on its public addresses, and the traffic between nodes.
import { ENCRYPT_COMMAND, plainTrafficWarning } from '../cluster/encryption-texts.ts';
import { INGRESS_PORT_FIRST } from '../defaults.ts';
import type { PortBinding } from '../domain/local-container.ts';
import type { PortConfig } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { encryptionStageOf } from '../network/node-encryption.ts';
import { clientsAt, rangeContains, versionOfRange } from '../network/port-access.ts';
import { type ChosenPorts, nodePorts } from '../network/ports.ts';
import { isPublicAddress } from '../network/public-address.ts';
import { formatPublish } from '../specification/service-port.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import type { MachineAddresses, PortHolder } from './host-facts.ts';
import type { PathEnd, PathOrigin } from './path-check.ts';

export interface ExposureFacts extends MachineAddresses {
  /** The addresses that the node has given to its swarm. Behind one-to-one NAT, they are on no interface. */
  readonly advertised: readonly string[];
  /** Absent outside a swarm. */
  readonly own?: PathOrigin;
  readonly hasPeers: boolean;
  readonly ports: ChosenPorts;
  /** All listening sockets, with `0.0.0.0` or `::` for all addresses. */
  readonly sockets: readonly PortHolder[];
  /** What skepd serves besides the ports between nodes, by port. */
  readonly listeners: readonly { readonly port: number; readonly use: string }[];
  readonly services: readonly { readonly service: string; readonly port: PortConfig }[];
  readonly containers: readonly { readonly name: string; readonly ports: readonly PortBinding[] }[];
}

/** Packets for `outer` arrive with the destination `local`. */
interface PublicAddress {
  readonly outer: string;
  readonly local: string;
}

interface OpenPort {
  readonly protocol: string;
  readonly port: number;
  readonly address: string;
  readonly reason: string;
  /** The allowed clients; absent = everybody. */
  readonly clients?: readonly string[];
  /** Set for a port that is rarely public on purpose. */
  readonly remedy?: string;
}

export const DATABASES: ReadonlyMap<number, string> = new Map([
  [1433, 'SQL Server'],
  [2379, 'etcd'],
  [3306, 'MySQL'],
  [5432, 'PostgreSQL'],
  [5672, 'RabbitMQ'],
  [5984, 'CouchDB'],
  [6379, 'Redis'],
  [9042, 'Cassandra'],
  [9200, 'Elasticsearch'],
  [11211, 'Memcached'],
  [27017, 'MongoDB'],
]);

/** Linux gives clients their ports from here on, and an unconnected UDP client looks like a server. */
const FIRST_CLIENT_PORT = 32_768;
const LISTENER_USES: Readonly<Record<string, string>> = {
  dashboard: 'the dashboard, with TLS and a login',
  metrics: 'the metrics, with TLS and a token',
  docker: "Docker's API, with TLS and client certificates",
};

function publicAddresses({ addresses, defaultLink, advertised }: ExposureFacts): readonly PublicAddress[] {
  const own = addresses.map(({ address }) => address);
  const ipv4 = addresses.filter(({ address }) => versionOfRange(address) === 4);
  const behindNat = ipv4.find(({ link }) => link === defaultLink) ?? ipv4[0];
  return [...new Set([...own, ...advertised])]
    .filter(isPublicAddress)
    .map((outer) => ({ outer, local: own.includes(outer) ? outer : (behindNat?.address ?? outer) }));
}

/** Adds the kind of database to the reason, and the remedy, if one of the numbers is a database's. */
function withAdvice(
  reason: string,
  numbers: readonly number[],
  remedy: string,
): Pick<OpenPort, 'reason' | 'remedy'> {
  const [database] = numbers.flatMap((number) => DATABASES.get(number) ?? []);
  return database === undefined
    ? { reason }
    : { reason: `${reason}, on the usual port of ${database}`, remedy };
}

function makePrivateCommand(service: string, open: PortConfig, ports: readonly PortConfig[]): string {
  const { protocol, publishedPort, targetPort } = open;
  const access = { addresses: ['127.0.0.1'], clients: [] };
  const add = (port: PortConfig) => `--publish-add ${formatPublish(port)}`;
  if (publishedPort < INGRESS_PORT_FIRST) return `skep service update ${add({ ...open, access })} ${service}`;
  // A port whose number the swarm has chosen would stay, with the next number. Only its target can name it.
  const added = ports
    .filter((port) => port.targetPort === targetPort && port.protocol === protocol)
    .map((port) => add(port === open ? { ...open, access } : port));
  return `skep service update --publish-rm ${targetPort}/${protocol} ${added.join(' ')} ${service}`;
}

function privateEntry({ protocol, publishedPort, targetPort, publishMode }: PortConfig): string {
  if (publishMode === 'host') return `host_ip: 127.0.0.1 at the port ${publishedPort}`;
  return `127.0.0.1:${publishedPort}:${targetPort}${protocol === 'tcp' ? '' : `/${protocol}`}`;
}

function servicePorts({ services }: ExposureFacts, { outer, local }: PublicAddress): readonly OpenPort[] {
  return services.flatMap(({ service, port: config }): readonly OpenPort[] => {
    const { protocol, publishedPort: port, targetPort } = config;
    const clients = clientsAt(config, local);
    if (clients.length === 0) return [];
    const common = { protocol, port, address: outer, reason: `service ${service}` };
    if (clients !== 'everybody') return [{ ...common, clients }];
    const ports = services.filter((each) => each.service === service).map((each) => each.port);
    const remedy = `${makePrivateCommand(service, config, ports)}; for a stack, write ${privateEntry(config)} in its file`;
    return [{ ...common, ...withAdvice(common.reason, [targetPort, port], remedy) }];
  });
}

function containerPorts({ containers }: ExposureFacts, { outer, local }: PublicAddress): readonly OpenPort[] {
  return containers.flatMap(({ name, ports }) =>
    ports
      .filter(({ hostAddress }) => hostAddress === '' || listensOn(hostAddress, local, false))
      .map(({ protocol, hostPort: port, containerPort }) => {
        const remedy = `create the container again with --publish 127.0.0.1:${port}:${containerPort}${protocol === 'tcp' ? '' : `/${protocol}`}`;
        return {
          protocol,
          port,
          address: outer,
          ...withAdvice(`container ${name}`, [containerPort, port], remedy),
        };
      }),
  );
}

/** A socket on `::` also takes IPv4, unless its program has asked otherwise, which /proc does not show. */
function listensOn(bound: string, local: string, isDualStack: boolean): boolean {
  const version = versionOfRange(local);
  if (bound === '::') return isDualStack || version === 6;
  return bound === '0.0.0.0' ? version === 4 : rangeContains(bound, local);
}

/** Skep drops VXLAN from all but the addresses of other nodes. */
function overlayReason({ own, hasPeers }: ExposureFacts): Pick<OpenPort, 'reason' | 'remedy'> | undefined {
  if (!hasPeers) return undefined;
  const reason = 'the overlay, where whoever forges the address of a node can send packets to tasks';
  if (encryptionStageOf(own?.encryptionStage) !== 'off')
    return { reason, remedy: 'let the switch of the encryption finish; skep info shows what it waits for' };
  return { reason, remedy: `${ENCRYPT_COMMAND}, unless your provider's firewall closes the port` };
}

/** Returns why a socket listens; undefined if it is no way in. */
function reasonOf(facts: ExposureFacts, socket: PortHolder): Pick<OpenPort, 'reason' | 'remedy'> | undefined {
  const { protocol, port, program, isSkep } = socket;
  const isKernel = program === '';
  const ofNodes = nodePorts(facts.ports).some((each) => each.protocol === protocol && each.port === port);
  if (facts.own !== undefined && ofNodes && (isSkep || isKernel)) {
    const isOverlay = protocol === 'udp' && port === facts.ports.dataPath;
    const isInside = isOverlay || (protocol === 'tcp' && port === facts.ports.transfer);
    if (isInside && encryptionStageOf(facts.own.encryptionStage) === 'required') return undefined;
    if (isOverlay) return overlayReason(facts);
    const proof = protocol === 'tcp' ? 'a certificate or a join token' : 'a WireGuard key';
    return { reason: `traffic between nodes, refused without ${proof}` };
  }
  if (protocol === 'udp' && port >= FIRST_CLIENT_PORT && !isKernel) return undefined;
  const use = facts.listeners.find((listener) => listener.port === port)?.use ?? '';
  if (isSkep) return { reason: LISTENER_USES[use] ?? 'skepd' };
  if (program === 'haproxy' && facts.own !== undefined && [80, 443].includes(port))
    return { reason: 'the domains of services' };
  const reason = isKernel ? 'the kernel' : `the program ${program}`;
  return withAdvice(
    reason,
    [port],
    `let ${program || 'it'} listen on 127.0.0.1, or close the port in the firewall`,
  );
}

function socketPorts(facts: ExposureFacts, { outer, local }: PublicAddress): readonly OpenPort[] {
  return facts.sockets.flatMap((socket) => {
    const reason = listensOn(socket.address, local, true) ? reasonOf(facts, socket) : undefined;
    return reason === undefined
      ? []
      : [{ protocol: socket.protocol, port: socket.port, address: outer, ...reason }];
  });
}

/** Formats numbers with ranges: `80,8000-8010`. */
function numbersText(numbers: readonly number[]): string {
  const all = new Set(numbers);
  const firsts = [...all].filter((number) => !all.has(number - 1)).sort((left, right) => left - right);
  const ranges = firsts.map((first) => {
    let last = first;
    while (all.has(last + 1)) last++;
    return last === first ? `${first}` : `${first}-${last}`;
  });
  return ranges.join(',');
}

function openPorts(facts: ExposureFacts, address: PublicAddress): readonly OpenPort[] {
  // The first of these gets the packets of a port.
  const all = [containerPorts, servicePorts, socketPorts].flatMap((list) => list(facts, address));
  return [...Map.groupBy(all, ({ protocol, port }) => `${port}/${protocol}`).values()].flatMap((same) =>
    same.slice(0, 1),
  );
}

/** Warns of ports on an address that a router translates before packets arrive. */
function translatedPortFindings(
  { services }: ExposureFacts,
  { outer, local }: PublicAddress,
): readonly Finding[] {
  return services
    .filter(({ port }) => port.access?.addresses.includes(outer) && clientsAt(port, local).length === 0)
    .filter(() => outer !== local)
    .map(({ service, port }) =>
      warningFinding(
        'internet',
        `${port.publishedPort}/${port.protocol} of service ${service} does not answer on ${outer}: behind NAT, its packets arrive at ${local}`,
        `publish the port on ${local} instead`,
      ),
    );
}

/** Returns a finding for the ports of each purpose that are open on public addresses. Firewalls are not considered. */
export function exposureFindings(facts: ExposureFacts): readonly Finding[] {
  const subject = 'internet';
  const addresses = publicAddresses(facts);
  if (addresses.length === 0) {
    const seen = facts.own?.seenAddress ?? '';
    const router = isPublicAddress(seen) ? `its router at ${seen}` : 'a router';
    return [
      okFinding(subject, `this machine has no public address; only ports that ${router} forwards are open`),
    ];
  }
  const open = addresses.flatMap((address) => openPorts(facts, address));
  const byAddress = Map.groupBy(open, ({ protocol, reason, clients, remedy }) =>
    JSON.stringify([protocol, reason, clients, remedy]),
  );
  const findings = [...byAddress.values()].flatMap((ports) => {
    const places = [...Map.groupBy(ports, ({ address }) => address)].map(([address, some]) => ({
      address,
      numbers: numbersText(some.map(({ port }) => port)),
    }));
    const { protocol, reason, clients, remedy } = ports[0] as OpenPort;
    return [...Map.groupBy(places, ({ numbers }) => numbers)].map(([numbers, same]) => {
      const where = shortList(same.map(({ address }) => address));
      const text = `${numbers}/${protocol} on ${where}, to ${shortList(clients ?? ['everybody'])}: ${reason}`;
      return remedy === undefined ? okFinding(subject, text) : warningFinding(subject, text, remedy);
    });
  });
  const names = addresses.map(({ outer, local }) => (outer === local ? outer : `${outer} (NAT to ${local})`));
  const summary =
    findings.length === 0 ? 'no port is open' : 'these ports are open, unless a firewall closes them,';
  return [
    okFinding(subject, `${summary} on ${shortList(names)}`),
    ...findings,
    ...addresses.flatMap((address) => translatedPortFindings(facts, address)),
  ];
}

/** Checks whether the traffic between this node and the others crosses public networks in plain text. */
export function encryptionFinding(
  own: PathOrigin,
  peers: readonly PathEnd[],
  hasWireguard: boolean,
): Finding {
  const subject = 'encryption';
  const stage = encryptionStageOf(own.encryptionStage);
  if (stage !== 'off' && !hasWireguard)
    return errorFinding(subject, 'the swarm needs WireGuard, and this kernel has none', 'modprobe wireguard');
  if (stage === 'required') return okFinding(subject, 'all traffic between nodes is encrypted');
  if (stage !== 'off') {
    const text = `a switch has not finished: this node ${stage === 'used' ? 'accepts' : 'sends'} unencrypted traffic`;
    return warningFinding(
      subject,
      text,
      'repeat skep swarm update with its --encrypt flag to see what it waits for',
    );
  }
  if (peers.length === 0) return okFinding(subject, 'off; this node has no others to talk to');
  const warning = plainTrafficWarning([own, ...peers].map(({ address }) => address));
  return warning === undefined
    ? okFinding(subject, 'off; traffic between nodes is not encrypted, and uses private addresses')
    : warningFinding(subject, warning, ENCRYPT_COMMAND);
}
