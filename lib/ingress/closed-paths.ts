// The requests of a protected route that was removed must not fall to a wider route. They get the status 404 until a
// route names their path, or a user releases it (docs/decisions/0054-protection-outlives-versions.md).

import type { ClosedPath, Labels, ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { type Candidate, candidatesOf, onlyRedirects } from './changed-requests.ts';
import { admitsMore, droppedKinds, isProtected } from './guards.ts';
import { commonRequests, covers, isSameAddress, siteOf } from './matches.ts';
import { LOWEST_PRIORITY } from './own-routes.ts';
import { byPrecedence, hostsCovering } from './priorities.ts';
import type { RouteTable, ServiceRoutes } from './route-table.ts';

/** On a service: the closed paths whose requests it may get, separated by commas. */
export const RELEASE_LABEL = 'skep.ingress.release';

type Closure = Pick<ClosedPath, 'matches' | 'spared'>;

/** Returns the name by which users release the path. */
export function addressOfClosed({ matches: [match] }: Closure): string {
  return match === undefined ? '' : siteOf(match);
}

export function releaseCommand(path: Closure): string {
  const address = addressOfClosed(path);
  const word = /^[\w./%-]+$/.test(address) ? address : `'${address.replaceAll("'", "'\\''")}'`;
  return `skep ingress release ${word}`;
}

/** Reports whether the user means the path. The text may be an address that `skep ingress ls` shows. */
export function isAddressOf(path: Closure, text: string): boolean {
  const [, host = '', rest = ''] = /^(?:http(?:s|\(s\))?:\/\/)?([^/\s]*)(\S*)/i.exec(text.trim()) ?? [];
  const spellings = [rest, rest.replace(/\/?\*?$/, '')];
  return spellings.some((one) => `${host.toLowerCase()}${one}` === addressOfClosed(path));
}

export function isReleasedBy(labels: Labels, path: Closure): boolean {
  return labels[RELEASE_LABEL]?.split(',').some((text) => isAddressOf(path, text)) === true;
}

/** Returns `earlier` without the releases that `today` lacks, because those paths may have been closed again. */
export function withReleasesOf(today: ServiceSpec, earlier: ServiceSpec): ServiceSpec {
  const releasesOf = ({ labels }: ServiceSpec) =>
    labels[RELEASE_LABEL]?.split(',').map((text) => text.trim()) ?? [];
  const current = new Set(releasesOf(today));
  const kept = releasesOf(earlier).filter((text) => current.has(text));
  if (kept.length === releasesOf(earlier).length) return earlier;
  const { [RELEASE_LABEL]: _, ...labels } = earlier.labels;
  return { ...earlier, labels: kept.length === 0 ? labels : { ...labels, [RELEASE_LABEL]: kept.join() } };
}

/** A route with the requests that it has in common with a match. */
interface Rival extends Candidate {
  readonly common: WebMatch;
}

/** Returns the routes that get some of the requests of `match`, in the order of their precedence. */
function answerersOf(table: RouteTable, match: WebMatch): readonly Rival[] {
  const byHost = candidatesOf(table);
  const hosts = /^(?:\*|$)/.test(match.host) ? [...byHost.keys()] : hostsCovering(match.host);
  const indexOf = ({ service, route }: Candidate) => service.web.routes.indexOf(route);
  const rivals = hosts
    .flatMap((host) => byHost.get(host) ?? [])
    .flatMap((candidate) => {
      const common = commonRequests(match, candidate.match);
      return common === undefined ? [] : { ...candidate, common };
    })
    .sort((one, other) => byPrecedence(one, other) || indexOf(one) - indexOf(other));
  return rivals.filter(
    (rival) => rivals.find((first) => first === rival || covers(first.match, rival.common)) === rival,
  );
}

/**
 * Returns the routes that would pass requests of the path to tasks: wider ones, open ones with its address, and open
 * ones below it that only an unfinished update has.
 */
export function heirsOf(table: RouteTable, { matches, spared }: Closure): readonly Rival[] {
  return matches.flatMap((closed) =>
    answerersOf(table, closed).filter(({ service, route, match, common }) => {
      if (route.target === undefined || (match.scheme === 'http' && onlyRedirects(route))) return false;
      // Such a site would have won against the removed wildcard too.
      if (common.host !== closed.host && match.priority > closed.priority) return false;
      if (spared.some((other) => isSameAddress(other, match))) return false;
      if (isSameAddress(closed, match)) return !isProtected(route);
      const isUnproven = service.provenMatches?.every((other) => !isSameAddress(other, match)) === true;
      return !covers(closed, match) || (isUnproven && !isProtected(route));
    }),
  );
}

/** A domain that waits for its move, or has moved away, only gets what nobody else wants. */
function isInForce({ priority }: WebMatch): boolean {
  return priority > LOWEST_PRIORITY / 2;
}

/** Returns the route that names the path and gets its requests; undefined if there is none. */
export function successorOf(table: RouteTable, { matches }: Closure): Candidate | undefined {
  const closed = matches.find(({ scheme }) => scheme === 'https') ?? matches[0];
  return (
    closed && answerersOf(table, closed).find(({ match }) => isInForce(match) && isSameAddress(closed, match))
  );
}

/** Reports whether the heir may have the requests of the removed route, because it protects them as well. */
function isFitHeir(removed: Pick<Candidate, 'serviceId' | 'route'>, { serviceId, route }: Rival): boolean {
  const isEdited = serviceId === removed.serviceId && route.name === removed.route.name;
  if (removed.route.target === undefined) return isEdited && isProtected(route);
  if (isEdited) return droppedKinds(removed.route, route).length === 0;
  const hasLogins = removed.route.steps.every(
    ({ login }) => login === undefined || route.steps.some((step) => isSameData(step.login, login)),
  );
  return hasLogins && !admitsMore(removed.route, route);
}

/** Reports whether the routes of `table` that would get the path protect it as well as its route in `earlier` did. */
export function hasFitHeirs(earlier: RouteTable, table: RouteTable, path: Closure): boolean {
  const removed = successorOf(earlier, path);
  if (removed?.route.target === undefined || !isProtected(removed.route)) return false;
  const heirs = heirsOf(table, path);
  return (
    path.matches.every(
      (closed) => closed.scheme === 'http' || heirs.some(({ match }) => covers(match, closed)),
    ) &&
    heirs.length > 0 &&
    heirs.every((heir) => isFitHeir(removed, heir))
  );
}

/** Returns what has to be closed of the matches for one address; undefined if nothing. */
function closureOf(
  [before, after]: readonly [RouteTable, RouteTable],
  removed: Pick<Candidate, 'serviceId' | 'route'>,
  all: readonly WebMatch[],
  staysRefused: boolean,
): Closure | undefined {
  const [matches, winners]: [WebMatch[], WebMatch[]] = [[], []];
  for (const match of all) {
    const answerers = answerersOf(before, match).map((answerer) => answerer.match);
    if (!answerers.includes(match)) continue;
    matches.push(match);
    winners.push(...answerers.filter((other) => other !== match));
  }
  const whole = { matches, spared: [] };
  if (matches.length === 0 || successorOf(after, whole) !== undefined) return undefined;
  // Nobody inherits yet, and whoever is fit today may not be so then.
  if (staysRefused) return { matches, spared: winners };
  const heirs = heirsOf(after, whole);
  const spared = heirs
    .filter((heir) => isFitHeir(removed, heir) || winners.some((match) => isSameAddress(match, heir.match)))
    .map(({ match }) => match);
  // Docker's client removes and creates services one by one, so the wider route may be missing for a moment.
  const awaitsHeir = matches.some(
    (match) => match.host !== '' && match.path.length > 1 && !spared.some((wide) => covers(wide, match)),
  );
  return spared.length < heirs.length || awaitsHeir ? { matches, spared } : undefined;
}

export function isCatchAll({ host, path, conditions }: WebMatch): boolean {
  return /^(?:\*|$)/.test(host) && path.length <= 1 && conditions.every(({ subject }) => subject === 'host');
}

const servedTables = new WeakMap<RouteTable, RouteTable>();

function withoutRefusedRoutes(table: RouteTable): RouteTable {
  const served = (entry: ServiceRoutes) => {
    const routes = entry.web.routes.filter(({ refusal }) => refusal === undefined);
    return { ...entry, web: { ...entry.web, routes } };
  };
  const result = servedTables.get(table) ?? new Map([...table].map(([id, entry]) => [id, served(entry)]));
  servedTables.set(table, result);
  return result;
}

/**
 * Returns the protected paths that a change of the table ends, each with the service that had it. A route that served
 * ends as soon as it is refused. So `isMistake`, which lets a refused route go without a trace, frees only those that
 * never served.
 */
export function removedPaths(
  before: RouteTable,
  next: RouteTable,
  isMistake: (serviceId: string, match: WebMatch) => boolean,
): readonly (Closure & { readonly serviceId: string })[] {
  return [...before].flatMap(([serviceId, { web }]) => {
    if (next.get(serviceId)?.web === web) return [];
    return web.routes.filter(isProtected).flatMap((route) => {
      const isRefused = route.refusal !== undefined;
      const after = isRefused ? next : withoutRefusedRoutes(next);
      const kept = after.get(serviceId)?.web.routes.flatMap(({ matches }) => matches.filter(isInForce)) ?? [];
      const gone = route.matches.filter(
        (match) =>
          isInForce(match) &&
          !kept.some((other) => isSameAddress(match, other)) &&
          !(isRefused && isMistake(serviceId, match)),
      );
      const addresses = Map.groupBy(gone, (match) => JSON.stringify({ ...match, scheme: '', priority: 0 }));
      return [...addresses.values()].flatMap((matches) => {
        const staysRefused = successorOf(next, { matches, spared: [] })?.route.refusal !== undefined;
        const closure = closureOf([before, after], { serviceId, route }, matches, staysRefused);
        return closure === undefined ? [] : { ...closure, serviceId };
      });
    });
  });
}

/** Marks the refused routes whose guards have served, which sets them apart from mere mistakes. */
export function withLostGuards(table: RouteTable, paths: readonly Closure[]): RouteTable {
  const result = new Map(table);
  for (const { serviceId, service, route } of paths.flatMap((path) => successorOf(table, path) ?? [])) {
    if (route.refusal === undefined) continue;
    const { web } = result.get(serviceId) ?? service;
    const routes = web.routes.map((other) => (other === route ? { ...route, isClosed: true } : other));
    result.set(serviceId, { ...service, web: { ...web, routes } });
  }
  return result;
}

/** A cache, because the leader needs the routes after each change, and compares them by identity. */
const closedTables = new WeakMap<RouteTable, readonly [readonly Closure[], RouteTable]>();

/**
 * Puts a refused route directly in front of each heir, with the priority of that heir. So it takes no request from any
 * other route, however the priorities change.
 */
export function withClosedPaths(table: RouteTable, paths: readonly Closure[]): RouteTable {
  if (paths.length === 0) return table;
  const known = closedTables.get(table);
  if (known?.[0] === paths) return known[1];
  const result = new Map(table);
  const heirs = paths.flatMap((path) => heirsOf(table, path));
  for (const [id, own] of Map.groupBy(heirs, ({ serviceId }) => serviceId)) {
    const entry = table.get(id);
    if (entry === undefined) continue;
    const routes = entry.web.routes.flatMap((route): readonly WebRoute[] => {
      const matches = own.filter((heir) => heir.route === route).map(({ common }) => common);
      if (matches.length === 0) return [route];
      const refusal = 'its protected route was removed';
      return [{ name: `${route.name} (closed)`, matches, steps: [], refusal, isClosed: true }, route];
    });
    result.set(id, { ...entry, web: { ...entry.web, routes } });
  }
  closedTables.set(table, [paths, result]);
  return result;
}
