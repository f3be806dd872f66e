import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import type { StoreView } from '../../store/store.ts';

/**
 * Throws FAILED_PRECONDITION when another service has one of the domains. Domains that the service already has are
 * not checked. `hintFor` may return a hint about the service that has the domain.
 */
export function requireFreeDomains(
  view: StoreView,
  spec: ServiceSpec,
  before?: Service,
  hintFor?: (holder: Service) => string | undefined,
): void {
  const current = new Set(before === undefined ? [] : claimedAddresses(before.spec));
  for (const address of claimedAddresses(spec)) {
    if (current.has(address)) continue;
    const other = view.servicesBy.onDomain(address).find(({ id }) => id !== before?.id);
    if (other === undefined) continue;
    throw failedPrecondition(
      `service "${spec.name}": ${address} is already a domain of service "${other.spec.name}"`,
      {
        help:
          hintFor?.(other) ??
          'use another domain or path, or first remove the domain from that service with --domain-rm',
      },
    );
  }
}
