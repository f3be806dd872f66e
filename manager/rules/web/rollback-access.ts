// Applies lib/ingress/kept-access.ts to the services of the store.

import type { Change, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { heirsOf, withLostGuards } from '../../../lib/ingress/closed-paths.ts';
import { heldAddresses } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses, isWebService, webSettingsOf } from '../../../lib/ingress/ingress.ts';
import type { AccessKeeper, Rollback } from '../../../lib/ingress/kept-access.ts';
import { keptAccess, newestLists, whyOpening, withTodaysAccess } from '../../../lib/ingress/kept-access.ts';
import {
  hasLostAllSites,
  hostOf,
  labelsOf,
  replaceLabels,
  withoutHosts,
} from '../../../lib/ingress/mixed-routes.ts';
import { hostsCovering } from '../../../lib/ingress/priorities.ts';
import { returnedRequests } from '../../../lib/ingress/protection.ts';
import { refusedOnlyIn, routeTable } from '../../../lib/ingress/route-table.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import {
  replacementsOf,
  type Site,
  sitesIn,
  takeoversOf,
  withoutLeakingSites,
  withRemainingAccess,
} from '../../../lib/ingress/withdrawn-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { specBefore, takeBack, withReasons } from '../../../lib/services/previous-version.ts';
import { mayServePrevious } from '../../../lib/services/release.ts';
import { servingSpecOf } from '../../../lib/services/serving-guards.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import { createOverlay } from '../../store/core/overlay.ts';
import type { StoreView } from '../../store/store.ts';
import { historyOf } from '../versions/service-revisions.ts';
import { closedPathsAfter, closedRoutesOf } from './closed-path-rules.ts';
import { asIfStored, sitePastOf, webServicesOf } from './past-sites.ts';
import { closedWarnings } from './route-warnings.ts';
import { closedPathsOf, routesOf, servedRoutesOf, webServicesAfter } from './web-routes.ts';

function rollbackOf(view: StoreView, service: Service): Rollback {
  // The version that returns has served, so it would release closed paths at once.
  const { unproven: _, ...settled } = service;
  const tables = new Map([[service.spec, withLostGuards(closedRoutesOf(view), closedPathsOf(view))]]);
  const tableWith = (spec: ServiceSpec) => {
    const table = tables.get(spec) ?? closedRoutesOf(view, [{ kind: 'put', object: { ...settled, spec } }]);
    tables.set(spec, table);
    return table;
  };
  const stack = stackOf(service);
  return {
    ...(stack !== undefined && {
      stack: {
        names: webServicesOf(view, stack).map(({ spec }) => spec.name),
        past: sitePastOf(view, stack),
      },
    }),
    serviceId: service.id,
    today: service.spec,
    ...(mayServePrevious(service) && { serving: servingSpecOf(service) }),
    history: historyOf(view, service.id),
    tableWith,
  };
}

export function accessKeeperOf(view: StoreView, service: Service): AccessKeeper {
  return (earlier) => {
    if (!isWebService(earlier) && !isWebService(service.spec)) return earlier;
    return withTodaysAccess(rollbackOf(view, service), earlier);
  };
}

/**
 * Takes back the update of a service in a backup; undefined if that would let somebody in. A restore closes no new
 * path, so a protected route of the newer version stays.
 */
export function takeBackSaved(
  { services, cluster }: ObjectTables,
  service: Service,
  cause: string,
  nowMs: number,
): Service | undefined {
  const tableWith = (spec: ServiceSpec) =>
    routeTable(new Map(services).set(service.id, { ...service, spec }).values(), cluster?.spec.ingress);
  const rollback = { serviceId: service.id, today: service.spec, history: [], tableWith };
  const restored = takeBack(service, cause, nowMs, (earlier) => withTodaysAccess(rollback, earlier));
  return whyOpening(rollback, restored.spec) === undefined ? restored : undefined;
}

export function keptAccessWarnings(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  return keptAccess(earlier, restored).map(
    (kept) => `service "${restored.name}": ${kept}; to change that, update the service`,
  );
}

/** Throws FAILED_PRECONDITION if the return to `spec` admits somebody whom the service keeps out. */
export function requireKeptAccess(view: StoreView, service: Service, spec: ServiceSpec): void {
  const versions = [service.spec, ...(mayServePrevious(service) ? [specBefore(service)] : [])];
  if (versions.every((version) => isSameData(webSettingsOf(version), webSettingsOf(spec)))) return;
  requireClosed(rollbackOf(view, service), spec);
}

function requireClosed(rollback: Rollback, spec: ServiceSpec): void {
  const reason = whyOpening(rollback, spec);
  if (reason === undefined) return;
  throw failedPrecondition(
    `the earlier version of service "${spec.name}" ${reason}, and the protections of the two versions cannot be combined`,
    { help: 'deploy the earlier image with the protections that you want', subject: spec.name },
  );
}

/**
 * Returns an earlier version with the access that its addresses have today at those of `others` that took them over.
 * `remaining` returns the addresses that one of them has afterwards. Throws like {@link requireKeptAccess}.
 */
export function withAccessOfHolders(
  view: StoreView,
  others: readonly Service[],
  earlier: ServiceSpec,
  current: Service | undefined,
  remaining: (holder: Service) => readonly string[] = () => [],
): ServiceSpec {
  const own = current === undefined || current.prunedUntilMs !== undefined ? [] : heldAddresses(current.spec);
  const returning = claimedAddresses(earlier).filter((address) => !own.includes(address));
  const covers = (wide: string, address: string): boolean => {
    const [host = ''] = address.split('/');
    return hostsCovering(host).some((one) => `${one}${address.slice(host.length)}/`.startsWith(`${wide}/`));
  };
  return others
    .filter(({ spec }) =>
      returning.some((address) => claimedAddresses(spec).some((wide) => covers(wide, address))),
    )
    .reduce((spec, holder) => {
      // One list cannot serve both, so the hosts that the service still has come before those that would return.
      const [ownHosts, taken] = [own.map(hostOf), returning.map(hostOf)];
      const isTorn = newestLists(spec, [holder.spec]).closedHosts.some((host) => ownHosts.includes(host));
      if (isTorn && !taken.some((host) => ownHosts.includes(host))) return withoutHosts(spec, taken);
      const kept = accessKeeperOf(view, holder)(spec);
      // A site that only redirects there cannot have that host. `withAccessOfSuccessors` narrows it instead.
      const onlyRedirects = claimedAddresses(holder.spec)
        .filter((wide) => returning.some((address) => covers(wide, address)))
        .every((wide) => holder.spec.ingress?.redirects.includes(wide));
      if (onlyRedirects && claimedAddresses(kept).some((one) => remaining(holder).includes(one))) return spec;
      requireKeptAccess(view, holder, kept);
      return kept;
    }, earlier);
}

/**
 * Returns an earlier version with the access that its addresses had last at a service that no longer has them. `past`
 * has the versions of that service, newest first. Throws like {@link requireKeptAccess}.
 */
export function withLastAccess(
  view: StoreView,
  past: readonly ServiceSpec[],
  earlier: ServiceSpec,
): ServiceSpec {
  const vacant = claimedAddresses(earlier).filter((address) =>
    view.servicesBy
      .onDomain(address)
      .every(({ spec }) => spec.name !== past[0]?.name && spec.name !== earlier.name),
  );
  const lasts = vacant.flatMap(
    (address) => past.find((spec) => claimedAddresses(spec).includes(address)) ?? [],
  );
  return [...new Set(lasts)].reduce((spec, last) => {
    const meta = { id: last.name, version: 0, createdAtMs: 0, updatedAtMs: 0 };
    const newest = newestLists(last, past);
    const holder: Service = { kind: 'service', ...meta, spec: newest.spec, specVersion: 1 };
    const overlay = createOverlay(view, []);
    const rivals = [
      ...view.servicesBy.named(last.name),
      ...vacant.flatMap((one) => view.servicesBy.onDomain(one)),
    ];
    for (const { id } of rivals) overlay.setService(id, undefined);
    overlay.setService(holder.id, holder);
    const kept = accessKeeperOf(overlay.view, holder)(spec);
    requireKeptAccess(overlay.view, holder, kept);
    return withoutHosts(kept, newest.closedHosts);
  }, earlier);
}

/** Narrows the middlewares that other stacks use to the lists that they have in `successors`, as after a rename. */
export function withLentLists(
  view: StoreView,
  successors: readonly Service[],
  spec: ServiceSpec,
): ServiceSpec {
  const stack = stackOf({ spec })?.toLowerCase() ?? '';
  const own = traefikLabelsOf(spec.labels)?.middlewares;
  if (!own?.size) return spec;
  const lent = view.servicesBy
    .onWeb()
    .filter((user) => stackOf(user) !== stackOf({ spec }))
    .flatMap(({ boundNames }) => boundNames?.items ?? [])
    .flatMap(({ kind, name, sources }) => (kind === 'middleware' && sources.includes(stack) ? name : []));
  const newer = successors
    .filter((one) => one.spec.name !== spec.name && one.prunedUntilMs === undefined)
    .map(({ spec: next }) => ({
      ...next,
      labels: [...(traefikLabelsOf(next.labels)?.middlewares ?? [])]
        .filter(([name]) => !lent.includes(name))
        .reduce((labels, [, options]) => replaceLabels(labels, labelsOf(options), {}), next.labels),
    }))
    .filter(({ labels }) => [...own.keys()].some((name) => traefikLabelsOf(labels)?.middlewares.has(name)));
  const {
    spec: { labels },
    closedHosts,
  } = newestLists(spec, newer);
  return labels === spec.labels ? spec : withoutHosts({ ...spec, labels }, closedHosts);
}

interface StackReturn {
  /** The services of today that the rollback changes or removes. */
  readonly leaving: readonly Service[];
  readonly stack: string;
}

/** Returns the earlier versions of a stack without the access that their sites lost on the way to another service. */
export function withAccessOfSuccessors(
  view: StoreView,
  { leaving, stack }: StackReturn,
  specs: readonly ServiceSpec[],
): readonly ServiceSpec[] {
  if (!specs.some(isWebService)) return specs;
  const storedAs = ({ name }: ServiceSpec) => leaving.find(({ spec }) => spec.name === name);
  const put = (spec: ServiceSpec) => asIfStored(view, spec);
  const changes = [
    ...leaving.map(({ id }): Change => ({ kind: 'remove', objectKind: 'service', id })),
    ...specs.map(put),
  ];
  const names = [...specs, ...[...leaving, ...webServicesOf(view, stack)].map(({ spec }) => spec)].map(
    ({ name }) => name,
  );
  const earlier = sitesIn(routesOf(view, changes), names);
  const today = sitesIn(routesOf(view), names);
  const all = replacementsOf(earlier, today, sitePastOf(view, stack));
  return specs.map((spec) => {
    const current = storedAs(spec);
    // The rollback of a service knows its own sites.
    const replacements = all.filter(
      ({ ended, heirs }) =>
        ended.service === spec.name &&
        (current === undefined || heirs.some(({ service }) => service !== spec.name)),
    );
    const narrowed = withLentLists(view, leaving, withRemainingAccess(spec, replacements));
    // The rollback of a service gives an address the lists that it had there last, whatever they have become since.
    const isGiven = ({ service, address }: Site) =>
      service === current?.spec.name && !heldAddresses(current.spec).includes(address);
    const taken = takeoversOf(earlier.filter(isGiven), today);
    const kept =
      current === undefined || (narrowed === spec && taken.length === 0)
        ? narrowed
        : accessKeeperOf(view, current)(narrowed);
    return withoutLeakingSites(kept, [...replacements, ...taken], (one) =>
      closedRoutesOf(view, [...changes, put(one)]),
    );
  });
}

/** Returns `guarded`, or if no host of `earlier` may return, the version with the hosts that replaced them. */
export function withSomeHost(
  view: StoreView,
  current: Service | undefined,
  earlier: ServiceSpec,
  guarded: ServiceSpec,
): ServiceSpec {
  if (current === undefined || !hasLostAllSites(earlier, guarded)) return guarded;
  return withoutHosts(accessKeeperOf(view, current)(earlier), claimedAddresses(earlier).map(hostOf));
}

/** Throws like {@link requireKeptAccess} if services that return together admit somebody through a shared middleware. */
export function requireKeptTogether(
  view: StoreView,
  changes: readonly Change[],
  members: readonly Service[],
): void {
  const written = changes.flatMap((change) =>
    change.kind === 'put' && change.object.kind === 'service' ? change.object : [],
  );
  const changesDefinitions = ({ id, spec: { labels } }: Service) =>
    Boolean(traefikLabelsOf(labels)?.middlewares.size) &&
    !isSameData(labels, view.services.get(id)?.spec.labels);
  if (!written.some(changesDefinitions)) return;
  const after = closedRoutesOf(view, changes);
  for (const service of members.filter(({ spec }) => isWebService(spec))) {
    const spec = { ...(written.findLast(({ id }) => id === service.id) ?? service).spec };
    const alone = rollbackOf(view, service);
    requireClosed({ ...alone, tableWith: (one) => (one === spec ? after : alone.tableWith(one)) }, spec);
  }
}

/** Adds to the reason of an automatic rollback what it closes and opens, and the first route of its stack that it breaks. */
export function withSitesInReason(view: StoreView, restored: Service): Service {
  const changes = [{ kind: 'put', object: restored }] as const;
  const paths = closedPathsAfter(view, changes);
  const closed = paths.filter(
    (path) => !closedPathsOf(view).includes(path) && heirsOf(routesOf(view, changes), path).length > 0,
  );
  const broken = refusedOnlyIn(routesOf(view, changes), routesOf(view))
    .filter(({ service }) => view.servicesBy.named(service).some((one) => stackOf(one) === stackOf(restored)))
    .slice(0, 1)
    .map(({ service, route, refusal }) => `route ${route} of ${service} is no longer served: ${refusal}`);
  const { spec } = view.services.get(restored.id) ?? restored;
  const opened = isSameData(webSettingsOf(spec), webSettingsOf(restored.spec))
    ? []
    : returnedRequests(
        servedRoutesOf(view),
        servedRoutesOf(view, [...webServicesAfter(view, changes).values()], paths),
      );
  return withReasons(restored, [...closedWarnings(view, closed), ...broken, ...opened]);
}
