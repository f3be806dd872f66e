// Which nodes can have an address, and which of them should.

import { isNodeCutOff, misses } from '../../../lib/cluster/cut-off.ts';
import { isAbsent, isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { hasRebootMark } from '../../../lib/cluster/reboot-mark.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { AddressReport, Node, SwarmAddress } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { isPublicAddress } from '../../../lib/network/public-address.ts';
import { canonicalIp } from '../../../lib/network/swarm-address.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { StoreView } from '../../store/store.ts';

export const PUBLIC_ADDRESS_LABEL = 'skep.public-address';
/** A move breaks connections, so a node that is only late for a new leader keeps its addresses for this long. */
const LATE_MS = 2_000;

/** An address goes to a node of the highest rank, so a poor node is still better than none. */
export const RANKS = {
  unable: 0,
  impairedAndDrained: 1,
  impaired: 2,
  rebooting: 3,
  drainedAndMissesPeers: 4,
  missesPeers: 5,
  drained: 6,
  fit: 7,
} as const;

export interface Candidate {
  readonly node: Node;
  readonly rank: number;
  /** Why the node is not fit. */
  readonly reason: string;
}

export type AddressView = Pick<StoreView, 'cluster' | 'nodes'>;

export function addressesOf({ cluster }: Pick<StoreView, 'cluster'>): readonly SwarmAddress[] {
  return cluster?.addresses?.items ?? [];
}

export function reportOf(node: Node | undefined, { spec }: SwarmAddress): AddressReport | undefined {
  return node?.description?.addressReports?.items.find(({ name }) => name === spec.name);
}

/** Returns the addresses at which the other nodes know the node. */
export function innerAddressesOf({ description, status }: Node): readonly string[] {
  const advertised = description?.advertiseAddress?.replace(/:\d+$/, '');
  return [advertised, description?.dataPathAddress, status.address].flatMap(
    (text) => canonicalIp(text ?? '') ?? [],
  );
}

export function publicAddressesOf({ spec, description }: Node): readonly string[] {
  const label = ownEntry(spec.labels, PUBLIC_ADDRESS_LABEL);
  if (label !== undefined) return label.split(',').flatMap((text) => canonicalIp(text.trim()) ?? []);
  const known = [description?.publicAddress ?? '', description?.dataPathAddress ?? ''];
  return known.filter(isPublicAddress).slice(0, 1);
}

/** Returns when an absent node loses its addresses; undefined if it is present. */
export function givenUpAtMs(node: Node): number | undefined {
  if (!isAbsent(node)) return undefined;
  return isSilent(node) ? 0 : node.updatedAtMs + LATE_MS;
}

/** Returns what rules a node out, whatever its state is. */
export function exclusionOf(
  { spec, unusable }: Pick<SwarmAddress, 'spec' | 'unusable'>,
  node: Node,
): string | undefined {
  if (!nodeHas(node, 'addresses')) return 'it runs an earlier version of Skep';
  const violated = createPlacementCheck()(spec.constraints, node);
  if (violated !== undefined) return `it does not satisfy ${violated}`;
  if (spec.way === 'dns' && publicAddressesOf(node).length === 0)
    return `it has no public address, and none in the label ${PUBLIC_ADDRESS_LABEL}`;
  return ownEntry(unusable, node.id);
}

/** A chosen node has the benefit of the doubt while a leader or its own daemon starts. */
function obstacleOf(address: SwarmAddress, node: Node, nowMs: number): string | undefined {
  const isChosen = address.nodeIds.includes(node.id);
  const isGone = isChosen
    ? nowMs >= (givenUpAtMs(node) ?? Number.POSITIVE_INFINITY)
    : node.status.state !== 'ready';
  if (isGone) return `it is ${node.status.state}`;
  const report = reportOf(node, address);
  if (report === undefined) return isChosen ? undefined : 'it has not reported yet';
  return report.obstacle || undefined;
}

function impairmentOf({ nodes }: AddressView, { id, description, behindSinceMs }: Node): string | undefined {
  if (behindSinceMs !== undefined) return 'it does not apply changes of the network';
  if (description?.unreached?.firewall !== undefined) return 'its firewall drops the packets of tasks';
  const unreached = new Set(description?.unreached?.nodes.map((peer) => peer.id));
  const peers =
    unreached.size === 0 ? [] : [...nodes.values()].filter((peer) => peer.id !== id && !isAbsent(peer));
  if (peers.length > 1 && peers.every((peer) => unreached.has(peer.id)))
    return 'it reaches no other node through the overlay';
  return description?.addressReports?.webFault || undefined;
}

/** Returns the nodes whose tasks visitors would reach through another node, but not through this one. */
function missedPeers({ nodes }: AddressView, { spec }: SwarmAddress, node: Node): readonly Node[] {
  const isReached = (peer: Node) =>
    [...nodes.values()].some((other) => other.id !== peer.id && !isAbsent(other) && !misses(peer, other));
  // One bad node must not cost a name most of its records.
  const counts = (peer: Node) => spec.way !== 'dns' || !isNodeCutOff(nodes, peer);
  return (node.description?.unreached?.nodes ?? [])
    .flatMap(({ id }) => nodes.get(id) ?? [])
    .filter((peer) => !isAbsent(peer) && misses(peer, node) && counts(peer) && isReached(peer));
}

function judge(view: AddressView, address: SwarmAddress, node: Node, nowMs: number): Candidate {
  const obstacle = exclusionOf(address, node) ?? obstacleOf(address, node, nowMs);
  if (obstacle !== undefined) return { node, rank: RANKS.unable, reason: obstacle };
  const impairment = impairmentOf(view, node);
  const isRebooted = hasRebootMark(node.spec);
  const isDrained = isRebooted || node.spec.availability === 'drain';
  if (impairment !== undefined)
    return { node, rank: isDrained ? RANKS.impairedAndDrained : RANKS.impaired, reason: impairment };
  if (isRebooted) return { node, rank: RANKS.rebooting, reason: 'it is being rebooted' };
  const missed = missedPeers(view, address, node);
  if (missed.length > 0) {
    const reason = `it does not reach ${shortList(missed.map(nodeName))} through the overlay`;
    return { node, rank: isDrained ? RANKS.drainedAndMissesPeers : RANKS.missesPeers, reason };
  }
  return isDrained
    ? { node, rank: RANKS.drained, reason: 'it is drained' }
    : { node, rank: RANKS.fit, reason: '' };
}

/** Returns all nodes, ordered by ID. */
export function candidatesOf(view: AddressView, address: SwarmAddress, nowMs: number): readonly Candidate[] {
  return [...view.nodes.values()]
    .sort((left, right) => (left.id < right.id ? -1 : 1))
    .map((node) => judge(view, address, node, nowMs));
}

export function bestOf(candidates: readonly Candidate[]): readonly Node[] {
  const best = Math.max(...candidates.map(({ rank }) => rank));
  return best === RANKS.unable ? [] : candidates.filter(({ rank }) => rank === best).map(({ node }) => node);
}

/** Prefers the node that has the address, then one with few addresses, then one whose loss needs no election. */
export function preferred(
  view: AddressView,
  address: SwarmAddress,
  nodes: readonly Node[],
): Node | undefined {
  const cost = ({ id, manager }: Node): number => {
    if (address.nodeIds.includes(id)) return -2;
    if (address.reachedNodeIds.includes(id)) return -1;
    const held = addressesOf(view).filter(({ spec, nodeIds }) => spec.way !== 'dns' && nodeIds.includes(id));
    return 2 * held.length + Number(manager?.leader === true);
  };
  return nodes.toSorted((left, right) => cost(left) - cost(right))[0];
}

export function listReasons(candidates: readonly Omit<Candidate, 'rank'>[]): string {
  return shortList(candidates.map(({ node, reason }) => `${nodeName(node)} (${reason})`));
}
