// Who may use which endpoint. The handlers decide about the objects, but some endpoints keep state of their own, such as
// builds and terminals, so each one also needs a permission. One that is not listed here is only for admins.

import { denied } from '../lib/access/rights.ts';
import { hasPermission, NEEDED } from '../proto/gate.ts';
import type { Caller, MethodRule } from '../proto/messages.ts';
import type { Route } from './endpoint.ts';

type Permission = MethodRule['permission'];

function each(permission: Permission, method: Route['method'], paths: string): [string, Permission][] {
  return paths
    .trim()
    .split(/\s+/)
    .map((path) => [`${method} ${path}`, permission]);
}

export const ROUTE_PERMISSIONS: ReadonlyMap<string, Permission> = new Map([
  ...each('anyone', 'HEAD', '/_ping'),
  ...each('anyone', 'GET', '/_ping'),
  ...each(
    'view',
    'GET',
    `/version /info /events /plugins /plugins/{name...}/json /swarm /nodes /nodes/{id} /networks /networks/{id}
    /services /services/{id} /services/{id}/logs /tasks /tasks/{id} /tasks/{id}/logs /secrets /secrets/{id} /configs
    /volumes /volumes/{name}
    /containers/json /containers/{id}/json /containers/{id}/logs /containers/{id}/stats /containers/{id}/top`,
  ),
  ...each('deploy', 'GET', '/distribution/{name...}/json /configs/{id}'),
  ...each(
    'deploy',
    'POST',
    `/services/create /services/{id}/update /networks/create
    /secrets/create /secrets/{id}/update /configs/create /configs/{id}/update`,
  ),
  ...each('deploy', 'DELETE', '/services/{id} /networks/{id} /secrets/{id} /configs/{id}'),
  ...each('deploy', 'GET', '/images/json /images/{name...}/json'),
  ...each('deploy', 'POST', '/auth /build /build/cancel /grpc /session /images/{name...}/tag'),
  ...each('deploy', 'DELETE', '/images/{name...}'),
  ...each('terminal', 'HEAD', '/containers/{id}/archive'),
  ...each('terminal', 'PUT', '/containers/{id}/archive'),
  ...each(
    'terminal',
    'GET',
    '/containers/{id}/archive /containers/{id}/export /containers/{id}/changes /exec/{id}/json',
  ),
  ...each('terminal', 'POST', '/containers/{id}/exec /exec/{id}/start /exec/{id}/resize'),
  ...each('operate', 'POST', '/nodes/{id}/update /volumes/create /volumes/prune'),
  ...each('operate', 'DELETE', '/nodes/{id} /volumes/{name}'),
]);

/** Throws PERMISSION_DENIED. */
export function requireRoutePermission(caller: Caller, { method, path }: Route): void {
  const permission = ROUTE_PERMISSIONS.get(`${method} ${path}`) ?? 'administer';
  if (!hasPermission(caller, permission))
    throw denied(caller, `use ${method} ${path}`, NEEDED[permission] ?? permission);
}
