// What a change of services means for web sites, also for those of other services.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Change, ClosedPath, Node, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import {
  addressOfClosed,
  heirsOf,
  releaseCommand,
  successorOf,
  withClosedPaths,
} from '../../../lib/ingress/closed-paths.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { mapRoutes, movingRoutes, withoutDomain, withoutMove } from '../../../lib/ingress/domain-moves.ts';
import { isWebService, webPortsOf } from '../../../lib/ingress/ingress.ts';
import { lostProtections, routeWarnings, stoppedRouteWarnings } from '../../../lib/ingress/protection.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { absentNodeWarnings } from '../../../lib/ingress/swarm-settings.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import {
  SERVE_COMMAND,
  whyLabelsUnserved,
  withoutLabelRoutes,
} from '../../../lib/ingress/unserved-labels.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { labelOwner, mattersForProxies, type ProxyFacts } from '../../../lib/services/own-proxies.ts';
import { mayServePrevious } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';
import { closedPathsAfter, closedRoutesOf } from './closed-path-rules.ts';
import {
  closedPathsOf,
  proxyFactsOf,
  routesOf,
  servingRoutesOf,
  webServicesAfter,
  whyLabelsUnservedIn,
} from './web-routes.ts';

/** Browsers remember these redirects, and a domain that is removed and added again becomes the last one. */
function redirectWarnings(
  before: ServiceSpec | undefined,
  { name, ingress }: ServiceSpec,
): readonly string[] {
  const [from, to] = [before?.ingress?.routes[0]?.host, ingress?.routes[0]?.host];
  const kept = ingress?.redirects.filter((host) => before?.ingress?.redirects.includes(host)) ?? [];
  if (kept.length === 0 || to === undefined || from === to) return [];
  return [`service "${name}" now redirects ${shortList(kept)} to its first domain ${to}, instead of ${from}`];
}

/** Returns what sites lose when the moves that are under way in `view` end, with `changes` before that. */
function lossesOfMoves(view: StoreView, changes: readonly Change[]): readonly string[] {
  const services = webServicesAfter(view, changes);
  const ends: Change[] = [];
  const change = (id: string, edit: (spec: ServiceSpec) => ServiceSpec) => {
    const service = services.get(id);
    if (service === undefined) return;
    const next = { ...service, spec: edit(service.spec) };
    services.set(id, next);
    ends.push({ kind: 'put', object: next });
  };
  const stored = view.servicesBy.onWeb();
  for (const { id, spec } of stored) {
    for (const address of movingRoutes(spec).map(claimOf)) {
      const { move } =
        movingRoutes(services.get(id)?.spec ?? {}).find((route) => claimOf(route) === address) ?? {};
      if (move === undefined) continue;
      change(id, (taker) =>
        mapRoutes(taker, (route) => (claimOf(route) === address ? withoutMove(route) : route)),
      );
      change(move.fromServiceId, (holder) => withoutDomain(holder, address));
    }
  }
  for (const { id, prunedUntilMs } of stored)
    if (prunedUntilMs !== undefined && services.get(id)?.prunedUntilMs !== undefined)
      ends.push({ kind: 'remove', objectKind: 'service', id });
  return ends.length === 0
    ? []
    : lostProtections(closedRoutesOf(view, changes), closedRoutesOf(view, [...changes, ...ends]));
}

export function closedWarnings({ nodes }: StoreView, paths: readonly ClosedPath[]): readonly string[] {
  const [first] = paths;
  if (first === undefined) return [];
  const sites = shortList([...new Set(paths.map(addressOfClosed))]);
  const earlier = [...nodes.values()].filter(
    (node) => node.description?.webServer !== undefined && !nodeHas(node, 'routeSettings'),
  );
  return [
    `requests for ${sites} get the status 404, because their protected route was removed; to give them to the remaining routes, run ${releaseCommand(first)}`,
    ...(earlier.length === 0
      ? []
      : [`until you upgrade ${shortList(earlier.map(nodeName))}, more clients can open ${sites} there`]),
  ];
}

function handsLabelsOver(view: StoreView, changes: readonly Change[]): boolean {
  return whyLabelsUnservedIn(view) !== whyLabelsUnservedIn(view, changes);
}

/** Returns warnings if nodes begin or cease to serve Traefik's labels, or if nothing may serve them any more. */
export function labelWarnings(view: StoreView, after: ProxyFacts, routes: RouteTable): readonly string[] {
  const names = [...routes.values()].flatMap(({ name, rules }) => (rules.size === 0 ? [] : name));
  if (names.length === 0) return [];
  const labels = `the Traefik labels of ${shortList(names.sort())}`;
  const before = proxyFactsOf(view);
  const wasServed = whyLabelsUnservedIn(view) === undefined;
  const owner = labelOwner(after);
  const reason = whyLabelsUnserved(after.settings, owner);
  if (reason === undefined)
    return wasServed
      ? []
      : [`nodes now serve ${labels}, with only the protection that skep ingress ls shows`];
  const hasPorts = ({ services }: ProxyFacts) =>
    services.some(({ spec }) => spec.name === owner?.name && webPortsOf(spec).length > 0);
  const losesPorts = hasPorts(before) && !hasPorts(after);
  if (!wasServed && !losesPorts && owner?.isGone !== true) return [];
  return [
    `Skep does not serve ${labels}: ${reason}; to change that, run ${SERVE_COMMAND}`,
    ...(wasServed ? absentNodeWarnings(view.nodes.values()) : []),
  ];
}

/**
 * Returns warnings about the sites that `changes` open or take away, and about what is not served of `services`, which
 * the user has just sent. `about` adds the service to a warning that does not name it.
 */
export function siteWarnings(
  view: StoreView,
  changes: readonly Change[],
  services: readonly Service[] = [],
  about: (service: Service, warning: string) => string = (_, warning) => warning,
): readonly string[] {
  const ids = changes.map((change) => (change.kind === 'remove' ? change.id : change.object.id));
  const involved = [...services, ...ids.flatMap((id) => view.services.get(id) ?? [])];
  const isOnWeb = involved.some(({ spec }) => isWebService(spec) || mattersForProxies(spec));
  if (!isOnWeb && !handsLabelsOver(view, changes)) return [];
  const servesLabels = whyLabelsUnservedIn(view, changes) === undefined;
  const served = (table: RouteTable) => (servesLabels ? table : withoutLabelRoutes(table));
  const [earlier, later] = [served(routesOf(view)), served(routesOf(view, changes))];
  const closed = closedPathsAfter(view, changes);
  // A path that a route names stays closed only until its version serves.
  const lastingIn = (table: RouteTable, paths: readonly ClosedPath[]) =>
    paths.filter((path) => successorOf(table, path)?.route.target === undefined);
  const lasting = lastingIn(later, closed);
  const before = withClosedPaths(earlier, lastingIn(earlier, closedPathsOf(view)));
  const after = withClosedPaths(later, lasting);
  const wasClosed = (path: ClosedPath) =>
    closedPathsOf(view).includes(path) && heirsOf(earlier, path).length >= heirsOf(later, path).length;
  const atOnce = (made: readonly Change[], paths: readonly ClosedPath[]) =>
    withClosedPaths(served(servingRoutesOf(view, made)), paths);
  const lost = lostProtections(before, after);
  const isUpdating = [...view.servicesBy.onWeb(), ...webServicesAfter(view, changes).values()].some(
    mayServePrevious,
  );
  const lostNow = isUpdating
    ? lostProtections(atOnce([], closedPathsOf(view)), atOnce(changes, closed))
    : lost;
  const lostLater = lost.filter((warning) => !lostNow.includes(warning));
  const absent = absentNodeWarnings(view.nodes.values());
  const announced = lossesOfMoves(view, []);
  const coming = lossesOfMoves(view, changes).filter((warning) => !announced.includes(warning));
  return [
    ...labelWarnings(view, proxyFactsOf(view, changes), routesOf(view, changes)),
    ...closedWarnings(
      view,
      lasting.filter((path) => heirsOf(later, path).length > 0 && !wasClosed(path)),
    ),
    ...lostNow,
    ...lostLater.map((warning) => `when the new version serves, ${warning}`),
    ...stoppedRouteWarnings(before, after, new Set(services.map(({ id }) => id))),
    ...(absent.length > 0 && lostProtections(after, before).length > 0 ? absent : []),
    ...coming.map((warning) => `when the move of its domain ends, ${warning}`),
    ...services.flatMap((service) => [
      ...routeWarnings(after.get(service.id)).map((warning) => about(service, warning)),
      ...redirectWarnings(view.services.get(service.id)?.spec, service.spec),
    ]),
  ];
}

function accessSettingsOf({ ingress, labels, endpoint }: ServiceSpec): unknown {
  return [ingress, traefikLabelsOf(labels), endpoint.ports];
}

/** A new service can protect a path that another service has served to everybody. */
function addsProtectingService(view: StoreView, changes: readonly Change[]): boolean {
  const addsWebService = changes.some(
    (change) =>
      change.kind === 'put' &&
      change.object.kind === 'service' &&
      !view.services.has(change.object.id) &&
      isWebService(change.object.spec),
  );
  return addsWebService && lostProtections(routesOf(view, changes), routesOf(view)).length > 0;
}

/** Reports whether the changes remove a service, or may affect who can open an existing site or port. */
export function changesAccess(view: StoreView, changes: readonly Change[]): boolean {
  const changesSettings = changes.some((change) => {
    if (change.kind === 'remove') return change.objectKind === 'service';
    const { object } = change;
    if (object.kind === 'cluster') return !isSameData(object.spec.ingress, view.cluster?.spec.ingress);
    if (object.kind !== 'service') return false;
    const before = view.services.get(object.id)?.spec;
    return before !== undefined && !isSameData(accessSettingsOf(before), accessSettingsOf(object.spec));
  });
  return changesSettings || handsLabelsOver(view, changes) || addsProtectingService(view, changes);
}

export function lateNodeWarnings(nodes: readonly Node[]): readonly string[] {
  if (nodes.length === 0) return [];
  return [
    `the change has not reached ${shortList(nodes.map(nodeName))} yet: until it does, the earlier rules for domains and ports apply there`,
  ];
}
