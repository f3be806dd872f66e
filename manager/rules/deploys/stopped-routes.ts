// A route with a mistake is stored and gets no requests. That fails a deploy only if it takes a site away.

import type { Change, DeployPart, Service, WebRoute } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { refusalOf } from '../../../lib/ingress/protection.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import type { StoreView } from '../../store/store.ts';
import { routesOf, whyLabelsUnservedIn } from '../web/web-routes.ts';

function addressesOf({ matches }: WebRoute): readonly string[] {
  return matches.map(({ host, path }) => `${host}${path}`);
}

function isRefused({ refusal }: WebRoute): boolean {
  return refusal !== undefined;
}

/** Returns the parts with the routes that they stop, or that an earlier deploy has stopped and they do not repair. */
export function withStoppedRoutes(
  view: StoreView,
  parts: readonly DeployPart[],
  serviceAfter: (id: string) => Service | undefined,
): readonly DeployPart[] {
  if (!parts.flatMap(({ id }) => view.services.get(id) ?? []).some(({ spec }) => isWebService(spec)))
    return parts;
  const changes = parts.flatMap(({ kind, id, change }): Change[] => {
    const object = kind === 'service' && change !== 'unchanged' ? serviceAfter(id) : undefined;
    if (object === undefined) return [];
    return [change === 'removed' ? { kind: 'remove', objectKind: 'service', id } : { kind: 'put', object }];
  });
  const later = routesOf(view, changes);
  const servesLabels = (whyLabelsUnservedIn(view) ?? whyLabelsUnservedIn(view, changes)) === undefined;
  // Labels that are meant for another proxy do not count.
  const routesIn = (table: RouteTable, { id }: DeployPart) =>
    table.get(id)?.web.routes.filter(({ name }) => servesLabels || !table.get(id)?.rules.has(name)) ?? [];
  if (!parts.some((part) => routesIn(later, part).some(isRefused))) return parts;
  const earlier = routesOf(view);
  const servedIn = (table: RouteTable) =>
    new Set(
      parts
        .flatMap((part) => routesIn(table, part).filter((route) => !isRefused(route)))
        .flatMap(addressesOf),
    );
  const [before, after] = [servedIn(earlier), servedIn(later)];
  // Any new route may be meant to replace an address that ends.
  const endsAddress = [...before].some((address) => !after.has(address));
  return parts.map((part) => {
    const last = view.deploysBy
      .ofService(part.id)
      .at(-1)
      ?.parts.find(({ id }) => id === part.id);
    const stopped = last?.stoppedRoutes?.items ?? [];
    const known = new Set(
      routesIn(earlier, part)
        .filter(isRefused)
        .map(({ name }) => name),
    );
    const isStopped = (route: WebRoute) =>
      known.has(route.name)
        ? stopped.includes(route.name)
        : endsAddress || stopped.length > 0 || addressesOf(route).some((address) => before.has(address));
    const items = routesIn(later, part)
      .filter(isRefused)
      .filter(isStopped)
      .map(({ name }) => name);
    return items.length === 0 ? part : { ...part, stoppedRoutes: { items } };
  });
}

/** Returns why one of these routes is not served; undefined if all are again, as when a middleware has arrived. */
export function whyStopped(view: StoreView, { id, stoppedRoutes }: DeployPart): string | undefined {
  const service = stoppedRoutes && routesOf(view).get(id);
  const route = service?.web.routes.find(
    ({ name, refusal }) => refusal !== undefined && stoppedRoutes?.items.includes(name),
  );
  return service && route && refusalOf(service, route);
}
