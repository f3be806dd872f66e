// What users and nodes are told about an address.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Node, SwarmAddress } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import type { AddressPlan, AddressRow } from '../../../proto/messages.ts';
import {
  type AddressView,
  addressesOf,
  type Candidate,
  candidatesOf,
  exclusionOf,
  listReasons,
  RANKS,
  reportOf,
} from './candidates.ts';

function stateOf(
  address: SwarmAddress,
  candidates: readonly Candidate[],
): Pick<AddressRow, 'state' | 'reason'> {
  const { spec, nodeIds, failure, movingSinceMs } = address;
  const able = candidates.filter(({ rank }) => rank > RANKS.unable);
  const chosen = candidates.filter(({ node }) => nodeIds.includes(node.id));
  const isMoving = movingSinceMs !== undefined;
  if (address.takenBy !== undefined)
    return {
      state: 'failed',
      reason: `${address.takenBy}, outside this swarm, has taken it; skep address add --force takes it back`,
    };
  if (able.length === 0) {
    const isAwaited = ({ node }: Candidate) =>
      node.status.state === 'ready' && (exclusionOf(address, node) ?? reportOf(node, address)) === undefined;
    return {
      state: candidates.some(isAwaited) ? 'moving' : 'failed',
      reason: `no node can have it: ${listReasons(candidates)}`,
    };
  }
  if (failure !== undefined)
    return { state: isMoving ? 'failed' : 'at-risk', reason: `${spec.provider}: ${failure.reason}` };
  if (isMoving)
    return {
      state: 'moving',
      reason: `waiting for ${spec.provider || shortList(chosen.map(({ node }) => nodeName(node))) || 'a node'}`,
    };
  if (chosen.some(({ rank }) => rank <= RANKS.missesPeers))
    return { state: 'at-risk', reason: `no node is better than ${listReasons(chosen)}` };
  if (able.filter(({ rank }) => rank > RANKS.impaired).length > 1) return { state: 'ready', reason: '' };
  const others = candidates.filter((candidate) => !chosen.includes(candidate));
  return {
    state: 'at-risk',
    reason:
      others.length === 0
        ? 'the swarm has no other node'
        : `no other node can serve it: ${listReasons(others)}`,
  };
}

export function addressRow(view: AddressView, address: SwarmAddress, nowMs: number): AddressRow {
  const candidates = candidatesOf(view, address, nowMs);
  const reached = address.reachedNodeIds.flatMap((id) => view.nodes.get(id) ?? []);
  const standbys = candidates.filter(({ node, rank }) => rank > RANKS.impaired && !reached.includes(node));
  return {
    address: address.spec.name,
    // Options may say more about an account than a viewer should know.
    spec: { ...address.spec, options: {} },
    ...stateOf(address, candidates),
    nodeIds: reached.map(({ id }) => id),
    nodeNames: reached.map(nodeName).sort(),
    chosenNodeIds: address.nodeIds,
    standbyNames: standbys.map(({ node }) => nodeName(node)).sort(),
  };
}

function dutyOf(address: SwarmAddress, node: Node): AddressPlan['duty'] {
  const { spec, nodeIds, reachedNodeIds, movingSinceMs } = address;
  if (spec.way === 'dns') return 'none';
  if (spec.way === 'lan') {
    if (nodeIds.includes(node.id)) return 'announce';
    return movingSinceMs === undefined ? 'none' : 'keep';
  }
  // A node that has the address also answers its own containers at it.
  const canServe = exclusionOf(address, node) === undefined && !node.description?.addressReports?.webFault;
  return canServe || [...nodeIds, ...reachedNodeIds].includes(node.id) ? 'accept' : 'none';
}

export function addressPlans(view: AddressView, node: Node): readonly AddressPlan[] {
  return addressesOf(view).map((address) => {
    const duty = dutyOf(address, node);
    return {
      spec: { ...address.spec, options: {} },
      duty,
      generation: duty === 'announce' ? address.generation : 0,
      isChosen: address.nodeIds.includes(node.id),
      isReached: address.reachedNodeIds.includes(node.id),
    };
  });
}
