// Finds what a route names outside of its own service: middlewares, services of Traefik, and login services.

import type { BoundName, IngressSpec } from '../domain/objects.ts';
import { invalidArgument, SkepError, tryOr } from '../errors.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { longHashOf } from '../text/text-hash.ts';
import { isGuard } from './guards.ts';
import {
  isOnDuty,
  isTrusted,
  loginFinder,
  namesOf,
  stackKeyOf,
  type WebService,
  webPlaceOf,
} from './named-services.ts';
import { middlewaresOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import { mayBeRedirect, type RouterContext, stepsOfMiddlewares } from './traefik-routers.ts';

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

function isEnabled({ service }: Definition): boolean {
  return traefikLabelsOf(service.spec.labels)?.isEnabled === true;
}

function valuesOf({ options }: Definition): Readonly<Record<string, string>> {
  return Object.fromEntries([...options].map(([option, { value }]) => [option, value]));
}

function takingTurns(definitions: readonly Definition[]): readonly Definition[] {
  const services = definitions.map(({ service }) => service);
  return definitions.filter(({ service }) => isOnDuty(service, services));
}

/** Only logins take turns. Other successors count at once: an earlier list would admit those who were removed. */
function definitionsOnDuty(definitions: readonly Definition[]): readonly Definition[] {
  if (definitions.every(({ options }) => options.has('forwardauth.address'))) return takingTurns(definitions);
  const staying = definitions.filter(({ service }) => service.prunedUntilMs === undefined);
  const stacks = new Set(staying.map(({ service }) => stackKeyOf(service)));
  return definitions.filter(
    ({ service }) => service.prunedUntilMs === undefined || !stacks.has(stackKeyOf(service)),
  );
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
    possible: (part: Part, name: string) => definitions(part, name).map(({ service }) => service),
    definers: (part: Part, name: string) =>
      definitions(part, name)
        .filter(isEnabled)
        .map(({ service }) => service),
    middleware: remembering((name) => middlewareIn(definitions('middlewares', name), name, ofSwarm(name))),
    service: remembering((name) => {
      const owners = takingTurns(definitions('services', name).filter(isEnabled));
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
  return {
    ...name,
    lenders: lenders.sort(),
    formerLenders: [],
    sources: [...new Set(definers.map(webPlaceOf))].sort(),
  };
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

function otherCopy({ name, stack, lenders }: BoundName): SkepError {
  return invalidArgument(
    `the middleware ${name} is not defined in ${namesOfStacks(lenders.length > 0 ? lenders : [stack])}, and that of the swarm protects differently: to accept it, use ${name}@file, or run skep stack deploy for this site as an admin`,
  );
}

function ofDeployer({ kind, name }: Name): SkepError {
  const help =
    kind === 'login'
      ? 'use the full name of the service'
      : 'copy it to the swarm with skep ingress middleware add --from-service';
  return invalidArgument(
    `the ${kind} ${name} only exists where another deployer can change it: if that one is meant, ${help}`,
  );
}

/** The `guards` of a middleware that has a fault. They equal no others. */
export const UNKNOWN_GUARDS = 'unknown';

/** Returns a hash of whom a middleware admits, with its chains and its login service; undefined for everybody. */
function hashGuards(reference: string, context: RouterContext): string | undefined {
  const guards = stepsOfMiddlewares([reference], undefined, context)
    .filter(isGuard)
    .map(({ allow, password, login }) => [
      allow?.blocks.toSorted(),
      password?.users.map(({ name, passwordHash }) => `${name}:${passwordHash}`).sort(),
      login && [login.serviceId, login.target.port, login.path],
    ]);
  return guards.length === 0 ? undefined : longHashOf(JSON.stringify(guards));
}

function createScopes(services: readonly WebService[], ofSwarm: (name: string) => Options | undefined) {
  const all = createScope(services, ofSwarm);
  const members = Map.groupBy(services, stackKeyOf);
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
  const hashes = new Map<Options, string | undefined>();
  const guardsOf = (options: Options, reference: string, context: RouterContext) => {
    if (!hashes.has(options)) {
      // A chain may lead back to itself.
      hashes.set(options, UNKNOWN_GUARDS);
      hashes.set(
        options,
        tryOr(() => hashGuards(reference, context), UNKNOWN_GUARDS),
      );
    }
    return hashes.get(options);
  };
  const scopeOf = (...stacks: readonly string[]) => scopes(stacks.join('\n'));
  const prunedNames = remembering((stack) =>
    (members.get(stack) ?? []).flatMap((one) =>
      one.prunedUntilMs === undefined ? [] : (one.boundNames?.items ?? []),
    ),
  );
  return { all, ofSwarm, writerOf, guardsOf, scopeOf, prunedNames };
}

type Scopes = ReturnType<typeof createScopes>;

/** Returns among which services `text`, a name or the address of a login, is looked up for the routes of `user`. */
function placeOf(
  { all, ofSwarm, writerOf, scopeOf, prunedNames }: Scopes,
  user: WebService,
  [kind, text]: readonly ['middleware' | 'service' | 'login', string],
  definition: Options | undefined,
) {
  const name = kind === 'login' ? all.logins(text).name : text;
  const writer = definition === undefined ? user : writerOf(definition);
  const stack = stackKeyOf(writer);
  const key = { kind, stack, name };
  const boundAs = (one: Name) =>
    findName(writer?.boundNames?.items, one) ?? findName(user.boundNames?.items, one);
  const bound = boundAs(key);
  const isOwn = kind !== 'login' && stack !== '' && scopeOf(stack).definers(`${kind}s`, name).length > 0;
  const lenders = isOwn ? [] : bound?.lenders;
  const whole = lenders === undefined ? all : scopeOf(stack, ...lenders);
  const possible = kind === 'login' ? whole.logins(text).possible : whole.possible(`${kind}s`, name);
  // A renamed site trusts what it did under its old name.
  const knownAs = (one: Name) => boundAs(one) ?? findName(prunedNames(stackKeyOf(user)), one);
  const { sources } =
    knownAs(key) ?? (kind === 'login' ? knownAs({ ...key, kind: 'domain' }) : undefined) ?? {};
  const trusted = possible.filter(
    (one) => isTrusted(one, writer, sources) || (kind === 'login' && one.spec.name.toLowerCase() === name),
  );
  const hidesSome = trusted.length < possible.length;
  return { writer, key, bound, hidesSome, whole, scope: hidesSome ? createScope(trusted, ofSwarm) : whole };
}

function contextOf(
  scopes: Scopes,
  settings: IngressSpec | undefined,
  user: WebService,
  onFound?: (name: BoundName) => void,
): RouterContext {
  const guardsOf = (options: Options, reference: string, definition?: Options) => {
    const silent = contextOf(scopes, settings, user);
    const middleware: RouterContext['middleware'] = (link, chain) =>
      silent.middleware(link, chain ?? definition);
    return scopes.guardsOf(options, reference, { ...silent, middleware });
  };
  const acceptsCopy = ({ name, guards, copy }: BoundName, options: Options) =>
    guards === undefined ||
    copy === 'asked' ||
    (guards !== UNKNOWN_GUARDS && guards === guardsOf(options, `${name}@file`));
  return {
    entryPoints: settings?.entryPoints ?? {},
    hasTrustedProxies: (settings?.trustedProxies.length ?? 0) > 0,
    middleware: (reference, definition) => {
      const { name, provider } = referenceOf(reference);
      if (provider !== '') return scopes.ofSwarm(name);
      const { key, bound, scope, hidesSome } = placeOf(scopes, user, ['middleware', name], definition);
      const [found, definers] = [scope.middleware(name), scope.definers('middlewares', name)];
      if (found === undefined) {
        if (mayBeRedirect(name) || (bound === undefined && !hidesSome)) return undefined;
        throw bound === undefined ? ofDeployer(key) : lostName(bound);
      }
      if (definers.length === 0) {
        if (bound !== undefined && !acceptsCopy(bound, found)) throw otherCopy(bound);
        // The swarm's copy only stands in for the lenders until they return.
        onFound?.({ ...foundIn(key, []), lenders: bound?.lenders ?? [], copy: 'used' });
      } else if (onFound !== undefined) {
        const guards = guardsOf(found, name, definition);
        onFound({ ...foundIn(key, definers), ...(guards && { guards }) });
      }
      return found;
    },
    service: (name, definition) => {
      const { key, scope } = placeOf(scopes, user, ['service', name], definition);
      const found = scope.service(name);
      onFound?.(foundIn(key, scope.definers('services', name)));
      return found;
    },
    loginAt: (address, definition) => {
      const { writer, key, bound, scope, whole, hidesSome } = placeOf(
        scopes,
        user,
        ['login', address],
        definition,
      );
      const { find, isKnown, possible, heldPath } = scope.logins(address);
      if (bound !== undefined && !isKnown) throw lostName(bound);
      if (hidesSome && !isKnown) throw ofDeployer(key);
      const { login, named } = find(writer);
      // The service with the rest of the domain is no login, and may answer everybody with 200.
      if (named === undefined && heldPath !== whole.logins(address).heldPath) throw ofDeployer(key);
      const found = foundIn(
        key,
        possible.filter(({ id }) => id === login.serviceId),
      );
      // A domain may move to any stack that the writer trusts.
      onFound?.(named === undefined ? { ...found, kind: 'domain', lenders: [] } : found);
      return login;
    },
  };
}

/**
 * Returns the context for the routes of each service. A name means the stack of its writer first, and once it is bound,
 * no other stacks than its lenders. `onFound` learns where each name is found.
 */
export function createContexts(
  services: readonly WebService[],
  settings: IngressSpec | undefined,
): (user: WebService, onFound?: (name: BoundName) => void) => RouterContext {
  const scopes = createScopes(services, (name) => settings && middlewaresOf(settings.middlewares).get(name));
  return (user, onFound) => contextOf(scopes, settings, user, onFound);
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
