import { requireQuickHashes } from './access.ts';
import { patternFor } from './domain.ts';
// Turns the domains of a service (`--domain`, `x-ingress`) into routes.

import type {
  Ingress,
  IngressRoute,
  RouteSettings,
  WebMatch,
  WebRoute,
  WebStep,
  WebTarget,
} from '../domain/objects.ts';
import { failedPrecondition, SkepError } from '../errors.ts';
import { isSameData } from '../same-data.ts';
import { claimOf } from './domain.ts';

const SCHEMES = ['http', 'https'] as const;
/** A match with this priority only gets the requests that no other route wants. */
export const LOWEST_PRIORITY = Number.MIN_SAFE_INTEGER;

/** Finds the steps that depend on other services. Both methods throw a SkepError that says why there are none. */
export interface StepResolver {
  middleware(name: string): readonly WebStep[];
  login(login: { readonly address: string; readonly responseHeaders: readonly string[] }): WebStep;
}

const NO_OTHER_SERVICES: StepResolver = {
  middleware(name) {
    throw failedPrecondition(`the middleware "${name}" is not defined`);
  },
  login({ address }) {
    throw failedPrecondition(`no service answers the login at ${address}`);
  },
};

/** The settings of a service, or of one of its routes. */
export type WebSettings = Partial<RouteSettings>;

/**
 * Returns the length of Traefik's rule for the same requests, which is its default priority there. So the longest path
 * wins, and a wildcard only gets what no name gets.
 */
function defaultPriority({ host, path, exactPath }: Omit<IngressRoute, 'port'>): number {
  const forPath = (path === '' ? 0 : ` && PathPrefix('${path}')`.length) + (exactPath === true ? 0.5 : 0);
  return host.startsWith('*.') ? 2 + forPath / 10_000 : `Host('${host}')`.length + forPath;
}

function matchesOf(route: Omit<IngressRoute, 'port'>): readonly WebMatch[] {
  const isExact = route.exactPath === true;
  return SCHEMES.map((scheme) => ({
    scheme,
    host: route.host,
    path: isExact ? route.path || '/' : route.path,
    pathKind: isExact ? 'exact' : 'below',
    conditions: [],
    priority:
      route.move === undefined
        ? (route.priority ?? defaultPriority(route))
        : LOWEST_PRIORITY + route.path.length,
  }));
}

function headerSteps({ headers = [] }: WebSettings): readonly WebStep[] {
  return headers.length === 0 ? [] : [{ responseHeaders: { headers } }];
}

function requestHeaderSteps({ requestHeaders }: WebSettings): readonly WebStep[] {
  return requestHeaders === undefined ? [] : [{ requestHeaders: { headers: requestHeaders.items } }];
}

function allowSteps({ allowed = [] }: WebSettings): readonly WebStep[] {
  return allowed.length === 0 ? [] : [{ allow: { blocks: allowed } }];
}

function rateSteps({ rateLimit, ratePeriodMs }: WebSettings, counter: string): readonly WebStep[] {
  if (rateLimit === undefined) return [];
  if (ratePeriodMs === undefined) return [{ rate: { perSecond: rateLimit, counter } }];
  const burst = Math.max(1, Math.round((rateLimit * ratePeriodMs) / 1_000));
  return [{ rate: { perSecond: rateLimit, burst, counter } }];
}

function passwordSteps({ users = [] }: WebSettings, realm: string): readonly WebStep[] {
  requireQuickHashes(users);
  return users.length === 0 ? [] : [{ password: { users, realm } }];
}

function resolvedSteps(
  { login, loginHeaders, middlewares }: WebSettings,
  resolve: StepResolver,
): readonly WebStep[] {
  return [
    ...(login === undefined
      ? []
      : [resolve.login({ address: login, responseHeaders: loginHeaders?.items ?? [] })]),
    ...(middlewares?.items ?? []).flatMap((name) => resolve.middleware(name)),
  ];
}

function pathSteps({ path, stripPath, rewrite }: IngressRoute): readonly WebStep[] {
  if (stripPath === true) return [{ strip: { prefixes: [path], patterns: [] } }];
  if (rewrite === undefined) return [];
  if (path === '') return [{ addPrefix: rewrite }];
  const pattern = `^${patternFor(path)}(.*)$`;
  return [{ rewrite: { pattern, replacement: `${rewrite}\${1}` } }];
}

function asksForLogin(steps: readonly WebStep[]): boolean {
  return steps.some(({ password, login }) => password !== undefined || login !== undefined);
}

/**
 * A request has to pass the checks of both the service and the route. It has only one password, so the users of a
 * route are the only ones who can open it.
 */
function stepsOf(
  service: string,
  ingress: Ingress,
  route: IngressRoute,
  resolve: StepResolver,
): readonly WebStep[] {
  const own: WebSettings = route.settings ?? {};
  const { plainHttp, compress } = { ...ingress, ...own };
  const ownPassword = passwordSteps(own, claimOf(route));
  const steps = [
    ...[ingress, own].flatMap(allowSteps),
    ...rateSteps(ingress, ''),
    ...rateSteps(own, claimOf(route)),
    ...(ingress.maintenance === true ? [{ maintenance: true }] : []),
    ...(ownPassword.length > 0 ? ownPassword : passwordSteps(ingress, service)),
    ...[ingress, own].flatMap((settings) => resolvedSteps(settings, resolve)),
    ...[ingress, own].flatMap(requestHeaderSteps),
    ...pathSteps(route),
    ...(compress === true ? [{ compress }] : []),
  ];
  // Passwords are never requested over plain HTTP, unless the user asks for it.
  const https =
    plainHttp === true ? [] : [{ https: { status: 308, needsCertificate: !asksForLogin(steps) } }];
  return [...[own, ingress].flatMap(headerSteps), ...https, ...steps];
}

function withTargetSettings(target: WebTarget, settings: WebSettings, isHttpsOnly: boolean): WebTarget {
  const { stickyCookie, responseTimeoutMs, protocol = target.protocol } = settings;
  return {
    ...target,
    protocol,
    ...(stickyCookie === undefined ? {} : { stickyCookie, isCookieSecure: isHttpsOnly }),
    ...(responseTimeoutMs === undefined ? {} : { responseTimeoutMs }),
  };
}

/** Returns the route with the result of `serve`, or with the reason why there is none. */
function servedOrRefused(
  { name, matches }: Pick<WebRoute, 'name' | 'matches'>,
  serve: () => Pick<WebRoute, 'steps' | 'target'>,
): WebRoute {
  try {
    return { name, matches, ...serve() };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return { name, matches, steps: [], refusal: thrown.message };
  }
}

export function ownRoutes(
  service: string,
  ingress: Ingress,
  resolve = NO_OTHER_SERVICES,
): readonly WebRoute[] {
  const routes = ingress.routes.map((route) => {
    const settings = { ...ingress, ...route.settings };
    return servedOrRefused({ name: claimOf(route), matches: matchesOf(route) }, () => ({
      steps: stepsOf(service, ingress, route, resolve),
      target: withTargetSettings(
        { port: route.port, protocol: 'http' },
        settings,
        settings.plainHttp !== true,
      ),
    }));
  });
  return [...routes, ...redirectRoutes(ingress, ingress.routes[0]?.host)];
}

/** Returns the routes of `--domain-redirect`. `otherHost` is the first domain of the service. */
export function redirectRoutes(ingress: Ingress, otherHost: string | undefined): readonly WebRoute[] {
  if (otherHost === undefined || otherHost.startsWith('*.')) return [];
  return ingress.redirects.map((host) => ({
    name: host,
    matches: matchesOf({ host, path: '' }),
    steps: [...headerSteps(ingress), { otherHost }],
  }));
}

/** Adds the users and blocks of flags to the only step of their kind. */
function withOwnAccess(step: WebStep, { users = [], allowed = [] }: WebSettings): WebStep {
  const { password, allow } = step;
  if (allow !== undefined) return { allow: { blocks: [...new Set([...allow.blocks, ...allowed])] } };
  if (password === undefined) return step;
  const others = password.users.filter(({ name }) => !users.some((user) => user.name === name));
  requireQuickHashes([...others, ...users]);
  return { password: { ...password, users: [...others, ...users] } };
}

function labelStepsWith(
  labelled: readonly WebStep[],
  service: string,
  ingress: Ingress,
  resolve: StepResolver,
): readonly WebStep[] {
  const isSingle = (kind: keyof WebStep) => labelled.filter((step) => step[kind] !== undefined).length === 1;
  const { users = [], allowed = [], plainHttp, maintenance, compress } = ingress;
  const joined = { users: isSingle('password') ? users : [], allowed: isSingle('allow') ? allowed : [] };
  const checks = [
    ...(isSingle('allow') ? [] : allowSteps(ingress)),
    ...rateSteps(ingress, ''),
    ...(maintenance === true && !labelled.some(({ allow }) => allow !== undefined) ? [{ maintenance }] : []),
    ...(isSingle('password') ? [] : passwordSteps(ingress, service)),
    ...resolvedSteps(ingress, resolve),
  ];
  const kept = labelled
    .filter(({ https }) => plainHttp !== true || https === undefined)
    .filter(({ rate }) => ingress.rateLimit === undefined || rate === undefined)
    .map((step) => withOwnAccess(step, joined));
  // Clients that the labels do not allow do not see the maintenance page either.
  const afterAllow = kept.findLastIndex(({ allow }) => allow !== undefined) + 1;
  const paused =
    maintenance === true && afterAllow > 0 ? kept.toSpliced(afterAllow, 0, { maintenance }) : kept;
  const needsHttps = plainHttp !== true && (users.length > 0 || asksForLogin(checks));
  return [
    ...headerSteps(ingress),
    ...(needsHttps ? [{ https: { status: 308, needsCertificate: false } }] : []),
    ...checks,
    ...paused,
    ...requestHeaderSteps(ingress),
    ...(compress === true ? [{ compress }] : []),
  ];
}

/** Returns the matches, and for those that only exist for one scheme, the same for `scheme`. */
function alsoFor(scheme: WebMatch['scheme'], matches: readonly WebMatch[]): readonly WebMatch[] {
  const added = matches.map((match) => ({ ...match, scheme }));
  return [...matches, ...added.filter((match) => !matches.some((other) => isSameData(match, other)))];
}

/** Adds the settings of the `--domain-*` flags to a route from Traefik's labels. */
export function withOwnSettings(
  route: WebRoute,
  service: string,
  ingress: Ingress,
  resolve = NO_OTHER_SERVICES,
): WebRoute {
  if (route.refusal !== undefined) return route;
  const { target } = route;
  const { users = [], login, plainHttp } = ingress;
  const isRedirected = plainHttp !== true && (users.length > 0 || login !== undefined);
  // Plain HTTP goes to the route for HTTPS then, which has the protection of the site.
  if (plainHttp === true && isOnlyRedirect(route))
    return { ...route, matches: route.matches.map((match) => ({ ...match, priority: LOWEST_PRIORITY })) };
  if (target === undefined) return { ...route, steps: [...headerSteps(ingress), ...route.steps] };
  const secured = isRedirected && !isOnlyRedirect(route) ? alsoFor('https', route.matches) : route.matches;
  const matches = plainHttp === true ? alsoFor('http', route.matches) : secured;
  return servedOrRefused({ name: route.name, matches }, () => {
    const steps = labelStepsWith(route.steps, service, ingress, resolve);
    const isHttpsOnly =
      matches.every(({ scheme }) => scheme === 'https') || steps.some(({ https }) => https !== undefined);
    return { steps, target: withTargetSettings(target, ingress, isHttpsOnly) };
  });
}

/** Reports whether the route sends all its requests to HTTPS. It then usually lacks the protection of the site. */
function isOnlyRedirect({ matches, steps }: WebRoute): boolean {
  return matches.every(({ scheme }) => scheme === 'http') && steps.some(({ https }) => https !== undefined);
}
