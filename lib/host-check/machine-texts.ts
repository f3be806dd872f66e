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

/** The chains of nftables, and configuration files of firewall programs; null for a missing file. */
export interface FirewallTexts {
  /** `nft -j list chains` */
  readonly listing: string;
  /** /etc/ufw/user.rules */
  readonly ufwRules: string | null;
  /** /etc/firewalld/zones/trusted.xml */
  readonly trustedZone: string | null;
}

/** Returns the chains that packets to and through the node pass, and the firewall programs that block them. */
export function firewallOf(
  { listing, ufwRules, trustedZone }: FirewallTexts,
  apiPort: number,
): Pick<FirewallFacts, 'chains' | 'ufwBlocks' | 'firewalldBlocks'> {
  const { nftables } = JSON.parse(listing) as {
    readonly nftables: readonly { readonly chain?: ListedChain }[];
  };
  const all = nftables.flatMap(({ chain }) => (chain === undefined ? [] : [chain]));
  const chains = all.flatMap(({ family, table, name, hook, policy }): readonly FilterChain[] =>
    hook === 'input' || hook === 'forward'
      ? [{ family, table, name, hook, policy: policy === 'drop' ? 'drop' : 'accept' }]
      : [],
  );
  const isAllowed = new RegExp(`^-A .*\\b${apiPort}\\b.* -j ACCEPT`, 'm').test(ufwRules ?? '');
  return {
    chains,
    ufwBlocks: all.some(({ name }) => name === 'ufw-user-input') && !isAllowed,
    firewalldBlocks: all.some(({ table }) => table === 'firewalld') && !trustedZone?.includes('"skt+"'),
  };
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
