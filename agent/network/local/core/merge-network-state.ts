import type { BackendItem, NetworkItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import type { Network, TaskAttachment } from '../../../../lib/domain/objects.ts';
import { bridgeOptionsOf } from '../../../../lib/network/bridge-options.ts';
import { blocksOverlap, parseBlock } from '../../../../lib/network/ip-address.ts';

export interface NetworkedContainer {
  readonly id: string;
  readonly name: string;
  readonly attachments: readonly TaskAttachment[];
  /** As in {@link BackendItem}. */
  readonly links?: readonly string[];
  readonly macAddress?: string;
  readonly hostname?: string;
  /** The container's own name servers; absent = those of the node. */
  readonly dns?: readonly string[];
}

export interface LocalPart {
  readonly nodeId: string;
  readonly networks: readonly Network[];
  readonly containers: readonly NetworkedContainer[];
  /** Distinguishes local containers from tasks by ID. */
  readonly isContainerId: (id: string) => boolean;
}

function itemOf({ id, spec, subnet, subnet6 }: Network): NetworkItem {
  const { hostAddress: _ofPorts, ...options } = bridgeOptionsOf(spec.options);
  return {
    ...options,
    kind: 'network',
    id,
    name: spec.name,
    subnet,
    ...(subnet6 === undefined ? {} : { subnet6 }),
    internal: spec.internal,
    ingress: false,
    local: true,
  };
}

function overlaps(network: Network, others: readonly NetworkItem[]): boolean {
  const block = parseBlock(network.subnet);
  return others.some(({ subnet, moreSubnets = [] }) =>
    [subnet, ...moreSubnets].some((text) => {
      const other = parseBlock(text);
      return block !== undefined && other !== undefined && blocksOverlap(block, other);
    }),
  );
}

/** Returns the local networks that overlap a swarm network. The swarm network wins, because all nodes use it. */
export function overlappedNetworks(
  networks: readonly Network[],
  networkState: NetworkState,
): readonly Network[] {
  return networks.filter((network) => overlaps(network, networkState.networks));
}

/**
 * Adds the node's networks and containers to the managers' network state. The node's data about its containers wins,
 * because the managers' copy is older. Macvlan networks are left out, because they bypass the node's routes.
 */
export function mergeNetworkState(networkState: NetworkState, part: LocalPart): NetworkState {
  const { nodeId, networks, containers, isContainerId } = part;
  const bridges = networks.filter(({ spec }) => spec.driver === 'bridge');
  const overlapped = new Set(overlappedNetworks(bridges, networkState).map(({ id }) => id));
  const isLocalContainer = (backend: BackendItem) => backend.nodeId === nodeId && isContainerId(backend.id);
  const backends = containers.map(
    ({ id, name, attachments, links, macAddress, hostname }): BackendItem => ({
      ...(links === undefined ? {} : { links }),
      ...(macAddress === undefined ? {} : { macAddress }),
      ...(hostname === undefined ? {} : { hostname }),
      kind: 'backend',
      id,
      serviceId: '',
      nodeId,
      taskName: name,
      attachments: attachments.filter(({ networkId }) => !overlapped.has(networkId)),
      ready: true,
    }),
  );
  return {
    ...networkState,
    networks: [...networkState.networks, ...bridges.filter(({ id }) => !overlapped.has(id)).map(itemOf)],
    backends: [...networkState.backends.filter((backend) => !isLocalContainer(backend)), ...backends],
  };
}
