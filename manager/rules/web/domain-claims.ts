// Which services may have the same host and path, and which of them gets the requests.

import type { Service, ServiceSpec, WebMatch, WebRoute } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { heldAddresses, holds, movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { LOWEST_PRIORITY } from '../../../lib/ingress/own-routes.ts';
import { type RouteTable, routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';

type Source = 'domain' | 'redirect' | 'label';

export function sourceOf({ ingress }: ServiceSpec, address: string): Source {
  if (ingress?.routes.some((route) => claimOf(route) === address)) return 'domain';
  return ingress?.redirects.includes(address) ? 'redirect' : 'label';
}

function hasPriority(spec: ServiceSpec, address: string): boolean {
  if (sourceOf(spec, address) === 'label')
    return Object.keys(spec.labels).some((label) => /^traefik\.http\.routers\..+\.priority$/i.test(label));
  return (
    spec.ingress?.routes.some((route) => claimOf(route) === address && route.priority !== undefined) === true
  );
}

function isFor(address: string, { host, path, pathKind }: WebMatch): boolean {
  return (
    claimOf({ host, path: path.replace(/\/$/, ''), port: 0, exactPath: pathKind === 'exact' }) === address
  );
}

/** Returns the routes of a service for a host and path, each with only those matches. */
export function routesAt(table: RouteTable, serviceId: string, address: string): readonly WebRoute[] {
  return (table.get(serviceId)?.web.routes ?? [])
    .map((route) => ({ ...route, matches: route.matches.filter((match) => isFor(address, match)) }))
    .filter(({ matches }) => matches.length > 0);
}

/** Returns the service as it will be stored. A new one is the youngest. */
export function asWebService(spec: ServiceSpec, before: Service | undefined): WebService {
  return { id: before?.id ?? '', createdAtMs: before?.createdAtMs ?? Number.MAX_SAFE_INTEGER, spec };
}

/** Returns the other services with the address. During a deploy, the index also has what they will claim later. */
export function othersOn(
  { servicesBy }: StoreView,
  address: string,
  before: Service | undefined,
): readonly Service[] {
  return servicesBy.onDomain(address).filter((other) => other.id !== before?.id && holds(other, address));
}

/** Returns the services that compete for the address; the two sides of a move do not. */
function rivalsOf(
  view: StoreView,
  spec: ServiceSpec,
  address: string,
  before: Service | undefined,
): readonly Service[] {
  const moveOf = (one: ServiceSpec) => movingRoutes(one).find((route) => claimOf(route) === address)?.move;
  const from = moveOf(spec)?.fromServiceId;
  return othersOn(view, address, before).filter((other) => {
    const isLeaving = other.prunedUntilMs !== undefined && stackOf(other) === spec.labels[STACK_LABEL];
    const isTaker = before !== undefined && moveOf(other.spec)?.fromServiceId === before.id;
    return !isLeaving && !isTaker && from !== '' && from !== other.id;
  });
}

/** Returns by how much the priority of `one` for the address is above that of `other`. */
function leadOf(view: StoreView, address: string, one: WebService, other: WebService): number {
  const table = routeTable([one, other], view.cluster?.spec.ingress);
  const priorityOf = ({ id }: WebService) =>
    Math.max(
      LOWEST_PRIORITY,
      ...routesAt(table, id, address).flatMap(({ matches }) => matches.map(({ priority }) => priority)),
    );
  return priorityOf(one) - priorityOf(other);
}

export function canShare(view: StoreView, address: string, one: WebService, other: WebService): boolean {
  const specs = [one.spec, other.spec];
  if (specs.every((spec) => sourceOf(spec, address) === 'label')) return true;
  return specs.some((spec) => hasPriority(spec, address)) && leadOf(view, address, one, other) !== 0;
}

/** Returns what helps if `holder` has an address that `spec` wants. */
export function adviceFor(spec: ServiceSpec, holder: ServiceSpec, address: string): string {
  const held = sourceOf(holder, address);
  const wanted = sourceOf(spec, address);
  if (held === 'redirect')
    return `first run skep service update --domain-redirect-rm ${address} ${holder.name}`;
  const priority =
    wanted === 'label' ? 'give this router a priority' : `add a priority, as in ${address},priority=1000`;
  if (held === 'label')
    return `it comes from a Traefik label of that service: remove the label${wanted === 'redirect' ? '' : `, or ${priority}`}`;
  return wanted === 'domain'
    ? 'use another domain or path, or move it without a gap with --domain-take'
    : `first remove the domain from that service with --domain-rm${wanted === 'redirect' ? '' : `, or ${priority}`}`;
}

/**
 * Throws FAILED_PRECONDITION when another service has one of the domains, unless both come from labels or a priority
 * decides. Domains that the service already has are not checked. `hintFor` may return a hint about the other service.
 */
export function requireFreeDomains(
  view: StoreView,
  spec: ServiceSpec,
  before?: Service,
  hintFor?: (holder: Service) => string | undefined,
): void {
  const current = new Set(before === undefined ? [] : heldAddresses(before.spec));
  for (const address of heldAddresses(spec)) {
    if (current.has(address)) continue;
    const other = rivalsOf(view, spec, address, before).find(
      (rival) => !canShare(view, address, asWebService(spec, before), rival),
    );
    if (other === undefined) continue;
    throw failedPrecondition(
      `service "${spec.name}": ${address} is already a domain of service "${other.spec.name}"`,
      {
        help: hintFor?.(other) ?? adviceFor(spec, other.spec, address),
      },
    );
  }
}

/** Returns a warning for each address that another service has too, which says who gets its requests. */
export function sharedDomainWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): readonly string[] {
  const own = asWebService(spec, before);
  return [...new Set(heldAddresses(spec))].flatMap((address) =>
    rivalsOf(view, spec, address, before).map((other) => {
      const lead = leadOf(view, address, own, other);
      const wins = lead === 0 ? own.createdAtMs < other.createdAtMs : lead > 0;
      const reason = lead === 0 ? 'is older' : 'has the higher priority';
      return `service "${other.spec.name}" has ${address} too: requests that match both go to "${(wins ? own : other).spec.name}", which ${reason}`;
    }),
  );
}
