import type { Network } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../../../lib/errors.ts';
import {
  blockContains,
  blockLast,
  embedAddress,
  embeddedAddress,
  formatAddress,
  formatAddress6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../../../../lib/network/ip-address.ts';
import { contains6 } from './network-rules.ts';

/** An address of a network that is in use or reserved. */
export interface UsedAddress {
  readonly address: string;
  readonly address6?: string;
  /** The container's name, for messages. */
  readonly holder: string;
}

export interface WantedAddress {
  readonly address?: string;
  readonly address6?: string;
}

export interface ChosenAddress {
  readonly address: string;
  readonly address6?: string;
}

/** Returns the gateway (by default `first` + 1) and the addresses that the user has excluded. */
function reservedAddresses(network: Network, first: number): ReadonlySet<number> {
  const { gateway, auxAddresses = {} } = network.spec;
  const named = [...Object.values(auxAddresses), ...(gateway === undefined ? [] : [gateway])];
  const addresses = named.flatMap((text) => parseAddress(text) ?? []);
  return new Set(gateway === undefined ? [first + 1, ...addresses] : addresses);
}

function fixedAddress(network: Network, wanted: string, used: ReadonlyMap<string, string>): number {
  const block = parseBlock(network.subnet);
  const address = parseAddress(wanted);
  const { name } = network.spec;
  if (block === undefined || address === undefined || !blockContains(block, address)) {
    throw invalidArgument(`the address ${wanted} is not in network ${name} (${network.subnet})`);
  }
  if (
    address === block.first ||
    address === blockLast(block) ||
    reservedAddresses(network, block.first).has(address)
  ) {
    throw invalidArgument(`the address ${wanted} of network ${name} is reserved`);
  }
  const holder = used.get(formatAddress(address));
  if (holder !== undefined) {
    throw failedPrecondition(`the address ${wanted} of network ${name} is in use by container ${holder}`, {
      help: 'choose another address, or omit it to get a free one',
    });
  }
  return address;
}

/** Returns the IPv4 addresses whose corresponding IPv6 address is in use. */
function blockedByAddresses6(network: Network, held: readonly UsedAddress[]): readonly number[] {
  const block6 = parseBlock6(network.subnet6 ?? '');
  if (block6 === undefined) return [];
  return held
    .flatMap(({ address6 = '' }) => parseAddress6(address6) ?? [])
    .flatMap((address6) => embeddedAddress(block6, address6) ?? []);
}

/** Returns the first free address after the last assigned one, so that a released address is not reused at once. */
function freeAddress(
  network: Network,
  used: ReadonlyMap<string, string>,
  lastAssigned: string,
  blocked: readonly number[],
): number {
  const block = parseBlock(network.subnet);
  const range = parseBlock(network.spec.ipRange ?? '') ?? block;
  if (block === undefined || range === undefined) {
    throw new SkepError('INTERNAL', `network ${network.spec.name} has no subnet`);
  }
  const reserved = new Set([...reservedAddresses(network, block.first), ...blocked]);
  const size = blockLast(range) - range.first + 1;
  const last = parseAddress(lastAssigned);
  const start = last !== undefined && blockContains(range, last) ? last + 1 - range.first : 0;
  // Only used and reserved addresses and the subnet's two ends are skipped, so this many steps find any free address.
  const steps = Math.min(size, used.size + reserved.size + 3);
  for (let step = 0; step < steps; step++) {
    const address = range.first + ((start + step) % size);
    const isEnd = address === block.first || address === blockLast(block);
    if (!isEnd && !reserved.has(address) && !used.has(formatAddress(address))) return address;
  }
  const { name } = network.spec;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `network ${name} has no free address in ${network.spec.ipRange ?? network.subnet} (${used.size} used by containers)`,
    { help: 'remove containers, or create a network with a larger --subnet or --ip-range' },
  );
}

function fixedAddress6(network: Network, wanted: string, held: readonly UsedAddress[]): string {
  const address = parseAddress6(wanted);
  const { name } = network.spec;
  if (network.subnet6 === undefined) {
    throw invalidArgument(`network ${name} has no IPv6 addresses`, {
      help: 'create it with --ipv6',
    });
  }
  if (address === undefined || !contains6(network, address)) {
    throw invalidArgument(`the address ${wanted} is not in network ${name} (${network.subnet6})`);
  }
  return unusedAddress6(network, address, held);
}

function unusedAddress6({ spec: { name } }: Network, address: bigint, held: readonly UsedAddress[]): string {
  const text = formatAddress6(address);
  const holder = held.find(({ address6 }) => address6 === text);
  if (holder === undefined) return text;
  throw failedPrecondition(`the address ${text} of network ${name} is in use by container ${holder.holder}`);
}

/**
 * Returns the wanted address, or a free one. Throws INVALID_ARGUMENT for an address outside of the network,
 * FAILED_PRECONDITION for an address in use, RESOURCE_EXHAUSTED when no address is free.
 */
export function chooseAddress(
  network: Network,
  held: readonly UsedAddress[],
  wanted: WantedAddress,
  lastAssigned: string,
): ChosenAddress {
  const used = new Map(held.map(({ address, holder }) => [address, holder]));
  const blocked = wanted.address6 === undefined ? blockedByAddresses6(network, held) : [];
  const value =
    wanted.address === undefined
      ? freeAddress(network, used, lastAssigned, blocked)
      : fixedAddress(network, wanted.address, used);
  const address = formatAddress(value);
  if (wanted.address6 !== undefined) {
    return { address, address6: fixedAddress6(network, wanted.address6, held) };
  }
  const block6 = parseBlock6(network.subnet6 ?? '');
  return block6 === undefined
    ? { address }
    : { address, address6: unusedAddress6(network, embedAddress(block6, value), held) };
}
