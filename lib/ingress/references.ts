// Finds what a route names outside of its own service: middlewares, services of Traefik, and login services.

import type { BoundName, IngressSpec, LoginStep, Service } from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { STACK_LABEL } from '../text/labels.ts';
import { quote } from '../text/requirements.ts';
import { ingressOf } from './ingress.ts';
import { middlewaresOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import type { RouterContext } from './traefik-routers.ts';

export type WebService = Pick<Service, 'id' | 'createdAtMs' | 'spec' | 'leavesAtMs' | 'boundNames'>;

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
  return choices.find(({ length }) => length > 0) ?? [];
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
): LoginService | undefined {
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
  return loginAt(best.service, { port: best.route.port, protocol });
}

/** Returns the name in a login, and the function that finds its service for a writer. Both throw INVALID_ARGUMENT. */
function loginFinder(services: readonly WebService[], address: string) {
  if (!/^https?:\/\//i.test(address) || !URL.canParse(address))
    throw invalidArgument(`the address of the login, ${quote(address)}, is not a URL`);
  const url = new URL(address);
  const name = url.hostname.replace(/^tasks\./, '');
  const reachable = services.filter(({ spec }) => ingressOf(spec) !== undefined);
  const candidates = reachable.filter(
    (service) =>
      `_${service.spec.name.toLowerCase()}`.endsWith(`_${name}`) || hasAlias(service, name, () => true),
  );
  const atDomain = loginAtDomain(reachable, url);
  const protocol = url.protocol === 'https:' ? 'https' : 'http';
  const find = (writer: WebService | undefined) => {
    const [named, ...others] = servicesNamed(candidates, name, writer);
    const found = named === undefined ? atDomain : loginAt(named, { port: portOf(named, url), protocol });
    if (found !== undefined && others.length === 0)
      return { named, login: { ...found, host: url.host, path: `${url.pathname}${url.search}` } };
    throw invalidArgument(
      candidates.length > 0
        ? `the login service ${url.hostname} could be ${namesOf(candidates)}: use its full name`
        : `the login at ${url.hostname} must be a service of this swarm that has a domain, or Traefik's labels with a port`,
    );
  };
  return { name, find };
}

/** Returns `find` with a cache for its results and refusals. */
function remembering<Result>(find: (key: string) => Result): (key: string) => Result {
  const known = new Map<string, { readonly result: Result } | { readonly refusal: unknown }>();
  return (key) => {
    let outcome = known.get(key);
    if (outcome === undefined) {
      try {
        outcome = { result: find(key) };
      } catch (refusal) {
        outcome = { refusal };
      }
      known.set(key, outcome);
    }
    if ('refusal' in outcome) throw outcome.refusal;
    return outcome.result;
  };
}

/** Returns the functions that look a name up among these services, each name once. */
function createScope(services: readonly WebService[], ofSwarm: (name: string) => Options | undefined) {
  const parts = remembering((part) => definitionsOf(services, part as Part));
  const definitions = (part: Part, name: string) => parts(part).get(name) ?? [];
  return {
    parts,
    defines: (part: Part, name: string) => definitions(part, name).some(isEnabled),
    middleware: remembering((name) => middlewareIn(definitions('middlewares', name), name, ofSwarm(name))),
    service: remembering((name) => {
      const owners = definitions('services', name).filter(isEnabled);
      const [only] = owners;
      if (only !== undefined && owners.length === 1) return { id: only.service.id, options: only.options };
      throw invalidArgument(
        only === undefined
          ? `the label traefik.http.services.${name}.loadbalancer.server.port is missing`
          : `the service ${name} is defined by ${namesOf(owners.map((owner) => owner.service))}`,
      );
    }),
    logins: remembering((address) => loginFinder(services, address)),
  };
}

/** Returns the lowercase name of the stack; empty without one. */
export function stackKeyOf(service: WebService | undefined): string {
  return service?.spec.labels[STACK_LABEL]?.toLowerCase() ?? '';
}

export function isBound(service: WebService | undefined, { kind, stack, name }: BoundName): boolean {
  const items = service?.boundNames?.items ?? [];
  return items.some((one) => one.kind === kind && one.stack === stack && one.name === name);
}

/**
 * Returns the context for the routes of each service. A name means the stack of its writer first, and no other stack
 * once it is bound. `onOwnName` gets the names that need no other stack.
 */
export function createContexts(
  services: readonly WebService[],
  settings: IngressSpec | undefined,
): (user: WebService, onOwnName?: (name: BoundName) => void) => RouterContext {
  const ofSwarm = (name: string) => settings && middlewaresOf(settings.middlewares).get(name);
  const all = createScope(services, ofSwarm);
  const stacks = new Map<string, WebService[]>();
  for (const service of services) {
    const members = stacks.get(stackKeyOf(service)) ?? [];
    members.push(service);
    stacks.set(stackKeyOf(service), members);
  }
  const scopeOf = remembering((stack) => createScope(stacks.get(stack) ?? [], ofSwarm));
  let writers: ReadonlyMap<Options, WebService> | undefined;
  const writerOf = (definition: Options) => {
    writers ??= new Map(
      [...all.parts('middlewares').values()].flat().map(({ options, service }) => [options, service]),
    );
    return writers.get(definition);
  };
  return (user, onOwnName) => {
    const placeOf = (
      kind: 'middleware' | 'service' | 'login',
      name: string,
      definition: Options | undefined,
    ) => {
      const writer = definition === undefined ? user : writerOf(definition);
      const bound = { kind, stack: stackKeyOf(writer), name };
      const isOwn =
        isBound(user, bound) ||
        isBound(writer, bound) ||
        (kind !== 'login' && bound.stack !== '' && scopeOf(bound.stack).defines(`${kind}s`, name));
      if (isOwn) onOwnName?.(bound);
      return { writer, bound, scope: isOwn ? scopeOf(bound.stack) : all };
    };
    return {
      entryPoints: settings?.entryPoints ?? {},
      hasTrustedProxies: (settings?.trustedProxies.length ?? 0) > 0,
      middleware: (reference, definition) => {
        const { name, provider } = referenceOf(reference);
        if (provider !== '') return ofSwarm(name);
        const { bound, scope } = placeOf('middleware', name, definition);
        const found = scope.middleware(name);
        if (found !== undefined && found === ofSwarm(name)) onOwnName?.(bound);
        return found;
      },
      service: (name, definition) => placeOf('service', name, definition).scope.service(name),
      loginAt: (address, definition) => {
        const { name } = all.logins(address);
        const { writer, bound, scope } = placeOf('login', name, definition);
        const { login, named } = scope.logins(address).find(writer);
        if (bound.stack !== '' && stackKeyOf(named) === bound.stack) onOwnName?.(bound);
        return login;
      },
    };
  };
}

/** Reports whether a context gives the same answer as an earlier one. */
export type Lookup = (context: RouterContext) => boolean;

function outcomeOf(find: () => unknown): unknown {
  try {
    return find();
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return thrown.message;
  }
}

/** Returns a context that adds each question about other services to `lookups`. */
export function recording(context: RouterContext, lookups: Lookup[]): RouterContext {
  const record =
    <Key extends readonly unknown[], Result>(
      select: (from: RouterContext) => (...key: Key) => Result,
      isSame: (left: unknown, right: unknown) => boolean,
    ) =>
    (...key: Key): Result => {
      const outcome = outcomeOf(() => select(context)(...key));
      lookups.push((later) =>
        isSame(
          outcome,
          outcomeOf(() => select(later)(...key)),
        ),
      );
      return select(context)(...key);
    };
  return {
    ...context,
    middleware: record(({ middleware }) => middleware, Object.is),
    // These answers are new objects for each table, so their users are read again.
    service: record(({ service }) => service, Object.is),
    loginAt: record(({ loginAt }) => loginAt, isSameData),
  };
}
