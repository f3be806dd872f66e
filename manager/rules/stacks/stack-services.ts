import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { Config, Network, Secret, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { isTerminal, isWanted } from '../../../lib/domain/objects.ts';
import { formatReference, parseReference } from '../../../lib/images/image-reference.ts';
import { withMaintenanceOf } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { withReplicasOf } from '../../../lib/services/autoscale.ts';
import { isHeldBack } from '../../../lib/services/deploy-commands.ts';
import { fileIdOf, filesOfSpec } from '../../../lib/services/file-versions.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import { hasFailed } from '../../../lib/services/restart-rule.ts';
import {
  containerNamed,
  containerNamesOf,
  mainContainerOf,
  mapContainers,
} from '../../../lib/services/sidecars.ts';
import { withHistory } from '../../../lib/services/version-history.ts';
import { asUnfinished, withKeptParts } from '../../../lib/specification/kept-parts.ts';
import { declaringStackOf, STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { requireShortList } from '../../../lib/text/requirements.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type {
  CreateServiceRequest,
  DeployStackRequest,
  ServiceResponse,
  StackPart,
} from '../../../proto/messages.ts';
import type { Draft } from '../../store/core/draft.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { usersOfObject } from '../check/users.ts';
import { secretsOfPast } from '../deploys/new-deploy.ts';
import { deployFileRule, filesOf, removalOf } from '../files/file-rules.ts';
import { newestFiles } from '../files/file-users.ts';
import type { RegistryAnswer } from '../images/image-pinning.ts';
import { decideAbout, type Outcome, type RuleContext, type Steps } from '../rule.ts';
import { completeServiceSpec } from '../services/service-completion.ts';
import {
  createServiceRule,
  imageToInspect,
  imageToLookUp,
  updateServiceRule,
} from '../services/service-rules.ts';
import { storeService } from '../services/store-service.ts';
import { differsBeyondConstraints } from '../versions/outdated.ts';
import { progressOfServices } from '../versions/service-progress.ts';
import { replaceSpec } from '../versions/service-revisions.ts';
import { withKeylessSettings } from './keyless-settings.ts';
import { changesWithOrigin } from './repository-deploy.ts';
import { withStackMoves } from './stack-domains.ts';

const RECOVERED_MS = 24 * 60 * 60_000;

/** The registries' responses for images, by {@link answerKey}. */
export type StackAnswers = ReadonlyMap<string, RegistryAnswer>;

/** Identifies the main container of a service, or one of its sidecars. */
function answerKey(service: string, sidecar: string | undefined): string {
  return sidecar === undefined ? service : `${service}/${sidecar}`;
}

function sidecarNames({ task }: ServiceSpec): readonly string[] {
  return task?.sidecars?.items.map(({ name }) => name) ?? [];
}

type ResolveImage = DeployStackRequest['resolveImage'];

export function servicesOfStack(view: StoreView, stack: string): ReadonlyMap<string, Service> {
  const members = [...view.services.values()].filter((service) => stackOf(service) === stack);
  return new Map(members.map((service) => [service.spec.name.toLowerCase(), service]));
}

function withoutDigest(image: string): string {
  return image.includes('@') ? formatReference({ ...parseReference(image), digest: null }) : image;
}

/** Reports whether the file has the same image name as the stored service, whatever its tag refers to now. */
function hasSameImageName({ spec }: Service, requested: ServiceSpec, sidecar: string | undefined): boolean {
  const container = containerNamed(completeServiceSpec(requested).task, sidecar);
  const before = containerNamed(spec.task, sidecar);
  if (container === undefined || before === undefined) return false;
  return (
    before.imagePolicy === container.imagePolicy &&
    (before.image === container.image || withoutDigest(before.image) === container.image)
  );
}

/**
 * Keeps what a file does not specify: the pinned images, the number of forced restarts, the maintenance page, the
 * replicas of a service that scales itself, settings for which files have no key, and the parts that labels name.
 */
export function keepUnspecified(
  before: Service,
  requested: ServiceSpec,
  resolveImage: ResolveImage,
  answers?: StackAnswers,
): ServiceSpec {
  const withKeptImage = (container: ContainerSpec, sidecar?: string): ContainerSpec => {
    const stored = containerNamed(before.spec.task, sidecar);
    const answer = answers?.get(answerKey(requested.name, sidecar));
    // A container with an image ID refers to an image that was built for this deploy, so the old image is not kept.
    const keepsImage =
      (resolveImage !== 'always' || (answer?.kind === 'failed' && answer.isLoginRefused !== true)) &&
      hasSameImageName(before, requested, sidecar) &&
      container.imageId === undefined;
    if (stored === undefined || !keepsImage) return container;
    const { image, imageId } = stored;
    return { ...container, image, ...(imageId === undefined ? {} : { imageId }) };
  };
  const { forceUpdate } = before.spec.task;
  const task = mapContainers(requested.task, (container, sidecar) => withKeptImage(container, sidecar?.name));
  const scaled = withReplicasOf(before.spec, requested);
  const next = requested.ingress?.maintenance === undefined ? withMaintenanceOf(before.spec, scaled) : scaled;
  return withKeptParts(
    before.spec,
    withKeylessSettings(before.spec, { ...next, task: { ...task, forceUpdate } }),
  );
}

/** A tag to look up in a registry before a stack is deployed. */
export interface ImageQuestion {
  /** The key of the response in {@link StackAnswers}. */
  readonly key: string;
  readonly reference: string;
  readonly login: RegistryLogin | undefined;
  /** True when the service already has the image, and its tag is only refreshed. */
  readonly isRefresh: boolean;
}

/** Returns the tags to look up for a stack. Throws INVALID_ARGUMENT for an invalid image reference. */
export function imagesToLookUp(
  view: StoreView,
  { name, services, resolveImage }: DeployStackRequest,
): readonly ImageQuestion[] {
  if (resolveImage === 'never') return [];
  const existing = servicesOfStack(view, name);
  return services.flatMap(({ spec, registryLogin }) => {
    const before = existing.get(spec.name.toLowerCase());
    const next = before === undefined ? spec : keepUnspecified(before, spec, resolveImage);
    const login = registryLogin ?? before?.registryLogin;
    return containerNamesOf(spec.task).flatMap((sidecar) => {
      const reference =
        imageToLookUp(view, next, before, sidecar) ?? imageToInspect(view, next, before, sidecar);
      if (reference === null) return [];
      const isRefresh = before !== undefined && hasSameImageName(before, spec, sidecar);
      return [{ key: answerKey(spec.name, sidecar), reference, login, isRefresh }];
    });
  });
}

export function sortByDependencies<Item extends Pick<Service, 'spec'>>(
  services: readonly Item[],
): readonly Item[] {
  const byName = new Map(services.map((service) => [service.spec.name.toLowerCase(), service]));
  const ordered = new Set<Item>();
  const visited = new Set<Item>();
  const stack = [...services].reverse();
  for (let service = stack.at(-1); service !== undefined; service = stack.at(-1)) {
    const items = visited.has(service) ? [] : (service.spec.dependsOn?.items ?? []);
    visited.add(service);
    const dependencies = items.flatMap((item) => byName.get(item.service.toLowerCase()) ?? []);
    const missing = dependencies.filter((dependency) => !visited.has(dependency));
    if (missing.length > 0) stack.push(...missing);
    else {
      ordered.add(service);
      stack.pop();
    }
  }
  return [...ordered];
}

/** Replaces names by IDs, which avoids a search through all networks, secrets and configs for each service. */
type NameToIds = (spec: ServiceSpec, before: Service | undefined) => ServiceSpec;

function idsByName(parts: Iterable<Network | Secret | Config>): ReadonlyMap<string, string> {
  return new Map([...parts].map(({ id, spec }) => [spec.name, id]));
}

/** Returns a function that replaces names by IDs. It leaves unknown names for the service rules to report. */
function nameToIds({ networks, secrets, configs }: StoreView): NameToIds {
  const networkIds = idsByName(networks.values());
  const fileIds = { secrets: idsByName(secrets.values()), configs: idsByName(configs.values()) };
  const withIds = (
    container: ContainerSpec,
    kind: 'secrets' | 'configs',
    before?: Service,
  ): Partial<ContainerSpec> => {
    const references = container[kind];
    if (references === undefined) return {};
    const items = references.items.map((item) => {
      const id = fileIds[kind].get(item.name);
      if (id === undefined) return item;
      const { restoredId = id } = { secrets, configs }[kind].get(id) ?? {};
      const stored = before && mainContainerOf(before.spec.task)[kind];
      return { ...item, id: stored?.items.some((one) => one.id === restoredId) ? restoredId : id };
    });
    return { [kind]: { items } };
  };
  return (spec, before) => {
    const container = mainContainerOf(spec.task);
    const files = { ...withIds(container, 'secrets', before), ...withIds(container, 'configs', before) };
    const attachments = spec.task.networks.map((attachment) => ({
      ...attachment,
      target: networks.has(attachment.target)
        ? attachment.target
        : (networkIds.get(attachment.target) ?? attachment.target),
    }));
    return { ...spec, task: { ...spec.task, networks: attachments, container: { ...container, ...files } } };
  };
}

interface ServiceDeployment {
  readonly before: Service | undefined;
  readonly answers: StackAnswers;
  readonly resolveImage: ResolveImage;
  /** True if a version that has failed gets another try. */
  readonly retries: boolean;
}

/** Reports whether the version has failed, and has no old tasks left with which its update could go on. */
function hasFailedForGood(view: StoreView, service: Service): boolean {
  if (isHeldBack(service) || scheduleOf(service.spec) !== undefined) return false;
  const tasks = view.tasksOfService(service.id);
  if (tasks.some((task) => isWanted(task) && differsBeyondConstraints(service, task))) return false;
  if (service.updateStatus?.state.endsWith('paused') === true) return true;
  if (tasks.some((task) => isWanted(task) && !isTerminal(task.status.state)) || !tasks.some(hasFailed))
    return false;
  const { id: serviceId, updateStatus: earlierStatus } = service;
  const [progress] = progressOfServices(view, [
    { serviceId, operation: 'update', ...(earlierStatus && { earlierStatus }) },
  ]);
  return progress?.outcome === 'failed';
}

/** Starts a failed version again. Tasks that have run for long after the failure have overcome it, and stay. */
function withNewTry(
  view: StoreView,
  context: RuleContext,
  before: Service,
  asked: ServiceResponse,
): Outcome<ServiceResponse> {
  const { updateStatus: _failure, ...service } = asked.service;
  const { spec } = service;
  const wanted = view.tasksOfService(service.id).filter(isWanted);
  const hasRecovered =
    wanted.length > 0 &&
    wanted.every(
      ({ status, runningSinceMs = context.nowMs }) =>
        status.state === 'RUNNING' && context.nowMs - runningSinceMs > RECOVERED_MS,
    );
  const forced = { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
  return storeService(view, context, before, {
    ...asked,
    service: hasRecovered
      ? service
      : withHistory(replaceSpec(asked.service, forced), asked.service, view.tasksOfService(service.id)),
  });
}

/** Deploys one service of a stack on top of the previous decisions. */
function deployService(
  { view }: Draft,
  context: RuleContext,
  { spec, registryLogin }: CreateServiceRequest,
  { before, answers, resolveImage, retries }: ServiceDeployment,
): Outcome<ServiceResponse> & { readonly outcome: StackPart['outcome'] } {
  const sidecarAnswers = new Map(
    sidecarNames(spec).map((name) => [name, answers.get(answerKey(spec.name, name))]),
  );
  const imageAnswers = { answer: answers.get(spec.name), sidecarAnswers };
  if (before === undefined) {
    const extras = { registryLogin, ...imageAnswers };
    return { ...createServiceRule(view, context, spec, extras), outcome: 'created' };
  }
  const login = registryLogin === undefined ? {} : { registryLogin };
  const updateKeeping = (stored: ServiceSpec) => {
    const next = keepUnspecified({ ...before, spec: stored }, spec, resolveImage, answers);
    const request = { reference: before.id, version: 0, spec: next, rollback: false };
    return updateServiceRule(view, context, { ...request, ...login }, imageAnswers);
  };
  const updated = updateKeeping(before.spec);
  const unfinished = asUnfinished(before.spec);
  const runsAgain = unfinished !== before.spec && updated.result.service.specVersion !== before.specVersion;
  const { changes, result } = runsAgain ? updateKeeping(unfinished) : updated;
  const warnings = [...result.warnings, ...keptImageWarnings(before, spec, answers)];
  if (retries && result.service.specVersion === before.specVersion && hasFailedForGood(view, before))
    return { ...withNewTry(view, context, before, { ...result, warnings }), outcome: 'updated' };
  const { updateStatus } = before;
  const isPaused = updateStatus?.state === 'paused' || updateStatus?.state === 'rollback_paused';
  // A difference in `updateStatus` alone does not count as a change of the service.
  const isSame = !isPaused && isSameData({ ...result.service, updateStatus }, before);
  const isUnchanged = changes.length === 0 || isSame;
  return {
    changes: isUnchanged ? [] : changes,
    result: { ...result, warnings },
    outcome: isUnchanged ? 'unchanged' : 'updated',
  };
}

/** Returns a warning for each existing image whose registry is not available. */
function keptImageWarnings(
  before: Service,
  requested: ServiceSpec,
  answers: StackAnswers,
): readonly string[] {
  return containerNamesOf(requested.task).flatMap((sidecar) => {
    const answer = answers.get(answerKey(requested.name, sidecar));
    if (answer?.kind !== 'failed' || !hasSameImageName(before, requested, sidecar)) return [];
    const { reference, reason } = answer;
    return [`cannot look up ${reference} in its registry (${reason}); keeping the current image`];
  });
}

function usesFile({ task }: ServiceSpec, kind: StackPart['kind'], name: string): boolean {
  if (kind !== 'secret' && kind !== 'config') return false;
  return filesOfSpec(mainContainerOf(task), kind).some((reference) => reference.name === name);
}

/** The labels are no part of the specification, so a change of them alone replaces no task. */
function storeVolumeLabels(draft: Draft, id: string, { volumeLabels }: CreateServiceRequest): void {
  const service = draft.view.services.get(id);
  if (service === undefined || volumeLabels === undefined || isSameData(service.volumeLabels, volumeLabels))
    return;
  requireShortList(`service "${service.spec.name}"`, 'labelled volumes', volumeLabels.items);
  if (managersHave(draft.view, 'volumeLabels'))
    draft.add([{ kind: 'put', object: { ...service, volumeLabels } }]);
}

interface DeployedServices {
  readonly parts: readonly StackPart[];
  readonly warnings: readonly string[];
  /** Why services were left as they were, by ID. */
  readonly refusals: ReadonlyMap<string, string>;
}

/** Deploys the services of a stack, one per step. Throws the first error. */
export function* deployServices(
  draft: Draft,
  context: RuleContext,
  { name, services: written, resolveImage, repository }: DeployStackRequest,
  { answers, files }: { readonly answers: StackAnswers; readonly files: readonly StackPart[] },
): Steps<DeployedServices> {
  const existing = servicesOfStack(draft.view, name);
  const specs = withStackMoves(
    draft.view,
    existing,
    written.map(({ spec }) => spec),
  );
  const services = written.map((service, index) => ({ ...service, spec: specs[index] ?? service.spec }));
  const withIds = nameToIds(draft.view);
  const retries = (repository?.failedVersions ?? 'retry') === 'retry' && managersHave(draft.view, 'deploys');
  const refusals = new Map<string, string>();
  const changedFiles = files.filter(({ outcome }) => outcome !== 'unchanged');
  const parts = new Map<string, StackPart>();
  const warnings: string[] = [];
  // Release changed ports and domains first, so that services can exchange them in any order.
  for (const { spec } of services) {
    const before = existing.get(spec.name.toLowerCase());
    if (before !== undefined) draft.release(before, spec);
  }
  for (const service of sortByDependencies(services)) {
    const labels = { ...service.spec.labels, [STACK_LABEL]: name };
    const before = existing.get(service.spec.name.toLowerCase());
    const spec = withIds({ ...service.spec, labels }, before);
    const deployment = { before, answers, resolveImage, retries };
    const { changes, result, outcome } = decideAbout(spec.name, () =>
      deployService(draft, { ...context, isInStack: true }, { ...service, spec }, deployment),
    );
    const { service: next } = result;
    const hasNewContent = changedFiles.some(({ kind, name }) => usesFile(next.spec, kind, name));
    const deployed = { before, service: next, isChanged: outcome !== 'unchanged', hasNewContent };
    const stored =
      repository === undefined
        ? { changes, refusal: undefined }
        : changesWithOrigin(draft.view, repository, deployed, changes);
    draft.add(stored.changes);
    if (stored.refusal === undefined) storeVolumeLabels(draft, next.id, service);
    else refusals.set(next.id, stored.refusal);
    const part = { kind: 'service', id: next.id, name: spec.name } as const;
    const { revision } = result;
    const asked = revision === undefined ? {} : { revision };
    parts.set(
      spec.name,
      refusals.has(next.id) ? { ...part, outcome: 'unchanged' } : { ...part, outcome, ...asked },
    );
    warnings.push(...result.warnings.map((warning) => `${spec.name}: ${warning}`));
    yield;
  }
  return { parts: services.flatMap(({ spec }) => parts.get(spec.name) ?? []), warnings, refusals };
}

export function filesOfStack({ secrets, configs }: StoreView, stack: string): readonly (Secret | Config)[] {
  return [secrets, configs].flatMap((files) =>
    [...newestFiles(files).values()].filter((file) => declaringStackOf(file) === stack),
  );
}

/** Creates or updates the secrets and configs of a stack. Throws like {@link deployFileRule}. */
export function deployFiles(
  draft: Draft,
  context: RuleContext,
  { name, files }: DeployStackRequest,
): readonly StackPart[] {
  return files.map(({ kind, spec: requested, data }) => {
    const spec = { ...requested, labels: { ...requested.labels, [STACK_LABEL]: name } };
    const exists = [...filesOf(draft.view, kind).values()].some((file) =>
      isSameName(file.spec.name, spec.name),
    );
    const { changes, result } = decideAbout(spec.name, () =>
      deployFileRule(draft.view, context, { kind, spec, data }),
    );
    draft.add(changes);
    const part = { kind, id: result.id, name: spec.name };
    if (!exists) return { ...part, outcome: 'created' };
    return { ...part, outcome: changes.length === 0 ? 'unchanged' : 'updated' };
  });
}

/**
 * Returns the secrets and configs that the request no longer contains. `prune` removes them, unless they are in use
 * or a rollback by hand needs them. `view` is the state before the deploy.
 */
export function leftoverFiles(
  view: StoreView,
  draft: Draft,
  { name, files, prune }: DeployStackRequest,
): readonly StackPart[] {
  const requested = new Set(files.map(({ kind, spec }) => `${kind} ${spec.name.toLowerCase()}`));
  // The key of a repository cannot be in its files.
  for (const { spec } of draft.view.repositories.values())
    requested.add(`secret ${spec.secret.toLowerCase()}`);
  const remaining = filesOfStack(draft.view, name).filter(
    ({ kind, spec }) => !requested.has(`${kind} ${spec.name.toLowerCase()}`),
  );
  const keptIds = prune && remaining.length > 0 ? secretsOfPast(view, name) : new Set();
  const isUsed = (id: string) =>
    draft.view.servicesBy.referringTo('secret', id).some(({ spec }) => REFERENCES.secret(spec).includes(id));
  return remaining.map((file) => {
    const { kind, id, spec } = file;
    const part = { kind, id: fileIdOf(id), name: spec.name };
    if (!prune) return { ...part, outcome: 'left' };
    const users = [...draft.view.servicesBy.referringTo(kind, part.id), ...usersOfObject(draft.view, file)];
    if (keptIds.has(part.id) && !isUsed(part.id))
      return { ...part, outcome: 'left', isKeptForRollback: true };
    if (users.length > 0) return { ...part, outcome: 'unchanged' };
    draft.add(removalOf(draft.view, file));
    return { ...part, outcome: 'removed' };
  });
}
