// The routes of all services. They depend on each other, because a router can use the middlewares of another service.

import type { IngressSpec, Service, WebRoutes } from '../domain/objects.ts';
import { ingressOf } from './ingress.ts';
import { ownRoutes } from './own-routes.ts';
import type { IgnoredLabels } from './traefik-labels.ts';

export type WebService = Pick<Service, 'id' | 'createdAtMs' | 'spec'>;

export interface ServiceRoutes {
  readonly web: WebRoutes;
  readonly ignored: readonly IgnoredLabels[];
}

/** By the ID of the service. */
export type RouteTable = ReadonlyMap<string, ServiceRoutes>;

export function routeTable(services: Iterable<WebService>, _settings: IngressSpec | undefined): RouteTable {
  const table = new Map<string, ServiceRoutes>();
  for (const { id, createdAtMs, spec } of services) {
    const ingress = ingressOf(spec);
    if (ingress === undefined) continue;
    table.set(id, { web: { routes: ownRoutes(spec.name, ingress), createdAtMs }, ignored: [] });
  }
  return table;
}
