import {
  allPortsOf,
  type BackendItem,
  type BalancerItem,
  type NetworkItem,
  type NetworkState,
} from '../../../../lib/domain/assignment.ts';
import type {
  PortAccess,
  PortConfig,
  PortProtocol,
  TaskAttachment,
  VirtualAddress,
} from '../../../../lib/domain/objects.ts';
import { shortId } from '../../../../lib/identifiers.ts';
import { isCutOff } from '../../../../lib/ingress/cut-off.ts';
import { withoutAnchor } from '../../../../lib/network/anchor-subnet.ts';
import { parseAddress } from '../../../../lib/network/ip-address.ts';
import { rangesIn } from '../../../../lib/network/port-access.ts';
import { type LocalPort, overlayMac } from '../../core/address.ts';
import { type NodeFacts, peerMark, routerAddress } from '../../core/node-plan.ts';
import { acceptedSenders, encryptionStage } from '../../core/underlay.ts';
import { subnetsOf, usableNetworks } from '../../core/usable-networks.ts';
import { canonicalAddress, MESH_FAMILIES, type MeshFamily, routerIn } from './mesh-family.ts';
import { hashedBuckets, type Share, tableSize, weightedBuckets } from './mesh-shares.ts';

/** Protocol numbers, because nft lists names only if /etc/protocols exists. */
const PROTOCOL_NUMBERS: Readonly<Record<PortProtocol, number>> = { tcp: 6, udp: 17, sctp: 132 };
/** The weight of backends that do not specify one. */
const DEFAULT_WEIGHT = 4;

/**
 * The sets and maps of the ruleset. Their number does not depend on the number of services. `counters` is not a set: it
 * represents one counter object per service. It comes first, because counters must exist before the elements that
 * refer to them, and be removed after them.
 */
export const ELEMENT_NAMES = [
  'counters',
  'subnets',
  'internal_subnets',
  'ingress_subnets',
  'same_network', // Pairs of subnets or addresses that may communicate.
  'data_paths', // The addresses from which other nodes send VXLAN packets.
  'hairpin', // Pairs of addresses of the same task, which may connect to itself.
  'turned_back', // The address pairs of other nodes, to detect a node that reaches its own task through this one.
  'idle_vips', // VIPs without a ready task.
  'idle_ports', // Published ports without a ready task.
  'bound_ports', // Published ports that are only open on some addresses.
  'port_addresses', // These addresses, by published port.
  'screened_ports', // Published ports that only some clients may use.
  'port_clients', // These clients, by published port.
  'cut_off_tasks', // The addresses in the ingress network that tasks on internal networks no longer need.
  'public_targets', // The addresses and ports in the ingress network to which public ports lead.
  'entry_nodes', // The connection mark for each other node, by its MAC address.
  'vips', // The chain that chooses a task, by VIP.
  'ports', // The chain that chooses a task, by published port.
  'vip_backends', // The task's address, by VIP and bucket (see `weightedBuckets`).
  'port_backends', // The task's address and port, by published port and bucket.
  'vip_counters',
  'port_counters',
  'local_ports', // Published ports of this node's containers, on all addresses of the node.
  'local_ports_at', // Published ports of this node's containers, on one address of the node.
] as const;

export type ElementName = (typeof ELEMENT_NAMES)[number];

/** Elements by set or map, with keys and values in nft's notation. The values of sets are empty. */
export type MeshElements = Readonly<Record<ElementName, ReadonlyMap<string, string>>>;

export interface FamilyPlan {
  readonly family: MeshFamily;
  /** The source address of this node for tasks on other nodes; null while it is not part of the overlay. */
  readonly router: string | null;
  readonly dataPathPort: number;
  /** As in {@link NodeFacts}. */
  readonly nameServerPort?: number | undefined;
  readonly elements: MeshElements;
  /** True when all connections share one connection tracking zone; absent = false. See mesh-listing.ts. */
  readonly usesSingleZone?: boolean;
}

/** The rulesets of one node. */
export type MeshPlan = Readonly<Record<MeshFamily, FamilyPlan>>;

type MeshFacts = Pick<NodeFacts, 'nodeId' | 'dataPathPort' | 'nameServerPort' | 'anchorSubnet'>;

type Elements = Record<ElementName, Map<string, string>>;

/** A plan that is being built for one family. */
interface FamilyView {
  readonly family: MeshFamily;
  readonly nodeId: string;
  readonly elements: Elements;
  /** The restriction of each published port that this node serves; undefined for a public one. */
  readonly access: Map<string, PortAccess | undefined>;
}

export function emptyElements(): Elements {
  const maps = ELEMENT_NAMES.map((name): [ElementName, Map<string, string>] => [name, new Map()]);
  return Object.fromEntries(maps) as Elements;
}

const COUNTER_PREFIX = 'service_';

export function counterName(serviceId: string): string {
  return `${COUNTER_PREFIX}${serviceId}`;
}

export function serviceOfCounter(name: string): string | null {
  return name.startsWith(COUNTER_PREFIX) ? name.slice(COUNTER_PREFIX.length) : null;
}

export function planMesh(
  networkState: NetworkState,
  facts: MeshFacts,
  localPorts: readonly LocalPort[] = [],
): MeshPlan {
  const [ip, ip6] = MESH_FAMILIES.map((family) => planFamily(family, networkState, facts, localPorts));
  return { ip, ip6 } as MeshPlan;
}

function planFamily(
  family: MeshFamily,
  networkState: NetworkState,
  facts: MeshFacts,
  localPorts: readonly LocalPort[],
): FamilyPlan {
  const elements = emptyElements();
  const view: FamilyView = { family, nodeId: facts.nodeId, elements, access: new Map() };
  addNetworks(view, networkState);
  addPeers(view, networkState);
  for (const backend of networkState.backends) {
    if (backend.nodeId === facts.nodeId) addHairpin(view, backend);
  }
  addLinks(view, networkState);
  const ready = readyByService(networkState);
  const ingress = networkState.networks.find((network) => network.ingress)?.id ?? null;
  for (const balancer of networkState.balancers) {
    const tasks = ready.get(balancer.id) ?? [];
    addVips(view, balancer, tasks);
    addPorts(view, balancer, tasks, ingress);
  }
  if (ingress !== null) addIngressTasks(view, networkState, ingress);
  addRestrictions(view, facts);
  addLocalPorts(view, localPorts);
  const router = routerAddress(networkState, facts.nodeId);
  return {
    family,
    router: router === null ? null : routerIn(family, router),
    dataPathPort: facts.dataPathPort,
    nameServerPort: facts.nameServerPort,
    elements,
  };
}

/** All subnets of a network may communicate with each other, unless it separates its members. */
function addNetworks({ family, elements }: FamilyView, networkState: NetworkState): void {
  for (const { network, subnets } of usableSubnets(networkState, family)) {
    for (const subnet of subnets) {
      elements.subnets.set(subnet, '');
      for (const other of network.separatesMembers === true ? [] : subnets)
        elements.same_network.set(`${subnet} . ${other}`, '');
      if (network.ingress) elements.ingress_subnets.set(subnet, '');
      if (network.internal) elements.internal_subnets.set(subnet, '');
    }
  }
}

/** Nodes connect to each other only over IPv4, even for IPv6 traffic. */
function addPeers({ family, nodeId, elements }: FamilyView, networkState: NetworkState): void {
  const stage = encryptionStage(networkState, nodeId);
  for (const peer of networkState.peers) {
    if (peer.id === nodeId || parseAddress(peer.dataPathAddress) === undefined) continue;
    if (parseAddress(peer.routerAddress) === undefined) continue;
    if (family === 'ip') {
      for (const address of acceptedSenders(peer, stage)) elements.data_paths.set(address, '');
      elements.turned_back.set(`${peer.dataPathAddress} . ${peer.routerAddress}`, '');
    }
    elements.entry_nodes.set(overlayMac(peer.routerAddress), String(peerMark(peer.routerAddress)));
  }
}

function addressIn(family: MeshFamily, holder: TaskAttachment | VirtualAddress): string | null {
  return canonicalAddress(family, family === 'ip' ? holder.address : holder.address6);
}

/** Adds the pairs of addresses for a task that connects to itself through a VIP or a published port. */
function addHairpin({ family, elements }: FamilyView, backend: BackendItem): void {
  const addresses = backend.attachments.flatMap((attachment) => addressIn(family, attachment) ?? []);
  for (const from of addresses) for (const to of addresses) elements.hairpin.set(`${from} . ${to}`, '');
}

/** Lets two containers on the default bridge reach each other if one has a link to the other, as in Docker. */
function addLinks({ family, nodeId, elements }: FamilyView, { backends, networks }: NetworkState): void {
  const linking = backends.filter((backend) => backend.nodeId === nodeId && backend.links !== undefined);
  if (linking.length === 0) return;
  const networkIds = new Set(networks.map(({ id }) => id));
  // The default bridge is the only network of containers that is missing from the network state.
  const onBridge = ({ attachments }: BackendItem) =>
    attachments.flatMap((item) => (networkIds.has(item.networkId) ? [] : (addressIn(family, item) ?? [])));
  for (const backend of linking) {
    const targets = new Set(backend.links?.map((link) => link.split(':', 1)[0]));
    const isLinked = ({ id, taskName }: BackendItem) =>
      targets.has(taskName) || targets.has(id) || targets.has(shortId(id));
    for (const other of backends
      .filter((item) => item.nodeId === nodeId && isLinked(item))
      .flatMap(onBridge)) {
      for (const address of onBridge(backend)) {
        elements.same_network.set(`${address} . ${other}`, '');
        elements.same_network.set(`${other} . ${address}`, '');
      }
    }
  }
}

function readyByService(networkState: NetworkState): ReadonlyMap<string, readonly BackendItem[]> {
  const ready = networkState.backends.filter((backend) => backend.ready && backend.serviceId !== '');
  const services = Map.groupBy(ready, ({ serviceId }) => serviceId);
  for (const tasks of services.values()) tasks.sort((a, b) => (a.id < b.id ? -1 : 1));
  return services;
}

function sharesOn(family: MeshFamily, tasks: readonly BackendItem[], networkId: string): readonly Share[] {
  const shares: Share[] = [];
  for (const { id, attachments, weight = DEFAULT_WEIGHT, ownPorts } of tasks) {
    for (const attachment of attachments) {
      const address = attachment.networkId === networkId ? addressIn(family, attachment) : null;
      if (address !== null) shares.push({ id, address, weight, ownPorts });
    }
  }
  return shares;
}

function addVips(
  { family, elements }: FamilyView,
  balancer: BalancerItem,
  tasks: readonly BackendItem[],
): void {
  if (balancer.mode !== 'vip') return;
  const counter = counterName(balancer.id);
  for (const vip of balancer.vips) {
    const vipAddress = addressIn(family, vip);
    if (vipAddress === null) continue;
    elements.counters.set(counter, '');
    const buckets = weightedBuckets(sharesOn(family, tasks, vip.networkId));
    if (buckets.length === 0) {
      elements.idle_vips.set(vipAddress, '');
      continue;
    }
    elements.vips.set(vipAddress, `goto vip_${tableSize(buckets.length)}`);
    elements.vip_counters.set(vipAddress, counter);
    for (const [index, address] of buckets.entries()) {
      elements.vip_backends.set(`${vipAddress} . ${index}`, address);
    }
  }
}

function addPorts(
  view: FamilyView,
  balancer: BalancerItem,
  tasks: readonly BackendItem[],
  ingress: string | null,
): void {
  if (ingress === null) return;
  const allShares = sharesOn(view.family, tasks, ingress);
  const localTasks = tasks.filter((task) => task.nodeId === view.nodeId);
  const localShares = sharesOn(view.family, localTasks, ingress);
  const counter = counterName(balancer.id);
  for (const port of allPortsOf(balancer)) {
    if (port.publishedPort === 0) continue;
    // A service without tasks also has a counter, so that it keeps its count.
    view.elements.counters.set(counter, '');
    addPort(view, port, { shares: sharesOfPort(port, allShares, localShares), counter });
  }
}

/** In host mode, a published port leads only to the tasks of this node. */
function sharesOfPort(
  { publishMode, policy }: PortConfig,
  allShares: readonly Share[],
  localShares: readonly Share[],
): readonly Share[] {
  if (publishMode === 'host' || policy === 'local-only') return localShares;
  return policy === 'prefer-local' && localShares.length > 0 ? localShares : allShares;
}

function keyOfPort({ protocol, publishedPort }: PortConfig): string {
  return `${PROTOCOL_NUMBERS[protocol]} . ${publishedPort}`;
}

function targetOf(port: PortConfig, { ownPorts }: Pick<Share, 'ownPorts'>): number {
  return (ownPorts?.find((own) => keyOfPort(own) === keyOfPort(port)) ?? port).targetPort;
}

function addPort(
  { elements, access }: FamilyView,
  port: PortConfig,
  { shares, counter }: { readonly shares: readonly Share[]; readonly counter: string },
): void {
  const published = keyOfPort(port);
  // Services in host mode can share a number. The restriction is that of the one that gets the connections.
  if (shares.length > 0 || port.publishMode === 'ingress') access.set(published, port.access);
  if (shares.length === 0) {
    if (port.publishMode === 'ingress') elements.idle_ports.set(published, '');
    return;
  }
  const hashed = port.policy === 'source-hash' && port.publishMode === 'ingress';
  const buckets = hashed ? hashedBuckets(shares) : weightedBuckets(shares);
  elements.ports.set(published, `goto ${hashed ? 'port_hash' : 'port'}_${tableSize(buckets.length)}`);
  elements.port_counters.set(published, counter);
  const targets = new Map(shares.map((share) => [share.address, targetOf(port, share)]));
  for (const [index, address] of buckets.entries()) {
    elements.port_backends.set(`${published} . ${index}`, `${address} . ${targets.get(address)}`);
  }
}

/** Returns the public ports of a service, without those whose target also has a private port. */
function publicTargets({ ports, privatePorts = [] }: BalancerItem): readonly PortConfig[] {
  return ports.filter(
    ({ protocol, targetPort }) =>
      !privatePorts.some((port) => port.protocol === protocol && port.targetPort === targetPort),
  );
}

/**
 * Tasks in the ingress network are hidden from each other, except for what a port offers to everybody. A private port
 * in host mode is also restricted while its task starts or drains.
 */
function addIngressTasks(
  { family, nodeId, elements, access }: FamilyView,
  { balancers, backends, networks }: NetworkState,
  ingress: string,
): void {
  const services = new Map(balancers.map((balancer) => [balancer.id, balancer]));
  for (const backend of backends) {
    const balancer = services.get(backend.serviceId);
    if (balancer === undefined) continue;
    const shares = sharesOn(family, [backend], ingress);
    for (const { address } of shares) {
      for (const port of publicTargets(balancer))
        elements.public_targets.set(
          `${address} . ${PROTOCOL_NUMBERS[port.protocol]} . ${targetOf(port, backend)}`,
          '',
        );
    }
    if (backend.nodeId !== nodeId) continue;
    for (const port of balancer.privatePorts ?? [])
      if (!access.has(keyOfPort(port))) access.set(keyOfPort(port), port.access);
    for (const { address } of shares) {
      const attached = networks.filter(({ id }) => backend.attachments.some((each) => each.networkId === id));
      if (isCutOff(balancer, attached)) elements.cut_off_tasks.set(address, '');
    }
  }
}

function addRestrictions({ family, elements, access }: FamilyView, { anchorSubnet }: MeshFacts): void {
  for (const [published, restriction] of access) {
    if (restriction === undefined) continue;
    const lists = [
      [withoutAnchor(restriction.addresses, anchorSubnet), elements.bound_ports, elements.port_addresses],
      [restriction.clients, elements.screened_ports, elements.port_clients],
    ] as const;
    for (const [list, restricted, allowed] of lists) {
      const ranges = rangesIn(list, family === 'ip' ? 4 : 6);
      if (ranges !== null) restricted.set(published, '');
      for (const range of ranges ?? []) allowed.set(`${published} . ${range}`, '');
    }
  }
}

/** Adds the published ports of this node's containers, and lets each container reach itself through them. */
function addLocalPorts({ family, elements }: FamilyView, ports: readonly LocalPort[]): void {
  for (const port of ports) {
    const address = canonicalAddress(family, family === 'ip' ? port.address : port.address6);
    if (address === null) continue;
    const published = `${PROTOCOL_NUMBERS[port.protocol]} . ${port.hostPort}`;
    const target = `${address} . ${port.containerPort}`;
    const at = canonicalAddress(family, port.hostAddress);
    if (port.hostAddress === '' || at === '0.0.0.0' || at === '::')
      elements.local_ports.set(published, target);
    else if (at !== null) elements.local_ports_at.set(`${at} . ${published}`, target);
    else continue;
    elements.hairpin.set(`${address} . ${address}`, '');
  }
}

/** The subnets of one network in one family, in canonical form. */
interface NetworkSubnets {
  readonly network: NetworkItem;
  readonly subnets: readonly string[];
}

export function usableSubnets(networkState: NetworkState, family: MeshFamily): readonly NetworkSubnets[] {
  return usableNetworks(networkState).networks.map((network) => {
    const subnets6 = network.subnet6 === undefined ? [] : [network.subnet6];
    return { network, subnets: family === 'ip' ? subnetsOf(network) : subnets6 };
  });
}
