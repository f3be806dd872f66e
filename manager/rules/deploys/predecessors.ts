// A service that only keeps a site until its successor works loses withdrawn access with the deploy. So there is
// nothing that a failure or a rollback could leave open.

import type { Change, Deploy, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { mapRoutes, movingRoutes, withoutDomain, withoutMove } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { loginsOf } from '../../../lib/ingress/kept-access.ts';
import { lostAddresses } from '../../../lib/ingress/mixed-routes.ts';
import {
  type Replacement,
  replacementsOf,
  type Site,
  sitesIn,
  takeoversOf,
  withoutLeakingSites,
  withRemainingAccess,
} from '../../../lib/ingress/withdrawn-access.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { createOverlay } from '../../store/core/overlay.ts';
import type { StoreView } from '../../store/store.ts';
import { closedRoutesOf } from '../web/closed-path-rules.ts';
import { separatelyAsked, webServicesOf } from '../web/past-sites.ts';
import { withAccessOfHolders, withLentLists } from '../web/rollback-access.ts';
import { routesOf, webServicesAfter } from '../web/web-routes.ts';

/** What an earlier attempt has left of a successor has not replaced anything yet. */
function isLeftOver({ deploysBy }: StoreView, id: string): boolean {
  const tries = deploysBy.ofService(id);
  const isCreated = tries[0]?.parts.some((part) => part.id === id && part.change === 'created') === true;
  return isCreated && tries.every(({ state }) => state !== 'succeeded');
}

/** A login at a service that has never worked has shut nobody out, so it replaces no other. */
function isUntried(view: StoreView, loginServiceId: string): boolean {
  return !routesOf(view).has(loginServiceId) || isLeftOver(view, loginServiceId);
}

/** Adds the guards of a service that gets all sites of this one, unless that would cost a site. */
function withGuardsOfHeir(
  view: StoreView,
  goal: StoreView,
  successors: readonly Service[],
  spec: ServiceSpec,
): ServiceSpec {
  const addresses = claimedAddresses(spec);
  const heirs = successors.filter((one) =>
    addresses.every((address) => claimedAddresses(one.spec).includes(address)),
  );
  const guarded = tryOr(() => withAccessOfHolders(goal, heirs, spec, undefined), spec);
  const keepsLogins = loginsOf(spec).every((login) => loginsOf(guarded).includes(login));
  const sites = sitesIn(
    routesOf(goal),
    heirs.map((one) => one.spec.name),
  ).filter(({ address }) => addresses.includes(address));
  const hasWorkingLogins =
    keepsLogins || !sites.some((site) => site.loginServiceIds.some((id) => isUntried(view, id)));
  return hasWorkingLogins && isSameData(claimedAddresses(guarded), addresses) ? guarded : spec;
}

function withoutUntriedLogins(view: StoreView, all: readonly Replacement[]): readonly Replacement[] {
  return all.map((replacement) => {
    if (replacement.ended.lists.login.length === 0) return replacement;
    const heirs = replacement.heirs.map((heir) => {
      const login = heir.lists.login.filter((_, at) => !isUntried(view, heir.loginServiceIds[at] ?? ''));
      return { ...heir, lists: { ...heir.lists, login } };
    });
    return { ...replacement, heirs };
  });
}

/** A file that only leaves a site out has withdrawn nothing while that site still runs. */
function successionsOf(today: readonly Site[], asked: readonly Site[]): readonly Replacement[] {
  return replacementsOf(today, asked).filter(({ mayBeRemoved }) => !mayBeRemoved);
}

/** Names the sites that {@link narrowedPredecessors} has closed. */
export function closureWarnings(
  view: StoreView,
  changes: readonly Change[],
  narrowed: readonly Service[],
): readonly string[] {
  return narrowed.flatMap(({ id, spec }) => {
    const lost = lostAddresses(webServicesAfter(view, changes).get(id)?.spec ?? spec, spec);
    return lost.length === 0
      ? []
      : `${spec.name} no longer serves ${shortList(lost)}, whose visitors the new file may keep out; to undo that, deploy the earlier file`;
  });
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
  const renamed = successionsOf(
    sitesIn(
      today,
      established.map(({ name }) => name),
    ),
    asked,
  );
  return predecessors.flatMap((service) => {
    const { name } = service.spec;
    const taken = takeoversOf(sitesIn(today, [name]), asked);
    const others = successors.filter(({ id }) => id !== service.id);
    const all = [...taken, ...renamed];
    const spec = withoutLeakingSites(
      withGuardsOfHeir(
        view,
        goal.view,
        others,
        withLentLists(view, others, withRemainingAccess(service.spec, all)),
      ),
      withoutUntriedLogins(view, all),
      (one) => closedRoutesOf(view, [{ kind: 'put', object: { ...service, spec: one } }]),
    );
    return isSameData(spec, service.spec) ? [] : { ...service, spec };
  });
}

/**
 * Like {@link narrowedPredecessors} for one call of Docker's client. The services that it has sent before may have
 * failed already, and got back sites whose heirs only arrive now.
 */
export function narrowedEarlierCalls(
  view: StoreView,
  service: Service,
  sentIds: readonly string[],
): readonly Service[] {
  if (sentIds.length === 0) return [];
  const members = webServicesOf(view, stackOf(service) ?? '');
  const names = [service, ...members].map(({ spec }) => spec.name);
  const isTakenBack = ({ updateStatus }: Service) => updateStatus?.state.startsWith('rollback');
  const put = (object: Service): Change => ({ kind: 'put', object });
  return members.flatMap((one) => {
    const sent =
      one.id !== service.id && sentIds.includes(one.id) && isTakenBack(one) && separatelyAsked(view, one);
    if (!sent || lostAddresses(one.spec, sent).length === 0) return [];
    const asked = routesOf(view, [put(service), put({ ...one, spec: sent })]);
    const all = successionsOf(sitesIn(routesOf(view), names), sitesIn(asked, names));
    const spec = withoutLeakingSites(
      withRemainingAccess(one.spec, all),
      withoutUntriedLogins(view, all),
      (version) => closedRoutesOf(view, [put({ ...one, spec: version })]),
    );
    return isSameData(spec, one.spec) ? [] : { ...one, spec };
  });
}
