// Judges the hosts that only one of two versions has. They lead to the same pages, but no request fits both.

import type { IngressRoute, WebMatch, WebRoute } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { claimOf } from './domain.ts';
import { admitsMore, droppedKinds, guardKindsOf, isProtected } from './guards.ts';
import { commonRequests, covers, isSameAddress } from './matches.ts';

/** Returns the domain among `newer` that continues the protection of `route` at another host, if that is clear. */
export function renamedDomain(
  route: IngressRoute,
  earlier: readonly IngressRoute[],
  newer: readonly IngressRoute[],
): IngressRoute | undefined {
  const accessOf = ({ settings }: IngressRoute) => ({
    users: settings?.users ?? [],
    allowed: settings?.allowed ?? [],
    login: settings?.login ?? '',
  });
  const areAlike = (one: IngressRoute, other: IngressRoute) => {
    const [mine, theirs] = [accessOf(one), accessOf(other)];
    return (
      claimOf({ ...one, host: other.host }) === claimOf(other) &&
      (mine.users.some(({ name }) => theirs.users.some((user) => user.name === name)) ||
        [mine, theirs].every(({ allowed }) => allowed.length > 0) ||
        [mine, theirs].every(({ login }) => login !== ''))
    );
  };
  const allLike = (model: IngressRoute, routes: readonly IngressRoute[], others: readonly IngressRoute[]) =>
    routes.filter((one) => areAlike(one, model) && others.every(({ host }) => host !== one.host));
  const heirs = allLike(route, newer, earlier);
  const ended = heirs[0] === undefined ? [] : allLike(heirs[0], earlier, newer);
  if (!ended.includes(route)) return undefined;
  const isSame = (one: IngressRoute, other: IngressRoute) => isSameData(accessOf(one), accessOf(other));
  if ([ended, heirs].every((all) => all.every((one) => all.every((other) => isSame(one, other)))))
    return heirs[0];
  // The hash of a password depends on its domain, so nothing pairs different ones. A guess could swap them.
  return heirs.find((heir) => isSame(route, heir));
}

interface Site {
  readonly route: WebRoute;
  readonly match: WebMatch;
}

/** The sites of each version, highest priority first. */
type Versions = Readonly<Record<'earlier' | 'today' | 'result', readonly Site[]>>;

function sitesOf(routes: readonly WebRoute[]): readonly Site[] {
  return routes
    .flatMap((route) => (route.target === undefined ? [] : route.matches.map((match) => ({ route, match }))))
    .sort((one, other) => other.match.priority - one.match.priority);
}

function lacksHost(sites: readonly Site[], { match }: Site): boolean {
  return sites.every((other) => other.match.host !== match.host);
}

function movedTo({ match: { host, scheme } }: Site, match: WebMatch): WebMatch {
  return { ...match, host, scheme };
}

function hasSamePath(one: Site, other: Site): boolean {
  return isSameAddress(one.match, movedTo(one, other.match));
}

function answers(site: Site, all: readonly Site[], page: WebMatch): boolean {
  const moved = movedTo(site, page);
  return covers(site.match, moved) && all.find(({ match }) => covers(match, moved)) === site;
}

/** Reports whether the site leads to a page with less protection than the earlier version gives it anywhere. */
function exposesPage({ earlier, today, result }: Versions, site: Site): boolean {
  // The lists of a renamed site may have been replaced.
  const isAsStrict = (old: Site) =>
    lacksHost(today, old) && hasSamePath(old, site)
      ? droppedKinds(old.route, site.route).length === 0
      : !admitsMore(old.route, site.route);
  return earlier.some(({ route, match }) => {
    const page = isProtected(route) ? commonRequests(site.match, movedTo(site, match)) : undefined;
    if (page === undefined || !answers(site, result, page)) return false;
    const ports = [route.target?.port, site.route.target?.port];
    return !earlier.some(
      (old) => ports.includes(old.route.target?.port) && answers(old, earlier, page) && isAsStrict(old),
    );
  });
}

/** Reports whether a guard of the site may have become stricter under another host name. */
function admitsRevoked({ earlier, today, result }: Versions, site: Site): boolean {
  return guardKindsOf(site.route).some((kind) => {
    const guardOf = ({ route }: Site) => ({ ...route, steps: route.steps.filter((step) => step[kind]) });
    const isStricter = (one: Site, other: Site) => admitsMore(guardOf(one), guardOf(other));
    const peersIn = (sites: readonly Site[], others: readonly Site[]) =>
      sites.filter(
        (one) => hasSamePath(one, site) && guardKindsOf(one.route).includes(kind) && lacksHost(others, one),
      );
    const [returning, heirs] = [peersIn(result, today), peersIn(today, earlier)];
    const hostsLike = (model: Site, sites: readonly Site[]) =>
      new Set(
        sites
          .filter((one) => !isStricter(one, model) && !isStricter(model, one))
          .map(({ match }) => match.host),
      ).size;
    // A guard that as many hosts have in both versions has only moved.
    const gainOf = (model: Site) => hostsLike(model, heirs) - hostsLike(model, returning);
    const changed = heirs.filter((heir) => gainOf(heir) > 0);
    const asWide = new Set(changed.filter((heir) => !isStricter(heir, site)).map(({ match }) => match.host));
    return gainOf(site) + asWide.size < 0 && changed.some((heir) => isStricter(heir, site));
  });
}

/** Returns the hosts at which `result`, the routes after a rollback, let somebody pass a guard of the other version. */
export function leakingHosts(
  earlier: readonly WebRoute[],
  today: readonly WebRoute[],
  result: readonly WebRoute[],
): readonly string[] {
  const versions = { earlier: sitesOf(earlier), today: sitesOf(today), result: sitesOf(result) };
  return versions.result
    .filter((site) =>
      lacksHost(versions.earlier, site)
        ? exposesPage(versions, site)
        : lacksHost(versions.today, site) && admitsRevoked(versions, site),
    )
    .map(({ match }) => match.host);
}
