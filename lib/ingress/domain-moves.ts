// A domain moves in three steps: the new service gets a route that waits, the two routes change their roles, and
// the old one is removed.

import type { IngressRoute, Service, ServiceSpec } from '../domain/objects.ts';
import { claimOf } from './domain.ts';
import { claimedAddresses, ingressOf, isBlankIngress } from './ingress.ts';

/** How long a service that gets a domain has to become ready. */
export const MOVE_LIMIT_MS = 15 * 60_000;
/** How long the old service keeps its route after the switch, if a node does not confirm that it has followed. */
export const LINGER_MS = 10_000;
/** The time limit of a move after it has passed. */
export const GIVEN_UP = 0;

/** Returns the routes that wait for their domain. */
export function movingRoutes({ ingress }: Pick<ServiceSpec, 'ingress'>): readonly IngressRoute[] {
  return ingress?.routes.filter(({ move }) => move !== undefined && move.isLeaving !== true) ?? [];
}

/** Returns the routes whose domain has moved to another service. */
export function leavingRoutes({ ingress }: Pick<ServiceSpec, 'ingress'>): readonly IngressRoute[] {
  return ingress?.routes.filter(({ move }) => move?.isLeaving === true) ?? [];
}

/** Returns the addresses of a service, without those that have moved away. */
export function heldAddresses(spec: ServiceSpec): readonly string[] {
  const left = leavingRoutes(spec).map(claimOf);
  return claimedAddresses(spec).filter((address) => !left.includes(address));
}

/** Reports whether the service exists, and has not handed the address over. */
export function holds(service: Service | undefined, address: string): boolean {
  return (
    service !== undefined && service.leavesAtMs === undefined && heldAddresses(service.spec).includes(address)
  );
}

/** Returns the service's own domain with this address, unless it still waits for it. */
export function servedRoute(
  { ingress }: Pick<ServiceSpec, 'ingress'>,
  address: string,
): IngressRoute | undefined {
  return ingress?.routes.find((route) => route.move === undefined && claimOf(route) === address);
}

/** Returns the specification with each of its own domains changed; the same object if none is. */
export function mapRoutes(spec: ServiceSpec, change: (route: IngressRoute) => IngressRoute): ServiceSpec {
  const { ingress } = spec;
  const routes = ingress?.routes.map(change) ?? [];
  if (ingress === undefined || routes.every((route, index) => route === ingress.routes[index])) return spec;
  return { ...spec, ingress: { ...ingress, routes } };
}

export function withoutMove({ move: _, ...route }: IngressRoute): IngressRoute {
  return route;
}

/** Returns the specification without one of its own domains. The settings end with the last site. */
export function withoutDomain(spec: ServiceSpec, address: string): ServiceSpec {
  const { ingress, ...others } = spec;
  if (ingress === undefined) return spec;
  const routes = ingress.routes.filter((route) => claimOf(route) !== address);
  if (routes.length > 0) return { ...others, ingress: { ...ingress, routes } };
  const { keepsLabels: _, ...settings } = { ...ingress, routes };
  return ingressOf(others) === undefined || isBlankIngress(settings)
    ? others
    : { ...others, ingress: settings };
}

/** Returns the time limit of a move that is requested again: the same while it runs, and otherwise a new one. */
export function renewedLimitMs(untilMs: Service['prunedUntilMs'], nowMs: number): number {
  return untilMs !== undefined && untilMs > nowMs ? untilMs : nowMs + MOVE_LIMIT_MS;
}

/** Describes the state of a move that ends at `untilMs`. */
export function moveText(untilMs: number): string {
  return untilMs === GIVEN_UP
    ? `given up after ${MOVE_LIMIT_MS / 60_000} minutes`
    : `waiting until ${new Date(untilMs).toISOString()} at most`;
}
