// While a new version is held back, the previous one keeps the addresses that the new one lacks.

import type { IngressSpec, Service, ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { candidatesOf, type Handover } from '../ingress/changed-requests.ts';
import { guardedHandovers } from '../ingress/guarded-requests.ts';
import { admitsMore, GUARDS, isProtected, withGuardsOf } from '../ingress/guards.ts';
import { webSettingsOf } from '../ingress/ingress.ts';
import { newestLists } from '../ingress/kept-access.ts';
import { withNewConditions } from '../ingress/kept-conditions.ts';
import { covers, isSameAddress, siteOf } from '../ingress/matches.ts';
import { withoutHosts } from '../ingress/mixed-routes.ts';
import { hostsCovering } from '../ingress/priorities.ts';
import { protectedBehind } from '../ingress/renamed-hosts.ts';
import { type RouteTable, routeTable } from '../ingress/route-table.ts';
import { replacementsOf, sitesIn, withRemainingAccess } from '../ingress/withdrawn-access.ts';
import { isSameData } from '../same-data.ts';
import { servesPreviousOnly, specBefore } from './previous-version.ts';
import { mayServePrevious } from './release.ts';
import { withServingGuards } from './serving-guards.ts';

function routesAt(routes: readonly WebRoute[], match: WebMatch): readonly WebRoute[] {
  return routes.filter(({ matches }) => matches.some((other) => isSameAddress(match, other)));
}

/** Reports whether a route keeps out somebody whom those let in that it may continue, also under another host name. */
function isStricter(route: WebRoute, old: readonly WebRoute[], dropped: readonly WebRoute[]): boolean {
  return route.matches.some((match) => {
    const renamed = dropped.filter(({ matches }) =>
      matches.some((other) => isSameAddress({ ...other, host: match.host }, match)),
    );
    const models = [routesAt(old, match), renamed].find(({ length }) => length > 0) ?? dropped;
    return models.some((model) => admitsMore(route, model));
  });
}

/** A refusal, or a new condition that leads to no tasks, is no guard that another route could get. */
function mayHideGuard(route: WebRoute, old: readonly WebRoute[]): boolean {
  const { refusal, target, matches } = route;
  const isNew = (match: WebMatch) => match.conditions.length > 0 && routesAt(old, match).length === 0;
  return refusal !== undefined || (target === undefined && isProtected(route) && matches.some(isNew));
}

function guardedAlsoLike(route: WebRoute, model: WebRoute): WebRoute {
  if (route.target === undefined || !admitsMore(model, route)) return route;
  const redirects = [...model.steps, ...route.steps].filter(({ https }) => https !== undefined);
  return { ...route, steps: [...redirects, ...withGuardsOf(model, GUARDS, route).steps] };
}

/** The wider route of another service leads to other tasks, so its guards do not count. */
function passesGuard({ before, after }: Handover): boolean {
  if (after.route.target === undefined || !isProtected(before.route)) return false;
  const match = { ...after.match, scheme: before.match.scheme };
  if (before.serviceId !== after.serviceId && covers(before.match, match)) return false;
  return before.route.target === undefined || admitsMore(before.route, after.route);
}

/** `earlier` has the previous version of the service. Nothing is kept if a request could get past a guard by it. */
function withRoutesFrom(earlier: RouteTable, table: RouteTable, id: string): RouteTable {
  const [previous, entry] = [earlier.get(id), table.get(id)];
  if (previous === undefined || entry === undefined) return table;
  const [old, current] = [previous.web.routes, entry.web.routes];
  const isVacant = (match: WebMatch) =>
    (candidatesOf(table).get(match.host) ?? []).every((other) => siteOf(other.match) !== siteOf(match));
  const dropped = old
    .map((route) => ({ ...route, matches: route.matches.filter(isVacant) }))
    .filter(({ matches }) => matches.length > 0);
  if (dropped.length === 0 || current.some((route) => mayHideGuard(route, old))) return table;
  const stricter = current.filter((route) => isStricter(route, old, dropped));
  const rules = new Map(entry.rules);
  const change = {
    current,
    added: current.flatMap(({ matches }) => matches.filter((match) => routesAt(old, match).length === 0)),
    dropped: dropped.flatMap(({ matches }) => matches),
  };
  const kept = dropped.flatMap((route) => {
    const [name, rule] = [`${route.name} (previous)`, previous.rules.get(route.name)];
    if (rule !== undefined) rules.set(name, rule);
    const limited = withNewConditions(stricter.reduce(guardedAlsoLike, { ...route, name }), change);
    return limited.matches.length === 0 ? [] : limited;
  });
  const web = { ...entry.web, routes: [...current, ...kept] };
  const result = new Map(table).set(id, { ...entry, web, rules });
  const isKept = ({ after }: Handover) =>
    after.serviceId === id && kept.some(({ name }) => name === after.route.name);
  const isSafe = [table, earlier].every((from) => {
    const { handovers, isWhole } = guardedHandovers(from, result);
    return isWhole && !handovers.filter(isKept).some(passesGuard);
  });
  return isSafe ? result : table;
}

/** A host that only the new version has leads to the old tasks, so it gets the guards that their pages have elsewhere. */
function withGuardedNewHosts(earlier: RouteTable, table: RouteTable, id: string): RouteTable {
  const entry = table.get(id);
  if (entry === undefined) return table;
  const old = (earlier.get(id)?.web.routes ?? []).filter(({ target }) => target !== undefined);
  const hosts = new Set(old.flatMap(({ matches }) => matches.map(({ host }) => host)));
  const isNew = ({ host }: WebMatch) => !hostsCovering(host).some((one) => hosts.has(one));
  const rules = new Map(entry.rules);
  const routes = entry.web.routes.flatMap((route) => {
    const added = route.matches.filter(isNew);
    const guarded = protectedBehind({ ...route, matches: added }, entry.web.routes, old).reduce(
      guardedAlsoLike,
      route,
    );
    if (guarded === route || added.length === route.matches.length) return guarded;
    const [name, rule] = [`${route.name} (new)`, rules.get(route.name)];
    if (rule !== undefined) rules.set(name, rule);
    return [
      { ...route, matches: route.matches.filter((match) => !isNew(match)) },
      { ...guarded, name, matches: added },
    ];
  });
  if (routes.every((route, at) => route === entry.web.routes[at])) return table;
  return new Map(table).set(id, { ...entry, web: { ...entry.web, routes }, rules });
}

type TableOf = (services: readonly Service[], settings: IngressSpec | undefined) => RouteTable;

/** A cache, because each service that is held back costs a table of all. */
const lastResults = new WeakMap<
  TableOf,
  {
    readonly services: readonly Service[];
    readonly settings: IngressSpec | undefined;
    readonly table: RouteTable;
  }
>();

/** Compares all that a {@link TableOf} may read. Most writes, such as the progress of an update, change none of it. */
function hasSameRoutes(one: Service, other: Service | undefined): boolean {
  if (one === other) return true;
  const fields = [
    'id',
    'createdAtMs',
    'prunedUntilMs',
    'leavesAtMs',
    'spec',
    'previousSpec',
    'inheritedSites',
    'boundNames',
    'lendsTo',
  ] as const;
  return (
    other !== undefined &&
    fields.every((field) => isSameData(one[field], other[field])) &&
    [mayServePrevious, servesPreviousOnly].every((holds) => holds(one) === holds(other))
  );
}

/** Adds the kept routes to the table of `services`. They have their own guards, and those that the new version adds. */
export function withKeptRoutes(
  tableOf: TableOf,
  services: readonly Service[],
  settings: IngressSpec | undefined,
): RouteTable {
  const last = lastResults.get(tableOf);
  const isSame =
    last?.services.length === services.length &&
    services.every((one, at) => hasSameRoutes(one, last.services[at]));
  if (isSame && last.settings === settings) return last.table;
  const table = services
    .filter((one) => mayServePrevious(one) || servesPreviousOnly(one))
    .reduce(
      (result, service) => {
        const { id, spec, previousSpec = spec, leavesAtMs } = service;
        if (leavesAtMs !== undefined || isSameData(webSettingsOf(spec), webSettingsOf(previousSpec)))
          return result;
        const tableWith = (version: ServiceSpec) =>
          routeTable(
            services.map((one) => (one === service ? { ...one, spec: version } : one)),
            settings,
          );
        const { spec: listed, closedHosts } = newestLists(specBefore(service), [spec]);
        const sitesOf = (version: ServiceSpec) => sitesIn(tableWith(version), [spec.name]);
        const whole = withRemainingAccess(listed, replacementsOf(sitesOf(listed), sitesOf(spec)));
        const served = withoutHosts(whole, closedHosts);
        const kept = servesPreviousOnly(service) ? withRoutesFrom(tableWith(served), result, id) : result;
        return withGuardedNewHosts(tableWith(whole), kept, id);
      },
      tableOf(services, settings),
    );
  lastResults.set(tableOf, { services: [...services], settings, table });
  return table;
}

/** Returns the routes that `skep ingress ls` shows. */
export function listedTable(services: readonly Service[], settings: IngressSpec | undefined): RouteTable {
  const table = withServingGuards(routeTable(services, settings), services, settings);
  return withKeptRoutes(() => table, services, settings);
}
