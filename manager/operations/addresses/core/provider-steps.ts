// What the leader asks a provider, and what follows from the answer.

import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { SwarmAddress } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { arrived, choosing } from '../../../rules/addresses/address-rules.ts';
import {
  type AddressView,
  bestOf,
  candidatesOf,
  innerAddressesOf,
  publicAddressesOf,
} from '../../../rules/addresses/candidates.ts';
import type { ProviderAnswer, ProviderRequest } from '../run-provider.ts';

export function statusRequest(
  { nodes }: Pick<AddressView, 'nodes'>,
  { spec, credential }: Pick<SwarmAddress, 'spec' | 'credential'>,
): ProviderRequest {
  const { provider, name, options } = spec;
  const described = [...nodes.values()].map((node) => {
    const publicAddresses = publicAddressesOf(node).filter((one) => one !== name);
    const addresses = [...new Set([...publicAddresses, ...innerAddressesOf(node)])];
    return { id: node.id, hostname: nodeName(node), addresses, publicAddresses };
  });
  return { provider, operation: 'status', address: name, credential, options, nodes: described, wanted: [] };
}

/** Nothing is assigned to a node that cannot serve: somebody may have saved the address by hand. */
export function nextRequest(view: AddressView, address: SwarmAddress, nowMs: number): ProviderRequest {
  const { nodeIds: wanted, movingSinceMs, takenBy } = address;
  const best = bestOf(candidatesOf(view, address, nowMs)).map(({ id }) => id);
  const isDue =
    movingSinceMs !== undefined &&
    takenBy === undefined &&
    wanted.length > 0 &&
    wanted.every((id) => best.includes(id));
  return { ...statusRequest(view, address), operation: isDue ? 'assign' : 'status', wanted };
}

/** The provider may refuse only one server, so the nodes take turns, unless the address can stay where it is. */
function withNextNode(view: AddressView, address: SwarmAddress, nowMs: number): SwarmAddress {
  const ids = bestOf(candidatesOf(view, address, nowMs)).map(({ id }) => id);
  const [failedId = ''] = address.nodeIds;
  const nextId =
    ids.find((id) => address.reachedNodeIds.includes(id)) ?? ids.find((id) => id > failedId) ?? ids[0];
  if (address.spec.way === 'dns' || nextId === undefined || nextId === failedId) return address;
  return choosing(address, [nextId], nowMs);
}

export interface ProviderCall {
  readonly operation: ProviderRequest['operation'];
  readonly answer: ProviderAnswer;
}

function afterFailure(
  view: AddressView,
  address: SwarmAddress,
  { reason, isOfMove }: { readonly reason: string; readonly isOfMove: boolean },
  nowMs: number,
): SwarmAddress {
  const failed = {
    ...address,
    failure: { sinceMs: nowMs, ...address.failure, reason, ...(isOfMove && { isOfMove }) },
  };
  return isOfMove ? withNextNode(view, failed, nowMs) : failed;
}

export function afterCall(
  view: AddressView,
  before: SwarmAddress,
  { operation, answer }: ProviderCall,
  nowMs: number,
): SwarmAddress {
  const isOfMove = operation === 'assign';
  if (answer.kind === 'failed')
    return afterFailure(
      view,
      before,
      { ...answer, isOfMove: isOfMove && answer.retryAfterMs === undefined },
      nowMs,
    );
  const { failure, takenBy, ...address } = before;
  const { assigned, foreign, unusable } = answer;
  const reached = assigned.toSorted().flatMap((id) => view.nodes.get(id) ?? []);
  const reachedNodeIds = reached.map(({ id }) => id);
  const hasMoved = isOfMove && !isSameData(reachedNodeIds, address.reachedNodeIds);
  const seen = { ...address, reachedNodeIds, unusable, ...(failure?.isOfMove && !hasMoved && { failure }) };
  if (reached.length > 0 && foreign.length === 0 && isSameData(reachedNodeIds, address.nodeIds)) {
    if (bestOf(candidatesOf(view, seen, nowMs)).length === 0) return seen;
    return arrived({ ...seen, published: reached.flatMap(publicAddressesOf) });
  }
  if (isOfMove) {
    const reason = `after the move, it leads to ${shortList([...reached.map(nodeName), ...foreign]) || 'no server'}`;
    return afterFailure(view, seen, { reason, isOfMove }, nowMs);
  }
  const isAway =
    reached.length === 0 && foreign.length > 0 && !foreign.some((one) => address.published?.includes(one));
  const wasMoving = address.movingSinceMs !== undefined && takenBy === undefined;
  // An address that is added with --force starts there, and has reached no node yet.
  if (isAway && (!wasMoving || address.reachedNodeIds.length > 0))
    return { movingSinceMs: nowMs, ...seen, takenBy: shortList(foreign) };
  return wasMoving ? seen : choosing(seen, seen.nodeIds, nowMs);
}
