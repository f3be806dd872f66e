// One service or certificate that HAProxy refuses would stop the updates of all sites, so it is left out.

import type { BalancerItem, CertificateItem, IngressState } from '../../../lib/domain/assignment.ts';
import type { WebProblem } from '../../../lib/domain/objects.ts';
import { routesOfBalancer } from '../../../lib/ingress/balancer-routes.ts';
import { isHostOf } from '../../../lib/ingress/traefik-rule.ts';
import type { Refusal, Refusals } from './core/ingress-plan.ts';

export type IngressPart = BalancerItem | CertificateItem;

/** Returns the first error of the configuration for a state; empty if HAProxy accepts it. */
type CheckState = (state: IngressState, refusals?: Refusals) => Promise<string>;

const MAX_PROBLEMS = 100;
const MAX_REASON_LENGTH = 300;

function withOnly(state: IngressState, parts: readonly IngressPart[]): IngressState {
  return {
    ...state,
    balancers: parts.filter((part) => part.kind === 'balancer'),
    certificates: parts.filter((part) => part.kind === 'certificate'),
  };
}

/**
 * Finds the parts that HAProxy refuses, by halving the list. Finds none if it refuses even a configuration without
 * them, because the cause is then the node.
 */
export async function findRefusals(
  state: IngressState,
  known: Refusals,
  check: CheckState,
): Promise<Refusals> {
  const found = new Map<IngressPart, Refusal>();
  const accepted: IngressPart[] = [];
  const search = async (parts: readonly IngressPart[]): Promise<void> => {
    const [first] = parts;
    if (first === undefined) return;
    const reason = await check(withOnly(state, [...accepted, ...parts]));
    if (reason === '') accepted.push(...parts);
    else if (parts.length === 1) {
      const asLeftOut = await check(withOnly(state, parts), new Map([[first, { reason }]]));
      found.set(first, { reason, hasBadConditions: asLeftOut !== '' });
    } else {
      const half = Math.ceil(parts.length / 2);
      await search(parts.slice(0, half));
      await search(parts.slice(half));
    }
  };
  if ((await check(withOnly(state, []))) !== '') return found;
  await search([...state.balancers, ...state.certificates].filter((part) => !known.has(part)));
  return found;
}

/** Returns the refusals whose parts the state still has. */
export function refusalsIn({ balancers, certificates }: IngressState, refusals: Refusals): Refusals {
  return new Map(
    [...refusals].filter(([part]) =>
      part.kind === 'balancer' ? balancers.includes(part) : certificates.includes(part),
    ),
  );
}

/** Returns what users see of the refusals. That of a certificate belongs to each service with one of its names. */
export function problemsOf({ balancers }: IngressState, refusals: Refusals): readonly WebProblem[] {
  const problems = [...refusals].flatMap(([part, { reason }]): readonly WebProblem[] => {
    const why = reason
      .replace(/^\[ALERT\][^:]*:\s*/, '')
      .trim()
      .slice(0, MAX_REASON_LENGTH);
    if (part.kind === 'balancer')
      return [
        {
          serviceId: part.id,
          reason: `its domains are not served, because HAProxy refuses their settings: ${why}`,
        },
      ];
    return balancers.flatMap((balancer) => {
      const hosts = routesOfBalancer(balancer).flatMap(({ matches }) => matches.map(({ host }) => host));
      const host = hosts.find((candidate) => part.names.some((name) => isHostOf(candidate, name)));
      return host === undefined
        ? []
        : [{ serviceId: balancer.id, reason: `HAProxy refuses the certificate of ${host}: ${why}` }];
    });
  });
  return problems.slice(0, MAX_PROBLEMS);
}

/** A refused certificate does not count: the routes are served without it, and no deploy can repair it. */
export function refusedRoutes(state: IngressState, refusals: Refusals): readonly WebProblem[] {
  return problemsOf(state, new Map([...refusals].filter(([part]) => part.kind === 'balancer')));
}

export function startFailure(error: string): string {
  return `its domains are not served, because ${error.replace(/\[ALERT\][^:]*:\s*/, '').slice(0, MAX_REASON_LENGTH)}`;
}

/** Returns a problem for each service with routes while HAProxy does not start, for example because a port is in use. */
export function startProblems({ balancers }: IngressState, reason: string): readonly WebProblem[] {
  return balancers
    .filter((balancer) => routesOfBalancer(balancer).length > 0)
    .slice(0, MAX_PROBLEMS)
    .map(({ id }) => ({ serviceId: id, reason }));
}
