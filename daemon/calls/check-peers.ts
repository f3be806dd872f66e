import type { Engine } from '../../agent/engine.ts';
import { sendAll } from '../../agent/network/kernel-port.ts';
import { dumpMessage } from '../../agent/network/netlink/core/netlink-codec.ts';
import { parseLinks } from '../../agent/network/netlink/core/netlink-parser.ts';
import { DEFAULT_API_PORT, RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import type { PeerItem } from '../../lib/domain/assignment.ts';
import { SkepError } from '../../lib/errors.ts';
import type { PeerFacts } from '../../lib/host-check/peer-check.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { OVERLAY_LINK } from '../../lib/network/link-names.ts';
import type { Clock } from '../../lib/seams.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import { createSlots } from '../../platform/slots.ts';
import { tryPorts } from '../../platform/try-ports.ts';
import type { PeerChecks } from '../../proto/messages.ts';
import type { Membership } from '../cluster/membership.ts';
import type { ActiveMember } from '../cluster/membership-context.ts';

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
export async function checkPeers(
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
