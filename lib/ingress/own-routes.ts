// Turns the domains of a service (`--domain`, `x-ingress`) into routes.

import type { Ingress, IngressRoute, WebMatch, WebRoute, WebStep, WebTarget } from '../domain/objects.ts';
import { claimOf } from './domain.ts';

const SCHEMES = ['http', 'https'] as const;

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
    priority: defaultPriority(route),
  }));
}

function headerSteps({ headers = [] }: Ingress): readonly WebStep[] {
  return headers.length === 0 ? [] : [{ responseHeaders: { headers } }];
}

function stepsOf(service: string, ingress: Ingress, route: IngressRoute): readonly WebStep[] {
  const { users = [], allowed = [], rateLimit, plainHttp, maintenance } = ingress;
  return [
    ...headerSteps(ingress),
    // Passwords are never requested over plain HTTP, unless the user asks for it.
    ...(plainHttp === true ? [] : [{ https: { status: 308, needsCertificate: users.length === 0 } }]),
    ...(allowed.length === 0 ? [] : [{ allow: { blocks: allowed } }]),
    ...(rateLimit === undefined ? [] : [{ rate: { perSecond: rateLimit, counter: '' } }]),
    ...(maintenance === true ? [{ maintenance }] : []),
    ...(users.length === 0 ? [] : [{ password: { users, realm: service } }]),
    ...(route.stripPath === true ? [{ strip: { prefixes: [route.path], patterns: [] } }] : []),
  ];
}

function targetOf(
  { stickyCookie, plainHttp, responseTimeoutMs }: Ingress,
  { port }: IngressRoute,
): WebTarget {
  return {
    port,
    protocol: 'http',
    ...(stickyCookie === undefined ? {} : { stickyCookie, isCookieSecure: plainHttp !== true }),
    ...(responseTimeoutMs === undefined ? {} : { responseTimeoutMs }),
  };
}

export function ownRoutes(service: string, ingress: Ingress): readonly WebRoute[] {
  const routes = ingress.routes.map((route) => ({
    name: claimOf(route),
    matches: matchesOf(route),
    steps: stepsOf(service, ingress, route),
    target: targetOf(ingress, route),
  }));
  const otherHost = ingress.routes[0]?.host;
  if (otherHost === undefined || otherHost.startsWith('*.')) return routes;
  const redirects = ingress.redirects.map((host) => ({
    name: host,
    matches: matchesOf({ host, path: '' }),
    steps: [...headerSteps(ingress), { otherHost }],
  }));
  return [...routes, ...redirects];
}
