// One service or certificate that HAProxy refuses would stop the updates of all sites, so it is left out.

import type { BalancerItem, CertificateItem, IngressState } from '../../../lib/domain/assignment.ts';
import type { WebProblem } from '../../../lib/domain/objects.ts';
import { isHostOf } from '../../../lib/ingress/traefik-rule.ts';

export type IngressPart = BalancerItem | CertificateItem;
/** Why HAProxy refuses a part. A part that changes is another object, and is tried again. */
export type Refusals = ReadonlyMap<IngressPart, string>;

/** Returns the first error of the configuration for a state; empty if HAProxy accepts it. */
type CheckState = (state: IngressState) => Promise<string>;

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
  const found = new Map<IngressPart, string>();
  const accepted: IngressPart[] = [];
  const search = async (parts: readonly IngressPart[]): Promise<void> => {
    const [first] = parts;
    if (first === undefined) return;
    const reason = await check(withOnly(state, [...accepted, ...parts]));
    if (reason === '') accepted.push(...parts);
    else if (parts.length === 1) found.set(first, reason);
    else {
      const half = Math.ceil(parts.length / 2);
      await search(parts.slice(0, half));
      await search(parts.slice(half));
    }
  };
  if ((await check(withOnly(state, []))) !== '') return found;
  const routed = state.balancers.filter(({ routing }) => routing !== undefined);
  await search([...routed, ...state.certificates].filter((part) => !known.has(part)));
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
  const problems = [...refusals].flatMap(([part, error]): readonly WebProblem[] => {
    const why = error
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
    return balancers.flatMap(({ id, routing }) => {
      const hosts = [...(routing?.routes.map(({ host }) => host) ?? []), ...(routing?.redirects ?? [])];
      const host = hosts.find((candidate) => part.names.some((name) => isHostOf(candidate, name)));
      return host === undefined
        ? []
        : [{ serviceId: id, reason: `HAProxy refuses the certificate of ${host}: ${why}` }];
    });
  });
  return problems.slice(0, MAX_PROBLEMS);
}
