// The routes of a swarm whose nodes do not serve Traefik's labels. lib/services/own-proxies.ts decides that.

import type { IngressSpec, OwnProxy, WebRoute } from '../domain/objects.ts';
import { isProtected } from './guards.ts';
import { hostsCovering } from './priorities.ts';
import type { RouteTable, ServiceRoutes } from './route-table.ts';

export const SERVE_COMMAND = 'skep swarm update --traefik-labels serve';

/** Returns why no node serves the labels; undefined if all do. */
export function whyLabelsUnserved(
  settings: IngressSpec | undefined,
  owner: OwnProxy | undefined,
): string | undefined {
  if (settings?.traefikLabels === 'ignore') return 'the swarm has --traefik-labels ignore';
  if (owner === undefined) return undefined;
  const proxy = owner.name === '' ? 'a proxy in another stack' : `service ${owner.name}`;
  return owner.isGone
    ? `the labels were for ${proxy}, which is gone and may have protected the sites`
    : `the labels are for ${proxy}`;
}

/** A cache, because the leader needs the routes after each change, and compares them by identity. */
const withheld = new WeakMap<RouteTable, RouteTable>();

/** Returns the table without the routers of labels. Those that keep requests from a domain stay as refused routes. */
export function withoutLabelRoutes(table: RouteTable): RouteTable {
  const known = withheld.get(table);
  if (known !== undefined) return known;
  const own = [...table.values()].flatMap(({ web, rules }) =>
    web.routes.filter(({ name }) => !rules.has(name)),
  );
  const ownHosts = new Set(own.flatMap(({ matches }) => matches.map(({ host }) => host)));
  const aboveOwn = new Set([...ownHosts].flatMap(hostsCovering));
  const isShared = (host: string) =>
    aboveOwn.has(host) || hostsCovering(host).some((wide) => ownHosts.has(wide));
  const withhold = (entry: ServiceRoutes): ServiceRoutes => {
    if (entry.rules.size === 0) return entry;
    const routes = entry.web.routes.flatMap((route): readonly WebRoute[] => {
      if (!entry.rules.has(route.name)) return [route];
      const matches = route.matches.filter(({ host }) => isShared(host));
      if (matches.length === 0 || !isProtected(route)) return [];
      return [{ name: route.name, matches, steps: [], refusal: "Skep does not serve Traefik's labels" }];
    });
    return { ...entry, web: { ...entry.web, routes }, ignored: [] };
  };
  const result = new Map([...table].map(([id, entry]) => [id, withhold(entry)]));
  withheld.set(table, result);
  return result;
}
