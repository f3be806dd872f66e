// Nothing says what became of a protected site that has ended. So it admits only those whom every site admits that may
// have taken its place (docs/decisions/0054-protection-outlives-versions.md).

import type { IngressUser, RouteSettings, ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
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

export interface Site {
  readonly service: string;
  readonly address: string;
  readonly match: WebMatch;
  /** For each kind, the lists in all of which a visitor has to be. */
  readonly lists: Readonly<Record<GuardKind, readonly (readonly Pass[])[]>>;
  /** In the order of `lists.login`. */
  readonly loginServiceIds: readonly string[];
}

export interface Replacement {
  readonly ended: Site;
  /** All that may have taken its place. */
  readonly heirs: readonly Site[];
  /** True if no site has begun or become stricter, so that it may just as well have been removed. */
  readonly mayBeRemoved?: boolean;
  /** Gives a user the password that has replaced this one. */
  readonly renewed: (user: IngressUser) => IngressUser;
}

/** The sites that some services have had, newest first. */
export type SiteHistory = readonly (() => readonly Site[])[];

export interface SitePast {
  readonly histories: readonly SiteHistory[];
  /** Returns the sites of the stack before the change that ended this one, if that is recorded. */
  readonly sitesBeside?: (ended: Site) => readonly Site[] | undefined;
  /** Returns further sites that it may have been merged into, also in other stacks. */
  readonly mergedInto?: (ended: Site) => readonly Site[];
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
            loginServiceIds: route.steps.flatMap(({ login }) => login?.serviceId ?? []),
          })),
        ),
    );
  return [...Map.groupBy(sites, ({ address }) => address).values()].flatMap((all) =>
    all.filter((site, at) => all.findIndex(({ lists }) => isSameData(lists, site.lists)) === at),
  );
}

function protectedOnlyIn(sites: readonly Site[], others: readonly Site[]): readonly Site[] {
  const known = new Set(others.map(({ address }) => address));
  return sites.filter(
    ({ address, lists }) => !known.has(address) && GUARDS.some((kind) => lists[kind].length > 0),
  );
}

/** Returns the protected sites that have outlived `ended` and are gone too, as they were last. */
function goneAfter(ended: Site, today: readonly Site[], history: SiteHistory): readonly Site[] {
  const gone: Site[] = [];
  for (const sitesThen of history) {
    const sites = sitesThen();
    const last = sites.filter(({ address }) => address === ended.address);
    if (last.length > 0) return [...gone, ...last.filter(({ service }) => service !== ended.service)];
    gone.push(...protectedOnlyIn(sites, [...today, ...gone]));
  }
  return gone;
}

/** The salt of a password depends on its service and domain, so a rename changes the hash. */
function renewalsOf(ended: readonly Site[], begun: readonly Site[]): (site: Site) => Replacement['renewed'] {
  const placeOf = ({ service, match }: Site) => `${service} ${addressOfMatch({ ...match, host: '' })}`;
  const [before, after] = [Map.groupBy(ended, placeOf), Map.groupBy(begun, placeOf)];
  const groupOf = (one: Site) =>
    before.get(placeOf(one))?.length === after.get(placeOf(one))?.length ? placeOf(one) : '';
  const newer = Map.groupBy(begun, groupOf);
  const renewals = new Map(
    [...Map.groupBy(ended, groupOf)].map(([group, sites]) => [
      group,
      renewalOf(sites, newer.get(group) ?? []),
    ]),
  );
  return (site) => renewals.get(groupOf(site)) ?? ((user) => user);
}

function admitsAllOf(lists: Site['lists'], site: Site): boolean {
  return !admitsAny(lists, (kind, pass) => !admits(kind, site.lists[kind], pass));
}

function nameOf(pass: Pass): string {
  return typeof pass === 'string' ? pass : pass.name;
}

/** Reports whether they have a kind of guard in common, and somebody passes both in each such kind. */
export function shareVisitors(one: Site, other: Site): boolean {
  const kinds = GUARDS.filter((kind) => one.lists[kind].length > 0 && other.lists[kind].length > 0);
  const overlaps = (kind: GuardKind) => {
    const [own = [], others = []] = [one, other].map(({ lists }) => lists[kind].flat().map(nameOf));
    return kind === 'allow'
      ? commonRanges(own, others).length > 0
      : own.some((name) => others.includes(name));
  };
  return kinds.length > 0 && kinds.every(overlaps);
}

type States = readonly (readonly Site[])[];

function heldIn(earlier: States, site: Site, test: (old: Site) => boolean): boolean {
  return earlier.every((sites) => sites.some((old) => old.address === site.address && test(old)));
}

function newOrStricter(sites: readonly Site[], earlier: States): readonly Site[] {
  return sites.filter((site) => !heldIn(earlier, site, ({ lists }) => admitsAllOf(lists, site)));
}

/** Chooses the sites that are new or stricter than in one of the `earlier` states, and those that share visitors. */
function heirsAmong(
  candidates: readonly Site[],
  ended: Site,
  earlier: States,
): Pick<Replacement, 'heirs' | 'mayBeRemoved'> {
  const changed = newOrStricter(candidates, earlier);
  const users = ended.lists.password.flat();
  const heirs = candidates
    .filter((site) => !changed.includes(site) && shareVisitors(ended, site))
    .map((site) => {
      // A password that was there before has replaced none, and may only differ in its salt.
      const withNamesakes = (pass: Pass) =>
        heldIn(earlier, site, ({ lists }) => admits('password', lists.password, pass))
          ? [pass, ...users.filter((user) => nameOf(user) === nameOf(pass))]
          : [pass];
      const password = site.lists.password.map((list) => list.flatMap(withNamesakes));
      return { ...site, lists: { ...site.lists, password } };
    });
  return changed.length > 0 ? { heirs: [...changed, ...heirs] } : { heirs, mayBeRemoved: true };
}

/** These heirs only say which users remain. Their passwords have other salts, and may be those of other people. */
function withHeirs(replacement: Replacement, sites: readonly Site[]): Replacement {
  const { ended, heirs, renewed } = replacement;
  const users = ended.lists.password
    .flat()
    .filter((pass) => typeof pass !== 'string')
    .map(renewed);
  const namesakesIn = (list: readonly Pass[]) => users.filter(({ name }) => list.map(nameOf).includes(name));
  const added = protectedOnlyIn(sites, heirs).map((site) => ({
    ...site,
    lists: { ...site.lists, password: site.lists.password.map(namesakesIn) },
  }));
  return added.length === 0 ? replacement : { ended, renewed, heirs: [...heirs, ...added] };
}

/**
 * Finds what may have taken the place of the `earlier` sites that are gone. If each has a new one of its own that
 * admits all its visitors, the unchanged ones do not count, nor do exact copies of the others.
 */
export function replacementsOf(
  earlier: readonly Site[],
  today: readonly Site[],
  { histories, sitesBeside, mergedInto }: SitePast = { histories: [] },
): readonly Replacement[] {
  const [ended, begun] = [protectedOnlyIn(earlier, today), protectedOnlyIn(today, earlier)];
  const renewalAt = renewalsOf(ended, begun);
  const copies = new Map<Site, readonly Site[]>();
  const others = [...begun];
  let isPlainRename = false;
  for (const isExact of [true, false]) {
    for (const site of ended.filter((one) => !copies.has(one))) {
      const password = site.lists.password.map((list) =>
        list.map((pass) => (typeof pass === 'string' ? pass : renewalAt(site)(pass))),
      );
      const lists = { ...site.lists, password };
      const at = others.findIndex((one) =>
        isExact ? isSameData(lists, one.lists) : admitsAllOf(lists, one),
      );
      if (at >= 0) copies.set(site, others.splice(at, 1));
    }
    if (isExact) isPlainRename = copies.size === ended.length;
  }
  const rivals = isPlainRename ? [] : newOrStricter(protectedOnlyIn(today, []), [earlier]);
  return ended
    .map((site): Replacement => {
      const renewed = renewalAt(site);
      if (copies.size === ended.length)
        return {
          ended: site,
          renewed,
          heirs: [
            ...(copies.get(site) ?? []),
            ...others,
            ...rivals.filter((one) => shareVisitors(site, one)),
          ],
        };
      const gone = histories.flatMap((history) => goneAfter(site, today, history));
      const candidates = [...protectedOnlyIn(today, []), ...gone];
      return {
        ended: site,
        ...heirsAmong(candidates, site, [earlier, sitesBeside?.(site) ?? earlier]),
        renewed:
          begun.length > 0 || gone.length === 0
            ? renewed
            : renewalsOf(ended, protectedOnlyIn(gone, earlier))(site),
      };
    })
    .map((replacement) => withHeirs(replacement, mergedInto?.(replacement.ended) ?? []))
    .filter(({ heirs }) => heirs.length > 0);
}

/** Like {@link replacementsOf}, for the sites whose addresses other services have. */
export function takeoversOf(earlier: readonly Site[], today: readonly Site[]): readonly Replacement[] {
  return earlier.flatMap((ended) => {
    const heirs = today.filter(
      ({ address, service }) => address === ended.address && service !== ended.service,
    );
    return heirs.length === 0 ? [] : { ended, heirs, renewed: renewalOf([ended], heirs) };
  });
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

/** Returns a function that gives a user the new password, if exactly one of that name has gone and one has come. */
function renewalOf(ended: readonly Site[], begun: readonly Site[]): Replacement['renewed'] {
  const usersOf = (sites: readonly Site[]) =>
    Map.groupBy(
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
}

function isWithdrawn({ heirs }: Replacement, kind: GuardKind, pass?: Pass): boolean {
  return heirs.some(({ lists }) => !admits(kind, lists[kind], pass));
}

function replacementAt(all: readonly Replacement[], address: string): Replacement | undefined {
  return all.find(({ ended }) => ended.address === address);
}

type Narrower<Item> = (items: readonly Item[], replacement: Replacement) => readonly Item[];

const remainingUsers: Narrower<IngressUser> = (users, replacement) =>
  users.map(replacement.renewed).filter((user) => !isWithdrawn(replacement, 'password', user));

const remainingClients: Narrower<string> = (blocks, { heirs }) =>
  heirs
    .flatMap(({ lists }) => lists.allow.map(blocksIn))
    .reduce((kept, list) => (areClientsAmong(kept, list) ? kept : commonRanges(kept, list)), blocks);

const LABEL_LISTS: Readonly<Record<string, Narrower<string>>> = {
  'basicauth.users': (texts, replacement) => {
    const users = texts.map((text) => parseUser(withSingleDollars(text)));
    const kept = remainingUsers(users, replacement);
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
      return replacement === undefined ? [] : tryOr(() => narrow(rest, replacement), []);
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
  return replacement !== undefined && admitsAny(lists, (kind, pass) => isWithdrawn(replacement, kind, pass));
}

/** Reports whether a weaker route of its service gets the requests of a site that the table lacks. */
function isExposed(site: Site, table: RouteTable, all: readonly Replacement[]): boolean {
  const matches = (['http', 'https'] as const).map((scheme) => ({ ...site.match, scheme }));
  return heirsOf(table, { matches, spared: [] }).some(({ service, route }) => {
    const lists = listsOf(table, route);
    const isWeaker = !admitsAllOf(lists, site);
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
  const absent = [...leaking, ...all.map(({ ended }) => ended).filter(isMissing)];
  const exposed = absent.filter((site) => isExposed(site, tableWith(rest), all));
  return withoutHosts(
    rest,
    exposed.map(({ match }) => match.host),
  );
}
