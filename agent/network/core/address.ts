import type { PortProtocol } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import {
  bytesOfAddress,
  embedAddress,
  formatAddress6,
  parseAddress,
  parseAddress6,
  parseBlock6,
  requireAddress,
} from '../../../lib/network/ip-address.ts';
import { ROUTER_POOL6 } from './names.ts';

export function ipv4Bytes(text: string): Uint8Array {
  return bytesOfAddress(requireAddress(text));
}

/** Returns the MAC address of a router or task on the overlay: `02:53:` and the IPv4 address in hexadecimal. */
export function overlayMac(address: string): string {
  return `02:53:${formatMac(ipv4Bytes(address))}`;
}

export function macBytes(mac: string): Uint8Array {
  return Uint8Array.from(mac.split(':'), (part) => Number.parseInt(part, 16));
}

export function formatMac(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(':');
}

export type Family = 4 | 6;

/** Numbers of socket(7), which equal NFPROTO_IPV4 and NFPROTO_IPV6. */
export const AF_INET = 2;
export const AF_INET6 = 10;

const ADDRESS_BYTES6 = 16;
const LINK_LOCAL_FIRST = 0xfe80n << 112n;

/** The text must be a valid address. */
export function familyOf(text: string): Family {
  return text.includes(':') ? 6 : 4;
}

export function familyNumber(family: Family): number {
  return family === 4 ? AF_INET : AF_INET6;
}

/** Returns the canonical text of an IPv6 address; null when the text is invalid. */
export function canonicalAddress6(text: string | undefined): string | null {
  const address = text === undefined ? undefined : parseAddress6(text);
  return address === undefined ? null : formatAddress6(address);
}

/** Returns the 4 or 16 bytes of an address in network order; null when the text is invalid. */
export function tryAddressBytes(text: string): Uint8Array | null {
  if (parseAddress(text) !== undefined) return ipv4Bytes(text);
  const address = parseAddress6(text);
  if (address === undefined) return null;
  return Uint8Array.from({ length: ADDRESS_BYTES6 }, (_, index) =>
    Number((address >> BigInt(8 * (ADDRESS_BYTES6 - 1 - index))) & 0xffn),
  );
}

/** Returns the bytes of a valid address. Throws INVALID_ARGUMENT for any other text. */
export function addressBytes(text: string): Uint8Array {
  const bytes = tryAddressBytes(text);
  if (bytes === null) throw new SkepError('INVALID_ARGUMENT', `"${text}" is not an IP address`);
  return bytes;
}

/** Returns the text of 4 or 16 bytes; null for other lengths. */
export function formatAddressBytes(bytes: Uint8Array): string | null {
  if (bytes.length === 4) return bytes.join('.');
  if (bytes.length !== ADDRESS_BYTES6) return null;
  return formatAddress6(bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n));
}

export function hostBlock(address: string): string {
  return `${address}/${familyOf(address) === 4 ? 32 : 128}`;
}

export function defaultBlock(family: Family): string {
  return family === 4 ? '0.0.0.0/0' : '::/0';
}

/** Returns the link-local address of a router on the overlay. Peers derive its MAC address from it. */
export function routerLinkLocal(routerAddress: string): string {
  return formatAddress6(LINK_LOCAL_FIRST | BigInt(requireAddress(routerAddress)));
}

/** Returns the IPv6 address that a node uses for its own packets on the overlay. */
export function routerAddress6(routerAddress: string): string {
  const pool = parseBlock6(ROUTER_POOL6);
  const address = parseAddress(routerAddress);
  if (pool === undefined || address === undefined) {
    throw new SkepError('INVALID_ARGUMENT', `"${routerAddress}" is not an IPv4 address`);
  }
  return formatAddress6(embedAddress(pool, address));
}

/** A port of this node that leads to one of its containers, independent of the cluster's published ports. */
export interface LocalPort {
  readonly protocol: PortProtocol;
  /** An IPv4 or IPv6 address; empty for all addresses of the node, `0.0.0.0` or `::` for all of one family. */
  readonly hostAddress: string;
  readonly hostPort: number;
  /** The container's address in the node-local pool. */
  readonly address: string;
  /** Absent when the container has no IPv6 address; `port-relay.ts` then serves IPv6 clients. */
  readonly address6?: string;
  readonly containerPort: number;
}
