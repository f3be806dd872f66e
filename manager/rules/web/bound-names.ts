// Many stacks have a middleware or a login service named `auth`. A site that loses its own must close rather than get
// that of another stack, so a service remembers the names for which it has needed none.

import type { Change, Service } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { isBound } from '../../../lib/ingress/references.ts';
import { createOwnNameFinder } from '../../../lib/ingress/route-table.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { webServicesAfter } from './web-routes.ts';

const MAX_BOUND_NAMES = 500;

function storedSite(change: Change): Service | undefined {
  if (change.kind !== 'put' || change.object.kind !== 'service') return undefined;
  return isWebService(change.object.spec) ? change.object : undefined;
}

/** Binds the names of the services that the changes store. Unused names stay, because a rollback may need them. */
export function withBoundNames(view: StoreView, changes: readonly Change[]): readonly Change[] {
  if (!changes.some(storedSite) || !managersHave(view, 'boundNames')) return changes;
  const ownNamesOf = createOwnNameFinder(
    webServicesAfter(view, changes).values(),
    view.cluster?.spec.ingress,
  );
  return changes.map((change) => {
    const service = storedSite(change);
    if (service === undefined) return change;
    const added = ownNamesOf(service).filter((name) => !isBound(service, name));
    if (added.length === 0) return change;
    const items = [...(service.boundNames?.items ?? []), ...added].slice(0, MAX_BOUND_NAMES);
    return { ...change, object: { ...service, boundNames: { items } } };
  });
}
