import type { Node, SwarmAddress } from '../../lib/domain/objects.ts';
import { isSameData } from '../../lib/same-data.ts';
import { arrived, choosing, storeAddresses } from '../rules/addresses/address-rules.ts';
import {
  type AddressView,
  addressesOf,
  bestOf,
  candidatesOf,
  givenUpAtMs,
  preferred,
  reportOf,
} from '../rules/addresses/candidates.ts';
import type { Decide } from '../store/store.ts';

function withReports(
  { nodes }: AddressView,
  address: SwarmAddress,
  holder: Node,
  nowMs: number,
): SwarmAddress {
  const newest = Math.max(...[...nodes.values()].map((node) => reportOf(node, address)?.generation ?? 0));
  // The managers have gone back to an older state.
  if (newest > address.generation && Number.isSafeInteger(2 * newest))
    return choosing({ ...address, generation: newest }, address.nodeIds, nowMs);
  const { generation, superseded } = reportOf(holder, address) ?? {};
  if (superseded === address.generation)
    return { movingSinceMs: nowMs, ...address, reachedNodeIds: [], takenBy: 'another machine' };
  return generation === address.generation ? arrived(address) : address;
}

function nextState(view: AddressView, address: SwarmAddress, nowMs: number): SwarmAddress {
  const { way } = address.spec;
  const best = bestOf(candidatesOf(view, address, nowMs));
  const first = preferred(view, address, best);
  // The node that has it may still serve.
  if (first === undefined) return { movingSinceMs: nowMs, ...address };
  const nodeIds = way === 'dns' ? best.map(({ id }) => id) : [first.id];
  if (!isSameData(nodeIds, address.nodeIds)) return choosing(address, nodeIds, nowMs);
  return way === 'lan' ? withReports(view, address, first, nowMs) : address;
}

/** Moves an address when another node is in a better state than its own, and notes when a node has announced it. */
export const decideAddresses: Decide = (view, { nowMs }) => {
  const { cluster, nodes } = view;
  if (cluster?.addresses === undefined) return { changes: [] };
  const items = [...addressesOf(view)];
  // Each choice sees the earlier ones, so that the addresses of a lost node are spread.
  const draft = { nodes, cluster: { ...cluster, addresses: { items } } };
  for (const [place, address] of items.entries()) items[place] = nextState(draft, address, nowMs);
  const timesMs = [...nodes.values()]
    .flatMap((node) => givenUpAtMs(node) ?? [])
    .filter((atMs) => atMs > nowMs);
  return {
    changes: storeAddresses(view, items),
    ...(timesMs.length > 0 && { wakeAtMs: Math.min(...timesMs) }),
  };
};
