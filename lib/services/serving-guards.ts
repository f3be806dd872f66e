// Routes change at once, but tasks do not. So a guard that a new version drops stays while the old version may answer.

import type { IngressSpec, Service, WebRoute } from '../domain/objects.ts';
import { type Handover, renamedHandovers } from '../ingress/changed-requests.ts';
import { guardedHandovers } from '../ingress/guarded-requests.ts';
import { droppedKinds, isProtected, widenedLists, withGuardsOf } from '../ingress/guards.ts';
import { webSettingsOf } from '../ingress/ingress.ts';
import { covers, isSameAddress } from '../ingress/matches.ts';
import { type RouteTable, routeTable } from '../ingress/route-table.ts';
import { isSameData } from '../same-data.ts';
import { mayServePrevious } from './release.ts';

/** The requests of a removed path that fall to a wider route are a matter of closed-paths.ts. */
function isSamePlace({ before, after }: Handover): boolean {
  const remains = after.service.web.routes.some(({ matches }) =>
    matches.some((match) => isSameAddress(match, before.match)),
  );
  return remains || covers(before.match, { ...after.match, scheme: before.match.scheme });
}

function guardedLike({ before: { route: old }, after }: Handover, route: WebRoute): WebRoute {
  if (route.target === undefined) return route;
  if (old.target === undefined && isProtected(old) && !isProtected(route)) {
    const refusal = 'the previous version did not serve it, and the update has not ended';
    return { name: route.name, matches: route.matches, steps: [], refusal };
  }
  const guarded = { ...route, steps: [...after.route.steps, ...route.steps] };
  const kinds = droppedKinds(old, guarded);
  const lists = kinds.includes('allow') ? [] : widenedLists(old, guarded);
  if (kinds.length + lists.length === 0) return route;
  const steps = [...lists, ...withGuardsOf(old, kinds, route).steps];
  return { ...route, steps: [...old.steps.filter(({ https }) => https !== undefined), ...steps] };
}

/** Returns the table of `services` with the guards of the versions that their updates have not replaced yet. */
export function withServingGuards(
  table: RouteTable,
  services: readonly Service[],
  settings: IngressSpec | undefined,
): RouteTable {
  const serving = services.map((service) => {
    const { spec, previousSpec = spec } = service;
    const differs =
      mayServePrevious(service) && !isSameData(webSettingsOf(spec), webSettingsOf(previousSpec));
    return differs ? { ...service, spec: previousSpec } : service;
  });
  if (serving.every((service, at) => service === services[at])) return table;
  const earlier = routeTable(serving, settings);
  const updating = new Set(services.filter(mayServePrevious).map(({ id }) => id));
  const handovers = [
    ...guardedHandovers(earlier, table).handovers.filter(isSamePlace),
    ...renamedHandovers(earlier, table),
  ];
  const result = new Map(table);
  for (const handover of handovers) {
    const { before, after } = handover;
    const entry = result.get(after.serviceId);
    if (entry === undefined || before.serviceId !== after.serviceId || !updating.has(after.serviceId))
      continue;
    const routes = entry.web.routes.map((route) =>
      route.name === after.route.name ? guardedLike(handover, route) : route,
    );
    if (routes.some((route, at) => route !== entry.web.routes[at]))
      result.set(after.serviceId, { ...entry, web: { ...entry.web, routes } });
  }
  return result;
}
