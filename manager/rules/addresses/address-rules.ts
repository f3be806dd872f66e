import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { AddressSpec, Change, SwarmAddress } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../lib/errors.ts';
import { blockContaining6, formatBlock6, parseAddress6 } from '../../../lib/network/ip-address.ts';
import {
  addressName,
  canonicalIp,
  checkAddressName,
  isInSubnet,
} from '../../../lib/network/swarm-address.ts';
import { parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { AddAddressRequest, MoveAddressRequest } from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { findNode } from '../find.ts';
import { addressesOf, bestOf, candidatesOf, innerAddressesOf, listReasons, preferred } from './candidates.ts';

const MAX_ADDRESSES = 32;
const MAX_REQUEST_LENGTH = 16_384;

/** Returns no change if the swarm has these addresses. */
export function storeAddresses(view: StoreView, items: readonly SwarmAddress[]): readonly Change[] {
  if (isSameData(items, addressesOf(view))) return [];
  const { addresses: _, ...cluster } = requireCluster(view);
  return [{ kind: 'put', object: items.length === 0 ? cluster : { ...cluster, addresses: { items } } }];
}

export function storeAddress(view: StoreView, address: SwarmAddress): readonly Change[] {
  const others = addressesOf(view).filter(({ spec }) => spec.name !== address.spec.name);
  return storeAddresses(
    view,
    [...others, address].sort((left, right) => (left.spec.name < right.spec.name ? -1 : 1)),
  );
}

export function addressNamed(view: StoreView, name: string): SwarmAddress | undefined {
  return addressesOf(view).find(({ spec }) => spec.name === name);
}

export function findAddress(view: StoreView, text: string): SwarmAddress {
  const found = addressNamed(view, addressName(text));
  if (found === undefined)
    throw notFound(`the swarm has no address "${text}"`, { help: 'see skep address ls' });
  return found;
}

export function choosing(address: SwarmAddress, nodeIds: readonly string[], nowMs: number): SwarmAddress {
  const { generation, movingSinceMs = nowMs } = address;
  return { ...address, nodeIds, generation: generation + 1, movingSinceMs };
}

export function arrived({
  movingSinceMs: _since,
  takenBy: _takenBy,
  ...address
}: SwarmAddress): SwarmAddress {
  return { ...address, reachedNodeIds: address.nodeIds };
}

function parseSpec(request: AddAddressRequest): AddressSpec {
  const { constraints, link, options, credential } = request;
  const [name, provider] = [addressName(request.name), request.provider.toLowerCase()];
  if (JSON.stringify(request).length > MAX_REQUEST_LENGTH)
    throw invalidArgument(`the settings of an address may have ${MAX_REQUEST_LENGTH} characters`);
  checkAddressName(name);
  parseConstraints(constraints);
  const isName = canonicalIp(name) === undefined;
  if (!/^([a-z0-9][\w.-]{0,63})?$/.test(provider))
    throw invalidArgument(`invalid provider "${provider}"`, {
      help: 'give the name of its program, without a folder',
    });
  if (isName && provider === '')
    throw invalidArgument(`the records of ${name} need a provider`, {
      help: 'for example --provider cloudflare',
    });
  if (isName && link !== '') throw invalidArgument('only an IP address has an --interface');
  if (provider === '' && (credential !== '' || Object.keys(options).length > 0))
    throw invalidArgument('credentials and options need a --provider');
  const wayOfIp = provider === '' ? 'lan' : 'provider';
  return { name, way: isName ? 'dns' : wayOfIp, constraints, link, provider, options };
}

/** Hetzner moves a whole /64 at a time. */
function requireOwnBlock(view: StoreView, { name, provider }: AddressSpec): void {
  const own = parseAddress6(name);
  if (provider !== 'hetzner' || own === undefined) return;
  const block = formatBlock6(blockContaining6(own, 64));
  const other = addressesOf(view).find(({ spec }) => spec.name !== name && isInSubnet(spec.name, block));
  if (other !== undefined)
    throw failedPrecondition(`${name} is of the same floating IP as ${other.spec.name}`, {
      help: 'many domains can share that address',
    });
}

/** Returns the address as the request wants it. One that the swarm has stays on its node. */
export function requestedAddress(view: StoreView, request: AddAddressRequest, nowMs: number): SwarmAddress {
  const spec = parseSpec(request);
  const { name } = spec;
  requireAbility(view, 'addresses', 'addresses');
  const owner = [...view.nodes.values()].find((node) => innerAddressesOf(node).includes(name));
  if (owner !== undefined) {
    throw failedPrecondition(`${name} cannot move: it is the own address of node ${nodeName(owner)}`, {
      help: 'use an additional address',
    });
  }
  requireOwnBlock(view, spec);
  const stored = addressNamed(view, name);
  // Of two swarms on a LAN, the one that has added the address last keeps it.
  const generation = Math.max(stored?.generation ?? 0, Math.floor(nowMs));
  if (stored === undefined) {
    if (addressesOf(view).length >= MAX_ADDRESSES)
      throw failedPrecondition(`a swarm has at most ${MAX_ADDRESSES} addresses`, {
        help: 'many domains can share one',
      });
    const { credential } = request;
    return choosing(
      { spec, credential, nodeIds: [], generation, reachedNodeIds: [], unusable: {} },
      [],
      nowMs,
    );
  }
  if (stored.spec.provider !== spec.provider) {
    const current =
      stored.spec.way === 'lan' ? 'without a provider' : `with --provider ${stored.spec.provider}`;
    throw failedPrecondition(`the swarm has ${name} ${current}`, {
      help: `to change that, first run skep address rm ${name}`,
    });
  }
  // Other options could send the credential elsewhere.
  const credential =
    request.credential || (isSameData(stored.spec.options, spec.options) ? stored.credential : '');
  const { failure: _failure, takenBy: _takenBy, ...kept } = stored;
  return choosing({ ...kept, spec, credential, generation }, stored.nodeIds, nowMs);
}

export function moveAddress(
  view: StoreView,
  { name, toNode }: MoveAddressRequest,
  nowMs: number,
): readonly Change[] {
  const { failure: _, ...address } = findAddress(view, name);
  if (address.spec.way === 'dns') {
    throw failedPrecondition(`${name} cannot be moved: a name leads to all nodes that can serve`, {
      help: 'drain a node, or add the name again with a --constraint',
    });
  }
  const namedId = toNode === '' ? undefined : findNode(view, toNode).id;
  const all = candidatesOf(view, address, nowMs);
  const asked = all.filter(({ node }) =>
    namedId === undefined ? !address.nodeIds.includes(node.id) : node.id === namedId,
  );
  const target = preferred(
    view,
    address,
    bestOf(all).filter((best) => asked.some(({ node }) => node === best)),
  );
  if (target === undefined) {
    throw failedPrecondition(
      asked.length === 0
        ? `${name} cannot move: the swarm has no other node`
        : `${name} cannot move to ${listReasons(asked)}`,
      { help: 'skep address ls shows the nodes that can take it' },
    );
  }
  return address.nodeIds.includes(target.id) ? [] : storeAddress(view, choosing(address, [target.id], nowMs));
}

export function removeAddress(view: StoreView, name: string): readonly Change[] {
  const removed = findAddress(view, name);
  return storeAddresses(
    view,
    addressesOf(view).filter((address) => address !== removed),
  );
}
