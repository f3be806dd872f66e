import type { Ingress, ServiceSpec } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { addressOf } from './domain.ts';
import { hasOwnDomains, ingressOf } from './ingress.ts';

type Routed = Pick<ServiceSpec, 'ingress' | 'labels'>;

function protectionsOf({ users = [], allowed = [] }: Partial<Ingress> = {}): readonly string[] {
  return [...(users.length > 0 ? ['password'] : []), ...(allowed.length > 0 ? ['allow list'] : [])];
}

/** Returns the protections of `before` that `after` lacks, as one phrase; empty for none. */
function lostFrom(before: Ingress | undefined, after: Ingress | undefined): string {
  const kept = protectionsOf(after);
  return protectionsOf(before)
    .filter((name) => !kept.includes(name))
    .join(' and ');
}

/** Returns a warning for each password or allow list that a change takes away, or that only unused labels have. */
export function protectionWarnings(spec: Routed, before: Routed | undefined): readonly string[] {
  const ingress = ingressOf(spec);
  if (ingress === undefined) {
    const removed = lostFrom(before?.ingress, undefined);
    return removed === ''
      ? []
      : [`its last domain takes its ${removed} with it: a domain that you add later is public`];
  }
  const sites = shortList([...new Set(ingress.routes.map(addressOf))]);
  const result =
    protectionsOf(ingress).length === 0 ? `everybody can open ${sites}` : `more clients can open ${sites}`;
  const lost = lostFrom(before && ingressOf(before), ingress);
  if (lost !== '') return [`it loses its ${lost}: ${result}`];
  const unused = hasOwnDomains(spec) ? lostFrom(ingressOf({ labels: spec.labels }), ingress) : '';
  return unused === '' ? [] : [`its own domains do not have the ${unused} of its Traefik labels: ${result}`];
}
