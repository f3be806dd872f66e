import { invalidArgument } from '../../lib/errors.ts';
import { CLIENT_HOST, gatewayAddress, hostAddress, hostNumber } from './names.ts';

/**
 * The routers that a test host can be behind.
 *
 * - `one-to-one`: the router passes everything for its public address to the host, as in many clouds.
 * - `hairpin`: the same, and the host can reach its own public address.
 * - `masquerade`: only the host can open connections, as in a home or an office.
 */
export const NAT_KINDS = ['one-to-one', 'hairpin', 'masquerade'] as const;
export type NatKind = (typeof NAT_KINDS)[number];

/** The kind of router, by the name of the host behind it. */
export type Routers = Readonly<Record<string, NatKind>>;

/** The addressing of a playground. With routers, its switch stands for the internet. */
export interface Layout {
  /** The third byte of 172.30.x.0/24. */
  readonly subnet: number;
  /** Absent = no host is behind a router. */
  readonly nat?: Routers;
  /** The hosts reach only each other. They still answer the machine. */
  readonly isOffline?: boolean;
}

/** A block for documentation (RFC 5737). The machine has no address in it, so it stays inside the playground. */
const INTERNET = '203.0.113';

/** Parses `HOST=KIND` entries. Throws INVALID_ARGUMENT. */
export function parseRouters(entries: readonly string[]): Routers {
  const routers = entries.map((entry) => {
    const [, host = '', text] = /^(.*)=(.*)$/.exec(entry) ?? [];
    const kind = NAT_KINDS.find((each) => each === text);
    if (kind !== undefined && hostNumber(host) !== undefined) return [host, kind] as const;
    throw invalidArgument(`invalid router "${entry}"`, {
      help: `write HOST=KIND, such as h2=one-to-one; the kinds are ${NAT_KINDS.join(', ')}`,
    });
  });
  return Object.fromEntries(routers);
}

/** Returns the address that other hosts see of a host: that of its router, if it has one. */
export function outerAddress({ subnet, nat }: Layout, host: string): string {
  const address = hostAddress(subnet, host);
  return nat === undefined ? address : address.replace(/^.*(?=\.)/, INTERNET);
}

/** Returns the gateway of the hosts and routers at the switch. */
export function outerGateway({ subnet, nat }: Layout): string {
  return nat === undefined ? gatewayAddress(subnet) : `${INTERNET}.1`;
}

/** Returns the addresses in the private network between a host and its router. */
export function privateAddresses(host: string): { readonly router: string; readonly host: string } {
  const prefix = `192.168.${hostNumber(host) ?? 0}`;
  return { router: `${prefix}.1`, host: `${prefix}.2` };
}

/** Returns the address that a host gives the other nodes. */
export function advertisedAddress(layout: Layout, host: string): string {
  return layout.nat?.[host] === 'masquerade' ? privateAddresses(host).host : outerAddress(layout, host);
}

/** Reports whether the swarm needs encryption, because a host cannot accept connections. */
export function needsEncryption({ nat = {} }: Layout): boolean {
  return Object.values(nat).includes('masquerade');
}

/** Throws INVALID_ARGUMENT if a router is for a host that does not exist. */
export function checkRouters(routers: Routers, hosts: readonly string[]): void {
  const unknown = Object.keys(routers).find((host) => !hosts.includes(host));
  if (unknown === undefined) return;
  throw invalidArgument(`cannot put ${unknown} behind a router: the playground has no such host`, {
    help: `its nodes are ${hosts.filter((host) => host !== CLIENT_HOST).join(', ')}`,
  });
}

/** Returns the rules of nftables for a router with the interfaces `wan` and `lan`. */
export function routerRules(kind: NatKind, outer: string, inner: string): string {
  const mapped = `ip daddr ${outer} dnat to ${inner}`;
  const arriving = { 'one-to-one': `iifname wan ${mapped}`, hairpin: mapped, masquerade: '' }[kind];
  return `table ip router {
  chain prerouting { type nat hook prerouting priority dstnat; ${arriving}
  }
  chain postrouting { type nat hook postrouting priority srcnat; ip saddr ${inner} snat to ${outer}; }
  chain input { type filter hook input priority filter; ip daddr ${outer} drop; }
  chain forward { type filter hook forward priority filter; iifname wan ct state new ct status ! dnat drop; }
}
`;
}
