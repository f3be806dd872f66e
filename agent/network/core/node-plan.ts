import { HOST_GATEWAY } from '../../../lib/defaults.ts';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../../lib/domain/objects.ts';
import { parseAddress, requireAddress } from '../../../lib/network/ip-address.ts';
import { INNER_SUBNET, innerAddress, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import { encryptedNetworkIds } from '../encryption/core/encryption-view.ts';
import { loopbackRoute6, NODE_GATEWAY6 } from '../link/core/task-link.ts';
import {
  canonicalAddress6,
  defaultBlock,
  type Family,
  familyOf,
  hostBlock,
  overlayMac,
  routerAddress6,
  routerLinkLocal,
} from './address.ts';
import {
  type KernelAddress,
  type KernelLink,
  type KernelRoute,
  type KernelRule,
  type KernelState,
  type KernelVxlan,
  PLAIN_ROUTE,
} from './kernel-state.ts';
import {
  GATEWAY_ADDRESS,
  LOOPBACK_INDEX,
  MAIN_TABLE,
  OVERLAY_ID,
  OVERLAY_LINK,
  OVERLAY_LINK_INDEX,
  OVERLAY_MTU,
  PROHIBIT_METRIC,
  ROUTE_METRIC6,
  ROUTE_PROTOCOL,
  RULE_PRIORITY_END,
  RULE_PRIORITY_INBOUND,
  RULE_PRIORITY_PEER,
  RULE_PRIORITY_SKIP,
  taskLinkName,
} from './names.ts';
import { encryptionStage, overlayDestination } from './underlay.ts';
import { subnetsOf, usableNetworks } from './usable-networks.ts';

/** The kernel chooses the source address by the route. With an address that no device has, it would send nothing. */
export const ANY_SOURCE = '0.0.0.0';

export interface NodeFacts {
  readonly nodeId: string;
  /** The address to which peers send this node's overlay traffic. */
  readonly dataPathAddress: string;
  readonly dataPathPort: number;
  /** The TCP ports on which this node accepts other nodes; absent = none. */
  readonly tcpPorts?: readonly number[];
  /** The one of `tcpPorts` for images and volumes; absent or 0 = none. */
  readonly transferPort?: number;
  /** The port to which other nodes pass the requests for the dashboard's domain; absent or 0 = none. */
  readonly dashboardPort?: number;
  /** The private subnet in which the node gets packets from the internet; absent = none. */
  readonly anchorSubnet?: string | undefined;
  /** The port on which the name server listens; absent = 53. */
  readonly nameServerPort?: number;
}

export interface TaskAddress {
  readonly linkName: string;
  readonly address: string;
  /** The MAC address of the task's device; absent = generated. */
  readonly mac?: string | undefined;
}

/** The network objects that the kernel of one node should have for a network state. */
export interface NodePlan extends Omit<KernelState, 'links'> {
  /** Null while the node has no router address, and is not part of the overlay yet. */
  readonly overlay: KernelLink | null;
  /** The IPv4 and IPv6 addresses of this node's tasks. Each gets a route when its link exists. */
  readonly taskAddresses: readonly TaskAddress[];
}

/** The plan outside a swarm: no objects. */
export const EMPTY_PLAN: NodePlan = {
  overlay: null,
  addresses: [],
  routes: [],
  neighbours: [],
  forwarding: [],
  rules: [],
  taskAddresses: [],
};

export function routerAddress(networkState: NetworkState, nodeId: string): string | null {
  const self = networkState.peers.find((peer) => peer.id === nodeId);
  return self === undefined || parseAddress(self.routerAddress) === undefined ? null : self.routerAddress;
}

/** Returns the packet mark of a peer. It is also the number of the routing table that sends replies to that peer. */
export function peerMark(peerRouterAddress: string): number {
  return requireAddress(peerRouterAddress);
}

export function usesIpv6(networkState: NetworkState): boolean {
  return networkState.networks.some(({ subnet6 }) => subnet6 !== undefined);
}

/** Returns the other nodes of the overlay. */
export function usablePeers({ peers }: NetworkState, { nodeId }: NodeFacts): NetworkState['peers'] {
  return peers.filter(
    (peer) =>
      peer.id !== nodeId &&
      parseAddress(peer.routerAddress) !== undefined &&
      parseAddress(peer.dataPathAddress) !== undefined,
  );
}

/** Returns only the policy rules of the plan, for a quick check: other programs remove rules most often. */
export function planRules(
  networkState: NetworkState,
  facts: NodeFacts,
  ipv6: boolean,
): readonly KernelRule[] {
  if (routerAddress(networkState, facts.nodeId) === null) return [];
  const families: readonly Family[] = ipv6 && usesIpv6(networkState) ? [4, 6] : [4];
  return families.flatMap((family) => peerRules(usablePeers(networkState, facts), family));
}

/** `ipv6` is false when the kernel does not support IPv6, and `hasDataPathAddress` when no device has that address. */
export function planNode(
  networkState: NetworkState,
  facts: NodeFacts,
  mtu: number = OVERLAY_MTU,
  ipv6 = true,
  hasDataPathAddress = true,
): NodePlan {
  const withIpv6 = ipv6 && usesIpv6(networkState);
  const { networks } = usableNetworks(networkState);
  const gateways = [
    ...[GATEWAY_ADDRESS, HOST_GATEWAY].map((address) => ({
      linkIndex: LOOPBACK_INDEX,
      address,
      prefixLength: 32,
    })),
    ...(withIpv6 ? [NODE_GATEWAY6] : []),
  ];
  const taskAddresses = networkState.backends
    .filter((backend) => backend.nodeId === facts.nodeId)
    .flatMap(({ id, attachments, macAddress: mac }) => {
      const linkName = taskLinkName(id);
      return attachments.flatMap(addressesOf(withIpv6)).map((address) => ({
        ...(mac === undefined ? {} : { mac }),
        linkName,
        address,
      }));
    });
  const prohibitRoutes = networks
    .flatMap((network) => [
      ...subnetsOf(network),
      ...(withIpv6 && network.subnet6 !== undefined ? [network.subnet6] : []),
    ])
    .map(prohibitRoute);
  const ownRouter = routerAddress(networkState, facts.nodeId);
  if (ownRouter === null)
    return { ...EMPTY_PLAN, addresses: gateways, routes: prohibitRoutes, taskAddresses };

  const peers = usablePeers(networkState, facts);
  const families: readonly Family[] = withIpv6 ? [4, 6] : [4];
  const stage = encryptionStage(networkState, facts.nodeId);
  const plainSource = hasDataPathAddress ? facts.dataPathAddress : ANY_SOURCE;
  const source = sendsEncrypted(stage) ? innerAddress(ownRouter) : plainSource;
  // A Linux host that translates the address of its guest corrupts the outer checksum.
  const tunnel = { local: source, port: facts.dataPathPort, hasChecksums: hasDataPathAddress };
  return {
    overlay: overlayLink(ownRouter, tunnel, mtu),
    addresses: [...gateways, ...families.map((family) => overlayAddress(ownRouter, family))],
    routes: [
      ...prohibitRoutes,
      ...(stage === 'off' ? [] : [prohibitRoute(INNER_SUBNET)]),
      ...(withIpv6 ? [loopbackRoute6(OVERLAY_LINK_INDEX)] : []),
      ...families.flatMap((family) => peers.flatMap((peer) => peerRoutes(peer, family))),
      ...backendRoutes(networkState, facts.nodeId, peers, withIpv6),
    ],
    neighbours: families.flatMap((family) =>
      peers.map(({ routerAddress: router }) => ({
        linkIndex: OVERLAY_LINK_INDEX,
        address: nextHop(router, family),
        mac: overlayMac(router),
        permanent: true,
      })),
    ),
    forwarding: peers.map((peer) => ({
      linkIndex: OVERLAY_LINK_INDEX,
      mac: overlayMac(peer.routerAddress),
      remote: overlayDestination(peer, stage),
    })),
    rules: families.flatMap((family) => peerRules(peers, family)),
    taskAddresses,
  };
}

/** Returns the valid addresses of an attachment, IPv6 in canonical form. */
function addressesOf(withIpv6: boolean): (attachment: TaskAttachment) => readonly string[] {
  return ({ address, address6 }) => {
    const found = withIpv6 ? canonicalAddress6(address6) : null;
    return [...(parseAddress(address) === undefined ? [] : [address]), ...(found === null ? [] : [found])];
  };
}

function nextHop(router: string, family: Family): string {
  return family === 4 ? router : routerLinkLocal(router);
}

function overlayAddress(router: string, family: Family): KernelAddress {
  return family === 4
    ? { linkIndex: OVERLAY_LINK_INDEX, address: router, prefixLength: 32 }
    : { linkIndex: OVERLAY_LINK_INDEX, address: routerAddress6(router), prefixLength: 128 };
}

function overlayLink(
  ownRouter: string,
  tunnel: Omit<KernelVxlan, 'id' | 'learning'>,
  mtu: number,
): KernelLink {
  return {
    index: OVERLAY_LINK_INDEX,
    name: OVERLAY_LINK,
    mac: overlayMac(ownRouter),
    mtu,
    up: true,
    vxlan: { id: OVERLAY_ID, ...tunnel, learning: false },
  };
}

/**
 * Packets to an overlay address without a task must not leave through the node's default route. The route type is
 * `prohibit`, because TCP gives up immediately only for this type (RFC 1122, 4.2.3.9).
 */
function prohibitRoute(subnet: string): KernelRoute {
  return { ...PLAIN_ROUTE, destination: subnet, metric: PROHIBIT_METRIC, type: 'prohibit' };
}

function overlayRoute(table: number, destination: string, router: string): KernelRoute {
  const family = familyOf(destination);
  return {
    ...PLAIN_ROUTE,
    table,
    destination,
    metric: family === 4 ? 0 : ROUTE_METRIC6,
    gateway: nextHop(router, family),
    linkIndex: OVERLAY_LINK_INDEX,
    // The kernel knows that a link-local next hop is on the link.
    onlink: family === 4,
  };
}

/** Routes to a peer's router, and the table for replies on connections that came in through that peer. */
function peerRoutes(
  { routerAddress: router }: { readonly routerAddress: string },
  family: Family,
): readonly KernelRoute[] {
  const replies = overlayRoute(peerMark(router), defaultBlock(family), router);
  if (family === 6) return [overlayRoute(MAIN_TABLE, hostBlock(routerAddress6(router)), router), replies];
  const direct = overlayRoute(MAIN_TABLE, hostBlock(router), router);
  return [{ ...direct, gateway: null, onlink: false, scopeLink: true }, replies];
}

/** Returns the routes to tasks on other nodes. Local networks are skipped: their addresses are always on this node. */
function backendRoutes(
  networkState: NetworkState,
  nodeId: string,
  peers: NetworkState['peers'],
  withIpv6: boolean,
): readonly KernelRoute[] {
  const routers = new Map(peers.map((peer) => [peer.id, peer.routerAddress]));
  const local = new Set(
    networkState.networks.filter((network) => network.local === true).map(({ id }) => id),
  );
  const encrypted = encryptedNetworkIds(networkState.networks);
  const routes = new Map<string, KernelRoute>();
  for (const backend of networkState.backends) {
    const router = routers.get(backend.nodeId);
    if (backend.nodeId === nodeId || router === undefined) continue;
    // encryption-plan.ts adds the routes of encrypted networks.
    const attachments = backend.attachments.filter(
      ({ networkId }) => !local.has(networkId) && !encrypted.has(networkId),
    );
    for (const address of attachments.flatMap(addressesOf(withIpv6))) {
      routes.set(address, overlayRoute(MAIN_TABLE, hostBlock(address), router));
    }
  }
  return [...routes.values()];
}

function peerRules(peers: NetworkState['peers'], family: Family): readonly KernelRule[] {
  if (peers.length === 0) return [];
  const rule = { family, protocol: ROUTE_PROTOCOL };
  const skip = { kind: 'goto', priority: RULE_PRIORITY_END } as const;
  return [
    { ...rule, priority: RULE_PRIORITY_END, mark: null, action: { kind: 'nop' } },
    { ...rule, priority: RULE_PRIORITY_SKIP, mark: 0, action: skip },
    // The reverse path filter looks up a task's address as for a packet from the overlay. With `src_valid_mark`, which
    // VPNs set, it uses the mark of the reply, and would find the peer instead of the task's link.
    { ...rule, priority: RULE_PRIORITY_INBOUND, mark: null, inputLink: OVERLAY_LINK, action: skip },
    ...peers.map((peer): KernelRule => {
      const mark = peerMark(peer.routerAddress);
      return { ...rule, priority: RULE_PRIORITY_PEER, mark, action: { kind: 'table', table: mark } };
    }),
  ];
}
