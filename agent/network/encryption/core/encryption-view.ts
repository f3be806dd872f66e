import type { NetworkItem, NetworkState, PeerItem } from '../../../../lib/domain/assignment.ts';
import { parseAddress, parseBlock, parseBlock6 } from '../../../../lib/network/ip-address.ts';
import { type EncryptionStage, innerAddress } from '../../../../lib/network/node-encryption.ts';
import { tryAddressBytes } from '../../core/address.ts';
import { encryptionStage, outerAddresses } from '../../core/underlay.ts';
import { DEVICE_IDS, type DeviceId, deviceOfPort } from './encryption-names.ts';
import { keyBytes } from './wireguard-codec.ts';

export interface EncryptedPeer {
  readonly nodeId: string;
  /** The addresses at which the node may be reachable, the most likely first. */
  readonly hosts: readonly string[];
  /** Null unless the swarm encrypts all traffic. */
  readonly innerAddress: string | null;
  /** Key and port for each of the two WireGuard devices; null when the node has no key for the device. */
  readonly ends: readonly [PeerDevice | null, PeerDevice | null];
  /** The node's inner address, and those of its tasks on encrypted networks: `10.0.0.3/32`, `fd00::3/128`. */
  readonly addresses: readonly string[];
}

export interface PeerDevice {
  readonly publicKey: string;
  readonly port: number;
}

/** The parts of a network state that encryption on this node needs. */
export interface EncryptionView {
  readonly stage: EncryptionStage;
  /** This node's inner address; null at the stage `off`. */
  readonly innerAddress: string | null;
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

/** The view when nothing is encrypted. The node only keeps its keys ready. */
export const EMPTY_VIEW: EncryptionView = {
  stage: 'off',
  innerAddress: null,
  subnets: [],
  subnets6: [],
  hasTasks: false,
  peers: [],
};

export function encryptedNetworkIds(networks: readonly NetworkItem[]): ReadonlySet<string> {
  return new Set(networks.filter((network) => network.encrypted === true).map(({ id }) => id));
}

/** Returns the view for this node. All lists are sorted, so that views can be compared as JSON. */
export function encryptionView(networkState: NetworkState, facts: LocalFacts): EncryptionView {
  const ids = encryptedNetworkIds(networkState.networks);
  const stage = encryptionStage(networkState, facts.nodeId);
  if (ids.size === 0 && stage === 'off') return EMPTY_VIEW;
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
    .flatMap((peer) => peerOf(peer, facts, stage, [...new Set(addresses.get(peer.id))].sort()));
  const self = networkState.peers.find(({ id }) => id === facts.nodeId);
  return {
    stage,
    innerAddress: self === undefined ? null : innerAddressOf(self, stage),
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

function innerAddressOf({ routerAddress }: PeerItem, stage: EncryptionStage): string | null {
  return stage === 'off' || parseAddress(routerAddress) === undefined ? null : innerAddress(routerAddress);
}

function peerOf(
  peer: PeerItem,
  facts: LocalFacts,
  stage: EncryptionStage,
  ofTasks: readonly string[],
): readonly EncryptedPeer[] {
  if (tryAddressBytes(peer.dataPathAddress) === null) return [];
  const end = (wanted: DeviceId): PeerDevice | null => {
    const key = peer.encryptionKeys?.find(({ port }) => deviceOfPort(facts.dataPathPort, port) === wanted);
    if (key === undefined || keyBytes(key.publicKey) === null) return null;
    return { publicKey: key.publicKey, port: key.port };
  };
  const ends = [end(0), end(1)] as const;
  if (DEVICE_IDS.every((deviceId) => ends[deviceId] === null)) return [];
  const inner = innerAddressOf(peer, stage);
  const hosts = inner === null ? [peer.dataPathAddress] : outerAddresses(peer);
  const addresses = inner === null ? ofTasks : [`${inner}/32`, ...ofTasks];
  return [{ nodeId: peer.id, hosts, innerAddress: inner, ends, addresses }];
}
