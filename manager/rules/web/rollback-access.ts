// Applies lib/ingress/kept-access.ts to the services of the store.

import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { heirsOf } from '../../../lib/ingress/closed-paths.ts';
import { isWebService, webSettingsOf } from '../../../lib/ingress/ingress.ts';
import type { AccessKeeper } from '../../../lib/ingress/kept-access.ts';
import { keptAccess, openedAddress, withTodaysAccess } from '../../../lib/ingress/kept-access.ts';
import { routeTable } from '../../../lib/ingress/route-table.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { unpackSpec } from '../../../proto/packed-spec.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import type { StoreView } from '../../store/store.ts';
import { closedPathsAfter, closedRoutesOf } from './closed-path-rules.ts';
import { closedWarnings } from './route-warnings.ts';
import { closedPathsOf, routesOf } from './web-routes.ts';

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

/** Throws FAILED_PRECONDITION if the return to `spec` admits somebody whom the service keeps out. */
export function requireKeptAccess(view: StoreView, service: Service, spec: ServiceSpec): void {
  if (isSameData(webSettingsOf(service.spec), webSettingsOf(spec))) return;
  const restored = closedRoutesOf(view, [{ kind: 'put', object: { ...service, spec } }]);
  const address = openedAddress(service.id, closedRoutesOf(view), restored);
  if (address === undefined) return;
  throw failedPrecondition(
    `the earlier version of service "${spec.name}" lets more clients open ${address}, and the protections of the two versions cannot be combined`,
    { help: 'deploy the earlier image with the protections that you want' },
  );
}

/** Adds to the reason of an automatic rollback the paths that it closes, since nobody sees its warnings. */
export function withClosedInReason(view: StoreView, restored: Service): Service {
  const changes = [{ kind: 'put', object: restored }] as const;
  const closed = closedPathsAfter(view, changes).filter(
    (path) => !closedPathsOf(view).includes(path) && heirsOf(routesOf(view, changes), path).length > 0,
  );
  const { updateStatus } = restored;
  if (closed.length === 0 || updateStatus === undefined) return restored;
  const reason = [updateStatus.message, ...closedWarnings(view, closed)].join('; ');
  return { ...restored, updateStatus: { ...updateStatus, message: reason, reason } };
}
