// The start of a domain's move to another service. orchestrator/domains.ts finishes it.

import type { IngressRoute, Service, ServiceSpec, WebRoute } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import {
  leavingRoutes,
  MOVE_LIMIT_MS,
  mapRoutes,
  movingRoutes,
  renewedLimitMs,
  withoutDomain,
  withoutMove,
} from '../../../lib/ingress/domain-moves.ts';
import { routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import type { StoreView } from '../../store/store.ts';
import { adviceFor, asWebService, othersOn, routesAt, sourceOf } from './domain-claims.ts';

/** Returns the service from which a domain can be taken; undefined if it is free. Throws FAILED_PRECONDITION. */
function holderOf(
  view: StoreView,
  spec: ServiceSpec,
  address: string,
  before: Service | undefined,
): Service | undefined {
  const [holder, second] = othersOn(view, address, before);
  if (holder === undefined) return undefined;
  const subject = `service "${spec.name}": ${address} cannot be taken from service "${holder.spec.name}"`;
  if (second !== undefined)
    throw failedPrecondition(`${subject}: service "${second.spec.name}" has it too, or waits for it`, {
      help: 'first remove it from one of them',
    });
  if (sourceOf(holder.spec, address) === 'domain' || holder.prunedUntilMs !== undefined) return holder;
  throw failedPrecondition(subject, { help: adviceFor(spec, holder.spec, address) });
}

/**
 * Fills in the moves that the client asks for. A move that has begun goes on as long as the service has the domain,
 * and one that was given up starts again. Throws FAILED_PRECONDITION.
 */
export function withMoves(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
  nowMs: number,
): ServiceSpec {
  const begun = new Map(movingRoutes(before?.spec ?? {}).map((route) => [claimOf(route), route.move]));
  const leaving = new Set(leavingRoutes(before?.spec ?? {}).map(claimOf));
  return mapRoutes(spec, (route): IngressRoute => {
    const move = begun.get(claimOf(route));
    if (move === undefined && route.move === undefined) return route;
    if (route.move?.isLeaving === true && leaving.has(claimOf(route))) return route;
    const isAsked = route.move?.isLeaving !== true && route.move?.fromServiceId === '';
    const fromServiceId = isAsked ? holderOf(view, spec, claimOf(route), before)?.id : move?.fromServiceId;
    if (fromServiceId === undefined) return withoutMove(route);
    return { ...route, move: { fromServiceId, untilMs: renewedLimitMs(move?.untilMs, nowMs) } };
  });
}

/** Returns who can pass each kind of protection that the routes have. */
function protectionsOf(routes: readonly WebRoute[]): ReadonlyMap<string, readonly string[]> {
  const steps = routes.flatMap((route) => route.steps);
  const kinds = [
    ['password', steps.flatMap(({ password }) => password?.users.map(({ name }) => name) ?? [])],
    ['allow list', steps.flatMap(({ allow }) => allow?.blocks ?? [])],
    ['login', steps.flatMap(({ login }) => (login === undefined ? [] : `${login.host}${login.path}`))],
  ] as const;
  return new Map(kinds.filter(([, admitted]) => admitted.length > 0));
}

/** Returns a warning if an address is more open at the service `to` than it was at `from`. */
function lostProtectionWarnings(
  view: StoreView,
  address: string,
  from: WebService,
  to: WebService,
): readonly string[] {
  const others = [...view.services.values()].filter(({ id }) => id !== from.id && id !== to.id);
  const table = routeTable([...others, from, to], view.cluster?.spec.ingress);
  const routes = routesAt(table, to.id, address);
  const refusal = routes.find((route) => route.refusal !== undefined)?.refusal;
  if (refusal !== undefined) return [`${address} will not be served after its move: ${refusal}`];
  const kept = protectionsOf(routes);
  const lost = [...protectionsOf(routesAt(table, from.id, address))]
    .filter(([kind, admitted]) => kept.get(kind)?.every((one) => admitted.includes(one)) !== true)
    .map(([kind]) => kind);
  if (lost.length === 0) return [];
  const result = kept.size === 0 ? 'everybody' : 'other clients';
  return [
    `the ${lost.join(' and ')} of service "${from.spec.name}" will not move: ${result} can open ${address}`,
  ];
}

function redirectWarnings({ spec }: Service, address: string): readonly string[] {
  const { redirects = [], routes = [] } = spec.ingress ?? {};
  const next = withoutDomain(spec, address).ingress?.routes[0]?.host;
  if (redirects.length === 0 || next === routes[0]?.host) return [];
  const result = next === undefined ? 'end with its last domain' : `will lead to ${next}`;
  return [`the redirects of service "${spec.name}" from ${redirects.join(', ')} ${result}`];
}

/** Returns what the user has to know about the domains that the service waits for. */
export function moveWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): readonly string[] {
  return movingRoutes(spec).flatMap((route) => {
    const holder = view.services.get(route.move?.fromServiceId ?? '');
    // The deploy that prunes a service has warnings of its own.
    if (holder === undefined || holder.prunedUntilMs !== undefined) return [];
    const address = claimOf(route);
    return [
      `service "${holder.spec.name}" serves ${address} until this one is ready, and keeps it if that takes more than ${MOVE_LIMIT_MS / 60_000} minutes`,
      ...lostProtectionWarnings(view, address, holder, asWebService(spec, before)),
      ...redirectWarnings(holder, address),
    ];
  });
}
