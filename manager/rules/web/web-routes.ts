import type { Change, ClosedPath, IngressSpec, Service } from '../../../lib/domain/objects.ts';
import { withClosedPaths } from '../../../lib/ingress/closed-paths.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { holds, mapRoutes, movingRoutes, withoutMove } from '../../../lib/ingress/domain-moves.ts';
import { LOWEST_PRIORITY } from '../../../lib/ingress/own-routes.ts';
import { type RouteTable, routeTable, type ServiceRoutes } from '../../../lib/ingress/route-table.ts';
import { whyLabelsUnserved, withoutLabelRoutes } from '../../../lib/ingress/unserved-labels.ts';
import { withInheritedGuards } from '../../../lib/services/inherited-guards.ts';
import { withKeptRoutes } from '../../../lib/services/kept-routes.ts';
import {
  isInAny,
  labelOwner,
  ownProxies,
  type ProxyFacts,
  socketNetworks,
} from '../../../lib/services/own-proxies.ts';
import { withServingGuards } from '../../../lib/services/serving-guards.ts';
import { unpackSpec } from '../../../proto/packed-spec.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import type { StoreView } from '../../store/store.ts';

/** The routes of a pruned service whose successors are ready stay on the nodes, but lose against all others. */
function outranked(entry: ServiceRoutes): ServiceRoutes {
  const priorities = entry.web.routes.flatMap(({ matches }) => matches.map(({ priority }) => priority));
  const ranks = [...new Set(priorities)].sort((left, right) => left - right);
  const routes = entry.web.routes.map((route) => ({
    ...route,
    matches: route.matches.map((match) => ({
      ...match,
      priority: LOWEST_PRIORITY + ranks.indexOf(match.priority),
    })),
  }));
  return { ...entry, web: { ...entry.web, routes } };
}

/** A route stops waiting as soon as its domain is free, or a shorter path would get its requests in between. */
function withoutEndedMoves(service: Service, services: ReadonlyMap<string, Service>): Service {
  if (movingRoutes(service.spec).length === 0) return service;
  const spec = mapRoutes(service.spec, (route) => {
    const { move } = route;
    const isOver =
      move !== undefined &&
      move.isLeaving !== true &&
      !holds(services.get(move.fromServiceId), claimOf(route));
    return isOver ? withoutMove(route) : route;
  });
  return { ...service, spec };
}

function servicesAfter(stored: readonly Service[], changes: readonly Change[]): Map<string, Service> {
  const services = new Map(stored.map((service) => [service.id, service]));
  for (const change of changes) {
    if (change.kind === 'remove') services.delete(change.id);
    else if (change.object.kind === 'service') services.set(change.object.id, change.object);
  }
  return services;
}

/** Returns the services that may have routes after `changes`, by their IDs. */
export function webServicesAfter(
  { servicesBy }: Pick<StoreView, 'servicesBy'>,
  changes: readonly Change[],
): Map<string, Service> {
  return servicesAfter(servicesBy.onWeb(), changes);
}

/** Returns the routes that the services define after `changes`, also those that nodes leave to another proxy. */
export function routesOf(
  { servicesBy, cluster }: Pick<StoreView, 'servicesBy' | 'cluster'>,
  changes: readonly Change[] = [],
): RouteTable {
  return tableOf(webServicesAfter({ servicesBy }, changes), cluster?.spec.ingress);
}

function tableOf(services: ReadonlyMap<string, Service>, settings: IngressSpec | undefined): RouteTable {
  const table = routeTable(
    [...services.values()].map((service) => withoutEndedMoves(service, services)),
    settings,
  );
  if (![...services.values()].some(({ leavesAtMs }) => leavesAtMs !== undefined)) return table;
  return new Map(
    [...table].map(([id, entry]) => [
      id,
      services.get(id)?.leavesAtMs === undefined ? entry : outranked(entry),
    ]),
  );
}

function possibleProxies({ servicesBy, services }: StoreView): readonly Service[] {
  const indexed = servicesBy.ownProxies();
  const networks = socketNetworks(indexed);
  if (networks.size === 0) return indexed;
  return [
    ...new Set([...indexed, ...[...services.values()].filter((service) => isInAny(service, networks))]),
  ];
}

/** Returns the facts of objects without indexes, such as those of a backup. */
export function proxyFactsOfTables(
  tables: ObjectTables,
  services: readonly Service[] = [...tables.services.values()],
): ProxyFacts {
  const { cluster, networks, nodes, revisions } = tables;
  return {
    services,
    networks,
    nodes,
    settings: cluster?.spec.ingress,
    hasAuthority: cluster?.spec.acme !== undefined,
    earlierSpecsOf: ({ id }) =>
      [...revisions.values()]
        .filter(({ serviceId }) => serviceId === id)
        .map(({ packedSpec }) => unpackSpec(packedSpec)),
    known: cluster?.ownProxies?.items ?? [],
  };
}

export function proxyFactsOf(view: StoreView, changes: readonly Change[] = []): ProxyFacts {
  const services = possibleProxies(view);
  const facts = proxyFactsOfTables(view, services);
  if (changes.length === 0) return facts;
  return { ...facts, services: [...servicesAfter(services, changes).values()], known: ownProxies(facts) };
}

/** Returns why no node serves Traefik's labels after `changes`; undefined if all do. */
export function whyLabelsUnservedIn(view: StoreView, changes: readonly Change[] = []): string | undefined {
  return whyLabelsUnserved(view.cluster?.spec.ingress, labelOwner(proxyFactsOf(view, changes)));
}

const NO_PATHS: readonly ClosedPath[] = [];

export function closedPathsOf({ cluster }: Pick<StoreView, 'cluster'>): readonly ClosedPath[] {
  return cluster?.closedPaths?.items ?? NO_PATHS;
}

/** Like {@link routesOf}, with the guards of the versions that may still answer. */
export function servingRoutesOf(view: StoreView, changes: readonly Change[] = []): RouteTable {
  return servingTable([...webServicesAfter(view, changes).values()], view.cluster?.spec.ingress);
}

function servingTable(services: readonly Service[], settings: IngressSpec | undefined): RouteTable {
  const table = withServingGuards(tableOf(servicesAfter(services, []), settings), services, settings);
  return withInheritedGuards(table, services, settings);
}

function withoutUnserved(view: StoreView, table: RouteTable): RouteTable {
  return whyLabelsUnservedIn(view) === undefined ? table : withoutLabelRoutes(table);
}

/** Returns the routes that nodes get, without kept routes and closed paths. */
export function guardedRoutesOf(view: StoreView): RouteTable {
  return withoutUnserved(view, servingRoutesOf(view));
}

/** Returns the routes that nodes get, or would get with other services and closed paths. */
export function servedRoutesOf(
  view: StoreView,
  services = view.servicesBy.onWeb(),
  closed = closedPathsOf(view),
): RouteTable {
  const table = withKeptRoutes(servingTable, services, view.cluster?.spec.ingress);
  return withClosedPaths(withoutUnserved(view, table), closed);
}
