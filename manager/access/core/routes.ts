// What a limited caller may do with web requests. The checks read the finished table of routes, so they apply to
// domains and to the labels of Traefik alike.

import { denied, type Holder, may, type Place, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type {
  Change,
  ClosedPath,
  Cluster,
  Service,
  ServiceSpec,
  WebMatch,
  WebRoute,
  WebStep,
} from '../../../lib/domain/objects.ts';
import { limitsClients } from '../../../lib/ingress/access.ts';
import { addressOfClosed, releaseCommand } from '../../../lib/ingress/closed-paths.ts';
import { movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { labelsOf } from '../../../lib/ingress/mixed-routes.ts';
import { stackKeyOf } from '../../../lib/ingress/named-services.ts';
import { findName } from '../../../lib/ingress/references.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { listOf, middlewaresOf, referenceOf, traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { ANY_SWARM } from '../../../lib/ingress/traefik-middlewares.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { listedTable } from '../../../lib/services/kept-routes.ts';
import { ownProxies } from '../../../lib/services/own-proxies.ts';
import type { VisibleRoutes } from '../../../proto/messages.ts';
import { isShared, isSharedDomain, placeOfService } from '../../rules/owners/places.ts';
import { withBoundNames } from '../../rules/web/bound-names.ts';
import { heirServices } from '../../rules/web/closed-path-rules.ts';
import { closedPathsOf, proxyFactsOf, routesOf, webServicesAfter } from '../../rules/web/web-routes.ts';
import type { StoreView } from '../../store/store.ts';
import { requireCluster } from '../../store/store.ts';
import { type Candidate, isOwn, needsShare } from './references.ts';

interface RouteCheck {
  readonly view: StoreView;
  readonly caller: Holder;
  readonly mayChange: (serviceId: string) => boolean;
}

function matchesOf(table: RouteTable, isWanted: (serviceId: string) => boolean): readonly WebMatch[] {
  return [...table].flatMap(([id, { web }]) =>
    isWanted(id) ? web.routes.flatMap(({ matches }) => matches) : [],
  );
}

function isBelow(wildcard: string, host: string): boolean {
  return wildcard.startsWith('*.') && host.slice(host.indexOf('.')) === wildcard.slice(1);
}

function isRoot(path: string): boolean {
  return path === '' || path === '/';
}

/** Reports whether `mine` gets requests that were meant for `theirs`. A share gives away what only the root path had. */
function takesRequests(mine: WebMatch, theirs: WebMatch, hasShare: boolean): boolean {
  if (theirs.path.startsWith(mine.path) || isRoot(mine.path)) return mine.priority >= theirs.priority;
  return mine.path.startsWith(theirs.path) && !(hasShare && isRoot(theirs.path));
}

function requireOwnHosts(candidate: Candidate, before: RouteTable, after: RouteTable): void {
  const { view, caller, service, stack } = candidate;
  const isOfOthers = (id: string) => {
    const other = view.services.get(id);
    return other !== undefined && !isOwn(candidate, other);
  };
  const had = matchesOf(before, (id) => !isOfOthers(id));
  const others = matchesOf(after, isOfOthers);
  for (const match of matchesOf(after, (id) => id === service.id)) {
    if (had.some((earlier) => isSameData(earlier, match))) continue;
    const { host } = match;
    if (host === '') {
      const asked = `give service "${service.spec.name}" a route without a host name`;
      throw denied(
        caller,
        asked,
        SWARM_OPERATOR,
        'name the host in the rule, as in Host(`shop.example.com`)',
      );
    }
    const hasShare = isShared(view, stack, 'domain', host);
    const isFree =
      !host.startsWith('*.') &&
      host !== view.cluster?.spec.ingress?.dashboardDomain &&
      !isSharedDomain(view, host) &&
      !others.some((other) => other.host === host || isBelow(other.host, host));
    if (!isFree && !hasShare && !had.some((earlier) => earlier.host === host))
      throw needsShare(
        candidate,
        'domain',
        host,
        host.startsWith('*.') ? 'which is a wildcard' : 'which others use',
      );
    const taken = others.find((other) =>
      other.host === host
        ? takesRequests(match, other, hasShare)
        : isBelow(host, other.host) && match.priority >= other.priority,
    );
    if (taken === undefined) continue;
    const asked = `let service "${service.spec.name}" take the requests for ${taken.host}${taken.path} from another stack`;
    throw denied(caller, asked, SWARM_OPERATOR, 'choose another path, and no priority');
  }
}

function middlewaresNamedBy({ labels, ingress }: ServiceSpec): readonly string[] {
  const { routers = [], middlewares = [] } = traefikLabelsOf(labels) ?? {};
  return [
    ...[...routers].flatMap(([, options]) => listOf(options, 'middlewares')),
    ...[...middlewares].flatMap(([, options]) => listOf(options, 'chain.middlewares')),
    ...[ingress, ...(ingress?.routes ?? []).map(({ settings }) => settings)].flatMap(
      (one) => one?.middlewares?.items ?? [],
    ),
  ].map((text) => referenceOf(text).name);
}

/** A middleware can carry passwords in headers, and one with the name of another can replace its protection. */
function requireOwnMiddlewares(candidate: Candidate, bound: Service | undefined): void {
  const { view, caller, service } = candidate;
  const { name, labels } = service.spec;
  const defined = [...(traefikLabelsOf(labels)?.middlewares.keys() ?? [])];
  const ofSwarm = middlewaresOf(view.cluster?.spec.ingress?.middlewares ?? {});
  const shadowed = defined.find((middleware) => ofSwarm.has(middleware));
  if (shadowed !== undefined)
    throw denied(
      caller,
      `define the middleware ${shadowed}, which the swarm has`,
      SWARM_OPERATOR,
      'choose another name',
    );
  const { stack, before } = candidate;
  const kept = stack === undefined && before !== undefined ? middlewaresNamedBy(before.spec) : [];
  const isOfStack = (middleware: string) =>
    stack !== undefined &&
    findName(bound?.boundNames?.items, { kind: 'middleware', stack: stackKeyOf(service), name: middleware })
      ?.lenders.length === 0;
  const borrowed = middlewaresNamedBy(service.spec).find(
    (middleware) =>
      !defined.includes(middleware) &&
      !kept.includes(middleware) &&
      !isOfStack(middleware) &&
      view.servicesBy
        .onWeb()
        .some(
          (other) =>
            !isOwn(candidate, other) && traefikLabelsOf(other.spec.labels)?.middlewares.has(middleware),
        ),
  );
  if (borrowed === undefined) return;
  const asked = `give service "${name}" the middleware ${borrowed} of another stack`;
  throw denied(
    caller,
    asked,
    SWARM_OPERATOR,
    'an admin can make it a middleware of the swarm: skep ingress middleware',
  );
}

/** A second definition would close the next site that takes the middleware from a shared stack. */
function requireUnsharedNames({ view, caller, service }: Candidate, others: readonly Service[]): void {
  const stack = stackKeyOf(service);
  const defines = ({ spec }: Service, name: string) => traefikLabelsOf(spec.labels)?.middlewares.has(name);
  const shared = others
    .flatMap(({ boundNames }) => boundNames?.items ?? [])
    .filter(({ kind, lenders }) => kind === 'middleware' && lenders.length > 0 && !lenders.includes(stack))
    .find(({ name }) => {
      if (!defines(service, name)) return false;
      const definers = view.servicesBy.onWeb().filter((one) => defines(one, name));
      const labelsIn = ({ spec }: Service) => labelsOf(traefikLabelsOf(spec.labels)?.middlewares.get(name));
      return !definers.some(
        (one) => stackKeyOf(one) === stack || isSameData(labelsIn(one), labelsIn(service)),
      );
    });
  if (shared === undefined) return;
  const asked = `define the middleware ${shared.name}, which the routes of a service of another stack take from a third`;
  throw denied(caller, asked, SWARM_OPERATOR, 'choose another name');
}

function requireOwnTargets(candidate: Candidate, { name, steps, refusal }: WebRoute): void {
  const { view, caller, service, stack } = candidate;
  // Such a route would begin to work when another stack deploys what it names.
  if (refusal !== undefined) {
    const asked = `store the route ${name} of service "${service.spec.name}", which cannot be served (${refusal})`;
    throw denied(caller, asked, SWARM_OPERATOR, 'correct the route');
  }
  const isOfOthers = (id: string) => {
    const other = view.services.get(id);
    return other !== undefined && !isOwn(candidate, other);
  };
  for (const { login, errorPage } of steps) {
    if (errorPage !== undefined && isOfOthers(errorPage.serviceId))
      throw denied(
        caller,
        `take the error pages of service "${service.spec.name}" from another stack`,
        SWARM_OPERATOR,
      );
    if (login === undefined || !isOfOthers(login.serviceId)) continue;
    const networks = view.services.get(login.serviceId)?.spec.task.networks ?? [];
    const isNear = networks.some(({ target }) =>
      service.spec.task.networks.some((own) => own.target === target),
    );
    const [host = ''] = login.host.split(':');
    if (isNear || isShared(view, stack, 'domain', host)) continue;
    const asked = `give service "${service.spec.name}" the login service ${host} of another stack`;
    throw denied(
      caller,
      asked,
      'a share',
      'an admin can share a network or the domain of that service: skep share add',
    );
  }
}

/** Leaves out the ranks, and why a route is refused. */
function effectOf(table: RouteTable, id: string): unknown {
  return table.get(id)?.web.routes.map((route) => ({
    ...route,
    refusal: route.refusal !== undefined,
    matches: route.matches.map((match) => ({ ...match, priority: 0 })),
  }));
}

/** Throws PERMISSION_DENIED. `mayChange` reports whether the caller may deploy a stored service. */
export function requireOwnRoutes(
  { view, caller, mayChange }: RouteCheck,
  changes: readonly Change[],
  candidates: readonly Candidate[],
): void {
  const before = routesOf(view);
  const completed = withBoundNames(view, changes);
  const after = routesOf(view, completed);
  for (const [id, entry] of before) {
    if (after.get(id)?.web === entry.web || mayChange(id)) continue;
    if (isSameData(effectOf(before, id), effectOf(after, id))) continue;
    const help =
      'it uses a router, service, middleware or login with a name that this change defines or removes';
    throw denied(caller, 'change the routes of a service of another stack', SWARM_OPERATOR, help);
  }
  const bound = webServicesAfter(view, completed);
  for (const candidate of candidates) {
    const { spec, id } = candidate.service;
    const holders = movingRoutes(spec).flatMap(
      ({ move }) => view.services.get(move?.fromServiceId ?? '') ?? [],
    );
    if (holders.some((holder) => !mayChange(holder.id)))
      throw denied(
        caller,
        `move a domain of another stack to service "${spec.name}"`,
        'the role deployer for that stack',
      );
    requireOwnMiddlewares(candidate, bound.get(id));
    requireUnsharedNames(
      candidate,
      [...bound.values()].filter(
        (other) => other.id !== id && view.services.has(other.id) && !mayChange(other.id),
      ),
    );
    requireOwnHosts(candidate, before, after);
    for (const route of after.get(id)?.web.routes ?? []) requireOwnTargets(candidate, route);
  }
}

/** Throws PERMISSION_DENIED if a proxy comes or goes, so that the sites of other stacks would close or open. */
export function requireSameLabelUse(
  { view, caller, mayChange }: RouteCheck,
  changes: readonly Change[],
): void {
  if (view.cluster?.spec.ingress?.traefikLabels !== undefined) return;
  const countAfter = (made: readonly Change[]) =>
    ownProxies(proxyFactsOf(view, made)).filter(({ role }) => role !== 'replaced').length;
  const [before, after] = [countAfter([]), countAfter(changes)];
  if (before === after) return;
  if ([...routesOf(view)].every(([id, { rules }]) => rules.size === 0 || mayChange(id))) return;
  throw denied(
    caller,
    `${before < after ? 'add' : 'take away'} a proxy for the Traefik labels of all stacks`,
    SWARM_OPERATOR,
    'an admin can first decide about them with skep swarm update --traefik-labels serve, or ignore',
  );
}

/** Returns as much of a step as a list of routes shows. */
function outlineOf({
  allow,
  password,
  login,
  redirect,
  https,
  otherHost,
  maintenance,
  compress,
}: WebStep): WebStep {
  return {
    ...(limitsClients(allow) && { allow: { blocks: ['0.0.0.0/32'] } }),
    ...(password && { password: { ...password, realm: '', users: [] } }),
    ...(login && {
      login: {
        ...ANY_SWARM.loginAt(''),
        serviceId: login.serviceId,
        host: '(hidden)',
        requestHeaders: [],
        responseHeaders: [],
        cookies: [],
      },
    }),
    ...(redirect && { redirect: { ...redirect, pattern: '', replacement: '' } }),
    ...(https && { https }),
    ...(otherHost && { otherHost }),
    ...(maintenance && { maintenance }),
    ...(compress && { compress }),
  };
}

/** Returns the routes of the caller's services. A reason may name others, so the caller only gets those that it can derive. */
export function visibleRoutes(view: StoreView, seen: StoreView): VisibleRoutes {
  const tableIn = ({ servicesBy, cluster }: StoreView) =>
    listedTable(servicesBy.onWeb(), cluster?.spec.ingress);
  const whole = tableIn(view);
  const items = [...tableIn(seen)].map(([serviceId, derived]) => {
    const { web, rules } = whole.get(serviceId) ?? derived;
    const isKnown = ({ refusal }: WebRoute) =>
      refusal === undefined || derived.web.routes.some((route) => route.refusal === refusal);
    const routes = web.routes.map((route) => ({
      ...route,
      steps: route.steps.map(outlineOf),
      ...(!isKnown(route) && {
        refusal: 'it needs something outside of its stack; an operator can see the reason',
      }),
    }));
    return { serviceId, web: { ...web, routes }, rules: Object.fromEntries(rules) };
  });
  return { items };
}

function placeOfPath({ stack, service }: ClosedPath): Place {
  return { stack: stack || undefined, service };
}

/** Returns the closed paths that were the caller's, or that keep requests from a service of the caller. */
export function visiblePaths(
  view: StoreView,
  caller: Holder,
  paths: readonly ClosedPath[],
): readonly ClosedPath[] {
  return paths.flatMap((path) => {
    if (may(caller, 'view', placeOfPath(path))) return { ...path, spared: [] };
    const isHeir = heirServices(view, path).some((heir) => may(caller, 'view', placeOfService(view, heir)));
    return isHeir ? { matches: path.matches, spared: [], service: '', stack: '' } : [];
  });
}

export function changesOnlyPaths(view: StoreView, { closedPaths: after, ...others }: Cluster): boolean {
  const { closedPaths: before, ...stored } = requireCluster(view);
  return before !== after && isSameData(stored, others);
}

/** Throws PERMISSION_DENIED unless each path that ends was the caller's, or only opens services of the caller. */
export function requireOwnReleases(
  view: StoreView,
  caller: Holder,
  cluster: Cluster,
  writesServices: boolean,
): void {
  const kept = new Set(closedPathsOf({ cluster }));
  const isOwnHeir = (heir: Service) => may(caller, 'deploy', placeOfService(view, heir));
  // A path without an heir ends if a route names it, or at the limit of the swarm.
  const mayEndIdle = writesServices || [...kept].some((path) => !closedPathsOf(view).includes(path));
  for (const path of closedPathsOf(view)) {
    if (kept.has(path) || may(caller, 'deploy', placeOfPath(path))) continue;
    const heirs = heirServices(view, path);
    if (heirs.length === 0 ? mayEndIdle : heirs.every(isOwnHeir)) continue;
    const help = `who deploys that stack can run ${releaseCommand(path)}`;
    throw denied(
      caller,
      `open ${addressOfClosed(path)}, which another stack has protected`,
      SWARM_OPERATOR,
      help,
    );
  }
}
