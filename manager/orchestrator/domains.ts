import type { IngressRoute, OwnProxy, Service, ServiceSpec } from '../../lib/domain/objects.ts';
import { withExposedPort } from '../../lib/ingress/default-port.ts';
import { claimOf } from '../../lib/ingress/domain.ts';
import {
  GIVEN_UP,
  heldAddresses,
  holds,
  LINGER_MS,
  leavingRoutes,
  mapRoutes,
  movingRoutes,
  withoutDomain,
  withoutMove,
} from '../../lib/ingress/domain-moves.ts';
import { listRoutes } from '../../lib/ingress/route-list.ts';
import { createNameFinder } from '../../lib/ingress/route-table.ts';
import { isSameData } from '../../lib/same-data.ts';
import { hasEnded } from '../../lib/services/deploys.ts';
import { exposedPortsOf } from '../../lib/services/exposed-ports.ts';
import { ownProxies } from '../../lib/services/own-proxies.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { withoutRefused } from '../rules/check/refused-decisions.ts';
import { succeedingSites, successionAtMs } from '../rules/deploys/standing.ts';
import { sitesNeeding } from '../rules/stacks/stack-domains.ts';
import { areObjectsArriving } from '../rules/swarm/recovery.ts';
import { revisionChanges } from '../rules/versions/service-revisions.ts';
import { deployersOf, withDeployers, withFoundNames } from '../rules/web/bound-names.ts';
import { isReadyForDomains } from '../rules/web/web-readiness.ts';
import { proxyFactsOf } from '../rules/web/web-routes.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import {
  addChanges,
  createPass,
  isFull,
  put,
  remove,
  type ServicePass,
  toDecision,
  waitsUntil,
  wakeAt,
} from './pass.ts';
import { judgeNewSite } from './rollout/failing-requests.ts';

/**
 * Finishes the moves of domains, removes pruned services whose domains have moved, and gives domains without a port
 * the one that the image exposes. A move also depends on the other service, so every pass looks at all of them.
 */
export const decideDomains: Decide = (view, context, focus) => {
  const pass = createPass();
  let hasChange = false;
  for (const service of view.services.values()) {
    const hasDefaultPort = service.spec.ingress?.routes.some(({ portSource }) => portSource === 'default');
    const isMoving =
      service.prunedUntilMs !== undefined ||
      service.spec.ingress?.routes.some(({ move }) => move !== undefined);
    if (
      !isMoving &&
      !(hasDefaultPort === true && (focus?.isWide !== false || focus.services.has(service.id)))
    )
      continue;
    // Two moves can concern the same service, so a pass ends with its first change that will be stored.
    hasChange ||= withoutRefused(view, pass.budget.changes, context.nowMs).length > 0;
    if (hasChange || isFull(pass)) {
      pass.unfinished.push(service.id);
      continue;
    }
    pass.currentId = service.id;
    const servicePass = { pass, view, context, service };
    if (removeLeftRoutes(servicePass)) continue;
    if (service.prunedUntilMs !== undefined) decidePruned(servicePass, service.prunedUntilMs);
    else if (!choosePorts(servicePass))
      movingRoutes(service.spec).some((route) => decideMove(servicePass, route));
  }
  return toDecision(pass);
};

/** Changes the previous specification too, so that a rollback does not take the change back. */
function changeSpecs(
  { pass, view, context }: ServicePass,
  service: Service,
  change: (spec: ServiceSpec) => ServiceSpec,
  author = 'move of a domain',
): void {
  const { spec, previousSpec } = service;
  const next = {
    ...service,
    spec: change(spec),
    ...(previousSpec && { previousSpec: change(previousSpec) }),
  };
  put(pass, next);
  addChanges(pass, revisionChanges(view, service, next, { nowMs: context.nowMs, author }));
}

const CONFIRMATION_POLL_MS = 100;

/** Reports whether the nodes have switched, or had the time. One that is too far away comes from a clock that was set back. */
function hasLingered(servicePass: ServicePass, untilMs: number): boolean {
  const { pass, context, service } = servicePass;
  if (context.applied?.at(service.version).behind.length === 0) return true;
  if (untilMs > context.nowMs + 2 * LINGER_MS || !waitsUntil(servicePass, untilMs)) return true;
  if (context.applied !== undefined) wakeAt(pass, context.nowMs + CONFIRMATION_POLL_MS);
  return false;
}

/** Ends the routes whose domain has moved. One stays if the other service has given the domain up meanwhile. */
function removeLeftRoutes(servicePass: ServicePass): boolean {
  const { view, service } = servicePass;
  const returning = leavingRoutes(service.spec)
    .map(claimOf)
    .filter((address) => !view.servicesBy.onDomain(address).some((other) => holds(other, address)));
  if (returning.length > 0) {
    const restore = (route: IngressRoute) =>
      returning.includes(claimOf(route)) ? withoutMove(route) : route;
    changeSpecs(servicePass, service, (spec) => mapRoutes(spec, restore));
    return true;
  }
  const left = leavingRoutes(service.spec).filter(({ move }) => hasLingered(servicePass, move?.untilMs ?? 0));
  if (left.length === 0) return false;
  changeSpecs(servicePass, service, (spec) => left.map(claimOf).reduce(withoutDomain, spec));
  return true;
}

function choosePorts(servicePass: ServicePass): boolean {
  const { view, service } = servicePass;
  const change = (spec: ServiceSpec) =>
    mapRoutes(spec, (route) =>
      route.portSource === 'default'
        ? withExposedPort(route, exposedPortsOf(view.nodes.values(), spec.task))
        : route,
    );
  if (change(service.spec) === service.spec) return false;
  changeSpecs(servicePass, service, change, 'port of the image');
  return true;
}

/** The limit of a move is for a taker that does not become ready, not for one that its deploy holds up. */
function hasTimeLeft(servicePass: ServicePass, untilMs: number, takers: readonly Service[]): boolean {
  const { view } = servicePass;
  const isHeldUp = (taker: Service) =>
    (taker.spec.dependsOn !== undefined && !view.deploysBy.ofService(taker.id).every(hasEnded)) ||
    (isReadyForDomains(view, taker) && !mayTakeOver(servicePass, taker));
  return waitsUntil(servicePass, untilMs) || takers.some(isHeldUp);
}

function mayTakeOver(servicePass: ServicePass, taker: Service): boolean {
  const { view } = servicePass;
  return isReadyForDomains(view, taker) && !waitsUntil(servicePass, successionAtMs(view, taker));
}

/** Returns true if it changed something. */
function decideMove(servicePass: ServicePass, route: IngressRoute): boolean {
  const { view, service } = servicePass;
  const { fromServiceId = '', untilMs = GIVEN_UP } = route.move ?? {};
  const address = claimOf(route);
  const changeRoute = (change: (route: IngressRoute) => IngressRoute) =>
    changeSpecs(servicePass, service, (spec) =>
      mapRoutes(spec, (other) =>
        other.move !== undefined && claimOf(other) === address ? change(other) : other,
      ),
    );
  const holder = view.services.get(fromServiceId);
  if (holder === undefined || !holds(holder, address)) {
    changeRoute(withoutMove);
    return true;
  }
  if (untilMs === GIVEN_UP) return false;
  // A site from labels only ends with its pruned service.
  const isOwn = holder.spec.ingress?.routes.some((other) => claimOf(other) === address) === true;
  if (isOwn && mayTakeOver(servicePass, service)) {
    const move = { fromServiceId, untilMs: servicePass.context.nowMs + LINGER_MS, isLeaving: true };
    changeSpecs(servicePass, holder, (spec) =>
      mapRoutes(spec, (other) => (claimOf(other) === address ? { ...other, move } : other)),
    );
    changeRoute(withoutMove);
    return true;
  }
  if (hasTimeLeft(servicePass, untilMs, [service])) return false;
  changeRoute((other) => ({ ...other, move: { fromServiceId, untilMs: GIVEN_UP } }));
  return true;
}

function successorsOf({ servicesBy }: StoreView, service: Service): readonly Service[] {
  return heldAddresses(service.spec)
    .flatMap((address) => servicesBy.onDomain(address))
    .filter((other) => other.prunedUntilMs === undefined && stackOf(other) === stackOf(service));
}

function takesFrom({ spec }: Service, { id }: Service): boolean {
  return movingRoutes(spec).some(({ move }) => move?.fromServiceId === id && move.untilMs !== GIVEN_UP);
}

/** Reports whether a site that got the domains of a pruned service has yet to pass the watch of its deploy. */
function mayHaveToReturn(servicePass: ServicePass): boolean {
  const { view, service } = servicePass;
  const deploy = view.deploysBy.ofService(service.id).at(-1);
  const addresses = service.handedAddresses?.items ?? [];
  return (deploy === undefined ? [] : succeedingSites(view, deploy)).some((site) => {
    if (!addresses.some((address) => holds(site, address))) return false;
    const { isWatching, failure } = judgeNewSite(
      { ...servicePass, service: site },
      successionAtMs(view, site),
    );
    return !mayTakeOver(servicePass, site) || isWatching || failure !== undefined;
  });
}

function decidePruned(servicePass: ServicePass, untilMs: number): void {
  const { pass, view, service } = servicePass;
  const isNeeded = () => sitesNeeding(view, service).length > 0;
  if (service.leavesAtMs !== undefined) {
    if (hasLingered(servicePass, service.leavesAtMs) && !isNeeded() && !mayHaveToReturn(servicePass))
      remove(pass, service);
    return;
  }
  const isWaiting = untilMs !== GIVEN_UP;
  // After the time limit, only a successor whose own move was started again ends the service.
  const isDone = (other: Service) =>
    mayTakeOver(servicePass, other) && (isWaiting || takesFrom(other, service));
  const successors = successorsOf(view, service);
  const isTaken = (address: string) =>
    !holds(service, address) || successors.some((other) => holds(other, address));
  const hasHandedOver = successors.every(isDone) && (service.handedAddresses?.items ?? []).every(isTaken);
  // Leaving ranks its routes last. A login without a successor still needs them for its pages.
  if (hasHandedOver && (successors.length > 0 || !isNeeded()))
    put(pass, { ...service, leavesAtMs: servicePass.context.nowMs + LINGER_MS });
  else if (isWaiting && !hasTimeLeft(servicePass, untilMs, successors))
    put(pass, { ...service, prunedUntilMs: GIVEN_UP });
}

/** Stores the roles of the swarm's own proxies, which decide about Traefik's labels once a proxy changes or is gone. */
export const decideOwnProxies: Decide = (view) => {
  const facts = proxyFactsOf(view);
  const found = ownProxies(facts);
  const isAwaited = ({ name }: OwnProxy) =>
    areObjectsArriving(view) && found.every((one) => one.name !== name);
  const items = [...found, ...facts.known.filter(isAwaited)];
  if (view.cluster === undefined || isSameData(items, facts.known)) return { changes: [] };
  const { ownProxies: stored, ...cluster } = view.cluster;
  if (stored === undefined && !managersHave(view, 'ownProxies')) return { changes: [] };
  return {
    changes: [{ kind: 'put', object: items.length === 0 ? cluster : { ...cluster, ownProxies: { items } } }],
  };
};

function withUnservedSince(service: Service, isUnserved: boolean, nowMs: number): Service {
  const { unservedSinceMs, ...served } = service;
  if (isUnserved === (unservedSinceMs !== undefined)) return service;
  return isUnserved ? { ...service, unservedSinceMs: nowMs } : served;
}

/** Leaves out what changes often and has no effect on routes, such as the number of replicas. */
function webFactsOf(service: Service | undefined): unknown {
  if (service === undefined) return undefined;
  const { id, createdAtMs, prunedUntilMs, leavesAtMs, boundNames, lendsTo, unservedSinceMs } = service;
  const { mode: _, task, ...spec } = service.spec;
  return [
    id,
    createdAtMs,
    prunedUntilMs,
    leavesAtMs,
    boundNames,
    lendsTo,
    unservedSinceMs,
    spec,
    task.networks,
  ];
}

/** A cache of the last state in which {@link decideWebNames} had nothing to do. */
let settled: { readonly services: readonly Service[]; readonly others: unknown } | undefined;

/** Stores what the names in routes mean, which services deployers can change, and since when a route is not served. */
export const decideWebNames: Decide = (view, { nowMs }) => {
  const [pass, services, settings] = [createPass(), view.servicesBy.onWeb(), view.cluster?.spec.ingress];
  if (services.length === 0 || !managersHave(view, 'boundNames') || areObjectsArriving(view))
    return toDecision(pass);
  const deployers = deployersOf(view);
  const others = [settings, deployers, services.length];
  const isSettled = (one: Service, at: number) =>
    one === settled?.services[at] || isSameData(webFactsOf(one), webFactsOf(settled?.services[at]));
  if (isSameData(others, settled?.others) && services.every(isSettled)) {
    settled = { services: [...services], others };
    return toDecision(pass);
  }
  const changesAny = (change: (service: Service) => Service): boolean => {
    for (const service of services) {
      const changed = isFull(pass) ? service : change(service);
      if (changed !== service) put(pass, changed);
    }
    return pass.budget.changes.length > 0;
  };
  const find = createNameFinder(services, settings);
  // Names come first, so that a site keeps what it has when that gets a deployer.
  if (
    changesAny((one) => withFoundNames(one, find(one))) ||
    changesAny((one) => withDeployers(one, deployers))
  )
    return toDecision(pass);
  const { routes } = listRoutes({ services, settings, nodes: [], networks: [], unreachable: new Set() });
  const unserved = new Set(routes.flatMap(({ state, service }) => (state === 'not-served' ? service : [])));
  if (!changesAny((one) => withUnservedSince(one, unserved.has(one.spec.name), nowMs)))
    settled = { services: [...services], others };
  return toDecision(pass);
};
