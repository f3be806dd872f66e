import { readFile } from 'node:fs/promises';
import type { NetworkState } from '../../lib/domain/assignment.ts';
import type { Task } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import type { ContainerNetwork, Executor } from '../containers/executor/executor.ts';
import type { LinkMembership } from './container-links.ts';
import { type ContainerResolvers, createContainerResolvers } from './container-resolvers.ts';
import type { LocalPort } from './core/address.ts';
import { DNS_PORT, GATEWAY_ADDRESS, OVERLAY_LINK } from './core/names.ts';
import type { NodeFacts } from './core/node-plan.ts';
import { chooseNameServerPort, createNodeDns, type NodeDns, removeNameServer } from './dns/node-dns.ts';
import { hasEarlierNames } from './dns/table-file.ts';
import { createEncryption, type Encryption } from './encryption/encryption.ts';
import { followKernelChanges } from './kernel-changes.ts';
import { type LocalPart, mergeNetworkState } from './local/core/merge-network-state.ts';
import { movesQueries } from './mesh/mesh-table.ts';
import { createNetwork, type Network } from './network.ts';
import { createPortRelays } from './port-relay.ts';
import { avoiding } from './reach/core/avoidance.ts';
import { type PeerWatch, watchPeers } from './reach/peer-watch.ts';

export interface NetworkLink {
  /** The container's address on the default bridge; empty if it has none. */
  readonly address: string;
  readonly network: ContainerNetwork;
}

export interface LocalNetwork {
  /** Returns the network interface for a container that is only on the default bridge. */
  link(containerId: string): Promise<NetworkLink>;
  memberLink(containerId: string, membership: LinkMembership): Promise<NetworkLink>;
  change(
    containerId: string,
    before: LinkMembership,
    after: LinkMembership,
  ): Promise<{ readonly localAddress: string }>;
  /** Resolves when the name server has the latest changes. */
  namesWritten(): Promise<void>;
  /** Takes over a running container after the start of the daemon. */
  adopt(containerId: string): void;
  release(containerId: string): void;
  publish(ports: readonly LocalPort[]): Promise<void>;
}

/** The address of the node for all its containers: gateway and name server. */
export const RESOLVER_ADDRESS = GATEWAY_ADDRESS;
const HOST_RESOLV_CONF = '/etc/resolv.conf';
const EMPTY_NETWORK_STATE: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };
/** Port 0: the node has no overlay. */
const NO_SWARM: NodeFacts = { nodeId: '', dataPathAddress: '', dataPathPort: 0 };
/** How long a container waits for the kernel's network to be configured. */
const READY_TIMEOUT_MS = 30_000;
const NETWORKS_TIMEOUT_MS = 5_000;
const NETWORKS_POLL_MS = 50;

/**
 * The network of a node, with or without a swarm. The links (network interfaces) of standalone containers are kept when
 * the node joins or leaves a swarm.
 */
export interface NodeNetwork {
  /** Called when the node joins a swarm. Calls to `apply` follow with the network state from the managers. */
  join(facts: NodeFacts): void;
  /** Called when the node is in a swarm but still locked. The swarm's configuration stays in the kernel. */
  expectSwarm(): void;
  apply(networkState: NetworkState): void;
  /** Resolves when the latest network state is in the kernel. */
  applied(): Promise<void>;
  readonly namesWritten: LocalNetwork['namesWritten'];
  /** Throws UNAVAILABLE before the first network state is in the kernel. */
  linkFor(task: Task): ContainerNetwork;
  /** Removes the swarm's configuration from the kernel, or everything if no standalone container has a link. */
  leave(): Promise<void>;
  /** Returns a link for a standalone container. Throws UNAVAILABLE when the kernel refuses. */
  link(containerId: string): Promise<{ readonly address: string; readonly network: ContainerNetwork }>;
  /** Returns a link to the given networks once this node knows them. `address` is from the node-local pool, or ''. */
  memberLink: LocalNetwork['memberLink'];
  /** Updates the link of a running container. */
  change: LocalNetwork['change'];
  /** Registers the source of the node's local networks and containers, which are merged into the network state. */
  addToNetworkState(part: () => Omit<LocalPart, 'nodeId'>): void;
  /** Called when the local networks or containers have changed. */
  refresh(): void;
  /** Takes over a running container of an earlier daemon. */
  adopt(containerId: string): void;
  release(containerId: string): void;
  /** Publishes the ports of standalone containers. Resolves when they are in the kernel. */
  publish(ports: readonly LocalPort[]): Promise<void>;
  /** Returns the component that encrypts the overlay traffic of this node; null outside a swarm. */
  encryption(): Encryption | null;
  networkState(): NetworkState;
  /** Returns the number of connections to each service; empty while the node has no network. */
  serviceConnections: Network['serviceConnections'];
  /** Returns an empty string outside a swarm. */
  nodeId(): string;
  /** Looks up the upstream name servers of each container. */
  readonly resolvers: ContainerResolvers;
  readonly peers: PeerWatch;
  /** Stops applying changes. The configuration stays in the kernel. */
  close(): Promise<void>;
}

export interface NodeNetworkOptions {
  readonly executor: Pick<Executor, 'netlink'>;
  readonly runRoot: string;
  readonly keeperBinaryPath: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface OpenNetwork {
  readonly network: Network;
  readonly dns: NodeDns;
  /** Resolves when the kernel has been configured for the first time. */
  opening: Promise<void> | null;
}

interface NodeNetworkState {
  readonly options: NodeNetworkOptions;
  encryption: Encryption | null;
  readonly resolvers: ContainerResolvers;
  readonly peers: PeerWatch;
  readonly nameServerPort: number;
  current: OpenNetwork | null;
  facts: NodeFacts;
  /** The last network state from the managers; empty outside a swarm. */
  managed: NetworkState;
  /** `managed`, merged with the node's local networks and containers from `localPart`. */
  networkState: NetworkState;
  localPart: (() => Omit<LocalPart, 'nodeId'>) | null;
  /** True when any network state was applied. */
  hasNetworkState: boolean;
  /** True when the managers have sent a network state. */
  isManaged: boolean;
  /** True when the node is in a swarm but still locked, so that a network state will follow. */
  expectsSwarm: boolean;
  readonly links: Set<string>;
  ports: readonly LocalPort[];
}

function open(state: NodeNetworkState): OpenNetwork {
  if (state.current !== null) return state.current;
  const { executor, clock, log } = state.options;
  const network = createNetwork({
    ...state.facts,
    nameServerPort: state.nameServerPort,
    send: executor.netlink,
    changes: followKernelChanges(),
    clock,
    log,
    onComparison: ({ encrypted }) => state.encryption?.useMtu(encrypted),
  });
  network.publish(state.ports);
  const dns = createNodeDns({
    runRoot: state.options.runRoot,
    routesApplied: network.applied,
    upstreams: state.resolvers.upstreams,
    clock,
    log,
  });
  state.current = { network, dns, opening: null };
  return state.current;
}

function applyToKernel({ current, networkState, hasNetworkState, peers }: NodeNetworkState): void {
  if (hasNetworkState)
    current?.network.apply(avoiding(networkState, ({ nodeId }) => peers.isAvoided(nodeId)));
}

function apply(state: NodeNetworkState, networkState: NetworkState): void {
  const { dns } = open(state);
  state.managed = networkState;
  const part = state.localPart?.();
  state.networkState =
    part === undefined
      ? networkState
      : mergeNetworkState(networkState, { nodeId: state.facts.nodeId, ...part });
  state.resolvers.setContainers(part?.containers ?? []);
  state.hasNetworkState = true;
  state.peers.follow(networkState, state.facts.nodeId);
  applyToKernel(state);
  dns.apply(state.networkState, state.facts.nodeId);
  void dns.serve(state.nameServerPort);
}

/**
 * Configures the kernel for the first time. If no network state has arrived yet, applies an empty one. The exception is
 * a swarm's overlay left by a previous daemon: it stays, so that its tasks keep working until a state arrives.
 */
async function prepareFirstState(state: NodeNetworkState, { network, dns }: OpenNetwork): Promise<void> {
  const kernel = await network.readState();
  const isMoved = await movesQueries(state.options.executor.netlink);
  const hasOverlay = kernel.links.some(({ name }) => name === OVERLAY_LINK);
  if (!state.hasNetworkState && hasOverlay && (state.expectsSwarm || state.facts !== NO_SWARM))
    return dns.serve(isMoved ? state.nameServerPort : DNS_PORT);
  if (!state.hasNetworkState) apply(state, EMPTY_NETWORK_STATE);
  await dns.serve(state.nameServerPort);
  return network.applied();
}

/** Answers the tasks that an earlier daemon has left, without waiting for a leader. */
function resumeNameServer(state: NodeNetworkState): void {
  if (!hasEarlierNames(state.options.runRoot)) return;
  waitUntilReady(state, 'the name server').catch((thrown: unknown) =>
    state.options.log('warn', 'The name server waits for a leader.', { error: describeError(thrown) }),
  );
}

function noNetworkState(task: Task): SkepError {
  return new SkepError('UNAVAILABLE', `the network is not ready for task ${task.id}`, {
    help: 'the task starts once the managers have sent the state of the network',
  });
}

function withTimeout(clock: Clock, subject: string, work: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = clock.schedule(READY_TIMEOUT_MS, () =>
      reject(
        new SkepError(
          'UNAVAILABLE',
          `${subject}: the network of this node was not ready within ${READY_TIMEOUT_MS / 1_000} s`,
          { help: 'see the log of skepd; containers with --network host or none do not need it' },
        ),
      ),
    );
    work.then(resolve, reject).finally(cancel);
  });
}

async function waitUntilReady(state: NodeNetworkState, subject: string): Promise<Network> {
  const current = open(state);
  current.opening ??= prepareFirstState(state, current).catch((thrown: unknown) => {
    current.opening = null;
    throw thrown;
  });
  await withTimeout(state.options.clock, subject, current.opening);
  return current.network;
}

/** Creates a link. Records the container first, so that leaving the swarm in the meantime does not remove the link. */
async function reserveLink<Link>(
  state: NodeNetworkState,
  containerId: string,
  createLink: (network: Network) => Promise<Link>,
): Promise<Link> {
  state.links.add(containerId);
  try {
    const network = await waitUntilReady(state, `container ${containerId}`);
    await state.current?.dns.written();
    state.current?.dns.requireCurrent();
    return await createLink(network);
  } catch (thrown) {
    state.links.delete(containerId);
    throw thrown;
  }
}

/**
 * Waits briefly for networks that the leader already knows but this node does not. The caller reports any still
 * missing.
 */
async function waitForNetworks(state: NodeNetworkState, { attachments }: LinkMembership): Promise<void> {
  const { clock } = state.options;
  const deadlineMs = clock.nowMs() + NETWORKS_TIMEOUT_MS;
  const isKnown = () =>
    attachments.every(({ networkId }) => state.networkState.networks.some(({ id }) => id === networkId));
  while (!isKnown() && clock.nowMs() < deadlineMs) {
    await pause(clock, NETWORKS_POLL_MS);
  }
}

async function leave(state: NodeNetworkState): Promise<void> {
  state.facts = NO_SWARM;
  state.peers.follow(EMPTY_NETWORK_STATE, '');
  state.isManaged = false;
  state.expectsSwarm = false;
  const { current, encryption } = state;
  state.encryption = null;
  await encryption?.removeAll();
  if (current === null) return removeNameServer(state.options.runRoot);
  if (state.links.size > 0) {
    current.network.moveTo({ ...NO_SWARM, nameServerPort: state.nameServerPort });
    apply(state, EMPTY_NETWORK_STATE);
    return current.network.applied();
  }
  state.current = null;
  state.managed = EMPTY_NETWORK_STATE;
  state.networkState = EMPTY_NETWORK_STATE;
  state.hasNetworkState = false;
  await current.dns.close();
  await removeNameServer(state.options.runRoot);
  await current.network.removeAll();
}

/** Creates the node's network. The kernel is not changed until a network state arrives or a container needs a link. */
export async function createNodeNetwork(options: NodeNetworkOptions): Promise<NodeNetwork> {
  const hostResolvConf = await readFile(HOST_RESOLV_CONF, 'utf8').catch(() => '');
  const resolvers = createContainerResolvers({
    hostResolvConf,
    path: HOST_RESOLV_CONF,
    ownAddress: RESOLVER_ADDRESS,
    onChange: () => state.current?.dns.refresh(),
    clock: options.clock,
  });
  const relays = createPortRelays(options);
  const state: NodeNetworkState = {
    options,
    encryption: null,
    resolvers,
    nameServerPort: await chooseNameServerPort(),
    peers: watchPeers(options),
    current: null,
    facts: NO_SWARM,
    managed: EMPTY_NETWORK_STATE,
    networkState: EMPTY_NETWORK_STATE,
    localPart: null,
    hasNetworkState: false,
    isManaged: false,
    expectsSwarm: false,
    links: new Set(),
    ports: [],
  };
  state.peers.onAvoided(() => applyToKernel(state));
  return {
    resolvers,
    peers: state.peers,
    join: (facts) => {
      state.facts = facts;
      const { network } = open(state);
      network.moveTo({ ...facts, nameServerPort: state.nameServerPort });
      const { executor, clock, log } = options;
      state.encryption ??= createEncryption({
        facts,
        send: executor.netlink,
        clock,
        log,
        overlayApplied: network.applied,
      });
      state.encryption.moveTo(facts);
      resumeNameServer(state);
    },
    expectSwarm: () => {
      state.expectsSwarm = true;
      resumeNameServer(state);
    },
    apply: (networkState) => {
      state.isManaged = true;
      apply(state, networkState);
      state.encryption?.apply(networkState);
    },
    applied: async () =>
      void (await Promise.all([state.current?.network.applied(), state.current?.dns.written()])),
    linkFor: (task) => {
      if (!state.isManaged) throw noNetworkState(task);
      open(state).dns.requireCurrent();
      return open(state).network.linkFor(task);
    },
    leave: () => leave(state),
    link: (containerId) =>
      reserveLink(state, containerId, async (network) =>
        network.memberLink(containerId, { attachments: [], local: true }),
      ),
    memberLink: (containerId, membership) =>
      reserveLink(state, containerId, async (network) => {
        await waitForNetworks(state, membership);
        return network.memberLink(containerId, membership);
      }),
    change: async (containerId, before, after) => {
      const network = await waitUntilReady(state, `container ${containerId}`);
      await waitForNetworks(state, after);
      await state.current?.dns.written();
      return network.attachmentsChanged(containerId, before, after);
    },
    addToNetworkState: (part) => {
      state.localPart = part;
    },
    refresh: () => {
      if (state.hasNetworkState) apply(state, state.managed);
    },
    namesWritten: async () => state.current?.dns.written(),
    adopt: (containerId) => {
      state.links.add(containerId);
    },
    release: (containerId) => {
      state.links.delete(containerId);
      state.current?.network.release(containerId);
    },
    publish: async (ports) => {
      // Even without ports, adopted containers need the name server and a configured network.
      if (ports.length === 0 && state.ports.length === 0 && state.links.size === 0) return;
      state.ports = ports;
      const [network] = await Promise.all([waitUntilReady(state, 'published ports'), relays.set(ports)]);
      network.publish(state.ports);
      await withTimeout(options.clock, 'published ports', network.applied());
    },
    encryption: () => state.encryption,
    networkState: () => state.networkState,
    serviceConnections: async (serviceIds) =>
      (await state.current?.network.serviceConnections(serviceIds)) ?? new Map(),
    nodeId: () => state.facts.nodeId,
    close: async () => {
      state.peers.close();
      resolvers.close();
      await relays.set([]);
      await state.encryption?.close();
      await state.current?.dns.close();
      await state.current?.network.close();
    },
  };
}
