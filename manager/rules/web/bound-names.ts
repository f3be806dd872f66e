// Many stacks have a middleware or a login service named `auth`. A site that loses the one that it had must close rather
// than get that of another stack, so a service remembers in which stacks it has found each name.

import { accessOf } from '../../../lib/access/accounts.ts';
import { isLimitedRepository } from '../../../lib/access/repositories.ts';
import { allows, isForSwarm, may } from '../../../lib/access/rights.ts';
import type { BoundName, Change, Right, Service } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { stackKeyOf } from '../../../lib/ingress/named-services.ts';
import { findName, namesOfStacks, UNKNOWN_GUARDS } from '../../../lib/ingress/references.ts';
import { createNameFinder } from '../../../lib/ingress/route-table.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { Draft } from '../../store/core/draft.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { areObjectsArriving } from '../swarm/recovery.ts';
import { webServicesAfter } from './web-routes.ts';

const MAX_BOUND_NAMES = 2_000;
/** The services that a transaction stores only for their names must leave room for it in the log entry. */
const MAX_ADDED_CHARACTERS = 700_000;

type Names = readonly BoundName[];

/** Unused names stay, because a rollback may need them. */
function namesOf({ boundNames }: Service, ...found: readonly Names[]): Names {
  const names = [...(boundNames?.items ?? [])];
  for (const name of found.flat()) if (findName(names, name) === undefined) names.push(name);
  return names;
}

function withNames(service: Service, items: Names): Service {
  return isSameData(items, service.boundNames?.items ?? []) ? service : { ...service, boundNames: { items } };
}

function refreshed(known: BoundName, found: BoundName | undefined): BoundName {
  if (found === undefined) return known;
  const { guards: earlier, ...name } = known;
  const guards = found.guards === UNKNOWN_GUARDS ? (earlier ?? found.guards) : found.guards;
  const copy = found.copy ?? (known.copy === 'used' ? 'replaced' : known.copy);
  const sources = [...new Set([...known.sources, ...found.sources])];
  return { ...name, sources, ...(guards && { guards }), ...(copy && { copy }) };
}

/** Records what the names of a stored service mean at present. Returns the same object if it has that. */
export function withFoundNames(service: Service, found: Names): Service {
  return withNames(
    service,
    namesOf(service, found).map((name) => refreshed(name, findName(found, name))),
  );
}

type Deployers = readonly (readonly Right[])[];

/** Returns the rights of each account and repository that may deploy only a part of the swarm. */
export function deployersOf({ cluster, repositories }: StoreView): Deployers {
  const grants = accessOf(cluster).grants.filter(({ right }) => allows(right, 'deploy'));
  return [
    ...[...Map.groupBy(grants, ({ grantee }) => `${grantee.kind}:${grantee.name}`).values()]
      .map((own) => own.map(({ right }) => right))
      .filter((rights) => !rights.some(isForSwarm)),
    ...[...repositories.values()]
      .filter(({ spec }) => isLimitedRepository(spec))
      .map(({ spec }): Right[] => [{ role: 'deployer', stack: spec.name }]),
  ];
}

/** Sets `lendsTo`. It outlasts the last deployer, whose program still runs. Returns the same object if it is right. */
export function withDeployers(service: Service, deployers: Deployers): Service {
  const place = { stack: stackOf(service), service: service.spec.name };
  const [first, ...others] = deployers
    .filter((items) => may({ kind: 'user', name: '', rights: { items } }, 'deploy', place))
    .map((rights) =>
      rights.map((right) =>
        (right.service === undefined ? (right.stack ?? '') : `/${right.service}`).toLowerCase(),
      ),
    );
  const items = first?.filter((one) => others.every((places) => places.includes(one))).sort();
  return items === undefined || isSameData(items, service.lendsTo?.items)
    ? service
    : { ...service, lendsTo: { items } };
}

function isOwn(found: BoundName | undefined): boolean {
  return found?.lenders.length === 0;
}

function isDefinedInOwn(found: BoundName | undefined): boolean {
  return isOwn(found) && found?.copy === undefined;
}

function asOwn(name: BoundName): BoundName {
  return isOwn(name) ? name : { ...name, lenders: [], formerLenders: name.lenders };
}

function asFormerly(name: BoundName): BoundName {
  if (!isOwn(name)) return name;
  if (name.copy === 'replaced' && name.formerLenders.length === 0) return { ...name, copy: 'asked' };
  return { ...name, lenders: name.formerLenders, formerLenders: [] };
}

function writtenService(change: Change): Service | undefined {
  return change.kind === 'put' && change.object.kind === 'service' ? change.object : undefined;
}

function mayChangeNames({ services }: StoreView, change: Change): boolean {
  const written = writtenService(change);
  const stored = change.kind === 'remove' ? services.get(change.id) : written && services.get(written.id);
  if (stored?.spec === written?.spec) return false;
  const partsOf = (one: Service | undefined) =>
    one && isWebService(one.spec) ? [one.spec.labels, one.spec.ingress, one.spec.task.networks] : [];
  return !isSameData(partsOf(stored), partsOf(written));
}

function takesLabelsBack({ services }: StoreView, { id, spec: { labels } }: Service): boolean {
  const { spec, previousSpec } = services.get(id) ?? {};
  return isSameData(labels, previousSpec?.labels) && !isSameData(labels, spec?.labels);
}

function requireRoomForNames(service: Service, names: Names): void {
  if (names.length <= Math.max(MAX_BOUND_NAMES, namesOf(service).length)) return;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `the versions of service "${service.spec.name}" name more than ${MAX_BOUND_NAMES} middlewares and logins of other services`,
    { help: 'use the names that it had, or remove the service and create it again' },
  );
}

function requireRoomForSites(added: readonly Change[]): void {
  if (JSON.stringify(added).length <= MAX_ADDED_CHARACTERS) return;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `this changes a middleware or login of too many sites at once (${added.length}), and some could get that of another stack`,
    {
      help: 'the managers record these after an upgrade or a change, so try again in a few seconds; or use a new name',
    },
  );
}

/**
 * Binds the names of the services that the changes store. Any other service, such as one of an earlier release, is only
 * stored when one of its names is about to mean something else. Throws RESOURCE_EXHAUSTED.
 */
export function withBoundNames(view: StoreView, changes: readonly Change[]): readonly Change[] {
  if (!changes.some((change) => mayChangeNames(view, change)) || !managersHave(view, 'boundNames'))
    return changes;
  // What a restored site names may come in a later batch. The leader binds it when all have arrived.
  if (areObjectsArriving(view)) return changes;
  const [stored, settings] = [view.servicesBy.onWeb(), view.cluster?.spec.ingress];
  const findBefore = createNameFinder(stored, settings);
  const earlier = new Map(stored.map((one) => [one.id, findBefore(one)]));
  const written = new Set(changes.flatMap((change) => writtenService(change) ?? []));
  const deployers = deployersOf(view);
  const services = new Map(
    [...webServicesAfter(view, changes).values()]
      .filter(({ spec }) => isWebService(spec))
      .map((one) => [one, written.has(one) ? withDeployers(one, deployers) : one]),
  );
  const findAfter = createNameFinder(services.values(), settings);
  const returning = [...written].filter((one) => takesLabelsBack(view, one)).map(stackKeyOf);
  const replaced = new Map<Service | undefined, Change>();
  const added: Change[] = [];
  for (const [asked, service] of services) {
    const [before = [], after] = [earlier.get(service.id), findAfter(service)];
    const recorded = withFoundNames(service, before);
    const known = namesOf(recorded, after);
    if (written.has(asked)) requireRoomForNames(recorded, known);
    const names = known.map((name) => {
      const [had, has] = [isDefinedInOwn(findName(before, name)), isDefinedInOwn(findName(after, name))];
      const staysOwn = () => isDefinedInOwn(findName(findAfter(withNames(service, known)), name));
      if (has && !had && (isOwn(name) || staysOwn())) return asOwn(name);
      return had && !has && returning.includes(name.stack) ? asFormerly(name) : name;
    });
    const object = withNames(service, names);
    if (object === asked) continue;
    if (written.has(asked)) replaced.set(asked, { kind: 'put', object });
    else if (!isSameData(known, names) || before.some((name) => !isSameData(name, findName(after, name))))
      added.push({ kind: 'put', object });
  }
  requireRoomForSites(added);
  if (replaced.size + added.length === 0) return changes;
  return [...changes.map((change) => replaced.get(writtenService(change)) ?? change), ...added];
}

/** `replace` gets each name that the stack will miss after its removals, and what a new service would find for it. */
function rebind(
  view: StoreView,
  draft: Draft,
  stack: string,
  replace: (missing: BoundName, fresh: BoundName | undefined, service: Service) => BoundName,
): void {
  if (!managersHave(view, 'boundNames')) return;
  const settings = view.cluster?.spec.ingress;
  const all = [...webServicesAfter(view, draft.changes).values()].filter(({ spec }) => isWebService(spec));
  const others = all.filter((one) => stackKeyOf(one) !== stack.toLowerCase());
  const members = all.filter(
    (one) => stackKeyOf(one) === stack.toLowerCase() && one.prunedUntilMs === undefined,
  );
  const findBefore = createNameFinder(view.servicesBy.onWeb(), settings);
  const bound = members.map((one) => {
    const stored = view.services.get(one.id);
    return withFoundNames(one, stored === undefined ? [] : findBefore(stored));
  });
  const findBound = createNameFinder([...others, ...bound], settings);
  const findFresh = createNameFinder([...others, ...members.map((one) => withNames(one, []))], settings);
  for (const service of bound) {
    const [fresh, found] = [findFresh(withNames(service, [])), findBound(service)];
    const names = namesOf(service).map((known) => {
      const present = findName(found, known);
      const { copy, ...unasked } = known;
      const name = copy === 'asked' && present !== undefined && present.copy === undefined ? unasked : known;
      if (isDefinedInOwn(present ?? findName(fresh, name))) return asOwn(name);
      return present === undefined ? replace(name, findName(fresh, name), service) : name;
    });
    const object = withNames(service, names);
    if (object !== service) draft.add([{ kind: 'put', object }]);
  }
}

/**
 * For an operator's deploy: looks missing names up again, but not in the stack of a deployer. A stack that has no
 * deployer any more lends its own again. Returns warnings.
 */
export function followMovedNames(view: StoreView, draft: Draft, stack: string): readonly string[] {
  const isOfDeployer = (lender: string) =>
    [...view.deploys.values()].some((one) => one.isLimited === true && one.stack.toLowerCase() === lender);
  const warnings: string[] = [];
  const deployers = deployersOf(view);
  for (const { lendsTo, ...object } of webServicesAfter(view, draft.changes).values()) {
    if (lendsTo !== undefined && stackOf(object) === stack && withDeployers(object, deployers) === object)
      draft.add([{ kind: 'put', object }]);
  }
  rebind(view, draft, stack, (missing, fresh, { spec }) => {
    if (fresh?.copy !== undefined) {
      warnings.push(`service "${spec.name}" now takes the middleware ${fresh.name} from the swarm`);
      return { ...missing, copy: 'asked' };
    }
    if (fresh === undefined || isSameData(fresh.lenders, missing.lenders) || fresh.lenders.some(isOfDeployer))
      return missing;
    warnings.push(
      `service "${spec.name}" now takes the ${fresh.kind} ${fresh.name} from ${namesOfStacks(fresh.lenders)}`,
    );
    return fresh;
  });
  return warnings;
}

/** For a rollback: a name that the stack no longer defines means what it did before. */
export function returnNames(view: StoreView, draft: Draft, stack: string): void {
  if (stack !== '') rebind(view, draft, stack, asFormerly);
}
