// Turns the routers in the labels of a service into routes. What Skep cannot enforce is not served, but still claims
// its requests, so that no other route gets them without its protection.

import type { Labels, WebRoute, WebStep, WebTarget } from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import { isHttpToken } from './domain.ts';
import type { RankedMatch } from './priorities.ts';
import {
  DEFAULT_COOKIE,
  type IgnoredLabels,
  listOf,
  NO_SUCH_SETTING,
  type Options,
  referenceOf,
  type TraefikLabels,
} from './traefik-labels.ts';
import { type MiddlewareContext, readMiddleware } from './traefik-middlewares.ts';
import { type Match, parseRule } from './traefik-rule.ts';

/** What routers need from the rest of the swarm. The functions throw a SkepError that says why they cannot answer. */
export interface RouterContext extends Pick<MiddlewareContext, 'hasTrustedProxies'> {
  /** `definition` is the middleware that contains the address, or the name below; without it, the service does. */
  readonly loginAt: (address: string, definition?: Options) => ReturnType<MiddlewareContext['loginAt']>;
  /** As in `IngressSpec`. */
  readonly entryPoints: Labels;
  /** What an entry point stands for that has no usual name and is not declared; undefined = it is refused. */
  readonly otherEntryPoints?: EntryPoint;
  /** Returns a middleware that the service does not define itself; undefined if nobody does. */
  readonly middleware: (reference: string, definition?: Options) => Options | undefined;
  /** Returns a service of Traefik that the labels of another service define. */
  readonly service: (
    name: string,
    definition?: Options,
  ) => { readonly id: string; readonly options: Options };
}

export interface LabelledRoute extends WebRoute {
  readonly matches: readonly RankedMatch[];
  readonly rule: string;
  /** The service whose tasks get the requests; absent = the one with the labels. */
  readonly serviceId?: string;
}

export interface LabelledRoutes {
  readonly routes: readonly LabelledRoute[];
  readonly ignored: readonly IgnoredLabels[];
}

type EntryPoint = 'http' | 'https' | 'none';

const USUAL_ENTRY_POINTS: Readonly<Record<string, EntryPoint>> = {
  web: 'http',
  http: 'http',
  insecure: 'http',
  websecure: 'https',
  https: 'https',
  'web-secure': 'https',
  secure: 'https',
};

const ROUTER_OPTION =
  /^(?:rule|rulesyntax|priority|service|(?:entrypoints|middlewares)(?:\[\d+\])?|tls|tls\.(?:certresolver|options|domains\b.*)|observability\..*)$/;
const SERVICE_OPTION =
  /^loadbalancer\.(?:server\.(?:port|scheme)|passhostheader|sticky|sticky\.cookie(?:\.(?:name|secure|httponly|samesite))?)$/;

const MAX_CHAIN = 5;
/** Nested chains multiply, so a few short labels could name millions of middlewares. */
const MAX_MIDDLEWARES = 200;
const MAX_ROUTERS = 200;

type Ignore = (label: string, reason?: string) => void;

/** How a router treats the two schemes. */
interface Schemes {
  /** `redirected`: Traefik's router takes plain HTTP, but its entry point probably redirected it. */
  readonly http: 'served' | 'redirected' | 'absent';
  readonly hasHttps: boolean;
  /** The entry points about which nothing is known. */
  readonly unknown: readonly string[];
}

function schemesOf(
  router: Options,
  { entryPoints, otherEntryPoints }: Pick<RouterContext, 'entryPoints' | 'otherEntryPoints'>,
): Schemes {
  const hasTls = [...router].some(
    ([key, { value }]) => key.startsWith('tls') && parseBoolean(value) !== false,
  );
  const names = listOf(router, 'entrypoints').map((name) => name.toLowerCase());
  const kindIn = (kinds: Labels, name: string) => (Object.hasOwn(kinds, name) ? kinds[name] : undefined);
  const kindOf = (name: string) =>
    kindIn(entryPoints, name) ?? kindIn(USUAL_ENTRY_POINTS, name) ?? otherEntryPoints;
  const kinds = names.length === 0 ? ['http', 'https'] : names.map(kindOf);
  const unknown = names.filter((name) => kindOf(name) === undefined);
  const hasHttps = kinds.includes('https') || (hasTls && kinds.includes('http'));
  if (hasTls || !kinds.includes('http')) return { http: 'absent', hasHttps, unknown };
  const named = names.length === 0 ? Object.keys(entryPoints) : names;
  const isDeclared = named.some((name) => kindIn(entryPoints, name) === 'http');
  return { http: isDeclared || !hasHttps ? 'served' : 'redirected', hasHttps, unknown };
}

/** Reports whether the router takes both schemes, and so is redirected to HTTPS unless the swarm declares otherwise. */
export function redirectsUnnamedHttp(router: Options): boolean {
  return schemesOf(router, { entryPoints: {} }).http === 'redirected';
}

/** Returns how requests reach the tasks of a service of Traefik. Throws INVALID_ARGUMENT. */
function targetOf(service: Options | undefined): WebTarget {
  const value = (option: string) => service?.get(`loadbalancer.${option}`)?.value;
  const port = /^\d{1,5}$/.test(value('server.port') ?? '') ? Number(value('server.port')) : 0;
  if (port < 1 || port > 65_535)
    throw invalidArgument('the label traefik.http.services.NAME.loadbalancer.server.port is missing');
  const protocol = value('server.scheme')?.toLowerCase() || 'http';
  if (protocol !== 'http' && protocol !== 'https' && protocol !== 'h2c')
    throw invalidArgument(`tasks must use http, https or h2c, not ${quote(protocol)}`);
  const isSticky = [...(service ?? [])].some(([option, { value: text }]) =>
    option.startsWith('loadbalancer.sticky.cookie.')
      ? true
      : option === 'loadbalancer.sticky.cookie' && parseBoolean(text) === true,
  );
  const target: WebTarget = { port, protocol, waitsForClient: true };
  if (!isSticky) return target;
  const stickyCookie = value('sticky.cookie.name') || DEFAULT_COOKIE;
  if (!isHttpToken(stickyCookie)) throw invalidArgument(`${quote(stickyCookie)} is not the name of a cookie`);
  const cookieSameSite = (['Strict', 'None'] as const).find(
    (word) => word.toLowerCase() === value('sticky.cookie.samesite')?.toLowerCase(),
  );
  return {
    ...target,
    stickyCookie,
    ...(cookieSameSite === undefined ? {} : { cookieSameSite }),
    isCookieSecure: parseBoolean(value('sticky.cookie.secure') ?? '') === true,
  };
}

function destinationOf(
  { services }: TraefikLabels,
  router: Options,
  context: RouterContext,
): Pick<LabelledRoute, 'target' | 'serviceId'> {
  const reference = router.get('service')?.value ?? '';
  const { name, provider } = referenceOf(reference);
  if (provider === 'internal' && name === 'noop') return {};
  if (provider === 'internal') throw invalidArgument(`${reference} is a part of Traefik itself`);
  if (provider !== '') throw invalidArgument(`the service ${reference} is defined outside of the labels`);
  if (name === '' && services.size > 1) throw invalidArgument('the router does not name one of the services');
  if (name === '' || services.has(name))
    return { target: targetOf(services.get(name) ?? [...services.values()][0]) };
  const { id, options } = context.service(name);
  return { target: targetOf(options), serviceId: id };
}

function pageServiceOf(
  reference: string,
  definition: Options,
  context: RouterContext,
): ReturnType<MiddlewareContext['serviceAt']> {
  const { name, provider } = referenceOf(reference);
  if (provider !== '') return undefined;
  try {
    const { id, options } = context.service(name, definition);
    const { port, protocol } = targetOf(options);
    return { serviceId: id, target: { port, protocol } };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return undefined;
  }
}

/** Returns the steps of middlewares, by their references. `own` has those of the service. Throws a SkepError. */
export function stepsOfMiddlewares(
  references: readonly string[],
  own: TraefikLabels | undefined,
  context: RouterContext,
  ignore: Ignore = () => undefined,
): readonly WebStep[] {
  let count = 0;
  const stepsOf = (reference: string, depth: number, chain?: Options): readonly WebStep[] => {
    if (depth > MAX_CHAIN)
      throw invalidArgument('the middleware chains form a cycle or are nested too deeply');
    if (++count > MAX_MIDDLEWARES)
      throw invalidArgument(
        `the router has more than ${MAX_MIDDLEWARES} middlewares, with those of its chains`,
      );
    const options = ownMiddleware(own, reference) ?? context.middleware(reference, chain);
    if (options === undefined)
      throw invalidArgument(
        `the middleware ${reference} is not defined: add it to the swarm with skep ingress middleware add`,
      );
    const isOfSwarm = options === context.middleware(`${referenceOf(reference).name}@file`);
    return readMiddleware(options, {
      ...context,
      ignore,
      serviceAt: (name) => pageServiceOf(name, options, context),
      loginAt: (address) => context.loginAt(address, options),
      stepsOf: (inner) => stepsOf(isOfSwarm ? swarmFirst(inner, context) : inner, depth + 1, options),
    });
  };
  return references.flatMap((reference) => stepsOf(reference, 0));
}

/** Makes a name without a provider stand for the swarm's middleware if there is one, so that no label can replace it. */
export function swarmFirst(reference: string, { middleware }: RouterContext): string {
  return reference.includes('@') || middleware(`${reference}@file`) === undefined
    ? reference
    : `${reference}@file`;
}

function ownMiddleware(own: TraefikLabels | undefined, reference: string): Options | undefined {
  const { name, provider } = referenceOf(reference);
  return provider === '' ? own?.middlewares.get(name) : undefined;
}

const TO_HTTPS: WebStep = { https: { status: 308, needsCertificate: false } };

export function mayBeRedirect(reference: string): boolean {
  return /redirect|https/i.test(reference);
}

function routerSteps(
  labels: TraefikLabels,
  router: Options,
  isOnlyPlain: boolean,
  context: RouterContext,
  ignore: Ignore,
): readonly WebStep[] {
  const references = listOf(router, 'middlewares');
  // Many stacks define their redirect to HTTPS only in the labels of Traefik itself.
  const redirect = references.find(
    (reference) =>
      isOnlyPlain &&
      mayBeRedirect(reference) &&
      (ownMiddleware(labels, reference) ?? context.middleware(reference)) === undefined,
  );
  if (redirect === undefined) return stepsOfMiddlewares(references, labels, context, ignore);
  if (!/https|ssl|tls|secure|^redirect(?:@|$)/i.test(redirect))
    ignore(
      router.get('middlewares')?.label ?? '',
      `${redirect} is not defined, and is taken for a redirect to HTTPS`,
    );
  return [TO_HTTPS];
}

/** Throws INVALID_ARGUMENT if the router may have a protection that Skep does not know. */
function requireUnderstood(
  { isEnabled, malformed }: TraefikLabels,
  router: Options,
  { unknown, http, hasHttps }: Schemes,
): void {
  if (isEnabled !== true) throw invalidArgument('the service lacks the label traefik.enable=true');
  const label = malformed[0] ?? [...router].find(([option]) => !ROUTER_OPTION.test(option))?.[1].label;
  if (label !== undefined) throw invalidArgument(`the label ${label} is unknown`);
  const tlsOptions = router.get('tls.options')?.value ?? '';
  if (!['', 'default'].includes(referenceOf(tlsOptions).name))
    throw invalidArgument(
      `its TLS options ${tlsOptions} may ask clients for a certificate, which Skep cannot do`,
    );
  if (http !== 'absent' || hasHttps) return;
  throw invalidArgument(
    unknown[0] === undefined
      ? 'its entry point is neither port 80 nor port 443'
      : `the entry point ${unknown[0]} is unknown: declare it with skep swarm update --entry-point-add ${unknown[0]}=https`,
  );
}

function priorityOf(router: Options, rule: string): Pick<RankedMatch, 'priority' | 'isDefault'> {
  const priority = Number(router.get('priority')?.value ?? '0');
  return priority !== 0 && Number.isFinite(priority)
    ? { priority }
    : { priority: new TextEncoder().encode(rule).length, isDefault: true };
}

/** Returns the matches of a router for its schemes. The other scheme is implied, unless the router only redirects. */
function withSchemes(
  matches: readonly Omit<RankedMatch, 'scheme'>[],
  { http, hasHttps }: Pick<Schemes, 'http' | 'hasHttps'>,
  isOnlyRedirect = false,
): readonly RankedMatch[] {
  const of = (scheme: RankedMatch['scheme'], isNamed: boolean) =>
    matches.map((match): RankedMatch => ({ ...match, scheme, ...(isNamed ? {} : { isImplied: true }) }));
  return [...(isOnlyRedirect ? [] : of('https', hasHttps)), ...of('http', http !== 'absent')];
}

function servedRoute(
  labels: TraefikLabels,
  [name, router]: readonly [string, Options],
  matches: readonly Omit<RankedMatch, 'scheme'>[],
  context: RouterContext,
  ignore: Ignore,
): Omit<LabelledRoute, 'name' | 'rule'> {
  const schemes = schemesOf(router, context);
  const own = routerSteps(labels, router, !schemes.hasHttps, context, ignore).map((step, index) =>
    step.rate === undefined ? step : { rate: { ...step.rate, counter: `${name}.${index}` } },
  );
  if (schemes.unknown.length > 0)
    ignore(
      router.get('entrypoints')?.label ?? '',
      `the entry point ${schemes.unknown.join(', ')} is not served`,
    );
  const redirectAt = schemes.hasHttps ? -1 : own.findIndex(({ https }) => https !== undefined);
  // Passwords are never requested over plain HTTP.
  const hasPassword = own
    .slice(0, redirectAt < 0 ? undefined : redirectAt)
    .some(({ password }) => password !== undefined);
  if (redirectAt >= 0)
    return {
      matches: withSchemes(matches, schemes, true),
      steps: hasPassword ? [TO_HTTPS] : own.slice(0, redirectAt + 1),
    };
  const isRedirected = schemes.http !== 'served' || hasPassword;
  if (schemes.http === 'served' && hasPassword && own[0]?.https === undefined)
    ignore('', `the router ${name} asks for a password, so plain HTTP is redirected to HTTPS`);
  const { target, serviceId } = destinationOf(labels, router, context);
  // A redirect of the router itself keeps its status.
  const needsStep = isRedirected && (own[0]?.https === undefined || schemes.http === 'absent');
  // What Traefik never served over plain HTTP is not served there while the certificate is missing either.
  const needsCertificate =
    schemes.http !== 'absent' && !hasPassword && own.every(({ login }) => login === undefined);
  const https = { https: { status: 308, needsCertificate } };
  const isCookieSecure = target?.stickyCookie !== undefined && isRedirected;
  return {
    matches: withSchemes(matches, schemes),
    steps: needsStep ? [https, ...own] : own,
    ...(target === undefined ? {} : { target: isCookieSecure ? { ...target, isCookieSecure } : target }),
    ...(serviceId === undefined ? {} : { serviceId }),
  };
}

/**
 * Returns the requests that a refused router keeps from other routes. A router that Traefik may not have served either
 * only claims them if it has middlewares, and loses against a router with the same priority.
 */
function claimsOf(
  labels: TraefikLabels,
  router: Options,
  matches: readonly Omit<RankedMatch, 'scheme'>[],
  context: RouterContext,
): readonly RankedMatch[] {
  const schemes = schemesOf(router, context);
  const isElsewhere = schemes.http === 'absent' && !schemes.hasHttps;
  if (isElsewhere && schemes.unknown.length === 0) return [];
  const isOfTraefik = referenceOf(router.get('service')?.value ?? '').provider === 'internal';
  const claimed = isOfTraefik ? matches.filter(({ host }) => host !== '') : matches;
  if (labels.isEnabled === true && !isElsewhere) return withSchemes(claimed, schemes);
  if (listOf(router, 'middlewares').length === 0) return [];
  const yielding = claimed.map((match) => ({ ...match, priority: match.priority - 0.75 }));
  return withSchemes(yielding, { http: 'served', hasHttps: true });
}

/** A rule that is not understood must not take the requests for all hosts, so it is limited to those of its service. */
function onOwnHosts(matches: readonly Match[], { routers }: TraefikLabels): readonly Match[] {
  if (matches.every(({ host }) => host !== '')) return matches;
  const all = [...routers.values()].slice(0, MAX_ROUTERS).flatMap((router) => ruleOf(router).matches);
  const hosts = [...new Set(all.map(({ host }) => host))].filter((host) => host !== '').slice(0, MAX_ROUTERS);
  const paths = [...new Set(matches.flatMap(({ host, path }) => (host === '' ? [path] : [])))];
  const shared = paths.length === 1 ? (paths[0] ?? '') : '';
  return [
    ...matches.filter(({ host }) => host !== ''),
    ...hosts.map((host): Match => ({ host, path: shared, pathKind: 'prefix', conditions: [] })),
  ];
}

const rules = new WeakMap<Options, ReturnType<typeof parseRule>>();

/** A rule in a misspelled label counts too, so that its router keeps its requests. */
function ruleTextOf(router: Options): string {
  const values = [...router].flatMap(([option, { value }]) => (ROUTER_OPTION.test(option) ? [] : [value]));
  return router.get('rule')?.value ?? values.find((value) => /\b(?:host|path)\w*\(/i.test(value)) ?? '';
}

function ruleOf(router: Options): ReturnType<typeof parseRule> {
  const text = ruleTextOf(router);
  const rule = rules.get(router) ?? (text === '' ? { matches: [] } : parseRule(text));
  rules.set(router, rule);
  return rule;
}

function routeOf(
  labels: TraefikLabels,
  [name, router]: readonly [string, Options],
  context: RouterContext,
  ignore: Ignore,
): LabelledRoute {
  const rule = ruleTextOf(router);
  const { matches: parsed, problem } = ruleOf(router);
  const priority = priorityOf(router, rule);
  const matches = (problem === undefined ? parsed : onOwnHosts(parsed, labels)).map((match) => ({
    ...match,
    ...priority,
  }));
  try {
    if (rule === '') throw invalidArgument('the router has no rule');
    if (labels.routers.size > MAX_ROUTERS)
      throw invalidArgument(`the service has more than ${MAX_ROUTERS} routers`);
    requireUnderstood(labels, router, schemesOf(router, context));
    if (problem !== undefined) throw invalidArgument(`the rule is not supported: ${problem}`);
    return { name, rule, ...servedRoute(labels, [name, router], matches, context, ignore) };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return {
      name,
      rule,
      matches: claimsOf(labels, router, matches, context),
      steps: [],
      refusal: thrown.message,
    };
  }
}

export function labelledRoutes(labels: TraefikLabels, context: RouterContext): LabelledRoutes {
  const reasons = new Map<string, Set<string>>();
  const ignore: Ignore = (label, reason = NO_SUCH_SETTING) => {
    reasons.set(reason, (reasons.get(reason) ?? new Set()).add(label));
  };
  for (const { labels: names, reason } of labels.ignored) for (const name of names) ignore(name, reason);
  for (const service of labels.services.values()) {
    for (const [option, { label, value }] of service) {
      const changesHost = option === 'loadbalancer.passhostheader' && parseBoolean(value) === false;
      if (changesHost)
        ignore(
          label,
          'the tasks get the Host of the request; headers.customrequestheaders.Host sets another',
        );
      if (!SERVICE_OPTION.test(option)) ignore(label);
    }
  }
  const routes = [...labels.routers].map((router) => routeOf(labels, router, context, ignore));
  return {
    routes,
    ignored: [...reasons].map(([reason, names]) => ({
      labels: [...names].filter((name) => name !== ''),
      reason,
    })),
  };
}
