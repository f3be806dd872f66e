// Keeps the sites of a stack open while a deploy gives their domains to other services.

import type { IngressRoute, IngressSpec, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import {
  holds,
  mapRoutes,
  movingRoutes,
  renewedLimitMs,
  servedRoute,
} from '../../../lib/ingress/domain-moves.ts';
import { BLANK_INGRESS, claimedAddresses, ingressOf, isWebService } from '../../../lib/ingress/ingress.ts';
import { lostProtections } from '../../../lib/ingress/protection.ts';
import { refusedOnlyIn, routeTable } from '../../../lib/ingress/route-table.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { canFallBack } from '../../../lib/services/previous-version.ts';
import { servingSpecOf } from '../../../lib/services/serving-guards.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';
import { decideAbout } from '../rule.ts';
import { isUnproven } from '../versions/service-revisions.ts';
import { closedPathsAfter, closedRoutesOf } from '../web/closed-path-rules.ts';
import { requireFreeDomains } from '../web/domain-claims.ts';
import { closedWarnings } from '../web/route-warnings.ts';
import { canMoveDomains, servesRequests } from '../web/web-readiness.ts';

/** The services of a stack, by their names in lowercase. */
type Members = ReadonlyMap<string, Service>;

function wantsTasks({ mode, autoscale }: ServiceSpec): boolean {
  return mode.kind !== 'replicated' || mode.replicas > 0 || autoscale !== undefined;
}

/** Returns the ports and storage that only one service should use at a time. */
function exclusiveParts({ endpoint, task }: ServiceSpec): readonly string[] {
  return [
    ...endpoint.ports.flatMap(({ publishedPort, protocol }) =>
      publishedPort === 0 ? [] : `${publishedPort}/${protocol}`,
    ),
    ...mountsOf(task).flatMap((mount) =>
      mount.kind === 'tmpfs' || mount.readOnly || mount.source === '' ? [] : mount.source,
    ),
  ];
}

/** Reports whether the service has a version that runs or ran, even if no task answers at this moment. */
function hasWorkingVersion(view: StoreView, service: Service): boolean {
  if (!wantsTasks(service.spec)) return false;
  const isRunning = view.tasksOfService(service.id).some(({ status }) => status.state === 'RUNNING');
  return isRunning || !isUnproven(service) || canFallBack(service);
}

interface KnownNeeds {
  readonly services: readonly Service[];
  readonly settings: IngressSpec | undefined;
  readonly sites: readonly Service[];
}

/** A cache, because the leader asks about a pruned service in every pass. */
const knownNeeds = new WeakMap<Service, KnownNeeds>();

function keepsServing({ prunedUntilMs, handedAddresses, leavesAtMs }: Service): boolean {
  return prunedUntilMs === undefined || (leavesAtMs === undefined && Boolean(handedAddresses?.items.length));
}

/** Returns the services of its stack whose serving versions need a login or a middleware of this one. */
export function sitesNeeding({ servicesBy, cluster }: StoreView, service: Service): readonly Service[] {
  if (!isWebService(service.spec)) return [];
  const [services, settings] = [servicesBy.onWeb(), cluster?.spec.ingress];
  const known = knownNeeds.get(service);
  const isCurrent =
    known?.services.length === services.length &&
    known.settings === settings &&
    services.every((one, at) => one === known.services[at]);
  if (isCurrent) return known.sites;
  const serving = services.map((one) => ({ ...one, spec: servingSpecOf(one) }));
  const others = serving.filter(({ id }) => id !== service.id);
  const refused = refusedOnlyIn(routeTable(others, settings), routeTable(serving, settings));
  const names = new Set(refused.map((route) => route.service));
  const sites = others.filter(
    (other) => names.has(other.spec.name) && stackOf(other) === stackOf(service) && keepsServing(other),
  );
  knownNeeds.set(service, { services: [...services], settings, sites });
  return sites;
}

/** Returns the names by which routes find a service, and which are ambiguous if two have them. */
function referredNames({ labels, task }: ServiceSpec): readonly string[] {
  return [
    ...[...(traefikLabelsOf(labels)?.middlewares.keys() ?? [])].map((name) => `middleware ${name}`),
    ...task.networks.flatMap(({ aliases }) => aliases.map((alias) => `alias ${alias}`)),
  ];
}

/** Reports whether a pruned service can go on as it is, beside the requested ones, until their deploy has succeeded. */
export function canRunBeside(
  { networks, servicesBy }: StoreView,
  { spec }: Pick<Service, 'spec'>,
  requested: readonly ServiceSpec[],
): boolean {
  const claimsOf = (one: ServiceSpec) => [
    ...exclusiveParts(one),
    ...referredNames(one),
    ...claimedAddresses(one),
    ...(one.task.networks.some(({ target }) => networks.get(target)?.spec.driver === 'host')
      ? ['network of the host']
      : []),
  ];
  const claims = new Set(claimsOf(spec));
  return requested.every((next) => {
    // What one service shares with it already says nothing about another, which may be its successor.
    const shared = servicesBy
      .named(next.name)
      .filter((stored) => wantsTasks(stored.spec) || !wantsTasks(next))
      .flatMap((stored) => exclusiveParts(stored.spec));
    return claimsOf(next).every((claim) => !claims.has(claim) || shared.includes(claim));
  });
}

/** Returns a pruned service that has to stay for the sites of its stack, and can; undefined if it ends at once. */
export function outlastingPrune(
  view: StoreView,
  service: Service,
  requested: readonly ServiceSpec[],
  nowMs: number,
): Service | undefined {
  const clashesIn = (partsOf: (spec: ServiceSpec) => readonly string[]) => {
    const needed = new Set(requested.flatMap(partsOf));
    return partsOf(service.spec).some((part) => needed.has(part));
  };
  const addresses = new Set(claimedAddresses(service.spec));
  const takenBy = (spec: ServiceSpec) => claimedAddresses(spec).filter((one) => addresses.has(one));
  const successors = requested.filter((spec) => takenBy(spec).length > 0);
  const isContinued = ({ spec }: Service) =>
    requested.some(
      (next) =>
        isSameName(next.name, spec.name) ||
        claimedAddresses(next).some((one) => claimedAddresses(spec).includes(one)),
    );
  const isWanted =
    successors.length > 0
      ? successors.every(wantsTasks) && hasWorkingVersion(view, service)
      : sitesNeeding(view, service).some(isContinued) && !clashesIn(referredNames);
  if (!isWanted || !canMoveDomains(view) || clashesIn(exclusiveParts)) return undefined;
  return {
    ...service,
    prunedUntilMs: renewedLimitMs(service.prunedUntilMs, nowMs),
    handedAddresses: { items: [...new Set(successors.flatMap(takenBy))] },
  };
}

/** Throws FAILED_PRECONDITION if a service that is no longer pruned has a domain that another one got meanwhile. */
export function requireFreeAfterPrune(
  members: Members,
  after: StoreView,
  hintFor?: (holder: Service) => string | undefined,
): void {
  for (const { id, prunedUntilMs } of members.values()) {
    const service = prunedUntilMs === undefined ? undefined : after.services.get(id);
    if (service === undefined || service.prunedUntilMs !== undefined) continue;
    const { spec } = service;
    const withoutClaims = { ...service, spec: { ...spec, ingress: BLANK_INGRESS, labels: {} } };
    decideAbout(spec.name, () => requireFreeDomains(after, spec, withoutClaims, hintFor));
  }
}

function prunedWarning(view: StoreView, service: Service): string {
  const { spec, handedAddresses } = service;
  const names = sitesNeeding(view, service).map((other) => other.spec.name);
  const conditions = [
    ...(handedAddresses?.items.length === 0 ? [] : ['the services that get its domains are ready']),
    ...(names.length === 0 ? [] : [`the sites of ${shortList(names)} no longer need it`]),
  ];
  return `${spec.name} is removed when ${conditions.join(', and ') || 'the nodes have the new routes'}`;
}

/** Returns the requested specification with a route that it gives up; undefined if that would change its protection. */
function withLeavingRoute(
  stored: ServiceSpec,
  spec: ServiceSpec,
  route: IngressRoute,
): ServiceSpec | undefined {
  if (ingressOf(spec) === undefined)
    return { ...spec, ingress: { ...stored.ingress, routes: [route], redirects: [] } };
  const protectionOf = ({ ingress }: ServiceSpec) => {
    const { users, allowed, login, middlewares } = { ...BLANK_INGRESS, ...ingress };
    return [users, allowed, login ?? '', middlewares?.items ?? []];
  };
  const { ingress } = spec;
  if (!ingress?.routes.length || !isSameData(protectionOf(stored), protectionOf(spec))) return undefined;
  return { ...spec, ingress: { ...ingress, routes: [...ingress.routes, route] } };
}

/**
 * Returns the specifications of a deploy in the same order. A domain that goes from one service of the stack to another
 * stays with the first, and the second waits for it.
 */
export function withStackMoves(
  view: StoreView,
  members: Members,
  requested: readonly ServiceSpec[],
): readonly ServiceSpec[] {
  if (!canMoveDomains(view)) return requested;
  const specs = new Map(requested.map((spec) => [spec.name.toLowerCase(), spec]));
  const holdsFor = (key: string, address: string): boolean => {
    const holder = view.servicesBy
      .onDomain(address)
      .filter((other) => holds(other, address))
      .find(({ spec }) => spec.name.toLowerCase() !== key && members.has(spec.name.toLowerCase()));
    if (holder === undefined) return false;
    const next = specs.get(holder.spec.name.toLowerCase());
    if (next === undefined) return holder.prunedUntilMs !== undefined;
    const route = servedRoute(holder.spec, address);
    if (route === undefined || claimedAddresses(next).includes(address)) return false;
    const held =
      hasWorkingVersion(view, holder) && wantsTasks(next)
        ? withLeavingRoute(holder.spec, next, route)
        : undefined;
    if (held !== undefined) specs.set(holder.spec.name.toLowerCase(), held);
    return held !== undefined;
  };
  const moving = requested.map((spec) => {
    const key = spec.name.toLowerCase();
    const addresses = wantsTasks(spec) ? (spec.ingress?.routes.map(claimOf) ?? []) : [];
    return addresses.filter((one) => !servedRoute(members.get(key)?.spec ?? {}, one) && holdsFor(key, one));
  });
  return [...specs.values()].map((spec, index) =>
    mapRoutes(spec, (route) =>
      moving[index]?.includes(claimOf(route)) ? { ...route, move: { fromServiceId: '', untilMs: 0 } } : route,
    ),
  );
}

/** Returns a warning for each domain that changes its service with a gap. */
function gapWarnings(before: StoreView, members: Members, after: StoreView): readonly string[] {
  return [...members.values()].flatMap((from) =>
    [...new Set(claimedAddresses(from.spec))].flatMap((address) => {
      const holders = after.servicesBy.onDomain(address);
      const to = holders.find(({ id }) => !before.servicesBy.onDomain(address).some((one) => one.id === id));
      if (to === undefined || movingRoutes(to.spec).some((route) => claimOf(route) === address)) return [];
      if (holders.some(({ id }) => id === from.id)) return [];
      if (!hasWorkingVersion(before, from) || servesRequests(after, to)) return [];
      return `${to.spec.name}: ${address} leaves service "${from.spec.name}" at once, and does not answer until this one is ready`;
    }),
  );
}

/** Returns warnings about gaps, and about the protection that will end with the pruned services that still run. */
export function stackMoveWarnings(before: StoreView, members: Members, after: StoreView): readonly string[] {
  const pruned = [...members.values()].filter(
    ({ id }) => after.services.get(id)?.prunedUntilMs !== undefined,
  );
  const removals = pruned.map(({ id }) => ({ kind: 'remove', objectKind: 'service', id }) as const);
  return [
    ...gapWarnings(before, members, after),
    ...pruned.map((service) => prunedWarning(after, after.services.get(service.id) ?? service)),
    ...closedWarnings(
      after,
      closedPathsAfter(after, removals).filter((path) =>
        pruned.some(({ spec }) => spec.name === path.service),
      ),
    ),
    ...(pruned.length === 0 ? [] : lostProtections(closedRoutesOf(after), closedRoutesOf(after, removals))),
  ];
}
