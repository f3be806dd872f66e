import { parseAddress, parseAddress6 } from '../../../../lib/network/ip-address.ts';
import { DNS_PORT } from '../../core/names.ts';

export interface Resolver {
  readonly address: string;
  readonly port: number;
}

/** The resolvers for names outside the cluster. */
export interface Upstreams {
  readonly ofNode: readonly Resolver[];
  /** Those of `--dns`, by the IPv4 addresses of the containers. */
  readonly ofClients: ReadonlyMap<string, readonly Resolver[]>;
}

/** The C library uses only the first three name servers (resolv.conf(5)). */
const MAX_RESOLVERS = 3;

/** The default of resolv.conf(5) when it names no server. */
const DEFAULT_SERVER = '127.0.0.1';

/** Returns at most three resolvers. `exclude` is the server's own address, which would cause a loop. */
export function parseResolvers(resolvConf: string, exclude: string): readonly Resolver[] {
  const named = namedServers(resolvConf);
  return resolversAt(named.length === 0 ? [DEFAULT_SERVER] : named, exclude);
}

function namedServers(resolvConf: string): readonly string[] {
  return resolvConf.split('\n').flatMap((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1] ?? []);
}

/** Returns the name servers that a container can reach directly, so no loopback or link-local addresses. */
export function externalServers(resolvConf: string, exclude: string): readonly string[] {
  const isExternal = (address: string) => !/^127\.|^::1$|%/.test(address);
  return resolversAt(namedServers(resolvConf).filter(isExternal), exclude).map(({ address }) => address);
}

/** Returns at most three resolvers. Invalid addresses and `exclude` are left out. */
export function resolversAt(addresses: readonly string[], exclude: string): readonly Resolver[] {
  return addresses
    .filter((address) => address !== exclude && isAddress(address))
    .slice(0, MAX_RESOLVERS)
    .map((address) => ({ address, port: DNS_PORT }));
}

/** A link-local IPv6 address may end with `%` and an interface. */
function isAddress(text: string): boolean {
  const [address = '', ...zone] = text.split('%');
  if (parseAddress6(address) !== undefined) return zone.length <= 1;
  return zone.length === 0 && parseAddress(address) !== undefined;
}
