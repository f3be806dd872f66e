import { parseAddress, parseAddress6 } from '../../../../lib/network/ip-address.ts';
import { DNS_PORT } from '../../core/names.ts';

export interface Resolver {
  readonly address: string;
  readonly port: number;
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

/** A resolver that did not answer is tried last for this long. */
export const AVOIDED_MS = 30_000;
/** The maximum number of avoided resolvers. A node has at most three, but tasks can configure their own. */
const MAX_REMEMBERED = 256;

/** Maps a `resolverKey` to the time until which that resolver is tried last. */
export type Avoided = ReadonlyMap<string, number>;

export function resolverKey({ address, port }: Resolver): string {
  return `${address} ${port}`;
}

/** Returns the resolvers as configured, except that recently silent ones come last. */
export function orderResolvers(
  resolvers: readonly Resolver[],
  avoided: Avoided,
  nowMs: number,
): readonly Resolver[] {
  const isAvoided = (resolver: Resolver) => (avoided.get(resolverKey(resolver)) ?? 0) > nowMs;
  return [...resolvers.filter((resolver) => !isAvoided(resolver)), ...resolvers.filter(isAvoided)];
}

/** Returns the resolvers to avoid after `resolver` has answered a query or not. */
export function afterAttempt(
  avoided: Avoided,
  resolver: Resolver,
  hasAnswered: boolean,
  nowMs: number,
): Avoided {
  const key = resolverKey(resolver);
  if (hasAnswered && !avoided.has(key)) return avoided;
  const next = new Map(avoided);
  next.delete(key);
  if (!hasAnswered) next.set(key, nowMs + AVOIDED_MS);
  const oldest = next.keys().next();
  if (next.size > MAX_REMEMBERED && !oldest.done) next.delete(oldest.value);
  return next;
}
