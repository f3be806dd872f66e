// What users ask about deploys, and the choice of those that a rollback takes back.

import type {
  Change,
  Deploy,
  DeployPart,
  Node,
  RecordedService,
  Service,
  ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound, SkepError } from '../../../lib/errors.ts';
import { chosenPortText, unexposedPortWarnings } from '../../../lib/ingress/default-port.ts';
import { DEFAULT_PORT } from '../../../lib/ingress/domain.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { groupBy, shortList } from '../../../lib/lists.ts';
import { awaitedParts, hasChanges, hasEnded, isRemoval, isSameRun } from '../../../lib/services/deploys.ts';
import { exposedPortsOf } from '../../../lib/services/exposed-ports.ts';
import { isSameTaskButForContents } from '../../../lib/services/file-versions.ts';
import { imageVolumeWarnings } from '../../../lib/services/hidden-volumes.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { MIGRATION_LABEL, OPENING_STEP } from '../../../lib/text/labels.ts';
import type {
  DeployReport,
  ListDeploysRequest,
  RollBackStackRequest,
  StackPart,
  StackRollback,
} from '../../../proto/messages.ts';
import { asReadFromLog } from '../../store/core/logged-changes.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import { countedChanges, MAX_CHANGES_PER_ENTRY, MAX_ENTRY_BYTES } from '../../store/core/pending-entry.ts';
import type { StoreView } from '../../store/store.ts';
import { findService } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { decideAbout } from '../rule.ts';
import { servicesOfStack } from '../stacks/stack-services.ts';
import { outcomeOf } from '../versions/service-revisions.ts';
import { recordedServices } from '../web/past-sites.ts';
import { losesLaterChange, namesAfter } from './earlier-state.ts';
import { historyAround } from './new-deploy.ts';
import { createStandings, progressOfPart } from './standing.ts';
import { type Undo, undoRule } from './undo.ts';

const MAX_DEPLOYS_OF_STACK = 50;
const MAX_DEPLOYS_OF_SERVICE = 10;
const MAX_HISTORY_BYTES = 4 * 1_024 * 1_024;
/** About what a part takes in the log. */
const PART_BYTES = 100;
export const MAX_SHOWN_SERVICES = 20;
/** Each one costs the leader another try. */
const MAX_REFUSED_SERVICES = 20;

/** Returns the ended deploys for which the history has no room. */
export function surplusOf(history: readonly Deploy[]): readonly Deploy[] {
  let bytes = 0;
  return history.toReversed().filter((deploy, age) => {
    bytes +=
      deploy.packedRecord.length + (deploy.pastedFile?.text.length ?? 0) + deploy.parts.length * PART_BYTES;
    const limit = deploy.stack === '' ? MAX_DEPLOYS_OF_SERVICE : MAX_DEPLOYS_OF_STACK;
    return hasEnded(deploy) && (age >= limit || bytes > MAX_HISTORY_BYTES);
  });
}

/** The record has logins and the contents of configs. */
function shown({ pastedFile: _onlyForDeployers, ...deploy }: Deploy): Deploy {
  const parts = deploy.parts.map(({ lastLabels: _passwords, ...part }) => part);
  return { ...deploy, parts, packedRecord: '', heldFileIds: [] };
}

export function listDeploys(view: StoreView, { of, reference }: ListDeploysRequest): readonly Deploy[] {
  const { deploysBy } = view;
  return (
    of === 'stack' ? deploysBy.ofStack(reference) : deploysBy.ofService(findService(view, reference).id)
  ).map(shown);
}

function portWarnings(nodes: readonly Node[], { ingress, task }: ServiceSpec): readonly string[] {
  return (ingress?.routes ?? []).flatMap((route) => {
    if (route.portSource === 'image') return chosenPortText(route);
    const exposed = exposedPortsOf(nodes, task) ?? [];
    // The only port of an image would have replaced the default, so the user has named this one.
    return route.port === DEFAULT_PORT && exposed.length > 1 ? unexposedPortWarnings(route, exposed) : [];
  });
}

function imageWarningsOf(view: StoreView, deploy: Deploy, nodes: readonly Node[]): readonly string[] {
  const services =
    deploy.stack === ''
      ? awaitedParts(deploy).flatMap(({ id }) => view.services.get(id) ?? [])
      : [...servicesOfStack(view, deploy.stack).values()];
  const created = new Set(deploy.parts.flatMap(({ id, change }) => (change === 'created' ? id : [])));
  return services.flatMap(({ id, spec }) => {
    const ofPorts = created.has(id) ? portWarnings(nodes, spec) : [];
    return [...imageVolumeWarnings(nodes, spec), ...ofPorts].map((warning) => `${spec.name}: ${warning}`);
  });
}

export function reportDeploy(view: StoreView, id: string): DeployReport {
  const deploy = view.deploys.get(id);
  if (deploy === undefined)
    throw notFound(`No such deploy: ${id}`, { help: 'a deploy is removed with its stack or service' });
  const parts = awaitedParts(deploy);
  const standingOf = createStandings(view, deploy);
  const isUp = ({ kind }: ReturnType<typeof standingOf>) =>
    kind === 'running' || kind === 'awaiting-promotion';
  const waiting = deploy.state === 'succeeded' ? [] : parts.filter((part) => !isUp(standingOf(part)));
  const listed = deploy.scope === 'service' ? parts : waiting.slice(0, MAX_SHOWN_SERVICES);
  const progress = listed.flatMap((part) => progressOfPart(view, deploy, part) ?? []);
  const imageWarnings =
    deploy.state === 'running' ? [] : imageWarningsOf(view, deploy, [...view.nodes.values()]);
  return {
    deploy: shown(deploy),
    progress,
    running: parts.length - waiting.length,
    total: parts.length,
    ...(imageWarnings.length > 0 && { imageWarnings }),
  };
}

/** A deploy also succeeds if a later one keeps its changes, and adds what they needed to run. */
function hasRunAsItWas({ state, parts }: Deploy): boolean {
  return state === 'succeeded' && parts.every(({ result }) => result !== 'replaced');
}

/** Returns the number of the last success before the current version. After a user's rollback, it goes further back. */
function defaultTarget(history: readonly Deploy[], isPast = false): number {
  const last = history.findLast((deploy) => hasChanges(deploy) || deploy.returnsTo !== undefined);
  if (last === undefined) return -1;
  const { returnsTo } = last;
  if (returnsTo === undefined) {
    // Docker's client prunes first, so the state before its next call was never meant to run.
    const isHalfway = (deploy: Deploy) => isRemoval(deploy) && isSameRun(deploy, last);
    const earlier = history.findLast(
      (one) => one.number < last.number && hasRunAsItWas(one) && !isHalfway(one),
    );
    return earlier?.number ?? (history[0]?.number ?? 0) - 1;
  }
  const isAutomatic = history.some(({ rollbackId }) => rollbackId === last.id);
  if (!isPast && (isAutomatic || last.state !== 'succeeded')) return returnsTo;
  return defaultTarget(
    history.filter(({ number }) => number <= returnsTo),
    true,
  );
}

/** The steps before this one have closed ports, or only some of the services. */
function opensMigratedStack(deploy: Deploy): boolean {
  const isOpening = (spec: ServiceSpec | undefined) => spec?.labels[MIGRATION_LABEL] === OPENING_STEP;
  if (deploy.scope !== 'stack' || deploy.action !== 'deploy') return false;
  return recordedServices(deploy).some(({ before, after }) => isOpening(after) && !isOpening(before));
}

/** Returns the deploys after `to`. Throws unless all of them can be taken back. */
function deploysAfter(name: string, history: readonly Deploy[], to: number): readonly Deploy[] {
  const help = `skep stack history ${name} lists its deploys`;
  const undone = history.filter(({ number }) => number > to);
  if (to < 0 || undone.some(({ wayBack }) => wayBack === 'first'))
    throw failedPrecondition(`stack "${name}" has no earlier deploy that succeeded`, { help });
  if (to + undone.length !== history.at(-1)?.number)
    throw notFound(`stack "${name}" has no deploy ${to}`, { help });
  if (history.some((deploy) => deploy.number >= to && opensMigratedStack(deploy))) {
    throw failedPrecondition(
      `stack "${name}" does not return to deploy ${to}, when its migration from Docker was not complete`,
      {
        help: `deploy the earlier files, or return to Docker and its old data with skep migrate undo ${name}`,
      },
    );
  }
  const large = undone.find(({ wayBack }) => wayBack !== 'recorded');
  if (large !== undefined) {
    throw failedPrecondition(
      `stack "${name}": deploy ${large.number} was too large to record what it changed`,
      {
        help: 'deploy the earlier files',
      },
    );
  }
  return undone;
}

/**
 * Returns a warning about the services of deploy `to` whose removal no deploy has recorded. Throws if the rollback
 * removes services, which may have taken their place.
 */
function checkMissingServices(view: StoreView, rollback: Deploy, to: number): readonly string[] {
  const { stack, parts } = rollback;
  const returning = awaitedParts(rollback);
  const removed = parts.filter((part) => part.kind === 'service' && !returning.includes(part));
  const present = new Set([
    ...servicesOfStack(view, stack).keys(),
    ...returning.map(({ name }) => name.toLowerCase()),
  ]);
  const expected = namesAfter(view.deploysBy.ofStack(stack).filter(({ number }) => number <= to));
  const missing = [...expected].filter((name) => !present.has(name));
  if (missing.length === 0 && (removed.length === 0 || removed.length < present.size)) return [];
  const subject = missing.length === 0 ? 'all that it had then' : `service ${shortList(missing)}`;
  const wasEmpty =
    missing.length === 0 && view.deploysBy.ofStack(stack).some((one) => one.number === to && isRemoval(one));
  const reason = wasEmpty ? 'it had no services then' : `${subject} was removed, and no deploy has a copy`;
  if (removed.length === 0) return [`${reason}; deploy the earlier files to get it back`];
  throw failedPrecondition(`stack "${stack}" cannot return to deploy ${to}: ${reason}`, {
    help: `deploy the earlier files; to roll back only the rest, first remove ${shortList(removed.map(({ name }) => name))} with skep service rm`,
  });
}

export function rollBackStackRule(
  view: StoreView,
  context: RuleContext,
  { name, to: asked, newest }: RollBackStackRequest,
): Outcome<StackRollback> {
  requireAbility(view, 'deploys', 'the history of stacks');
  const history = view.deploysBy.ofStack(name);
  const last = history.at(-1);
  const help = `skep stack history ${name} lists its deploys`;
  if (servicesOfStack(view, last?.stack ?? name).size === 0 && last === undefined)
    throw notFound(`Nothing found in stack: ${name}`, { help: 'skep stack ls lists the stacks' });
  if (last === undefined) {
    throw failedPrecondition(`stack "${name}" has had no deploy since the upgrade or restore of the swarm`, {
      help: 'deploy the earlier files, or use skep service rollback',
    });
  }
  if (newest !== undefined && newest !== last.number)
    throw failedPrecondition(`stack "${name}" has got deploy ${last.number} since the plan`, { help });
  if (history.some(({ number, state }) => number === asked && state !== 'succeeded'))
    throw failedPrecondition(`stack "${name}" does not return to deploy ${asked}, which has not succeeded`, {
      help,
    });
  const to = asked ?? defaultTarget(history);
  const undo = {
    last,
    undone: deploysAfter(name, history, to),
    returnsTo: to,
    isAutomatic: false,
    skipped: new Map(),
  };
  const { changes, result } = undoRule(view, context, undo);
  const { deploy } = result;
  const warnings = [...checkMissingServices(view, deploy, to), ...result.warnings];
  const parts = deploy.parts.flatMap(({ kind, id, name, change }): StackPart[] =>
    kind === 'backup' || change === 'unchanged'
      ? []
      : [{ kind, id, name, outcome: change === 'pruned' ? 'removed' : change }],
  );
  const written = new Map(
    changes.flatMap((change) =>
      change.kind === 'put' && change.object.kind === 'service'
        ? [[change.object.id, change.object.spec] as const]
        : [],
    ),
  );
  const services = awaitedParts(deploy).flatMap(({ id }) => written.get(id) ?? []);
  return { changes, result: { to, newest: last.number, parts, services, warnings, deployId: deploy.id } };
}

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
  const ids = laterDeploys(view, deploy).flatMap(({ parts }) => parts.map(({ id }) => id));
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

/** Returns the names of the services that the deploys created, and that have taken nothing from an earlier one. */
function addedServices(view: StoreView, byName: Records): readonly string[] {
  const records = [...byName.values()].flat();
  const created = new Set(records.flatMap(({ name, change }) => (change === 'created' ? name : [])));
  const earlier = new Set(records.flatMap(({ name, before }) => (created.has(name) ? [] : claimsOf(before))));
  return [...created].filter((name) =>
    view.servicesBy.named(name).some(({ spec }) => !claimsOf(spec).some((claim) => earlier.has(claim))),
  );
}

/** Reports whether the deploys have changed the tasks of a service, and it does not have the earlier ones. */
function staysChanged({ spec }: Service, byName: Records): boolean {
  const records = byName.get(spec.name) ?? [];
  const earlier = records[0]?.before?.task;
  const isNew = (one: ServiceSpec) => earlier === undefined || !isSameTaskButForContents(earlier, one.task);
  return isNew(spec) && records.some(({ after }) => after !== undefined && isNew(after));
}

/** Returns the services that have got a port, domain, alias or volume from this one, if they are new or have run with it. */
function takersFrom(
  view: StoreView,
  { spec }: Service,
  failed: Deploy,
  records: Records,
): readonly Service[] {
  const earlierClaims = (name: string) => claimsOf(records.get(name)?.[0]?.before);
  const given = earlierClaims(spec.name).filter((claim) => !claimsOf(spec).includes(claim));
  return (given.length === 0 ? [] : awaitedParts(failed)).flatMap(({ id, name, result }) => {
    const [service, first] = [view.services.get(id), records.get(name)?.[0]];
    if (service === undefined || first === undefined) return [];
    const got = claimsOf(service.spec).filter((claim) => !earlierClaims(name).includes(claim));
    const mayStay = first.change === 'created' || result === 'new';
    return mayStay && got.some((claim) => given.includes(claim)) ? service : [];
  });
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
  return [...written, ...unchanged].find((one) => one.unproven === 'spec' && staysChanged(one, records));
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
  const records = groupBy(undone.flatMap(recordedServices), ({ name }) => name);
  const keptIds = takenOverIds(view, failed);
  const replaced = changedAgain(view, undone, records, keptIds);
  const kept = new Set(
    replaced.map(({ name }) => `service ${name} is not rolled back, because it was changed again`),
  );
  const skipped = new Map<string, string | undefined>(
    replaced.map(({ name }) => [name.toLowerCase(), undefined]),
  );
  if (failed.scope === 'service' && replaced.length > 0)
    return staying('another change has replaced this one');
  const added = addedServices(view, records);
  const keepAddedFor = ({ spec }: Service): boolean => {
    const names = added.filter((one) => !skipped.has(one.toLowerCase()));
    for (const name of names) {
      skipped.set(name.toLowerCase(), undefined);
      kept.add(`service ${name} stays, because ${spec.name} cannot return and may need it`);
    }
    return names.length > 0;
  };
  // The file of a later deploy names what its services need.
  const left = replaced.flatMap(({ id }) => (keptIds.has(id) ? [] : (view.services.get(id) ?? [])));
  for (const service of left) {
    if (staysChanged(service, records)) keepAddedFor(service);
    for (const taker of takersFrom(view, service, failed, records)) {
      const { name } = taker.spec;
      if (skipped.has(name.toLowerCase())) continue;
      skipped.set(name.toLowerCase(), undefined);
      kept.add(
        `service ${name} stays, because it has a port, domain, alias or volume of ${service.spec.name}`,
      );
      left.push(taker);
    }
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
      if (refused !== undefined && refused.prunedUntilMs === undefined) keepAddedFor(refused);
    }
  }
}
