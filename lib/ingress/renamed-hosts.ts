// Judges the hosts that only one of two versions has. They lead to the same pages, but no request fits both.

import type { WebMatch, WebRoute } from '../domain/objects.ts';
import { admitsMore, droppedKinds, isProtected } from './guards.ts';
import { commonRequests, covers, isSameAddress } from './matches.ts';

interface Site {
  readonly route: WebRoute;
  readonly match: WebMatch;
}

/** Highest priority first. */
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

/** Returns the earlier routes to whose pages the site leads, unless a host that `isAsOpen` has led there too. */
function exposedBy(
  site: Site,
  all: readonly Site[],
  earlier: readonly Site[],
  isAsOpen: (old: Site) => boolean,
): readonly WebRoute[] {
  return earlier.flatMap(({ route, match }) => {
    const page = isProtected(route) ? commonRequests(site.match, movedTo(site, match)) : undefined;
    if (
      page === undefined ||
      all.some((one) => one.match.priority > site.match.priority && covers(one.match, page))
    )
      return [];
    const ports = [route.target?.port, site.route.target?.port];
    const isKnown = earlier.some(
      (old) => ports.includes(old.route.target?.port) && answers(old, earlier, page) && isAsOpen(old),
    );
    return isKnown ? [] : route;
  });
}

/** Returns the `earlier` routes whose pages were open at no host, and to which `route` leads among `all`. */
export function protectedBehind(
  route: WebRoute,
  all: readonly WebRoute[],
  earlier: readonly WebRoute[],
): readonly WebRoute[] {
  const exposed = sitesOf([route]).flatMap((site) =>
    exposedBy(site, sitesOf(all), sitesOf(earlier), (old) => !isProtected(old.route)),
  );
  return earlier.filter((old) => exposed.includes(old));
}

/** Returns the hosts that `result`, the routes after a rollback, has kept, and that lead past an `earlier` guard. */
export function exposingHosts(
  earlier: readonly WebRoute[],
  today: readonly WebRoute[],
  result: readonly WebRoute[],
): readonly string[] {
  const [before, current, all] = [sitesOf(earlier), sitesOf(today), sitesOf(result)];
  return all.flatMap((site) => {
    // The lists of a renamed site may have been replaced.
    const isAsOpen = (old: Site) =>
      lacksHost(current, old) && hasSamePath(old, site)
        ? droppedKinds(old.route, site.route).length === 0
        : !admitsMore(old.route, site.route);
    return lacksHost(before, site) && exposedBy(site, all, before, isAsOpen).length > 0
      ? site.match.host
      : [];
  });
}
