// The deploy that is stored in the transaction of a change (docs/decisions/0055-stored-deploys.md).

import { newObject } from '../../../lib/domain/new-object.ts';
import type {
  BuildOrigin,
  Change,
  Deploy,
  DeployPart,
  DeployRecord,
  RecordedService,
  Service,
  ServiceSpec,
  StackCalls,
} from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { movingRoutes, withoutDomain } from '../../../lib/ingress/domain-moves.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { withStateOf } from '../../../lib/services/autoscale.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { hasEnded, isRemoval, isSameRun } from '../../../lib/services/deploys.ts';
import { filesOfSpec, isSameTaskButForContents, withSecretsOf } from '../../../lib/services/file-versions.ts';
import { canFallBack, pauseReasonOf, specBefore } from '../../../lib/services/previous-version.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { currentHistory } from '../../../lib/services/version-history.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { RollbackOnFailure, ServiceResponse } from '../../../proto/messages.ts';
import { packRecord, unpackRecord } from '../../../proto/packed-spec.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { withStoredDeploy } from '../check/check-write.ts';
import { newestFiles } from '../files/file-users.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { phaseOf } from '../versions/phase.ts';
import { isUnproven, outcomeOf } from '../versions/service-revisions.ts';
import { requireNoCopyOfPending } from '../volumes/second-writers.ts';
import { closureWarnings, narrowedEarlierCalls } from './predecessors.ts';
import { isAwaitedCall } from './separate-updates.ts';
import { withGuardsForStack } from './shared-guards.ts';
import { withStoppedRoutes } from './stopped-routes.ts';
import { withInheritedSites } from './successors.ts';

/** A deploy comes on top of the limit of a log entry, and both have to fit into a request to etcd. */
const MAX_RECORD_BYTES = 192 * 1_024;
const MAX_RUN_ID_LENGTH = 64;

export interface DeployRequest
  extends Pick<
    Deploy,
    'stack' | 'scope' | 'action' | 'parts' | 'returnsTo' | 'stackCalls' | 'pastedFile' | 'replicatedVolumes'
  > {
  /** Returns a service as the transaction stores it. */
  readonly serviceAfter: (id: string) => Service | undefined;
  readonly rollbackOnFailure?: RollbackOnFailure | undefined;
  readonly runId?: string | undefined;
}

/** Returns the deploys that are numbered together with this one, oldest first. */
export function historyAround(
  { deploysBy }: StoreView,
  { stack, parts }: Pick<Deploy, 'stack' | 'parts'>,
): readonly Deploy[] {
  if (stack !== '') return deploysBy.ofStack(stack);
  return deploysBy.ofService(parts[0]?.id ?? '').filter((deploy) => deploy.stack === '');
}

function originOf(
  view: StoreView,
  { buildOf, commit, nowMs }: RuleContext,
  service: Service,
): BuildOrigin | undefined {
  const { imageId } = mainContainerOf(service.spec.task);
  if (imageId === undefined) return undefined;
  if (buildOf?.(service.spec.name) !== undefined)
    return { imageId, createdAtMs: nowMs, ...(commit && { commit }) };
  const stack = stackOf(service);
  const history = stack === undefined ? view.deploysBy.ofService(service.id) : view.deploysBy.ofStack(stack);
  const hasImage = ({ origin }: DeployPart) => origin?.imageId === imageId;
  return history.findLast(({ parts }) => parts.some(hasImage))?.parts.find(hasImage)?.origin;
}

function describedPart(
  view: StoreView,
  context: RuleContext,
  part: DeployPart,
  service: Service,
): DeployPart {
  const { spec, specVersion, updateStatus } = service;
  const { image, imageId } = mainContainerOf(spec.task);
  const before = view.services.get(part.id);
  const old = before && mainContainerOf(before.spec.task);
  const isNewImage = image !== old?.image || imageId !== old.imageId;
  const origin = isNewImage ? originOf(view, context, service) : undefined;
  return {
    ...part,
    specVersion,
    ...(updateStatus?.state.startsWith('rollback') && { earlierRollbackAtMs: updateStatus.startedAtMs }),
    ...(isNewImage && { image }),
    ...(isNewImage && context.buildOf?.(spec.name) !== undefined && { isBuilt: true }),
    ...(origin && { origin }),
  };
}

function askedSize(
  view: StoreView,
  { scope }: DeployRequest,
  { id, change }: DeployPart,
  { spec: { mode } }: Service,
): Pick<DeployPart, 'replicas'> {
  if (mode.kind !== 'replicated' || change === 'pruned' || change === 'removed') return {};
  const staysStopped = mode.replicas === 0 && isSameData(view.services.get(id)?.spec.mode, mode);
  return scope === 'service' && staysStopped ? {} : { replicas: mode.replicas };
}

/** A version whose update has failed or is not over is nothing to return to. */
function workingSpecOf(view: StoreView, service: Service): ServiceSpec {
  if (!isUnproven(service) || !canFallBack(service)) return service.spec;
  const isOpen = phaseOf(service).kind !== 'steady' || outcomeOf(view, service) === 'failed';
  if (!isOpen) return service.spec;
  const [before, { task }] = [specBefore(service), service.spec];
  // A rotation that is on its way is no part of the deploy, and must not be taken back with it.
  const isRotating = isSameTaskButForContents(before.task, task) && pauseReasonOf(service) === undefined;
  return isRotating ? { ...before, task: withSecretsOf(task, before.task) } : before;
}

/** The service keeps the domains that it has `given` to others until they are ready, but their loss is part of the deploy. */
function recordedService(
  view: StoreView,
  { serviceAfter }: DeployRequest,
  part: DeployPart,
  given: readonly string[],
): RecordedService[] {
  const { id, name, change } = part;
  const [stored, next] = [view.services.get(id), serviceAfter(id)];
  if (stored === undefined || change === 'created') return [{ name, change: 'created' }];
  if (change === 'unchanged' && given.length === 0) return [];
  const before = change === 'unchanged' ? stored.spec : workingSpecOf(view, stored);
  if ((change === 'updated' || change === 'unchanged') && next !== undefined)
    return [{ name, change: 'updated', before, after: given.reduce(withoutDomain, next.spec) }];
  const { registryLogin, unprovenImages, boundNames, hasSeparateVolumes, inheritedSites } = stored;
  const history = currentHistory(stored, view.tasksOfService(id));
  return [
    {
      name,
      change: 'removed',
      before,
      after: stored.spec,
      ...(registryLogin && { registryLogin }),
      ...(unprovenImages && { unprovenImages }),
      ...(boundNames && { boundNames }),
      ...(hasSeparateVolumes && { hasSeparateVolumes }),
      ...(inheritedSites && { inheritedSites }),
      ...(history && { history: { versions: history.versions } }),
    },
  ];
}

function recordOf(view: StoreView, request: DeployRequest): DeployRecord {
  const { parts, stack, serviceAfter } = request;
  const moving = parts.flatMap(({ id }) => movingRoutes(serviceAfter(id)?.spec ?? {}));
  const givenBy = ({ id }: DeployPart) =>
    moving.filter(({ move }) => move?.fromServiceId === id).map(claimOf);
  const services = parts.flatMap((part) =>
    part.kind === 'service' ? recordedService(view, request, part, givenBy(part)) : [],
  );
  const networkIds = new Set(services.flatMap(({ before }) => (before ? REFERENCES.network(before) : [])));
  const removedIds = (wanted: DeployPart['kind']) =>
    parts.flatMap(({ kind, id, change }) =>
      kind === wanted && (change === 'removed' || change === 'pruned') ? id : [],
    );
  return {
    services,
    networks: [...networkIds]
      .flatMap((id) => view.networks.get(id) ?? [])
      .filter((one) => stackOf(one) === stack),
    configs: removedIds('config').flatMap(
      (id) => view.configs.get(newestFiles(view.configs).get(id)?.id ?? '') ?? [],
    ),
    backups: removedIds('backup').flatMap((id) => view.backups.get(id) ?? []),
  };
}

/**
 * Returns the IDs of the secrets that a rollback may need after the next deploy of the stack. Records have no copies
 * of them, so that `secret rm` is final.
 */
export function secretsOfPast(view: StoreView, stack: string): ReadonlySet<string> {
  if (!managersHave(view, 'deploys')) return new Set();
  const current = [...view.services.values()]
    .filter((service) => stackOf(service) === stack)
    .map((service) => workingSpecOf(view, service));
  const recorded = view.deploysBy
    .ofStack(stack)
    .filter(({ wayBack }) => wayBack === 'recorded')
    .flatMap(({ packedRecord }) => unpackRecord(packedRecord).services)
    .flatMap(({ before }) => before ?? []);
  return new Set([...current, ...recorded].flatMap(REFERENCES.secret));
}

function wayBackOf(
  view: StoreView,
  request: DeployRequest,
): Pick<Deploy, 'wayBack' | 'packedRecord' | 'heldFileIds'> {
  const { stack, parts, rollbackOnFailure } = request;
  const none = { packedRecord: '', heldFileIds: [] };
  // A service outside of stacks has its revisions.
  if (stack === '' && rollbackOnFailure === undefined) return { wayBack: 'unrecorded', ...none };
  const hasPast =
    parts.some(({ id }) => view.services.has(id)) ||
    historyAround(view, request).length > 0 ||
    [...view.services.values()].some((service) => stackOf(service) === stack);
  if (!hasPast) return { wayBack: 'first', ...none };
  const record = recordOf(view, request);
  let packedRecord = packRecord(record);
  if (packedRecord.length > MAX_RECORD_BYTES) packedRecord = packRecord({ ...record, configs: [] });
  if (packedRecord.length > MAX_RECORD_BYTES) return { wayBack: 'too-large', ...none };
  const files = record.services
    .flatMap(({ before }) => (before === undefined ? [] : mainContainerOf(before.task)))
    .flatMap((container) => [
      ...filesOfSpec(container, 'config'),
      ...filesOfSpec(container, 'secret').filter(({ fixed }) => fixed === true),
    ]);
  return {
    wayBack: 'recorded',
    packedRecord,
    heldFileIds: [...new Set(files.flatMap(({ id }) => id ?? []))],
  };
}

/** `view` is the state before the change. */
export function newDeploy(view: StoreView, context: RuleContext, request: DeployRequest): Deploy {
  const { serviceAfter, rollbackOnFailure, parts, runId, ...fields } = request;
  const { author = '', commit } = context;
  const timeoutMs = rollbackOnFailure?.timeoutMs ?? 0;
  if (!Number.isFinite(timeoutMs) || timeoutMs < 0)
    throw invalidArgument(`the timeout of a deploy must be a duration, not ${timeoutMs}`);
  const judged = request.action === 'deploy' ? withStoppedRoutes(view, parts, serviceAfter) : parts;
  const history = historyAround(view, request);
  const run = runId ? { runId: runId.slice(0, MAX_RUN_ID_LENGTH) } : {};
  const followsRemoval = history.some(
    (other) => isSameRun(other, run) && (other.followsRemoval || isRemoval(other)),
  );
  return {
    kind: 'deploy',
    ...newObject(context),
    ...fields,
    ...run,
    ...(followsRemoval && { followsRemoval }),
    number: (history.at(-1)?.number ?? 0) + 1,
    author,
    ...(commit !== undefined && { commit }),
    ...(context.isLimited === true && { isLimited: true }),
    state: 'running',
    message: '',
    help: '',
    warnings: [],
    parts: judged.map((part) => {
      const service = part.kind === 'service' ? serviceAfter(part.id) : undefined;
      if (service === undefined) return part;
      return { ...describedPart(view, context, part, service), ...askedSize(view, request, part, service) };
    }),
    rollbackOnFailure: rollbackOnFailure !== undefined,
    ...(timeoutMs > 0 && { timeoutMs }),
    ...wayBackOf(view, request),
  };
}

function isScaling(before: ServiceSpec, after: ServiceSpec): boolean {
  return (
    !isSameData(before, after) && isSameData(before, withStateOf(before, { ...after, mode: before.mode }))
  );
}

/** Adds the deploy to the change of one service. Scaling is none, and neither is a request for what has succeeded. */
export function withDeploy(
  view: StoreView,
  context: RuleContext,
  outcome: Outcome<ServiceResponse>,
  {
    stackCalls,
    ...asked
  }: Pick<DeployRequest, 'action' | 'rollbackOnFailure' | 'runId'> & {
    readonly stackCalls?: StackCalls | undefined;
  },
): Outcome<ServiceResponse> {
  if (stackCalls !== undefined) requireNoCopyOfPending(view, outcome.result.service, stackCalls);
  if (!managersHave(view, 'deploys')) return outcome;
  const { changes, result } = outcome;
  const { service, revision } = result;
  const { id, spec } = service;
  const before = view.services.get(id);
  const isAwaited = isAwaitedCall(view, service);
  if (before !== undefined && !isAwaited && isScaling(before.spec, spec)) return outcome;
  const last = view.deploysBy.ofService(id).at(-1);
  // A request with the labels that an update still holds may mean to take that update back.
  const isHolding = last?.scope === 'service' && !hasEnded(last) && last.parts[0]?.lastLabels !== undefined;
  const isSame = isSameData(before?.spec, spec);
  if (isSame && !isHolding && !isAwaited && before?.updateStatus?.state.endsWith('paused') !== true) {
    if (last === undefined || last.state === 'succeeded') return outcome;
    if (!hasEnded(last) && last.scope === 'service' && last.parts[0]?.specVersion === service.specVersion)
      return { changes, result: { ...result, deployId: last.id } };
  }
  const change = before === undefined ? 'created' : 'updated';
  const guarded = asked.action === 'deploy' ? withGuardsForStack(view, service) : undefined;
  const part: DeployPart = {
    kind: 'service',
    id,
    name: spec.name,
    change: isSame && changes.length === 0 ? 'unchanged' : change,
    ...(revision !== undefined && { revision }),
    ...(guarded && { lastLabels: { held: guarded.spec.labels, asked: spec.labels } }),
  };
  const stack = stackOf(service) ?? '';
  const deploy = newDeploy(view, context, {
    ...asked,
    ...(guarded && stackCalls && { stackCalls }),
    stack,
    scope: 'service',
    parts: [part],
    serviceAfter: () => service,
  });
  const answered = { changes, result: { ...result, deployId: deploy.id } };
  const whole =
    stack === '' || asked.action !== 'deploy'
      ? answered
      : withProtectionInStack(view, answered, guarded, stackCalls);
  return { ...whole, changes: withStoredDeploy(whole.changes, deploy) };
}

/** Adds the guards that a service holds or inherits, and takes what it withdraws from the others in its stack. */
function withProtectionInStack(
  view: StoreView,
  outcome: Outcome<ServiceResponse>,
  guarded: Service | undefined,
  calls: StackCalls | undefined,
): Outcome<ServiceResponse> {
  const { changes, result } = outcome;
  const { service } = result;
  if (!guarded && !isWebService(service.spec)) return outcome;
  const inheritedSites = withInheritedSites(view, changes, [service])[0]?.inheritedSites;
  const narrowed = narrowedEarlierCalls(view, service, calls?.sentIds ?? []);
  if (!guarded && !inheritedSites && narrowed.length === 0) return outcome;
  const guards = { ...(guarded && { spec: guarded.spec }), ...(inheritedSites && { inheritedSites }) };
  const held = changes.map(
    (one): Change =>
      one.kind === 'put' && one.object.kind === 'service' && one.object.id === service.id
        ? { kind: 'put', object: { ...one.object, ...guards } }
        : one,
  );
  const delay = `the middlewares of ${service.spec.name} let more clients in only when the services that use them run their newest versions`;
  const warnings = [
    ...result.warnings,
    ...(guarded ? [delay] : []),
    ...closureWarnings(view, changes, narrowed),
  ];
  return {
    changes: [...held, ...narrowed.map((object): Change => ({ kind: 'put', object }))],
    result: { ...result, warnings },
  };
}

/** Adds a deploy to the removal of a service from a stack, with which Docker's client begins a rename. */
export function withRemoval(
  view: StoreView,
  context: RuleContext,
  outcome: Outcome<ServiceResponse>,
  runId?: string,
): Outcome<ServiceResponse> {
  const { service } = outcome.result;
  const stack = stackOf(service);
  if (stack === undefined || isCommandJob(service) || !managersHave(view, 'deploys')) return outcome;
  const deploy = newDeploy(view, context, {
    stack,
    scope: 'service',
    action: 'deploy',
    parts: [{ kind: 'service', id: service.id, name: service.spec.name, change: 'removed' }],
    serviceAfter: () => undefined,
    runId,
  });
  const ended: Deploy = { ...deploy, state: 'succeeded', endedAtMs: context.nowMs };
  return { ...outcome, changes: withStoredDeploy(outcome.changes, ended) };
}
