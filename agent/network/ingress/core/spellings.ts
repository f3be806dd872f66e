// Many tasks ignore letter case, parameters and a final slash, or decode separators. So the route of a request is
// looked up a second time, as such a task reads the path. If that finds a protected route other than the request's
// own, the request takes the stricter of the two, or is refused if neither is.

import type { WebCondition, WebMatch, WebStep } from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { patternTest, type Test, testOf } from './conditions.ts';
import { foldCase, foldCaseLines } from './letter-case.ts';
import { decodedPath, normalPath, TO_READABLE } from './paths.ts';
import { decisionOf } from './patterns.ts';
import {
  type Claim,
  placeAcls,
  ROUTES_MAP,
  type RouteLookup,
  rankClaims,
  SITE_SAMPLES,
} from './route-lookup.ts';
import { isSet, quoted, textAcl } from './syntax.ts';

/** Begins the keys of the second lookup. No request has such a key as its route. */
const KEYS = '/lenient/';
/** The same for the keys of two backends, whose value is the route to take. */
const PAIRS = '/stricter/';

/**
 * A value is `KIND~BACKEND`. A `plain` route is protected, and the first lookup finds it for all paths that need no
 * folding. These are not compared, because the two lookups may disagree for a moment while the map changes.
 */
type Kind = 'open' | 'plain' | 'protected';

function foldedPath(path: string): string {
  return foldCase(decodedPath(normalPath(path)));
}

function isExclusion({ subject, isNegated }: WebCondition): boolean {
  return subject === 'path' && isNegated;
}

/** The slash after a name at the end of a pattern, or of one of its alternatives. */
const FINAL_SLASH = /(?<=(?:\w|\\d\+)\)?)\\?\/(?=(?:\.\*)?(?:$|\$(?:$|[|)])))/g;

/** Returns what a condition for `/admin/` would be for `/admin`; nothing for one without a final slash. */
function slashlessConditions(condition: WebCondition): readonly WebCondition[] {
  const { subject, test, value } = condition;
  if (subject !== 'path') return [];
  if (test !== 'pattern')
    return /.\/$/.test(value) ? [{ ...condition, test: 'equals', value: value.slice(0, -1) }] : [];
  const pattern = value.replaceAll(FINAL_SLASH, '$$');
  return pattern === value ? [] : [{ ...condition, value: pattern }];
}

function slashlessMatches({ path, conditions }: WebMatch): readonly Partial<WebMatch>[] {
  return [
    ...(/.\/$/.test(path) ? [{ path: foldedPath(path.slice(0, -1)), pathKind: 'exact' as const }] : []),
    ...conditions.flatMap((condition, place) =>
      (condition.isNegated ? [] : slashlessConditions(condition)).map((one) => ({
        conditions: conditions.with(place, one),
      })),
    ),
  ];
}

/** Reports whether requests can reach what a claim protects by another route. `/admin` of other tasks is another page. */
function hasSideEntrance(claim: Claim, ofService: readonly Claim[]): boolean {
  const { passage, backend } = claim;
  return (
    passage === undefined ||
    ofService.some((other) => other.backend !== backend && other.passage?.pool === passage.pool)
  );
}

function foldedClaims(claim: Claim, ofService: readonly Claim[]): readonly Claim[] {
  const { match, backend, isProtected } = claim;
  const path = foldedPath(match.path);
  const as = (kind: Kind, fields: Partial<WebMatch> = {}, name = backend): Claim => ({
    ...claim,
    match: { ...match, path, ...fields },
    isProtected: kind !== 'open',
    value: `${kind}~${name}`,
  });
  const hasOwnRoute = (fields: Partial<WebMatch>) =>
    ofService.some(
      ({ match: other }) =>
        other.path === fields.path &&
        other.host === match.host &&
        other.scheme === match.scheme &&
        other.conditions.length === 0,
    );
  const slashless = slashlessMatches(match).filter((fields) => !hasOwnRoute(fields));
  // These only keep a path from counting as excluded.
  const taken = slashless.map((fields) => as('open', { ...fields, priority: -Number.MAX_VALUE / 2 }));
  if (isProtected) {
    const isPlain = path === match.path && match.conditions.length === 0;
    const lacksSlash = match.pathKind === 'exact' && /[^/]$/.test(path);
    return [
      as(isPlain ? 'plain' : 'protected'),
      ...(lacksSlash ? [as('protected', { path: `${path}/` })] : []),
      ...(hasSideEntrance(claim, ofService) ? slashless.map((fields) => as('protected', fields)) : taken),
    ];
  }
  const exclusions = match.conditions.filter(isExclusion);
  if (exclusions.length === 0) return [as('open'), ...taken];
  // What a route excludes and no other takes is protected by the status 404.
  const conditions = match.conditions.filter((condition) => !isExclusion(condition));
  return [
    as('open', { conditions: [...match.conditions, ...exclusions.flatMap(slashlessConditions)] }),
    as('protected', { conditions, priority: -Number.MAX_VALUE }, ':excluded'),
  ];
}

/** Returns the route that satisfies both lookups: the one that has all protections of the other, and the same tasks. */
function stricterOf(first: Claim, second: Claim): Claim | undefined {
  if (first.passage === undefined) return first;
  if (second.passage === undefined) return undefined;
  const covers = (all: readonly WebStep[], some: readonly WebStep[]) =>
    some.every((guard) => all.some((other) => isSameData(guard, other)));
  const [own, found] = [first.passage, second.passage];
  if (covers(own.guards, found.guards)) return first;
  return own.pool === found.pool && covers(found.guards, own.guards) ? second : undefined;
}

/** Bounds the number of pairs. Other spellings of further routes are refused. */
const MAX_PAIRED_ROUTES = 32;

/** Returns the keys for the pairs of routes of a host or a service that have a stricter one. */
function pairEntries(claims: readonly Claim[]): readonly (readonly [string, string])[] {
  const groups = [
    ...Map.groupBy(claims, ({ match }) => match.host).values(),
    ...Map.groupBy(claims, ({ serviceId }) => serviceId).values(),
  ];
  return groups.flatMap((group) => {
    const routes = [...new Map(group.map((claim) => [claim.backend, claim])).values()].slice(
      0,
      MAX_PAIRED_ROUTES,
    );
    return routes.flatMap((first) =>
      routes.flatMap((second) => {
        const stricter = second !== first && second.isProtected ? stricterOf(first, second) : undefined;
        return stricter === undefined
          ? []
          : [[`${PAIRS}${first.backend}/${second.backend}#`, stricter.value] as const];
      }),
    );
  });
}

/** An open `/Admin` must not win the second lookup for a protected `/admin`. */
function withoutOpenTwins(claims: readonly Claim[]): readonly Claim[] {
  const placeOf = ({ scheme, host, path }: WebMatch) => `${scheme} ${host} ${foldedPath(path)}`;
  const written = new Map(
    claims.filter(({ isProtected }) => isProtected).map(({ match }) => [placeOf(match), match.path]),
  );
  return claims.filter(
    ({ match, isProtected }) => isProtected || (written.get(placeOf(match)) ?? match.path) === match.path,
  );
}

/** Returns the claims of the hosts that have both a protected route and one that depends on the path. */
function claimsAtRisk(claims: readonly Claim[]): readonly Claim[] {
  const isWide = (host: string) => host === '' || host.startsWith('*.');
  const hostsOf = (some: readonly Claim[]) => new Set(some.map(({ match }) => match.host));
  const withPaths = hostsOf(
    claims.filter(
      ({ match }) =>
        match.path.length > 1 ||
        match.pathKind === 'exact' ||
        match.conditions.some(({ subject }) => subject === 'path'),
    ),
  );
  const guarded = [...hostsOf(claims.filter(({ isProtected }) => isProtected))];
  if (withPaths.size > 0 && guarded.some(isWide)) return claims;
  const hosts = new Set(
    [...withPaths].some(isWide) ? guarded : guarded.filter((host) => withPaths.has(host)),
  );
  return hosts.size === 0 ? [] : claims.filter(({ match }) => hosts.has(match.host) || isWide(match.host));
}

/** A path that leads to protection is found in any reading; one that leads out of it, only in the most lenient. */
function lenientTest(acl: string, condition: WebCondition, isProtected: boolean): Test {
  const { subject, test, value, isNegated } = condition;
  if (subject !== 'path') return testOf(acl, condition);
  const protects = isProtected !== isNegated;
  if (test === 'pattern') {
    const decision = decisionOf(value, { isList: protects, triesAnyCase: protects });
    return patternTest(acl, condition, `var(txn.${protects ? 'readings' : 'readable'})`, decision);
  }
  const endings = protects && test === 'equals' ? ['', '/'] : [''];
  return {
    acls: endings.map((ending) => textAcl(acl, 'var(txn.folded)', test, `${foldedPath(value)}${ending}`)),
    holds: isNegated ? `!${acl}` : acl,
  };
}

/** For patterns: the lenient path, that without a final slash, and the path with its parameters. */
const READING_LINES = [
  `http-request set-var(txn.readable) ${quoted(`var(txn.lenient),${TO_READABLE}`)}`,
  `http-request set-var(txn.trimmed) ${quoted("var(txn.readable),regsub('(?<=.)/$','')")}`,
  `http-request set-var(txn.separated) ${quoted(`path,regsub('(?:/|%2F|%5C)+','/',g),${TO_READABLE}`)}`,
  String.raw`http-request set-var-fmt(txn.readings) "\n%[var(txn.readable)]\n%[var(txn.trimmed)]\n%[var(txn.separated)]\n"`,
];

/** The readings of a longer path do not fit into a buffer. */
const MAX_PATH_BYTES = 10_000;

function ruleLines({ match, value, isProtected }: Claim, index: number): readonly string[] {
  const name = `lenient${index}`;
  const tests = match.conditions.map((condition, place) =>
    lenientTest(`${name}_${place}`, condition, isProtected),
  );
  const applies = `${name}_host !lenient_ruled { var(txn.rank) -m int gt ${index} } { var(txn.scheme) -m str ${match.scheme} } ${name}_path`;
  const terms = tests.map(({ holds, mayHold = holds }) => (isProtected ? mayHold : holds));
  const needsReadings = match.conditions.some(
    ({ subject, test, isNegated }) => subject === 'path' && test === 'pattern' && isProtected !== isNegated,
  );
  return [
    ...placeAcls(name, match, 'var(txn.folded)'),
    ...tests.flatMap(({ acls }) => acls),
    ...(needsReadings
      ? [`http-request deny deny_status 400 if ${applies} { path,length gt ${MAX_PATH_BYTES} }`]
      : []),
    `http-request set-var-fmt(txn.lenient_rule) ${quoted(value)} if ${[applies, ...terms].join(' ')}`,
  ];
}

function rankedLines(ruled: readonly Claim[]): readonly string[] {
  return [
    ...READING_LINES,
    'acl lenient_ruled var(txn.lenient_rule) -m found',
    `http-request set-var(txn.rank) int(${ruled.length})`,
    'http-request set-var(txn.rank) var(txn.second),field(1,|),add(0)',
    'http-request set-var(txn.second) var(txn.second),field(2,|)',
    ...ruled.flatMap(ruleLines),
    'http-request set-var(txn.second) var(txn.lenient_rule)',
  ];
}

/** A variable keeps its value if it is set to one that does not exist. */
const LOOKUP_LINES = [
  'http-request set-var(txn.lenient) var(txn.normal)',
  'http-request set-var(txn.lenient) var(txn.decoded)',
  ...foldCaseLines('txn.folded', 'var(txn.lenient)'),
  ...SITE_SAMPLES.flatMap((site) => [
    `http-request set-var(txn.site) '${site}' unless ${isSet('txn.second')}`,
    `http-request set-var(txn.second) 'str(${KEYS}),concat(,txn.site),concat(,txn.folded,#),map_beg(${ROUTES_MAP})' unless ${isSet('txn.second')}`,
  ]),
];

const isKind = (...kinds: readonly Kind[]) => `{ var(txn.second),field(1,~) -m str ${kinds.join(' ')} }`;

const COMPARISON_LINES = [
  `http-request unset-var(txn.second) if ${isKind('plain')} !${isSet('txn.rule')} { var(txn.folded),strcmp(txn.normal) eq 0 }`,
  `http-request set-var(txn.first) var(txn.route),field(1,~) if ${isKind('plain', 'protected')}`,
  `http-request set-var(txn.rival) var(txn.second),field(2,~) if ${isSet('txn.first')} !{ var(txn.second),field(2,~),strcmp(txn.first) eq 0 }`,
  `http-request set-var(txn.stricter) 'str(${PAIRS}),concat(,txn.first,/),concat(,txn.rival,#),map_beg(${ROUTES_MAP})' if ${isSet('txn.rival')}`,
  `http-request deny deny_status 400 if ${isSet('txn.rival')} !${isSet('txn.stricter')}`,
  'http-request set-var(txn.route) var(txn.stricter)',
];

/** Returns the keys and lines of the second lookup, which follow those of the first. */
export function planSpellings(claims: readonly Claim[]): RouteLookup {
  const byService = Map.groupBy(claims, ({ serviceId }) => serviceId);
  const folded = claimsAtRisk(
    withoutOpenTwins(claims).flatMap((claim) => foldedClaims(claim, byService.get(claim.serviceId) ?? [])),
  );
  if (folded.length === 0) return { map: new Map(), rules: [] };
  const { winners, ruled } = rankClaims(folded);
  const hosts = new Set(folded.map(({ match }) => match.host));
  return {
    map: new Map([
      ...[...winners].map(([key, value]) => [`${KEYS}${key}`, value] as const),
      ...pairEntries(claims.filter(({ match }) => hosts.has(match.host))),
    ]),
    rules: [...LOOKUP_LINES, ...(ruled.length > 0 ? rankedLines(ruled) : []), ...COMPARISON_LINES],
  };
}
