import type { BalancerItem, DashboardSite } from '../../../../lib/domain/assignment.ts';
import { PROXY_KEY_HEADER } from '../../../../lib/ingress/swarm-settings.ts';
import { nameFor } from './access-steps.ts';
import { LONGEST_STREAM_MS } from './service-sections.ts';

/** Returns the dashboard as a service. It has no name, so its requests count for no service. */
export function dashboardBalancer({ host, port, proxyKey, rootPem }: DashboardSite): BalancerItem {
  // HAProxy reads a root only with a reload, which backends with a new name cause.
  const id = rootPem === undefined ? 'dashboard' : `dashboard-${nameFor([rootPem])}`;
  const match = { host, path: '', pathKind: 'below', conditions: [], priority: Infinity } as const;
  const route = {
    name: host,
    matches: (['http', 'https'] as const).map((scheme) => ({ ...match, scheme })),
    steps: [
      { https: { status: 308, needsCertificate: false } },
      { requestHeaders: { headers: [{ name: PROXY_KEY_HEADER, value: proxyKey }] } },
    ],
    target: { port, protocol: 'https', responseTimeoutMs: LONGEST_STREAM_MS },
  } as const;
  return {
    ...{ kind: 'balancer', id, name: '', mode: 'vip', vips: [], ports: [] },
    web: { routes: [route], createdAtMs: -1 },
  };
}
