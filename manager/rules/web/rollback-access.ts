// Applies lib/ingress/kept-access.ts to the services of the store.

import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import type { AccessKeeper } from '../../../lib/ingress/kept-access.ts';
import { keptAccess, withTodaysAccess } from '../../../lib/ingress/kept-access.ts';
import { routeTable } from '../../../lib/ingress/route-table.ts';
import { unpackSpec } from '../../../proto/packed-spec.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import type { StoreView } from '../../store/store.ts';
import { closedRoutesOf } from './closed-path-rules.ts';

export function accessKeeperOf(view: StoreView, service: Service): AccessKeeper {
  return (earlier) => {
    if (!isWebService(earlier) && !isWebService(service.spec)) return earlier;
    const history = view
      .revisionsOfService(service.id)
      .map(({ packedSpec }) => unpackSpec(packedSpec))
      .reverse();
    const tableWith = (spec: ServiceSpec) =>
      closedRoutesOf(view, [{ kind: 'put', object: { ...service, spec } }]);
    return withTodaysAccess({ serviceId: service.id, today: service.spec, history, tableWith }, earlier);
  };
}

/** For a service in a backup. A restore closes no new path, so a protected route of the newer version stays. */
export function savedAccessKeeperOf({ services, cluster }: ObjectTables, service: Service): AccessKeeper {
  const tableWith = (spec: ServiceSpec) =>
    routeTable(new Map(services).set(service.id, { ...service, spec }).values(), cluster?.spec.ingress);
  return (earlier) =>
    withTodaysAccess({ serviceId: service.id, today: service.spec, history: [], tableWith }, earlier);
}

export function keptAccessWarnings(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  return keptAccess(earlier, restored).map(
    (kept) => `service "${restored.name}": ${kept}; to change that, update the service`,
  );
}
