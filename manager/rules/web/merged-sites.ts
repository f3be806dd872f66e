// The signs that a site has gone into one that is unchanged, or in another stack.

import type { Deploy } from '../../../lib/domain/objects.ts';
import { covers } from '../../../lib/ingress/matches.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { type Site, sitesIn } from '../../../lib/ingress/withdrawn-access.ts';

/** Returns the sites to which the host of an ended one redirects its path. */
export function redirectedTo(table: RouteTable, { match }: Site): readonly Site[] {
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
export function areOfOneTeam(one: Deploy, other: Deploy): boolean {
  return one.author === other.author || (one.isLimited !== true && other.isLimited !== true);
}
