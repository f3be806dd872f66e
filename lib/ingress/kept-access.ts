// A rollback takes back code and settings, but lets nobody in who is kept out today.

import type { Labels, RouteSettings, ServiceSpec } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { parseClients, parseUser } from './access.ts';
import { type Handover, renamedHandovers } from './changed-requests.ts';
import { withReleasesOf } from './closed-paths.ts';
import { claimOf } from './domain.ts';
import { guardedHandovers } from './guarded-requests.ts';
import { admitsMore, areClientsAmong, areUsersAmong, droppedKinds, isProtected } from './guards.ts';
import { BLANK_INGRESS, isBlankIngress, isWebService, webSettingsOf, withMaintenanceOf } from './ingress.ts';
import { covers, isSameAddress, siteOf } from './matches.ts';
import {
  labelsOf,
  lostAddresses,
  replaceLabels,
  withDefinitionsOf,
  withLostSites,
  withRoutesOf,
} from './mixed-routes.ts';
import type { RouteTable } from './route-table.ts';
import { listOf, referenceOf, traefikLabelsOf } from './traefik-labels.ts';

type Access = Partial<Pick<RouteSettings, 'users' | 'allowed' | 'login' | 'loginHeaders' | 'middlewares'>>;

/** Changes the settings of the service and of each domain. `change` also gets those at the same place in `others`. */
function mapAccess(
  spec: ServiceSpec,
  others: readonly ServiceSpec[],
  change: (own: Access, others: readonly Access[]) => Access,
): ServiceSpec {
  const { ingress: own = BLANK_INGRESS } = spec;
  const all = others.flatMap(({ ingress }) => ingress ?? []);
  const routes = own.routes.map((route) => {
    const namesakes = all.flatMap((one) => one.routes.filter((other) => claimOf(other) === claimOf(route)));
    const changed = change(
      route.settings ?? {},
      namesakes.flatMap(({ settings }) => settings ?? []),
    );
    if (Object.keys(changed).length === 0) return route;
    return { ...route, settings: { users: [], allowed: [], headers: [], ...route.settings, ...changed } };
  });
  const ingress = { ...own, ...change(own, all), routes };
  return isBlankIngress(ingress) ? spec : { ...spec, ingress };
}

const LABEL_LISTS: Readonly<Record<string, typeof areClientsAmong>> = {
  'basicauth.users': (users, all) => users.every((user) => all.includes(user)),
  'ipallowlist.sourcerange': areClientsAmong,
  'ipwhitelist.sourcerange': areClientsAmong,
};

/** A rollback has to repair a list with a mistake, which keeps everybody out. */
function isReadableList(option: string, items: readonly string[]): boolean {
  const parse = option === 'basicauth.users' ? parseUser : parseClients;
  return tryOr(() => items.map((item) => parse(item)).length > 0, false);
}

/** Replaces each list of users or clients by the newest one at its place, unless that admits all of them. */
function withNewestLists(spec: ServiceSpec, newestFirst: readonly ServiceSpec[]): ServiceSpec {
  let { labels } = spec;
  for (const [name, options] of traefikLabelsOf(spec.labels)?.middlewares ?? []) {
    for (const [option, isAmong] of Object.entries(LABEL_LISTS)) {
      const newest = newestFirst
        .flatMap((other) => traefikLabelsOf(other.labels)?.middlewares.get(name) ?? [])
        .find((other) => isReadableList(option, listOf(other, option)));
      if (newest !== undefined && !isAmong(listOf(options, option), listOf(newest, option)))
        labels = replaceLabels(labels, labelsOf(options, option), labelsOf(newest, option));
    }
  }
  return mapAccess({ ...spec, labels }, newestFirst, (own, others) => {
    const users = others.find((other) => other.users?.length)?.users;
    const allowed = others.find((other) => other.allowed?.length)?.allowed;
    return {
      ...(users && !areUsersAmong(own.users ?? [], users) && { users }),
      ...(allowed && !areClientsAmong(own.allowed ?? [], allowed) && { allowed }),
    };
  });
}

/** Adds the middlewares that the same routers have in `model`, with the definitions that are missing. */
function withMiddlewaresOf(model: Labels, own: Labels): Labels {
  const [theirs, mine] = [traefikLabelsOf(model), traefikLabelsOf(own)];
  let labels = own;
  for (const [name, options] of mine?.routers ?? []) {
    const used = listOf(options, 'middlewares');
    const added = listOf(theirs?.routers.get(name) ?? new Map(), 'middlewares').filter(
      (one) => !used.some((other) => isSameData(referenceOf(one), referenceOf(other))),
    );
    if (added.length === 0) continue;
    const label = options.get('middlewares')?.label ?? `traefik.http.routers.${name}.middlewares`;
    labels = replaceLabels(labels, labelsOf(options, 'middlewares'), { [label]: [...used, ...added].join() });
  }
  return withDefinitionsOf(model, labels);
}

/** Gives each login the address that `model` has at the same place. */
function withLoginsOf(model: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const labels = { ...spec.labels };
  for (const [name, options] of traefikLabelsOf(spec.labels)?.middlewares ?? []) {
    const own = options.get('forwardauth.address');
    const newer = traefikLabelsOf(model.labels)?.middlewares.get(name)?.get('forwardauth.address');
    if (own !== undefined && newer !== undefined) labels[own.label] = newer.value;
  }
  return mapAccess({ ...spec, labels }, [model], (own, [{ login } = {}]) =>
    own.login && login ? { login } : {},
  );
}

/** Adds the guards that `model` has at the same places. */
function withGuardSettingsOf(model: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const labels = withMiddlewaresOf(model.labels, spec.labels);
  return mapAccess({ ...spec, labels }, [model], (own, [other = {}]) => {
    const { users = [], allowed = [], login, loginHeaders, middlewares } = other;
    const items = [...new Set([...(own.middlewares?.items ?? []), ...(middlewares?.items ?? [])])];
    return {
      ...(users.length > 0 && !own.users?.length && { users }),
      ...(allowed.length > 0 && !own.allowed?.length && { allowed }),
      ...(login && own.login === undefined && { login, ...(loginHeaders && { loginHeaders }) }),
      ...(middlewares && { middlewares: { items } }),
    };
  });
}

/** A path that comes back with its own guard, or its own tasks, opens nothing of the wider route. */
function isReturningPath({ before, after }: Handover): boolean {
  const match = { ...after.match, scheme: before.match.scheme };
  const isApart =
    isProtected(after.route) || (before.serviceId !== after.serviceId && before.route.isClosed !== true);
  return isApart && covers(before.match, match) && !isSameAddress(before.match, match);
}

export interface Rollback {
  readonly serviceId: string;
  readonly today: ServiceSpec;
  /** The stored specifications, newest first. They tell who was removed from a list that today's version lacks. */
  readonly history: readonly ServiceSpec[];
  /** Returns the routes of all services if this one had `spec`. */
  readonly tableWith: (spec: ServiceSpec) => RouteTable;
}

/** Returns where the service gets requests between two tables; undefined if there are too many routes to tell. */
function handoversTo(serviceId: string, from: RouteTable, to: RouteTable): readonly Handover[] | undefined {
  const { handovers, isWhole } = guardedHandovers(from, to);
  if (!isWhole) return undefined;
  return [...handovers, ...renamedHandovers(from, to)].filter(
    ({ before, after }) =>
      [serviceId, before.serviceId].includes(after.serviceId) && after.route.target !== undefined,
  );
}

function opens(handover: Handover): boolean {
  const { before, after } = handover;
  if (isReturningPath(handover)) return false;
  return before.route.isClosed === true ? !isProtected(after.route) : admitsMore(before.route, after.route);
}

/** A request has one password and one session, so a second list of users or a second login may keep everybody out. */
function asksTwice(handover: Handover): boolean {
  const isDoubled = (kind: 'password' | 'login') => {
    const countOf = ({ route }: Handover['after']) => route.steps.filter((step) => step[kind]).length;
    return countOf(handover.after) > Math.max(1, countOf(handover.before));
  };
  return !isReturningPath(handover) && (isDoubled('password') || isDoubled('login'));
}

/** Says how the return to `spec` may admit somebody new; undefined if it does not. */
export function whyOpening({ serviceId, today, tableWith }: Rollback, spec: ServiceSpec): string | undefined {
  if (!isWebService(today) && !isWebService(spec)) return undefined;
  const handovers = handoversTo(serviceId, tableWith(today), tableWith(spec));
  if (handovers === undefined) return 'has too many other routes to tell whom it lets in';
  const opened = handovers.find(opens);
  return opened && `lets more clients open ${opened.host || '*'}${opened.path}`;
}

/**
 * Returns `earlier` with as little of today's settings as it needs to admit nobody new. The finished routes decide
 * that, so it also holds if a protection has another name or form today. It never gives up a guard of `earlier`: if no
 * choice has those of both versions, {@link whyOpening} objects to the result.
 */
export function withTodaysAccess(rollback: Rollback, stored: ServiceSpec): ServiceSpec {
  const { serviceId, today, history, tableWith } = rollback;
  const earlier = withReleasesOf(today, stored);
  if (isSameData(webSettingsOf(today), webSettingsOf(earlier))) return earlier;
  const narrowed = withNewestLists(earlier, [today, ...history]);
  const [current, own] = [tableWith(today), tableWith(narrowed)];
  const hasNo = (from: RouteTable, spec: ServiceSpec, isFault: (handover: Handover) => boolean) =>
    handoversTo(serviceId, from, tableWith(spec))?.some(isFault) === false;
  if (hasNo(current, narrowed, opens)) return isSameData(narrowed, earlier) ? earlier : narrowed;

  const keepsOwnGuards = (spec: ServiceSpec) =>
    hasNo(own, spec, ({ before, after }) => droppedKinds(before.route, after.route).length > 0);
  const isFit = (spec: ServiceSpec) =>
    hasNo(current, spec, (handover) => opens(handover) || asksTwice(handover)) && keepsOwnGuards(spec);
  const guarded = withGuardSettingsOf(today, narrowed);
  const inPlace = [guarded, withLoginsOf(today, guarded)].find(isFit);
  if (inPlace !== undefined) return inPlace;

  const bare = withRoutesOf(today, earlier);
  const rerouted = [withGuardSettingsOf(narrowed, bare)].find(isFit) ?? [bare].find(keepsOwnGuards);
  if (rerouted === undefined) return narrowed;
  const whole = withLostSites(narrowed, rerouted);
  const lost = lostAddresses(narrowed, rerouted);
  const isAltered = ({ before, after }: Handover) =>
    lost.includes(siteOf(before.match)) &&
    (admitsMore(before.route, after.route) || before.route.target?.port !== after.route.target?.port);
  const refusalsOf = (spec: ServiceSpec) =>
    tableWith(spec)
      .get(serviceId)
      ?.web.routes.filter(({ refusal }) => refusal !== undefined).length ?? 0;
  return isFit(whole) && hasNo(own, whole, isAltered) && refusalsOf(whole) <= refusalsOf(rerouted)
    ? whole
    : rerouted;
}

/** Returns an earlier specification of the service that lets nobody in whom the service keeps out now. */
export type AccessKeeper = (earlier: ServiceSpec) => ServiceSpec;

/** Describes what a rollback to `earlier` has left as it was. */
export function keptAccess(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  if (isSameData(webSettingsOf(withMaintenanceOf(restored, earlier)), webSettingsOf(restored))) return [];
  const lost = lostAddresses(earlier, restored);
  return [
    'its domains keep their newer protection, because the earlier version let more clients in',
    ...(lost.length === 0 ? [] : [`it does not get ${shortList(lost)} back`]),
  ];
}
