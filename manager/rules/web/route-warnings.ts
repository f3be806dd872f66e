// What a change of services means for web sites, also for those of other services.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, Node, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { mapRoutes, movingRoutes, withoutDomain, withoutMove } from '../../../lib/ingress/domain-moves.ts';
import { isWebService, webPortsOf } from '../../../lib/ingress/ingress.ts';
import { lostProtections, routeWarnings, tableChangeWarnings } from '../../../lib/ingress/protection.ts';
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
import { canFallBack, specBefore } from '../../../lib/services/previous-version.ts';
import type { StoreView } from '../../store/store.ts';
import { proxyFactsOf, routesOf, webServicesAfter, whyLabelsUnservedIn } from './web-routes.ts';

/** Nobody may be watching when an update fails, so its user hears now what the rollback would take away. */
function rollbackWarnings(view: StoreView, changes: readonly Change[], service: Service): readonly string[] {
  const { spec } = service;
  const mayRollBack = spec.update.failureAction === 'rollback' || spec.release !== undefined;
  const stored = view.services.get(service.id);
  if (!mayRollBack || !canFallBack(service) || stored === undefined || isSameData(stored.spec, spec))
    return [];
  const earlier = specBefore(service);
  if (isSameData(earlier.task, spec.task)) return [];
  const rolledBack = routesOf(view, [...changes, { kind: 'put', object: { ...service, spec: earlier } }]);
  return lostProtections(routesOf(view, changes), rolledBack).map(
    (warning) => `if this update fails and is rolled back, ${warning}`,
  );
}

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
    : lostProtections(routesOf(view, changes), routesOf(view, [...changes, ...ends]));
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
  const [before, after] = [served(routesOf(view)), served(routesOf(view, changes))];
  const absent = absentNodeWarnings(view.nodes.values());
  const announced = lossesOfMoves(view, []);
  const coming = lossesOfMoves(view, changes).filter((warning) => !announced.includes(warning));
  return [
    ...labelWarnings(view, proxyFactsOf(view, changes), routesOf(view, changes)),
    ...tableChangeWarnings(before, after, new Set(services.map(({ id }) => id))),
    ...(absent.length > 0 && lostProtections(after, before).length > 0 ? absent : []),
    ...coming.map((warning) => `when the move of its domain ends, ${warning}`),
    ...services.flatMap((service) => [
      ...routeWarnings(after.get(service.id)).map((warning) => about(service, warning)),
      ...rollbackWarnings(view, changes, service),
      ...redirectWarnings(view.services.get(service.id)?.spec, service.spec),
    ]),
  ];
}

function accessSettingsOf({ ingress, labels, endpoint }: ServiceSpec): unknown {
  return [ingress, traefikLabelsOf(labels), endpoint.ports.filter(({ access }) => access !== undefined)];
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

function isOpenToClients(service: Service | undefined): boolean {
  return service !== undefined && (service.spec.endpoint.ports.length > 0 || isWebService(service.spec));
}

/** Reports whether the changes may affect who can open an existing site or port. */
export function changesAccess(view: StoreView, changes: readonly Change[]): boolean {
  const changesSettings = changes.some((change) => {
    if (change.kind === 'remove') return isOpenToClients(view.services.get(change.id));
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
