import { seenAddressOf } from '../../../lib/cluster/encryption-progress.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type {
  NetworkAttachmentSpec,
  NodeDescription,
  PortConfig,
  Service,
  ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { canonicalRange, isLoopback, rangeContains, rangesIn } from '../../../lib/network/port-access.ts';
import { nodeMatches, parseConstraint } from '../../../lib/placement/placement.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import { accessWarnings, narrowsPorts } from '../../../lib/services/port-restrictions.ts';
import { portReference, REFERENCES } from '../../../lib/services/references.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { formatPublish } from '../../../lib/specification/service-port.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { isSameName, spellingHint } from '../../../lib/text/same-name.ts';
import { NANO_PER_CPU } from '../../../lib/text/units.ts';
import { isNetworkSysctl } from '../../../lib/validation/process-options.ts';
import type { StoreView } from '../../store/store.ts';
import { findNetwork } from '../find.ts';
import { requireFixedAddresses } from '../networks/fixed-addresses.ts';

const BYTES_PER_MIB = 1_024 * 1_024;

/** Throws ALREADY_EXISTS when another service has the name, ignoring case. */
export function requireFreeServiceName(view: StoreView, name: string): void {
  const [service] = view.servicesBy.named(name);
  if (service === undefined) return;
  const taken = service.spec.name;
  const problem = `a service named "${taken}" already exists (${service.id})${spellingHint(taken, name)}`;
  throw new SkepError('ALREADY_EXISTS', problem, {
    help: 'choose another name, or change the service with skep service update',
  });
}

export function portsCollide(one: PortConfig, other: PortConfig): boolean {
  const isShared = one.publishMode !== 'ingress' && other.publishMode !== 'ingress';
  return one.publishedPort === other.publishedPort && one.protocol === other.protocol && !isShared;
}

function publishedPorts(service: Service): readonly PortConfig[] {
  return [...service.spec.endpoint.ports, ...(service.endpoint?.ports ?? [])];
}

/** Returns another service that publishes the port, unless the service had the port `before`. */
export function rivalForPort(
  view: StoreView,
  port: PortConfig,
  before: Service | undefined,
): Service | undefined {
  const isKept = (had: PortConfig) =>
    portReference(had) === portReference(port) && had.publishMode === port.publishMode;
  if (port.publishedPort === 0 || before?.spec.endpoint.ports.some(isKept)) return undefined;
  return view.servicesBy
    .onPort(port)
    .find((other) => other.id !== before?.id && publishedPorts(other).some((one) => portsCollide(port, one)));
}

/**
 * Throws FAILED_PRECONDITION when another service publishes a new port. Host-mode ports can be shared, because
 * each task uses its own node; ingress ports exist on every node. `hintFor` may return a hint about the service that
 * has the port; by default, the error suggests another port.
 */
export function requireFreePorts(
  view: StoreView,
  spec: ServiceSpec,
  before?: Service,
  hintFor?: (holder: Service) => string | undefined,
): void {
  for (const port of spec.endpoint.ports) {
    const other = rivalForPort(view, port, before);
    if (other === undefined) continue;
    const portText = `${port.publishedPort}/${port.protocol}`;
    const isBound = [port, ...publishedPorts(other)].some(({ access }) => access?.addresses.length);
    const help = isBound
      ? 'services cannot share a number, even on different host addresses: publish another port'
      : 'publish another port, or omit the published port to get a free one';
    throw failedPrecondition(
      `service "${spec.name}": port ${portText} is already published by service "${other.spec.name}"`,
      { help: hintFor?.(other) ?? help },
    );
  }
}

/**
 * Throws INVALID_ARGUMENT if a new private port takes the number that the swarm chose for a public port of the service,
 * which would stay open under another number.
 */
export function requireNoOpenTwin(service: Service, { name, endpoint }: ServiceSpec): void {
  for (const port of endpoint.ports) {
    if (port.access === undefined || port.publishedPort === 0) continue;
    const isTwin = (other: PortConfig, publishedPort: number) =>
      other.access === undefined &&
      other.protocol === port.protocol &&
      other.targetPort === port.targetPort &&
      other.publishedPort === publishedPort;
    const hasNumber = (other: PortConfig) => isTwin(other, port.publishedPort);
    const wasChosen = service.endpoint?.ports.some(hasNumber) && !service.spec.endpoint.ports.some(hasNumber);
    if (!wasChosen || !endpoint.ports.some((other) => isTwin(other, 0))) continue;
    throw invalidArgument(
      `service "${name}": the swarm chose ${port.publishedPort} for the public port ${port.targetPort}/${port.protocol}, which would stay open under another number`,
      { help: `restrict it without the number: ${formatPublish({ ...port, publishedPort: 0 })}` },
    );
  }
}

/** Returns warnings about new allowed clients of the domains that look like one address, but mean a network. */
export function hostBitWarnings(
  { ingress }: ServiceSpec,
  before: ServiceSpec | undefined,
): readonly string[] {
  return (ingress?.allowed ?? []).flatMap((block) => {
    const [address, range] = [canonicalRange(block.split('/')[0] ?? ''), canonicalRange(block)];
    if (address === range?.split('/')[0] || before?.ingress?.allowed?.includes(block)) return [];
    return [`${block} opens the domains to all of ${range}; for one client, write ${address}`];
  });
}

/** Returns a warning if a port is only open over IPv6, which the ingress network does not have. */
export function ipv6PortWarnings({ networks }: StoreView, { endpoint }: ServiceSpec): readonly string[] {
  const port = endpoint.ports.find(({ access }) =>
    [access?.addresses, access?.clients].some((ranges) => rangesIn(ranges ?? [], 4)?.length === 0),
  );
  if (port === undefined) return [];
  if ([...networks.values()].some(({ spec, subnet6 }) => spec.ingress && subnet6 !== undefined)) return [];
  const shown = `${port.publishedPort || port.targetPort}/${port.protocol}`;
  return [`nobody can reach port ${shown}: it is only open over IPv6, and the ingress network has no IPv6`];
}

/** Returns warnings about host addresses by which a node is known, but which NAT replaces before packets arrive. */
export function natPortWarnings(view: StoreView, { endpoint }: ServiceSpec): readonly string[] {
  const addresses = new Set(endpoint.ports.flatMap(({ access }) => access?.addresses ?? []));
  if (addresses.size === 0) return [];
  return [...view.nodes.values()].flatMap((node) => {
    // The routes of a node include all addresses of its interfaces.
    const { dataPathAddress = '', hostRoutes = [] } = node.description ?? {};
    if (hostRoutes.length === 0) return [];
    return [dataPathAddress, seenAddressOf(node) ?? '']
      .filter((address) => addresses.has(address) && !isLoopback(address))
      .filter((address) => !hostRoutes.some((route) => rangeContains(route, address)))
      .map(
        (address) =>
          `the host address ${address} is on no interface of node "${nodeName(node)}", which is behind NAT: to open the port there, name the address of its interface`,
      );
  });
}

/** Returns the attachments with network IDs instead of names. Throws for unknown or unsuitable networks. */
export function resolveNetworks(view: StoreView, spec: ServiceSpec): readonly NetworkAttachmentSpec[] {
  const subject = `service "${spec.name}"`;
  const seen = new Set<string>();
  const resolved = spec.task.networks.map((attachment) => {
    const network = findNetwork(view, attachment.target);
    if (network.spec.ingress) {
      const problem = `cannot be attached directly to the ingress network "${network.spec.name}"`;
      throw invalidArgument(`${subject}: ${problem}`, {
        help: 'publish a port instead; the tasks then get an address in that network',
      });
    }
    if (seen.has(network.id)) {
      throw invalidArgument(`${subject}: the network "${network.spec.name}" is attached twice`);
    }
    seen.add(network.id);
    const fixed = requireFixedAddresses(subject, network, view, attachment);
    return { network, attachment: { ...fixed, target: network.id } };
  });
  if (resolved.some(({ network }) => network.spec.driver === 'host')) {
    if (resolved.length > 1) {
      throw invalidArgument(`${subject}: the network "host" cannot be combined with others`);
    }
    const setting = Object.keys(mainContainerOf(spec.task).sysctls).find(isNetworkSysctl);
    if (setting !== undefined) {
      throw invalidArgument(
        `${subject}: sysctl ${setting} is not allowed on the network "host", where it would change the node`,
      );
    }
    if (spec.endpoint.ports.length > 0) {
      throw invalidArgument(`${subject}: a service on the network "host" cannot publish ports`, {
        help: 'its tasks listen on their nodes directly',
      });
    }
  }
  return resolved.map(({ attachment }) => attachment);
}

/** Formats a size: `900 GiB`, `23.5 GiB`. */
function formatGib(bytes: number): string {
  const gib = bytes / BYTES_PER_MIB / 1_024;
  return gib >= 1 ? `${Math.floor(gib * 10) / 10} GiB` : `${Math.ceil(bytes / BYTES_PER_MIB)} MiB`;
}

/** Throws FAILED_PRECONDITION when the reservation exceeds the total resources of every node. */
export function requirePossibleReservation(view: StoreView, spec: ServiceSpec): void {
  const { nanoCpus = 0, memoryBytes = 0 } = spec.task.reservations;
  const sizes: NodeDescription[] = [];
  for (const { description } of view.nodes.values()) {
    if (description === undefined) continue;
    if (description.nanoCpus >= nanoCpus && description.memoryBytes >= memoryBytes) return;
    sizes.push(description);
  }
  if (sizes.length === 0) return;
  const requested: string[] = [];
  const largest: string[] = [];
  if (nanoCpus > 0) {
    requested.push(`${nanoCpus / NANO_PER_CPU} CPUs`);
    largest.push(`${Math.max(...sizes.map((size) => size.nanoCpus)) / NANO_PER_CPU} CPUs`);
  }
  if (memoryBytes > 0) {
    requested.push(`${formatGib(memoryBytes)} of memory`);
    largest.push(formatGib(Math.max(...sizes.map((size) => size.memoryBytes))));
  }
  const nodes = sizes.length === 1 ? 'the only node has' : 'any node has';
  throw failedPrecondition(
    `service "${spec.name}": a reservation of ${requested.join(' and ')} exceeds what ${nodes}`,
    { help: `largest node: ${largest.join(', ')}` },
  );
}

/** Returns warnings about constraints that no node satisfies: the tasks will wait. */
export function constraintWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const texts = spec.task.placement.constraints;
  const constraints = texts.map(parseConstraint);
  const nodes = [...view.nodes.values()];
  if (constraints.length === 0 || nodes.some((node) => nodeMatches(constraints, node))) return [];
  const unsatisfiable = texts.filter((_text, index) => {
    const constraint = constraints[index];
    return constraint !== undefined && !nodes.some((node) => nodeMatches([constraint], node));
  });
  const unmet = unsatisfiable.length > 0 ? unsatisfiable.join(', ') : `${texts.join(', ')} together`;
  return [`no node satisfies ${unmet}; the tasks wait until one does`];
}

/** Returns warnings about generic resources that no single node has now: the tasks will wait. */
export function genericWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const nodes = [...view.nodes.values()];
  return (spec.task.reservations.generic?.items ?? []).flatMap(({ kind, count }) => {
    const counts = nodes.map(({ description }) =>
      (description?.generic?.items ?? [])
        .filter((item) => item.kind === kind)
        .reduce((sum, item) => sum + item.count, 0),
    );
    const largest = Math.max(0, ...counts);
    if (largest >= count) return [];
    return [
      `no node has ${count} ${kind} (at most ${largest} on one node); the tasks wait until a node has enough`,
    ];
  });
}

function networksWithAlias(spec: ServiceSpec, name: string): readonly string[] {
  return spec.task.networks
    .filter(({ aliases }) => aliases.some((alias) => isSameName(alias, name)))
    .map(({ target }) => target);
}

function sharesNetwork(spec: ServiceSpec, networkIds: readonly string[]): boolean {
  return spec.task.networks.some(({ target }) => networkIds.includes(target));
}

/** Returns warnings about aliases hidden by a service of the same name. `spec` must contain network IDs. */
export function aliasWarnings({ servicesBy }: StoreView, spec: ServiceSpec): readonly string[] {
  const aliases = new Set(spec.task.networks.flatMap((network) => network.aliases));
  const namedLikeAliases = [...aliases].flatMap((alias) =>
    servicesBy.named(alias).map((service) => service.spec),
  );
  const holders = servicesBy.withAlias(spec.name).map((service) => service.spec);
  const pairs = [
    ...[...new Set(namedLikeAliases)].map((named) => ({ holder: spec, named })),
    ...holders.map((holder) => ({ holder, named: spec })),
  ];
  return pairs
    .filter(
      ({ holder, named }) =>
        holder.name !== named.name && sharesNetwork(named, networksWithAlias(holder, named.name)),
    )
    .map(
      ({ holder, named }) =>
        `the alias "${named.name}" of service "${holder.name}" resolves to the service "${named.name}", which is in the same network${STACK_LABEL in holder.labels ? ', for clients outside of its stack' : ''}`,
    );
}

export function requireSameIdentity(service: Service, spec: ServiceSpec): void {
  const { name, mode } = service.spec;
  if (spec.name !== name) {
    throw invalidArgument(`service "${name}" cannot be renamed to "${spec.name}"`, {
      help: 'create a service with the new name and remove this one',
    });
  }
  if (spec.mode.kind !== mode.kind) {
    throw invalidArgument(
      `service "${name}": the mode cannot be changed from ${mode.kind} to ${spec.mode.kind}`,
      { help: 'create another service with that mode and remove this one' },
    );
  }
}

/** Returns warnings about changed access to ports, and about the nodes that cannot learn of it now. */
export function portAccessWarnings(
  { nodes }: StoreView,
  before: ServiceSpec,
  after: ServiceSpec,
): readonly string[] {
  const warnings = accessWarnings(before, after);
  if (!narrowsPorts(before, after)) return warnings;
  const absent = [...nodes.values()].filter(({ status }) => ['down', 'disconnected'].includes(status.state));
  if (absent.length === 0) return warnings;
  return [
    ...warnings,
    `service "${after.name}": the ports may stay open as before on ${shortList(absent.map(nodeName))}, which the managers do not reach now`,
  ];
}

/** Throws NOT_FOUND if the specification has gained a network, secret or config that does not exist. */
export function requireReferences(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const missingIn = (version: ServiceSpec) => {
    const container = mainContainerOf(version.task);
    const files = (kind: 'secret' | 'config', stored: ReadonlyMap<string, unknown>) =>
      filesOfSpec(container, kind).flatMap(({ id = '', name }) => (stored.has(id) ? [] : `${kind}: ${name}`));
    return [
      ...REFERENCES.network(version).flatMap((id) => (view.networks.has(id) ? [] : `network: ${id}`)),
      ...files('secret', view.secrets),
      ...files('config', view.configs),
    ];
  };
  const missing = missingIn(spec).find((one) => before === undefined || !missingIn(before).includes(one));
  if (missing !== undefined) throw notFound(`service "${spec.name}": No such ${missing}`);
}
