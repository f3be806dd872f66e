import type { IngressSpec, Labels } from '../domain/objects.ts';
import { hasAllOfIpv4 } from '../ingress/access.ts';
import { parseHost } from '../ingress/domain.ts';
import { ENTRY_POINT_KINDS, LABEL_SETTINGS, parseProxy } from '../ingress/swarm-settings.ts';
import { invalid, quote, requireOneOf, requireShortList, requireText } from '../text/requirements.ts';

const MAX_ENTRY_POINTS = 100;
const MAX_MIDDLEWARE_OPTIONS = 5_000;
const MAX_MIDDLEWARE_LENGTH = 256 * 1024;
const MAX_KEY_LENGTH = 300;

/** Routers list names with commas, and add the provider after `@`. In labels, a name ends at a dot. */
const NAME = /^[^\s\p{C}.,@=[\]]{1,100}$/u;
const NAME_HELP = 'use up to 100 letters, digits, "-" and "_"';

/** Throws INVALID_ARGUMENT unless routers can refer to a middleware by this name. */
export function requireMiddlewareName(subject: string, name: string): void {
  if (!NAME.test(name)) throw invalid(subject, `invalid middleware name ${quote(name)}`, NAME_HELP);
}

function validateProxies(subject: string, proxies: readonly string[]): void {
  requireShortList(subject, 'the list of trusted proxies', proxies);
  for (const proxy of proxies) {
    const block = parseProxy(proxy);
    if (block !== proxy)
      throw invalid(subject, `the trusted proxy ${quote(proxy)} must be written as ${block}`);
    if (hasAllOfIpv4(block)) {
      throw invalid(
        subject,
        `${block} cannot be a trusted proxy: every client could claim any address, and pass allow lists and rate limits`,
        'name only the addresses of your proxies',
      );
    }
  }
}

function validateEntryPoints(subject: string, entryPoints: Labels): void {
  const entries = Object.entries(entryPoints);
  if (entries.length > MAX_ENTRY_POINTS)
    throw invalid(subject, `${entries.length} entry points, more than the ${MAX_ENTRY_POINTS} allowed`);
  for (const [name, kind] of entries) {
    if (!NAME.test(name)) throw invalid(subject, `invalid entry point name ${quote(name)}`, NAME_HELP);
    if (name !== name.toLowerCase()) throw invalid(subject, `the entry point ${name} must be in lowercase`);
    requireOneOf(subject, `the entry point ${name}`, kind, ENTRY_POINT_KINDS);
  }
}

function validateMiddlewares(subject: string, middlewares: Labels): void {
  const entries = Object.entries(middlewares);
  const length = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  if (entries.length > MAX_MIDDLEWARE_OPTIONS || length > MAX_MIDDLEWARE_LENGTH) {
    throw invalid(
      subject,
      `the middlewares have ${entries.length} options with ${length} characters, but at most ${MAX_MIDDLEWARE_OPTIONS} with ${MAX_MIDDLEWARE_LENGTH} are allowed`,
    );
  }
  const seen = new Set<string>();
  for (const [key, value] of entries) {
    const [name = '', ...option] = key.split('.');
    requireMiddlewareName(subject, name);
    if (option.length === 0 || option.includes('') || /[\s\p{C}]/u.test(key) || key.length > MAX_KEY_LENGTH) {
      const problem = `the middleware ${name} has the invalid option ${quote(option.join('.'))}`;
      throw invalid(subject, problem, 'for example forwardauth.address');
    }
    if (seen.has(key.toLowerCase())) throw invalid(subject, `the middleware option ${key} is given twice`);
    seen.add(key.toLowerCase());
    requireText(subject, `the middleware option ${key}`, value);
  }
}

/** Throws INVALID_ARGUMENT. */
export function validateIngressSpec(subject: string, spec: IngressSpec): void {
  const { trustedProxies, entryPoints, middlewares, dashboardDomain, traefikLabels } = spec;
  if (traefikLabels !== undefined) requireOneOf(subject, '--traefik-labels', traefikLabels, LABEL_SETTINGS);
  validateProxies(subject, trustedProxies);
  validateEntryPoints(subject, entryPoints);
  validateMiddlewares(subject, middlewares);
  if (dashboardDomain === undefined) return;
  const host = parseHost(dashboardDomain);
  if (host !== dashboardDomain)
    throw invalid(subject, `the domain ${quote(dashboardDomain)} must be written as ${host}`);
  if (host.startsWith('*.'))
    throw invalid(subject, `the domain of the dashboard cannot be a wildcard: ${host}`);
}
