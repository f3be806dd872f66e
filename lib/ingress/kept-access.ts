// A rollback takes back code and settings, but lets nobody in who is kept out today.

import type { Labels, RouteSettings, ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { shortList } from '../lists.ts';
import { commonRanges } from '../network/port-access.ts';
import { isSameData } from '../same-data.ts';
import { parseClients, parseUser } from './access.ts';
import { type Handover, renamedHandovers } from './changed-requests.ts';
import { successorOf, withReleasesOf } from './closed-paths.ts';
import { claimOf } from './domain.ts';
import { guardedHandovers } from './guarded-requests.ts';
import {
  admitsMore,
  areClientsAmong,
  areUsersAmong,
  droppedKinds,
  isProtected,
  widenedLists,
} from './guards.ts';
import {
  BLANK_INGRESS,
  ingressOf,
  isBlankIngress,
  isWebService,
  webSettingsOf,
  withMaintenanceOf,
} from './ingress.ts';
import { covers, isSameAddress, siteOf } from './matches.ts';
import {
  addressesBehind,
  hasLostAllSites,
  hostOf,
  labelsOf,
  lostAddresses,
  replaceLabels,
  withDefinitionsOf,
  withLostSites,
  withoutHosts,
  withRoutesOf,
} from './mixed-routes.ts';
import { hostsCovering } from './priorities.ts';
import { exposingHosts } from './renamed-hosts.ts';
import type { RouteTable } from './route-table.ts';
import { listOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import {
  replacementsOf,
  type SitePast,
  sitesIn,
  withoutLeakingSites,
  withRemainingAccess,
} from './withdrawn-access.ts';

type Access = Partial<Pick<RouteSettings, 'users' | 'allowed' | 'login' | 'loginHeaders' | 'middlewares'>>;

/** Changes the settings of the service and of each domain. `change` also gets those at the same place in `others`. */
function mapAccess(
  spec: ServiceSpec,
  others: readonly ServiceSpec[],
  change: (own: Access, others: readonly Access[], address?: string) => Access,
): ServiceSpec {
  const { ingress: own = BLANK_INGRESS } = spec;
  const all = others.flatMap(({ ingress }) => ingress ?? []);
  const routes = own.routes.map((route) => {
    const namesakes = all
      .flatMap((ingress) => ingress.routes)
      .filter((other) => claimOf(other) === claimOf(route));
    const changed = change(
      route.settings ?? {},
      namesakes.flatMap(({ settings }) => settings ?? []),
      claimOf(route),
    );
    if (Object.keys(changed).length === 0) return route;
    return { ...route, settings: { users: [], allowed: [], headers: [], ...route.settings, ...changed } };
  });
  const ingress = { ...own, ...change(own, all), routes };
  return isBlankIngress(ingress) ? spec : { ...spec, ingress };
}

type Narrower = (own: readonly string[], newest: readonly string[]) => readonly string[];

/** A list that was wholly replaced stays so, like a password. */
const narrowClients: Narrower = (own, newest) => {
  if (areClientsAmong(own, newest)) return own;
  const common = commonRanges(newest, own);
  return common.length === 0 || areClientsAmong(newest, own) ? newest : common;
};

const LABEL_LISTS: Readonly<Record<string, Narrower>> = {
  'basicauth.users': (own, newest) => (own.every((user) => newest.includes(user)) ? own : newest),
  'ipallowlist.sourcerange': narrowClients,
  'ipwhitelist.sourcerange': narrowClients,
};

/** A rollback has to repair a list with a mistake, which keeps everybody out. */
function isReadableList(option: string, items: readonly string[]): boolean {
  const parse = option === 'basicauth.users' ? parseUser : parseClients;
  return tryOr(() => items.map((item) => parse(item)).length > 0, false);
}

interface NewestLists {
  readonly spec: ServiceSpec;
  /** The hosts that must not be served with `spec`: all of their clients were replaced by those of other hosts. */
  readonly closedHosts: readonly string[];
}

/** Takes those out of each list of users or clients whom the newest one at its place lacks. */
export function newestLists(spec: ServiceSpec, newestFirst: readonly ServiceSpec[]): NewestLists {
  const closedHosts: string[] = [];
  /** A list brings nobody new to a host for which it was never written. */
  const confined = <Item>(
    list: readonly Item[],
    wasAdmitted: (item: Item) => boolean,
    addresses: readonly string[],
    listIn: (version: ServiceSpec) => readonly Item[] | undefined,
  ): readonly Item[] => {
    const known = list.filter(wasAdmitted);
    if (known.length === list.length) return list;
    const meant = newestFirst
      .filter((version, at) => at === 0 || isSameData(listIn(version), list))
      .flatMap((version) => ingressOf(version)?.routes.map(({ host }) => host) ?? []);
    const foreign = addresses
      .map(hostOf)
      .filter((host) => !hostsCovering(host).some((one) => meant.includes(one)));
    if (foreign.length > 0 && known.length > 0) return known;
    closedHosts.push(...foreign);
    return list;
  };

  let { labels } = spec;
  for (const [name, options] of traefikLabelsOf(spec.labels)?.middlewares ?? []) {
    const optionsIn = (version: ServiceSpec): Options =>
      traefikLabelsOf(version.labels)?.middlewares.get(name) ?? new Map();
    for (const [option, narrow] of Object.entries(LABEL_LISTS)) {
      const newest = newestFirst
        .map(optionsIn)
        .find((other) => isReadableList(option, listOf(other, option)));
      if (newest === undefined) continue;
      const [own, theirs] = [listOf(options, option), listOf(newest, option)];
      const narrowed = narrow(own, theirs);
      if (narrowed === own) continue;
      const wasAdmitted = (item: string) =>
        narrow === narrowClients
          ? areClientsAmong([item], own)
          : own.some((user) => user.split(':')[0] === item.split(':')[0]);
      const kept = confined(narrowed, wasAdmitted, addressesBehind(spec, name), (version) =>
        listOf(optionsIn(version), option),
      );
      const label = options.get(option)?.label ?? `traefik.http.middlewares.${name}.${option}`;
      const added = kept === theirs ? labelsOf(newest, option) : { [label]: kept.join() };
      labels = replaceLabels(labels, labelsOf(options, option), added);
    }
  }
  const result = mapAccess({ ...spec, labels }, newestFirst, (own, others, address) => {
    const { users: ownUsers = [], allowed: ownClients = [] } = own;
    const users = others.find((other) => other.users?.length)?.users;
    const allowed = others.find((other) => other.allowed?.length)?.allowed;
    const routes = (ingressOf(spec)?.routes ?? []).filter(
      (route) => address === undefined || claimOf(route) === address,
    );
    const accessIn = ({ ingress }: ServiceSpec) =>
      address === undefined ? ingress : ingress?.routes.find((route) => claimOf(route) === address)?.settings;
    return {
      ...(users &&
        !areUsersAmong(ownUsers, users) && {
          users: confined(
            users,
            ({ name }) => ownUsers.length === 0 || ownUsers.some((user) => user.name === name),
            routes.filter(({ settings }) => address !== undefined || !settings?.users?.length).map(claimOf),
            (version) => accessIn(version)?.users,
          ),
        }),
      ...(allowed &&
        ownClients.length > 0 && {
          allowed: confined(
            narrowClients(ownClients, allowed),
            (block) => areClientsAmong([block], ownClients),
            routes.map(claimOf),
            (version) => accessIn(version)?.allowed,
          ),
        }),
    };
  });
  return { spec: result, closedHosts };
}

/** Returns the specification of {@link newestLists} without its closed hosts. */
export function withNewestLists(earlier: ServiceSpec, newestFirst: readonly ServiceSpec[]): ServiceSpec {
  const { spec, closedHosts } = newestLists(earlier, newestFirst);
  return withoutHosts(spec, closedHosts);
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
  if (!isWebService(spec)) return spec;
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

/** A path that comes back opens nothing of another service's wider route, because it leads to other tasks. */
function isReturningPath({ before, after }: Handover): boolean {
  const match = { ...after.match, scheme: before.match.scheme };
  const isApart = before.serviceId !== after.serviceId && before.route.isClosed !== true;
  return isApart && covers(before.match, match) && !isSameAddress(before.match, match);
}

export interface Rollback {
  readonly serviceId: string;
  readonly today: ServiceSpec;
  /** The version that serves while `today` has not proven itself. */
  readonly serving?: ServiceSpec;
  /** The stored specifications, newest first. They tell who was removed from a list that today's version lacks. */
  readonly history: readonly ServiceSpec[];
  /** The names of the services in its stack, and the sites that the stack has had. */
  readonly stack?: { readonly names: readonly string[]; readonly past: SitePast };
  /** Returns the routes of all services if this one had `spec`. */
  readonly tableWith: (spec: ServiceSpec) => RouteTable;
}

/** Returns the requests that the service gets, or leaves to a wider route; undefined if there are too many routes to tell. */
function handoversTo(serviceId: string, from: RouteTable, to: RouteTable): readonly Handover[] | undefined {
  const { handovers, isWhole } = guardedHandovers(from, to);
  if (!isWhole) return undefined;
  return [...handovers, ...renamedHandovers(from, to)].filter(({ before, after }) => {
    if (after.route.target === undefined) return false;
    if ([serviceId, before.serviceId].includes(after.serviceId)) return true;
    const match = { ...after.match, scheme: before.match.scheme };
    return (
      before.serviceId === serviceId && !covers(before.match, match) && !isSameAddress(before.match, match)
    );
  });
}

function opensClosedPath({ before, after }: Handover): boolean {
  return before.route.isClosed === true && !isProtected(after.route);
}

/** Returns the route that the service had for the address when it last served it. */
function lastServed(
  { serviceId, history, tableWith }: Rollback,
  { match, route }: Pick<Handover['before'], 'match' | 'route'>,
): WebRoute | undefined {
  for (const spec of history) {
    const found = successorOf(tableWith(spec), { matches: [match], spared: [] });
    if (found?.serviceId !== serviceId || found.route.target === undefined) continue;
    // Had an open version served, the path would not be closed.
    if (route.isClosed !== true || isProtected(found.route)) return found.route;
  }
  return undefined;
}

/** A route that is refused or closed today stands for the guards that it had last. */
function opens(rollback: Rollback, handover: Handover): boolean {
  const { before, after } = handover;
  if (isReturningPath(handover)) return false;
  const last = before.route.refusal === undefined ? before.route : lastServed(rollback, before);
  return opensClosedPath(handover) || (last !== undefined && admitsMore(last, after.route));
}

/** Returns the sites that the service or its stack got in place of those which only `earlier` has. */
function replacementsSince({ today, history, stack, tableWith }: Rollback, earlier: ServiceSpec) {
  if (today.name !== earlier.name) return [];
  const sitesOf = (spec: ServiceSpec) => sitesIn(tableWith(spec), [today.name, ...(stack?.names ?? [])]);
  return replacementsOf(sitesOf(earlier), sitesOf(today), {
    ...stack?.past,
    histories: [history.map((spec) => () => sitesOf(spec)), ...(stack?.past.histories ?? [])],
  });
}

function withListsOfToday(rollback: Rollback, version: ServiceSpec): ServiceSpec {
  const spec = withNewestLists(version, [rollback.today]);
  return withRemainingAccess(spec, replacementsSince(rollback, spec));
}

/** Returns an address that comes back with less than its last guards. Nobody answers it today, so it has no handover. */
function weakerReturn(
  rollback: Rollback,
  spec: ServiceSpec,
  handovers: readonly Handover[],
): WebMatch | undefined {
  const servedWith = (version: ServiceSpec) =>
    (rollback.tableWith(version).get(rollback.serviceId)?.web.routes ?? []).flatMap((route) =>
      route.target === undefined ? [] : route.matches.map((match) => ({ route, match })),
    );
  const answered = new Set([
    ...servedWith(rollback.today).map(({ match }) => siteOf(match)),
    ...handovers
      .filter(({ before }) => before.serviceId === rollback.serviceId && before.route.target !== undefined)
      .map(siteOf),
  ]);
  return servedWith(spec).find((returning) => {
    if (returning.match.scheme === 'http' || answered.has(siteOf(returning.match))) return false;
    const last = lastServed(rollback, returning);
    if (last === undefined || !admitsMore(last, returning.route)) return false;
    // Its passwords may have been replaced since, under another host name.
    const version = rollback.history.find((one) => lastServed({ ...rollback, history: [one] }, returning));
    const renewed =
      version && lastServed({ ...rollback, history: [withListsOfToday(rollback, version)] }, returning);
    return renewed === undefined || admitsMore(renewed, returning.route);
  })?.match;
}

/** Unlike {@link opens}, this accepts a password or a login that today's version has replaced. */
function weakens(handover: Handover): boolean {
  const [before, after] = [handover.before.route, handover.after.route];
  if (isReturningPath(handover)) return false;
  return (
    opensClosedPath(handover) || droppedKinds(before, after).length + widenedLists(before, after).length > 0
  );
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
export function whyOpening(rollback: Rollback, spec: ServiceSpec): string | undefined {
  const { serviceId, today, serving, tableWith } = rollback;
  if (!isWebService(today) && !isWebService(spec)) return undefined;
  const [ofToday, ofServing] = [today, serving].map((from) =>
    from === undefined ? [] : handoversTo(serviceId, tableWith(from), tableWith(spec)),
  );
  if (ofToday === undefined || ofServing === undefined)
    return 'has too many other routes to tell whom it lets in';
  const opened =
    ofToday.find((handover) => opens(rollback, handover)) ??
    ofServing.find(weakens) ??
    weakerReturn(rollback, spec, ofToday);
  return opened && `lets more clients open ${opened.host || '*'}${opened.path}`;
}

/**
 * Returns `earlier` with as little of today's settings as it needs to admit nobody new. The finished routes decide
 * that, so it also holds if a protection has another name or form today. It never gives up a guard of `earlier`: if no
 * choice has those of both versions, {@link whyOpening} objects to the result.
 */
export function withTodaysAccess(rollback: Rollback, stored: ServiceSpec): ServiceSpec {
  const { today, serving = today, history } = rollback;
  const earlier = withReleasesOf(today, stored);
  if ([today, serving].every((spec) => isSameData(webSettingsOf(spec), webSettingsOf(earlier))))
    return earlier;
  const { spec, closedHosts } = newestLists(earlier, [today, ...history]);
  const listed = isSameData(spec, earlier) ? earlier : spec;
  const replacements = replacementsSince(rollback, listed);
  const narrowed = withRemainingAccess(listed, replacements);
  const guarded = withoutHosts(withTodaysGuards(rollback, narrowed), closedHosts);
  // The other hosts of another service are no new names.
  if (today.name !== earlier.name || !isWebService(earlier)) return guarded;
  const routesWith = (version: ServiceSpec) =>
    rollback.tableWith(version).get(rollback.serviceId)?.web.routes ?? [];
  const withoutLeaks = (result: ServiceSpec) =>
    withoutLeakingSites(
      withoutHosts(result, exposingHosts(routesWith(narrowed), routesWith(today), routesWith(result))),
      replacements,
      rollback.tableWith,
    );
  const result = withoutLeaks(guarded);
  return hasLostAllSites(earlier, result) ? withoutLeaks(withRoutesOf(today, narrowed)) : result;
}

function withTodaysGuards(rollback: Rollback, narrowed: ServiceSpec): ServiceSpec {
  const { serviceId, today, serving = today, history, tableWith } = rollback;
  const [current, own] = [tableWith(today), tableWith(narrowed)];
  const hasNo = (from: RouteTable, spec: ServiceSpec, isFault: (handover: Handover) => boolean) =>
    handoversTo(serviceId, from, tableWith(spec))?.some(isFault) === false;
  if (whyOpening(rollback, narrowed) === undefined) return narrowed;

  const keepsOwnGuards = (spec: ServiceSpec) =>
    hasNo(own, spec, ({ before, after }) => droppedKinds(before.route, after.route).length > 0);
  const isFit = (spec: ServiceSpec) =>
    whyOpening(rollback, spec) === undefined && hasNo(current, spec, asksTwice) && keepsOwnGuards(spec);
  // Today's version may have lost a guard, with its domain, by a mistake, or in an update that has not ended.
  const isBroken = (spec: ServiceSpec) =>
    tableWith(spec)
      .get(serviceId)
      ?.web.routes.some(({ refusal }) => refusal !== undefined) === true;
  const working = history.filter((spec) => !isBroken(spec));
  for (const model of new Set([...(isBroken(today) ? [] : [today]), ...working, today, serving])) {
    const guarded = withGuardSettingsOf(model, narrowed);
    const inPlace = [guarded, withLoginsOf(model, guarded)].find(isFit);
    if (inPlace !== undefined) return inPlace;
  }

  const bare = withRoutesOf(today, narrowed);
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

export function loginsOf({ ingress, labels }: ServiceSpec): readonly string[] {
  const middlewares = [...(traefikLabelsOf(labels)?.middlewares.values() ?? [])];
  return [
    ingress?.login,
    ...(ingress?.routes.map(({ settings }) => settings?.login) ?? []),
    ...middlewares.map((options) => options.get('forwardauth.address')?.value),
  ].flatMap((address) => address || []);
}

/** Describes what a rollback to `earlier` has left as it was. */
export function keptAccess(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  if (isSameData(webSettingsOf(withMaintenanceOf(restored, earlier)), webSettingsOf(restored))) return [];
  const lost = lostAddresses(earlier, restored);
  // Skep cannot tell a stricter login from a mistyped one. The address may contain a password or a token.
  const logins = [...new Set(loginsOf(restored))]
    .filter((address) => !loginsOf(earlier).includes(address))
    .map((address) => address.replace(/\/\/[^/]*@/, '//').replace(/\?.*/s, ''));
  return [
    'its domains keep their newer protection, because the earlier version let more clients in',
    ...(logins.length === 0 ? [] : [`its login stays at ${shortList(logins)}`]),
    ...(lost.length === 0 ? [] : [`it does not get ${shortList(lost)} back`]),
  ];
}
