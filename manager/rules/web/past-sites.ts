// What the stored deploys tell about the sites that a stack has had.

import type { Change, Deploy, RecordedService, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { claimedAddresses, isWebService, webSettingsOf } from '../../../lib/ingress/ingress.ts';
import { covers } from '../../../lib/ingress/matches.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { type Site, type SitePast, shareVisitors, sitesIn } from '../../../lib/ingress/withdrawn-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isSameRun } from '../../../lib/services/deploys.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { unpackRecord } from '../../../proto/packed-spec.ts';
import type { StoreView } from '../../store/store.ts';
import { routesOf } from './web-routes.ts';

export function recordedServices({ wayBack, packedRecord }: Deploy): readonly RecordedService[] {
  return wayBack === 'recorded' ? unpackRecord(packedRecord).services : [];
}

/** Returns what the last deploy of the service asked for, if that was an update of it alone. */
export function separatelyAsked({ deploysBy }: StoreView, { id }: Service): ServiceSpec | undefined {
  const last = deploysBy.ofService(id).findLast(({ action }) => action === 'deploy');
  return last?.scope === 'service' ? recordedServices(last)[0]?.after : undefined;
}

export function webServicesOf({ servicesBy }: StoreView, stack: string): readonly Service[] {
  return servicesBy.onWeb().filter((service) => stackOf(service) === stack);
}

/** Returns a change that only serves to compute the routes of a version. */
export function asIfStored({ servicesBy }: StoreView, spec: ServiceSpec): Change {
  const { id = spec.name, createdAtMs = 0 } = servicesBy.named(spec.name)[0] ?? {};
  return {
    kind: 'put',
    object: { kind: 'service', id, version: 0, createdAtMs, updatedAtMs: 0, spec, specVersion: 1 },
  };
}

function lastRemovalOf(deploys: readonly Deploy[], { address }: Site): Deploy | undefined {
  const hasSite = (spec?: ServiceSpec) => spec !== undefined && claimedAddresses(spec).includes(address);
  const ends = ({ change, before, after }: RecordedService) =>
    hasSite(before) && (change === 'removed' || !hasSite(after));
  return deploys.find((one) => one.action === 'deploy' && recordedServices(one).some(ends));
}

/** Returns the index, among the newest first, of the deploy with which the change began that ended a site, or -1. */
function endingOf(deploys: readonly Deploy[], site: Site): number {
  const ending = lastRemovalOf(deploys, site);
  if (ending === undefined) return -1;
  let at = deploys.findLastIndex((one) => one === ending || isSameRun(one, ending));
  // An earlier attempt may have brought the heir.
  while (deploys[at + 1]?.state === 'failed' || deploys[at + 1]?.state === 'replaced') at++;
  return at;
}

function changesSitesOf(deploy: Deploy, { id, spec }: Service): boolean {
  if (deploy.parts.some((part) => part.id === id && part.change === 'created')) return true;
  const { before, after } = recordedServices(deploy).find(({ name }) => name === spec.name) ?? {};
  return (
    before !== undefined && after !== undefined && !isSameData(webSettingsOf(before), webSettingsOf(after))
  );
}

/**
 * Returns the sites outside the stack that share visitors with an ended one, and were set up since it was last deployed.
 * They may be unrelated, so they cost a site nothing whose removal has failed.
 */
function heirsElsewhere(view: StoreView, deploys: readonly Deploy[], ended: Site): readonly Site[] {
  const removal = lastRemovalOf(deploys, ended);
  if (removal?.state !== 'succeeded') return [];
  if (deploys.some((one) => isSameRun(one, removal) && one.state !== 'succeeded')) return [];
  const sinceMs = deploys[endingOf(deploys, ended) + 1]?.createdAtMs ?? 0;
  const wasSetUp = (service: Service) =>
    view.deploysBy
      .ofService(service.id)
      .some((one) => one.createdAtMs > sinceMs && areOfOneTeam(one, removal) && changesSitesOf(one, service));
  const names = view.servicesBy
    .onWeb()
    .filter((service) => stackOf(service) !== removal.stack && wasSetUp(service))
    .map(({ spec }) => spec.name);
  return sitesIn(routesOf(view), names).filter((site) => shareVisitors(ended, site));
}

function specsWithout(
  view: StoreView,
  stack: string,
  newestFirst: readonly Deploy[],
): readonly ServiceSpec[] {
  const specs = new Map([
    ...webServicesOf(view, stack).map(({ spec }) => [spec.name, spec] as const),
    ...newestFirst.flatMap(recordedServices).map(({ name, before }) => [name, before] as const),
  ]);
  return [...specs.values()].filter((spec) => spec !== undefined);
}

export function sitePastOf(view: StoreView, stack: string): SitePast {
  const stateOf = (specsOf: () => readonly ServiceSpec[]) => {
    let sites: readonly Site[] | undefined;
    return () => {
      if (sites !== undefined) return sites;
      const specs = specsOf().filter(isWebService);
      sites = sitesIn(
        routesOf(
          view,
          specs.map((spec) => asIfStored(view, spec)),
        ),
        specs.map(({ name }) => name),
      );
      return sites;
    };
  };
  const deploys = stack === '' ? [] : view.deploysBy.ofStack(stack).toReversed();
  // A record has the last version that ran, whose sites a failed one may have ended before.
  const failedBefore = (at: number, name: string) => {
    const last = deploys.slice(at + 1).find(({ parts }) => parts.some((part) => part.name === name));
    if (last === undefined || last.state === 'succeeded') return undefined;
    return recordedServices(last).find((one) => one.name === name)?.after;
  };
  const recorded = deploys.flatMap((deploy, at) => [
    stateOf(() =>
      recordedServices(deploy).flatMap(({ change, after }) => (change === 'updated' && after) || []),
    ),
    stateOf(() =>
      recordedServices(deploy).flatMap(
        ({ name, change, before, after }) =>
          (change === 'removed' ? after : before && (failedBefore(at, name) ?? before)) ?? [],
      ),
    ),
  ]);
  // In separate calls, the update that brings an heir can fail before the call that ends the site.
  const asked = stateOf(() =>
    [...view.services.values()].flatMap(
      (one) => (stackOf(one) === stack && separatelyAsked(view, one)) || [],
    ),
  );
  const before = deploys.map((_, at) => stateOf(() => specsWithout(view, stack, deploys.slice(0, at + 1))));
  return {
    histories: [recorded, [asked]],
    sitesBeside: (ended) => before[endingOf(deploys, ended)]?.(),
    mergedInto: (ended) => [...redirectedTo(routesOf(view), ended), ...heirsElsewhere(view, deploys, ended)],
  };
}

/** Returns the sites to which the host of an ended one redirects its path. */
function redirectedTo(table: RouteTable, { match }: Site): readonly Site[] {
  const hosts = [...table.values()]
    .flatMap(({ web }) => web.routes)
    .filter(({ matches }) => matches.some((other) => other.host === match.host && covers(other, match)))
    .flatMap(({ steps }) => steps.flatMap(({ otherHost }) => otherHost ?? []));
  if (hosts.length === 0) return [];
  const sites = sitesIn(
    table,
    [...table.values()].map(({ name }) => name),
  );
  return hosts.flatMap((host) =>
    sites
      .filter((site) => covers(site.match, { ...match, host, scheme: site.match.scheme }))
      .sort((left, right) => right.match.priority - left.match.priority)
      .slice(0, 1),
  );
}

/** A limited user must neither narrow the sites of others, nor learn their users. */
function areOfOneTeam(one: Deploy, other: Deploy): boolean {
  return one.author === other.author || (one.isLimited !== true && other.isLimited !== true);
}
