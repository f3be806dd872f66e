import type { BalancerItem } from '../domain/assignment.ts';
import type { WebRoute } from '../domain/objects.ts';
import { ownRoutes } from './own-routes.ts';

/** Returns the routes that a node serves for a service, also if the leader is of 0.3.0. */
export function routesOfBalancer({ name, web, routing }: BalancerItem): readonly WebRoute[] {
  return web?.routes ?? (routing === undefined ? [] : ownRoutes(name, routing));
}
