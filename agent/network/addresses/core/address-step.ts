// What a node does next about one address of the swarm.

import type { AddressSpec } from '../../../../lib/domain/objects.ts';
import { isIgnored } from '../../../../lib/host-check/route-table.ts';
import {
  blockContaining,
  blockContaining6,
  blockContains6,
  blockLast,
  parseAddress,
  parseAddress6,
} from '../../../../lib/network/ip-address.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import type { AddressPlan } from '../../../../proto/messages.ts';

const NO_MAC = '00:00:00:00:00:00';

/** An address on an interface that is up and has a carrier. */
export interface LinkAddress {
  readonly link: string;
  readonly mac: string;
  readonly address: string;
  readonly prefixLength: number;
}

/** An address that the node has put on an interface. */
export interface Holding {
  readonly name: string;
  readonly link: string;
  readonly mac: string;
  /** 0 = it is not announced. */
  readonly generation: number;
}

export interface AddressSight {
  readonly addresses: readonly LinkAddress[];
  /** The interface that has or had the default route; empty = none. */
  readonly uplink: string;
  readonly holdings: ReadonlyMap<string, { readonly holding: Holding; readonly isGuarded: boolean }>;
}

type Place = Pick<Holding, 'link' | 'mac'> | { readonly obstacle: string };

/** The first and last address of an IPv4 subnet belong to no machine. */
function isNeighbour(name: string, { address, prefixLength }: LinkAddress): boolean {
  const [wanted, own] = [parseAddress(name), parseAddress(address)];
  if (wanted !== undefined && own !== undefined) {
    const block = blockContaining(own, prefixLength);
    return wanted > block.first && wanted < blockLast(block);
  }
  const [wanted6, own6] = [parseAddress6(name), parseAddress6(address)];
  return (
    wanted6 !== undefined &&
    own6 !== undefined &&
    blockContains6(blockContaining6(own6, prefixLength), wanted6)
  );
}

/** Returns the interface on which the node has the address without Skep. */
export function foreignUse({ addresses, holdings }: AddressSight, name: string): LinkAddress | undefined {
  return holdings.has(name) ? undefined : addresses.find(({ address }) => address === name);
}

export function placeOf({ name, way, link }: AddressSpec, sight: AddressSight): Place {
  if (way !== 'lan' && link === '') return { link: 'lo', mac: NO_MAC };
  if (way === 'lan' && foreignUse(sight, name) !== undefined)
    return { obstacle: 'another program has given it the address' };
  const usable = sight.addresses.filter(
    (one) => one.mac !== NO_MAC && !isIgnored(one.link) && one.address !== name,
  );
  const found = usable
    .filter((one) => (link === '' ? isNeighbour(name, one) : one.link === link))
    .sort((left, right) => right.prefixLength - left.prefixLength)[0];
  if (found !== undefined) return { link: found.link, mac: found.mac };
  return {
    obstacle: `it has no working Ethernet interface ${link || 'in whose subnet a machine can have the address'}`,
  };
}

export type AddressStep =
  { readonly kind: 'rest' | 'release' } | { readonly kind: 'hold'; readonly holding: Holding };

/** `isServing` is false until the node has loaded its routes. */
export function nextAddressStep(
  { spec, duty, generation }: AddressPlan,
  sight: AddressSight,
  isServing: boolean,
): AddressStep {
  const { name } = spec;
  const held = sight.holdings.get(name);
  if (duty === 'none') return { kind: held === undefined ? 'rest' : 'release' };
  const place = placeOf(spec, sight);
  if (duty === 'keep' || 'obstacle' in place) return { kind: 'rest' };
  const holding = { name, ...place, generation };
  const isPresent = sight.addresses.some(({ address }) => address === name);
  if (held === undefined) return isPresent || !isServing ? { kind: 'rest' } : { kind: 'hold', holding };
  if (!isSameData(held.holding, holding)) return { kind: 'hold', holding };
  // Usually the guard has heard of a move, whose plan is on its way.
  if (!isPresent) return { kind: 'release' };
  return held.isGuarded ? { kind: 'rest' } : { kind: 'hold', holding };
}

/** Returns why visitors would not reach the node at the address; undefined if they would. */
export function linkObstacle(spec: AddressSpec, sight: AddressSight): string | undefined {
  const { addresses, uplink } = sight;
  const place = placeOf(spec, sight);
  if ('obstacle' in place) return place.obstacle;
  // A default route without an interface, such as an unreachable one, has an asterisk.
  const isDown =
    place.link === 'lo' && !['', '*'].includes(uplink) && !addresses.some(({ link }) => link === uplink);
  return isDown ? `its interface ${uplink} is down` : undefined;
}
