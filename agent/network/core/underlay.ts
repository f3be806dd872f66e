import type { NetworkState, PeerItem } from '../../../lib/domain/assignment.ts';
import { parseAddress } from '../../../lib/network/ip-address.ts';
import {
  type EncryptionStage,
  encryptionStageOf,
  innerAddress,
  sendsEncrypted,
} from '../../../lib/network/node-encryption.ts';
import { defaultBlock } from './address.ts';
import type { KernelLink, KernelState } from './kernel-state.ts';
import { MAIN_TABLE, OVERLAY_MTU } from './names.ts';

/** Returns the stage of encryption that the managers ask of this node. */
export function encryptionStage({ peers }: NetworkState, nodeId: string): EncryptionStage {
  return encryptionStageOf(peers.find(({ id }) => id === nodeId)?.encryptionStage);
}

/** Returns the source addresses with which a peer may send packets of the overlay. */
export function acceptedSenders(peer: PeerItem, stage: EncryptionStage): readonly string[] {
  return [
    ...(stage === 'required' ? [] : [peer.dataPathAddress]),
    ...(stage === 'off' ? [] : [innerAddress(peer.routerAddress)]),
  ];
}

/** Returns the address to which this node sends the packets of the overlay for a peer. */
export function overlayDestination(peer: PeerItem, stage: EncryptionStage): string {
  return sendsEncrypted(stage) ? innerAddress(peer.routerAddress) : peer.dataPathAddress;
}

/** Returns the addresses with which a peer's packets may arrive, the announced one first. */
export function outerAddresses({ dataPathAddress, seenAddress }: PeerItem): readonly string[] {
  const isOther = seenAddress !== undefined && seenAddress !== dataPathAddress;
  return isOther && parseAddress(seenAddress) !== undefined
    ? [dataPathAddress, seenAddress]
    : [dataPathAddress];
}

/** Returns the device that has the address. Behind one-to-one NAT, none has the data path address. */
export function linkWithAddress(state: KernelState, wanted: string): KernelLink | undefined {
  const linkIndex = state.addresses.find(({ address }) => address === wanted)?.linkIndex;
  return state.links.find(({ index }) => index === linkIndex);
}

/** The largest packets, in bytes, that nodes send to each other without fragmentation. */
export interface PathMtu {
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

const ETHERNET_MTU = OVERLAY_MTU + OVERLAY_BYTES;

function underlayMtu(state: KernelState | null, dataPathAddress: string): number {
  if (state === null || dataPathAddress === '') return ETHERNET_MTU;
  const own = linkWithAddress(state, dataPathAddress);
  if (own !== undefined) return Math.min(own.mtu, MAX_UNDERLAY_MTU);
  // Packets leave through a router that translates their address, and the internet has no jumbo frames.
  const ways = state.routes
    .filter(({ table, destination }) => table === MAIN_TABLE && destination === defaultBlock(4))
    .flatMap(({ mtu, linkIndex }) => mtu ?? state.links.find(({ index }) => index === linkIndex)?.mtu ?? []);
  return Math.min(ETHERNET_MTU, ...ways);
}

/**
 * Returns the MTU of the device through which the node reaches the others, minus the overhead of the overlay and of
 * the encryption below it. `linkMtu` is the overlay's MTU without encryption from the user's settings, and has priority.
 */
export function pathMtu(
  state: KernelState | null,
  dataPathAddress: string,
  linkMtu?: number,
  stage: EncryptionStage = 'off',
): PathMtu {
  const underlay = linkMtu === undefined ? underlayMtu(state, dataPathAddress) : linkMtu + OVERLAY_BYTES;
  const without = (bytes: number) => Math.max(underlay - bytes, MIN_MTU);
  const link =
    stage === 'off' ? (linkMtu ?? without(OVERLAY_BYTES)) : without(OVERLAY_BYTES + ENCRYPTION_BYTES);
  return { link, encrypted: without(ENCRYPTION_BYTES) };
}
