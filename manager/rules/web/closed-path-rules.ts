// Keeps the swarm's list of closed paths. lib/ingress/closed-paths.ts says what they are.

import type {
  Change,
  ClosedPath,
  Cluster,
  Service,
  ServiceSpec,
  WebMatch,
} from '../../../lib/domain/objects.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import {
  hasFitHeirs,
  heirsOf,
  isAddressOf,
  isCatchAll,
  isReleasedBy,
  RELEASE_LABEL,
  removedPaths,
  successorOf,
  withClosedPaths,
} from '../../../lib/ingress/closed-paths.ts';
import { isProtected } from '../../../lib/ingress/guards.ts';
import { isWebService, webSettingsOf } from '../../../lib/ingress/ingress.ts';
import { isSameAddress } from '../../../lib/ingress/matches.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { routeTable } from '../../../lib/ingress/route-table.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isSameTaskButForContents } from '../../../lib/services/file-versions.ts';
import { mayServePrevious } from '../../../lib/services/release.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { quote } from '../../../lib/text/requirements.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import type { Outcome } from '../rule.ts';
import { historyOf } from '../versions/service-revisions.ts';
import {
  closedPathsOf,
  guardedRoutesOf,
  routesOf,
  webServicesAfter,
  whyLabelsUnservedIn,
} from './web-routes.ts';

/** The paths are part of the swarm's object, which has to fit into a log entry. A usual one has 400 characters. */
const MAX_CHARACTERS = 400_000;
const MAX_CHARACTERS_OF_STACK = MAX_CHARACTERS / 4;
/** Of the paths whose requests no route would get, only the newest are kept. */
const MAX_IDLE_PATHS = 500;
const MAX_IDLE_PATHS_OF_STACK = 100;

function clusterAfter(view: StoreView, changes: readonly Change[]): Cluster | undefined {
  let { cluster } = view;
  for (const change of changes)
    if (change.kind === 'put' && change.object.kind === 'cluster') cluster = change.object;
  return cluster;
}

function mayAffectPaths(view: StoreView, change: Change): boolean {
  if (change.kind === 'remove') {
    const removed = change.objectKind === 'service' ? view.services.get(change.id) : undefined;
    return removed !== undefined && isWebService(removed.spec);
  }
  const { object } = change;
  if (object.kind === 'cluster') return !isSameData(object.spec.ingress, view.cluster?.spec.ingress);
  if (object.kind !== 'service') return false;
  const before = view.services.get(object.id);
  const mayRelease = closedPathsOf(view).length > 0 && isWebService(object.spec);
  // A second definition of a middleware can stop the routers of others.
  if (before === undefined || !isWebService(before.spec))
    return mayRelease || (traefikLabelsOf(object.spec.labels)?.middlewares.size ?? 0) > 0;
  const factsOf = (service: Service) => [
    service.prunedUntilMs !== undefined,
    service.leavesAtMs,
    webSettingsOf(service.spec),
    service.spec.task.networks,
    mayRelease && [mayServePrevious(service), service.spec.labels[RELEASE_LABEL]],
  ];
  return !isSameData(factsOf(before), factsOf(object));
}

/** A version that opens the path only releases it once it serves, because it may still be rolled back. */
function isReleased(table: RouteTable, services: ReadonlyMap<string, Service>, path: ClosedPath): boolean {
  const settledSpec = (id: string) => {
    const service = services.get(id);
    return service === undefined || mayServePrevious(service) ? undefined : service.spec;
  };
  const successor = successorOf(table, path);
  if (successor?.route.refusal !== undefined) return false;
  if (successor !== undefined)
    return isProtected(successor.route) || settledSpec(successor.serviceId) !== undefined;
  const heirs = heirsOf(table, path);
  return (
    heirs.length > 0 &&
    heirs.every(({ serviceId }) => isReleasedBy(settledSpec(serviceId)?.labels ?? {}, path))
  );
}

/** HAProxy would refuse such a pattern in the routes of the heir too, and leave that service out. */
function mayHaveBadPattern({ nodes }: StoreView, serviceId: string, matches: ClosedPath['matches']): boolean {
  return (
    matches.some(({ conditions }) => conditions.some(({ test }) => test === 'pattern')) &&
    [...nodes.values()].some(({ description }) =>
      description?.webProblems?.items.some((problem) => problem.serviceId === serviceId),
    )
  );
}

/** Returns the routes that all services would have with another specification of this one. */
function routesWith(view: StoreView, service: Service, spec: ServiceSpec): RouteTable {
  return routesOf(view, [{ kind: 'put', object: { ...service, spec } }]);
}

/** Reports whether the tasks of the service were deployed without a route for the address, so that they expect none. */
function hasRunWithout(view: StoreView, service: Service, match: WebMatch): boolean {
  const { previousSpec } = view.services.get(service.id) ?? {};
  return [...(previousSpec === undefined ? [] : [previousSpec]), ...historyOf(view, service.id)].some(
    (spec) => {
      if (!isSameTaskButForContents(spec.task, service.spec.task)) return false;
      const routes =
        routeTable([{ ...service, spec }], view.cluster?.spec.ingress).get(service.id)?.web.routes ?? [];
      return !routes.some(({ matches }) => matches.some((other) => isSameAddress(other, match)));
    },
  );
}

/** Reports whether the change repairs the service of the path, and would not have closed it without the mistake. */
function isRepaired(
  view: StoreView,
  [before, after]: readonly [RouteTable, RouteTable],
  path: ClosedPath,
): boolean {
  const [service] = view.servicesBy.named(path.service);
  const isBroken = (table: RouteTable) =>
    table.get(service?.id ?? '')?.web.routes.some(({ refusal }) => refusal !== undefined) === true;
  if (service === undefined || !isBroken(before) || isBroken(after)) return false;
  const working = historyOf(view, service.id).find((spec) => !isBroken(routesWith(view, service, spec)));
  return working !== undefined && hasFitHeirs(routesWith(view, service, working), after, path);
}

/** Returns the idle paths beyond the limits. The stack that has the most gives up its oldest. */
function surplusOf(idle: readonly ClosedPath[]): readonly ClosedPath[] {
  const stacks = [...Map.groupBy(idle, ({ stack }) => stack).values()];
  const ranked = stacks.flatMap((own) => own.map((path, at) => ({ path, newer: own.length - 1 - at })));
  return ranked
    .reverse()
    .sort((one, other) => one.newer - other.newer)
    .flatMap(({ path, newer }, at) => (newer >= MAX_IDLE_PATHS_OF_STACK || at >= MAX_IDLE_PATHS ? path : []));
}

export function closedPathsAfter(view: StoreView, changes: readonly Change[]): readonly ClosedPath[] {
  const cluster = clusterAfter(view, changes);
  const stored = closedPathsOf({ cluster });
  if (!changes.some((change) => mayAffectPaths(view, change))) return stored;
  if (stored.length === 0 && !managersHave(view, 'closedPaths')) return stored;
  const before = guardedRoutesOf(view);
  const after = routesOf({ servicesBy: view.servicesBy, cluster }, changes);
  const services = webServicesAfter(view, changes);
  const isMistake = (id: string, match: WebMatch) => {
    // Another proxy may have served what Skep refuses.
    if (whyLabelsUnservedIn(view) !== undefined) return false;
    const service = services.get(id);
    return isCatchAll(match) || (service !== undefined && hasRunWithout(view, service, match));
  };
  const added = removedPaths(before, after, isMistake).flatMap(({ serviceId, matches, spared }) => {
    const service = view.services.get(serviceId);
    if (service === undefined || mayHaveBadPattern(view, serviceId, matches)) return [];
    if (stored.some((path) => isSameData(path.matches, matches))) return [];
    return { matches, spared, service: service.spec.name, stack: stackOf(service) ?? '' };
  });
  const paths = [...stored, ...added].filter(
    (path) => !isReleased(after, services, path) && !isRepaired(view, [before, after], path),
  );
  const isIdle = (path: ClosedPath) =>
    [before, after].every((table) => heirsOf(table, path).length === 0 && !successorOf(table, path));
  const mayForget = added.length > 0 && stored.length > MAX_IDLE_PATHS_OF_STACK;
  const forgotten = mayForget ? surplusOf(stored.filter(isIdle)) : [];
  return isSameData(paths, stored) ? stored : paths.filter((path) => !forgotten.includes(path));
}

function clusterWithPaths({ closedPaths: _, ...cluster }: Cluster, items: readonly ClosedPath[]): Cluster {
  return items.length === 0 ? cluster : { ...cluster, closedPaths: { items } };
}

/** The results of {@link withBoundedClosures}, for which the store need not compare the routes again. */
const complete = new WeakSet<readonly Change[]>();

/** Adds to a transaction the paths that it closes and releases. */
export function withClosures(view: StoreView, changes: readonly Change[]): readonly Change[] {
  if (complete.delete(changes)) return changes;
  const cluster = clusterAfter(view, changes);
  const paths = closedPathsAfter(view, changes);
  if (cluster === undefined || paths === closedPathsOf({ cluster })) return changes;
  const others = changes.filter((change) => change.kind !== 'put' || change.object.kind !== 'cluster');
  return [...others, { kind: 'put', object: clusterWithPaths(cluster, paths) }];
}

/** Like {@link withClosures}, but throws RESOURCE_EXHAUSTED if too many paths would be closed. */
export function withBoundedClosures(view: StoreView, changes: readonly Change[]): readonly Change[] {
  const completed = withClosures(view, changes);
  complete.add(completed);
  if (completed === changes) return changes;
  const paths = closedPathsOf({ cluster: clusterAfter(view, completed) });
  const added = paths.filter((path) => !closedPathsOf(view).includes(path));
  for (const stack of new Set(added.map((path) => path.stack))) {
    const own = paths.filter((path) => path.stack === stack);
    if (
      JSON.stringify(own).length <= MAX_CHARACTERS_OF_STACK &&
      JSON.stringify(paths).length <= MAX_CHARACTERS
    )
      continue;
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `cannot remove protected routes: ${paths.length} paths would stay closed, which is too many`,
      {
        help: `release some with skep ingress release or the label ${RELEASE_LABEL}, or remove fewer at once`,
      },
    );
  }
  return completed;
}

/** Returns the routes that the services define after `changes`, with the paths that are closed then. */
export function closedRoutesOf(view: StoreView, changes: readonly Change[] = []): RouteTable {
  return withClosedPaths(routesOf(view, changes), closedPathsAfter(view, changes));
}

/** Returns the services that get the requests of the path when it is released. */
export function heirServices(view: StoreView, path: ClosedPath): readonly Service[] {
  const ids = new Set(heirsOf(guardedRoutesOf(view), path).map(({ serviceId }) => serviceId));
  return [...ids].flatMap((id) => view.services.get(id) ?? []);
}

/** Returns the closed paths that keep requests from a service. */
export function pathsInEffect(view: StoreView): readonly ClosedPath[] {
  if (closedPathsOf(view).length === 0) return [];
  const table = guardedRoutesOf(view);
  return closedPathsOf(view).filter((path) => heirsOf(table, path).length > 0);
}

/** Throws NOT_FOUND. */
export function findClosedPaths(paths: readonly ClosedPath[], address: string): readonly ClosedPath[] {
  const found = paths.filter((path) => isAddressOf(path, address));
  if (found.length > 0) return found;
  throw notFound(`No such closed path: ${quote(address)}`, {
    help: 'skep ingress ls --filter state=closed lists them',
  });
}

export function releasePathRule(view: StoreView, address: string): Outcome<undefined> {
  const released = findClosedPaths(closedPathsOf(view), address);
  const kept = closedPathsOf(view).filter((path) => !released.includes(path));
  return {
    changes: [{ kind: 'put', object: clusterWithPaths(requireCluster(view), kept) }],
    result: undefined,
  };
}

/** Adds the closed paths of a backup: all of them, or those that the services of `stack` would get. */
export function withSavedPaths(cluster: Cluster, saved: ObjectTables, stack: string): Cluster {
  const own = closedPathsOf({ cluster });
  const table = routeTable(saved.services.values(), saved.cluster?.spec.ingress);
  const isOfStack = ({ serviceId }: { readonly serviceId: string }) => {
    const service = saved.services.get(serviceId);
    return service !== undefined && stackOf(service) === stack;
  };
  const added = closedPathsOf(saved)
    .filter((path) => stack === '' || heirsOf(table, path).some(isOfStack))
    .filter((path) => !own.some((other) => isSameData(other.matches, path.matches)));
  return clusterWithPaths(cluster, [...own, ...added]);
}
