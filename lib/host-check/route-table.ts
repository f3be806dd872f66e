import {
  blockContaining,
  blockContains,
  blocksOverlap,
  blocksOverlap6,
  formatBlock,
  formatBlock6,
  parseAddress,
  parseBlock,
  parseBlock6,
} from '../network/ip-address.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../network/link-names.ts';

/** The most routes that a node reports. Only routers have more. */
export const MAX_HOST_ROUTES = 64;

/** Flags of the kernel's tables (linux/route.h, linux/ipv6_route.h). */
const UP = 0x1;
const REJECT = 0x200;
const LOCAL_OR_ANYCAST = 0x8010_0000;

/** Overlay networks never use these blocks: link-local, loopback, multicast. */
const EXCLUDED = ['169.254.0.0/16', '127.0.0.0/8', '224.0.0.0/3'].flatMap((text) => parseBlock(text) ?? []);
const EXCLUDED_6 = ['fe80::/10', '::/32', 'ff00::/8'].flatMap((text) => parseBlock6(text) ?? []);

interface Route {
  readonly text: string;
  readonly prefixLength: number;
}

/** Reports whether Skep created the interface, or it is the loopback. */
export function isIgnored(link: string): boolean {
  return link.startsWith(OVERLAY_LINK.slice(0, 4)) || link.startsWith(TASK_LINK_PREFIX) || link === 'lo';
}

/** Parses a number in /proc/net, which is in the machine's byte order: little-endian. */
export function parseProcNetNumber(hex: string): number {
  const bytes = hex.match(/../g) ?? [];
  return bytes.reduceRight((sum, byte) => sum * 256 + Number.parseInt(byte, 16), 0);
}

function route4(line: string): Route | undefined {
  const [link = '', destination = '', , flags = '', , , , mask = ''] = line.split(/\s+/);
  if (!/^[0-9A-F]{8}$/.test(destination) || !/^[0-9A-F]{8}$/.test(mask) || isIgnored(link)) return undefined;
  const flagBits = Number.parseInt(flags, 16);
  if ((flagBits & UP) === 0 || (flagBits & REJECT) !== 0) return undefined;
  const prefixLength = parseProcNetNumber(mask).toString(2).replaceAll('0', '').length;
  const block = blockContaining(parseProcNetNumber(destination), prefixLength);
  if (prefixLength === 0 || EXCLUDED.some((other) => blocksOverlap(other, block))) return undefined;
  return { text: formatBlock(block), prefixLength };
}

function route6(line: string): Route | undefined {
  const [destination = '', length = '', , , , , , , flags = '', link = ''] = line.trim().split(/\s+/);
  if (!/^[0-9a-f]{32}$/.test(destination) || isIgnored(link)) return undefined;
  const flagBits = Number.parseInt(flags, 16);
  // Bitwise operators use signed 32-bit numbers, which is enough for these flags.
  if ((flagBits & UP) === 0 || (flagBits & (REJECT | LOCAL_OR_ANYCAST)) !== 0) return undefined;
  const prefixLength = Number.parseInt(length, 16);
  const block = { first: BigInt(`0x${destination}`), prefixLength };
  if (prefixLength === 0 || EXCLUDED_6.some((other) => blocksOverlap6(other, block))) return undefined;
  return { text: formatBlock6(block), prefixLength };
}

/** The addresses that a machine needs, whatever its routes say. */
export interface NeededAddresses {
  readonly own: readonly { readonly link: string; readonly address: string }[];
  /** The text of resolv.conf, and of the one that lists the servers behind a local resolver. */
  readonly resolvConf: string;
}

/** Returns the own addresses, gateways and name servers that only the default route covers, or none. */
function singleAddresses(
  table4: string,
  routes: readonly Route[],
  { own, resolvConf }: NeededAddresses,
): readonly Route[] {
  const gateways = table4.split('\n').flatMap((line) => {
    const [link = '', , gateway = ''] = line.split(/\s+/);
    return /^[0-9A-F]{8}$/.test(gateway) && !isIgnored(link) ? parseProcNetNumber(gateway) : [];
  });
  const named = [
    ...own.flatMap(({ link, address }) => (isIgnored(link) ? [] : address)),
    ...[...resolvConf.matchAll(/^\s*nameserver\s+(\S+)/gm)].map(([, address = '']) => address),
  ];
  const covered = [...EXCLUDED, ...routes.flatMap(({ text }) => parseBlock(text) ?? [])];
  return [...gateways, ...named.flatMap((text) => parseAddress(text) ?? [])]
    .filter((address) => address !== 0 && !covered.some((block) => blockContains(block, address)))
    .map((first) => ({ text: formatBlock({ first, prefixLength: 32 }), prefixLength: 32 }));
}

/**
 * Returns the subnets that a node reaches without Skep, from `/proc/net/route` and `/proc/net/ipv6_route`: without
 * default routes but with the needed addresses behind them, most specific first, at most {@link MAX_HOST_ROUTES}.
 */
export function hostRoutesOf(
  table4: string,
  table6: string,
  needed: NeededAddresses = { own: [], resolvConf: '' },
): readonly string[] {
  const mostSpecificFirst = (routes: readonly (Route | undefined)[]): readonly string[] => {
    const lengths = new Map(routes.flatMap((route) => (route ? [[route.text, route.prefixLength]] : [])));
    return [...lengths]
      .sort((left, right) => right[1] - left[1] || (left[0] < right[0] ? -1 : 1))
      .map(([text]) => text);
  };
  const routes4 = table4.split('\n').flatMap((line) => route4(line) ?? []);
  const all4 = mostSpecificFirst([...routes4, ...singleAddresses(table4, routes4, needed)]);
  const all6 = mostSpecificFirst(table6.split('\n').map(route6));
  // Half of the list is for IPv6, or more if there are few IPv4 routes.
  const count6 = Math.min(all6.length, Math.max(MAX_HOST_ROUTES / 2, MAX_HOST_ROUTES - all4.length));
  return [...all4.slice(0, MAX_HOST_ROUTES - count6), ...all6.slice(0, count6)];
}

/** Returns the interface of the preferred default route in /proc/net/route; empty without one. */
export function defaultLinkOf(table: string): string {
  const routes = table.split('\n').map((line) => line.split(/\s+/));
  const defaults = routes.filter(([, , , , , , , mask]) => mask === '00000000');
  return defaults.sort((left, right) => Number(left[6]) - Number(right[6]))[0]?.[0] ?? '';
}
