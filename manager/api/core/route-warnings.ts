import { isWebService } from '../../../lib/ingress/ingress.ts';
// What a change of services means for web sites, also for those of other services.

import type { Change, Service } from '../../../lib/domain/objects.ts';
import { lostProtections, routeWarnings, tableChangeWarnings } from '../../../lib/ingress/protection.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { canFallBack, specBefore } from '../../../lib/services/previous-version.ts';
import { routesOf } from '../../store/core/web-routes.ts';
import type { StoreView } from '../../store/store.ts';

/** Nobody may be watching when an update fails, so its user hears now what the rollback would take away. */
function rollbackWarnings(view: StoreView, changes: readonly Change[], service: Service): readonly string[] {
  const { spec } = service;
  const mayRollBack = spec.update.failureAction === 'rollback' || spec.release !== undefined;
  const stored = view.services.get(service.id);
  if (!mayRollBack || !canFallBack(service) || stored === undefined || isSameData(stored.spec, spec))
    return [];
  const earlier = specBefore(service);
  if (isSameData(earlier.task, spec.task)) return [];
  const rolledBack = routesOf(view, [...changes, { kind: 'put', object: { ...service, spec: earlier } }]);
  return lostProtections(routesOf(view, changes), rolledBack).map(
    (warning) => `if this update fails and is rolled back, ${warning}`,
  );
}

/**
 * Returns warnings about the sites that `changes` open or take away, and about what is not served of `services`, which
 * the user has just sent. `about` adds the service to a warning that does not name it.
 */
export function siteWarnings(
  view: StoreView,
  changes: readonly Change[],
  services: readonly Service[] = [],
  about: (service: Service, warning: string) => string = (_, warning) => warning,
): readonly string[] {
  const ids = changes.map((change) => (change.kind === 'remove' ? change.id : change.object.id));
  const involved = [...services, ...ids.flatMap((id) => view.services.get(id) ?? [])];
  if (!involved.some(({ spec }) => isWebService(spec))) return [];
  const [before, after] = [routesOf(view), routesOf(view, changes)];
  return [
    ...tableChangeWarnings(before, after, new Set(services.map(({ id }) => id))),
    ...services.flatMap((service) => [
      ...routeWarnings(after.get(service.id)).map((warning) => about(service, warning)),
      ...rollbackWarnings(view, changes, service),
    ]),
  ];
}
