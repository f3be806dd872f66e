import type { Ingress, IngressRoute, Labels } from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { isSameData } from '../same-data.ts';
import { parseBoolean } from '../text/units.ts';
import { claimOf } from './domain.ts';
import { type Effects, type Options, readMiddleware } from './traefik-middlewares.ts';
import { isBelow, isHostOf, type Match, parseRule } from './traefik-rule.ts';

/** The name of the cookie for sticky sessions if the user specifies no name. */
export const DEFAULT_COOKIE = 'skep';

/** Labels without effect, and why. */
export interface IgnoredLabels {
  readonly labels: readonly string[];
  readonly reason: string;
}

export interface LabelledRoutes {
  /** Undefined when the labels make no route. */
  readonly ingress: Ingress | undefined;
  readonly ignored: readonly IgnoredLabels[];
}

/** Settings that only matter to Traefik itself. */
const IRRELEVANT = /^traefik\.(?:enable|constraint-label|(?:docker|swarm)\.(?:network|lbswarm))$/i;
const HTTP = /^traefik\.http\.(routers|services|middlewares)\.([^.]+)\.(.+)$/i;
const ROUTER = /^(?:rule|rulesyntax|entrypoints|middlewares|service|tls|tls\.certresolver|tls\.domains\b.*)$/;
const SERVICE =
  /^loadbalancer\.(?:server\.(?:port|scheme)|passhostheader|sticky|sticky\.cookie(?:\.(?:name|secure|httponly))?)$/;

/**
 * The conventional names of entry points for HTTP (`plain`) and HTTPS (`secure`). Labels cannot define entry points.
 */
const ENTRY_POINTS: Readonly<Record<string, EntryPoint>> = {
  web: 'plain',
  http: 'plain',
  insecure: 'plain',
  websecure: 'secure',
  https: 'secure',
  'web-secure': 'secure',
  secure: 'secure',
};

type EntryPoint = 'plain' | 'secure';
type Part = 'routers' | 'services' | 'middlewares';
type Groups = ReadonlyMap<string, Options>;

/** The labels of one service, by router, service and middleware. */
class LabelReader {
  readonly #parts: Readonly<Record<Part, Map<string, Map<string, { label: string; value: string }>>>> = {
    routers: new Map(),
    services: new Map(),
    middlewares: new Map(),
  };
  readonly #reasons = new Map<string, Set<string>>();

  constructor(labels: Labels) {
    for (const [label, value] of Object.entries(labels)) {
      if (!/^traefik\./i.test(label) || IRRELEVANT.test(label)) continue;
      const [, part = '', name = '', option = ''] = HTTP.exec(label)?.map((word) => word.toLowerCase()) ?? [];
      if (part === '') this.ignore(label, 'Skep has no such setting');
      else this.#add(part as Part, name, option, { label, value: value.trim() });
    }
  }

  #add(part: Part, name: string, option: string, item: { label: string; value: string }): void {
    const supportedOptions = part === 'routers' ? ROUTER : part === 'services' ? SERVICE : /./;
    // Skep always passes the Host header on to the tasks.
    const changesHost = option === 'loadbalancer.passhostheader' && parseBoolean(item.value) === false;
    if (changesHost || !supportedOptions.test(option)) this.ignore(item.label, 'Skep has no such setting');
    const group = this.#parts[part].get(name) ?? new Map();
    this.#parts[part].set(name, group.set(option, item));
  }

  get routers(): readonly (readonly [string, Options])[] {
    return [...this.#parts.routers].sort(([left], [right]) => (left < right ? -1 : 1));
  }

  get services(): Groups {
    return this.#parts.services;
  }

  get middlewares(): Groups {
    return this.#parts.middlewares;
  }

  ignore(label: string, reason: string): void {
    this.#reasons.set(reason, (this.#reasons.get(reason) ?? new Set()).add(label));
  }

  get ignored(): readonly IgnoredLabels[] {
    return [...this.#reasons].map(([reason, labels]) => ({ labels: [...labels], reason }));
  }
}

/** Removes the provider from `name@swarm`. */
function withoutProvider(reference: string): string {
  return reference.trim().toLowerCase().split('@', 1)[0] ?? '';
}

/** Returns the name without its provider. Throws INVALID_ARGUMENT if the name is defined outside of the labels. */
function requireLocalName(reference: string): string {
  const [, provider = 'swarm'] = reference.trim().toLowerCase().split('@');
  if (provider === 'swarm' || provider === 'docker') return withoutProvider(reference);
  throw invalidArgument(`${reference.trim()} is defined outside of the labels`);
}

function namesOf(text: string | undefined): readonly string[] {
  return (text ?? '').split(',').flatMap((name) => (name.trim() === '' ? [] : [name]));
}

const MAX_CHAIN = 5;
/** Nested chains multiply, so a few short labels could name millions of middlewares. */
const MAX_MIDDLEWARES = 200;

function effectsOf(
  reader: LabelReader,
  text: string | undefined,
  entryPoints: readonly EntryPoint[],
  depth = 0,
  visited = { count: 0 },
): readonly Effects[] {
  if (depth > MAX_CHAIN) throw invalidArgument('the middleware chains form a cycle or are nested too deeply');
  return namesOf(text).flatMap((reference) => {
    if (++visited.count > MAX_MIDDLEWARES)
      throw invalidArgument(
        `the router has more than ${MAX_MIDDLEWARES} middlewares, with those of its chains`,
      );
    // Accept an undefined redirect to HTTPS, because many stacks define it only in the labels of Traefik itself.
    const isRedirect = !entryPoints.includes('secure') && /redirect|https/i.test(reference);
    const options = reader.middlewares.get(
      isRedirect ? withoutProvider(reference) : requireLocalName(reference),
    );
    if (options === undefined && isRedirect) return [{ redirectsToHttps: true }];
    if (options === undefined)
      throw invalidArgument(`the middleware ${reference.trim()} is not in the same labels`);
    const chain = options.get('chain.middlewares');
    if (chain !== undefined) return effectsOf(reader, chain.value, entryPoints, depth + 1, visited);
    return [readMiddleware(options, (label) => reader.ignore(label, 'Skep has no such setting'))];
  });
}

/** Returns the port of the service that a router uses. Throws INVALID_ARGUMENT. */
function portOf(reader: LabelReader, router: Options): number {
  const named = router.get('service')?.value;
  const names = named === undefined ? [...reader.services.keys()] : [requireLocalName(named)];
  if (names.length > 1) throw invalidArgument('the router does not name one of the services');
  const service = reader.services.get(names[0] ?? '');
  const scheme = service?.get('loadbalancer.server.scheme')?.value.toLowerCase() ?? 'http';
  if (scheme !== 'http') throw invalidArgument(`tasks must use http, not ${scheme}`);
  const port = service?.get('loadbalancer.server.port')?.value ?? '';
  const number = /^\d{1,5}$/.test(port) ? Number(port) : 0;
  if (number >= 1 && number <= 65_535) return number;
  throw invalidArgument('the label traefik.http.services.NAME.loadbalancer.server.port is missing');
}

/** Returns a router's entry points. Any TLS setting makes them all `secure`; otherwise the default is `plain`. */
function entryPointsOf(router: Options): readonly EntryPoint[] {
  const isSecure = [...router].some(
    ([option, { value }]) => option.startsWith('tls') && parseBoolean(value) !== false,
  );
  const names = namesOf(router.get('entrypoints')?.value);
  if (names.length === 0) return [isSecure ? 'secure' : 'plain'];
  const entryPoints = names.map((name) => {
    const entryPoint = Object.hasOwn(ENTRY_POINTS, name.trim().toLowerCase())
      ? ENTRY_POINTS[name.trim().toLowerCase()]
      : undefined;
    if (entryPoint === undefined)
      throw invalidArgument(
        `the entry point ${name.trim()} is neither web (port 80) nor websecure (port 443)`,
      );
    return isSecure ? 'secure' : entryPoint;
  });
  return [...new Set(entryPoints)];
}

interface SupportedRouter {
  readonly routes: readonly IngressRoute[];
  readonly entryPoints: readonly EntryPoint[];
  readonly settings: Pick<Ingress, 'users' | 'allowed' | 'rateLimit' | 'headers'>;
  /** Hosts that are redirected, and where to. */
  readonly redirects: ReadonlyMap<string, string>;
}

/** Returns the routes for a match. The prefixes in `strippedPaths` are removed from requests. */
function routesFor(
  { path, isExact }: Match,
  host: string,
  port: number,
  strippedPaths: readonly string[],
): IngressRoute[] {
  const first: IngressRoute = { host, path, port, ...(isExact ? { exactPath: true } : {}) };
  const routes = [first];
  for (const strip of strippedPaths) {
    if (strip === '') continue;
    if (strip === path) routes[0] = { ...first, stripPath: true };
    else if (isBelow(strip, path) && !isExact) routes.push({ host, path: strip, port, stripPath: true });
    else if (isBelow(path, strip))
      throw invalidArgument(`only the whole path ${path} can be stripped, not ${strip}`);
  }
  return routes;
}

/** Combines the effects of the middlewares. Throws INVALID_ARGUMENT if there are two of the same kind. */
function settingsOf(effects: readonly Effects[]): SupportedRouter['settings'] {
  for (const key of ['users', 'allowed'] as const) {
    if (effects.filter((effect) => effect[key] !== undefined).length > 1)
      throw invalidArgument('a router cannot have two middlewares of the same kind');
  }
  const headers = effects.flatMap((effect) => effect.headers ?? []);
  const { users, allowed, rateLimit }: Effects = Object.assign({}, ...effects);
  return {
    ...(users === undefined ? {} : { users }),
    ...(allowed === undefined ? {} : { allowed }),
    ...(rateLimit === undefined ? {} : { rateLimit }),
    ...(headers.length === 0 ? {} : { headers }),
  };
}

/** Reads a router; undefined when it only redirects to HTTPS, which Skep does anyway. Throws INVALID_ARGUMENT. */
function readRouter(
  reader: LabelReader,
  router: Options,
  matches: readonly Match[],
  entryPoints: readonly EntryPoint[],
): SupportedRouter | undefined {
  // Throws for services that the labels do not define, such as the dashboard of Traefik.
  requireLocalName(router.get('service')?.value ?? '');
  const tlsOptions = router.get('tls.options')?.value ?? '';
  if (!['', 'default'].includes(withoutProvider(tlsOptions)))
    throw invalidArgument(
      `its TLS options ${tlsOptions} may ask clients for a certificate, which Skep cannot do`,
    );
  const effects = effectsOf(reader, router.get('middlewares')?.value, entryPoints);
  const isOnlyRedirect = effects.some(({ redirectsToHttps }) => redirectsToHttps === true);
  const usedEntryPoints = isOnlyRedirect
    ? entryPoints.filter((entryPoint) => entryPoint === 'secure')
    : entryPoints;
  if (usedEntryPoints.length === 0) return undefined;
  const port = portOf(reader, router);
  const strippedPaths = effects.flatMap(({ strip }) => strip ?? []);
  const redirects = new Map<string, string>();
  const routes = matches.flatMap((match) => {
    const { host } = match;
    if (host === undefined) throw invalidArgument('the rule has no Host');
    const target = host.startsWith('*.')
      ? undefined
      : effects.flatMap(({ redirect }) => redirect?.(host) ?? [])[0];
    if (target !== undefined) redirects.set(host, target);
    return target === undefined ? routesFor(match, host, port, strippedPaths) : [];
  });
  return { routes, entryPoints: usedEntryPoints, settings: settingsOf(effects), redirects };
}

/** The requests that unsupported routers match. No other route may serve these requests instead. */
type UnsupportedRequests = readonly { readonly match: Match; readonly entryPoints: readonly EntryPoint[] }[];

function isUnsupported(
  unsupported: UnsupportedRequests,
  entryPoint: EntryPoint,
  { host, path }: IngressRoute,
): boolean {
  return unsupported.some(
    ({ match, entryPoints }) =>
      entryPoints.includes(entryPoint) &&
      (match.host === undefined || isHostOf(match.host, host) || isHostOf(host, match.host)) &&
      isBelow(match.path, path),
  );
}

/** A route with the entry points that lead to it. */
interface RouteOfRouter {
  readonly route: IngressRoute;
  readonly entryPoints: readonly EntryPoint[];
  /** The label that contains the router's rule. */
  readonly label: string;
}

interface LabelledRouter extends SupportedRouter {
  readonly label: string;
  readonly matches: readonly Match[];
}

/** Reads all routers. For unsupported routers, records the ignored labels and the requests that they match. */
function readRouters(reader: LabelReader): {
  readonly supported: readonly LabelledRouter[];
  readonly unsupported: UnsupportedRequests;
} {
  const supported: LabelledRouter[] = [];
  const unsupported: { match: Match; entryPoints: readonly EntryPoint[] }[] = [];
  for (const [, router] of reader.routers) {
    const rule = router.get('rule');
    const label = rule?.label ?? [...router.values()][0]?.label ?? '';
    const { matches, problem } = parseRule(rule?.value ?? '');
    // An unknown entry point is a port that Skep does not serve, so this list stays empty for it.
    let entryPoints: readonly EntryPoint[] = [];
    try {
      if (rule === undefined) throw invalidArgument('the router has no rule');
      entryPoints = entryPointsOf(router);
      if (problem !== undefined) throw invalidArgument(`the rule is not supported: ${problem}`);
      const found = readRouter(reader, router, matches, entryPoints);
      if (found !== undefined) supported.push({ ...found, label, matches });
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      reader.ignore(label, thrown.message);
      unsupported.push(...matches.map((match) => ({ match, entryPoints })));
    }
  }
  return { supported, unsupported };
}

/** Returns the settings that most routes share, because Skep has only one set of settings per service. */
function commonSettings(routers: readonly LabelledRouter[]): SupportedRouter['settings'] {
  const count = ({ settings }: LabelledRouter): number =>
    routers.reduce(
      (sum, candidate) => sum + (isSameData(candidate.settings, settings) ? candidate.routes.length : 0),
      0,
    );
  let best: LabelledRouter | undefined;
  for (const router of routers) if (best === undefined || count(router) > count(best)) best = router;
  return best?.settings ?? {};
}

function supportedRoutes(
  reader: LabelReader,
  routers: readonly LabelledRouter[],
  unsupported: UnsupportedRequests,
): readonly RouteOfRouter[] {
  const byAddress = new Map<string, RouteOfRouter>();
  for (const { routes, entryPoints, label } of routers) {
    for (const route of routes) {
      const key = claimOf(route);
      const existing = byAddress.get(key);
      if (existing !== undefined && !isSameData(existing.route, route))
        reader.ignore(label, 'another router of the service has the same rule');
      else
        byAddress.set(key, {
          route,
          entryPoints: [...new Set([...(existing?.entryPoints ?? []), ...entryPoints])],
          label,
        });
    }
  }
  return [...byAddress.values()].filter(({ route, entryPoints, label }) => {
    // Skep serves every route over HTTPS too, so an unsupported HTTPS router always conflicts with the route.
    const isFree =
      !isUnsupported(unsupported, 'secure', route) &&
      entryPoints.some((entryPoint) => !isUnsupported(unsupported, entryPoint, route));
    if (!isFree) reader.ignore(label, 'some of its requests belong to a router that is not supported');
    return isFree;
  });
}

/** Returns the redirected hosts and their target. A redirect to a host without a route is recorded as ignored. */
function redirectsOf(
  reader: LabelReader,
  routers: readonly LabelledRouter[],
  routes: readonly RouteOfRouter[],
): { readonly hosts: readonly string[]; readonly target: string | undefined } {
  const hosts: string[] = [];
  let target: string | undefined;
  for (const { redirects, label } of routers) {
    for (const [host, next] of redirects) {
      const isServed = routes.some(({ route }) => route.host === next);
      if (!isServed || (target !== undefined && target !== next))
        reader.ignore(label, `the service cannot redirect ${host} to ${next}`);
      else if (!hosts.includes(host)) hosts.push(host);
      if (isServed) target ??= next;
    }
  }
  return { hosts, target };
}

function cookieOf({ services }: LabelReader): string | undefined {
  for (const options of services.values()) {
    const name = options.get('loadbalancer.sticky.cookie.name')?.value;
    if (name !== undefined) return name;
    const isSticky = parseBoolean(options.get('loadbalancer.sticky.cookie')?.value ?? '');
    if (isSticky === true) return DEFAULT_COOKIE;
  }
  return undefined;
}

/** Returns the routes that the Traefik labels of a service define, as far as Skep supports them. */
export function readLabels(labels: Labels): LabelledRoutes {
  const enabled = Object.entries(labels).find(([label]) => label.toLowerCase() === 'traefik.enable')?.[1];
  if (enabled !== undefined && parseBoolean(enabled.trim()) === false)
    return { ingress: undefined, ignored: [] };
  const reader = new LabelReader(labels);
  const { supported, unsupported } = readRouters(reader);
  const settings = commonSettings(supported.filter(({ routes }) => routes.length > 0));
  const usedRouters = supported.filter((router) => {
    const isSame = router.routes.length === 0 || isSameData(router.settings, settings);
    if (!isSame) reader.ignore(router.label, 'all routers of a service must have the same middlewares');
    return isSame;
  });
  const otherRouters = supported.filter((router) => !usedRouters.includes(router));
  const all = [
    ...unsupported,
    ...otherRouters.flatMap(({ matches, entryPoints }) => matches.map((match) => ({ match, entryPoints }))),
  ];
  const routes = supportedRoutes(reader, usedRouters, all);
  const { hosts, target } = redirectsOf(reader, usedRouters, routes);
  const cookie = cookieOf(reader);
  const isPlain = routes.every(
    ({ route, entryPoints }) => entryPoints.includes('plain') && !isUnsupported(all, 'plain', route),
  );
  // Redirects lead to the host of the first route, so the routes of the redirect target go first.
  const first = routes.filter(({ route }) => route.host === target);
  const ingress: Ingress = {
    routes: [...new Set([...first, ...routes])].map(({ route }) => route),
    redirects: hosts,
    // Passwords are never requested over plain HTTP.
    ...(isPlain && settings.users === undefined ? { plainHttp: true } : {}),
    ...settings,
    ...(cookie === undefined ? {} : { stickyCookie: cookie }),
  };
  return { ingress: routes.length === 0 ? undefined : ingress, ignored: reader.ignored };
}
