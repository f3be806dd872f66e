import type { Change, Service } from '../../../lib/domain/objects.ts';
import { type RouteTable, routeTable } from '../../../lib/ingress/route-table.ts';
import type { StoreView } from '../store.ts';

/** Returns the routes of all services, as they are after `changes`. */
export function routesOf(
  { servicesBy, cluster }: Pick<StoreView, 'servicesBy' | 'cluster'>,
  changes: readonly Change[] = [],
): RouteTable {
  const services = new Map<string, Service>(servicesBy.onWeb().map((service) => [service.id, service]));
  for (const change of changes) {
    if (change.kind === 'remove') services.delete(change.id);
    else if (change.object.kind === 'service') services.set(change.object.id, change.object);
  }
  return routeTable(services.values(), cluster?.spec.ingress);
}
