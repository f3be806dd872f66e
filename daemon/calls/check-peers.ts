import type { Engine } from '../../agent/engine.ts';
import { overlayDestination } from '../../agent/network/core/underlay.ts';
import { sendAll } from '../../agent/network/kernel-port.ts';
import { dumpMessage } from '../../agent/network/netlink/core/netlink-codec.ts';
import { parseLinks } from '../../agent/network/netlink/core/netlink-parser.ts';
import { DEFAULT_API_PORT, RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import { allPortsOf, type NetworkState, type PeerItem } from '../../lib/domain/assignment.ts';
import { SkepError } from '../../lib/errors.ts';
import type { TestedPort } from '../../lib/host-check/peer-check.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { OVERLAY_LINK } from '../../lib/network/link-names.ts';
import {
  type EncryptionStage,
  encryptionStageOf,
  sendsEncrypted,
} from '../../lib/network/node-encryption.ts';
import type { Clock } from '../../lib/seams.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import { createSlots } from '../../platform/slots.ts';
import { tryPorts } from '../../platform/try-ports.ts';
import type { EncryptedPeerStatus, PeerCheck, PeerChecks, ServedPort } from '../../proto/messages.ts';
import type { Membership } from '../cluster/membership.ts';
import type { ActiveMember } from '../cluster/membership-context.ts';

const MAX_CONCURRENT_PEER_CHECKS = 16;
/** The timeout for asking a peer to test this node's ports, which takes the peer a few seconds. */
const ANSWER_TIMEOUT_MS = 10_000;
/** Several services are tried, because a task may have a firewall of its own. */
const MAX_TRIED_TASKS = 4;
const PING_TIMEOUT_MS = 10_000;
/** The size of the IPv4 and ICMP headers. */
const ECHO_HEADER_BYTES = 28;
/** The MTUs of Ethernet, PPPoE, clouds and VPNs, largest first. */
const USUAL_MTUS = [1500, 1492, 1460, 1450, 1420, 1400, 1350, 1280, 1200];
/** What VXLAN adds to a packet over IPv4, and WireGuard on top of that. */
const OVERLAY_BYTES = 50;
const WIREGUARD_BYTES = 60;

/** Reports whether an ICMP echo request of this size is answered; undefined if `ping` cannot be run. */
async function ping(address: string, bytes: number): Promise<boolean | undefined> {
  const size = String(Math.max(0, bytes - ECHO_HEADER_BYTES));
  // Send three packets, because one may be lost. Like TCP, they only become smaller if the path reports its MTU.
  const args = ['-n', '-q', '-c', '3', '-i', '0.2', '-W', '3', '-M', 'want', '-s', size, address];
  const end = await runUntilExit('ping', args, { timeoutMs: PING_TIMEOUT_MS }).catch(() => null);
  return end === null ? undefined : end.code === 0;
}

interface PeerCheckContext {
  readonly active: ActiveMember;
  readonly transferPort: number;
  /** The size of the large test packet: the MTU of the overlay. */
  readonly largeBytes: number;
  readonly stage: EncryptionStage;
  readonly handshakes: readonly EncryptedPeerStatus[];
  readonly networkState: NetworkState;
}

/** Returns an address for each service on a node. Those in internal and encrypted networks do not answer other nodes. */
function taskAddresses({ networks, backends }: NetworkState, nodeId: string): readonly string[] {
  const open = new Set(
    networks.filter(({ internal, encrypted }) => !internal && !encrypted).map(({ id }) => id),
  );
  const byService = new Map<string, string>();
  for (const task of backends.filter((each) => each.nodeId === nodeId && each.ready)) {
    const attachment = task.attachments.find(({ networkId }) => open.has(networkId));
    if (attachment !== undefined) byService.set(task.serviceId, attachment.address);
  }
  return [...byService.values()];
}

/**
 * Reports whether any task of a peer answers; undefined if it has none. Unlike the peer's own answer, that of a task is
 * forwarded, marked, and routed by the policy rules.
 */
async function pingTasks(networkState: NetworkState, nodeId: string): Promise<boolean | undefined> {
  const addresses = taskAddresses(networkState, nodeId).slice(0, MAX_TRIED_TASKS);
  const answers = await Promise.all(addresses.map((address) => ping(address, 0)));
  return answers.includes(true) ? true : answers[0];
}

async function findPassingMtu({ largeBytes, stage }: PeerCheckContext, peer: PeerItem) {
  const overheadBytes = OVERLAY_BYTES + (sendsEncrypted(stage) ? WIREGUARD_BYTES : 0);
  const smaller = USUAL_MTUS.filter((mtu) => mtu - overheadBytes < largeBytes);
  const answered = await Promise.all(smaller.map((mtu) => ping(peer.routerAddress, mtu - overheadBytes)));
  return smaller.find((_, place) => answered[place]);
}

async function checkPath(context: PeerCheckContext, peer: PeerItem): Promise<PeerCheck> {
  const { id: nodeId, hostname, dataPathAddress: address, routerAddress, seenAddress } = peer;
  const { largeBytes, handshakes } = context;
  const [smallPacket, largePacket, taskPacket] = await Promise.all([
    ping(routerAddress, 0),
    ping(routerAddress, largeBytes),
    pingTasks(context.networkState, nodeId),
  ]);
  const passingMtu = smallPacket && !largePacket ? await findPassingMtu(context, peer) : undefined;
  const handshake = handshakes.find((each) => each.nodeId === nodeId);
  return {
    ...{ nodeId, hostname, address, largeBytes, there: [], back: [], wasAsked: false },
    ...(seenAddress === undefined ? {} : { seenAddress }),
    ...(smallPacket === undefined ? {} : { smallPacket }),
    ...(largePacket === undefined ? {} : { largePacket }),
    ...(taskPacket === undefined ? {} : { taskPacket }),
    ...(passingMtu === undefined ? {} : { passingMtu }),
    ...(handshake === undefined ? {} : { handshake }),
  };
}

/** Tries the ports of a peer that this node uses if that is a manager. They are outside the data path. */
async function tryManagerPorts({ state }: ActiveMember, peerId: string): Promise<readonly TestedPort[]> {
  const manager = state.managers.find(({ nodeId }) => nodeId === peerId);
  if (manager === undefined) return [];
  const { host, port } = splitHostPort(manager.address, DEFAULT_API_PORT);
  const usesRaft = state.role === 'manager' && state.storeAddress === '';
  return tryPorts(host, usesRaft ? [port, port + RAFT_PORT_OFFSET] : [port]);
}

/** Returns the ports of this node that a peer uses at the address from which it is asked. */
function localPorts({ active, transferPort, stage }: PeerCheckContext, peerId: string): readonly number[] {
  const { state } = active;
  const transfer = transferPort === 0 ? [] : [transferPort];
  // The ports of a manager are closed on its inner address.
  if (state.role !== 'manager' || sendsEncrypted(stage)) return transfer;
  const { port } = splitHostPort(state.advertiseAddress, DEFAULT_API_PORT);
  const peerIsManager = state.managers.some(({ nodeId }) => nodeId === peerId);
  const raft = peerIsManager && state.storeAddress === '' ? [port + RAFT_PORT_OFFSET] : [];
  return [...transfer, port, ...raft];
}

async function checkPeer(context: PeerCheckContext, peer: PeerItem, clock: Clock): Promise<PeerCheck> {
  const { active, transferPort, stage } = context;
  const { id: nodeId, hostname } = peer;
  const host = overlayDestination(peer, stage);
  // A manager knows the transfer port that each node reported. A worker assumes that the peer uses its own port number.
  const reportedPort = active.manager?.replica.store.view().nodes.get(nodeId)?.description?.transferPort;
  const peerTransferPort = reportedPort ?? (transferPort || undefined);
  const testFromPeer = async () => {
    if (peerTransferPort === undefined) return null;
    const source = { nodeId, hostname, address: `${host}:${peerTransferPort}` };
    const askedAtMs = clock.nowMs();
    const ports = localPorts(context, nodeId);
    const answer = await active.agent.transfer.reach(source, ports, AbortSignal.timeout(ANSWER_TIMEOUT_MS));
    return { back: answer.ports, clockAheadMs: clockOffsetMs(answer.nowMs, askedAtMs, clock.nowMs()) };
  };
  const [transfer, ofManager, resultOfPeer, path] = await Promise.all([
    tryPorts(host, peerTransferPort === undefined ? [] : [peerTransferPort]),
    tryManagerPorts(active, nodeId),
    testFromPeer().catch(() => null),
    checkPath(context, peer),
  ]);
  return { ...path, there: [...transfer, ...ofManager], wasAsked: resultOfPeer !== null, ...resultOfPeer };
}

/** Returns how far the peer's clock is ahead; 0 if the peer's time lies between the request and the response. */
function clockOffsetMs(peerMs: number, askedAtMs: number, answeredAtMs: number): number {
  if (peerMs < askedAtMs) return peerMs - askedAtMs;
  return Math.max(0, peerMs - answeredAtMs);
}

/** Returns the published ports of services. A port in host mode is only open on the nodes of its tasks. */
function servedPorts({ balancers, backends }: NetworkState, nodeId: string): readonly ServedPort[] {
  const local = new Set(backends.filter((task) => task.nodeId === nodeId).map(({ serviceId }) => serviceId));
  return balancers.flatMap((balancer) =>
    allPortsOf(balancer)
      .filter(
        ({ publishMode, publishedPort }) =>
          publishedPort !== 0 && (publishMode !== 'host' || local.has(balancer.id)),
      )
      .map((port) => ({ service: balancer.name, port })),
  );
}

type CheckedEngine = Pick<Engine, 'network' | 'executor'>;

async function checkEach(
  { network, executor }: CheckedEngine,
  membership: Pick<Membership, 'active'>,
  check: (context: PeerCheckContext, peer: PeerItem) => Promise<PeerCheck>,
): Promise<PeerChecks> {
  const active = membership.active();
  if (active === null) throw new SkepError('FAILED_PRECONDITION', 'this node is not part of a swarm');
  const { nodeId, dataPathAddress, dataPathPort, advertiseAddress } = active.state;
  const transferPort = active.agent.transfer.port ?? 0;
  const [links] = await sendAll(executor.netlink, [dumpMessage('links')]);
  const overlay = parseLinks(links?.messages ?? []).find(({ name }) => name === OVERLAY_LINK);
  const networkState = network.networkState();
  const { peers } = networkState;
  const { hostname = '', seenAddress, encryptionStage } = peers.find(({ id }) => id === nodeId) ?? {};
  const context = {
    active,
    transferPort,
    largeBytes: overlay?.mtu ?? 0,
    stage: encryptionStageOf(encryptionStage),
    handshakes: network.encryption()?.status()?.peers ?? [],
    networkState,
  };
  const slots = createSlots(MAX_CONCURRENT_PEER_CHECKS);
  const others = peers.filter(({ id }) => id !== nodeId);
  return {
    peers: await Promise.all(others.map((peer) => slots.run(() => check(context, peer)))),
    apiPort: splitHostPort(advertiseAddress, DEFAULT_API_PORT).port,
    dataPathPort,
    transferPort,
    origin: {
      ...{ nodeId, hostname, address: dataPathAddress },
      ...(seenAddress === undefined ? {} : { seenAddress }),
      ...(encryptionStage === undefined ? {} : { encryptionStage }),
    },
  };
}

/** Tests the overlay between this node and the others. Throws FAILED_PRECONDITION outside a swarm. */
export function checkPaths(
  engine: CheckedEngine,
  membership: Pick<Membership, 'active'>,
): Promise<PeerChecks> {
  return checkEach(engine, membership, checkPath);
}

/** Tests all connections between this node and the others. Throws FAILED_PRECONDITION outside a swarm. */
export async function checkPeers(
  engine: CheckedEngine,
  membership: Pick<Membership, 'active'>,
  clock: Clock,
): Promise<PeerChecks> {
  const checks = await checkEach(engine, membership, (context, peer) => checkPeer(context, peer, clock));
  return { ...checks, servedPorts: servedPorts(engine.network.networkState(), checks.origin?.nodeId ?? '') };
}
