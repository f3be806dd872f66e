import { isWebService } from './ingress.ts';
// Compares the routes before and after a change. A protection only ends with a warning that names the site.

import type { ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { ingressOf, usesLabels } from './ingress.ts';
import { byPrecedence, hostsCovering, type ServiceMatch } from './priorities.ts';
import type { RouteTable, ServiceRoutes } from './route-table.ts';
import type { IgnoredLabels } from './traefik-labels.ts';

interface Candidate extends ServiceMatch {
  readonly service: ServiceRoutes;
  readonly route: WebRoute;
}

type CandidatesByHost = ReadonlyMap<string, readonly Candidate[]>;

function candidatesOf(table: RouteTable): CandidatesByHost {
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
  return byHost;
}

function hasPath({ path, pathKind }: WebMatch, asked: string): boolean {
  if (pathKind === 'exact') return asked === path;
  return pathKind === 'prefix' ? asked.startsWith(path) : `${asked}/`.startsWith(`${path}/`);
}

/** Stands for the requests that meet these conditions, and no others. */
type Sample = Pick<WebMatch, 'scheme' | 'host' | 'path' | 'conditions'>;

function winnerOf(
  candidates: CandidatesByHost,
  { scheme, host, path, conditions }: Sample,
): Candidate | undefined {
  const met = new Set(conditions.map((condition) => JSON.stringify(condition)));
  const isMet = (condition: WebMatch['conditions'][number]) =>
    condition.isNegated
      ? !met.has(JSON.stringify({ ...condition, isNegated: false }))
      : met.has(JSON.stringify(condition));
  const indexOf = ({ service, route }: Candidate) => service.web.routes.indexOf(route);
  return hostsCovering(host)
    .flatMap((outer) => candidates.get(outer) ?? [])
    .filter(({ match }) => match.scheme === scheme && hasPath(match, path) && match.conditions.every(isMet))
    .sort((one, other) => byPrecedence(one, other) || indexOf(one) - indexOf(other))[0];
}

/** Returns the route that answers in the end, after a redirect to HTTPS. */
function answererOf(candidates: CandidatesByHost, sample: Sample): Candidate | undefined {
  const winner = winnerOf(candidates, sample);
  const isRedirected =
    sample.scheme === 'http' && winner?.route.steps.some(({ https }) => https?.needsCertificate === false);
  return isRedirected ? winnerOf(candidates, { ...sample, scheme: 'https' }) : winner;
}

function protectionsOf({ steps }: WebRoute, match?: WebMatch): readonly string[] {
  const limitsClients = match?.conditions.some(
    ({ subject, isNegated }) => subject === 'client' && !isNegated,
  );
  return [
    ...(steps.some(({ password }) => password) ? ['password'] : []),
    ...(steps.some(({ allow }) => allow) || limitsClients ? ['allow list'] : []),
    ...(steps.some(({ login }) => login) ? ['login'] : []),
  ];
}

function siteOf({ host, path }: Pick<WebMatch, 'host' | 'path'>): string {
  return `${host || '*'}${path.replace(/\/$/, '')}`;
}

/** Returns what the loss is for a sample; undefined if there is none. */
function lossOf(before: Candidate | undefined, after: Candidate | undefined): string | undefined {
  if (before === undefined || after?.route.target === undefined) return undefined;
  const kept = protectionsOf(after.route, after.match);
  const who = `${kept.length === 0 ? 'everybody' : 'more clients'} can open`;
  const isOther = before.service.name !== after.service.name;
  if (before.route.refusal !== undefined) {
    const isSameRoute = !isOther && before.route.name === after.route.name;
    return isSameRoute && kept.length > 0
      ? undefined
      : `service "${after.service.name}" now gets requests that were refused: ${who}`;
  }
  const lost = protectionsOf(before.route, before.match).filter((name) => !kept.includes(name));
  if (lost.length === 0) return undefined;
  return isOther
    ? `service "${after.service.name}" now gets requests of service "${before.service.name}", without its ${lost.join(' and ')}: ${who}`
    : `service "${after.service.name}" loses its ${lost.join(' and ')}: ${who}`;
}

/** Limits the work for a change of a rule for all hosts. */
const MAX_SAMPLES = 20_000;

/** Returns requests for which the changed matches may decide. */
function* samplesOf(
  changed: readonly WebMatch[],
  tables: readonly CandidatesByHost[],
): Iterable<readonly [Sample, site: string]> {
  const hosts = new Set(changed.map(({ host }) => host));
  const all = new Set(tables.flatMap((table) => [...table.keys()]));
  for (const host of all) {
    const covering = hostsCovering(host);
    if (!covering.some((outer) => hosts.has(outer))) continue;
    const matches = tables
      .flatMap((table) => covering.flatMap((outer) => table.get(outer) ?? []))
      .map(({ match }) => match);
    const conditions = new Map(
      [[], ...matches.map((match) => match.conditions)].map((list) => [JSON.stringify(list), list]),
    );
    for (const path of new Set(matches.map((match) => match.path))) {
      // The path itself, one that begins with it, and one below it, which no rule can name.
      for (const asked of new Set([path || '/', `${path || '/'}#`, `${path}/#`]))
        for (const list of conditions.values())
          for (const scheme of ['https', 'http'] as const)
            yield [{ scheme, host, path: asked, conditions: list }, siteOf({ host, path })];
    }
  }
}

/** A service whose sites change their names at the same time has no request in common with before. */
function renamedLoss(
  before: ServiceRoutes | undefined,
  after: ServiceRoutes,
): readonly (readonly [string, string])[] {
  const served = ({ web }: ServiceRoutes) => web.routes.filter(({ target }) => target !== undefined);
  if (before === undefined) return [];
  const had = new Set(served(before).flatMap((route) => protectionsOf(route)));
  const kept = new Set(served(after).flatMap((route) => protectionsOf(route)));
  const lost = [...had].filter((name) => !kept.has(name));
  const known = new Set(before.web.routes.flatMap(({ matches }) => matches.map(siteOf)));
  const loss = `service "${after.name}" loses its ${lost.join(' and ')}: ${kept.size === 0 ? 'everybody' : 'more clients'} can open`;
  const sites = served(after).flatMap(({ matches }) => matches.map(siteOf));
  return lost.length === 0 ? [] : sites.filter((site) => !known.has(site)).map((site) => [loss, site]);
}

function changedIds(before: RouteTable, after: RouteTable): readonly string[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (id) => before.get(id)?.web !== after.get(id)?.web,
  );
}

/** Returns a warning for each protection that some requests no longer have. */
export function lostProtections(before: RouteTable, after: RouteTable): readonly string[] {
  const ids = changedIds(before, after);
  if (ids.length === 0) return [];
  const changed = ids.flatMap((id) =>
    [before, after].flatMap((table) => table.get(id)?.web.routes.flatMap(({ matches }) => matches) ?? []),
  );
  const [earlier, later] = [candidatesOf(before), candidatesOf(after)];
  const sites = new Map<string, Set<string>>();
  const add = (loss: string | undefined, site: string) =>
    loss && sites.set(loss, (sites.get(loss) ?? new Set()).add(site));
  let count = 0;
  for (const [sample, site] of samplesOf(changed, [earlier, later])) {
    if (++count > MAX_SAMPLES) {
      add(
        'there are too many routes to compare their protection: check with skep ingress ls who can open',
        site,
      );
      break;
    }
    add(lossOf(answererOf(earlier, sample), answererOf(later, sample)), site);
  }
  for (const id of ids) {
    const entry = after.get(id);
    for (const [loss, site] of entry === undefined ? [] : renamedLoss(before.get(id), entry)) add(loss, site);
  }
  return [...sites].map(([loss, names]) => `${loss} ${shortList([...names])}`);
}

function refusalOf({ rules }: ServiceRoutes, { name, matches, refusal }: WebRoute): string {
  const sites = [...new Set(matches.map(siteOf))];
  const subject = sites.length > 0 ? shortList(sites) : rules.get(name) || 'a site';
  return `${subject} will not be served${rules.has(name) ? ` (router ${name})` : ''}: ${refusal}`;
}

const MAX_SHOWN = 10;

function ignoredText({ labels, reason }: IgnoredLabels): string {
  if (labels.length === 0) return reason;
  const more = labels.length > MAX_SHOWN ? ` and ${labels.length - MAX_SHOWN} more` : '';
  const shown = `${labels.slice(0, MAX_SHOWN).join(', ')}${more}`;
  return `no effect of ${labels.length === 1 ? 'the label' : 'the labels'} ${shown}: ${reason}`;
}

/** Returns warnings about the routes of a service that are not served, and its labels without effect. */
export function routeWarnings(service: ServiceRoutes | undefined): readonly string[] {
  if (service === undefined) return [];
  const refused = service.web.routes.filter(({ refusal }) => refusal !== undefined);
  const more =
    refused.length > MAX_SHOWN
      ? [`${refused.length - MAX_SHOWN} more routes will not be served: see skep ingress ls`]
      : [];
  return [
    ...refused.slice(0, MAX_SHOWN).map((route) => refusalOf(service, route)),
    ...more,
    ...service.ignored.map(ignoredText),
  ];
}

/** Returns warnings about the sites that lose a protection, or are no longer served. `exceptIds` only get the former. */
export function tableChangeWarnings(
  before: RouteTable,
  after: RouteTable,
  exceptIds: ReadonlySet<string> = new Set(),
): readonly string[] {
  const stopped = changedIds(before, after).flatMap((id) => {
    const [earlier, service] = [before.get(id), after.get(id)];
    if (exceptIds.has(id) || earlier === undefined || service === undefined) return [];
    const wasServed = (name: string) =>
      earlier.web.routes.some((route) => route.name === name && route.refusal === undefined);
    return service.web.routes
      .filter(({ name, refusal }) => refusal !== undefined && wasServed(name))
      .map((route) => `service "${service.name}": ${refusalOf(service, route)}`);
  });
  const more =
    stopped.length > MAX_SHOWN
      ? [`${stopped.length - MAX_SHOWN} more routes will not be served: see skep ingress ls`]
      : [];
  return [...lostProtections(before, after), ...stopped.slice(0, MAX_SHOWN), ...more];
}

type Routed = Pick<ServiceSpec, 'ingress' | 'labels'>;

function storedProtections(spec: Routed | undefined): readonly string[] {
  const { users = [], allowed = [], login } = (spec && (ingressOf(spec) ?? spec.ingress)) ?? {};
  return [
    ...(users.length > 0 ? ['password'] : []),
    ...(allowed.length > 0 ? ['allow list'] : []),
    ...(login === undefined ? [] : ['login']),
  ];
}

/** Returns warnings about protections that no site has any more, but that the user may still count on. */
export function unusedProtections(spec: Routed, before: Routed | undefined): readonly string[] {
  const ingress = ingressOf(spec);
  if (!isWebService(spec)) {
    const removed = before?.ingress === undefined ? [] : storedProtections(before);
    return removed.length === 0
      ? []
      : [`its last domain takes its ${removed.join(' and ')} with it: a domain that you add later is public`];
  }
  if (ingress === undefined || usesLabels(spec)) return [];
  const kept = storedProtections(spec);
  const unused = storedProtections({ labels: spec.labels }).filter((name) => !kept.includes(name));
  const sites = shortList([...new Set(ingress.routes.map(siteOf))]);
  return unused.length === 0
    ? []
    : [
        `its own domains do not have the ${unused.join(' and ')} of its Traefik labels: ${kept.length === 0 ? 'everybody' : 'more clients'} can open ${sites}`,
      ];
}
