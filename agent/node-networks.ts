import { join } from 'node:path';
import type { NetworkItem } from '../lib/domain/assignment.ts';
import type { Network } from '../lib/domain/objects.ts';
import { describeError, failedPrecondition, SkepError } from '../lib/errors.ts';
import { createListeners } from '../lib/listeners.ts';
import type { Seams } from '../lib/seams.ts';
import { findNetwork, findOneNamed } from '../lib/text/same-name.ts';
import { runPeriodically } from '../lib/time/timing.ts';
import { isLocalContainerId } from './containers/core/container-ids.ts';
import type { Engine, SwarmLink } from './engine.ts';
import type { KernelLink } from './network/core/kernel-state.ts';
import { MAIN_TABLE, ROUTE_PROTOCOL } from './network/core/names.ts';
import { sendAll } from './network/kernel-port.ts';
import { BUILT_IN_NAMES } from './network/local/core/built-in.ts';
import { macvlanLink, removeVlan } from './network/local/core/macvlan.ts';
import type { HostRoute } from './network/local/core/network-rules.ts';
import { type LocalNetworks, openLocalNetworks } from './network/local/local-networks.ts';
import type { NetworkBrokerClient } from './network/local/network-broker-client.ts';
import { dumpMessage } from './network/netlink/core/netlink-codec.ts';
import { parseLinks, parseRoutes } from './network/netlink/core/netlink-parser.ts';
import { attachedContainers, networkedContainers, usersOfNetwork } from './standalone/container-networks.ts';
import type { JoinableNetwork } from './standalone/core/joined-networks.ts';
import type { LocalContext, NamedNetworks } from './standalone/local-context.ts';

/** How often the node sends the leader the list of containers that still need their addresses. */
const KEEP_PERIOD_MS = 60_000;
/** How often the node checks for a new session, so that a new leader gets that list quickly. */
const BROKER_POLL_MS = 1_000;

export interface NodeNetworksDependencies extends Seams {
  readonly options: { readonly dataRoot: string };
  readonly engine: Engine;
  readonly membership: SwarmLink;
}

export type NetworkListener = (network: Network, exists: boolean) => void;

/** The networks of this node, and the information that its containers need about all networks. */
export interface NodeNetworks {
  readonly local: LocalNetworks;
  readonly named: NamedNetworks;
  cluster(): readonly NetworkItem[];
  /** Calls the listener for each created or removed network. */
  onChange(listener: NetworkListener): () => void;
  /** Adds the local networks and the containers to the network state. Call it once the containers are loaded. */
  begin(containers: Pick<LocalContext, 'records'>): void;
  close(): void;
}

async function linksOf({ executor }: Engine): Promise<readonly KernelLink[]> {
  const [answer] = await sendAll(executor.netlink, [dumpMessage('links')]);
  return parseLinks(answer?.messages ?? []);
}

/** Returns the host's routes that Skep did not create. The subnet of a new network must not shadow them. */
async function hostRoutesOf({ executor }: Engine): Promise<readonly HostRoute[]> {
  const [links, routes] = await sendAll(executor.netlink, [dumpMessage('links'), dumpMessage('routes')]);
  const names = new Map(parseLinks(links?.messages ?? []).map(({ index, name }) => [index, name]));
  return parseRoutes(routes?.messages ?? [])
    .filter(({ table, type, protocol, destination }) => {
      const isDefault = destination.endsWith('/0');
      return table === MAIN_TABLE && type === 'unicast' && protocol !== ROUTE_PROTOCOL && !isDefault;
    })
    .map(({ destination, linkIndex }) => ({ destination, link: names.get(linkIndex ?? 0) ?? 'a device' }));
}

/** Returns the networks that a container can join: the local networks first, then the swarm networks. */
function joinable(local: readonly Network[], cluster: readonly NetworkItem[]): readonly JoinableNetwork[] {
  const localNetworks = local.map(({ id, spec }): JoinableNetwork => {
    const kind = spec.driver === 'macvlan' ? 'macvlan' : 'local';
    return { id, name: spec.name, kind, internal: spec.internal };
  });
  const swarmNetworks = cluster.map(
    ({ id, name, internal }): JoinableNetwork => ({ id, name, kind: 'cluster', internal }),
  );
  return [...localNetworks, ...swarmNetworks];
}

function findJoinable(candidates: readonly JoinableNetwork[], reference: string): JoinableNetwork {
  const isBuiltIn = BUILT_IN_NAMES.some((name) => name === reference);
  if (isBuiltIn && findOneNamed(candidates, ({ name }) => name, reference) === undefined) {
    throw failedPrecondition(`network ${reference} cannot be combined with other networks`, {
      help: `only a container's first network can be ${reference}: skep run --network ${reference}`,
    });
  }
  return findNetwork(candidates, (network) => network, reference);
}

function brokerOf(membership: SwarmLink): NetworkBrokerClient {
  const active = membership.active();
  if (active !== null) return active.agent.networkBroker;
  throw new SkepError('UNAVAILABLE', 'this node is not connected to a swarm and cannot use its networks');
}

/** Tells the leader regularly which containers keep their addresses. */
function keepAttachments(dependencies: NodeNetworksDependencies, ids: () => readonly string[]): () => void {
  const { membership, clock, log } = dependencies;
  let currentBroker: NetworkBrokerClient | null = null;
  let unsubscribe: () => void = () => undefined;
  let dueMs = 0;
  const check = async (): Promise<void> => {
    const broker = membership.active()?.agent.networkBroker ?? null;
    if (broker !== currentBroker) {
      unsubscribe();
      currentBroker = broker;
      dueMs = 0;
      unsubscribe = broker?.onOpen(() => (dueMs = 0)) ?? (() => undefined);
    }
    if (broker === null || clock.nowMs() < dueMs) return;
    await broker.keep(ids);
    dueMs = clock.nowMs() + KEEP_PERIOD_MS;
  };
  const stop = runPeriodically(clock, BROKER_POLL_MS, () =>
    check().catch((thrown: unknown) =>
      log('debug', 'Cannot send the list of attached containers to the leader.', {
        error: describeError(thrown),
      }),
    ),
  );
  return () => {
    stop();
    unsubscribe();
  };
}

/** Loads the local networks of this node. They become part of the network state when `begin` is called. */
export async function openNodeNetworks(dependencies: NodeNetworksDependencies): Promise<NodeNetworks> {
  const { options, engine, membership, clock, random, log } = dependencies;
  const { network, executor } = engine;
  let containers: Pick<LocalContext, 'records'> = { records: new Map() };
  const listeners = createListeners<Parameters<NetworkListener>>();
  const cluster = () =>
    network
      .networkState()
      .networks.filter(
        (item) => item.local !== true && !BUILT_IN_NAMES.some((builtIn) => builtIn === item.name),
      );
  const local = await openLocalNetworks({
    folder: join(options.dataRoot, 'networks'),
    cluster,
    hostRoutes: () => hostRoutesOf(engine),
    usersOf: (networkId) => usersOfNetwork(containers, networkId),
    changed: (changed, exists) => {
      network.refresh();
      listeners.call(changed, exists);
    },
    removed: async (gone, others) => {
      const messages = removeVlan(gone, others, await linksOf(engine));
      await sendAll(executor.netlink, messages).catch((thrown: unknown) => {
        log('warn', 'A device of a network could not be removed.', { error: describeError(thrown) });
      });
    },
    clock,
    random,
    log,
  });
  const named: NamedNetworks = {
    find: (reference) => findJoinable(joinable(local.list(), cluster()), reference),
    local: local.get,
    attach: async (request) => brokerOf(membership).attach(request),
    detach: async (containerId, networkId) => brokerOf(membership).detach(containerId, networkId),
    macvlanLink: async (joined, address, mac) => macvlanLink(joined, address, await linksOf(engine), mac),
    changed: network.refresh,
  };
  let stopKeeping: () => void = () => undefined;
  return {
    local,
    named,
    cluster,
    onChange: listeners.add,
    begin: (loaded) => {
      containers = loaded;
      network.addToNetworkState(() => ({
        networks: local.list(),
        containers: networkedContainers(loaded),
        isContainerId: isLocalContainerId,
      }));
      network.refresh();
      stopKeeping = keepAttachments(dependencies, () => attachedContainers(loaded));
    },
    close: () => stopKeeping(),
  };
}
