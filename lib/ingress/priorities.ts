// Which route gets a request that several routes match. Traefik prefers the longer rule, and Skep's own domains the
// longer path.

import type { WebMatch, WebRoute } from '../domain/objects.ts';
import { isGuard } from './guards.ts';
import { isHostOf } from './traefik-rule.ts';

export interface RankedMatch extends WebMatch {
  /** The user gave no priority. */
  readonly isDefault?: true;
  /** The match is one of the service's own domains, and not from a label. */
  readonly isOwn?: true;
  /** Skep serves or redirects this scheme, although the router does not name it. */
  readonly isImplied?: true;
}

export interface RankedRoute extends WebRoute {
  readonly matches: readonly RankedMatch[];
}

export interface ServiceMatch {
  readonly serviceId: string;
  readonly createdAtMs: number;
  readonly match: WebMatch;
}

/** Sorts the match that gets a request first. A stable sort then leaves the earlier route of a service in front. */
export function byPrecedence(one: ServiceMatch, other: ServiceMatch): number {
  return (
    other.match.priority - one.match.priority ||
    one.createdAtMs - other.createdAtMs ||
    Number(one.serviceId > other.serviceId) - Number(one.serviceId < other.serviceId)
  );
}

/** Lower than the priorities that people use, and small enough to keep fractions. */
const YIELDING = -(2 ** 36);

/** Reports whether the route keeps some clients out. */
function isGuarded({ steps, refusal }: WebRoute): boolean {
  return refusal !== undefined || steps.some(isGuard);
}

/** Reports whether some request is for both hosts; an empty one stands for all. */
function doHostsOverlap(left: string, right: string): boolean {
  return left === '' || right === '' || isHostOf(left, right) || isHostOf(right, left);
}

/** Returns the hosts of matches that also cover this one: itself, its wildcard, and all hosts. */
export function hostsCovering(host: string): readonly string[] {
  if (host === '') return [''];
  return host.startsWith('*.') || !host.includes('.')
    ? [host, '']
    : [host, `*${host.slice(host.indexOf('.'))}`, ''];
}

/** Returns the function that gives each match of `routes` its final priority. */
export function rankAmong(
  routes: readonly RankedRoute[],
): (route: RankedRoute, match: RankedMatch) => number {
  const secureHosts = new Set<string>();
  const ownPaths = new Map<string, string[]>();
  /** The highest default priority of labels for each host. */
  const longestRules = new Map<string, number>();
  for (const { matches } of routes) {
    for (const { scheme, host, path, priority, isDefault, isOwn, isImplied } of matches) {
      if (scheme === 'https' && !isImplied) secureHosts.add(host);
      if (isDefault && isOwn) ownPaths.set(host, [...(ownPaths.get(host) ?? []), path]);
      else if (isDefault) longestRules.set(host, Math.max(priority, longestRules.get(host) ?? 0));
    }
  }
  const named = ({ host, path, pathKind, conditions, priority, isDefault }: RankedMatch): number => {
    if (!isDefault || host.startsWith('*.') || !ownPaths.get(host)?.some((own) => path.startsWith(own)))
      return priority;
    // At and below an own domain, the longest path wins among the routes without a priority.
    const longest = Math.max(...hostsCovering(host).map((outer) => longestRules.get(outer) ?? 0));
    if (longest === 0) return priority;
    return (
      longest + 1 + (path.length * 4 + (pathKind === 'exact' ? 2 : 0) + Math.min(1, conditions.length)) / 8
    );
  };
  const hasNamedHttps = (host: string) =>
    host === '' || host.startsWith('*.')
      ? [...secureHosts].some((other) => doHostsOverlap(host, other))
      : hostsCovering(host).some((outer) => secureHosts.has(outer));
  return (route, match) => {
    const priority = named(match);
    if (!match.isImplied) return priority;
    if (match.scheme === 'https' && !hasNamedHttps(match.host)) return priority;
    // A protection holds for both schemes, except against a router with the same rule. An open route takes no requests
    // from the routers of the other scheme.
    return isGuarded(route) ? priority - 1 / 16 : priority + YIELDING;
  };
}
