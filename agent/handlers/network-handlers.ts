import type { NetworkItem, NetworkState } from '../../lib/domain/assignment.ts';
import type { Network } from '../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../lib/errors.ts';
import { shortId } from '../../lib/identifiers.ts';
import { passesLabelTest } from '../../lib/text/labels.ts';
import { findNetwork, isSameName } from '../../lib/text/same-name.ts';
import type { NetworkMember, NodeNetworkMessage } from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { controlMethods, nodeNetworksMethods } from '../../proto/services.ts';
import type { Engine } from '../engine.ts';
import { LOCAL_POOL, taskLinkName, taskMac } from '../network/core/names.ts';
import { builtInNetworks } from '../network/local/core/built-in.ts';
import { overlappedNetworks } from '../network/local/core/merge-network-state.ts';
import type { NodeNetworks } from '../node-networks.ts';
import { connectContainer, disconnectContainer } from '../standalone/connect-container.ts';
import type { StoredContainer } from '../standalone/core/container-record.ts';
import { isOnBridge } from '../standalone/core/joined-networks.ts';
import { findOnNode } from '../standalone/find-container.ts';
import type { LocalContext, LocalRecord } from '../standalone/local-context.ts';

export interface NetworkHandlersOptions {
  readonly engine: Pick<Engine, 'network'>;
  readonly networks: NodeNetworks;
  readonly containers: LocalContext;
}

/** Returns the MAC address of a running container. A stopped container (empty `runBy`) has none. */
function macAddressOf({ id, runBy, spec }: StoredContainer): Pick<NetworkMember, 'macAddress'> {
  return runBy === '' ? {} : { macAddress: spec.macAddress ?? taskMac(taskLinkName(id)) };
}

function builtInMembers({ records }: LocalContext, name: string): readonly NetworkMember[] {
  return [...records.values()].flatMap(({ stored }) => {
    if (stored.runBy === '') return [];
    const isIn = name === 'bridge' ? isOnBridge(stored.spec) : stored.spec.network === name;
    const address = name === 'bridge' ? (stored.bridgeAddress ?? '') : '';
    return isIn ? [{ containerId: stored.id, name: stored.spec.name, address, ...macAddressOf(stored) }] : [];
  });
}

/** Returns the containers in a network of the node, including stopped ones. */
function localMembers({ records }: LocalContext, networkId: string): readonly NetworkMember[] {
  return [...records.values()].flatMap(({ stored }) => {
    const joined = stored.joined?.find((candidate) => candidate.networkId === networkId);
    if (joined === undefined) return [];
    const { address, address6 } = joined;
    const { id, spec } = stored;
    const optionalAddress6 = address6 === undefined ? {} : { address6 };
    return [{ containerId: id, name: spec.name, address, ...optionalAddress6, ...macAddressOf(stored) }];
  });
}

/** Builds a Network from the little that a node knows about a swarm network. Other fields get placeholders. */
function clusterNetwork(item: NetworkItem): Network {
  const { id, name, subnet, subnet6, moreSubnets, internal, ingress, encrypted } = item;
  return {
    kind: 'network',
    id,
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec: {
      name,
      labels: {},
      driver: 'overlay',
      internal,
      attachable: false,
      ingress,
      ...(encrypted === undefined ? {} : { encrypted }),
    },
    subnet,
    ...(subnet6 === undefined ? {} : { subnet6 }),
    ...(moreSubnets === undefined ? {} : { moreSubnets }),
  };
}

/** Returns the containers of this node in a network of the swarm. */
function clusterMembers(
  { backends }: NetworkState,
  networkId: string,
  localNodeId: string,
): readonly NetworkMember[] {
  return backends.flatMap(({ id, taskName, nodeId, attachments }) => {
    if (nodeId !== localNodeId) return [];
    return attachments
      .filter((attachment) => attachment.networkId === networkId)
      .map(({ address, address6 }) => ({
        containerId: id,
        name: taskName,
        address,
        ...(address6 === undefined ? {} : { address6 }),
        macAddress: taskMac(taskLinkName(id)),
      }));
  });
}

/** Returns the networks of this node. A network that overlaps a swarm network is disabled, and gets a `problem`. */
function localNetworks(networks: NodeNetworks, networkState: NetworkState): readonly Network[] {
  const local = networks.local.list();
  const overlapped = new Set(
    overlappedNetworks(local, { ...networkState, networks: networks.cluster() }).map(({ id }) => id),
  );
  return local.map((network) => {
    if (!overlapped.has(network.id)) return network;
    const problem = `a network of the swarm overlaps the subnet ${network.subnet} and has priority`;
    return { ...network, problem };
  });
}

function allNetworks(options: NetworkHandlersOptions): readonly NodeNetworkMessage[] {
  const { engine, networks, containers } = options;
  const networkState = engine.network.networkState();
  return [
    ...builtInNetworks(LOCAL_POOL).map((network) => ({
      network,
      members: builtInMembers(containers, network.spec.name),
    })),
    ...localNetworks(networks, networkState).map((network) => ({
      network,
      members: localMembers(containers, network.id),
    })),
    ...networks.cluster().map((item) => ({
      network: clusterNetwork(item),
      members: clusterMembers(networkState, item.id, engine.network.nodeId()),
    })),
  ];
}

function find(all: readonly NodeNetworkMessage[], reference: string): NodeNetworkMessage {
  return findNetwork(all, ({ network }) => ({ id: network.id, name: network.spec.name }), reference);
}

function requireRemovable(options: NetworkHandlersOptions, reference: string): Network {
  const { network } = find(allNetworks(options), reference);
  const { name } = network.spec;
  const local = options.networks.local.get(network.id);
  if (local !== undefined) return local;
  if (options.networks.cluster().some(({ id }) => id === network.id)) {
    throw failedPrecondition(`network ${name} belongs to the swarm`, {
      help: 'remove it on a manager: skep network rm',
    });
  }
  throw failedPrecondition(`network ${name} is built in and cannot be removed`);
}

/** Returns a standalone container. Throws for tasks, whose networks belong to their service. */
function requireStandalone(containers: LocalContext, reference: string): LocalRecord {
  const found = findOnNode(containers, reference);
  if (found.kind === 'local') return found.record;
  throw failedPrecondition(
    `container ${found.name} belongs to a service: change the networks of the service instead`,
    { help: 'use skep service update --network-add NETWORK SERVICE' },
  );
}

export function networkHandlers(
  options: NetworkHandlersOptions,
): Handlers<typeof nodeNetworksMethods, Cancellable> {
  const { networks, containers } = options;
  return {
    create: async ({ spec }) => ({ network: await networks.local.create(spec), members: [] }),
    list: async () => ({ networks: allNetworks(options) }),
    inspect: async ({ reference }) => find(allNetworks(options), reference),
    remove: async ({ reference }) => {
      await networks.local.remove(requireRemovable(options, reference));
      return {};
    },
    prune: async ({ labels, untilMs }) => {
      const matches = ({ spec, createdAtMs }: Network) =>
        (untilMs === undefined || createdAtMs < untilMs) &&
        labels.every((label) => passesLabelTest(spec.labels, label));
      return { names: await networks.local.prune(matches) };
    },
    connect: async (request) => {
      await connectContainer(containers, requireStandalone(containers, request.container), request);
      return {};
    },
    disconnect: async (request) => {
      await disconnectContainer(containers, requireStandalone(containers, request.container), request);
      return {};
    },
  };
}

/** Wraps `createNetwork` to refuse a swarm network with the name of a local network, which would be ambiguous. */
export function refuseLocalNetworkNames(
  control: Handlers<typeof controlMethods>,
  { local }: Pick<NodeNetworks, 'local'>,
): Handlers<typeof controlMethods> {
  return {
    ...control,
    createNetwork: async (request, call) => {
      const name = request.spec?.name ?? '';
      const taken = [...builtInNetworks(LOCAL_POOL), ...local.list()].find(({ spec }) =>
        isSameName(spec.name, name),
      );
      if (taken === undefined) return control.createNetwork(request, call);
      throw new SkepError(
        'ALREADY_EXISTS',
        `this node already has a local network named ${taken.spec.name} (${shortId(taken.id)})`,
        { help: 'choose another name; skep network ls lists both local and swarm networks' },
      );
    },
  };
}
