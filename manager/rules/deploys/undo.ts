// Takes back deploys with a new one, for `stack rollback` and for a deploy that asked for it.

import { newObject } from '../../../lib/domain/new-object.ts';
import type {
  Change,
  Deploy,
  DeployPart,
  FileKind,
  Service,
  ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import {
  leavingRoutes,
  mapRoutes,
  movingRoutes,
  withoutDomain,
  withoutMove,
} from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses, isWebService } from '../../../lib/ingress/ingress.ts';
import { withNewestLists } from '../../../lib/ingress/kept-access.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { fileIdOf, filesOfSpec, versionOf, withSecretsOf } from '../../../lib/services/file-versions.ts';
import { isPortLabel, withProtectionOf } from '../../../lib/services/port-restrictions.ts';
import { canFallBack, specBefore } from '../../../lib/services/previous-version.ts';
import { portReference, REFERENCES } from '../../../lib/services/references.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { asReturned } from '../../../lib/services/version-history.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import { createDraft, type Draft } from '../../store/core/draft.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite, warningsOf } from '../check/check-write.ts';
import { createFileRule, deployFileRule, filesOf, resolveFiles } from '../files/file-rules.ts';
import { newestFiles, newestNamed } from '../files/file-users.ts';
import { createNetworkRule } from '../networks/network-rules.ts';
import { decideAbout, type Outcome, type RuleContext } from '../rule.ts';
import { serviceRemoval } from '../services/service-rules.ts';
import { revisionAfter, storeService } from '../services/store-service.ts';
import { outlastingPrune, requireFreeAfterPrune, withStackMoves } from '../stacks/stack-domains.ts';
import { fitInOneEntry } from '../stacks/stack-rules.ts';
import { servicesOfStack, sortByDependencies } from '../stacks/stack-services.ts';
import { withoutTakenClaims } from '../versions/held-claims.ts';
import { requireKeptRelease } from '../versions/release-checks.ts';
import { abortRelease, canAbort, contentWarnings } from '../versions/release-rules.ts';
import { removedVolumeWarnings, returningSpec, rollBackTo } from '../versions/rollback-rules.ts';
import { amendSpec, asFailed } from '../versions/service-revisions.ts';
import { returnNames } from '../web/bound-names.ts';
import { withMoves } from '../web/domain-moves.ts';
import { recordedServices } from '../web/past-sites.ts';
import {
  keptAccessWarnings,
  requireKeptTogether,
  withAccessOfHolders,
  withAccessOfSuccessors,
  withLastAccess,
  withSomeHost,
} from '../web/rollback-access.ts';
import { withEnoughReplicas } from './earlier-replicas.ts';
import {
  type EarlierService,
  type EarlierState,
  earlierState,
  keepsUnprovenUpdate,
  namesAfter,
  withChecksOf,
  withFallbackFor,
} from './earlier-state.ts';
import { beforeItsTurn, withoutTurn } from './order.ts';
import { asDeploy } from './stack-deploy.ts';

export interface Undo {
  /** The newest deploy of the history, or the one that failed. */
  readonly last: Deploy;
  /** Oldest first. */
  readonly undone: readonly Deploy[];
  readonly returnsTo: number;
  readonly isAutomatic: boolean;
  /** The services that stay as they are, by their names in lowercase, with the reason if that is a failure. */
  readonly skipped: ReadonlyMap<string, string | undefined>;
  /** What later deploys rely on. Such secrets and configs keep their newest content. */
  readonly keptIds?: ReadonlySet<string>;
  /** True if versions that have begun stay, with their files, and only get their ports back. */
  readonly keepsVersions?: boolean;
}

interface Undoing extends Undo {
  /** The state before the rollback. */
  readonly view: StoreView;
  readonly context: RuleContext;
  readonly draft: Draft;
  readonly members: ReadonlyMap<string, Service>;
  readonly earlier: EarlierState;
  readonly parts: DeployPart[];
  readonly warnings: string[];
}

/** Returns the specification with networks that exist, and creates those of the stack that were removed. */
function withNetworks({ draft, context, earlier, parts }: Undoing, spec: ServiceSpec): ServiceSpec {
  const idOf = (target: string): string => {
    const recorded = earlier.networks.find(({ id }) => id === target);
    if (draft.view.networks.has(target) || recorded === undefined) return target;
    const namesake = [...draft.view.networks.values()].find(
      (network) =>
        isSameName(network.spec.name, recorded.spec.name) && stackOf(network) === stackOf(recorded),
    );
    if (namesake !== undefined) return namesake.id;
    const { changes, result } = createNetworkRule(draft.view, context, recorded.spec);
    draft.add(changes);
    parts.push({ kind: 'network', id: result.id, name: result.spec.name, change: 'created' });
    return result.id;
  };
  const networks = spec.task.networks.map((one) => ({ ...one, target: idOf(one.target) }));
  return { ...spec, task: { ...spec.task, networks } };
}

function restoreRemoved({ draft, context, earlier, parts }: Undoing): void {
  for (const { spec, data } of earlier.configs.toReversed()) {
    if (newestNamed(draft.view.configs, spec.name) !== undefined) continue;
    const { changes, result } = createFileRule(draft.view, context, { kind: 'config', spec, data });
    draft.add(changes);
    parts.push({ kind: 'config', id: result.id, name: spec.name, change: 'created' });
  }
  for (const { run: _interrupted, ...backup } of earlier.backups) {
    const { id, spec } = backup;
    const isSame = (other: typeof backup) => other.spec.volume === spec.volume && other.spec.to === spec.to;
    if ([...draft.view.backups.values()].some(isSame) || earlier.backups.find(isSame)?.id !== id) continue;
    draft.add([{ kind: 'put', object: backup }]);
    parts.push({ kind: 'backup', id, name: spec.volume, change: 'created' });
  }
}

/** Makes the content that returns the newest again, so that no service gets the other one later. */
function restoreContents(
  { draft, context, undone, keptIds, parts, warnings }: Undoing,
  kind: FileKind,
  earlier: EarlierService,
): void {
  for (const { id = '' } of earlier.spec === undefined
    ? []
    : filesOfSpec(mainContainerOf(earlier.spec.task), kind)) {
    const [file, fileId] = [filesOf(draft.view, kind).get(id), fileIdOf(id)];
    if (file === undefined || !earlier.undoneFileIds.includes(fileId) || keptIds?.has(fileId)) continue;
    const isNamed = (part: DeployPart) => part.id === fileId;
    if (parts.some(isNamed) || !undone.some((deploy) => deploy.parts.some(isNamed))) continue;
    const [change] = deployFileRule(draft.view, context, file).changes;
    if (change?.kind !== 'put' || (change.object.kind !== 'secret' && change.object.kind !== 'config'))
      continue;
    draft.add([{ kind: 'put', object: { ...change.object, restoredId: file.id } }]);
    parts.push({ kind, id: fileId, name: file.spec.name, change: 'updated' });
    if (kind === 'secret') warnings.push(`the secret ${file.spec.name} has its earlier content again`);
  }
}

/** A secret that the service does not have today may have been rotated meanwhile. */
function withTodaysSecrets(
  { secrets }: StoreView,
  spec: ServiceSpec,
  current: Service | undefined,
): ServiceSpec {
  const { secrets: _, ...container } = mainContainerOf(spec.task);
  const used = current === undefined ? [] : REFERENCES.secret(current.spec);
  const task = withSecretsOf({ ...spec.task, container }, spec.task, (fileId) => {
    const newest = used.includes(fileId) ? undefined : newestFiles(secrets).get(fileId);
    return newest && { id: newest.id, version: versionOf(newest) };
  });
  return { ...spec, task };
}

/** Returns the specification with the protection that its ports and domains had last, at whichever service. */
function withTakenProtection(
  undoing: Undoing,
  earlier: ServiceSpec,
  current: Service | undefined,
): ServiceSpec {
  const { view, members, warnings } = undoing;
  const { pasts } = undoing.earlier;
  const others = [...members.values()].filter(({ id }) => id !== current?.id);
  const ofGone = pasts.filter(([last]) => !members.has(last?.name.toLowerCase() ?? ''));
  const own = ofGone.find(([last]) => last?.name === earlier.name) ?? [];
  const narrowed = own.length === 0 || !isWebService(earlier) ? earlier : withNewestLists(earlier, own);
  const returning = withAccessOfHolders(
    view,
    others,
    pasts.reduceRight((spec, past) => withLastAccess(view, past, spec), narrowed),
    current,
    (holder) => {
      const { spec } = undoing.earlier.services.get(holder.spec.name.toLowerCase()) ?? holder;
      return spec === undefined ? [] : claimedAddresses(spec);
    },
  );
  const guarded = withSomeHost(view, current, earlier, returning);
  warnings.push(...keptAccessWarnings(earlier, guarded));
  const ports = earlier.endpoint.ports.filter(({ publishedPort }) => publishedPort !== 0).map(portReference);
  const hasPort = (spec: ServiceSpec) => REFERENCES.port(spec).some((port) => ports.includes(port));
  const ofOthers = [...pasts.filter(([last]) => last !== current?.spec), ...others.map(({ spec }) => [spec])];
  return [...own.slice(0, 1), ...ofOthers.flatMap((past) => past.find(hasPort) ?? [])].reduce(
    (spec, holder) => withProtectionOf(holder, spec, { keepsClosed: false }),
    guarded,
  );
}

/** While a service is gone, those who may not change it can change its files. So only a user brings it back then. */
function requireOwnFiles(
  { view, draft, isAutomatic, undone, members }: Undoing,
  { name, task }: ServiceSpec,
): void {
  for (const kind of ['secret', 'config'] as const) {
    for (const reference of filesOfSpec(mainContainerOf(task), kind)) {
      const files = filesOf(draft.view, kind);
      const file = files.get(reference.id ?? '') ?? newestNamed(files, reference.name);
      const subject = `service "${name}" cannot return: its ${kind} ${reference.name}`;
      if (file === undefined)
        throw failedPrecondition(`${subject} was removed`, {
          help: `create it again with skep ${kind} create, or deploy the earlier files`,
        });
      const isNewer = view[`${kind}s`].has(file.id) && file.createdAtMs > (undone[0]?.createdAtMs ?? 0);
      if (isAutomatic && isNewer && !members.has(name.toLowerCase()))
        throw failedPrecondition(`${subject} has changed meanwhile; skep stack rollback accepts that`);
    }
  }
}

function recreate(
  { draft, context }: Undoing,
  spec: ServiceSpec,
  { removed }: EarlierService,
): Outcome<ServiceResponse> {
  const container = resolveFiles(draft.view, `service "${spec.name}"`, mainContainerOf(spec.task));
  const { registryLogin, unprovenImages, boundNames, hasSeparateVolumes, history } = removed ?? {};
  const service: Service = {
    kind: 'service',
    ...newObject(context),
    spec: { ...spec, task: { ...spec.task, container } },
    specVersion: 1,
    ...(registryLogin && { registryLogin }),
    ...(unprovenImages && { unprovenImages }),
    ...(boundNames && { boundNames }),
    ...(hasSeparateVolumes && { hasSeparateVolumes }),
    ...(history && { history }),
  };
  const warnings = removedVolumeWarnings(draft.view, undefined, spec);
  return storeService(draft.view, context, undefined, { service: asReturned(service), warnings });
}

function isSameButForRestarts(left: ServiceSpec, right: ServiceSpec): boolean {
  return isSameData({ ...left, task: { ...left.task, forceUpdate: right.task.forceUpdate } }, right);
}

function returnChanges(
  undoing: Undoing,
  current: Service,
  spec: ServiceSpec,
  earlier: EarlierService,
): readonly Change[] {
  const { draft, context, undone, warnings } = undoing;
  const { view } = draft;
  if (current.turn === undefined && isSameButForRestarts(current.spec, spec)) return [];
  const updateTo = (next: ServiceSpec, from = current) =>
    storeService(view, context, current, { service: amendSpec(from, next), warnings: [] }).changes;
  if (undoing.keepsVersions && current.turn === undefined) return updateTo(spec);
  const isPrevious = canFallBack(current) && isSameData(specBefore(current), spec);
  const unbegun =
    isPrevious && current.turn && beforeItsTurn(view, current, 'its deploy was taken back', context.nowMs);
  if (unbegun) return unbegun;
  const hasFailed = undone.every(({ state }) => state !== 'succeeded');
  const taken = [...undoing.members.values()].flatMap((other) =>
    other.id === current.id ? [] : REFERENCES.port(other.spec),
  );
  const movedPorts = spec.endpoint.ports.filter(
    (port) => port.publishedPort !== 0 && taken.includes(portReference(port)),
  );
  const target = { spec, isPrevious: hasFailed, undoneFiles: { ids: earlier.undoneFileIds }, movedPorts };
  if (keepsUnprovenUpdate(current, spec, earlier)) {
    const returning = returningSpec(view, current, { ...target, spec: withChecksOf(current, spec, earlier) });
    warnings.push(...returning.warnings);
    const endsTurn = earlier.keepsLaterChange && undone.some(({ id }) => id === current.turn?.deployId);
    if (!endsTurn && isSameData(returning.spec, current.spec)) return [];
    const from = withFallbackFor(endsTurn ? withoutTurn(current) : current, returning.spec);
    const changes = updateTo(returning.spec, from);
    requireKeptRelease(view, current, changes);
    return changes;
  }
  const { changes, result } =
    isPrevious && canAbort(current) && hasFailed
      ? abortRelease(view, context, current, true)
      : rollBackTo(view, context, current, { ...target, outcome: 'ran' });
  // An automatic rollback makes the earlier content of a secret its newest.
  const needless = undoing.isAutomatic ? contentWarnings(current.spec, result.service.spec) : [];
  warnings.push(...result.warnings.filter((warning) => !needless.includes(warning)));
  if (isSameData(result.service.spec, current.spec))
    return current.turn === undefined && !canAbort(current) ? [] : changes;
  return hasFailed ? asFailed(changes, current) : changes;
}

function returnService(undoing: Undoing, wanted: ServiceSpec): void {
  const { draft, context, members, isAutomatic, parts, warnings } = undoing;
  const { name } = wanted;
  const earlier = undoing.earlier.services.get(name.toLowerCase());
  const stored = members.get(name.toLowerCase());
  if (earlier === undefined) return;
  requireOwnFiles(undoing, wanted);
  const spec = withMoves(draft.view, wanted, stored, context.nowMs);
  if (stored === undefined) {
    const { changes, result } = recreate(undoing, spec, earlier);
    draft.add(changes);
    warnings.push(...result.warnings);
    parts.push({ kind: 'service', id: result.service.id, name, change: 'created', revision: 1 });
    return;
  }
  const { prunedUntilMs, leavesAtMs: _leaves, handedAddresses: _handed, ...current } = stored;
  if (prunedUntilMs !== undefined) draft.add([{ kind: 'put', object: current }]);
  // Nobody is there to free a port or a domain, and the tasks have to return in any case.
  const possible =
    isAutomatic && movingRoutes(spec).length === 0
      ? withoutTakenClaims(draft.view, current, { ...current, spec }).spec
      : spec;
  if (possible !== spec)
    warnings.push(
      `service "${name}" returns without a port, domain or dependency that another service has taken`,
    );
  const changes = returnChanges(undoing, current, possible, earlier);
  draft.add(changes);
  const change = changes.length === 0 && prunedUntilMs === undefined ? 'unchanged' : 'updated';
  parts.push({
    kind: 'service',
    id: current.id,
    name,
    change,
    revision: revisionAfter(draft.view, current, changes),
  });
}

function returnServices(undoing: Undoing): void {
  const { view, draft, context, members, earlier, parts } = undoing;
  const wanted = [...earlier.services].flatMap(([key, { spec }]) => {
    if (spec === undefined) return [];
    const current = members.get(key);
    const settled = leavingRoutes(spec).map(claimOf).reduce(withoutDomain, spec);
    return decideAbout(spec.name, () =>
      withTakenProtection(undoing, withTodaysSecrets(view, withNetworks(undoing, settled), current), current),
    );
  });
  const leaving = [...earlier.services.keys()].flatMap((key) => members.get(key) ?? []);
  const specs = withAccessOfSuccessors(view, { leaving, stack: undoing.last.stack }, wanted);
  const said = specs.flatMap((spec, at) => keptAccessWarnings(wanted[at] ?? spec, spec));
  undoing.warnings.push(...said.filter((warning) => !undoing.warnings.includes(warning)));
  for (const [key, service] of members) {
    if (!earlier.services.has(key) || earlier.services.get(key)?.spec !== undefined) continue;
    const object =
      movingRoutes(service.spec).length > 0
        ? undefined
        : outlastingPrune(draft.view, service, specs, context.nowMs);
    draft.add([object === undefined ? serviceRemoval(service) : { kind: 'put', object }]);
    parts.push({ kind: 'service', id: service.id, name: service.spec.name, change: 'removed' });
  }
  const moving = withStackMoves(draft.view, members, specs);
  for (const spec of moving) {
    const current = members.get(spec.name.toLowerCase());
    if (current !== undefined) draft.release(current, spec);
  }
  for (const spec of sortByDependencies(moving.map((one) => ({ spec: one }))).map((one) => one.spec))
    decideAbout(spec.name, () => returnService(undoing, spec));
}

/** A pruned service may have lost access with the deploy, so only the record tells what does not return. */
function warnOfNarrowed({ undone, draft, warnings }: Undoing): void {
  for (const [name, [first]] of Map.groupBy(undone.flatMap(recordedServices), (one) => one.name)) {
    const [service] = draft.view.servicesBy.named(name);
    if (first?.change !== 'removed' || first.before === undefined || service === undefined) continue;
    const said = keptAccessWarnings(first.before, mapRoutes(service.spec, withoutMove));
    warnings.push(...said.filter((warning) => !warnings.includes(warning)));
  }
}

/** The networks that the deploys created go once they are unused, and those that return no longer do. */
function returnNetworks({ draft, undone, last, parts }: Undoing): void {
  const { stacks, networks } = draft.view;
  const stack = [...stacks.values()].find(({ name }) => name === last.stack);
  if (stack === undefined) return;
  const staying = [...servicesOfStack(draft.view, stack.name).values()].filter(
    (one) => one.prunedUntilMs === undefined,
  );
  const needed = new Set(staying.flatMap(({ spec }) => REFERENCES.network(spec)));
  const leaving = undone
    .flatMap((deploy) => deploy.parts)
    .filter(
      ({ kind, id, change }) =>
        kind === 'network' && change === 'created' && networks.has(id) && !needed.has(id),
    );
  parts.push(...leaving.map((part): DeployPart => ({ ...part, change: 'removed' })));
  const leavingNetworks = [...new Set([...stack.leavingNetworks, ...leaving.map(({ id }) => id)])].filter(
    (id) => !needed.has(id),
  );
  if (!isSameData(leavingNetworks, stack.leavingNetworks))
    draft.add([{ kind: 'put', object: { ...stack, leavingNetworks } }]);
}

function returningServices(
  { skipped, keepsVersions }: Undo,
  { services }: EarlierState,
  members: ReadonlyMap<string, Service>,
): EarlierState['services'] {
  const returning = new Map([...services].filter(([key]) => !skipped.has(key)));
  for (const [key, { spec }] of keepsVersions ? returning : []) {
    const current = members.get(key);
    if (current === undefined || current.turn !== undefined || spec === undefined) continue;
    // A pruned service has no new version, and may have lost some of its domains.
    if (current.prunedUntilMs !== undefined) continue;
    const labels = {
      ...Object.fromEntries(Object.entries(spec.labels).filter(([label]) => isPortLabel(label))),
      ...current.spec.labels,
    };
    const taken = [...members.values()].flatMap((other) => (other.turn ? REFERENCES.port(other.spec) : []));
    const { endpoint } = current.spec;
    const ports = [
      ...endpoint.ports,
      ...spec.endpoint.ports.filter((port) => taken.includes(portReference(port))),
    ];
    returning.set(key, {
      spec: { ...current.spec, labels, endpoint: { ...endpoint, ports } },
      undoneFileIds: [],
    });
  }
  return returning;
}

function membersOf(view: StoreView, last: Deploy): ReadonlyMap<string, Service> {
  if (last.stack !== '') return servicesOfStack(view, last.stack);
  const services = awaitedParts(last).flatMap(({ id }) => view.services.get(id) ?? []);
  return new Map(services.map((service) => [service.spec.name.toLowerCase(), service]));
}

/** Returns the deploy that takes the others back. Throws, with the service as the subject, if one cannot return. */
export function undoRule(
  view: StoreView,
  context: RuleContext,
  undo: Undo,
): Outcome<{ readonly deploy: Deploy; readonly warnings: readonly string[] }> {
  const { last, undone, returnsTo, isAutomatic, skipped } = undo;
  const members = membersOf(view, last);
  const kept = isAutomatic
    ? []
    : view.deploysBy.ofStack(last.stack).filter(({ number }) => number <= returnsTo);
  const recorded = earlierState(undone, members, namesAfter(kept), !isAutomatic);
  const whole = withEnoughReplicas(recorded, kept, members);
  const earlier = { ...whole, services: returningServices(undo, whole, members) };
  const draft = createDraft(view);
  const inStack = { ...context, isInStack: true, isRollback: true };
  const undoing: Undoing = {
    ...undo,
    view,
    context: inStack,
    draft,
    members,
    earlier,
    parts: [],
    warnings: [],
  };
  const { parts } = undoing;
  restoreRemoved(undoing);
  returnServices(undoing);
  returnNames(view, draft, last.stack);
  if (!undo.keepsVersions) warnOfNarrowed(undoing);
  requireFreeAfterPrune(members, draft.view);
  returnNetworks(undoing);
  for (const service of undo.keepsVersions ? [] : earlier.services.values()) {
    restoreContents(undoing, 'config', service);
    if (isAutomatic) restoreContents(undoing, 'secret', service);
  }
  const sent = awaitedParts({ parts }).flatMap(({ id, change }) =>
    change === 'unchanged' ? [] : (draft.view.services.get(id) ?? []),
  );
  for (const [key, refusal] of skipped) {
    const { id = key, spec: { name } = { name: key } } = members.get(key) ?? {};
    if (refusal !== undefined) parts.push({ kind: 'service', id, name, change: 'unchanged', refusal });
  }
  const checked = fitInOneEntry(draft.changes);
  const writer = isAutomatic ? 'leader' : 'user';
  const findings = checkWrite(view, checked, { writer, sent, namesServices: true, isRollback: true });
  const warnings = warningsOf(findings, undoing.warnings);
  requireKeptTogether(view, checked, [...members.values()]);
  const { changes, deploy } = asDeploy(view, context, {
    stack: last.stack,
    scope: isAutomatic ? last.scope : 'stack',
    action: 'rollback',
    returnsTo,
    parts,
    draft,
    changes: checked,
    removesAtOnce: isAutomatic,
  });
  return { changes, result: { deploy, warnings } };
}
