// Describes routes as a list of domains with one set of settings. That is all that nodes of 0.3.0 understand.

import { RE2JS } from 're2js';
import type { Ingress, IngressRoute, WebMatch, WebRoute, WebStep } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { claimOf } from './domain.ts';

type Settings = Pick<Ingress, 'users' | 'allowed' | 'rateLimit' | 'headers' | 'maintenance'>;

function settingsOf({ steps }: WebRoute): Settings {
  const settings = steps.map(
    ({ password, allow, rate, maintenance }): Settings => ({
      ...(password && { users: password.users }),
      ...(allow && { allowed: allow.blocks }),
      ...(rate && { rateLimit: rate.perSecond }),
      ...(maintenance && { maintenance }),
    }),
  );
  const headers = steps.toReversed().flatMap(({ responseHeaders }) => responseHeaders?.headers ?? []);
  return { ...Object.assign({}, ...settings), ...(headers.length === 0 ? {} : { headers }) };
}

function trimmed(path: string): string {
  return path.replace(/\/+$/, '');
}

/** Returns the host to which a step sends all requests for `host`; undefined if there is none. */
function otherHostOf({ otherHost, redirect }: WebStep, host: string): string | undefined {
  if (redirect === undefined || host.startsWith('*.')) return otherHost;
  const replacement = redirect.replacement.replaceAll(/\$\{(\d+)\}/g, '$$$1');
  try {
    const url = RE2JS.compile(redirect.pattern).matcher(`https://${host}/path`).replaceFirst(replacement);
    const [, next] = /^https?:\/\/([^/]+)\/path$/.exec(url) ?? [];
    return next === host ? undefined : next;
  } catch {
    // Go accepts replacements that this library does not, such as those with missing groups.
    return undefined;
  }
}

function domainsOf({ steps, target }: WebRoute, { host, path, pathKind }: WebMatch): readonly IngressRoute[] {
  const route = {
    host,
    path: trimmed(path),
    port: target?.port ?? 80,
    ...(pathKind === 'exact' && { exactPath: true }),
  };
  const stripped = steps
    .flatMap(({ strip }) => strip?.prefixes.map(trimmed) ?? [])
    .filter((prefix) => prefix !== '');
  const below = pathKind === 'exact' ? [] : stripped.filter((prefix) => prefix.startsWith(`${route.path}/`));
  return [
    stripped.includes(route.path) ? { ...route, stripPath: true } : route,
    ...below.map((prefix) => ({ ...route, path: prefix, stripPath: true })),
  ];
}

function uniqueDomains(domains: readonly IngressRoute[]): readonly IngressRoute[] {
  const byClaim = new Map<string, IngressRoute>();
  for (const domain of domains) if (!byClaim.has(claimOf(domain))) byClaim.set(claimOf(domain), domain);
  return [...byClaim.values()];
}

/** Returns the hosts and paths of the routes that reach tasks, with the settings that all of them have. */
export function flatRoutes(routes: readonly WebRoute[]): Ingress {
  const redirects = new Map<string, string>();
  const domains = routes.flatMap((route) =>
    route.matches.flatMap((match) => {
      if (match.host === '') return [];
      const [next] = route.steps.flatMap((step) => otherHostOf(step, match.host) ?? []);
      if (next !== undefined) redirects.set(match.host, next);
      return next !== undefined || route.target === undefined ? [] : domainsOf(route, match);
    }),
  );
  // Redirects lead to the host of the first domain.
  const first = [...redirects.values()].find((next) => domains.some(({ host }) => host === next));
  const served = routes.filter(({ target }) => target !== undefined);
  const [settings = {}, ...others] = served.map(settingsOf);
  const shared = Object.entries(settings).filter(([key, value]) =>
    others.every((other) => isSameData(other[key as keyof Settings], value)),
  );
  const { stickyCookie, responseTimeoutMs } = served[0]?.target ?? {};
  const plain = served.filter(({ steps }) => steps.every(({ https }) => https === undefined));
  const plainClaims = new Set(
    plain.flatMap((route) => route.matches.flatMap((match) => domainsOf(route, match))).map(claimOf),
  );
  const isPlain = domains.length > 0 && domains.every((domain) => plainClaims.has(claimOf(domain)));
  return {
    routes: uniqueDomains([...domains.filter(({ host }) => host === first), ...domains]),
    redirects: [...redirects].flatMap(([host, next]) =>
      next === first && !domains.some((domain) => domain.host === host) ? [host] : [],
    ),
    ...(isPlain ? { plainHttp: true } : {}),
    ...Object.fromEntries(shared),
    ...(stickyCookie === undefined ? {} : { stickyCookie }),
    ...(responseTimeoutMs === undefined ? {} : { responseTimeoutMs }),
  };
}

function hasOnlyFlatParts({ matches, steps, target, refusal }: WebRoute): boolean {
  const count = (kind: keyof WebStep) => steps.filter((step) => step[kind] !== undefined).length;
  return (
    refusal === undefined &&
    (target?.protocol ?? 'http') === 'http' &&
    matches.every(({ host, conditions }) => host === '' || conditions.length === 0) &&
    count('login') + count('rewrite') + count('addPrefix') === 0 &&
    count('password') <= 1 &&
    count('allow') <= 1
  );
}

/**
 * Returns the routes for nodes of 0.3.0, which never protect less than `routes`. Where these nodes cannot do that, the
 * service shows the maintenance page there, so that its requests reach no other service.
 */
export function earlierRouting(routes: readonly WebRoute[]): Ingress | undefined {
  // These nodes cannot close one path of a service, and the others must stay up.
  const relevant = routes.filter(
    ({ matches, isClosed }) => isClosed !== true && matches.some(({ host }) => host !== ''),
  );
  const guardsOf = (route: WebRoute) => [settingsOf(route).users, settingsOf(route).allowed];
  const model = relevant.find((route) => route.target !== undefined && hasOnlyFlatParts(route));
  const isFlat = (route: WebRoute) =>
    hasOnlyFlatParts(route) &&
    (route.target === undefined || isSameData(guardsOf(route), guardsOf(model ?? route)));
  const flat = flatRoutes(relevant.filter(isFlat));
  const claimed = relevant
    .filter((route) => !isFlat(route))
    .flatMap((route) => route.matches.flatMap((match) => (match.host === '' ? [] : domainsOf(route, match))));
  const isApart = ({ host, path }: IngressRoute) =>
    path === '' && flat.routes.every((other) => other.host !== host);
  if (claimed.every(isApart)) return flat.routes.length === 0 ? undefined : flat;
  return { routes: uniqueDomains([...flat.routes, ...claimed]), redirects: [], maintenance: true };
}
