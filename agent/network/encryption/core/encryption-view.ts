import type { NetworkItem, NetworkState, PeerItem } from '../../../../lib/domain/assignment.ts';
import { parseBlock, parseBlock6 } from '../../../../lib/network/ip-address.ts';
import { tryAddressBytes } from '../../core/address.ts';
import { DEVICE_IDS, type DeviceId, deviceOfPort } from './encryption-names.ts';
import { keyBytes, socketAddress } from './wireguard-codec.ts';

export interface EncryptedPeer {
  readonly nodeId: string;
  /** Key and address for each of the two WireGuard devices; null when the node has no key for the device. */
  readonly ends: readonly [PeerDevice | null, PeerDevice | null];
  /** Addresses of the node's tasks on encrypted networks: `10.0.0.3/32`, `fd00::3/128`. */
  readonly addresses: readonly string[];
}

export interface PeerDevice {
  readonly publicKey: string;
  readonly endpoint: string;
}

/** The parts of a network state that encryption on this node needs. */
export interface EncryptionView {
  readonly subnets: readonly string[];
  readonly subnets6: readonly string[];
  /** True when this node has tasks on an encrypted network. */
  readonly hasTasks: boolean;
  /** Peers without a key are left out, so their tasks are unreachable. */
  readonly peers: readonly EncryptedPeer[];
}

interface LocalFacts {
  readonly nodeId: string;
  readonly dataPathPort: number;
}

/** The view when there are no encrypted networks. The node only keeps its keys ready. */
export const EMPTY_VIEW: EncryptionView = { subnets: [], subnets6: [], hasTasks: false, peers: [] };

export function encryptedNetworkIds(networks: readonly NetworkItem[]): ReadonlySet<string> {
  return new Set(networks.filter((network) => network.encrypted === true).map(({ id }) => id));
}

/** Returns the view for this node. All lists are sorted, so that views can be compared as JSON. */
export function encryptionView(networkState: NetworkState, facts: LocalFacts): EncryptionView {
  const ids = encryptedNetworkIds(networkState.networks);
  if (ids.size === 0) return EMPTY_VIEW;
  const networks = networkState.networks.filter(({ id }) => ids.has(id));
  const addresses = new Map<string, string[]>();
  for (const { nodeId, attachments } of networkState.backends) {
    for (const { networkId, address, address6 } of attachments) {
      if (!ids.has(networkId)) continue;
      const known = addresses.get(nodeId) ?? [];
      addresses.set(nodeId, known);
      for (const text of [address, address6 ?? '']) {
        const bytes = tryAddressBytes(text);
        if (bytes !== null) known.push(`${text}/${bytes.length * 8}`);
      }
    }
  }
  const peers = networkState.peers
    .filter(({ id }) => id !== facts.nodeId)
    .flatMap((peer) => peerOf(peer, facts, [...new Set(addresses.get(peer.id))].sort()));
  return {
    subnets: networks
      .flatMap(({ subnet, moreSubnets = [] }) => [subnet, ...moreSubnets])
      .filter((subnet) => parseBlock(subnet) !== undefined)
      .sort(),
    subnets6: networks
      .flatMap(({ subnet6 = '' }) => (parseBlock6(subnet6) === undefined ? [] : [subnet6]))
      .sort(),
    hasTasks: addresses.has(facts.nodeId),
    peers: peers.sort((left, right) => (left.nodeId < right.nodeId ? -1 : 1)),
  };
}

function peerOf(peer: PeerItem, facts: LocalFacts, addresses: readonly string[]): readonly EncryptedPeer[] {
  if (tryAddressBytes(peer.dataPathAddress) === null) return [];
  const end = (wanted: DeviceId): PeerDevice | null => {
    const key = peer.encryptionKeys?.find(({ port }) => deviceOfPort(facts.dataPathPort, port) === wanted);
    if (key === undefined || keyBytes(key.publicKey) === null) return null;
    return { publicKey: key.publicKey, endpoint: socketAddress(peer.dataPathAddress, key.port) };
  };
  const ends = [end(0), end(1)] as const;
  return DEVICE_IDS.some((deviceId) => ends[deviceId] !== null) ? [{ nodeId: peer.id, ends, addresses }] : [];
}
