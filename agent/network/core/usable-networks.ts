import type { NetworkItem, NetworkState } from '../../../lib/domain/assignment.ts';
import {
  type AddressBlock,
  type AddressBlock6,
  blocksOverlap,
  blocksOverlap6,
  formatBlock,
  formatBlock6,
  parseBlock,
  parseBlock6,
} from '../../../lib/network/ip-address.ts';

/** The longest IPv6 prefix that leaves the last 32 bits of an address free. */
const LONGEST_PREFIX6 = 96;

/** The subnets that earlier networks use. */
interface Taken {
  readonly blocks: AddressBlock[];
  readonly blocks6: AddressBlock6[];
  readonly problems: string[];
}

/**
 * Returns the networks with a valid subnet, in order of ID, with subnets in canonical form. The kernel would refuse the
 * whole ruleset for a subnet that overlaps an earlier one, so it is left out and reported. A network whose first subnet
 * overlaps is left out completely.
 */
export function usableNetworks(networkState: NetworkState): {
  readonly networks: readonly NetworkItem[];
  readonly problems: readonly string[];
} {
  const networks: NetworkItem[] = [];
  const taken: Taken = { blocks: [], blocks6: [], problems: [] };
  const ordered = [...networkState.networks].sort((one, other) => (one.id < other.id ? -1 : 1));
  for (const network of ordered) {
    if (network.subnet === '') continue;
    const subnet = take(network, network.subnet, taken);
    if (subnet === null) continue;
    const { subnet6, moreSubnets, ...rest } = network;
    const usable6 = subnet6 === undefined ? null : take6(network, subnet6, taken);
    const more = (moreSubnets ?? []).flatMap((text) => take(network, text, taken) ?? []);
    networks.push({
      ...rest,
      subnet,
      ...(usable6 === null ? {} : { subnet6: usable6 }),
      ...(more.length === 0 ? {} : { moreSubnets: more }),
    });
  }
  return { networks, problems: taken.problems };
}

/** Returns all IPv4 subnets of a network, in order. */
export function subnetsOf(network: Pick<NetworkItem, 'subnet' | 'moreSubnets'>): readonly string[] {
  return [network.subnet, ...(network.moreSubnets ?? [])];
}

function take(network: NetworkItem, text: string, taken: Taken): string | null {
  const block = parseBlock(text);
  if (block === undefined) {
    taken.problems.push(`the subnet ${text} of network ${network.name} is invalid`);
    return null;
  }
  if (taken.blocks.some((other) => blocksOverlap(block, other))) {
    taken.problems.push(`the subnet ${text} of network ${network.name} overlaps another network`);
    return null;
  }
  taken.blocks.push(block);
  return formatBlock(block);
}

function take6(network: NetworkItem, text: string, taken: Taken): string | null {
  const block = parseBlock6(text);
  if (block === undefined || block.prefixLength > LONGEST_PREFIX6) {
    taken.problems.push(`the IPv6 subnet ${text} of network ${network.name} is invalid`);
    return null;
  }
  if (taken.blocks6.some((other) => blocksOverlap6(block, other))) {
    taken.problems.push(`the IPv6 subnet ${text} of network ${network.name} overlaps another network`);
    return null;
  }
  taken.blocks6.push(block);
  return formatBlock6(block);
}
