// What the managers take back of a failed deploy, and what stays because of later changes.

import type {
  Change,
  Deploy,
  DeployPart,
  PortConfig,
  RecordedService,
  Service,
  ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import {
  BLANK_INGRESS,
  claimedAddresses,
  isWebService,
  webSettingsOf,
} from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts, ownParts } from '../../../lib/services/deploys.ts';
import { isSameTaskButForContents } from '../../../lib/services/file-versions.ts';
import { portReference, REFERENCES } from '../../../lib/services/references.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { asReadFromLog } from '../../store/core/logged-changes.ts';
import { countedChanges, MAX_CHANGES_PER_ENTRY, MAX_ENTRY_BYTES } from '../../store/core/pending-entry.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { decideAbout } from '../rule.ts';
import { servicesOfStack } from '../stacks/stack-services.ts';
import { outcomeOf } from '../versions/service-revisions.ts';
import { recordedServices } from '../web/past-sites.ts';
import { losesLaterChange } from './earlier-state.ts';
import { MAX_SHOWN_SERVICES } from './history.ts';
import { historyAround } from './new-deploy.ts';
import { type Undo, undoRule } from './undo.ts';

/** Each one costs the leader another try. */
const MAX_REFUSED_SERVICES = 20;

/** Returns the deploy with those before it that asked for a rollback, and whose place it took before they had one. */
function withOvertaken(view: StoreView, failed: Deploy): readonly Deploy[] {
  const earlier = historyAround(view, failed).filter(({ number }) => number < failed.number);
  const isOvertaken = ({ scope, rollbackOnFailure, wayBack, state, rollbackId, isLimited }: Deploy) =>
    // An operator may have changed what a deployer must not change back.
    (isLimited === true || failed.isLimited !== true) &&
    scope === 'stack' &&
    rollbackOnFailure &&
    wayBack === 'recorded' &&
    state !== 'succeeded' &&
    rollbackId === undefined;
  if (failed.scope === 'service') return [failed];
  return [...earlier.slice(earlier.findLastIndex((one) => !isOvertaken(one)) + 1), failed];
}

/** Returns the deploys of the whole stack that began after this one. */
export function laterDeploys(view: StoreView, deploy: Deploy): readonly Deploy[] {
  return historyAround(view, deploy).filter(
    ({ number, scope }) => number > deploy.number && scope === 'stack',
  );
}

/** Returns the IDs of what later deploys have named, and of the files of their services. */
function takenOverIds(view: StoreView, deploy: Deploy): ReadonlySet<string> {
  const ids = laterDeploys(view, deploy)
    .flatMap(ownParts)
    .map(({ id }) => id);
  const specs = ids.flatMap((id) => view.services.get(id)?.spec ?? []);
  return new Set([
    ...ids,
    ...specs.flatMap((spec) => [...REFERENCES.secret(spec), ...REFERENCES.config(spec)]),
  ]);
}

export function storageOf(spec: ServiceSpec | undefined): readonly string[] {
  return (spec === undefined ? [] : mountsOf(spec.task)).flatMap((mount) =>
    mount.kind === 'tmpfs' || mount.readOnly || mount.source === '' ? [] : mount.source,
  );
}

/** Throws, with the service as the subject, if one would return to files that a service which stays has got since. */
function requireFreeStorage(
  view: StoreView,
  { last, returnsTo }: Undo,
  { parts }: Deploy,
  changes: readonly Change[],
): void {
  const usedBy = (spec?: ServiceSpec) =>
    spec && wantsNoTasks(spec) && !spec.autoscale ? [] : storageOf(spec);
  const records = historyAround(view, last)
    .filter(({ number }) => number > returnsTo)
    .flatMap(recordedServices);
  const takers = [...servicesOfStack(view, last.stack).values()].flatMap(({ id, spec }) => {
    const first = records.find(({ name }) => name === spec.name);
    if (first === undefined || parts.some((part) => part.id === id && part.change !== 'unchanged')) return [];
    return usedBy(spec).flatMap((source) =>
      usedBy(first.before).includes(source) ? [] : { source, name: spec.name },
    );
  });
  for (const change of changes) {
    if (change.kind !== 'put' || change.object.kind !== 'service') continue;
    const { id, spec } = change.object;
    const [before, after] = [usedBy(view.services.get(id)?.spec), usedBy(spec)];
    const taker = takers.find(({ source }) => after.includes(source) && !before.includes(source));
    if (taker === undefined) continue;
    decideAbout(spec.name, () => {
      throw failedPrecondition(
        `service "${spec.name}" cannot return: ${taker.name} now writes to its files in ${taker.source}`,
      );
    });
  }
}

function claimsOf(spec: ServiceSpec | undefined): readonly string[] {
  if (spec === undefined) return [];
  const aliases = spec.task.networks.flatMap((network) => network.aliases.map((alias) => `alias ${alias}`));
  return [...REFERENCES.port(spec), ...claimedAddresses(spec), ...storageOf(spec), ...aliases];
}

/** What the deploys that are taken back have recorded, by the names of the services, oldest first. */
type Records = ReadonlyMap<string, readonly RecordedService[]>;

/** Returns the services that the deploys created, and that have taken nothing from an earlier one. */
function addedServices(view: StoreView, byName: Records): readonly Service[] {
  const records = [...byName.values()].flat();
  const created = new Set(records.flatMap(({ name, change }) => (change === 'created' ? name : [])));
  const earlier = new Set(records.flatMap(({ name, before }) => (created.has(name) ? [] : claimsOf(before))));
  return [...created]
    .flatMap((name) => view.servicesBy.named(name))
    .filter(({ spec }) => !claimsOf(spec).some((claim) => earlier.has(claim)));
}

/** Reports whether the deploys have changed the tasks of a service, and it does not have the earlier ones. */
function staysChanged(spec: ServiceSpec, byName: Records): boolean {
  const records = byName.get(spec.name) ?? [];
  const earlier = records[0]?.before?.task;
  const isNew = (one: ServiceSpec) => earlier === undefined || !isSameTaskButForContents(earlier, one.task);
  return isNew(spec) && records.some(({ after }) => after !== undefined && isNew(after));
}

/**
 * Returns a function that finds the services which have got a port, domain, alias or volume from a given one, if they
 * are new or have run with it.
 */
function takerFinder(
  view: StoreView,
  failed: Deploy,
  records: Records,
): (giver: Service) => readonly Service[] {
  const earlierClaims = (name: string) => claimsOf(records.get(name)?.[0]?.before);
  const taken = awaitedParts(failed).flatMap(({ id, name, result }) => {
    const [service, first] = [view.services.get(id), records.get(name)?.[0]];
    if (service === undefined || first === undefined) return [];
    if (first.change !== 'created' && result !== 'new') return [];
    const earlier = earlierClaims(name);
    return claimsOf(service.spec).flatMap((claim) => (earlier.includes(claim) ? [] : { claim, service }));
  });
  const byClaim = Map.groupBy(taken, ({ claim }) => claim);
  return ({ spec }) =>
    earlierClaims(spec.name)
      .filter((claim) => !claimsOf(spec).includes(claim))
      .flatMap((claim) => byClaim.get(claim)?.map(({ service }) => service) ?? []);
}

/** Reports whether a service has not run in the deploy, and has what belonged to one that still may return. */
function isInTheWay(
  { id, spec }: Service,
  failed: Deploy,
  byName: Records,
  skipped: Undo['skipped'],
): boolean {
  if (failed.parts.some((part) => part.id === id && part.result === 'new')) return false;
  const claims = claimsOf(spec);
  return [...byName].some(
    ([name, [first]]) =>
      name !== spec.name &&
      !skipped.has(name.toLowerCase()) &&
      claimsOf(first?.before).some((claim) => claims.includes(claim)),
  );
}

/** Returns a service whose tasks from the deploys go on after their rollback, until a later update has passed. */
function findUnreturned(
  view: StoreView,
  rollback: Deploy,
  changes: readonly Change[],
  records: Records,
): Service | undefined {
  const written = changes.flatMap((change) =>
    change.kind === 'put' && change.object.kind === 'service' ? change.object : [],
  );
  const unchanged = rollback.parts.flatMap(({ id, change }) =>
    change === 'unchanged' ? (view.services.get(id) ?? []) : [],
  );
  // Until an update has passed, the tasks of its previous version run.
  const isHeld = ({ id, spec }: Service) => {
    const { unproven, spec: asked, previousSpec = spec } = view.services.get(id) ?? {};
    const isAlreadyReturning = unproven === 'spec' && isSameData(asked?.task, spec.task);
    return staysChanged(spec, records) || (isAlreadyReturning && staysChanged(previousSpec, records));
  };
  return [...written, ...unchanged].find((one) => one.unproven === 'spec' && isHeld(one));
}

/** Reports whether a later update, which has not failed, has changed a setting of the tasks that these deploys changed too. */
function isOverwritten(
  view: StoreView,
  part: DeployPart,
  undone: readonly Deploy[],
  byName: Records,
): boolean {
  const [service, last] = [view.services.get(part.id), view.deploysBy.ofService(part.id).at(-1)];
  if (service === undefined || undone.some((deploy) => deploy.id === last?.id)) return false;
  if (outcomeOf(view, service) === 'failed') return false;
  const records = byName.get(part.name) ?? [];
  const [before, after] = [records[0]?.before, records.at(-1)?.after];
  return before !== undefined && after !== undefined && losesLaterChange(service.spec, before, after);
}

function changedAgain(
  view: StoreView,
  undone: readonly Deploy[],
  records: Records,
  keptIds: ReadonlySet<string>,
): readonly DeployPart[] {
  const failed = undone.at(-1);
  // A new content is no deploy, so nobody would watch the version that it was added to.
  const isOthers = (id: string) =>
    !view.services.has(id) || view.deploysBy.ofService(id).at(-1)?.id !== failed?.id;
  const isTakenOver = ({ kind, name, change }: DeployPart) =>
    kind === 'service' &&
    change !== 'unchanged' &&
    view.servicesBy.named(name).some(({ id }) => keptIds.has(id));
  return [
    ...(failed?.parts ?? []).filter(({ id, result }) => result === 'replaced' && isOthers(id)),
    ...undone.flatMap(awaitedParts).filter((part) => isOverwritten(view, part, undone, records)),
    ...undone.flatMap(({ parts }) => parts.filter(isTakenOver)),
  ];
}

/** Returns what decides who reaches a service, by names for users. Where its tasks listen belongs to their version. */
function exposureOf(spec: ServiceSpec | undefined): ReadonlyMap<string, unknown> {
  if (spec === undefined) return new Map();
  const { ingress = BLANK_INGRESS, labels } = webSettingsOf(spec);
  const { routes, maintenance: _, ...settings } = ingress;
  const ofDomains = Object.fromEntries(routes.map((route) => [claimOf(route), route.settings]));
  const routing = Object.entries(labels).filter(([label]) => !/\.server\.port$/i.test(label));
  const nameOf = (port: PortConfig) =>
    port.publishedPort === 0
      ? `the automatic port for ${port.targetPort}/${port.protocol}`
      : `port ${portReference(port)}`;
  return new Map<string, unknown>([
    ...spec.endpoint.ports.map((port) => [nameOf(port), port.access ?? 'public'] as const),
    ...claimedAddresses(spec).map((address) => [address, 'served'] as const),
    ...(isWebService(spec)
      ? [['its web settings', [settings, ofDomains, Object.fromEntries(routing)]] as const]
      : []),
  ]);
}

/** Returns why the rollback fails if this service stays: the deploys have opened or closed something, and that stays too. */
function whyIncomplete({ spec }: Service, byName: Records): string | undefined {
  const records = byName.get(spec.name) ?? [];
  const [before, after] = [exposureOf(records[0]?.before), exposureOf(records.at(-1)?.after)];
  const today = exposureOf(spec);
  const left = [...new Set([...before.keys(), ...after.keys()])].filter((name) =>
    [after, today].every((later) => !isSameData(before.get(name), later.get(name))),
  );
  if (left.length === 0) return undefined;
  return `it stays as it is, although the deploy has changed ${shortList(left)}; deploy the files that you want`;
}

export function fitsInEntry(view: StoreView, changes: readonly Change[]): boolean {
  const counted = countedChanges(changes);
  return (
    counted.length <= MAX_CHANGES_PER_ENTRY && asReadFromLog(counted, view, false).bytes <= MAX_ENTRY_BYTES
  );
}

/** Takes back as much of a failed deploy as can return. The result is that deploy, with its rollback or the obstacle. */
export function automaticRollback(view: StoreView, context: RuleContext, failed: Deploy): Outcome<Deploy> {
  const staying = (reason: string) => ({
    changes: [],
    result: { ...failed, warnings: [...failed.warnings, `nothing is rolled back: ${reason}`] },
  });
  if (failed.wayBack === 'first') return staying('this is the first deploy');
  if (failed.wayBack !== 'recorded') return staying('the deploy is too large');
  const undone = withOvertaken(view, failed);
  const records = Map.groupBy(undone.flatMap(recordedServices), ({ name }) => name);
  const keptIds = takenOverIds(view, failed);
  const replaced = changedAgain(view, undone, records, keptIds);
  if (failed.scope === 'service' && replaced.length > 0)
    return staying('another change has replaced this one');
  const kept = new Set(
    replaced.map(({ name }) => `service ${name} is not rolled back, because it was changed again`),
  );
  const skipped = new Map<string, string | undefined>(
    replaced.map(({ name }) => [name.toLowerCase(), undefined]),
  );
  const keep = (service: Service, reason: string): boolean => {
    const { name } = service.spec;
    if (skipped.has(name.toLowerCase())) return false;
    skipped.set(name.toLowerCase(), whyIncomplete(service, records));
    kept.add(`service ${name} stays, because ${reason}`);
    return true;
  };
  const added = addedServices(view, records);
  const keepAddedFor = ({ spec }: Service): boolean =>
    added.filter((service) => keep(service, `${spec.name} cannot return and may need it`)).length > 0;
  const takersFrom = takerFinder(view, failed, records);
  const keepTakersFrom = (giver: Service, mayStay = (_: Service) => true): void => {
    for (const taker of takersFrom(giver).filter(mayStay)) {
      if (!keep(taker, `it has a port, domain, alias or volume of ${giver.spec.name}`)) continue;
      if (staysChanged(taker.spec, records)) keepAddedFor(taker);
      keepTakersFrom(taker);
    }
  };
  // The file of a later deploy names what its services need.
  for (const service of replaced.flatMap(({ id }) =>
    keptIds.has(id) ? [] : (view.services.get(id) ?? []),
  )) {
    skipped.set(service.spec.name.toLowerCase(), whyIncomplete(service, records));
    if (staysChanged(service.spec, records)) keepAddedFor(service);
    keepTakersFrom(service);
  }
  const returnsTo = failed.number - undone.length;
  const undo = { last: failed, undone, returnsTo, isAutomatic: true, skipped, keptIds };
  for (let refusals = 0; ; refusals++) {
    try {
      const { changes, result } = undoRule(view, { ...context, author: 'automatic rollback' }, undo);
      const unreturned = findUnreturned(view, result.deploy, changes, records);
      if (unreturned !== undefined && keepAddedFor(unreturned)) continue;
      if (failed.scope === 'stack') requireFreeStorage(view, undo, result.deploy, changes);
      if (!fitsInEntry(view, changes)) return staying('the deploy is too large');
      const warnings = [...failed.warnings, ...[...kept, ...result.warnings].slice(0, MAX_SHOWN_SERVICES)];
      return { changes, result: { ...failed, rollbackId: result.deploy.id, warnings } };
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      const key = thrown.subject?.toLowerCase();
      if (key === undefined || skipped.has(key) || refusals >= MAX_REFUSED_SERVICES)
        return staying(thrown.message);
      skipped.set(key, thrown.message);
      const [refused] = view.servicesBy.named(key);
      if (refused !== undefined && refused.prunedUntilMs === undefined) {
        keepAddedFor(refused);
        keepTakersFrom(refused, (taker) => !isInTheWay(taker, failed, records, skipped));
      }
    }
  }
}
