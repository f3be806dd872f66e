import type { BackendItem, NetworkItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../../lib/errors.ts';
import { MIN_MTU6 } from '../../../../lib/network/bridge-options.ts';
import {
  blockContains,
  formatAddress,
  formatBlock6,
  parseBlock,
  parseBlock6,
  requireAddress,
} from '../../../../lib/network/ip-address.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import type { ContainerNetwork } from '../../../containers/executor/executor.ts';
import { canonicalAddress6, defaultBlock, familyOf, hostBlock } from '../../core/address.ts';
import {
  type KernelAddress,
  type KernelNeighbour,
  type KernelRoute,
  PLAIN_ROUTE,
} from '../../core/kernel-state.ts';
import {
  CONTAINER_LINK,
  CONTAINER_LINK_INDEX,
  fingerprint,
  GATEWAY_ADDRESS,
  GATEWAY_ADDRESS6,
  GATEWAY_MAC,
  LINK_GATEWAY6,
  LOCAL_POOL,
  LOCAL_TABLE,
  LOOPBACK_INDEX,
  OVERLAY_MTU,
  ROUTE_METRIC6,
  taskMac,
} from '../../core/names.ts';
import { subnetsOf } from '../../core/usable-networks.ts';
import {
  addAddress,
  createVeth,
  deleteAddress,
  deleteLink,
  deleteNeighbour,
  deleteRoute,
  disableLinkLocal6,
  replaceNeighbour,
  replaceRoute,
  setLinkAddressing,
  setLinkUp,
} from '../../netlink/core/netlink-codec.ts';
import { RESOLVER_TABLE, resolverRoute } from './docker-resolver.ts';

export interface TaskLink {
  readonly name: string;
  readonly index: number;
  /** The task's addresses. The task sends DNS queries from the first one. */
  readonly addresses: readonly LinkAddress[];
  /** The MAC address of the task's end; generated when absent. */
  readonly mac?: string | undefined;
}

export interface LinkAddress {
  readonly address: string;
  /** Null in a network without IPv6, and in the node-local pool. */
  readonly address6: string | null;
  /** IPv4 subnets of the network; none for the node-local pool. */
  readonly subnets: readonly string[];
  readonly subnet6: string | null;
  /** True when the network has no route to the outside. */
  readonly internal: boolean;
  /** True when published ports lead to this address. */
  readonly ingress: boolean;
  /** The MTU between members of the network; null when it is the link's MTU. */
  readonly mtu: number | null;
  /** The user's limit for all packets from this address, also to other networks; absent = none. */
  readonly maxMtu?: number;
}

export interface LinkObjects {
  readonly addresses: readonly KernelAddress[];
  readonly neighbours: readonly KernelNeighbour[];
  readonly routes: readonly KernelRoute[];
}

/**
 * Throws FAILED_PRECONDITION when a network is unknown, which means that the task was started before its network
 * state arrived. `encryptedMtu` is the MTU of encrypted networks. Without `ipv6`, IPv6 addresses are left out.
 */
export function attachedAddresses(
  attachments: readonly TaskAttachment[],
  networks: readonly NetworkItem[],
  {
    encryptedMtu,
    ipv6,
    linkMtu = OVERLAY_MTU,
  }: { readonly encryptedMtu: number; readonly ipv6: boolean; readonly linkMtu?: number },
): readonly LinkAddress[] {
  return attachments.map((attachment) => {
    const network = networks.find((candidate) => candidate.id === attachment.networkId);
    if (network === undefined) {
      throw failedPrecondition(`this node does not know network ${attachment.networkId} yet`, {
        help: 'the task starts once the managers have sent the network',
      });
    }
    const { internal, ingress, encrypted } = network;
    const block6 = ipv6 && network.subnet6 !== undefined ? parseBlock6(network.subnet6) : undefined;
    return {
      address: attachment.address,
      address6: block6 === undefined ? null : canonicalAddress6(attachment.address6),
      subnets: subnetsOf(network),
      subnet6: block6 === undefined ? null : formatBlock6(block6),
      internal,
      ingress,
      mtu: encrypted === true ? encryptedMtu : null,
      ...(network.mtu === undefined ? {} : { maxMtu: Math.min(network.mtu, linkMtu) }),
    };
  });
}

/**
 * Returns an address for a task without a network, from the node-local pool. As on Docker's default bridge, the task
 * can reach the outside, but cannot be reached. The search starts at an offset that depends on the task ID. Throws
 * RESOURCE_EXHAUSTED when the pool is full.
 */
export function localAddress(taskId: string, used: ReadonlySet<string>): LinkAddress {
  const pool = parseBlock(LOCAL_POOL);
  if (pool === undefined) throw new SkepError('INTERNAL', `malformed local pool ${LOCAL_POOL}`);
  const hosts = 2 ** (32 - pool.prefixLength) - 2;
  const start = Number(fingerprint(taskId) % BigInt(hosts));
  for (let step = 0; step < hosts; step++) {
    const address = formatAddress(pool.first + 1 + ((start + step) % hosts));
    if (!used.has(address)) return localLinkAddress(address);
  }
  throw new SkepError('RESOURCE_EXHAUSTED', `all ${hosts} local addresses of this node are in use`, {
    help: 'attach the service to a network, or spread its tasks over more nodes',
  });
}

export function localLinkAddress(address: string): LinkAddress {
  return { address, address6: null, subnets: [], subnet6: null, internal: false, ingress: false, mtu: null };
}

export function isLocalAddress(address: number): boolean {
  const pool = parseBlock(LOCAL_POOL);
  return pool !== undefined && blockContains(pool, address);
}

export function taskRoute(address: string, linkIndex: number): KernelRoute {
  const isIpv4 = familyOf(address) === 4;
  return {
    ...PLAIN_ROUTE,
    destination: hostBlock(address),
    metric: isIpv4 ? 0 : ROUTE_METRIC6,
    linkIndex,
    scopeLink: isIpv4,
    // Every task can reply to this source address, even on an internal network.
    source: isIpv4 ? GATEWAY_ADDRESS : GATEWAY_ADDRESS6,
  };
}

/** Makes the kernel accept replies to packets from ::1. For IPv4, the setting `route_localnet` does this. */
export function loopbackRoute6(linkIndex: number): KernelRoute {
  // Routes to the same destination need different metrics. The kernel's own route to ::1 keeps priority.
  const metric = linkIndex;
  return { ...PLAIN_ROUTE, table: LOCAL_TABLE, destination: '::1/128', metric, type: 'local', linkIndex };
}

/** Returns the task's IPv6 gateway: the node's end of the link. */
export function linkGateway6(linkIndex: number): KernelAddress {
  return { linkIndex, address: LINK_GATEWAY6, prefixLength: 128 };
}

/** The IPv6 address at which tasks reach their node, and the source of the node's packets to them. */
export const NODE_GATEWAY6: KernelAddress = {
  linkIndex: LOOPBACK_INDEX,
  address: GATEWAY_ADDRESS6,
  prefixLength: 128,
};

/** Lowers the node's MTU to that of the link's networks. The link stays able to carry IPv6; routes go below that. */
export function mtuOfLink({ addresses }: TaskLink, nodeMtu: number): number {
  return Math.min(nodeMtu, ...addresses.map(({ maxMtu = nodeMtu }) => Math.max(maxMtu, MIN_MTU6)));
}

export function macOfLink({ name, mac }: Pick<TaskLink, 'name' | 'mac'>): string {
  return mac ?? taskMac(name);
}

/** Returns the objects on the node's side: a permanent neighbour and a route for each address. */
export function hostObjects(link: TaskLink): LinkObjects {
  const all = link.addresses.flatMap(({ address, address6 }) =>
    address6 === null ? [address] : [address, address6],
  );
  const mac = macOfLink(link);
  const hasIpv6 = link.addresses.some(({ address6 }) => address6 !== null);
  return {
    addresses: hasIpv6 ? [NODE_GATEWAY6, linkGateway6(link.index)] : [],
    neighbours: all.map((address) => ({ linkIndex: link.index, address, mac, permanent: true })),
    routes: [
      ...all.map((address) => taskRoute(address, link.index)),
      ...(hasIpv6 ? [loopbackRoute6(link.index)] : []),
    ],
  };
}

/**
 * Returns the objects on the task's side: its addresses, a route for each subnet with a matching source, and a default
 * route. The source of the default route is the address that published ports lead to, so that UDP servers, which rarely
 * choose a source, reply from the address at which they were reached.
 */
export function taskObjects(link: Pick<TaskLink, 'addresses'>): LinkObjects {
  const { addresses } = link;
  const outward =
    addresses.find(({ ingress, internal }) => ingress && !internal) ??
    addresses.find(({ internal }) => !internal);
  const outward6 =
    outward !== undefined && outward.address6 !== null
      ? outward
      : addresses.find(({ internal, address6 }) => !internal && address6 !== null);
  const first6 = addresses.find(({ address6 }) => address6 !== null)?.address6 ?? null;
  const linkIndex = CONTAINER_LINK_INDEX;
  const gateways = [
    ...(addresses.length > 0 ? [GATEWAY_ADDRESS] : []),
    ...(first6 === null ? [] : [LINK_GATEWAY6]),
  ];
  return {
    addresses: addresses.flatMap(deviceAddresses),
    neighbours: gateways.map((address) => ({ linkIndex, address, mac: GATEWAY_MAC, permanent: true })),
    routes: [
      ...addresses.slice(0, 1).map(({ address }) => ({
        ...containerRoute(hostBlock(GATEWAY_ADDRESS), address),
        gateway: null,
        scopeLink: true,
      })),
      ...addresses.slice(0, 1).map(({ address }) => resolverRoute(address)),
      ...(first6 === null ? [] : [containerRoute(hostBlock(GATEWAY_ADDRESS6), first6)]),
      ...addresses.flatMap(subnetRoutes),
      ...(outward === undefined ? [] : [containerRoute(defaultBlock(4), outward.address, outward.maxMtu)]),
      ...(outward6?.address6 == null
        ? []
        : [containerRoute(defaultBlock(6), outward6.address6, outward6.maxMtu)]),
    ],
  };
}

/**
 * Programs derive their neighbours from the prefix of an address, as PostgreSQL does for `samenet`. A task has none in
 * the ingress network and the node-local pool. The prefix has no effect on routes.
 */
function deviceAddresses({
  address,
  address6,
  subnets,
  subnet6,
  ingress,
}: LinkAddress): readonly KernelAddress[] {
  const linkIndex = CONTAINER_LINK_INDEX;
  const blocks = ingress ? [] : subnets.flatMap((subnet) => parseBlock(subnet) ?? []);
  const block = blocks.find((each) => blockContains(each, requireAddress(address)));
  const block6 = ingress || subnet6 === null ? undefined : parseBlock6(subnet6);
  return [
    { linkIndex, address, prefixLength: block?.prefixLength ?? 32, isOffLink: true },
    ...(address6 === null
      ? []
      : [{ linkIndex, address: address6, prefixLength: block6?.prefixLength ?? 128 }]),
  ];
}

/** Up to 0.4.0, containers got their addresses without a prefix, and the kernel only deletes an exact match. */
function deleteBothForms(address: KernelAddress): readonly NetlinkMessage[] {
  const lengths = new Set([address.prefixLength, familyOf(address.address) === 4 ? 32 : 128]);
  return [...lengths].map((prefixLength) => deleteAddress({ ...address, prefixLength }));
}

function subnetRoutes({
  address,
  address6,
  subnets,
  subnet6,
  ...limits
}: LinkAddress): readonly KernelRoute[] {
  const mtu = limits.mtu ?? limits.maxMtu;
  return [
    ...subnets.map((subnet) => containerRoute(subnet, address, mtu)),
    ...(address6 === null || subnet6 === null ? [] : [containerRoute(subnet6, address6, mtu)]),
  ];
}

/** Addresses come first, because the kernel refuses a route whose source address does not exist. */
export function additionMessages({ addresses, neighbours, routes }: LinkObjects): readonly NetlinkMessage[] {
  return [
    ...addresses.map((address) =>
      addAddress(address, address.linkIndex === LOOPBACK_INDEX ? 'host' : 'universe'),
    ),
    ...neighbours.map(replaceNeighbour),
    ...routes.map(replaceRoute),
  ];
}

/**
 * Returns the messages that create a task's link: a veth pair with fixed MAC addresses and permanent neighbours, so
 * that no neighbour discovery is needed; the addresses of each network; and a route to each on the node. An old
 * device with that name is removed first.
 */
export function linkMessages(link: TaskLink, mtu: number = OVERLAY_MTU): ContainerNetwork {
  const pair = {
    name: link.name,
    index: link.index,
    mac: GATEWAY_MAC,
    peerName: CONTAINER_LINK,
    peerIndex: CONTAINER_LINK_INDEX,
    peerMac: macOfLink(link),
    mtu: mtuOfLink(link, mtu),
  };
  const hostMessages = [deleteLink(link.name), createVeth(pair), ...hostSetup(link)];
  const containerMessages = [setLinkUp(LOOPBACK_INDEX, 'lo'), ...containerSetup(link)];
  return { kind: 'link', hostMessages, containerMessages };
}

export function hostSetup(link: TaskLink): readonly NetlinkMessage[] {
  return [
    disableLinkLocal6(link.index, link.name),
    setLinkAddressing(link.index, link.name),
    setLinkUp(link.index, link.name),
    ...additionMessages(hostObjects(link)),
  ];
}

export function containerSetup(link: TaskLink): readonly NetlinkMessage[] {
  return [
    disableLinkLocal6(CONTAINER_LINK_INDEX, CONTAINER_LINK),
    setLinkUp(CONTAINER_LINK_INDEX, CONTAINER_LINK),
    ...additionMessages(taskObjects(link)),
    RESOLVER_TABLE,
  ];
}

function containerRoute(destination: string, source: string, mtu: number | null = null): KernelRoute {
  const isIpv4 = familyOf(destination) === 4;
  return {
    ...PLAIN_ROUTE,
    destination,
    metric: isIpv4 ? 0 : ROUTE_METRIC6,
    gateway: isIpv4 ? GATEWAY_ADDRESS : LINK_GATEWAY6,
    linkIndex: CONTAINER_LINK_INDEX,
    source,
    mtu,
  };
}

/** One step of a change: messages for one end of a link. */
export interface LinkStep {
  readonly side: 'host' | 'container';
  readonly messages: readonly NetlinkMessage[];
}

/** Returns the steps that change the addresses of a link. Additions come first; unchanged addresses stay in place. */
export function linkSteps(before: TaskLink, after: TaskLink): readonly LinkStep[] {
  const host = { before: hostObjects(before), after: hostObjects(after) };
  const container = { before: taskObjects(before), after: taskObjects(after) };
  const additions = additionMessages(container.after);
  const removals = removalMessages(container.before, container.after);
  const steps: readonly LinkStep[] = [
    { side: 'host', messages: additionMessages(host.after) },
    { side: 'container', messages: additions },
    // With an address, the kernel removes the later ones of the same subnet.
    { side: 'container', messages: removals.length === 0 ? [] : [...removals, ...additions] },
    { side: 'host', messages: removalMessages(host.before, host.after) },
  ];
  return steps.filter(({ messages }) => messages.length > 0);
}

/** Routes are removed before the addresses that they use. The gateway address stays, because other tasks share it. */
function removalMessages(before: LinkObjects, after: LinkObjects): readonly NetlinkMessage[] {
  const routes = new Set(after.routes.map(({ destination }) => destination));
  const neighbours = new Set(after.neighbours.map(({ address }) => address));
  const addresses = new Set([...after.addresses.map(({ address }) => address), NODE_GATEWAY6.address]);
  return [
    ...before.routes.filter(({ destination }) => !routes.has(destination)).map(deleteRoute),
    ...before.neighbours.filter(({ address }) => !neighbours.has(address)).map(deleteNeighbour),
    ...before.addresses.filter(({ address }) => !addresses.has(address)).flatMap(deleteBothForms),
  ];
}

/**
 * Returns the backends of this node whose networks got new subnets, because their links need routes to them. If
 * `before` is null, returns the backends on all networks with several subnets.
 */
export function backendsWithNewSubnets(
  before: NetworkState | null,
  after: NetworkState,
  nodeId: string,
): readonly BackendItem[] {
  const known = new Map(before?.networks.map((network) => [network.id, subnetText(network)]));
  const extended = new Set(
    after.networks
      .filter((network) => {
        const earlier = before === null ? subnetText({ ...network, moreSubnets: [] }) : known.get(network.id);
        return earlier !== undefined && earlier !== subnetText(network);
      })
      .map(({ id }) => id),
  );
  if (extended.size === 0) return [];
  return after.backends.filter(
    (backend) =>
      backend.nodeId === nodeId && backend.attachments.some(({ networkId }) => extended.has(networkId)),
  );
}

function subnetText(network: NetworkItem): string {
  return [...subnetsOf(network), network.subnet6 ?? ''].join(' ');
}
