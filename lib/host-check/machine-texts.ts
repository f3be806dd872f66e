import { formatAddress, formatAddress6 } from '../network/ip-address.ts';
import type { FilterChain, FirewallFacts, PortHolder } from './host-facts.ts';
import { parseProcNetNumber } from './route-table.ts';

/** Returns the file system of a path from /proc/self/mountinfo (proc_pid_mountinfo(5)). */
export function mountOf(mountinfo: string, path: string): { fileSystem: string; isReadOnly: boolean } {
  let found = { fileSystem: '', isReadOnly: false };
  let longestMountPoint = -1;
  for (const line of mountinfo.split('\n')) {
    const [before = '', after = ''] = line.split(' - ');
    const [, , , , escaped = '', options = ''] = before.split(' ');
    const mountPoint = escaped.replace(/\\([0-7]{3})/g, (_, octal: string) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    const containsPath =
      mountPoint !== '' && `${path}/`.startsWith(mountPoint === '/' ? '/' : `${mountPoint}/`);
    // A later mount at the same path hides earlier ones.
    if (!containsPath || mountPoint.length < longestMountPoint) continue;
    longestMountPoint = mountPoint.length;
    const [fileSystem = '', , superblockOptions = ''] = after.split(' ');
    const isReadOnly = [options, superblockOptions].some((words) => words.split(',').includes('ro'));
    found = { fileSystem, isReadOnly };
  }
  return found;
}

/** Formats a hexadecimal address from /proc/net; empty for the wildcard address. IPv6 addresses stay hexadecimal. */
function addressText(hex: string): string {
  if (/^0+$/.test(hex)) return '';
  return hex.length === 8 ? formatAddress(parseProcNetNumber(hex)) : hex;
}

export interface ListeningSocket {
  readonly protocol: PortHolder['protocol'];
  readonly port: number;
  /** Empty for all addresses. */
  readonly address: string;
  readonly inode: string;
}

/** Formats an address of either version from /proc/net. An IPv6 address is four numbers in the machine's byte order. */
function fullAddressText(hex: string): string {
  const words = (hex.match(/.{8}/g) ?? []).map(parseProcNetNumber);
  const address = words.reduce((sum, word) => (sum << 32n) | BigInt(word), 0n);
  const isIpv4 = words.length === 1 || address >> 32n === 0xffffn;
  return isIpv4 ? formatAddress(words.at(-1) ?? 0) : formatAddress6(address);
}

/** States in /proc/net: a listening TCP socket, and an unconnected UDP socket. */
const LISTENING_STATE: Readonly<Record<PortHolder['protocol'], string>> = { tcp: '0A', udp: '07' };

function socketsOf(
  table: string,
  protocol: PortHolder['protocol'],
  format: (hex: string) => string,
): readonly ListeningSocket[] {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/);
    const [address = '', hexPort = ''] = local.split(':');
    if (state !== LISTENING_STATE[protocol]) return [];
    return [{ protocol, port: Number.parseInt(hexPort, 16), address: format(address), inode }];
  });
}

/** Returns the sockets that listen on one of the ports, from a table of /proc/net. */
export function listeningSockets(
  table: string,
  protocol: PortHolder['protocol'],
  ports: readonly number[],
): readonly ListeningSocket[] {
  return socketsOf(table, protocol, addressText).filter(({ port }) => ports.includes(port));
}

/** Returns all listening sockets of a table, with `0.0.0.0` or `::` for all addresses. */
export function allListeningSockets(
  table: string,
  protocol: PortHolder['protocol'],
): readonly ListeningSocket[] {
  return socketsOf(table, protocol, fullAddressText);
}

interface ListedChain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook?: string;
  readonly policy?: string;
}

/** Returns the chains that packets to and through the node pass, from `nft -j list chains`. */
export function firewallOf(listing: string): {
  readonly chains: readonly FilterChain[];
  readonly hasUfw: boolean;
} {
  const { nftables } = JSON.parse(listing) as {
    readonly nftables: readonly { readonly chain?: ListedChain }[];
  };
  const all = nftables.flatMap(({ chain }) => (chain === undefined ? [] : [chain]));
  const chains = all.flatMap(({ family, table, name, hook, policy }): readonly FilterChain[] =>
    hook === 'input' || hook === 'forward'
      ? [{ family, table, name, hook, policy: policy === 'drop' ? 'drop' : 'accept' }]
      : [],
  );
  return { chains, hasUfw: all.some(({ name }) => name === 'ufw-user-input') };
}

/** Returns the ranges of TCP ports that rules accept, from `iptables -S`. Skep's own rules do not count. */
export function acceptedPorts(listing: string): NonNullable<FirewallFacts['openPorts']> {
  const rules = listing.matchAll(/^-A (?!SKEP-).* -p tcp .*--dports? ([\d,:]+) .*-j \S*accept/gim);
  return [...rules]
    .flatMap(([, list = '']) => list.split(','))
    .map((range) => range.split(':').map(Number))
    .map(([first = 0, last = first]) => [first, last]);
}

/** Reports whether systemd-networkd keeps the policy rules of other programs, from its configuration files in order. */
export function networkdKeepsRules(files: readonly string[]): boolean {
  const words = files.flatMap((text) => [
    ...text.matchAll(/^\s*ManageForeignRoutingPolicyRules\s*=\s*(\S*)/gim),
  ]);
  return /^(?:no|n|false|f|off|0)$/i.test(words.at(-1)?.[1] ?? '');
}

/** Reports whether NetworkManager is configured to ignore the interfaces of tasks. */
export function networkManagerIgnoresTasks(files: readonly string[]): boolean {
  return files.some((text) => /^\s*[^#;\s].*interface-name:skt\*/m.test(text));
}
