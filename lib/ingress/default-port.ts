// The port of a domain for which the user named none.

import type { IngressRoute } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { addressOf, DEFAULT_PORT } from './domain.ts';

const MAX_REPORTED_PORTS = 20;

/** Returns the first TCP ports among those of an image, such as `8080/tcp`. Port 80 is never left out. */
export function reportedPorts(exposed: readonly string[]): readonly number[] {
  const ports = exposed.map((text) => Number(/^(\d{1,5})(?:\/tcp)?$/i.exec(text)?.[1] ?? 0));
  const valid = [...new Set(ports)].filter((port) => port >= 1 && port <= 65_535);
  const rank = (port: number) => (port === DEFAULT_PORT ? 0 : port);
  return valid.sort((left, right) => rank(left) - rank(right)).slice(0, MAX_REPORTED_PORTS);
}

/** Chooses the port of a route that still has the default. `exposed` is undefined while no node has the image. */
export function withExposedPort(route: IngressRoute, exposed: readonly number[] | undefined): IngressRoute {
  if (route.portSource !== 'default' || exposed === undefined) return route;
  const { portSource: _, ...plain } = route;
  const [port = DEFAULT_PORT, ...others] = exposed;
  return port === DEFAULT_PORT || others.length > 0 ? plain : { ...plain, port, portSource: 'image' };
}

/** Returns a warning if the image exposes ports, but not the one that the route got without being asked. */
export function unexposedPortWarnings(
  route: IngressRoute,
  exposed: readonly number[] = [],
): readonly string[] {
  if (exposed.length === 0 || exposed.includes(route.port)) return [];
  const address = addressOf(route);
  return [
    `${address} goes to port ${route.port}, but the image exposes ${shortList(exposed.map(String))}: name the port, as in ${address}:${exposed[0]}`,
  ];
}

export function chosenPortText(route: IngressRoute): string {
  return `${addressOf(route)} goes to port ${route.port}, the only one that the image exposes`;
}
