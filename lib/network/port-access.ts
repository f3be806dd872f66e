import type { PortAccess, PortConfig } from '../domain/objects.ts';
import { formatAddress, formatAddress6, parseSubnet, type Subnet, subnetsOverlap } from './ip-address.ts';

/*
 * Who can reach a published port of a service, and on which addresses. A range is the text of an IP address or of a
 * block of them. A list with ranges of one IP version closes the port for the other version.
 */

export type IpVersion = 4 | 6;

/** Host addresses that mean all addresses of both IP versions. */
export const EVERY_ADDRESS: readonly string[] = ['', '0.0.0.0', '::'];

const LOOPBACK: Readonly<Record<IpVersion, string>> = { 4: '127.0.0.0/8', 6: '::1' };
const EVERYTHING: Readonly<Record<IpVersion, string>> = { 4: '0.0.0.0/0', 6: '::/0' };
const VERSIONS: readonly IpVersion[] = [4, 6];

export function versionOfRange(range: string): IpVersion {
  return range.includes(':') ? 6 : 4;
}

function subnetOf(range: string): Subnet | undefined {
  return parseSubnet(range.includes('/') ? range : `${range}/${versionOfRange(range) === 4 ? 32 : 128}`);
}

function prefixLengthOf(subnet: Subnet): number {
  return ('v4' in subnet ? subnet.v4 : subnet.v6).prefixLength;
}

/** Returns a range as it is stored: without host bits, and one address without a length. Undefined if it is invalid. */
export function canonicalRange(text: string): string | undefined {
  const subnet = subnetOf(text);
  if (subnet === undefined) return undefined;
  const first = 'v4' in subnet ? formatAddress(subnet.v4.first) : formatAddress6(subnet.v6.first);
  const length = prefixLengthOf(subnet);
  return length === ('v4' in subnet ? 32 : 128) ? first : `${first}/${length}`;
}

/** Reports whether all addresses of `inner` are in `outer`; false if one of them is invalid. */
export function rangeContains(outer: string, inner: string): boolean {
  const [large, small] = [subnetOf(outer), subnetOf(inner)];
  if (large === undefined || small === undefined) return false;
  return subnetsOverlap(large, small) && prefixLengthOf(large) <= prefixLengthOf(small);
}

/** Returns the ranges of the addresses that are in both lists. */
export function commonRanges(one: readonly string[], other: readonly string[]): readonly string[] {
  const within = (ranges: readonly string[], all: readonly string[]) =>
    ranges.filter((range) => all.includes(range) || all.some((outer) => rangeContains(outer, range)));
  return [...new Set([...within(one, other), ...within(other, one)])];
}

export function isLoopback(range: string): boolean {
  return rangeContains(LOOPBACK[versionOfRange(range)], range);
}

/** Returns the ranges of a list for one IP version, without overlaps; null if the list allows all its addresses. */
export function rangesIn(list: readonly string[], version: IpVersion): readonly string[] | null {
  if (list.length === 0) return null;
  const canonical = new Set(list.flatMap((range) => canonicalRange(range) ?? []));
  const ranges = [...canonical].filter((range) => versionOfRange(range) === version);
  if (ranges.includes(EVERYTHING[version])) return null;
  const blocks = ranges.filter((range) => range.includes('/'));
  return ranges.filter((range) => !blocks.some((block) => block !== range && rangeContains(block, range)));
}

/**
 * Returns who can reach the port at an address of a node: everybody, the clients in a list of ranges, or nobody, which
 * is an empty list. Only the node's own processes can reach a loopback address, whatever the result.
 */
export function clientsAt(
  { access }: Pick<PortConfig, 'access'>,
  nodeAddress: string,
): 'everybody' | readonly string[] {
  const version = versionOfRange(nodeAddress);
  const addresses = rangesIn(access?.addresses ?? [], version);
  if (addresses !== null && !addresses.some((range) => rangeContains(range, nodeAddress))) return [];
  return rangesIn(access?.clients ?? [], version) ?? 'everybody';
}

function covers(outer: readonly string[] | null, inner: readonly string[] | null): boolean {
  if (outer === null || inner === null) return outer === null;
  return inner.every((range) => outer.some((other) => rangeContains(other, range)));
}

/** Reports whether `after` may let a connection through that `before` refuses. */
export function isWider(after: PortAccess | undefined, before: PortAccess | undefined): boolean {
  return VERSIONS.some((version) => {
    const [addresses, clients] = [after?.addresses, after?.clients].map((list) =>
      rangesIn(list ?? [], version),
    );
    if (addresses?.length === 0 || clients?.length === 0) return false;
    // No list of clients lets other machines reach a loopback address.
    if (addresses?.every(isLoopback)) return false;
    return (
      !covers(rangesIn(before?.addresses ?? [], version), addresses ?? null) ||
      !covers(rangesIn(before?.clients ?? [], version), clients ?? null)
    );
  });
}

/** Formats the part before a port number: `*`, `127.0.0.1`, `[::1]`, or several as `{127.0.0.1 [::1]}`. */
export function formatHostAddresses(access: PortAccess | undefined): string {
  const texts = (access?.addresses ?? []).map((range) =>
    versionOfRange(range) === 6 ? `[${range}]` : range,
  );
  return texts.length > 1 ? `{${texts.join(' ')}}` : (texts[0] ?? '*');
}

/** Describes who can reach a port, to follow "is open": `to 10.0.0.0/8 on all addresses`. */
export function describeAccess(access: PortAccess | undefined): string {
  const { addresses = [], clients = [] } = access ?? {};
  if (addresses.length > 0 && addresses.every(isLoopback))
    return `to each node's own processes on ${addresses.join(', ')}`;
  return `to ${clients.join(', ') || 'everybody'} on ${addresses.join(', ') || 'all addresses'}`;
}

/** Reports whether visitors reach the port, but only on the nodes that run a task of the service. */
export function needsLocalTask({ publishMode, policy, access }: PortConfig): boolean {
  const { addresses = [] } = access ?? {};
  if (addresses.length > 0 && addresses.every(isLoopback)) return false;
  return publishMode === 'host' || policy === 'local-only';
}
