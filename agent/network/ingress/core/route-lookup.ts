import { byPrecedence, type ServiceMatch } from '../../../../lib/ingress/priorities.ts';
// Finds the route of a request. Matches with only a host and a path are keys of one map, whose winners are computed
// here. Matches with conditions are rules of the frontends, and each value of the map says how many of them outrank it.

import type { WebMatch, WebStep } from '../../../../lib/domain/objects.ts';
import { testOf } from './conditions.ts';
import { DECODED_PATH_LINES, decodedPath, normalPath } from './paths.ts';
import { hexOf, isSet, textAcl } from './syntax.ts';

export const ROUTES_MAP = 'routes.map';

/** Removes the first label of a host name, to look up wildcards. */
export const PARENT_DOMAIN = 'field(2,.,0)';

const HOST = /^(?:(?:\*\.)?[a-z0-9_[:][a-z0-9_.:\]-]*)?$/;

/** A match, and where its requests go. */
export interface Claim extends ServiceMatch {
  readonly backend: string;
  /** The backend, with the shares of two versions if it has them. */
  readonly value: string;
  /** True if the service passes all its requests to tasks, so that nothing is lost if a pattern misses one. */
  readonly isOpen?: boolean;
  /** True if the route itself turns clients away. */
  readonly isProtected: boolean;
  /** For a route to tasks: which these are, and the steps that turn clients away. */
  readonly passage?: { readonly pool: string; readonly guards: readonly WebStep[] };
}

export interface RouteLookup {
  readonly map: ReadonlyMap<string, string>;
  /** The lines of the frontends for matches with conditions. */
  readonly rules: readonly string[];
}

/** Returns a match with its host and path as requests have them; nothing if no request can fit. */
export function usableMatch(match: WebMatch): readonly WebMatch[] {
  const host = match.host.toLowerCase().replace(/\.$/, '');
  const path = normalPath(match.path);
  const isUsable = HOST.test(host) && /^(?:\/|$)/.test(path) && /^https?$/.test(match.scheme);
  return isUsable ? [{ ...match, host, path }] : [];
}

/** A request fits if its path with a final `#`, which no path contains, begins with one of these. */
function pathKeys({ path, pathKind }: WebMatch): readonly string[] {
  if (path === '') return ['/'];
  if (pathKind === 'exact') return [`${path}#`];
  return pathKind === 'prefix' || path.endsWith('/') ? [path] : [`${path}#`, `${path}/`];
}

/** Returns `shop.example/https` for a name, `example/*https` for a wildcard, and `/https` for any host. */
function siteKey(host: string, scheme: string): string {
  return host.startsWith('*.') ? `${host.slice('*.'.length)}/*${scheme}` : `${host}/${scheme}`;
}

/** Returns the keys of the sites whose matches also apply to a host. */
function widerSites({ host, scheme }: WebMatch): readonly string[] {
  const parent = host.startsWith('*.') ? undefined : /\.(.+)/.exec(host)?.[1];
  return [...(parent === undefined ? [] : [`*.${parent}`]), ...(host === '' ? [] : [''])].map((wider) =>
    siteKey(wider, scheme),
  );
}

/** Sorts keys in the order in which a request tries them: names, wildcards, any host, and long paths first. */
export function bySpecificity(one: string, other: string): number {
  const level = (key: string) => (key.startsWith('/') ? 2 : Number(key[key.indexOf('/') + 1] === '*'));
  return level(one) - level(other) || other.length - one.length;
}

interface Entry {
  /** 0 = the claim that beats all others. */
  readonly place: number;
  readonly value: string;
}

/** The best claim for each key of a path. */
type Paths = Map<string, Entry>;

function bestFor(path: string, sites: readonly Paths[]): Entry | undefined {
  let best: Entry | undefined;
  for (let length = 1; length <= path.length; length++) {
    for (const paths of sites) {
      const entry = paths.get(path.slice(0, length));
      if (entry !== undefined && entry.place < (best?.place ?? Infinity)) best = entry;
    }
  }
  return best;
}

/** Returns the value for each key of the map, and the claims with conditions, the best first. */
export function rankClaims(claims: readonly Claim[]) {
  const sorted = claims.toSorted(byPrecedence);
  const hasRules = sorted.some(({ match }) => match.conditions.length > 0);
  const ruled: Claim[] = [];
  const sites = new Map<string, { readonly paths: Paths; readonly wider: readonly string[] }>();
  for (const [place, claim] of sorted.entries()) {
    const { match } = claim;
    if (match.conditions.length > 0) {
      ruled.push(claim);
      continue;
    }
    const key = siteKey(match.host, match.scheme);
    const site = sites.get(key) ?? { paths: new Map(), wider: widerSites(match) };
    sites.set(key, site);
    const value = hasRules ? `${ruled.length}|${claim.value}` : claim.value;
    for (const path of pathKeys(match)) if (!site.paths.has(path)) site.paths.set(path, { place, value });
  }
  const winners = new Map<string, string>();
  for (const [key, { paths, wider }] of sites) {
    const all = [paths, ...wider.flatMap((name) => sites.get(name)?.paths ?? [])];
    for (const path of new Set(all.flatMap((some) => [...some.keys()]))) {
      // A request that fits no key of its own site goes on to the wider ones.
      const best = bestFor(path, [paths]) && bestFor(path, all);
      if (best !== undefined) winners.set(`${key}${path}`, best.value);
    }
  }
  return { winners, ruled };
}

/** The claims of one service must be in the order of its routes. */
export function planLookup(claims: readonly Claim[]): RouteLookup {
  const { winners, ruled } = rankClaims(claims);
  const values = ruled.map(({ value }, index) => [ruleKey(index), value] as const);
  return {
    map: new Map([...values, ...claims.flatMap(guardsOf), ...winners]),
    rules: ruled.length > 0 ? ruleLines(ruled) : [],
  };
}

/** The keys of paths that a request must not enter only by being decoded. No request has such a key as its route. */
const GUARD = '/guard/';

/** A path in a condition counts for open services too, because it may exclude what another service protects. */
function guardsOf({ match, isOpen }: Claim): readonly (readonly [string, string])[] {
  const conditions = match.conditions.flatMap(({ subject, test, value }): readonly WebMatch[] =>
    subject === 'path' && test !== 'pattern'
      ? usableMatch({ ...match, path: value, pathKind: test === 'prefix' ? test : 'exact' })
      : [],
  );
  const site = `${GUARD}${siteKey(match.host, match.scheme)}`;
  return [...(isOpen === true ? [] : [match]), ...conditions]
    .flatMap(pathKeys)
    .filter((path) => path !== '/')
    .flatMap((path) => [path, decodedPath(path)].map((key) => [`${site}${key}`, decodedPath(path)] as const));
}

/** The value of a rule is in the map, so that the shares of versions change without a reload. No request has its key. */
function ruleKey(index: number): string {
  return `/rule/${index}#`;
}

export function placeAcls(name: string, match: WebMatch, path = 'path'): readonly string[] {
  const { host } = match;
  const isWildcard = host.startsWith('*.');
  const sample = isWildcard ? `var(txn.host),${PARENT_DOMAIN}` : 'var(txn.host)';
  return [
    textAcl(`${name}_host`, sample, host === '' ? 'prefix' : 'equals', host.slice(isWildcard ? 2 : 0)),
    `acl ${name}_path '${path},concat(#),hex' -m beg ${pathKeys(match)
      .map((key) => hexOf(key))
      .join(' ')}`,
  ];
}

function ruleLines(ruled: readonly Claim[]): readonly string[] {
  const rules = ruled.flatMap(({ match, backend, isOpen }, index) => {
    const name = `rule${index}`;
    const tests = match.conditions.map((condition, place) => testOf(`${name}_${place}`, condition));
    const patterns = tests.filter(({ mayHold }) => mayHold !== undefined);
    const applies = [
      `${name}_host !ruled { var(txn.rank) -m int gt ${index} } { var(txn.scheme) -m str ${match.scheme} } ${name}_path`,
      ...tests.filter((test) => !patterns.includes(test)).map(({ holds }) => holds),
    ].join(' ');
    const condition = [applies, ...patterns.map(({ holds }) => holds)].join(' ');
    const undecided = [applies, ...patterns.map(({ mayHold }) => mayHold)].join(' ');
    return [
      // With the backend in the text, a rule gets another one only by a reload, together with the map.
      `# ${backend.replaceAll(/\s/g, '')}`,
      ...placeAcls(name, match),
      ...tests.flatMap(({ acls }) => acls),
      `http-request set-var(txn.rule) 'str(${ruleKey(index)})' if ${condition}`,
      // An open rule for all hosts must not refuse the requests of other sites.
      ...(patterns.length === 0 || (isOpen === true && match.host === '')
        ? []
        : [`http-request deny deny_status 400 if ${undecided}`]),
    ];
  });
  return [
    'acl ruled var(txn.rule) -m found',
    `http-request set-var(txn.rank) int(${ruled.length})`,
    'http-request set-var(txn.rank) var(txn.route),field(1,|),add(0)',
    'http-request set-var(txn.route) var(txn.route),field(2,|)',
    ...rules,
    'http-request unset-var(txn.route) if ruled',
    `http-request set-var(txn.route) var(txn.rule),map_beg(${ROUTES_MAP}) if ruled`,
  ];
}

function lookupLine(site: string, condition: string): string {
  return `http-request set-var(txn.route) '${site},concat(,txn.normal,#),map_beg(${ROUTES_MAP})'${condition}`;
}

const BY_NAME = 'var(txn.host),concat(/,txn.scheme)';
const BY_WILDCARD = `var(txn.host),${PARENT_DOMAIN},concat(/*,txn.scheme)`;

/** Refuses `/admin%2Fx` where `/admin` has a route that may keep clients out, because many tasks read it as `/admin/x`. */
function guardLines(site: string): readonly string[] {
  const isDecoded = isSet('txn.decoded');
  const guardOf = (path: string) =>
    `'str(${GUARD}),concat(,txn.site),concat(,${path},#),map_beg(${ROUTES_MAP},-)'`;
  return [
    `http-request set-var(txn.site) str(-) if ${isDecoded}`,
    `http-request set-var(txn.site) '${site}' if ${isDecoded}`,
    `http-request set-var(txn.asked) ${guardOf('txn.normal')} if ${isDecoded}`,
    `http-request set-var(txn.meant) ${guardOf('txn.decoded')} if ${isDecoded}`,
    `http-request deny deny_status 400 if { var(txn.meant) -m beg / } !{ var(txn.meant),strcmp(txn.asked) eq 0 }`,
  ];
}

const BY_SCHEME = 'str(/),concat(,txn.scheme)';
/** The keys of a request's site, the narrowest first. */
export const SITE_SAMPLES = [BY_NAME, BY_WILDCARD, BY_SCHEME];

/** Sets `txn.route` from the map. */
export const LOOKUP_LINES = [
  ...DECODED_PATH_LINES,
  ...SITE_SAMPLES.flatMap(guardLines),
  lookupLine(BY_NAME, ''),
  `http-request set-var(txn.missed) bool(true) unless ${isSet('txn.route')}`,
  lookupLine(BY_WILDCARD, ` if ${isSet('txn.missed')}`),
  lookupLine(BY_SCHEME, ` unless ${isSet('txn.route')}`),
  // The map may have changed between the lookups, and a narrower key may now protect the request.
  lookupLine(BY_WILDCARD, ` if ${isSet('txn.missed')}`),
  lookupLine(BY_NAME, ` if ${isSet('txn.missed')}`),
];
