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
  const { nodeIds: wanted, movingSinceMs } = address;
  const best = bestOf(candidatesOf(view, address, nowMs)).map(({ id }) => id);
  const isDue = movingSinceMs !== undefined && wanted.length > 0 && wanted.every((id) => best.includes(id));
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

export function afterCall(
  view: AddressView,
  before: SwarmAddress,
  { operation, answer }: ProviderCall,
  nowMs: number,
): SwarmAddress {
  const { failure, ...address } = before;
  const sinceMs = failure?.sinceMs ?? nowMs;
  if (answer.kind === 'failed') {
    const failed = { ...address, failure: { reason: answer.reason, sinceMs } };
    return operation === 'assign' && answer.retryAfterMs === undefined
      ? withNextNode(view, failed, nowMs)
      : failed;
  }
  const reached = answer.assigned.toSorted().flatMap((id) => view.nodes.get(id) ?? []);
  const seen = { ...address, reachedNodeIds: reached.map(({ id }) => id), unusable: answer.unusable };
  if (reached.length > 0 && answer.foreign.length === 0 && isSameData(seen.reachedNodeIds, address.nodeIds))
    return bestOf(candidatesOf(view, seen, nowMs)).length === 0 ? seen : arrived(seen);
  if (operation === 'status')
    return address.movingSinceMs === undefined ? choosing(seen, seen.nodeIds, nowMs) : seen;
  const reason = `after the move, it leads to ${shortList([...reached.map(nodeName), ...answer.foreign]) || 'no server'}`;
  return withNextNode(view, { ...seen, failure: { reason, sinceMs } }, nowMs);
}
