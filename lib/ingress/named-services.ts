// Which services a name in a route may mean, and which of them is its login service.

import type { LoginStep, Service } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { shortList } from '../lists.ts';
import { STACK_LABEL } from '../text/labels.ts';
import { quote } from '../text/requirements.ts';
import { ingressOf } from './ingress.ts';

export type WebService = Pick<
  Service,
  'id' | 'createdAtMs' | 'spec' | 'prunedUntilMs' | 'leavesAtMs' | 'boundNames' | 'lendsTo'
>;

/** Returns the lowercase name of the stack; empty without one. */
export function stackKeyOf(service: WebService | undefined): string {
  return service?.spec.labels[STACK_LABEL]?.toLowerCase() ?? '';
}

/** Returns the place of a service as `WebPlaces` has it. */
export function webPlaceOf(service: WebService): string {
  return stackKeyOf(service) || `/${service.spec.name.toLowerCase()}`;
}

/** Reports whether a name of `writer`, or without one of the swarm, may mean the service. `sources` are those of the name. */
export function isTrusted(
  service: WebService,
  writer: WebService | undefined,
  sources: readonly string[] = [],
): boolean {
  if (service.lendsTo === undefined || sources.includes(webPlaceOf(service))) return true;
  return writer !== undefined && [webPlaceOf(service), ...service.lendsTo.items].includes(webPlaceOf(writer));
}

export function namesOf(services: readonly WebService[]): string {
  return shortList(services.map(({ spec }) => spec.name).sort());
}

/** A renamed login service runs beside its successor. It checks the logins until that is ready, and then leaves. */
export function isOnDuty(service: WebService, namesakes: readonly WebService[]): boolean {
  const rankOf = ({ prunedUntilMs, leavesAtMs }: WebService) =>
    leavesAtMs !== undefined ? -1 : Number(prunedUntilMs !== undefined);
  return !namesakes.some(
    (other) => rankOf(other) > rankOf(service) && stackKeyOf(other) === stackKeyOf(service),
  );
}

function hasAlias({ spec }: WebService, name: string, isNear: (network: string) => boolean): boolean {
  return spec.task.networks.some(
    ({ target, aliases }) => isNear(target) && aliases.some((alias) => alias.toLowerCase() === name),
  );
}

/**
 * Returns the services that a name stands for where `writer` wrote it; without one, it is in the swarm's settings. A
 * service of the same stack comes first, then the full name. An alias only counts in a network of the writer, because
 * many stacks have a service such as `auth`, and the wrong one may let everybody in.
 */
function servicesNamed(
  candidates: readonly WebService[],
  name: string,
  writer: WebService | undefined,
): readonly WebService[] {
  const stack = writer?.spec.labels[STACK_LABEL];
  const named = (full: string) =>
    candidates.filter(({ spec }) => spec.name.toLowerCase() === full.toLowerCase());
  const isNear = (network: string) =>
    writer?.spec.task.networks.some(({ target }) => target === network) ?? true;
  const aliased = candidates.filter((service) => hasAlias(service, name, isNear));
  const choices = [
    stack === undefined ? [] : named(`${stack}_${name}`),
    named(name),
    aliased.filter((service) => stack !== undefined && stackKeyOf(service) === stackKeyOf(writer)),
    aliased,
  ];
  const found = choices.find(({ length }) => length > 0) ?? [];
  return found.filter((service) => isOnDuty(service, found));
}

type LoginService = Pick<LoginStep, 'serviceId' | 'target' | 'sleeps'>;

function loginAt({ id, spec }: WebService, target: LoginStep['target']): LoginService {
  return { serviceId: id, target, ...(spec.autoscale?.minReplicas === 0 ? { sleeps: true } : {}) };
}

/** Without a port in the URL, the tasks have the only port of the service's domains, or the usual one. */
function portOf({ spec }: WebService, { port, protocol }: URL): number {
  const [only, ...others] = new Set(ingressOf(spec)?.routes.map((route) => route.port));
  if (port !== '') return Number(port);
  return protocol === 'https:' ? 443 : others.length === 0 && only !== undefined ? only : 80;
}

/** Returns the service that has the URL as a domain: that with the longest path, then the holder in a move, then the older. */
function loginAtDomain(
  services: readonly WebService[],
  { hostname, pathname }: URL,
): { readonly login: LoginService; readonly path: string } | undefined {
  const candidates = services.flatMap((service) =>
    (ingressOf(service.spec)?.routes ?? [])
      .filter(({ host, path }) => host === hostname && `${pathname}/`.startsWith(`${path}/`))
      .map((route) => ({ service, route })),
  );
  const yields = ({ service, route }: (typeof candidates)[number]) =>
    Number((route.move ?? service.leavesAtMs) !== undefined);
  const [best] = candidates.sort(
    (a, b) =>
      b.route.path.length - a.route.path.length ||
      yields(a) - yields(b) ||
      a.service.createdAtMs - b.service.createdAtMs,
  );
  if (best === undefined) return undefined;
  const protocol = best.route.settings?.protocol ?? ingressOf(best.service.spec)?.protocol ?? 'http';
  return { login: loginAt(best.service, { port: best.route.port, protocol }), path: best.route.path };
}

/** Returns the name in a login, and the function that finds its service for a writer. Both throw INVALID_ARGUMENT. */
export function loginFinder(services: readonly WebService[], address: string) {
  if (!/^https?:\/\//i.test(address) || !URL.canParse(address))
    throw invalidArgument(`the address of the login, ${quote(address)}, is not a URL`);
  const url = new URL(address);
  const name = url.hostname.replace(/^tasks\./, '');
  const reachable = services.filter(({ spec }) => ingressOf(spec) !== undefined);
  const candidates = reachable.filter(
    (service) =>
      `_${service.spec.name.toLowerCase()}`.endsWith(`_${name}`) || hasAlias(service, name, () => true),
  );
  const holders = reachable.filter(({ spec }) =>
    ingressOf(spec)?.routes.some(({ host }) => host === url.hostname),
  );
  const atDomain = loginAtDomain(holders, url);
  const protocol = url.protocol === 'https:' ? 'https' : 'http';
  const find = (writer: WebService | undefined) => {
    const [named, ...others] = servicesNamed(candidates, name, writer);
    const found =
      named === undefined ? atDomain?.login : loginAt(named, { port: portOf(named, url), protocol });
    if (found !== undefined && others.length === 0)
      return { named, login: { ...found, host: url.host, path: `${url.pathname}${url.search}` } };
    throw invalidArgument(
      candidates.length > 0
        ? `the login service ${url.hostname} could be ${namesOf(candidates)}: use its full name`
        : `the login at ${url.hostname} must be a service of this swarm that has a domain, or Traefik's labels with a port`,
    );
  };
  const possible = [...new Set([...candidates, ...holders])];
  return {
    name,
    find,
    possible,
    heldPath: atDomain?.path,
    isKnown: candidates.length > 0 || atDomain !== undefined,
  };
}
