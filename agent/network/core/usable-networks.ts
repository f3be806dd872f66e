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
interface UsedSubnets {
  readonly blocks: AddressBlock[];
  readonly blocks6: AddressBlock6[];
  readonly problems: string[];
}

/**
 * Returns the networks with a valid subnet, in order of ID, with subnets in canonical form. The kernel would refuse the
 * whole ruleset for a subnet that overlaps an earlier one, so such a subnet is left out and reported. A network whose
 * first subnet overlaps is left out completely.
 */
export function usableNetworks(networkState: NetworkState): {
  readonly networks: readonly NetworkItem[];
  readonly problems: readonly string[];
} {
  const networks: NetworkItem[] = [];
  const used: UsedSubnets = { blocks: [], blocks6: [], problems: [] };
  const ordered = [...networkState.networks].sort((a, b) => (a.id < b.id ? -1 : 1));
  for (const network of ordered) {
    if (network.subnet === '') continue;
    const subnet = claimSubnet(network, network.subnet, used);
    if (subnet === null) continue;
    const { subnet6, moreSubnets, ...rest } = network;
    const usable6 = subnet6 === undefined ? null : claimSubnet6(network, subnet6, used);
    const more = (moreSubnets ?? []).flatMap((text) => claimSubnet(network, text, used) ?? []);
    networks.push({
      ...rest,
      subnet,
      ...(usable6 === null ? {} : { subnet6: usable6 }),
      ...(more.length === 0 ? {} : { moreSubnets: more }),
    });
  }
  return { networks, problems: used.problems };
}

/** Returns all IPv4 subnets of a network, in order. */
export function subnetsOf(network: Pick<NetworkItem, 'subnet' | 'moreSubnets'>): readonly string[] {
  return [network.subnet, ...(network.moreSubnets ?? [])];
}

function claimSubnet(network: NetworkItem, text: string, used: UsedSubnets): string | null {
  const block = parseBlock(text);
  if (block === undefined) {
    used.problems.push(`the subnet ${text} of network ${network.name} is invalid`);
    return null;
  }
  if (used.blocks.some((other) => blocksOverlap(block, other))) {
    used.problems.push(`the subnet ${text} of network ${network.name} overlaps another network`);
    return null;
  }
  used.blocks.push(block);
  return formatBlock(block);
}

function claimSubnet6(network: NetworkItem, text: string, used: UsedSubnets): string | null {
  const block = parseBlock6(text);
  if (block === undefined || block.prefixLength > LONGEST_PREFIX6) {
    used.problems.push(`the IPv6 subnet ${text} of network ${network.name} is invalid`);
    return null;
  }
  if (used.blocks6.some((other) => blocksOverlap6(block, other))) {
    used.problems.push(`the IPv6 subnet ${text} of network ${network.name} overlaps another network`);
    return null;
  }
  used.blocks6.push(block);
  return formatBlock6(block);
}
