// Services that a deploy puts in the place of others.

import type { Change, Deploy, DeployPart, InheritedSite, Service } from '../../../lib/domain/objects.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { holds, movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses, webSettingsOf } from '../../../lib/ingress/ingress.ts';
import { routeTable } from '../../../lib/ingress/route-table.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { withInheritedGuards } from '../../../lib/services/inherited-guards.ts';
import { servingSpecOf } from '../../../lib/services/serving-guards.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';
import { canRunBeside } from '../stacks/stack-domains.ts';
import { recordedServices } from '../web/past-sites.ts';
import { webServicesAfter } from '../web/web-routes.ts';

function removedServices(parts: readonly DeployPart[]): readonly DeployPart[] {
  return parts.filter(
    ({ kind, change }) => kind === 'service' && (change === 'removed' || change === 'pruned'),
  );
}

/** What a failed rename has left of the new service counts as created again, so it has to prove itself like one. */
export function withRepeatedRenames(view: StoreView, parts: readonly DeployPart[]): readonly DeployPart[] {
  const removed = removedServices(parts).flatMap(({ id }) => view.services.get(id) ?? []);
  if (removed.length === 0) return parts;
  const isLeftOver = ({ id, spec, prunedUntilMs }: Service): boolean => {
    const tries = view.deploysBy
      .ofService(id)
      .filter((deploy) => awaitedParts(deploy).some((part) => part.id === id));
    const [first] = tries;
    if (first?.action !== 'deploy' || tries.some(({ state }) => state === 'succeeded')) return false;
    if (!first.parts.some((part) => part.id === id && part.change === 'created')) return false;
    const names = removedServices(first.parts).map(({ name }) => name);
    return removed.some(
      (old) =>
        names.includes(old.spec.name) && (prunedUntilMs !== undefined || !canRunBeside(view, old, [spec])),
    );
  };
  const awaited = new Set(awaitedParts({ parts }));
  return parts.map((part) => {
    const service = awaited.has(part) && part.refusal === undefined ? view.services.get(part.id) : undefined;
    return service !== undefined && isLeftOver(service) ? { ...part, change: 'created' } : part;
  });
}

/** Returns the web settings that other services of the stack had at the addresses which this one gets. */
function sitesTakenBy(
  view: StoreView,
  after: ReadonlyMap<string, Service>,
  service: Service,
): readonly InheritedSite[] {
  const moving = movingRoutes(service.spec).map(claimOf);
  const keeps = (other: Service | undefined, address: string) =>
    holds(other, address) && other?.prunedUntilMs === undefined && !moving.includes(address);
  const giversOf = (address: string) =>
    view.servicesBy
      .onDomain(address)
      .filter((other) => other.id !== service.id && stackOf(other) === stackOf(service))
      .filter((other) => holds(other, address) && !keeps(after.get(other.id), address));
  const addresses = claimedAddresses(service.spec).filter((address) => giversOf(address).length > 0);
  return [...new Set(addresses.flatMap(giversOf))]
    .flatMap((giver) => [
      ...[giver.spec, servingSpecOf(giver)].map(webSettingsOf),
      ...(giver.inheritedSites?.items ?? []),
    ])
    .map(({ labels, ingress }) => ({ addresses, labels, ...(ingress && { ingress }) }));
}

/** Like {@link sitesTakenBy}, for the addresses that separate calls have freed. */
function sitesFreedFor(view: StoreView, service: Service): readonly InheritedSite[] {
  const stack = stackOf(service);
  let vacant = claimedAddresses(service.spec).filter(
    (address) => view.servicesBy.onDomain(address).length === 0,
  );
  const sites: InheritedSite[] = [];
  for (const deploy of stack === undefined ? [] : view.deploysBy.ofStack(stack).toReversed()) {
    if (vacant.length === 0 || deploy.scope === 'stack') break;
    for (const { name, before, after, inheritedSites } of recordedServices(deploy)) {
      const specs = [before ?? [], after ?? []].flat();
      const held = new Set(specs.flatMap(claimedAddresses));
      const addresses = vacant.filter((address) => held.has(address));
      vacant = vacant.filter((address) => !addresses.includes(address));
      if (addresses.length === 0 || (name === service.spec.name && view.services.has(service.id))) continue;
      for (const { labels, ingress } of [
        ...specs.toReversed().map(webSettingsOf),
        ...(inheritedSites?.items ?? []),
      ])
        sites.push({ addresses, labels, ...(ingress && { ingress }) });
    }
  }
  return sites;
}

/** Returns those of the deployed services that lack a guard of their predecessors, with the sites of those. */
export function withInheritedSites(
  view: StoreView,
  changes: readonly Change[],
  deployed: readonly Service[],
): readonly Service[] {
  const settings = view.cluster?.spec.ingress;
  const after = webServicesAfter(view, changes);
  return deployed.flatMap((service) => {
    const sites = [...sitesTakenBy(view, after, service), ...sitesFreedFor(view, service)];
    if (sites.length === 0) return [];
    const services = new Map(after);
    const routesWith = (items: readonly InheritedSite[]) => {
      const all = [...services.set(service.id, { ...service, inheritedSites: { items } }).values()];
      return withInheritedGuards(routeTable(all, settings), all, settings).get(service.id)?.web.routes;
    };
    const known = service.inheritedSites?.items ?? [];
    const items = [...known];
    for (const site of sites)
      if (!isSameData(routesWith(items), routesWith([...items, site]))) items.push(site);
    return items.length === known.length ? [] : { ...service, inheritedSites: { items } };
  });
}

/** Returns the changes with which a deploy whose services all run ends the guards that they have inherited. */
export function inheritanceEndings(view: StoreView, deploy: Deploy): readonly Change[] {
  return (deploy.action === 'deploy' ? awaitedParts(deploy) : [])
    .flatMap(({ id }) => view.services.get(id) ?? [])
    .flatMap(({ inheritedSites, ...object }) =>
      inheritedSites === undefined ? [] : { kind: 'put', object },
    );
}
