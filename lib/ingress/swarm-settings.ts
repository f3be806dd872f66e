// The settings for the web requests of all services (`IngressSpec`).

import type { IngressSpec, Labels, Node } from '../domain/objects.ts';
import { splitHostPort } from '../network/host-port.ts';
import { formatBlock, formatBlock6, parseAddress, parseSubnet } from '../network/ip-address.ts';
import { invalid, quote } from '../text/requirements.ts';

export const BLANK_INGRESS_SPEC: IngressSpec = { trustedProxies: [], entryPoints: {}, middlewares: {} };

export const ENTRY_POINT_KINDS: readonly string[] = ['http', 'https', 'none'];

/** Returns an address or a CIDR block in the one form in which it is stored. Throws INVALID_ARGUMENT. */
export function parseProxy(text: string): string {
  const subnet = parseSubnet(text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`);
  if (subnet !== undefined) return 'v4' in subnet ? formatBlock(subnet.v4) : formatBlock6(subnet.v6);
  throw invalid(
    'trusted proxy',
    `${quote(text)} is not an IP address or CIDR block`,
    'use the addresses from which the proxy connects, such as 10.0.0.0/24',
  );
}

/** Returns the name in a key of `IngressSpec.middlewares`, in lowercase, as routers find it. */
export function middlewareNameOf(key: string): string {
  return (key.split('.', 1)[0] ?? '').toLowerCase();
}

export function middlewareNames(middlewares: Labels): readonly string[] {
  return [...new Set(Object.keys(middlewares).map(middlewareNameOf))].sort();
}

/** `names` are in lowercase. */
export function withoutMiddlewares(middlewares: Labels, names: readonly string[]): Labels {
  const removed = new Set(names);
  return Object.fromEntries(
    Object.entries(middlewares).filter(([key]) => !removed.has(middlewareNameOf(key))),
  );
}

/** The request header with `DashboardSite.proxyKey`, in lowercase. */
export const PROXY_KEY_HEADER = 'skep-proxy-key';

export interface DashboardServers {
  readonly addresses: readonly string[];
  readonly port: number;
}

/**
 * Returns where all nodes can reach the dashboard; undefined if no manager serves it there. The managers keep their
 * order, because a session is only valid on one of them. Those with another port than the first are left out.
 */
export function dashboardServers(nodes: Iterable<Node>): DashboardServers | undefined {
  const servers = [...nodes]
    .filter(({ spec }) => spec.role === 'manager')
    .sort((left, right) => left.createdAtMs - right.createdAtMs || left.id.localeCompare(right.id))
    .flatMap(({ description, status }) => {
      if (description?.dashboardAddress === undefined) return [];
      const { host: address, port } = splitHostPort(description.dashboardAddress, 0);
      const isReachable = parseAddress(address) !== undefined && !address.startsWith('127.');
      return isReachable ? [{ address, port, isDown: status.state === 'down' }] : [];
    });
  const alive = servers.filter(({ isDown }) => !isDown);
  const chosen = alive.length > 0 ? alive : servers;
  const port = chosen[0]?.port;
  if (port === undefined) return undefined;
  return { addresses: chosen.filter((server) => server.port === port).map(({ address }) => address), port };
}
