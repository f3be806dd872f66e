// The settings for the web requests of all services (`IngressSpec`).

import { isSilent, nodeName } from '../cluster/nodes.ts';
import type { IngressSpec, Labels, Node } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import type { HostPort } from '../network/host-port.ts';
import { formatBlock, formatBlock6, parseAddress, parseSubnet } from '../network/ip-address.ts';
import { invalid, quote } from '../text/requirements.ts';

export const BLANK_INGRESS_SPEC: IngressSpec = { trustedProxies: [], entryPoints: {}, middlewares: {} };

export const LABEL_SETTINGS = ['serve', 'ignore'] as const;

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

/** The name for which a manager shows the nodes a certificate of the dashboard's root, even if browsers get another. */
export const DASHBOARD_SERVER_NAME = 'dashboard.skep.invalid';

/** The request header with `DashboardSite.proxyKey`, in lowercase. */
export const PROXY_KEY_HEADER = 'skep-proxy-key';

/**
 * Returns where all nodes reach the dashboard; undefined if no manager serves it to them. All nodes use the oldest
 * manager that answers, because a session is only valid on one.
 */
export function dashboardServer(nodes: Iterable<Node>): (HostPort & { readonly node: Node }) | undefined {
  return [...nodes]
    .filter(({ spec }) => spec.role === 'manager')
    .sort(
      (left, right) =>
        Number(isSilent(left)) - Number(isSilent(right)) ||
        left.createdAtMs - right.createdAtMs ||
        left.id.localeCompare(right.id),
    )
    .map((node) => {
      const [, host = '', port] = /^(.*):(\d{1,5})$/.exec(node.description?.dashboardAddress ?? '') ?? [];
      return { host, port: Number(port), node };
    })
    .find(({ host }) => parseAddress(host) !== undefined && !/^(?:127|0)\./.test(host));
}

/** Returns a warning if nodes cannot get changes of routes. Their HAProxy outlives the daemon, and keeps serving. */
export function absentNodeWarnings(nodes: Iterable<Node>): readonly string[] {
  const absent = [...nodes].filter(
    ({ status, description }) =>
      description?.webServer !== undefined && ['down', 'disconnected'].includes(status.state),
  );
  if (absent.length === 0) return [];
  return [
    `the managers cannot reach ${shortList(absent.map(nodeName))}: HAProxy may still run there, and serve sites without the protection that they got since`,
  ];
}
