// Finds the requests that a change of the route table gives to another route. It may name too many, never too few.

import { RE2JS } from 're2js';
import type { WebCondition, WebMatch, WebRoute } from '../domain/objects.ts';
import { admitsMore } from './guards.ts';
import { isSameAddress } from './matches.ts';
import { byPrecedence, hostsCovering, type ServiceMatch } from './priorities.ts';
import type { RouteTable, ServiceRoutes } from './route-table.ts';

export interface Candidate extends ServiceMatch {
  readonly service: ServiceRoutes;
  readonly route: WebRoute;
}

/** Some requests for `host` and `path` went to `before`, and may go to `after` now. */
export interface Handover extends Pick<WebMatch, 'host' | 'path'> {
  readonly before: Candidate;
  readonly after: Candidate;
}

type CandidatesByHost = ReadonlyMap<string, readonly Candidate[]>;

const indexes = new WeakMap<RouteTable, CandidatesByHost>();

export function candidatesOf(table: RouteTable): CandidatesByHost {
  const known = indexes.get(table);
  if (known !== undefined) return known;
  const byHost = new Map<string, Candidate[]>();
  for (const [serviceId, service] of table) {
    for (const route of service.web.routes) {
      for (const match of route.matches) {
        const found = byHost.get(match.host) ?? [];
        found.push({ serviceId, createdAtMs: service.web.createdAtMs, service, route, match });
        byHost.set(match.host, found);
      }
    }
  }
  indexes.set(table, byHost);
  return byHost;
}

/** A path that ends with `#` stands for all longer ones that no rule names, and so do wildcards for hosts. */
type Sample = Pick<WebMatch, 'scheme' | 'host' | 'path'>;

function hasPath({ path, pathKind }: WebMatch, asked: string): boolean {
  if (pathKind === 'exact') return asked === path;
  const endsThere = pathKind === 'prefix' || asked.length === path.length || asked[path.length] === '/';
  return endsThere && asked.slice(0, path.length) === path;
}

const compiled = new WeakMap<WebCondition, RE2JS>();

function fitsPattern(condition: WebCondition, text: string): boolean {
  const pattern = compiled.get(condition) ?? RE2JS.compile(condition.value);
  compiled.set(condition, pattern);
  return pattern.matcher(text).find();
}

/** Returns the result of a condition without its negation; undefined if it differs among the requests of the sample. */
function resultOf(condition: WebCondition, sample: Sample): boolean | undefined {
  const { subject, test, value } = condition;
  if (subject !== 'host' && subject !== 'path') return undefined;
  const text = sample[subject];
  if (subject === 'host' && /^(?:\*|$)/.test(text)) return undefined;
  if (test !== 'pattern') return test === 'equals' ? text === value : text.startsWith(value);
  if (!text.endsWith('#')) return fitsPattern(condition, text);
  const [, start = ''] = /^\^([\w/-]+)(?![*?{])[^|]*$/.exec(value) ?? [];
  const known = text.slice(0, -1);
  return known.startsWith(start) || start.startsWith(known) ? undefined : false;
}

/** A route that answers some requests of a sample. Conditions are JSON here. */
interface Answerer {
  readonly candidate: Candidate;
  readonly needs: readonly string[];
  /** The conditions of each route that comes first. */
  readonly rivals: readonly (readonly string[])[];
}

function keyOf({ subject, name, test, value, isNegated }: WebCondition): string {
  return `${isNegated ? '!' : ''}${JSON.stringify([subject, name, test, value])}`;
}

/** Reports whether all plain requests go to HTTPS, before any check can refuse them. */
export function onlyRedirects({ steps }: WebRoute): boolean {
  const first = steps.find(
    ({ https, allow, password, login }) => https?.needsCertificate === false || (allow ?? password ?? login),
  );
  return first?.https !== undefined;
}

/** A route that always redirects to HTTPS is replaced by those that answer there. */
function answerersOf(candidates: CandidatesByHost, sample: Sample): readonly Answerer[] {
  const indexOf = ({ service, route }: Candidate) => service.web.routes.indexOf(route);
  const fits = ({ match }: Candidate) => match.scheme === sample.scheme && hasPath(match, sample.path);
  const ranked = hostsCovering(sample.host)
    .flatMap((outer) => candidates.get(outer)?.filter(fits) ?? [])
    .filter(({ match }) => match.conditions.every((one) => resultOf(one, sample) !== one.isNegated))
    .sort((one, other) => byPrecedence(one, other) || indexOf(one) - indexOf(other));
  const answerers: Answerer[] = [];
  let rivals: Answerer['rivals'] = [];
  for (const candidate of ranked) {
    const needs = candidate.match.conditions.filter((one) => resultOf(one, sample) === undefined).map(keyOf);
    const isRedirected = sample.scheme === 'http' && onlyRedirects(candidate.route);
    const ends = isRedirected
      ? answerersOf(candidates, { ...sample, scheme: 'https' })
      : [{ candidate, needs: [], rivals: [] }];
    for (const end of ends)
      answerers.push({
        candidate: end.candidate,
        needs: [...needs, ...end.needs],
        rivals: [...rivals, ...end.rivals],
      });
    if (needs.length === 0) break;
    rivals = [...rivals, needs];
  }
  return answerers;
}

/** Reports whether one request can reach both. */
function areCompatible(before: Answerer, after: Answerer): boolean {
  const met = new Set([...before.needs, ...after.needs]);
  if ([...met].some((key) => met.has(`!${key}`))) return false;
  return ![...before.rivals, ...after.rivals].some((needs) => needs.every((key) => met.has(key)));
}

/** Returns the paths that the routes of a host tell apart. */
function pathsOf(host: string, tables: readonly CandidatesByHost[]): ReadonlySet<string> {
  const candidates = tables.flatMap((table) =>
    hostsCovering(host).flatMap((outer) => table.get(outer) ?? []),
  );
  return new Set(
    candidates.flatMap(({ match: { path, conditions } }) => [
      path,
      ...conditions.flatMap(({ subject, test, value }) =>
        subject === 'path' && test !== 'pattern' ? [value] : [],
      ),
    ]),
  );
}

/** `sampled` may be the path of a third route, which keeps its requests. */
function handoverOf(host: string, sampled: string, before: Candidate, after: Candidate): Handover {
  const matches = [before.match, after.match];
  const isNamed = matches.some(({ conditions }) => conditions.some(({ value }) => value === sampled));
  const longer = before.match.path.length > after.match.path.length ? before : after;
  return { host, path: isNamed ? sampled : longer.match.path, before, after };
}

/** Limits the work for routes with many conditions, and for a change of a rule for all hosts. */
const MAX_PAIRS = 100_000;

/**
 * Returns the handovers on the hosts of `changed`, also from a route to itself. `isWhole` is false if there are too
 * many routes to compare.
 */
function handoversOf(
  before: RouteTable,
  after: RouteTable,
  changed: readonly WebMatch[],
): { readonly handovers: readonly Handover[]; readonly isWhole: boolean } {
  const [earlier, later] = [candidatesOf(before), candidatesOf(after)];
  const changedHosts = new Set(changed.map(({ host }) => host));
  const hosts = [...new Set([...earlier.keys(), ...later.keys()])].filter((host) =>
    hostsCovering(host).some((outer) => changedHosts.has(outer)),
  );
  const handovers: Handover[] = [];
  let pairs = 0;
  for (const host of hosts) {
    for (const path of pathsOf(host, [earlier, later])) {
      const samples = [...new Set([path || '/', `${path || '/'}#`, `${path}/#`])].flatMap((asked) =>
        (['https', 'http'] as const).map((scheme) => ({ scheme, host, path: asked })),
      );
      for (const sample of samples) {
        const [from, to] = [answerersOf(earlier, sample), answerersOf(later, sample)];
        pairs += 1 + from.length * to.length;
        if (pairs > MAX_PAIRS) return { handovers, isWhole: false };
        for (const one of from)
          for (const other of to)
            if (areCompatible(one, other))
              handovers.push(handoverOf(host, path, one.candidate, other.candidate));
      }
    }
  }
  return { handovers, isWhole: true };
}

export function changedIds(before: RouteTable, after: RouteTable): readonly string[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (id) => before.get(id)?.web !== after.get(id)?.web,
  );
}

/** Returns the handovers on all hosts of the services whose routes differ. */
export function changedHandovers(before: RouteTable, after: RouteTable): ReturnType<typeof handoversOf> {
  const changed = changedIds(before, after).flatMap((id) =>
    [before, after].flatMap((table) => table.get(id)?.web.routes.flatMap(({ matches }) => matches) ?? []),
  );
  return handoversOf(before, after, changed);
}

/** A service whose sites change their names has no request in common with before, but still has the same pages. */
export function renamedHandovers(before: RouteTable, after: RouteTable): readonly Handover[] {
  return changedIds(before, after).flatMap((id) => {
    const servedIn = (table: RouteTable) =>
      [...candidatesOf(new Map([...table].filter(([other]) => other === id))).values()]
        .flat()
        .filter(({ route, match }) => route.target !== undefined && match.scheme === 'https');
    const [earlier, later] = [servedIn(before), servedIn(after)];
    const without = (all: readonly Candidate[], others: readonly Candidate[]) =>
      all.filter(({ match }) => others.every((other) => other.match.host !== match.host));
    const ended = without(earlier, later);
    return without(later, earlier).flatMap((to) => {
      const { host, path } = to.match;
      const [from, ...others] = ended.filter(({ match }) => isSameAddress({ ...match, host }, to.match));
      const isClear = from !== undefined && others.every(({ route }) => !admitsMore(from.route, route));
      return isClear ? { host, path, before: from, after: to } : [];
    });
  });
}
