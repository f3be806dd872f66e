// A service that only keeps a site until its successor works loses withdrawn access with the deploy. So there is
// nothing that a failure or a rollback could leave open.

import type { Change, Deploy, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { mapRoutes, movingRoutes, withoutDomain, withoutMove } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { loginsOf } from '../../../lib/ingress/kept-access.ts';
import { replacementsOf, sitesIn, withRemainingAccess } from '../../../lib/ingress/withdrawn-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { createOverlay } from '../../store/core/overlay.ts';
import type { StoreView } from '../../store/store.ts';
import { withAccessOfHolders } from '../web/rollback-access.ts';
import { routesOf, webServicesAfter } from '../web/web-routes.ts';

/** What an earlier attempt has left of a successor has not replaced anything yet. */
function isLeftOver({ deploysBy }: StoreView, id: string): boolean {
  const tries = deploysBy.ofService(id);
  const isCreated = tries[0]?.parts.some((part) => part.id === id && part.change === 'created') === true;
  return isCreated && tries.every(({ state }) => state !== 'succeeded');
}

/** Adds the guards of a service that gets all sites of this one, unless that would cost a site. */
function withGuardsOfHeir(goal: StoreView, successors: readonly Service[], spec: ServiceSpec): ServiceSpec {
  const addresses = claimedAddresses(spec);
  const heirs = successors.filter((one) =>
    addresses.every((address) => claimedAddresses(one.spec).includes(address)),
  );
  const guarded = tryOr(() => withAccessOfHolders(goal, heirs, spec, undefined), spec);
  // Another login may be one of the services that have yet to work.
  const keepsLogins = loginsOf(spec).every((login) => loginsOf(guarded).includes(login));
  return keepsLogins && isSameData(claimedAddresses(guarded), addresses) ? guarded : spec;
}

/** Returns the services whose sites would admit somebody after `changes` whom their successors keep out, without those. */
export function narrowedPredecessors(
  view: StoreView,
  changes: readonly Change[],
  { parts }: Deploy,
): readonly Service[] {
  const after = webServicesAfter(view, changes);
  const deployed = awaitedParts({ parts }).flatMap(({ id }) => after.get(id) ?? []);
  const moving = deployed.flatMap(({ spec }) => movingRoutes(spec));
  const givenBy = ({ id }: Service) => moving.filter(({ move }) => move?.fromServiceId === id).map(claimOf);
  const predecessors = parts
    .flatMap(({ id }) => after.get(id) ?? [])
    .filter((one) => !deployed.includes(one) || givenBy(one).length > 0);
  if (predecessors.length === 0) return [];
  const successors = deployed.map((one) => ({
    ...one,
    spec: mapRoutes(givenBy(one).reduce(withoutDomain, one.spec), withoutMove),
  }));
  const goal = createOverlay(view, []);
  const services = parts.filter(({ kind }) => kind === 'service');
  for (const { id } of services)
    goal.setService(
      id,
      successors.find((one) => one.id === id),
    );
  const names = services.map(({ name }) => name);
  const [today, asked] = [routesOf(view), sitesIn(routesOf(goal.view), names)];
  const established = services.filter(
    ({ id }) => !isLeftOver(view, id) || predecessors.some((one) => one.id === id),
  );
  const renamed = replacementsOf(
    sitesIn(
      today,
      established.map(({ name }) => name),
    ),
    asked,
  );
  return predecessors.flatMap((service) => {
    const { name } = service.spec;
    const taken = sitesIn(today, [name]).flatMap((site) => {
      const begun = asked.filter((other) => other.address === site.address && other.service !== name);
      return begun.length === 0 ? [] : { ended: [site], begun };
    });
    const others = successors.filter(({ id }) => id !== service.id);
    const spec = withGuardsOfHeir(
      goal.view,
      others,
      withRemainingAccess(service.spec, [...taken, ...renamed]),
    );
    return isSameData(spec, service.spec) ? [] : { ...service, spec };
  });
}
