import type { Ingress, IngressHeader, IngressRoute, ServiceSpec } from '../domain/objects.ts';
import { parseClients, parseLogin, requirePasswordHash } from '../ingress/access.ts';
import { claimOf, isHttpToken, parseHost, parsePath } from '../ingress/domain.ts';
import { ingressOf, keepsDomainSettings } from '../ingress/ingress.ts';
import type { WebSettings } from '../ingress/own-routes.ts';
import { isJob } from '../services/service-mode.ts';
import { invalid, quote, requireDuration, requireInteger, requireShortList } from '../text/requirements.ts';

/** The maximum number of routes per service, because every node stores all routes and certificates. */
const MAX_ROUTES = 200;
const MAX_RATE = 1_000_000;
const MAX_HEADER_LENGTH = 4_000;
const TOKEN_HELP = 'use up to 100 letters, digits, "-" and "_"';
/** HAProxy sets these headers for each connection. */
const CONNECTION_HEADERS = /^(?:connection|content-length|keep-alive|te|trailer|transfer-encoding|upgrade)$/i;

function requireHost(subject: string, host: string): void {
  const parsed = parseHost(host);
  if (parsed !== host) throw invalid(subject, `the domain ${quote(host)} must be written as ${parsed}`);
}

function validateRouteOptions(
  subject: string,
  { priority, rewrite, stripPath, settings }: IngressRoute,
): void {
  if (priority !== undefined)
    requireInteger(subject, 'priority', priority, { min: 1, max: Number.MAX_SAFE_INTEGER });
  if (rewrite !== undefined && stripPath === true)
    throw invalid(subject, 'it cannot have both strip-path and rewrite');
  if (rewrite !== undefined && (rewrite === '' || parsePath(rewrite) !== rewrite || rewrite.includes('$')))
    throw invalid(
      subject,
      `invalid path ${quote(rewrite)} for rewrite`,
      'use a path such as /v2, and %24 for "$"',
    );
  if (settings !== undefined) validateSettings(subject, settings);
}

function validateRoutes(subject: string, routes: readonly IngressRoute[]): void {
  if (routes.length > MAX_ROUTES)
    throw invalid(subject, `${routes.length} domains, more than the ${MAX_ROUTES} allowed`);
  const seen = new Set<string>();
  for (const route of routes) {
    const { host, path, port, stripPath } = route;
    requireHost(subject, host);
    if (parsePath(path) !== path)
      throw invalid(
        subject,
        `the path ${quote(path)} of the domain ${host} must be written as ${parsePath(path)}`,
      );
    requireInteger(subject, `port of the domain ${host}`, port, { min: 1, max: 65_535 });
    if (stripPath === true && path === '')
      throw invalid(subject, `the domain ${host} has strip-path, but no path`);
    validateRouteOptions(`${subject}: domain ${claimOf(route)}`, route);
    if (seen.has(claimOf(route))) throw invalid(subject, `the domain ${claimOf(route)} is given twice`);
    seen.add(claimOf(route));
  }
}

function validateRedirects(subject: string, ingress: Ingress, spec: ServiceSpec): void {
  requireShortList(subject, 'redirected domains', ingress.redirects);
  const routes = ingressOf(spec)?.routes ?? [];
  const seen = new Set<string>();
  for (const host of ingress.redirects) {
    requireHost(subject, host);
    if (host.startsWith('*.')) throw invalid(subject, `the redirected domain ${host} cannot be a wildcard`);
    if (routes.some((route) => route.host === host))
      throw invalid(subject, `the domain ${host} cannot be both served and redirected`);
    if (seen.has(host)) throw invalid(subject, `the redirected domain ${host} is given twice`);
    seen.add(host);
  }
  const [target] = routes;
  if (seen.size > 0 && target?.host.startsWith('*.') === true)
    throw invalid(
      subject,
      `requests cannot be redirected to ${target.host}, which is a wildcard`,
      'put a domain without a wildcard first',
    );
}

function validateHeaders(subject: string, headers: readonly IngressHeader[]): void {
  requireShortList(subject, 'headers', headers);
  for (const { name, value } of headers) {
    if (!isHttpToken(name)) throw invalid(subject, `invalid header name ${quote(name)}`, TOKEN_HELP);
    if (CONNECTION_HEADERS.test(name))
      throw invalid(subject, `the header ${name} cannot be set: the load balancer sets it`);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they would begin another header.
    if (/[\u0000-\u0008\u000a-\u001f\u007f]/.test(value) || value.length > MAX_HEADER_LENGTH)
      throw invalid(
        subject,
        `invalid value of the header ${name}`,
        `use one line of at most ${MAX_HEADER_LENGTH} characters`,
      );
  }
}

/** Validates the domains of a service and their settings. Throws INVALID_ARGUMENT. */
export function validateIngress(subject: string, spec: ServiceSpec): void {
  const { ingress, mode } = spec;
  if (ingress === undefined) return;
  if (isJob(mode)) throw invalid(subject, 'a job cannot have domains');
  validateRoutes(subject, ingress.routes);
  if (!keepsDomainSettings(spec))
    throw invalid(subject, 'the service has no domain', 'add one with --domain shop.example.com:8080');
  validateRedirects(subject, ingress, spec);
  validateSettings(subject, ingress);
}

function validateLogin(subject: string, { login, loginHeaders, middlewares }: WebSettings): void {
  if (login !== undefined && parseLogin(login) !== login)
    throw invalid(subject, `the login ${quote(login)} must be written as ${parseLogin(login)}`);
  if (login === undefined && loginHeaders !== undefined)
    throw invalid(subject, 'it has headers from a login, but no login', 'add the URL of the login service');
  validateHeaders(
    subject,
    (loginHeaders?.items ?? []).map((name) => ({ name, value: '' })),
  );
  requireShortList(subject, 'middlewares', middlewares?.items ?? []);
  for (const name of middlewares?.items ?? []) {
    if (!/^[\w.-]{1,200}(?:@\w{1,30})?$/.test(name))
      throw invalid(
        subject,
        `invalid middleware ${quote(name)}`,
        'give each name by itself, with letters, digits, "-" and "_"',
      );
  }
}

function validateSettings(subject: string, settings: WebSettings): void {
  const {
    users = [],
    allowed = [],
    rateLimit,
    ratePeriodMs,
    stickyCookie,
    responseTimeoutMs,
    headers,
    protocol,
  } = settings;
  requireShortList(subject, 'domain users', users);
  for (const { name, passwordHash } of users) {
    if (!/^[!#-&(-9;-[\]-~]{1,64}$/.test(name))
      throw invalid(
        subject,
        `invalid domain user ${quote(name)}`,
        'use up to 64 ASCII characters without spaces',
      );
    requirePasswordHash(name, passwordHash);
  }
  requireShortList(subject, 'allowed addresses', allowed);
  for (const block of allowed) {
    if (parseClients(block) !== block)
      throw invalid(subject, `the allowed address ${quote(block)} must be written as ${parseClients(block)}`);
  }
  if (rateLimit !== undefined && !(rateLimit > 0 && rateLimit <= MAX_RATE))
    throw invalid(subject, `the rate limit must be more than 0 and at most ${MAX_RATE} requests per second`);
  if (stickyCookie !== undefined && !isHttpToken(stickyCookie))
    throw invalid(subject, `invalid cookie name ${quote(stickyCookie)}`, TOKEN_HELP);
  if (responseTimeoutMs !== undefined) requireDuration(subject, 'domain-timeout', responseTimeoutMs, 1);
  if (ratePeriodMs !== undefined && ![60_000, 3_600_000].includes(ratePeriodMs))
    throw invalid(subject, 'the period of the rate limit must be a minute or an hour');
  if (protocol !== undefined && !['http', 'https', 'h2c'].includes(protocol))
    throw invalid(subject, `unknown protocol ${quote(protocol)}`, 'use http, https or h2c');
  validateHeaders(subject, headers ?? []);
  validateHeaders(subject, settings.requestHeaders?.items ?? []);
  validateLogin(subject, settings);
}
