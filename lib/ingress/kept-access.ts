// A rollback takes back code and settings, but lets nobody in who is kept out today.

import type { Labels, RouteSettings, ServiceSpec } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { isSameData } from '../same-data.ts';
import { parseClients, parseUser } from './access.ts';
import { changedHandovers, type Handover, renamedHandovers } from './changed-requests.ts';
import { claimOf } from './domain.ts';
import { mapRoutes } from './domain-moves.ts';
import { admitsMore, areClientsAmong, areUsersAmong, droppedKinds, isProtected } from './guards.ts';
import { BLANK_INGRESS, ingressOf, isBlankIngress, webSettingsOf, withMaintenanceOf } from './ingress.ts';
import { covers, isSameAddress } from './matches.ts';
import type { RouteTable } from './route-table.ts';
import { listOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';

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

function labelsOf(options: Options | undefined, prefix = ''): Labels {
  const wanted = [...(options ?? [])].filter(
    ([option]) => option === prefix || option.startsWith(prefix && `${prefix}[`),
  );
  return Object.fromEntries(wanted.map(([, { label, value }]) => [label, value]));
}

function replaceLabels(labels: Labels, removed: Labels, added: Labels): Labels {
  const kept = Object.entries(labels).filter(([label]) => !Object.hasOwn(removed, label));
  return { ...Object.fromEntries(kept), ...added };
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
  for (const [name, options] of theirs?.middlewares ?? [])
    if (mine?.middlewares.has(name) === false) labels = { ...labels, ...labelsOf(options) };
  return labels;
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

/** Returns `earlier` with today's domains and Traefik labels. They lead to its own port, if it has only one. */
function withRoutesOf(today: ServiceSpec, earlier: ServiceSpec): ServiceSpec {
  const [first, ...more] = new Set(ingressOf(earlier)?.routes.map(({ port }) => port));
  const port = more.length === 0 ? first : undefined;
  const routers = Object.entries(webSettingsOf(today).labels).map(([label, value]) => [
    label,
    /^traefik\.http\.services\..*\.server\.port$/i.test(label) ? String(port ?? value) : value,
  ]);
  const labels = replaceLabels(earlier.labels, webSettingsOf(earlier).labels, Object.fromEntries(routers));
  const { ingress: _, ...others } = earlier;
  const spec = { ...others, labels, ...(today.ingress && { ingress: today.ingress }) };
  return mapRoutes(spec, (route) => ({ ...route, port: port ?? route.port }));
}

/** A path that comes back with its own guard, or its own tasks, opens nothing of the wider route. */
function isReturningPath({ before, after }: Handover): boolean {
  const match = { ...after.match, scheme: before.match.scheme };
  const isApart =
    isProtected(after.route) || (before.serviceId !== after.serviceId && before.route.isClosed !== true);
  return isApart && covers(before.match, match) && !isSameAddress(before.match, match);
}

/** A request has one password, so two different lists of users may keep everybody out. */
function passwordCount({ route }: Handover['after']): number {
  return route.steps.filter(({ password }) => password !== undefined).length;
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
  const { handovers, isWhole } = changedHandovers(from, to);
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

function addsPassword(handover: Handover): boolean {
  return (
    !isReturningPath(handover) && passwordCount(handover.after) > Math.max(1, passwordCount(handover.before))
  );
}

/** Returns an address at which the rollback of a service admits somebody new, if there is one. */
export function openedAddress(
  serviceId: string,
  today: RouteTable,
  restored: RouteTable,
): string | undefined {
  const opened = handoversTo(serviceId, today, restored)?.find(opens);
  return opened && `${opened.host || '*'}${opened.path}`;
}

/**
 * Returns `earlier` with as little of today's settings as it needs to admit nobody new. The finished routes decide
 * that, so it also holds if a protection has another name or form today. It never gives up a guard of `earlier`: if no
 * choice has those of both versions, the result has an {@link openedAddress}.
 */
export function withTodaysAccess(rollback: Rollback, earlier: ServiceSpec): ServiceSpec {
  const { serviceId, today, history, tableWith } = rollback;
  if (isSameData(webSettingsOf(today), webSettingsOf(earlier))) return earlier;
  const narrowed = withNewestLists(earlier, [today, ...history]);
  const [current, own] = [tableWith(today), tableWith(narrowed)];
  const keepsOwnGuards = (spec: ServiceSpec) =>
    !handoversTo(serviceId, own, tableWith(spec))?.some(
      ({ before, after }) => droppedKinds(before.route, after.route).length > 0,
    );
  const isFit = (spec: ServiceSpec) => {
    const handovers = handoversTo(serviceId, current, tableWith(spec));
    if (handovers === undefined || handovers.some(opens)) return false;
    return spec === narrowed || (!handovers.some(addsPassword) && keepsOwnGuards(spec));
  };
  const rerouted = withRoutesOf(today, earlier);
  const choices = [narrowed, withGuardSettingsOf(today, narrowed), withGuardSettingsOf(narrowed, rerouted)];
  const spec = choices.find(isFit) ?? (keepsOwnGuards(rerouted) ? rerouted : narrowed);
  return isSameData(spec, earlier) ? earlier : spec;
}

/** Returns an earlier specification of the service that lets nobody in whom the service keeps out now. */
export type AccessKeeper = (earlier: ServiceSpec) => ServiceSpec;

/** Describes what a rollback to `earlier` has left as it was. */
export function keptAccess(earlier: ServiceSpec, restored: ServiceSpec): readonly string[] {
  return isSameData(webSettingsOf(withMaintenanceOf(restored, earlier)), webSettingsOf(restored))
    ? []
    : ['its domains keep their newer protection, because the earlier version let more clients in'];
}
