import type { LocalContainers } from '../../agent/containers/standalone/local-containers.ts';
import type { NodeEvents } from '../../agent/handlers/node-events.ts';
import { requireUsageKnown, volumeHandlers } from '../../agent/handlers/volume-handlers.ts';
import { imageUsersOf } from '../../agent/images/image-use.ts';
import { sendAll } from '../../agent/network/kernel-port.ts';
import { dumpMessage } from '../../agent/network/netlink/core/netlink-codec.ts';
import { parseLinks } from '../../agent/network/netlink/core/netlink-parser.ts';
import type { Dashboard } from '../../dashboard/server/dashboard.ts';
import { DEFAULT_API_PORT, RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import type { PeerItem } from '../../lib/domain/assignment.ts';
import { SkepError } from '../../lib/errors.ts';
import type { PeerFacts } from '../../lib/host-check/peer-check.ts';
import { OVERLAY_LINK } from '../../lib/network/link-names.ts';
import type { Clock } from '../../lib/seams.ts';
import { localMachine } from '../../platform/machine.ts';
import { localOperatingSystem } from '../../platform/operating-system.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import { createSlots } from '../../platform/slots.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { tryPorts } from '../../platform/try-ports.ts';
import type { NodeInfo, PeerChecks } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { localMethods } from '../../proto/services.ts';
import { splitHostPort } from '../cluster/addresses.ts';
import type { Membership } from '../cluster/membership.ts';
import type { ActiveMember } from '../cluster/membership-context.ts';
import { type Engine, VERSION } from '../engine/engine.ts';
import { addressForClients } from '../entrances/docker-tcp.ts';
import type { DaemonOptions } from '../options/options.ts';

export interface LocalDependencies {
  readonly options: DaemonOptions;
  readonly engine: Engine;
  readonly membership: Membership;
  readonly containers: LocalContainers;
  readonly events: Pick<NodeEvents, 'stream'>;
  readonly dashboard: Pick<Dashboard, 'link'>;
  /** Stops all containers. The daemon exits after it has sent the response. */
  readonly stop: () => Promise<void>;
}

interface UploadMessage<Header> {
  readonly header?: Header;
  readonly data: Uint8Array;
}

async function openUpload<Header>(
  messages: AsyncIterable<UploadMessage<Header>>,
): Promise<{ readonly header: Header; readonly data: AsyncIterable<Uint8Array> }> {
  const iterator = messages[Symbol.asyncIterator]();
  const first = await iterator.next();
  if (first.done === true || first.value.header === undefined) {
    throw new SkepError('INVALID_ARGUMENT', 'an upload must begin with its header');
  }
  const { header, data } = first.value;
  async function* rest(): AsyncGenerator<Uint8Array> {
    if (data.length > 0) yield data;
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
      yield next.value.data;
  }
  return { header, data: rest() };
}

/** Returns the state of this node in its swarm, in the words of `docker info`. */
function swarmStateOf(membership: Membership): NodeInfo['swarmState'] {
  const active = membership.active();
  if (active === null) return membership.isLocked() ? 'locked' : 'inactive';
  if (membership.rejection() !== '') return 'error';
  return active.agent.session.node() === null ? 'pending' : 'active';
}

async function describeNode(dependencies: LocalDependencies): Promise<NodeInfo> {
  const { options, engine, membership, containers } = dependencies;
  const active = membership.active();
  const quorum = await active?.manager?.quorumInfo().catch(() => undefined);
  return {
    nodeId: active?.state.nodeId ?? '',
    clusterId: active?.state.clusterId ?? '',
    swarmState: swarmStateOf(membership),
    role: active?.state.role ?? '',
    error: membership.rejection() || (active?.managerFailure ?? ''),
    version: VERSION,
    hostname: options.hostname,
    advertiseAddress: active?.state.advertiseAddress ?? '',
    managers: active?.state.managers ?? [],
    containersRunning: containers.runningCount() + (active?.agent.worker.runningCount() ?? 0),
    images: engine.images.list().length,
    dataRoot: options.dataRoot,
    runRoot: options.runRoot,
    pid: process.pid,
    machine: localMachine(),
    system: await localOperatingSystem(),
    ...(quorum === undefined ? {} : { quorum }),
    ...(active?.manager && options.dockerTcp !== ''
      ? { dockerAddress: addressForClients(options.dockerTcp, active.state.advertiseAddress) }
      : {}),
  };
}

/** Returns the node's local API, which works with and without a cluster. */
export function localHandlers(dependencies: LocalDependencies): Handlers<typeof localMethods> {
  const { engine, membership, events } = dependencies;
  const { images } = engine;
  return {
    ...volumeHandlers(engine, membership),
    info: () => describeNode(dependencies),
    events: (request, call) => events.stream(request, call),
    checkPeers: () => checkPeers(engine, membership, systemClock),
    openDashboard: ({ readOnly }) => dependencies.dashboard.link(readOnly ? 'viewer' : 'operator'),
    stopNode: async () => {
      await dependencies.stop();
      return {};
    },
    swarmInit: (request) => membership.init(request),
    swarmJoin: (request) => membership.join(request),
    swarmLeave: async ({ force }) => {
      await membership.leave(force);
      return {};
    },
    swarmUnlock: async ({ unlockKey }) => {
      await membership.unlock(unlockKey);
      return {};
    },
    swarmRestore: async (messages) => {
      const { header, data } = await openUpload(messages);
      return membership.restore(header, data);
    },
    importImage: async (messages) => {
      const { header, data } = await openUpload(messages);
      return { images: [await images.importRootfs(data, header)] };
    },
    loadImages: async (messages) => {
      const { data } = await openUpload(messages);
      return { images: await images.load(data) };
    },
    listImages: async () => ({ images: images.list() }),
    inspectImage: async ({ reference }) => images.inspect(reference),
    removeImage: async ({ reference, force }) => {
      await requireUsageKnown(engine, membership, 'image');
      return images.remove(reference, { force, inUse: imageUsersOf(dependencies) });
    },
  };
}

const MAX_CONCURRENT_PEER_CHECKS = 16;
/** The timeout for asking a peer to test this node's ports, which takes the peer a few seconds. */
const ANSWER_TIMEOUT_MS = 10_000;
const PING_TIMEOUT_MS = 10_000;
/** The size of the IPv4 and ICMP headers. */
const ECHO_HEADER_BYTES = 28;

/** Reports whether an ICMP echo request of this size is answered; undefined if `ping` cannot be run. */
async function ping(address: string, bytes: number): Promise<boolean | undefined> {
  const size = String(Math.max(0, bytes - ECHO_HEADER_BYTES));
  // Send three packets, because one may be lost. Forbid fragmentation, which would hide an MTU that is too small.
  const args = ['-n', '-q', '-c', '3', '-i', '0.2', '-W', '3', '-M', 'do', '-s', size, address];
  const end = await runUntilExit('ping', args, { timeoutMs: PING_TIMEOUT_MS }).catch(() => null);
  return end === null ? undefined : end.code === 0;
}

interface PeerCheckContext {
  readonly active: ActiveMember;
  readonly clock: Clock;
  readonly transferPort: number;
  /** The size of the large test packet: the MTU of the overlay. */
  readonly largeBytes: number;
}

/** Returns the manager ports of a peer that this node uses. */
function managerPorts({ state }: ActiveMember, peerId: string): readonly number[] {
  const manager = state.managers.find(({ nodeId }) => nodeId === peerId);
  if (manager === undefined) return [];
  const { port } = splitHostPort(manager.address, DEFAULT_API_PORT);
  return state.role === 'manager' && state.storeAddress === '' ? [port, port + RAFT_PORT_OFFSET] : [port];
}

/** Returns the ports of this node that a peer uses. */
function localPorts({ active, transferPort }: PeerCheckContext, peerIsManager: boolean): readonly number[] {
  const { state } = active;
  const transfer = transferPort === 0 ? [] : [transferPort];
  if (state.role !== 'manager') return transfer;
  const { port } = splitHostPort(state.advertiseAddress, DEFAULT_API_PORT);
  const raft = peerIsManager && state.storeAddress === '' ? [port + RAFT_PORT_OFFSET] : [];
  return [...transfer, port, ...raft];
}

async function checkPeer(context: PeerCheckContext, peer: PeerItem): Promise<PeerFacts> {
  const { active, clock, transferPort, largeBytes } = context;
  const { id: nodeId, hostname, dataPathAddress: address, routerAddress } = peer;
  // A manager knows the transfer port that each node reported. A worker assumes that the peer uses its own port number.
  const reportedPort = active.manager?.replica.store.view().nodes.get(nodeId)?.description?.transferPort;
  const peerTransferPort = reportedPort ?? (transferPort || undefined);
  const peerManagerPorts = managerPorts(active, nodeId);
  const testFromPeer = async () => {
    if (peerTransferPort === undefined) return null;
    const source = { nodeId, hostname, address: `${address}:${peerTransferPort}` };
    const askedAtMs = clock.nowMs();
    const ports = localPorts(context, peerManagerPorts.length > 0);
    const answer = await active.agent.transfer.reach(source, ports, AbortSignal.timeout(ANSWER_TIMEOUT_MS));
    return { ports: answer.ports, clockAheadMs: clockOffsetMs(answer.nowMs, askedAtMs, clock.nowMs()) };
  };
  const portsToTest = [...(peerTransferPort === undefined ? [] : [peerTransferPort]), ...peerManagerPorts];
  const [there, resultOfPeer, smallPacket, largePacket] = await Promise.all([
    tryPorts(address, portsToTest),
    testFromPeer().catch(() => null),
    ping(routerAddress, 0),
    ping(routerAddress, largeBytes),
  ]);
  return {
    hostname,
    address,
    there,
    back: resultOfPeer?.ports ?? [],
    wasAsked: resultOfPeer !== null,
    ...(smallPacket === undefined ? {} : { smallPacket }),
    ...(largePacket === undefined ? {} : { largePacket }),
    largeBytes,
    ...(resultOfPeer === null ? {} : { clockAheadMs: resultOfPeer.clockAheadMs }),
  };
}

/** Returns how far the peer's clock is ahead; 0 if the peer's time lies between the request and the response. */
function clockOffsetMs(peerMs: number, askedAtMs: number, answeredAtMs: number): number {
  if (peerMs < askedAtMs) return peerMs - askedAtMs;
  return Math.max(0, peerMs - answeredAtMs);
}

/** Tests all connections between this node and the others. Throws FAILED_PRECONDITION outside a swarm. */
async function checkPeers(
  { network, executor }: Pick<Engine, 'network' | 'executor'>,
  membership: Pick<Membership, 'active'>,
  clock: Clock,
): Promise<PeerChecks> {
  const active = membership.active();
  if (active === null) throw new SkepError('FAILED_PRECONDITION', 'this node is not part of a swarm');
  const { state, agent } = active;
  const transferPort = agent.transfer.port ?? 0;
  const [links] = await sendAll(executor.netlink, [dumpMessage('links')]);
  const overlay = parseLinks(links?.messages ?? []).find(({ name }) => name === OVERLAY_LINK);
  const largeBytes = overlay?.mtu ?? 0;
  const context = { active, clock, transferPort, largeBytes };
  const slots = createSlots(MAX_CONCURRENT_PEER_CHECKS);
  const others = network.networkState().peers.filter(({ id }) => id !== state.nodeId);
  return {
    peers: await Promise.all(others.map((peer) => slots.run(() => checkPeer(context, peer)))),
    apiPort: splitHostPort(state.advertiseAddress, DEFAULT_API_PORT).port,
    dataPathPort: state.dataPathPort,
    transferPort,
  };
}
