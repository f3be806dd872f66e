// A route with a mistake is stored and gets no requests. That fails a deploy only if it takes a site away.

import type { Change, DeployPart, Service, WebRoute } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { refusalOf } from '../../../lib/ingress/protection.ts';
import type { RouteTable, ServiceRoutes } from '../../../lib/ingress/route-table.ts';
import type { StoreView } from '../../store/store.ts';
import { routesOf, whyLabelsUnservedIn } from '../web/web-routes.ts';

/** Labels that are meant for another proxy do not count. */
function routeNamesOf(service: ServiceRoutes | undefined, servesLabels: boolean) {
  const routes = service?.web.routes.filter(({ name }) => servesLabels || !service.rules.has(name)) ?? [];
  return {
    served: routes.flatMap(({ name, refusal }) => (refusal === undefined ? name : [])),
    refused: routes.flatMap(({ name, refusal }) => (refusal === undefined ? [] : name)),
  };
}

function addressesOf({ matches }: WebRoute): readonly string[] {
  return matches.map(({ host, path }) => `${host}${path}`);
}

/** Returns the addresses that the parts serve `earlier`, and no longer `later`. */
function lostAddresses(
  parts: readonly DeployPart[],
  earlier: RouteTable,
  later: RouteTable,
): ReadonlySet<string> {
  const servedIn = (table: RouteTable) =>
    parts
      .flatMap(({ id }) => table.get(id)?.web.routes ?? [])
      .flatMap((route) => (route.refusal === undefined ? addressesOf(route) : []));
  const lost = new Set(servedIn(earlier));
  for (const address of servedIn(later)) lost.delete(address);
  return lost;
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
  let earlier: RouteTable | undefined;
  let lost: ReadonlySet<string> | undefined;
  return parts.map((part) => {
    const { served, refused } = routeNamesOf(later.get(part.id), servesLabels);
    if (refused.length === 0) return part;
    earlier ??= routesOf(view);
    lost ??= lostAddresses(parts, earlier, later);
    const inherited = (later.get(part.id)?.web.routes ?? []).flatMap((route) =>
      addressesOf(route).some((address) => lost?.has(address)) ? route.name : [],
    );
    const last = view.deploysBy
      .ofService(part.id)
      .at(-1)
      ?.parts.find(({ id }) => id === part.id);
    const before = routeNamesOf(earlier.get(part.id), servesLabels);
    const expected = [...before.served, ...inherited, ...(last?.stoppedRoutes?.items ?? [])];
    const mayBeRenamed = expected.some((name) => !served.includes(name) && !refused.includes(name));
    const items = refused.filter(
      (name) => expected.includes(name) || (mayBeRenamed && !before.refused.includes(name)),
    );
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
