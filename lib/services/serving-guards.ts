// Routes change at once, but tasks do not. So a guard that a new version drops stays while the old version may answer.

import type {
  IngressSpec,
  PortConfig,
  Service,
  ServiceSpec,
  WebMatch,
  WebRoute,
  WebStep,
} from '../domain/objects.ts';
import { type Handover, renamedHandovers } from '../ingress/changed-requests.ts';
import { guardedHandovers } from '../ingress/guarded-requests.ts';
import { admitsMore, droppedKinds, isProtected, widenedLists, withGuardsOf } from '../ingress/guards.ts';
import { webSettingsOf } from '../ingress/ingress.ts';
import { covers, isSameAddress } from '../ingress/matches.ts';
import { labelsOf } from '../ingress/mixed-routes.ts';
import { stackKeyOf } from '../ingress/named-services.ts';
import { hostsCovering } from '../ingress/priorities.ts';
import { findName } from '../ingress/references.ts';
import { type RouteTable, routeTable, type ServiceRoutes } from '../ingress/route-table.ts';
import { listOf, middlewaresOf, referenceOf, traefikLabelsOf } from '../ingress/traefik-labels.ts';
import { isSameData } from '../same-data.ts';
import { stackOf } from '../text/labels.ts';
import { portsDuringUpdate } from './port-restrictions.ts';
import { mayServePrevious } from './release.ts';

/** The requests of a removed path that fall to a wider route are a matter of closed-paths.ts. */
function isSamePlace({ before, after }: Handover): boolean {
  const remains = after.service.web.routes.some(({ matches }) =>
    matches.some(
      (match) =>
        isSameAddress(match, before.match) || isSameAddress(match, { ...before.match, conditions: [] }),
    ),
  );
  const isBelowWildcard =
    !hostsCovering(before.match.host).includes(after.match.host) &&
    after.match.priority > before.match.priority;
  const taker = { ...after.match, scheme: before.match.scheme };
  const isNew = before.service.web.routes.every(({ matches }) =>
    matches.every((match) => !isSameAddress(match, taker)),
  );
  const isNewPath = isNew && taker.path.length > before.match.path.length;
  return remains || isBelowWildcard || isNewPath || covers(before.match, taker);
}

/** `implied` has the guards that follow from the rule of the route. */
function guardedLike(old: WebRoute, route: WebRoute, implied: readonly WebStep[] = []): WebRoute {
  if (route.target === undefined) return route;
  if (old.target === undefined && isProtected(old) && !isProtected(route)) {
    const refusal = 'the previous version did not serve it, and the update has not ended';
    return { name: route.name, matches: route.matches, steps: [], refusal };
  }
  const guarded = { ...route, steps: [...implied, ...route.steps] };
  const kinds = droppedKinds(old, guarded);
  const lists = kinds.includes('allow') ? [] : widenedLists(old, guarded);
  if (kinds.length + lists.length === 0) return route;
  const steps = [...lists, ...withGuardsOf(old, kinds, route).steps];
  return { ...route, steps: [...old.steps.filter(({ https }) => https !== undefined), ...steps] };
}

/** Returns the specification whose guards the tasks of the service may still need. */
export function servingSpecOf(service: Service): ServiceSpec {
  const { spec, previousSpec = spec } = service;
  const differs = mayServePrevious(service) && !isSameData(webSettingsOf(spec), webSettingsOf(previousSpec));
  return differs ? previousSpec : spec;
}

/** Compares two versions of one service. Routes of others do not count, because they may go at any time. */
export function guardedRoutes(id: string, old: ServiceRoutes, entry: ServiceRoutes): readonly WebRoute[] {
  const { routes } = entry.web;
  if (old.web === entry.web) return routes;
  const [from, to] = [new Map([[id, old]]), new Map([[id, entry]])];
  const { handovers, isWhole } = guardedHandovers(from, to);
  // Among too many routes to compare, each one may get the requests of any other.
  if (!isWhole)
    return routes.map((own) => old.web.routes.reduce((route, model) => guardedLike(model, route), own));
  const byName = Map.groupBy(
    [...handovers.filter(isSamePlace), ...renamedHandovers(from, to)],
    ({ after }) => after.route.name,
  );
  return routes.map((own) =>
    (byName.get(own.name) ?? []).reduce(
      (route, { before, after }) => guardedLike(before.route, route, after.route.steps),
      own,
    ),
  );
}

/** A protected address must not lose against a wider route of another service, as it may with a shorter rule. */
function rankedLike({ before, after }: Handover, route: WebRoute): WebRoute {
  const isOutranked = (match: WebMatch) =>
    isSameAddress(match, before.match) &&
    match.priority < before.match.priority &&
    match.priority <= after.match.priority;
  if (
    !route.matches.some(isOutranked) ||
    !admitsMore(before.route, after.route) ||
    covers(before.match, after.match)
  )
    return route;
  const priority = after.match.priority + 1 / 32;
  const matches = route.matches.map((match) => (isOutranked(match) ? { ...match, priority } : match));
  return { ...route, matches };
}

export function withRoutes(entry: ServiceRoutes, routes: readonly WebRoute[]): ServiceRoutes {
  const isSame = routes.every((route, at) => route === entry.web.routes[at]);
  return isSame ? entry : { ...entry, web: { ...entry.web, routes } };
}

/**
 * Adds to the previous version of a service the middlewares that the last change of another service of its stack has
 * dropped, and that it lacks now. They may be stale, so they only guard what the new version would serve anyway.
 */
function withDroppedMiddlewares(
  service: Service,
  serving: readonly Service[],
  settings: IngressSpec | undefined,
): Service {
  const definitionIn = (spec: ServiceSpec | undefined, name: string) =>
    spec && traefikLabelsOf(spec.labels)?.middlewares.get(name);
  const members = serving.filter((other) => stackOf(other) === stackOf(service));
  let { labels } = service.spec;
  const routers = [...(traefikLabelsOf(labels)?.routers.values() ?? [])];
  const references = new Set(routers.flatMap((router) => listOf(router, 'middlewares')));
  for (const reference of references) {
    const { name, provider } = referenceOf(reference);
    if (provider !== '') continue;
    let options = definitionIn(service.spec, name);
    const bound = findName(service.boundNames?.items, {
      kind: 'middleware',
      stack: stackKeyOf(service),
      name,
    });
    if (bound?.guards === undefined && settings && middlewaresOf(settings.middlewares).has(name)) continue;
    const lenders = serving.filter((other) => bound?.lenders.includes(stackKeyOf(other)));
    if (options === undefined && ![...members, ...lenders].some(({ spec }) => definitionIn(spec, name))) {
      [options] = members.flatMap(({ previousSpec }) => definitionIn(previousSpec, name) ?? []);
      if (options !== undefined) labels = { ...labels, ...labelsOf(options) };
    }
    for (const link of listOf(options ?? new Map(), 'chain.middlewares')) references.add(link);
  }
  return labels === service.spec.labels ? service : { ...service, spec: { ...service.spec, labels } };
}

/** Returns the table of `services` with the guards of the versions that their updates have not replaced yet. */
export function withServingGuards(
  table: RouteTable,
  services: readonly Service[],
  settings: IngressSpec | undefined,
): RouteTable {
  const serving = services.map((service) => {
    const spec = servingSpecOf(service);
    return spec === service.spec ? service : { ...service, spec };
  });
  if (serving.every((service, at) => service === services[at])) return table;
  const earlier = routeTable(
    serving.map((service, at) =>
      service === services[at] ? service : withDroppedMiddlewares(service, serving, settings),
    ),
    settings,
  );
  const matchesIn = (id: string) => earlier.get(id)?.web.routes.flatMap(({ matches }) => matches) ?? [];
  const losses = guardedHandovers(earlier, table).handovers.filter(
    ({ before, after }) =>
      before.serviceId !== after.serviceId &&
      matchesIn(after.serviceId).some((match) => isSameAddress(match, after.match)),
  );
  const lossesOf = Map.groupBy(losses, ({ before }) => before.serviceId);
  const result = new Map(table);
  for (const { id } of services.filter(mayServePrevious)) {
    const [old, entry] = [earlier.get(id), table.get(id)];
    if (entry === undefined) continue;
    // Guards come last, because a route with a higher rank also takes requests from its own service.
    const ranked = withRoutes(
      entry,
      entry.web.routes.map((own) =>
        (lossesOf.get(id) ?? []).reduce((route, loss) => rankedLike(loss, route), own),
      ),
    );
    const guarded = withRoutes(ranked, guardedRoutes(id, old ?? ranked, ranked));
    result.set(id, { ...guarded, provenMatches: matchesIn(id) });
  }
  return result;
}

/** Returns `ports` of the service with the restrictions of the version that its update has not replaced yet. */
export function withServingRestrictions(
  service: Service,
  ports: readonly PortConfig[],
): readonly PortConfig[] {
  return mayServePrevious(service)
    ? portsDuringUpdate(service.previousSpec?.endpoint.ports ?? [], ports)
    : ports;
}
