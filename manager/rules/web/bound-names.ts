// Many stacks have a middleware or a login service named `auth`. A site that loses the one that it had must close rather
// than get that of another stack, so a service remembers in which stacks it has found each name.

import type { BoundName, Change, Service } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { findName, namesOfStacks, stackKeyOf } from '../../../lib/ingress/references.ts';
import { createNameFinder } from '../../../lib/ingress/route-table.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Draft } from '../../store/core/draft.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { webServicesAfter } from './web-routes.ts';

const MAX_BOUND_NAMES = 500;
/** The services that a transaction stores only for their names must leave room for it in the log entry. */
const MAX_ADDED_CHARACTERS = 700_000;

type Names = readonly BoundName[];

/** Unused names stay, because a rollback may need them. */
function namesOf({ boundNames }: Service, ...found: readonly Names[]): Names {
  const names = [...(boundNames?.items ?? [])];
  for (const name of found.flat()) if (findName(names, name) === undefined) names.push(name);
  return names;
}

function withNames(service: Service, names: Names): Service {
  const items = names.slice(-MAX_BOUND_NAMES);
  return isSameData(items, service.boundNames?.items ?? []) ? service : { ...service, boundNames: { items } };
}

function isOwn(found: BoundName | undefined): boolean {
  return found?.lenders.length === 0;
}

function asOwn(name: BoundName): BoundName {
  return isOwn(name) ? name : { ...name, lenders: [], formerLenders: name.lenders };
}

function asFormerly(name: BoundName): BoundName {
  return isOwn(name) ? { ...name, lenders: name.formerLenders, formerLenders: [] } : name;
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

/**
 * Binds the names of the services that the changes store. Any other service, such as one of an earlier release, is only
 * stored when one of its names is about to mean something else.
 */
export function withBoundNames(view: StoreView, changes: readonly Change[]): readonly Change[] {
  if (!changes.some((change) => mayChangeNames(view, change)) || !managersHave(view, 'boundNames'))
    return changes;
  const [stored, settings] = [view.servicesBy.onWeb(), view.cluster?.spec.ingress];
  const findBefore = createNameFinder(stored, settings);
  const earlier = new Map(stored.map((one) => [one.id, findBefore(one)]));
  const services = [...webServicesAfter(view, changes).values()].filter(({ spec }) => isWebService(spec));
  const findAfter = createNameFinder(services, settings);
  const written = new Set(changes.flatMap((change) => writtenService(change) ?? []));
  const returning = [...written].filter((one) => takesLabelsBack(view, one)).map(stackKeyOf);
  const replaced = new Map<Service | undefined, Change>();
  const added: Change[] = [];
  let characters = 0;
  for (const service of services) {
    const [before = [], after] = [earlier.get(service.id), findAfter(service)];
    const known = namesOf(service, before, after);
    const names = known.map((name) => {
      const [had, has] = [isOwn(findName(before, name)), isOwn(findName(after, name))];
      const staysOwn = () => isOwn(findName(findAfter(withNames(service, known)), name));
      if (has && !had && (isOwn(name) || staysOwn())) return asOwn(name);
      return had && !has && returning.includes(name.stack) ? asFormerly(name) : name;
    });
    const object = withNames(service, names);
    if (object === service) continue;
    if (written.has(service)) replaced.set(service, { kind: 'put', object });
    else if (!isSameData(known, names) || before.some((name) => !isSameData(name, findName(after, name)))) {
      characters += JSON.stringify(object).length;
      if (characters <= MAX_ADDED_CHARACTERS) added.push({ kind: 'put', object });
    }
  }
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
    return withNames(one, namesOf(one, stored === undefined ? [] : findBefore(stored)));
  });
  const findBound = createNameFinder([...others, ...bound], settings);
  const findFresh = createNameFinder([...others, ...members.map((one) => withNames(one, []))], settings);
  for (const service of bound) {
    const [fresh, found] = [findFresh(withNames(service, [])), findBound(service)];
    const names = namesOf(service).map((name) => {
      const present = findName(found, name);
      if (isOwn(present ?? findName(fresh, name))) return asOwn(name);
      return present === undefined ? replace(name, findName(fresh, name), service) : name;
    });
    const object = withNames(service, names);
    if (object !== service) draft.add([{ kind: 'put', object }]);
  }
}

/** For an operator's deploy: looks missing names up again, but not in the stack of a deployer. Returns warnings. */
export function followMovedNames(view: StoreView, draft: Draft, stack: string): readonly string[] {
  const isOfDeployer = (lender: string) =>
    [...view.deploys.values()].some((one) => one.isLimited === true && one.stack.toLowerCase() === lender);
  const warnings: string[] = [];
  rebind(view, draft, stack, (missing, fresh, { spec }) => {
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
