import type { NetworkItem, NetworkState } from '../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import type { ContainerNetwork } from '../containers/executor/executor.ts';
import { createConnectionCleanup } from './connections/connection-cleanup.ts';
import {
  changeMembership,
  findLostLinks,
  type LinkMembership,
  membershipAddresses,
  reserveLink,
} from './container-links.ts';
import type { LocalPort } from './core/address.ts';
import type { KernelState } from './core/kernel-state.ts';
import type { NodeFacts } from './core/node-plan.ts';
import { removeEverything } from './core/reconcile.ts';
import { type PathMtu, pathMtu } from './core/underlay.ts';
import { createFirewall, type Iptables, iptablesPrograms } from './firewall/firewall.ts';
import { type KernelSettings, kernelSettings } from './host-settings.ts';
import { assumeChanges, type KernelChanges } from './kernel-changes.ts';
import { kernelHasIpv6, readKernelState, type SendNetlink, sendAll } from './kernel-port.ts';
import { afterReading, chooseLocalAddress, NO_LINKS, withoutLink } from './link/core/links-in-use.ts';
import {
  additionMessages,
  backendsWithNewSubnets,
  type LinkAddress,
  taskObjects,
} from './link/core/task-link.ts';
import { recreateLostLinks } from './link/lost-links.ts';
import { readServiceConnections, removeMesh } from './mesh/mesh-pump.ts';
import { followGuard } from './mesh/mesh-table.ts';
import { nftProgram, type RunNft } from './mesh/nft-command.ts';
import { createNetworkPump } from './network-pump.ts';
import { allLinkAddresses, attachedIn, mtusOf, type RunningNetwork } from './running-network.ts';

/** The overlay and the mesh on one node. */
export interface Network {
  /** The state is applied in the background, and retried until that succeeds. */
  apply(networkState: NetworkState): void;
  /** Resolves when the kernel has the latest network state. */
  applied(): Promise<void>;
  /** Compares everything with the kernel now, and repairs differences. This also happens regularly. */
  compare(): Promise<void>;
  /**
   * Reserves a task's link, and returns the messages that create it. A task without a network gets an address that is
   * only valid on this node. Throws UNAVAILABLE before the first network state is in the kernel, and
   * FAILED_PRECONDITION when a network of the task is not in the network state.
   */
  linkFor(task: {
    readonly id: string;
    readonly attachments: readonly TaskAttachment[];
    /** Whether the task gets an address from the node-local pool. By default, only a task without networks does. */
    readonly local?: boolean;
  }): ContainerNetwork;
  /** Like `linkFor`, for a standalone container. `address` is its address in the node-local pool, or empty. */
  memberLink(
    containerId: string,
    membership: LinkMembership,
  ): { readonly address: string; readonly network: ContainerNetwork };
  /**
   * Changes the networks of a running container. Connections on networks that stay are not interrupted. The latest
   * network state or an earlier one must contain all old and new networks. The caller must also update the network
   * state; when the container leaves a network, it must do so before this call. Calls can be repeated. Throws NOT_FOUND
   * when the container is not running, and FAILED_PRECONDITION when a network is unknown or the container has no link.
   */
  attachmentsChanged(
    containerId: string,
    before: LinkMembership,
    after: LinkMembership,
  ): Promise<{ readonly localAddress: string }>;
  /** Releases the address of a standalone container that has ended. */
  release(containerId: string): void;
  /** Sets the ports of this node that lead to its own containers. `applied` resolves when they are in the kernel. */
  publish(ports: readonly LocalPort[]): void;
  /** Must be called when the node has joined or left a swarm. */
  moveTo(facts: NodeFacts): void;
  /** Reads the kernel's state without changing it, so that links can be assigned before the first network state. */
  readState(): Promise<KernelState>;
  /** Returns the number of connections by service ID. Counts survive task changes and daemon restarts. */
  serviceConnections(serviceIds?: readonly string[]): Promise<ReadonlyMap<string, number>>;
  /** Stops the updates. The kernel's state stays, so tasks can still communicate. */
  close(): Promise<void>;
  /** Removes everything that Skep created in the kernel, including the links of tasks. `ip_forward` stays enabled. */
  removeAll(): Promise<void>;
}

export interface NetworkOptions extends NodeFacts {
  readonly send: SendNetlink;
  readonly log: Log;
  readonly clock: Clock;
  /** The MTU of the overlay and of task links; absent = 50 bytes less than the device with the data path address. */
  readonly mtu?: number;
  /** Runs nft; by default the program `nft` in the network namespace of this process. */
  readonly runNft?: RunNft;
  /** Reads and writes the rules of other programs; by default with iptables. */
  readonly iptables?: Iptables;
  /** The settings of the network namespace; by default those in /proc/sys. */
  readonly settings?: KernelSettings;
  /** Without it, each check reads the kernel. The network closes it. */
  readonly changes?: KernelChanges;
  /** Called at each full comparison with the kernel. */
  readonly onComparison?: (mtus: PathMtu) => void;
}

/** The number of networks that are remembered after they left the network state. */
const MAX_REMEMBERED_NETWORKS = 4_096;

/** Nothing changes in the kernel before the first network state. */
export function createNetwork(options: NetworkOptions): Network {
  const network = startNetwork(options);
  const { send, pump } = network;
  return {
    apply: (networkState) => {
      const before = network.latest;
      network.latest = networkState;
      rememberNetworks(network.seen, networkState.networks);
      pump.apply(networkState);
      routeNewSubnets(network, before, networkState);
    },
    applied: pump.applied,
    compare: async () => {
      pump.compare();
      await pump.applied();
      await network.linkRepair;
    },
    linkFor: ({ id, attachments, local = attachments.length === 0 }) => {
      const { latest, inUse } = network;
      if (latest === null || inUse.state === null) {
        throw new SkepError('UNAVAILABLE', `the network is not ready for task ${id}`, {
          help: 'the task starts once the managers have sent the state of the network',
        });
      }
      const localAddresses = local ? [chooseLocalAddress(inUse, id)] : [];
      return reserveLink(network, id, [
        ...localAddresses,
        ...attachedIn(network, id, attachments, latest.networks),
      ]);
    },
    memberLink: (containerId, membership) => reserveMemberLink(network, containerId, membership),
    attachmentsChanged: async (containerId, before, after) => ({
      localAddress: await changeMembership(network, containerId, before, after),
    }),
    release: (containerId) => {
      network.inUse = withoutLink(network.inUse, containerId);
    },
    publish: (ports) => {
      network.localPorts = ports;
      pump.refresh();
    },
    moveTo: (next) => {
      network.facts = next;
      pump.refresh();
    },
    readState: async () => {
      const state = await readKernelState(send);
      network.inUse = afterReading(network.inUse, state);
      return state;
    },
    serviceConnections: (serviceIds) => readServiceConnections({ send, hasIpv6: kernelHasIpv6 }, serviceIds),
    close: pump.close,
    removeAll: async () => {
      await pump.close();
      await network.firewall.remove();
      await network.guard.set(false);
      await removeMesh({ send, runNft: options.runNft ?? nftProgram(), hasIpv6: kernelHasIpv6 });
      await sendAll(send, removeEverything(await readKernelState(send)));
    },
  };
}

function startNetwork(options: NetworkOptions): RunningNetwork {
  const { send, log, clock, mtu } = options;
  const settings = options.settings ?? kernelSettings;
  const firewall = createFirewall({ send, iptables: options.iptables ?? iptablesPrograms(), log });
  const guard = followGuard(send, log);
  const pump = createNetworkPump({
    facts: () => network.facts,
    localPorts: () => network.localPorts,
    mtu: (state, { dataPathAddress }, stage) => pathMtu(state, dataPathAddress, mtu, stage).link,
    send,
    runNft: options.runNft ?? nftProgram(),
    cleanup: createConnectionCleanup({ send, clock, log, settings }),
    settings,
    hasIpv6: kernelHasIpv6,
    firewall,
    guard,
    changes: options.changes ?? assumeChanges(),
    clock,
    log,
    onState: (state, ipv6) => {
      network.inUse = afterReading(network.inUse, state);
      network.ipv6 = ipv6;
      network.linkRepair = recreateLostLinks(network, findLostLinks(network), mtusOf(network).link);
      options.onComparison?.(mtusOf(network));
    },
  });
  const network: RunningNetwork = {
    send,
    log,
    pump,
    firewall,
    guard,
    mtu,
    facts: options,
    latest: null,
    localPorts: [],
    seen: new Map(),
    inUse: NO_LINKS,
    ipv6: true,
    needingRoutes: new Set(),
    linkRepair: Promise.resolve(),
  };
  return network;
}

function reserveMemberLink(
  network: RunningNetwork,
  containerId: string,
  membership: LinkMembership,
): { readonly address: string; readonly network: ContainerNetwork } {
  if (network.inUse.state === null) {
    throw new SkepError('UNAVAILABLE', `the network is not ready for container ${containerId}`, {
      help: 'try again shortly; skep info shows whether the node is connected to the managers',
    });
  }
  const addresses = membershipAddresses(network, containerId, membership);
  const address = membership.local ? (addresses[0]?.address ?? '') : '';
  return { address, network: reserveLink(network, containerId, addresses, membership.mac) };
}

function rememberNetworks(seen: Map<string, NetworkItem>, networks: readonly NetworkItem[]): void {
  for (const network of networks) {
    seen.delete(network.id);
    seen.set(network.id, network);
  }
  for (const id of [...seen.keys()].slice(0, Math.max(0, seen.size - MAX_REMEMBERED_NETWORKS)))
    seen.delete(id);
}

/** When a network gets another subnet, adds a route to it in each running container of the network. */
function routeNewSubnets(network: RunningNetwork, before: NetworkState | null, after: NetworkState): void {
  const backendIds = backendsWithNewSubnets(before, after, network.facts.nodeId).map(({ id }) => id);
  network.needingRoutes = new Set([...network.needingRoutes, ...backendIds]);
  if (network.needingRoutes.size > 0) void addRoutes(network);
}

async function addRoutes(network: RunningNetwork): Promise<void> {
  await network.pump.applied();
  const { latest, needingRoutes } = network;
  network.needingRoutes = new Set();
  if (latest === null) return;
  for (const { id, attachments } of latest.backends.filter((backend) => needingRoutes.has(backend.id))) {
    const addresses = allLinkAddresses(network, id, attachments, latest.networks);
    await sendRoutes(network, id, addresses);
  }
}

async function sendRoutes(
  network: RunningNetwork,
  containerId: string,
  addresses: readonly LinkAddress[],
): Promise<void> {
  try {
    await sendAll((batch) => network.send(batch, containerId), additionMessages(taskObjects({ addresses })));
  } catch (thrown) {
    // A container that is not running gets all routes when it starts.
    if (hasCode(thrown, 'NOT_FOUND')) return;
    network.needingRoutes = new Set([...network.needingRoutes, containerId]);
    network.log('warn', 'A container has no route to a new subnet yet.', {
      id: containerId,
      error: describeError(thrown),
    });
  }
}
