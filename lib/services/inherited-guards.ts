// A service that a deploy gives the site of another one also gets its guards, until a deploy of it has succeeded.

import type { IngressSpec, InheritedSite, Service, WebMatch } from '../domain/objects.ts';
import { webSettingsOf } from '../ingress/ingress.ts';
import { addressOfMatch, replaceLabels } from '../ingress/mixed-routes.ts';
import { type RouteTable, routeTable } from '../ingress/route-table.ts';
import { guardedRoutes, withRoutes } from './serving-guards.ts';

function asPredecessor(service: Service, { labels, ingress }: InheritedSite): Service {
  const { ingress: _, ...spec } = service.spec;
  const own = webSettingsOf(spec).labels;
  return {
    ...service,
    spec: { ...spec, labels: replaceLabels(spec.labels, own, labels), ...(ingress && { ingress }) },
  };
}

/** Returns the same table if no route gets another guard. */
export function withInheritedGuards(
  table: RouteTable,
  services: readonly Service[],
  settings: IngressSpec | undefined,
): RouteTable {
  let result = table;
  for (const service of services) {
    for (const site of service.inheritedSites?.items ?? []) {
      const { id } = service;
      const earlier = services.map((one) => (one === service ? asPredecessor(one, site) : one));
      const [old, entry] = [routeTable(earlier, settings).get(id), result.get(id)];
      if (old === undefined || entry === undefined) continue;
      const guarded = guardedRoutes(id, old, entry);
      const isTaken = (match: WebMatch) => site.addresses.includes(addressOfMatch(match));
      const rules = new Map(entry.rules);
      const routes = entry.web.routes.flatMap((route, at) => {
        const [stricter = route, taken] = [guarded[at], route.matches.filter(isTaken)];
        if (stricter === route || taken.length === 0) return route;
        if (taken.length === route.matches.length) return stricter;
        const [name, rule] = [`${route.name} (${taken.map(addressOfMatch)[0]})`, rules.get(route.name)];
        if (rule !== undefined) rules.set(name, rule);
        return [
          { ...route, matches: route.matches.filter((match) => !isTaken(match)) },
          { ...stricter, name, matches: taken },
        ];
      });
      const next = withRoutes(entry, routes);
      if (next !== entry) result = new Map(result).set(id, { ...next, rules });
    }
  }
  return result;
}
