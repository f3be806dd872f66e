import type { NetworkItem, NetworkState } from '../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../lib/domain/objects.ts';
import type { Log } from '../../lib/seams.ts';
import type { LocalPort } from './core/address.ts';
import type { KernelState } from './core/kernel-state.ts';
import { OVERLAY_MTU } from './core/names.ts';
import type { NodeFacts } from './core/node-plan.ts';
import type { Firewall } from './firewall/firewall.ts';
import type { SendNetlink } from './kernel-port.ts';
import { assignedLocalAddress, type LinksInUse } from './link/core/links-in-use.ts';
import { attachedAddresses, type LinkAddress } from './link/core/task-link.ts';
import type { NetworkPump } from './network-pump.ts';

export interface RunningNetwork {
  readonly send: SendNetlink;
  readonly log: Log;
  readonly pump: NetworkPump;
  readonly firewall: Firewall;
  /** The MTU for links from the user's settings; undefined = chosen automatically. */
  readonly mtu: number | undefined;

  facts: NodeFacts;
  latest: NetworkState | null;
  localPorts: readonly LocalPort[];
  /** Networks by ID, including some that are no longer in the network state: links may still have their addresses. */
  readonly seen: Map<string, NetworkItem>;

  inUse: LinksInUse;
  ipv6: boolean;
  /** Backends whose links need routes to new subnets of their networks. */
  needingRoutes: ReadonlySet<string>;
  /** Resolves when deleted links have been recreated. */
  linkRepair: Promise<void>;
}

/** Returns the MTUs for the kernel's state when it was last read. */
export function mtusOf({ inUse, facts, mtu }: RunningNetwork): PathMtu {
  return pathMtu(inUse.state, facts.dataPathAddress, mtu);
}

/** Returns the link addresses for these attachments. Throws FAILED_PRECONDITION for an unknown network. */
export function attachedIn(
  network: RunningNetwork,
  attachments: readonly TaskAttachment[],
  networks: readonly NetworkItem[],
): readonly LinkAddress[] {
  const { ipv6 } = network;
  return attachedAddresses(attachments, networks, { encryptedMtu: mtusOf(network).encrypted, ipv6 });
}

export function allLinkAddresses(
  network: RunningNetwork,
  containerId: string,
  attachments: readonly TaskAttachment[],
  networks: readonly NetworkItem[],
): readonly LinkAddress[] {
  const local = assignedLocalAddress(network.inUse, containerId);
  const attached = attachedIn(network, attachments, networks);
  return local === null ? attached : [local, ...attached];
}

/** The largest packets, in bytes, that nodes send to each other without fragmentation. */
interface PathMtu {
  /** For the overlay's device and the links of all tasks. */
  readonly link: number;
  /** For packets on encrypted networks. */
  readonly encrypted: number;
}

/** The overhead of VXLAN over IPv4 (RFC 7348): inner Ethernet 14, VXLAN 8, UDP 8, IPv4 20. */
const OVERLAY_BYTES = 50;
/** The largest overhead of WireGuard: IPv6 40, UDP 8, header and tag 32. */
const ENCRYPTION_BYTES = 80;
/** The smallest MTU for IPv6 (RFC 8200, 5). On a smaller underlay, the outer packets are fragmented instead. */
const MIN_MTU = 1_280;
/** The MTU of jumbo frames. A larger MTU of the underlying device, as on loopback, is reduced to this. */
const MAX_UNDERLAY_MTU = 9_216;

/**
 * Returns the MTU of the device with the node's data path address, minus the overhead of the overlay. `linkMtu` is the
 * user's setting and has priority. If no device has the address, the MTU of Ethernet is assumed.
 */
export function pathMtu(state: KernelState | null, dataPathAddress: string, linkMtu?: number): PathMtu {
  const linkIndex = state?.addresses.find(({ address }) => address === dataPathAddress)?.linkIndex;
  const found = state?.links.find(({ index }) => index === linkIndex)?.mtu ?? OVERLAY_MTU + OVERLAY_BYTES;
  const underlay = linkMtu === undefined ? Math.min(found, MAX_UNDERLAY_MTU) : linkMtu + OVERLAY_BYTES;
  const without = (bytes: number) => Math.max(underlay - bytes, MIN_MTU);
  return { link: linkMtu ?? without(OVERLAY_BYTES), encrypted: without(ENCRYPTION_BYTES) };
}
