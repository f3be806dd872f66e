// Finds what a route names outside of its own service: middlewares, services of Traefik, and login services.

import type { BoundName, IngressSpec, LoginStep, Service } from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { groupBy, shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { STACK_LABEL } from '../text/labels.ts';
import { quote } from '../text/requirements.ts';
import { ingressOf } from './ingress.ts';
import { middlewaresOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import { mayBeRedirect, type RouterContext } from './traefik-routers.ts';

export type WebService = Pick<
  Service,
  'id' | 'createdAtMs' | 'spec' | 'prunedUntilMs' | 'leavesAtMs' | 'boundNames'
>;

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

/** A renamed login service runs beside its successor. It checks the logins until that is ready, and then leaves. */
function isOnDuty(service: WebService, namesakes: readonly WebService[]): boolean {
  const rankOf = ({ prunedUntilMs, leavesAtMs }: WebService) =>
    leavesAtMs !== undefined ? -1 : Number(prunedUntilMs !== undefined);
  return !namesakes.some(
    (other) => rankOf(other) > rankOf(service) && stackKeyOf(other) === stackKeyOf(service),
  );
}

/** Only logins take turns: an earlier list of users or addresses would admit those who were removed. */
function definitionsOnDuty(definitions: readonly Definition[]): readonly Definition[] {
  if (!definitions.every(({ options }) => options.has('forwardauth.address'))) return definitions;
  const services = definitions.map(({ service }) => service);
  return definitions.filter(({ service }) => isOnDuty(service, services));
}

/** Like Traefik, this uses none of several different definitions: one of them may protect less. */
function middlewareIn(
  definitions: readonly Definition[],
  name: string,
  ofSwarm: Options | undefined,
): Options | undefined {
  const [first, ...others] = definitionsOnDuty(definitions.filter(isEnabled));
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
  return { name, find, isKnown: candidates.length > 0 || atDomain !== undefined };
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
    definers: (part: Part, name: string) =>
      definitions(part, name)
        .filter(isEnabled)
        .map(({ service }) => service),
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

type Name = Pick<BoundName, 'kind' | 'stack' | 'name'>;

export function findName(
  names: readonly BoundName[] | undefined,
  { kind, stack, name }: Name,
): BoundName | undefined {
  return names?.find((one) => one.kind === kind && one.stack === stack && one.name === name);
}

export function namesOfStacks(keys: readonly string[]): string {
  return shortList(keys.map((key) => (key === '' ? 'the services without a stack' : `stack ${key}`)));
}

function foundIn(name: Name, definers: readonly WebService[]): BoundName {
  const lenders = [...new Set(definers.map(stackKeyOf))].filter((stack) => stack !== name.stack);
  return { ...name, lenders: lenders.sort(), formerLenders: [] };
}

/** The text does not depend on other stacks, which could otherwise change the route. */
function lostName({ kind, name, stack, lenders }: BoundName): SkepError {
  const place = namesOfStacks(lenders.length > 0 ? lenders : [stack]);
  const [fault, otherName] =
    kind === 'login' ? ['has no service with a domain', 'its full name'] : ['is not defined', 'a new name'];
  return invalidArgument(
    `the ${kind} ${name} ${fault} in ${place}: if it has moved, use ${otherName}, or run skep stack deploy for this site as an admin`,
  );
}

function createScopes(services: readonly WebService[], ofSwarm: (name: string) => Options | undefined) {
  const all = createScope(services, ofSwarm);
  const members = groupBy(services, stackKeyOf);
  const scopes = remembering((key) =>
    createScope(
      key.split('\n').flatMap((stack) => members.get(stack) ?? []),
      ofSwarm,
    ),
  );
  let writers: ReadonlyMap<Options, WebService> | undefined;
  const writerOf = (definition: Options) => {
    writers ??= new Map(
      [...all.parts('middlewares').values()].flat().map(({ options, service }) => [options, service]),
    );
    return writers.get(definition);
  };
  return { all, writerOf, scopeOf: (...stacks: readonly string[]) => scopes(stacks.join('\n')) };
}

/**
 * Returns the context for the routes of each service. A name means the stack of its writer first, and once it is bound,
 * no other stacks than its lenders. `onFound` learns where each name is found.
 */
export function createContexts(
  services: readonly WebService[],
  settings: IngressSpec | undefined,
): (user: WebService, onFound?: (name: BoundName) => void) => RouterContext {
  const ofSwarm = (name: string) => settings && middlewaresOf(settings.middlewares).get(name);
  const { all, writerOf, scopeOf } = createScopes(services, ofSwarm);
  return (user, onFound) => {
    const placeOf = (
      kind: 'middleware' | 'service' | 'login',
      name: string,
      definition: Options | undefined,
    ) => {
      const writer = definition === undefined ? user : writerOf(definition);
      const stack = stackKeyOf(writer);
      const key = { kind, stack, name };
      const bound = findName(writer?.boundNames?.items, key) ?? findName(user.boundNames?.items, key);
      const isOwn = kind !== 'login' && stack !== '' && scopeOf(stack).definers(`${kind}s`, name).length > 0;
      const lenders = isOwn ? [] : bound?.lenders;
      return { writer, key, bound, scope: lenders === undefined ? all : scopeOf(stack, ...lenders) };
    };
    return {
      entryPoints: settings?.entryPoints ?? {},
      hasTrustedProxies: (settings?.trustedProxies.length ?? 0) > 0,
      middleware: (reference, definition) => {
        const { name, provider } = referenceOf(reference);
        if (provider !== '') return ofSwarm(name);
        const { key, bound, scope } = placeOf('middleware', name, definition);
        const found = scope.middleware(name);
        const definers = scope.definers('middlewares', name);
        // The swarm's copy may be out of date, so it only stands in for the lenders until they return.
        const awaited = definers.length === 0 && bound !== undefined ? { lenders: bound.lenders } : {};
        if (found !== undefined) onFound?.({ ...foundIn(key, definers), ...awaited });
        else if (bound !== undefined && !mayBeRedirect(name)) throw lostName(bound);
        return found;
      },
      service: (name, definition) => {
        const { key, scope } = placeOf('service', name, definition);
        const found = scope.service(name);
        onFound?.(foundIn(key, scope.definers('services', name)));
        return found;
      },
      loginAt: (address, definition) => {
        const { writer, key, bound, scope } = placeOf('login', all.logins(address).name, definition);
        const { find, isKnown } = scope.logins(address);
        if (bound !== undefined && !isKnown) throw lostName(bound);
        const { login, named } = find(writer);
        if (named !== undefined) onFound?.(foundIn(key, [named]));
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
