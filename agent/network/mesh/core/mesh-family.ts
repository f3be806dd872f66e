import { parseAddress } from '../../../../lib/network/ip-address.ts';
import { AF_INET, AF_INET6, canonicalAddress6, routerAddress6 } from '../../core/address.ts';
import { GATEWAY_ADDRESS, GATEWAY_ADDRESS6 } from '../../core/names.ts';

/** The address families. Each has a table of its own, with the same sets, maps and chains. */
export type MeshFamily = 'ip' | 'ip6';

export const MESH_FAMILIES: readonly MeshFamily[] = ['ip', 'ip6'];

export const FAMILY_NUMBERS: Readonly<Record<MeshFamily, number>> = { ip: AF_INET, ip6: AF_INET6 };

/** The nft keywords and addresses that differ between the families. */
export interface FamilySyntax {
  readonly addressType: string;
  /** The name of ICMP as a protocol and in `reject with`. */
  readonly icmp: string;
  readonly loopback: string;
  /** Other addresses that are only valid on one link or node. */
  readonly localAddresses: string;
  readonly gateway: string;
  /** The addresses at which tasks reach only their own node. */
  readonly nodeAddresses: string;
}

export const FAMILY_SYNTAX: Readonly<Record<MeshFamily, FamilySyntax>> = {
  ip: {
    addressType: 'ipv4_addr',
    icmp: 'icmp',
    loopback: '127.0.0.0/8',
    localAddresses: '169.254.0.0/16',
    gateway: GATEWAY_ADDRESS,
    nodeAddresses: GATEWAY_ADDRESS,
  },
  ip6: {
    addressType: 'ipv6_addr',
    icmp: 'icmpv6',
    loopback: '::1',
    localAddresses: `fe80::/10, ${GATEWAY_ADDRESS6}`,
    gateway: GATEWAY_ADDRESS6,
    nodeAddresses: `{ fe80::/10, ff00::/8, ${GATEWAY_ADDRESS6} }`,
  },
};

/** Returns an address of this family in the form in which nft lists it; null for any other text. */
export function canonicalAddress(family: MeshFamily, text: string | undefined): string | null {
  if (text === undefined) return null;
  if (family === 'ip') return parseAddress(text) === undefined ? null : text;
  return canonicalAddress6(text);
}

/** Converts a node's IPv4 address on the overlay to its address in this family. */
export function routerIn(family: MeshFamily, router: string): string {
  return family === 'ip' ? router : routerAddress6(router);
}
