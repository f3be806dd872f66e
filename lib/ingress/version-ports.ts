// Routes change at once, but a task listens where its own version does.

import type { BackendItem, OwnTarget } from '../domain/assignment.ts';
import type { ServiceSpec, WebTarget } from '../domain/objects.ts';
import { groupBy } from '../lists.ts';
import { type NamedTarget, targetsOf } from './ingress.ts';

export interface PortChanges {
  readonly ownTargets: readonly OwnTarget[];
  /** The routes whose port has changed, and that reach all tasks at the new one. */
  readonly unclear: readonly NamedTarget[];
}

function keyOf({ port, protocol }: NamedTarget): string {
  return `${port}/${protocol}`;
}

/**
 * Returns where a task of the version `own` takes the requests for the targets of `current`. Routes with the same target
 * share their servers, so a target is left alone if a request could reach the port of another route, past its guards.
 */
export function portChanges(current: ServiceSpec, own: ServiceSpec): PortChanges {
  const earlier = targetsOf(own);
  const byName = new Map(earlier.map((target) => [target.name, target]));
  const groups = groupBy(targetsOf(current), keyOf);
  const hasOneTarget = new Set(earlier.map(keyOf)).size === 1;
  const ownTargets: OwnTarget[] = [];
  const unclear: NamedTarget[] = [];
  for (const [key, routes] of groups) {
    const known = routes.flatMap(({ name }) => byName.get(name) ?? []);
    const [route] = routes;
    const [before] = hasOneTarget && groups.size === 1 ? earlier : known;
    if (route === undefined || before === undefined) continue;
    const isUnanimous = known.length === routes.length && new Set(known.map(keyOf)).size === 1;
    if ((hasOneTarget || isUnanimous) && earlier.every((target) => keyOf(target) !== key)) {
      const { port, protocol } = route;
      ownTargets.push({ port, protocol, ownPort: before.port, ownProtocol: before.protocol });
    } else unclear.push(...routes.filter(({ name, port }) => (byName.get(name)?.port ?? port) !== port));
  }
  return { ownTargets, unclear };
}

/** Returns the target of a route for one task. */
export function targetForTask(target: WebTarget, ownTargets: BackendItem['ownTargets']): WebTarget {
  const own = ownTargets?.find(({ port, protocol }) => port === target.port && protocol === target.protocol);
  return own === undefined ? target : { ...target, port: own.ownPort, protocol: own.ownProtocol };
}
