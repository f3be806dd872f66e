// A change that ends protected sites and begins others may have renamed them. Nothing says which became which, so this
// counts: whom fewer of the new sites admit than of the ended ones has lost access, and no rollback gives it back.

import type { IngressUser, RouteSettings, ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { groupBy } from '../lists.ts';
import { commonRanges } from '../network/port-access.ts';
import { isSameData } from '../same-data.ts';
import { parseUser } from './access.ts';
import { heirsOf } from './closed-paths.ts';
import { claimOf } from './domain.ts';
import { mapRoutes } from './domain-moves.ts';
import { areClientsAmong, GUARDS, type GuardKind, guardKindsOf } from './guards.ts';
import { claimedAddresses, ingressOf } from './ingress.ts';
import {
  addressesBehind,
  addressOfMatch,
  labelsOf,
  replaceLabels,
  withoutAddresses,
  withoutHosts,
} from './mixed-routes.ts';
import type { RouteTable } from './route-table.ts';
import { listOf, traefikLabelsOf } from './traefik-labels.ts';
import { withSingleDollars } from './traefik-middlewares.ts';

/** What gets a visitor past a guard: a user with a password, a block of addresses, or the name of a login. */
type Pass = IngressUser | string;

interface Site {
  readonly service: string;
  readonly address: string;
  readonly match: WebMatch;
  /** For each kind, the lists in all of which a visitor has to be. */
  readonly lists: Readonly<Record<GuardKind, readonly (readonly Pass[])[]>>;
}

/** Sites of which any may have become any other. */
export interface Replacement {
  readonly ended: readonly Site[];
  readonly begun: readonly Site[];
}

function listsOf(table: RouteTable, route: WebRoute): Site['lists'] {
  const { steps } = route;
  return {
    password: steps.flatMap(({ password }) => (password ? [password.users] : [])),
    allow: guardKindsOf(route).includes('allow')
      ? steps.flatMap(({ allow }) => (allow ? [allow.blocks] : []))
      : [],
    login: steps.flatMap(({ login }) =>
      login ? [[`${table.get(login.serviceId)?.name}${login.path}`]] : [],
    ),
  };
}

/** Returns the served sites of the named services, once for both schemes. */
export function sitesIn(table: RouteTable, names: readonly string[]): readonly Site[] {
  const sites = [...table.values()]
    .filter(({ name }) => names.includes(name))
    .flatMap(({ name: service, web }) =>
      web.routes
        .filter(({ target }) => target !== undefined)
        .flatMap((route) =>
          route.matches.map((match) => ({
            service,
            address: addressOfMatch(match),
            match,
            lists: listsOf(table, route),
          })),
        ),
    );
  return [...groupBy(sites, ({ address }) => address).values()].flatMap((all) =>
    all.filter((site, at) => all.findIndex(({ lists }) => isSameData(lists, site.lists)) === at),
  );
}

function protectedOnlyIn(sites: readonly Site[], others: readonly Site[]): readonly Site[] {
  const known = new Set(others.map(({ address }) => address));
  return sites.filter(
    ({ address, lists }) => !known.has(address) && GUARDS.some((kind) => lists[kind].length > 0),
  );
}

/** Finds what took the place of the `earlier` sites that are gone: today, or else in the newest of the `past` states. */
export function replacementsOf(
  earlier: readonly Site[],
  today: readonly Site[],
  past: readonly (() => readonly Site[])[] = [],
): readonly Replacement[] {
  const ended = protectedOnlyIn(earlier, today);
  if (ended.length === 0) return [];
  let begun = protectedOnlyIn(today, earlier);
  for (const sitesThen of past) {
    if (begun.length > 0) break;
    const sites = sitesThen();
    if (protectedOnlyIn(ended, sites).length === 0) break;
    begun = protectedOnlyIn(sites, earlier);
  }
  // A path that a service has at as many hosts as before is counted by itself.
  const placeOf = ({ service, match }: Site) => `${service} ${addressOfMatch({ ...match, host: '' })}`;
  const [before, after] = [groupBy(ended, placeOf), groupBy(begun, placeOf)];
  const groupOf = (site: Site) =>
    before.get(placeOf(site))?.length === after.get(placeOf(site))?.length ? placeOf(site) : '';
  const heirs = groupBy(begun, groupOf);
  return [...groupBy(ended, groupOf)]
    .map(([group, sites]) => ({ ended: sites, begun: heirs.get(group) ?? [] }))
    .filter((one) => one.begun.length > 0);
}

function blocksIn(list: readonly Pass[]): readonly string[] {
  return list.filter((pass) => typeof pass === 'string');
}

/** Without a pass, this asks about a stranger. */
function admits(kind: GuardKind, lists: readonly (readonly Pass[])[], pass?: Pass): boolean {
  return lists.every((list) =>
    kind === 'allow' && typeof pass === 'string'
      ? areClientsAmong([pass], blocksIn(list))
      : list.some((one) => isSameData(one, pass)),
  );
}

function remembering<Result>(
  find: (replacement: Replacement) => Result,
): (replacement: Replacement) => Result {
  const known = new WeakMap<Replacement, Result>();
  return (replacement) => {
    const result = known.get(replacement) ?? find(replacement);
    known.set(replacement, result);
    return result;
  };
}

/** Returns a function that gives a user the new password, if exactly one of that name has gone and one has come. */
const renewalOf = remembering(({ ended, begun }) => {
  const usersOf = (sites: readonly Site[]) =>
    groupBy(
      sites.flatMap(({ lists }) => lists.password.flat()).filter((pass) => typeof pass !== 'string'),
      ({ name }) => name,
    );
  const [before, after] = [usersOf(ended), usersOf(begun)];
  return (user: IngressUser): IngressUser => {
    const [old = [], next = []] = [before, after].map((users) => [
      ...new Set(users.get(user.name)?.map((one) => one.passwordHash)),
    ]);
    const [passwordHash, ...more] = next.filter((hash) => !old.includes(hash));
    const gone = old.filter((hash) => !next.includes(hash));
    return passwordHash !== undefined && more.length === 0 && isSameData(gone, [user.passwordHash])
      ? { ...user, passwordHash }
      : user;
  };
});

/** Returns the guards with their new passwords, without those that are on both sides and so have only moved. */
const changedGuardsOf = remembering((replacement) => {
  const renewed = (pass: Pass) => (typeof pass === 'string' ? pass : renewalOf(replacement)(pass));
  const after = replacement.begun.map(({ lists }) => lists);
  const before = replacement.ended
    .map(({ lists }) => ({ ...lists, password: lists.password.map((list) => list.map(renewed)) }))
    .map((lists) => {
      const at = after.findIndex((other) => isSameData(lists, other));
      if (at >= 0) after.splice(at, 1);
      return { lists, hasMoved: at >= 0 };
    });
  const changed = before.flatMap(({ lists, hasMoved }) => (hasMoved ? [] : lists));
  const addresses = replacement.ended.flatMap(({ address }, at) =>
    changed.some((lists) => isSameData(lists, before[at]?.lists)) ? address : [],
  );
  return { before: changed, after, addresses };
});

function isWithdrawn(replacement: Replacement, address: string, kind: GuardKind, pass?: Pass): boolean {
  if (typeof pass === 'object' && renewalOf(replacement)(pass) !== pass) return true;
  const { before, after, addresses } = changedGuardsOf(replacement);
  const countIn = (all: typeof after) => all.filter((lists) => admits(kind, lists[kind], pass)).length;
  return addresses.includes(address) && countIn(after) < Math.min(after.length, countIn(before));
}

function replacementAt(all: readonly Replacement[], address: string): Replacement | undefined {
  return all.find(({ ended }) => ended.some((site) => site.address === address));
}

type Narrower<Item> = (items: readonly Item[], replacement: Replacement, address: string) => readonly Item[];

const remainingUsers: Narrower<IngressUser> = (users, replacement, address) =>
  users.map(renewalOf(replacement)).filter((user) => !isWithdrawn(replacement, address, 'password', user));

const remainingClients: Narrower<string> = (blocks, replacement, address) => {
  const remains = (block: string) => !isWithdrawn(replacement, address, 'allow', block);
  const newer = blocksIn(replacement.begun.flatMap(({ lists }) => lists.allow.flat()));
  return [
    ...new Set(
      blocks.flatMap((block) => (remains(block) ? block : commonRanges([block], newer).filter(remains))),
    ),
  ];
};

const LABEL_LISTS: Readonly<Record<string, Narrower<string>>> = {
  'basicauth.users': (texts, ...place) => {
    const users = texts.map((text) => parseUser(withSingleDollars(text)));
    const kept = remainingUsers(users, ...place);
    return isSameData(kept, users) ? texts : kept.map(({ name, passwordHash }) => `${name}:${passwordHash}`);
  },
  'ipallowlist.sourcerange': remainingClients,
  'ipwhitelist.sourcerange': remainingClients,
};

/** Takes withdrawn access out of the lists that only guard ended sites. {@link withoutLeakingSites} does the rest. */
export function withRemainingAccess(spec: ServiceSpec, all: readonly Replacement[]): ServiceSpec {
  if (all.length === 0) return spec;
  const narrowed = <Item>(items: readonly Item[], addresses: readonly string[], narrow: Narrower<Item>) => {
    const kept = addresses.reduce<readonly Item[]>((rest, address) => {
      const replacement = replacementAt(all, address);
      return replacement === undefined ? [] : tryOr(() => narrow(rest, replacement, address), []);
    }, items);
    // An empty list admits everybody.
    return kept.length === 0 ? items : kept;
  };
  const withLists = <Own extends Partial<Pick<RouteSettings, 'users' | 'allowed'>>>(
    own: Own,
    addresses: readonly string[],
  ): Own => ({
    ...own,
    ...(own.users && { users: narrowed(own.users, addresses, remainingUsers) }),
    ...(own.allowed && { allowed: narrowed(own.allowed, addresses, remainingClients) }),
  });
  let { labels } = spec;
  for (const [name, options] of traefikLabelsOf(spec.labels)?.middlewares ?? []) {
    for (const [option, narrow] of Object.entries(LABEL_LISTS)) {
      const items = listOf(options, option);
      const kept = items.length === 0 ? items : narrowed(items, addressesBehind(spec, name), narrow);
      const label = options.get(option)?.label ?? `traefik.http.middlewares.${name}.${option}`;
      if (!isSameData(kept, items))
        labels = replaceLabels(labels, labelsOf(options, option), { [label]: kept.join() });
    }
  }
  const ingress = spec.ingress && withLists(spec.ingress, ingressOf(spec)?.routes.map(claimOf) ?? []);
  const result = mapRoutes({ ...spec, labels, ...(ingress && { ingress }) }, (route) =>
    route.settings ? { ...route, settings: withLists(route.settings, [claimOf(route)]) } : route,
  );
  return isSameData(result, spec) ? spec : result;
}

/** Reports whether the lists admit somebody for whom `isBarred` holds. */
function admitsAny(lists: Site['lists'], isBarred: (kind: GuardKind, pass?: Pass) => boolean): boolean {
  return GUARDS.some((kind) =>
    [undefined, ...lists[kind].flat()].some(
      (pass) => admits(kind, lists[kind], pass) && isBarred(kind, pass),
    ),
  );
}

function leaks({ address, lists }: Site, all: readonly Replacement[]): boolean {
  const replacement = replacementAt(all, address);
  return (
    replacement !== undefined &&
    admitsAny(lists, (kind, pass) => isWithdrawn(replacement, address, kind, pass))
  );
}

/** Reports whether a weaker route of its service gets the requests of a site that the table lacks. */
function isExposed(site: Site, table: RouteTable, all: readonly Replacement[]): boolean {
  const matches = (['http', 'https'] as const).map((scheme) => ({ ...site.match, scheme }));
  return heirsOf(table, { matches, spared: [] }).some(({ service, route }) => {
    const lists = listsOf(table, route);
    const isWeaker = admitsAny(lists, (kind, pass) => !admits(kind, site.lists[kind], pass));
    return service.name === site.service && (isWeaker || leaks({ ...site, lists }, all));
  });
}

/** Takes out the sites that give back withdrawn access, with their hosts if a wider route would get their requests. */
export function withoutLeakingSites(
  spec: ServiceSpec,
  all: readonly Replacement[],
  tableWith: (spec: ServiceSpec) => RouteTable,
): ServiceSpec {
  if (all.length === 0) return spec;
  const leaking = sitesIn(tableWith(spec), [spec.name]).filter((site) => leaks(site, all));
  const rest = withoutAddresses(
    spec,
    leaking.map(({ address }) => address),
  );
  const isMissing = ({ service, address }: Site) =>
    service === spec.name && !claimedAddresses(rest).includes(address);
  const absent = [...leaking, ...all.flatMap(({ ended }) => ended.filter(isMissing))];
  const exposed = absent.filter((site) => isExposed(site, tableWith(rest), all));
  return withoutHosts(
    rest,
    exposed.map(({ match }) => match.host),
  );
}
