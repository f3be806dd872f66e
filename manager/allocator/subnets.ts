import type { Cluster, Network } from '../../lib/domain/objects.ts';
import {
  type AddressBlock,
  type AddressBlock6,
  blockLast,
  blocksOverlap,
  blocksOverlap6,
  formatBlock,
  formatBlock6,
  isAssignable,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
  type UsableAddresses,
} from '../../lib/network/ip-address.ts';
import type { StoreView } from '../store/store.ts';
import { parseBlocks, surroundings } from './free-ranges.ts';

/*
 * The first half of this file finds free subnets for networks, and the second half free addresses in a subnet.
 */

/** A block of addresses that is in use, so new subnets must not overlap it. */
interface UsedBlock<Block> {
  readonly block: Block;
  /** The user of the block, for messages: `network web`. */
  readonly user: string;
}

export type SubnetChoice = { readonly subnet: string } | { readonly problem: string };

/** Prefix length of assigned IPv6 subnets (RFC 4291, 2.5.1). */
const SUBNET_LENGTH_6 = 64;

/**
 * The blocks that new subnets must not overlap. Each pass of the allocator creates a table and adds new subnets to it.
 */
export interface SubnetTable {
  /** The blocks in use. A subnet that a user requests may not overlap them. */
  readonly used: UsedBlock<AddressBlock>[];
  readonly used6: UsedBlock<AddressBlock6>[];
  /**
   * The sorted ranges that automatically assigned subnets must avoid: blocks in use, and blocks that users requested
   * for networks that have no subnet yet.
   */
  readonly spans: Span[];
  /** `spans` and the routes of the nodes, which automatic subnets avoid if possible. */
  readonly spansWithRoutes: Span[];
  /** `spans` and the private networks around those routes, which they avoid first. */
  readonly spansWithSurroundings: Span[];
  /** The same for IPv6. To fit in a `number`, these spans are in units of /64, counted from the start of `pool6`. */
  readonly spans6: Span[];
  readonly spansWithRoutes6: Span[];
  /** The pool of the cluster for IPv6 subnets. */
  readonly pool6: AddressBlock6 | undefined;
}

const SUBNET_SIZE_6 = 2n ** BigInt(128 - SUBNET_LENGTH_6);

/** Returns the part of the IPv6 pool that a block covers, counted in /64 subnets. */
function spanOf6(pool: AddressBlock6 | undefined, block: AddressBlock6): Span | undefined {
  if (pool === undefined || !blocksOverlap6(pool, block)) return undefined;
  const first = block.first < pool.first ? 0 : Number((block.first - pool.first) / SUBNET_SIZE_6);
  return { first, last: first + 2 ** Math.max(0, SUBNET_LENGTH_6 - block.prefixLength) - 1 };
}

function spanOf(block: AddressBlock): Span {
  return { first: block.first, last: blockLast(block) };
}

/** Adds an IPv4 or IPv6 subnet to the blocks in use. */
export function takeSubnet(table: SubnetTable, text: string, user: string): void {
  const block = parseBlock(text);
  if (block !== undefined) {
    table.used.push({ block, user });
    insertSpan(table.spans, spanOf(block));
    insertSpan(table.spansWithRoutes, spanOf(block));
    insertSpan(table.spansWithSurroundings, spanOf(block));
    return;
  }
  const block6 = parseBlock6(text);
  if (block6 === undefined) return;
  table.used6.push({ block: block6, user });
  const span = spanOf6(table.pool6, block6);
  if (span === undefined) return;
  insertSpan(table.spans6, span);
  insertSpan(table.spansWithRoutes6, span);
}

/**
 * Returns the blocks in use with their users: networks, the router addresses of nodes, and the nodes' own addresses.
 */
function* usedBlocks(view: StoreView, cluster: Cluster): Generator<readonly [string, string]> {
  yield [cluster.routerSubnet, 'the router addresses of the nodes'];
  for (const { spec, subnet, subnet6 = '', moreSubnets = [] } of view.networks.values()) {
    for (const text of [subnet, subnet6, ...moreSubnets]) yield [text, `network ${spec.name}`];
  }
  for (const node of view.nodes.values()) {
    const name = node.description?.hostname ?? node.id;
    for (const text of [node.description?.dataPathAddress ?? '', node.status.address]) {
      const length = parseAddress6(text) === undefined ? 32 : 128;
      if (text !== '') yield [`${text}/${length}`, `the address of node ${name}`];
    }
  }
}

/** Creates the table. `waiting` lists the networks that have no subnet yet; their requested subnets are reserved. */
export function subnetTable(view: StoreView, cluster: Cluster, waiting: readonly Network[]): SubnetTable {
  const used: UsedBlock<AddressBlock>[] = [];
  const used6: UsedBlock<AddressBlock6>[] = [];
  for (const [text, user] of usedBlocks(view, cluster)) {
    const block = parseBlock(text);
    const block6 = block === undefined ? parseBlock6(text) : undefined;
    if (block !== undefined) used.push({ block, user });
    else if (block6 !== undefined) used6.push({ block: block6, user });
  }
  const requested = waiting.flatMap(({ spec }) => parseBlock(spec.subnet ?? '') ?? []);
  const requested6 = waiting.flatMap(({ spec }) => parseBlock6(spec.subnet6 ?? '') ?? []);
  const routes = new Set(
    [...view.nodes.values()].flatMap(({ description }) => description?.hostRoutes ?? []),
  );
  const byFirst = (left: Span, right: Span) => left.first - right.first;
  const spans = [...used.map(({ block }) => block), ...requested].map(spanOf).sort(byFirst);
  const routeSpans = [...routes].flatMap((text) => parseBlock(text) ?? []).map(spanOf);
  const pool6 = parseBlock6(cluster.spec.defaultAddressPool6 ?? '');
  const toSpan6 = (block: AddressBlock6) => spanOf6(pool6, block) ?? [];
  const spans6 = [...used6.map(({ block }) => block), ...requested6].flatMap(toSpan6).sort(byFirst);
  const routeSpans6 = [...routes].flatMap((text) => parseBlock6(text) ?? []).flatMap(toSpan6);
  return {
    used,
    used6,
    spans,
    spansWithRoutes: [...spans, ...routeSpans].sort(byFirst),
    spansWithSurroundings: [...spans, ...surroundings(parseBlocks(routes)).map(spanOf)].sort(byFirst),
    spans6,
    spansWithRoutes6: [...spans6, ...routeSpans6].sort(byFirst),
    pool6,
  };
}

/** Returns the next free subnet in the IPv4 pools. It does not overlap routes of the nodes if that is possible. */
export function nextSubnet(cluster: Cluster, table: SubnetTable): SubnetChoice {
  const { defaultAddressPools: pools, defaultAddressPoolMaskLength: length } = cluster.spec;
  for (const spans of [table.spansWithSurroundings, table.spansWithRoutes, table.spans]) {
    for (const text of pools) {
      const pool = parseBlock(text);
      if (pool === undefined || length < pool.prefixLength) continue;
      const first = firstGap(spans, spanOf(pool), 2 ** (32 - length));
      if (first !== undefined) return { subnet: formatBlock({ first, prefixLength: length }) };
    }
  }
  return { problem: `no free /${length} subnet in the address pools (${pools.join(', ')})` };
}

/** Returns the next free /64 in the IPv6 pool. It does not overlap routes of the nodes if that is possible. */
function nextSubnet6(cluster: Cluster, table: SubnetTable): SubnetChoice {
  const { pool6 } = table;
  if (pool6 === undefined) return { problem: 'the cluster has no IPv6 address pool' };
  const within = { first: 0, last: 2 ** (SUBNET_LENGTH_6 - pool6.prefixLength) - 1 };
  for (const spans of [table.spansWithRoutes6, table.spans6]) {
    const index = firstGap(spans, within, 1);
    if (index === undefined) continue;
    const first = pool6.first + BigInt(index) * SUBNET_SIZE_6;
    return { subnet: formatBlock6({ first, prefixLength: SUBNET_LENGTH_6 }) };
  }
  const pool = cluster.spec.defaultAddressPool6;
  return { problem: `no free /${SUBNET_LENGTH_6} subnet in the address pool ${pool}` };
}

function overlap(name: string, subnet: string, other: string): SubnetChoice {
  return { problem: `network ${name}: the subnet ${subnet} overlaps ${other}` };
}

function withNetworkName(name: string, choice: SubnetChoice): SubnetChoice {
  return 'problem' in choice ? { problem: `network ${name}: ${choice.problem}` } : choice;
}

/** Returns the IPv4 subnet that the user requested for the network, or the next free one in the pools. */
export function chooseSubnet(network: Network, cluster: Cluster, table: SubnetTable): SubnetChoice {
  const { name, subnet } = network.spec;
  if (subnet === undefined) return withNetworkName(name, nextSubnet(cluster, table));
  const requested = parseBlock(subnet);
  if (requested === undefined)
    return {
      problem: `network ${name}: invalid subnet "${subnet}", expected an address with a prefix length like 10.1.0.0/24`,
    };
  const conflict = table.used.find(({ block }) => blocksOverlap(block, requested));
  if (conflict === undefined) return { subnet: formatBlock(requested) };
  return overlap(name, subnet, `${formatBlock(conflict.block)}, ${conflict.user}`);
}

/** Like {@link chooseSubnet}, for IPv6. */
export function chooseSubnet6(network: Network, cluster: Cluster, table: SubnetTable): SubnetChoice {
  const { name, subnet6 } = network.spec;
  if (subnet6 === undefined) return withNetworkName(name, nextSubnet6(cluster, table));
  const requested = parseBlock6(subnet6);
  if (requested === undefined)
    return {
      problem: `network ${name}: invalid IPv6 subnet "${subnet6}", expected a prefix like fd00:1::/64`,
    };
  const conflict = table.used6.find(({ block }) => blocksOverlap6(block, requested));
  if (conflict === undefined) return { subnet: formatBlock6(requested) };
  return overlap(name, subnet6, `${formatBlock6(conflict.block)}, ${conflict.user}`);
}

export function routerAddresses(view: StoreView): readonly AssignedNumber[] {
  return [...view.nodes.values()].flatMap(({ routerAddress, createdAtMs }) => {
    const address = parseAddress(routerAddress);
    return address === undefined ? [] : [{ address, isInUse: true, createdAtMs }];
  });
}

/** Which addresses of a subnet are free. Each pass of the allocator determines this from the stored objects. */
export interface AddressSpace {
  readonly usable: UsableAddresses;
  readonly used: Set<number>;
  /** The addresses of tasks that have ended, which are only assigned when no others are free. */
  readonly avoided: Set<number>;
  /** The addresses that users requested for a service or container, which are never assigned automatically. */
  readonly requested: ReadonlySet<number>;
  /** The number of free addresses that nobody requested. */
  free: number;
  /** The search starts after this address, so that a released one is reused as late as possible. */
  cursor: number;
}

/** The IPv4 address of a stored object, as a number. */
export interface AssignedNumber {
  readonly address: number;
  /** False if it belongs to a task that has ended. */
  readonly isInUse: boolean;
  /** When the object was created. The search for a free address continues after the address of the newest object. */
  readonly createdAtMs: number;
}

const NONE: ReadonlySet<number> = new Set();

function isInRange({ first, last }: UsableAddresses, address: number): boolean {
  return address >= first && address <= last;
}

/** Creates the address space of a subnet. Ignores addresses outside the subnet. */
export function addressSpace(
  usable: UsableAddresses,
  assigned: Iterable<AssignedNumber>,
  requested: ReadonlySet<number> = NONE,
): AddressSpace {
  const space: AddressSpace = {
    usable,
    used: new Set(),
    avoided: new Set(),
    requested,
    free: usable.count,
    cursor: usable.first - 1,
  };
  let newestMs = Number.NEGATIVE_INFINITY;
  for (const { address, isInUse, createdAtMs } of assigned) {
    if (!isAssignable(usable, address)) continue;
    if (isInUse) claimAddress(space, address);
    else space.avoided.add(address);
    if (!isInRange(usable, address)) continue;
    if (createdAtMs > newestMs || (createdAtMs === newestMs && address > space.cursor)) {
      newestMs = createdAtMs;
      space.cursor = address;
    }
  }
  for (const address of requested) {
    if (isInRange(usable, address) && !usable.reserved.has(address)) space.free -= 1;
  }
  return space;
}

export function avoidSpans({ usable, avoided }: AddressSpace, spans: readonly Span[]): void {
  for (const { first, last } of spans) {
    for (let address = Math.max(first, usable.first); address <= Math.min(last, usable.last); address++)
      avoided.add(address);
  }
}

/** A prime near 2^32 divided by the golden ratio, whose multiples spread evenly. */
const SPREAD = 2_654_435_761;

/**
 * Continues the search at a place that depends on `seed`. The address after the newest object is often that of one that
 * was just removed, and the store does not remember those.
 */
export function skipAddresses(space: AddressSpace, seed: number): void {
  const { first, last } = space.usable;
  space.cursor = first + Math.floor(((Math.imul(seed, SPREAD) >>> 0) / 2 ** 32) * (last - first + 1));
}

/** Reports whether the address counts towards `free` while it is unused. */
function countsAsFree({ usable, requested }: AddressSpace, address: number): boolean {
  return isInRange(usable, address) && !requested.has(address);
}

function findFree(space: AddressSpace, avoid: boolean): number | undefined {
  const { usable, used, avoided, requested, cursor } = space;
  const span = usable.last - usable.first + 1;
  for (let step = 1; step <= span; step++) {
    const address = usable.first + ((cursor - usable.first + step) % span);
    if (used.has(address) || requested.has(address) || usable.reserved.has(address)) continue;
    if (!(avoid && avoided.has(address))) return address;
  }
  return undefined;
}

export function takeAddress(space: AddressSpace): number | undefined {
  if (space.free <= 0) return undefined;
  const address = findFree(space, true) ?? findFree(space, false);
  if (address === undefined) return undefined;
  claimAddress(space, address);
  space.avoided.delete(address);
  space.cursor = address;
  return address;
}

/** Marks the address as used. Returns false if it was already in use. */
export function claimAddress(space: AddressSpace, address: number): boolean {
  if (space.used.has(address)) return false;
  space.used.add(address);
  if (countsAsFree(space, address)) space.free -= 1;
  return true;
}

/** Releases an address taken in the same pass. */
export function releaseAddress(space: AddressSpace, address: number): void {
  if (space.used.delete(address) && countsAsFree(space, address)) space.free += 1;
}

/** Numbers from `first` to `last`, inclusive. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

function alignUp(value: number, size: number): number {
  return Math.ceil(value / size) * size;
}

/**
 * Returns the start of the first gap of `size` numbers in `within` that overlaps no span. The start is a multiple of
 * `size`. The spans must be sorted.
 */
export function firstGap(spans: readonly Span[], within: Span, size: number): number | undefined {
  let candidate = alignUp(within.first, size);
  for (const { first, last } of spans) {
    if (last < candidate) continue;
    // All further spans begin later.
    if (first >= candidate + size) break;
    candidate = alignUp(last + 1, size);
  }
  return candidate + size - 1 <= within.last ? candidate : undefined;
}

export function insertSpan(spans: Span[], span: Span): void {
  const index = spans.findIndex(({ first }) => first >= span.first);
  spans.splice(index < 0 ? spans.length : index, 0, span);
}
