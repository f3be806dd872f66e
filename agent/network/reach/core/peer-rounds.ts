// Which peers a node asks in each round, and what follows from their answers. Rounds count instead of time, so that a
// pause of the daemon costs one round at most.

import type { BackendItem, BalancerItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import type { Unanswered } from '../../../../lib/domain/objects.ts';
import { parseAddress } from '../../../../lib/network/ip-address.ts';
import { REPORT_ROUNDS } from './avoidance.ts';

/** An idle node asks this many peers in turn, and as many of those that it avoids. */
export const PEERS_PER_ROUND = 8;
/** A node with traffic asks each peer that has tasks within this many rounds. */
const BUSY_ROUNDS = 3;
const SUSPECT_PACKETS = 4;
/** Then 16 packets were lost in a row, which 10 % of loss does not cause. */
const AVOID_ROUNDS = 4;
const RETURN_ROUNDS = 3;

export interface Target {
  readonly id: string;
  readonly address: string;
  /** The address of one of its tasks, which also answers if the node ignores echo requests. */
  readonly taskAddress: string | undefined;
  readonly hasTasks: boolean;
  /** True if its kernel answers, but none of its tasks can. */
  readonly dropsPackets?: boolean;
}

interface Suspect {
  readonly sinceMs: number;
  readonly firstRound: number;
  readonly misses: number;
  /** In a row. */
  readonly answers: number;
}

export interface PeerRounds {
  readonly round: number;
  readonly suspects: ReadonlyMap<string, Suspect>;
}

export const NO_ROUNDS: PeerRounds = { round: 0, suspects: new Map() };

/** Each node starts behind itself, so that not all ask the same peer at once. */
export function targetsOf({ peers, backends, networks }: NetworkState, nodeId: string): readonly Target[] {
  const open = new Set(networks.filter((one) => !one.internal && !one.encrypted).map(({ id }) => id));
  const tasks = new Map<string, string | undefined>();
  for (const task of backends) {
    if (!task.ready || tasks.get(task.nodeId) !== undefined) continue;
    tasks.set(task.nodeId, task.attachments.find(({ networkId }) => open.has(networkId))?.address);
  }
  const routed = peers.filter(({ routerAddress }) => parseAddress(routerAddress) !== undefined);
  const own = routed.findIndex(({ id }) => id === nodeId);
  if (own < 0) return [];
  return [...routed.slice(own + 1), ...routed.slice(0, own)].map(({ id, routerAddress, dropsPackets }) => ({
    id,
    address: routerAddress,
    taskAddress: tasks.get(id),
    hasTasks: tasks.has(id),
    ...(dropsPackets && { dropsPackets }),
  }));
}

function isAvoided(suspect: Suspect | undefined): boolean {
  return suspect !== undefined && suspect.misses >= AVOID_ROUNDS;
}

function inTurn<Item>(items: readonly Item[], round: number, count: number): readonly Item[] {
  const start = (round % Math.ceil(items.length / count)) * count;
  return items.slice(start, start + count);
}

/** Returns the destination of each packet, by node. */
export function planRound(
  { round, suspects }: PeerRounds,
  targets: ReadonlyMap<string, Target>,
  hasTraffic: boolean,
): ReadonlyMap<string, readonly string[]> {
  const all = [...targets.values()];
  const used = hasTraffic ? all.filter(({ hasTasks }) => hasTasks) : [];
  const [settled, undecided]: [Target[], Target[]] = [[], []];
  for (const [id, suspect] of suspects) {
    const target = targets.get(id);
    if (target !== undefined)
      (isAvoided(suspect) && suspect.answers === 0 ? settled : undecided).push(target);
  }
  const chosen = [
    ...inTurn(all, round, PEERS_PER_ROUND),
    ...inTurn(used, round, Math.ceil(used.length / BUSY_ROUNDS)),
    ...inTurn(settled, round, PEERS_PER_ROUND),
    ...undecided,
  ];
  return new Map(
    chosen.map(({ id, address, taskAddress = address }) => [
      id,
      suspects.has(id) ? [...Array<string>(SUSPECT_PACKETS).fill(address), taskAddress] : [address],
    ]),
  );
}

/** `results` says for each asked node whether it has answered. */
export function afterRound(
  { round, suspects: before }: PeerRounds,
  targets: ReadonlyMap<string, Target>,
  results: ReadonlyMap<string, boolean>,
  nowMs: number,
): PeerRounds {
  const suspects = new Map(before);
  for (const [id, hasAnswered] of results) {
    const suspect = before.get(id) ?? { sinceMs: nowMs, firstRound: round, misses: 0, answers: 0 };
    const answers = suspect.answers + 1;
    if (!hasAnswered) suspects.set(id, { ...suspect, misses: suspect.misses + 1, answers: 0 });
    else if (isAvoided(suspect) && answers < RETURN_ROUNDS) suspects.set(id, { ...suspect, answers });
    else suspects.delete(id);
  }
  return { round: round + 1, suspects: new Map([...suspects].filter(([id]) => targets.has(id))) };
}

export function avoidedNodes({ suspects }: PeerRounds): readonly string[] {
  return [...suspects].flatMap(([id, suspect]) => (isAvoided(suspect) ? id : []));
}

export function reportedNodes({ round, suspects }: PeerRounds): readonly Unanswered[] {
  return [...suspects].flatMap(([id, { sinceMs, firstRound }]) =>
    round - firstRound >= REPORT_ROUNDS ? { id, sinceMs } : [],
  );
}

interface Forwarded {
  readonly backends: readonly Pick<BackendItem, 'nodeId'>[];
  readonly balancers: readonly Pick<BalancerItem, 'ports' | 'privatePorts'>[];
}

/** Web requests for tasks on other nodes pass no forward chain, because the node itself sends them. */
export function forwardsPackets({ backends, balancers }: Forwarded, nodeId: string): boolean {
  return (
    backends.some((task) => task.nodeId === nodeId) ||
    balancers.some(({ ports, privatePorts = [] }) =>
      [...ports, ...privatePorts].some(({ publishMode }) => publishMode === 'ingress'),
    )
  );
}
