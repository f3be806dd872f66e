import type { Network } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';

/** A block of IPv4 addresses. Addresses are unsigned 32-bit numbers in host order. */
export interface AddressBlock {
  readonly first: number;
  readonly prefixLength: number;
}

const ADDRESS_PATTERN = /^(0|[1-9]\d{0,2})\.(0|[1-9]\d{0,2})\.(0|[1-9]\d{0,2})\.(0|[1-9]\d{0,2})$/;

/** Parses dotted decimal; undefined when the text is not an IPv4 address. Leading zeros are rejected. */
export function parseAddress(text: string): number | undefined {
  const match = ADDRESS_PATTERN.exec(text);
  if (match === null) return undefined;
  let address = 0;
  for (let group = 1; group < match.length; group++) {
    const byte = Number(match[group]);
    if (byte > 255) return undefined;
    address = address * 256 + byte;
  }
  return address;
}

/** Parses an address that was already validated. Throws INVALID_ARGUMENT. */
export function requireAddress(text: string): number {
  const address = parseAddress(text);
  if (address === undefined) throw invalidArgument(`"${text}" is not an IPv4 address`);
  return address;
}

/** Returns the four bytes of an address in network order. */
export function bytesOfAddress(address: number): Uint8Array {
  return Uint8Array.of(address >>> 24, address >>> 16, address >>> 8, address);
}

export function formatAddress(address: number): string {
  return bytesOfAddress(address).join('.');
}

/** Returns the number of addresses in a block, including the network and broadcast addresses. */
function blockSize(block: AddressBlock): number {
  return 2 ** (32 - block.prefixLength);
}

/** Returns the last address of a block, its broadcast address. */
export function blockLast(block: AddressBlock): number {
  return block.first + blockSize(block) - 1;
}

export function blockContaining(address: number, prefixLength: number): AddressBlock {
  const size = 2 ** (32 - prefixLength);
  return { first: Math.floor(address / size) * size, prefixLength };
}

/**
 * Parses `a.b.c.d/n` (RFC 4632); undefined when the text is not a block. Host bits are dropped: `10.1.2.3/24` is the
 * block 10.1.2.0/24.
 */
export function parseBlock(text: string): AddressBlock | undefined {
  const slash = text.indexOf('/');
  if (slash < 0) return undefined;
  const address = parseAddress(text.slice(0, slash));
  const length = text.slice(slash + 1);
  if (address === undefined || !/^(0|[1-9]\d?)$/.test(length) || Number(length) > 32) return undefined;
  return blockContaining(address, Number(length));
}

export function formatBlock(block: AddressBlock): string {
  return `${formatAddress(block.first)}/${block.prefixLength}`;
}

export function blockContains(block: AddressBlock, address: number): boolean {
  return address >= block.first && address <= blockLast(block);
}

export function blocksOverlap(left: AddressBlock, right: AddressBlock): boolean {
  return left.first <= blockLast(right) && right.first <= blockLast(left);
}

/** A block of IPv6 addresses. Addresses are unsigned 128-bit numbers. */
export interface AddressBlock6 {
  readonly first: bigint;
  readonly prefixLength: number;
}

const GROUPS = 8;
const GROUP_BITS = 16n;
const GROUP_MASK = 0xffffn;
const BITS = 128;

/** Parses the groups on one side of `::`, which may end with a dotted IPv4 address; undefined when one is malformed. */
function groupsOf(text: string): readonly bigint[] | undefined {
  if (text === '') return [];
  const groups: bigint[] = [];
  const parts = text.split(':');
  for (const [index, part] of parts.entries()) {
    const dotted = index === parts.length - 1 && part.includes('.') ? parseAddress(part) : undefined;
    if (dotted !== undefined) {
      groups.push(BigInt(dotted >>> 16), BigInt(dotted & 0xffff));
    } else if (/^[0-9a-fA-F]{1,4}$/.test(part)) {
      groups.push(BigInt(`0x${part}`));
    } else {
      return undefined;
    }
  }
  return groups;
}

/** Parses an IPv6 address (RFC 4291, 2.2); undefined when it is invalid. Zones are rejected. */
export function parseAddress6(text: string): bigint | undefined {
  const [left = '', right, ...more] = text.split('::');
  if (more.length > 0) return undefined;
  // A dotted IPv4 address is only valid at the end of the whole text.
  if (right !== undefined && left.includes('.')) return undefined;
  const before = groupsOf(left);
  const after = groupsOf(right ?? '');
  if (before === undefined || after === undefined) return undefined;
  const missing = GROUPS - before.length - after.length;
  if (right === undefined ? missing !== 0 : missing < 1) return undefined;
  const groups = [...before, ...Array<bigint>(missing).fill(0n), ...after];
  return groups.reduce((sum, group) => (sum << GROUP_BITS) | group, 0n);
}

/** Returns the canonical text of an address (RFC 5952): lowercase, the longest run of zeros as `::`. */
export function formatAddress6(address: bigint): string {
  const groups = Array.from({ length: GROUPS }, (_, index) =>
    Number((address >> (GROUP_BITS * BigInt(GROUPS - 1 - index))) & GROUP_MASK),
  );
  let best = { start: 0, length: 0 };
  for (let start = 0; start < GROUPS; start++) {
    let length = 0;
    while (groups[start + length] === 0) length++;
    if (length > best.length) best = { start, length };
  }
  const text = (part: readonly number[]) => part.map((group) => group.toString(16)).join(':');
  if (best.length < 2) return text(groups);
  return `${text(groups.slice(0, best.start))}::${text(groups.slice(best.start + best.length))}`;
}

export function blockContaining6(address: bigint, prefixLength: number): AddressBlock6 {
  const hostBits = BigInt(BITS - prefixLength);
  return { first: (address >> hostBits) << hostBits, prefixLength };
}

/** Parses `address/n` and drops the host bits; undefined when the text is not a block. */
export function parseBlock6(text: string): AddressBlock6 | undefined {
  const [first = '', length = '', ...more] = text.split('/');
  const address = parseAddress6(first);
  if (address === undefined || more.length > 0 || !/^(0|[1-9]\d{0,2})$/.test(length)) return undefined;
  return Number(length) > BITS ? undefined : blockContaining6(address, Number(length));
}

export function formatBlock6(block: AddressBlock6): string {
  return `${formatAddress6(block.first)}/${block.prefixLength}`;
}

export function blockContains6(block: AddressBlock6, address: bigint): boolean {
  return blockContaining6(address, block.prefixLength).first === block.first;
}

export function blocksOverlap6(left: AddressBlock6, right: AddressBlock6): boolean {
  return blockContains6(left, right.first) || blockContains6(right, left.first);
}

export type Subnet = { readonly v4: AddressBlock } | { readonly v6: AddressBlock6 };

export function parseSubnet(text: string): Subnet | undefined {
  const v4 = parseBlock(text);
  if (v4 !== undefined) return { v4 };
  const v6 = parseBlock6(text);
  return v6 === undefined ? undefined : { v6 };
}

export function subnetsOverlap(left: Subnet, right: Subnet): boolean {
  if ('v4' in left) return 'v4' in right && blocksOverlap(left.v4, right.v4);
  return 'v6' in right && blocksOverlap6(left.v6, right.v6);
}

/**
 * Returns the address in `block` whose last 32 bits are an IPv4 address, so that each IPv4 address of a network maps to
 * a distinct IPv6 address. The block must be a /96 or larger.
 */
export function embedAddress(block: AddressBlock6, address: number): bigint {
  return block.first | BigInt(address);
}

/** Returns the IPv4 address that {@link embedAddress} embedded in `address`; undefined if there is none. */
export function embeddedAddress(block: AddressBlock6, address: bigint): number | undefined {
  const difference = address - block.first;
  return difference >= 0n && difference <= 0xffff_ffffn ? Number(difference) : undefined;
}

/**
 * Formats an IPv4 address with the prefix length of its subnet, as Docker does: `10.0.0.2/24`. Empty for no address.
 */
export function addressWithPrefix(
  address: string | undefined,
  { subnet, moreSubnets = [] }: Pick<Network, 'subnet' | 'moreSubnets'>,
): string {
  const number = parseAddress(address ?? '');
  if (number === undefined) return '';
  const block = [subnet, ...moreSubnets]
    .map(parseBlock)
    .find((candidate) => candidate !== undefined && blockContains(candidate, number));
  return `${address}/${block?.prefixLength ?? 32}`;
}

export function address6WithPrefix(
  address: string | undefined,
  { subnet6 = '' }: Pick<Network, 'subnet6'>,
): string {
  if (address === undefined || address === '') return '';
  return `${address}/${subnet6.split('/')[1] ?? '128'}`;
}

export interface UsableAddresses {
  readonly block: AddressBlock;
  /** The first assignable address; the range includes both ends. */
  readonly first: number;
  readonly last: number;
  /** Gateway and auxiliary addresses. */
  readonly reserved: ReadonlySet<number>;
  readonly count: number;
}

/** Returns the assignable addresses of a block within `range`, never its network or broadcast address. */
function usableIn(
  block: AddressBlock,
  range: AddressBlock | undefined,
  reserved: ReadonlySet<number>,
): UsableAddresses {
  const first = Math.max(block.first + 1, range?.first ?? 0);
  const last = Math.min(blockLast(block) - 1, range === undefined ? blockLast(block) : blockLast(range));
  let count = blockSize(block) > 2 ? Math.max(0, last - first + 1) : 0;
  for (const address of reserved) if (address >= first && address <= last) count -= 1;
  return { block, first, last, reserved, count: Math.max(0, count) };
}

/** Returns the assignable addresses of a block whose gateway is its first address: 253 addresses of a /24. */
export function usableOfBlock(block: AddressBlock): UsableAddresses {
  return usableIn(block, undefined, new Set([block.first + 1]));
}

/**
 * Returns the assignable addresses of a network's subnets, oldest first: its original subnet with gateway, range and
 * auxiliary addresses, then the added ones. Empty while it has no subnet.
 */
export function usableOfNetwork(
  network: Pick<Network, 'spec' | 'subnet' | 'moreSubnets'>,
): readonly UsableAddresses[] {
  const { spec, subnet, moreSubnets = [] } = network;
  const block = parseBlock(subnet);
  if (block === undefined) return [];
  const gateway = parseAddress(spec.gateway ?? '') ?? block.first + 1;
  const others = Object.values(spec.auxAddresses ?? {}).flatMap((text) => parseAddress(text) ?? []);
  const reserved = new Set([gateway, ...others].filter((address) => blockContains(block, address)));
  const original = usableIn(block, parseBlock(spec.ipRange ?? ''), reserved);
  return [original, ...moreSubnets.flatMap((text) => parseBlock(text) ?? []).map(usableOfBlock)];
}

/**
 * Reports whether the address can be assigned: it is in the block, neither the first nor the last address, and not
 * reserved.
 */
export function isAssignable({ block, reserved }: UsableAddresses, address: number): boolean {
  return address > block.first && address < blockLast(block) && !reserved.has(address);
}

/**
 * Returns the host of `host:port`, `[v6]:port` or `::ffff:a.b.c.d:port`, without brackets; other texts are unchanged.
 */
export function hostOfPeer(peerAddress: string): string {
  const match = /^(.*):\d+$/.exec(peerAddress);
  const host = (match?.[1] ?? peerAddress).replace(/^\[(.*)\]$/, '$1');
  return host.replace(/^::ffff:(?=\d+\.\d+\.\d+\.\d+$)/i, '');
}
