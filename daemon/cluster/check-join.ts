import { networkInterfaces } from 'node:os';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import { failedPrecondition, hasCode, type SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { collectCallBacks } from '../../platform/call-back.ts';
import { tryPorts } from '../../platform/try-ports.ts';
import type { CheckJoinResponse } from '../../proto/messages.ts';
import type { AskLeader } from '../identity/join-cluster.ts';
import { isOnInterface, type NodeAddresses } from './addresses.ts';

export interface JoiningNode extends NodeAddresses {
  /** The `host:port` of the manager that the user named. */
  readonly remoteAddress: string;
  /** 0 = the node does not serve images. */
  readonly transferPort: number;
  /** Throws if the node cannot have its overlay on this port. */
  requireDataPath(port: number): Promise<void>;
}

const NAT_PAGE = 'docs/start/nat.md';

/** Throws unless this node can reach a manager at the address that it has to use after the join. */
async function requireReachableManager(
  { remoteAddress }: JoiningNode,
  { managerAddresses }: CheckJoinResponse,
): Promise<void> {
  if (managerAddresses.length === 0 || managerAddresses.includes(remoteAddress)) return;
  const attempts = managerAddresses.map(async (address) => {
    const { host, port } = splitHostPort(address, DEFAULT_API_PORT);
    const [tested] = await tryPorts(host, [port]);
    if (tested?.reached !== true) throw new Error(`${address} does not answer`);
  });
  await Promise.any(attempts).catch(() => {
    const { host } = splitHostPort(remoteAddress, DEFAULT_API_PORT);
    throw failedPrecondition(
      `this node cannot join: it reaches a manager at ${host}, but not at the addresses that the managers advertise (${managerAddresses.join(', ')})`,
      { help: `restart the daemon of that manager with --advertise-addr ${host} (${NAT_PAGE})` },
    );
  });
}

function unreachableError(
  { role, seenAddress }: CheckJoinResponse,
  { host, ports, flag }: { readonly host: string; readonly ports: readonly number[]; readonly flag: string },
  isReachedAsSeen: boolean,
): SkepError {
  const seen = seenAddress === host ? '' : `; they see it as ${seenAddress}`;
  const firewall = `allow TCP port ${ports.join(' or ')} from the other nodes`;
  const behindRouter =
    role === 'manager'
      ? 'a node behind an ordinary router can only be a worker'
      : 'behind an ordinary router, a worker needs encryption: run skep swarm update --encrypt on a manager, until it succeeds';
  return failedPrecondition(
    `this node cannot join as a ${role}: the managers cannot reach it at ${host}${seen}`,
    {
      help: isReachedAsSeen
        ? `join with ${flag} ${seenAddress}`
        : `if ${seenAddress} is mapped to this node, ${firewall}, and use ${flag} ${seenAddress}; ${behindRouter} (${NAT_PAGE})`,
    },
  );
}

/** Throws if this node is behind NAT, and the leader cannot connect to it although the other nodes have to. */
async function requireReachableNode(
  node: JoiningNode,
  leader: CheckJoinResponse,
  ask: AskLeader,
): Promise<void> {
  const { role, encrypts, seenAddress } = leader;
  const isManager = role === 'manager';
  // WireGuard lets other nodes answer a worker that they cannot reach.
  if (encrypts && !isManager) return;
  const advertised = splitHostPort(node.advertiseAddress, DEFAULT_API_PORT);
  const host = isManager ? advertised.host : node.dataPathAddress;
  const interfaces = networkInterfaces();
  // Without NAT, only a firewall can be in the way, and the daemon opens that of this node after the join.
  if (isOnInterface(seenAddress, interfaces) && isOnInterface(host, interfaces)) return;
  const transferPorts = isManager || node.transferPort === 0 ? [] : [node.transferPort];
  const ports = [...transferPorts, advertised.port];
  const addressesAt = (each: string) => ports.map((port) => `${each}:${port}`);
  const listen = splitHostPort(node.listenAddress, DEFAULT_API_PORT);
  const arrived = await collectCallBacks(
    [listen, ...transferPorts.map((port) => ({ ...listen, port }))],
    () => ask([...new Set([host, seenAddress])].flatMap(addressesAt)),
  );
  const isReached = (each: string) => addressesAt(each).some((address) => arrived?.has(address));
  const flag = host === advertised.host ? '--advertise-addr' : '--data-path-addr';
  if (arrived !== null && !isReached(host))
    throw unreachableError(leader, { host, ports, flag }, isReached(seenAddress));
}

/** Throws FAILED_PRECONDITION if the addresses show that the node could never work in the swarm. Changes nothing. */
export async function checkJoin(node: JoiningNode, ask: AskLeader): Promise<void> {
  const leader = await ask([]).catch((thrown: unknown) => {
    // The manager, or the leader behind it, is of release 0.3.0 or earlier.
    if (hasCode(thrown, 'UNIMPLEMENTED') || hasCode(thrown, 'FAILED_PRECONDITION')) return undefined;
    throw thrown;
  });
  if (leader === undefined) return;
  if (leader.dataPathPort !== undefined) await node.requireDataPath(leader.dataPathPort);
  await requireReachableManager(node, leader);
  await requireReachableNode(node, leader, ask);
}
