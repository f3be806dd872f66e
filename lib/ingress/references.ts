// Finds what a route names outside of its own service: middlewares, services of Traefik, and login services.

import type { IngressSpec, LoginStep, Service } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { quote } from '../text/requirements.ts';
import { ingressOf } from './ingress.ts';
import { middlewaresOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import type { RouterContext } from './traefik-routers.ts';

export type WebService = Pick<Service, 'id' | 'createdAtMs' | 'spec'>;

interface Definition {
  readonly service: WebService;
  readonly options: Options;
}

type Part = 'middlewares' | 'services';

function definitionsOf(
  services: readonly WebService[],
  part: Part,
): ReadonlyMap<string, readonly Definition[]> {
  const definitions = new Map<string, Definition[]>();
  for (const service of services) {
    for (const [name, options] of traefikLabelsOf(service.spec.labels)?.[part] ?? []) {
      const found = definitions.get(name) ?? [];
      found.push({ service, options });
      definitions.set(name, found);
    }
  }
  return definitions;
}

function namesOf(services: readonly WebService[]): string {
  return shortList(services.map(({ spec }) => spec.name).sort());
}

function isEnabled({ service }: Definition): boolean {
  return traefikLabelsOf(service.spec.labels)?.isEnabled === true;
}

function valuesOf({ options }: Definition): Readonly<Record<string, string>> {
  return Object.fromEntries([...options].map(([option, { value }]) => [option, value]));
}

/** Like Traefik, this uses none of several different definitions: one of them may protect less. */
function middlewareIn(
  definitions: readonly Definition[],
  name: string,
  ofSwarm: Options | undefined,
): Options | undefined {
  const [first, ...others] = definitions.filter(isEnabled);
  if (first === undefined) {
    if (ofSwarm !== undefined || definitions.length === 0) return ofSwarm;
    throw invalidArgument(
      `the middleware ${name} is defined by ${namesOf(definitions.map(({ service }) => service))}, which lacks the label traefik.enable=true`,
    );
  }
  const different = others.filter((other) => !isSameData(valuesOf(other), valuesOf(first)));
  if (different.length === 0) return first.options;
  const services = namesOf([first, ...different].map(({ service }) => service));
  throw invalidArgument(`the middleware ${name} has different definitions in ${services}`);
}

/** Returns the services that DNS gives this name to. Those that share a network with `user` come first. */
function servicesNamed(
  services: readonly WebService[],
  name: string,
  user: WebService,
): readonly WebService[] {
  const exact = services.filter(({ spec }) => spec.name.toLowerCase() === name);
  if (exact.length > 0) return exact;
  const withAlias = (isNear: (network: string) => boolean) =>
    services.filter(({ spec }) =>
      spec.task.networks.some(
        ({ target, aliases }) => isNear(target) && aliases.some((alias) => alias.toLowerCase() === name),
      ),
    );
  const near = withAlias((network) => user.spec.task.networks.some(({ target }) => target === network));
  return near.length > 0 ? near : withAlias(() => true);
}

type LoginService = Pick<LoginStep, 'serviceId' | 'target'>;

/** Returns the service that has the URL as a domain: the one with the longest path, and then the older one. */
function loginAtDomain(
  services: readonly WebService[],
  { hostname, pathname }: URL,
): LoginService | undefined {
  const candidates = services.flatMap((service) =>
    (ingressOf(service.spec)?.routes ?? [])
      .filter(({ host, path }) => host === hostname && `${pathname}/`.startsWith(`${path}/`))
      .map((route) => ({ service, route })),
  );
  const [best] = candidates.sort(
    (a, b) => b.route.path.length - a.route.path.length || a.service.createdAtMs - b.service.createdAtMs,
  );
  if (best === undefined) return undefined;
  const protocol = best.route.settings?.protocol ?? ingressOf(best.service.spec)?.protocol ?? 'http';
  return { serviceId: best.service.id, target: { port: best.route.port, protocol } };
}

function loginService(services: readonly WebService[], url: URL, user: WebService): LoginService {
  const reachable = services.filter(({ spec }) => ingressOf(spec) !== undefined);
  const [named, ...others] = servicesNamed(reachable, url.hostname.replace(/^tasks\./, ''), user);
  if (named !== undefined && others.length > 0)
    throw invalidArgument(
      `the login service ${url.hostname} can be ${namesOf([named, ...others])}: use its full name`,
    );
  const protocol = url.protocol === 'https:' ? 'https' : 'http';
  const port = Number(url.port || (protocol === 'https' ? 443 : 80));
  const found =
    named === undefined
      ? loginAtDomain(reachable, url)
      : ({ serviceId: named.id, target: { port, protocol } } as const);
  if (found !== undefined) return found;
  throw invalidArgument(
    `the login at ${url.hostname} must be a service of this swarm that has a domain, or Traefik's labels with a port`,
  );
}

/**
 * Returns the context for the routes of each service. `onUse` is called when the result depends on other services.
 */
export function createContexts(
  services: readonly WebService[],
  settings: IngressSpec | undefined,
): (user: WebService, onUse: () => void) => RouterContext {
  const found: Partial<Record<Part, ReturnType<typeof definitionsOf>>> = {};
  const definitions = (part: Part, name: string) => {
    found[part] ??= definitionsOf(services, part);
    return found[part].get(name) ?? [];
  };
  const middlewares = new Map<string, Options | undefined>();
  return (user, onUse) => ({
    entryPoints: settings?.entryPoints ?? {},
    hasTrustedProxies: (settings?.trustedProxies.length ?? 0) > 0,
    middleware(reference) {
      onUse();
      const { name, provider } = referenceOf(reference);
      const ofSwarm = settings === undefined ? undefined : middlewaresOf(settings.middlewares).get(name);
      if (provider !== '') return ofSwarm;
      if (!middlewares.has(name))
        middlewares.set(name, middlewareIn(definitions('middlewares', name), name, ofSwarm));
      return middlewares.get(name);
    },
    service(name) {
      onUse();
      const owners = definitions('services', name).filter(isEnabled);
      const [only] = owners;
      if (only !== undefined && owners.length === 1) return { id: only.service.id, options: only.options };
      throw invalidArgument(
        only === undefined
          ? `the label traefik.http.services.${name}.loadbalancer.server.port is missing`
          : `the service ${name} is defined by ${namesOf(owners.map(({ service }) => service))}`,
      );
    },
    loginAt(address) {
      onUse();
      if (!/^https?:\/\//i.test(address) || !URL.canParse(address))
        throw invalidArgument(`the address of the login, ${quote(address)}, is not a URL`);
      const url = new URL(address);
      return { ...loginService(services, url, user), host: url.host, path: `${url.pathname}${url.search}` };
    },
  });
}
