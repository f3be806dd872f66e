// Routes change at once, but a task listens where its own version does.

import type { BackendItem, OwnTarget } from '../domain/assignment.ts';
import type { ServiceSpec, WebTarget } from '../domain/objects.ts';
import { type NamedTarget, targetsOf } from './ingress.ts';

function keyOf({ port, protocol }: NamedTarget): string {
  return `${port}/${protocol}`;
}

/**
 * Returns where a task of the version `own` takes the requests for the targets of `current`. Routes with the same target
 * share their servers, so each is named if a request could otherwise reach the port of another route, past its guards.
 */
export function portChanges(current: ServiceSpec, own: ServiceSpec): readonly OwnTarget[] {
  const earlier = targetsOf(own);
  const byName = new Map(earlier.map((target) => [target.name, target]));
  const groups = Map.groupBy(targetsOf(current), keyOf);
  const hasOneTarget = new Set(earlier.map(keyOf)).size === 1;
  const ownTargets: OwnTarget[] = [];
  for (const [key, routes] of groups) {
    const known = routes.flatMap(({ name }) => byName.get(name) ?? []);
    const [route] = routes;
    const [before] = hasOneTarget && groups.size === 1 ? earlier : known;
    if (route === undefined || before === undefined) continue;
    const isUnanimous = known.length === routes.length && new Set(known.map(keyOf)).size === 1;
    if ((hasOneTarget || isUnanimous) && earlier.every((target) => keyOf(target) !== key)) {
      ownTargets.push(ownTarget(route, before));
      continue;
    }
    for (const one of routes) {
      const old = byName.get(one.name) ?? one;
      if (keyOf(old) !== key) ownTargets.push({ ...ownTarget(one, old), route: one.name });
    }
  }
  return ownTargets;
}

function ownTarget({ port, protocol }: NamedTarget, before: NamedTarget): OwnTarget {
  return { port, protocol, ownPort: before.port, ownProtocol: before.protocol };
}

/** Returns the target of a route for one task. */
export function targetForTask(
  target: WebTarget,
  ownTargets: BackendItem['ownTargets'],
  routeName?: string,
): WebTarget {
  const own = ownTargets?.find(
    ({ port, protocol, route = routeName }) =>
      port === target.port && protocol === target.protocol && route === routeName,
  );
  return own === undefined ? target : { ...target, port: own.ownPort, protocol: own.ownProtocol };
}

/** Returns the names of the routes that cannot share their servers, by the ID of their service. */
export function separateRoutesOf(backends: readonly BackendItem[]): ReadonlyMap<string, ReadonlySet<string>> {
  const names = new Map<string, Set<string>>();
  for (const { serviceId, ownTargets = [] } of backends) {
    for (const { route } of ownTargets)
      if (route !== undefined) names.set(serviceId, (names.get(serviceId) ?? new Set<string>()).add(route));
  }
  return names;
}
