import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import {
  type Change,
  isWanted,
  type Scaling,
  type Service,
  type ServiceSpec,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { makeUpName } from '../../../lib/made-up-name.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { withReplicasOf } from '../../../lib/services/autoscale.ts';
import { newDeployment, withDeployment } from '../../../lib/services/deploy-commands.ts';
import { withCurrentContents } from '../../../lib/services/file-versions.ts';
import { knownPlatforms } from '../../../lib/services/image-platforms.ts';
import { withoutStaleLookups } from '../../../lib/services/image-tracking.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { containerNamed, mainContainerOf, mapContainers } from '../../../lib/services/sidecars.ts';
import { withHistory } from '../../../lib/services/version-history.ts';
import { formatChoice } from '../../../lib/specification/autoscale-text.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import type { ServiceResponse, UpdateServiceRequest } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite, warningsOf } from '../check/check-write.ts';
import { resolveFiles } from '../files/file-rules.ts';
import { withHeldFiles } from '../files/held-files.ts';
import { findService, requireServiceVersion } from '../find.ts';
import {
  pinContainer,
  platformsIn,
  type RegistryAnswer,
  referenceToResolve,
} from '../images/image-pinning.ts';
import { isFromRegistry, placesByPlatform, withPlatforms } from '../images/platform-rules.ts';
import { withLogin } from '../images/registry-logins.ts';
import { withPortLabels } from '../networks/port-labels.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { withEndedSlots } from '../versions/ended-slots.ts';
import { rollBack } from '../versions/rollback-rules.ts';
import { historyOf, replaceSpec, triedSpecs } from '../versions/service-revisions.ts';
import { withDefaultPorts, withoutIdleFields } from '../web/domain-defaults.ts';
import { withMoves } from '../web/domain-moves.ts';
import { completeIngress } from '../web/ingress-rules.ts';
import { resolveNetworks } from './service-checks.ts';
import { completeServiceSpec, withOrderOf } from './service-completion.ts';
import { lostFileWarnings } from './sidecar-checks.ts';
import { checkedService, revisionAfter, storeService } from './store-service.ts';

/** Generated service names take their randomness from this many base-36 digits of a new ID. */
const FRACTION_DIGITS = 8;

/** What the registries answered about the images of a service. */
export interface ImageAnswers {
  /** The registry's response for the image; absent without a request to the registry. */
  readonly answer?: RegistryAnswer | undefined;
  /** The responses for the images of sidecars, by the name of the sidecar. */
  readonly sidecarAnswers?: ReadonlyMap<string, RegistryAnswer | undefined> | undefined;
  /** What a client of Docker's API says about the main image. It comes before the answer of the registry. */
  readonly statedPlatforms?: readonly string[] | undefined;
}

/** Additional data of a request with a service specification. */
export interface ServiceExtras extends ImageAnswers {
  readonly registryLogin?: RegistryLogin | undefined;
  /** See RuleContext. */
  readonly author?: string;
  /** The form in which a client of Docker's API wrote the specification, so that responses can use the same form. */
  readonly writtenForm?: string | undefined;
}

/**
 * Returns the reference to look up before storing, for the main container or a sidecar; null for none. Throws
 * INVALID_ARGUMENT when invalid.
 */
export function imageToLookUp(
  view: StoreView,
  requested: ServiceSpec,
  before?: Service,
  sidecar?: string,
): string | null {
  const container = containerNamed(completeServiceSpec(requested).task, sidecar);
  // The validation reports missing parts later.
  if (!container || container.image === '') return null;
  return referenceToResolve(view, container, pinningFacts(requested, before, sidecar));
}

/** Returns the reference to look up only for its platforms, if {@link imageToLookUp} returns none; otherwise null. */
export function imageToInspect(
  view: StoreView,
  requested: ServiceSpec,
  before?: Service,
  sidecar?: string,
): string | null {
  if (!placesByPlatform(view)) return null;
  const written = containerNamed(completeServiceSpec(requested).task, sidecar);
  if (!written || written.image === '' || !isFromRegistry(written)) return null;
  const facts = pinningFacts(requested, before, sidecar);
  const { container } = pinContainer(view, written, facts);
  const isNew = container.image !== facts.before?.image && knownPlatforms(before, container) === undefined;
  const mayHaveMoved = facts.isForced === true && !container.image.includes('@');
  return isFromRegistry(container) && (isNew || mayHaveMoved) ? container.image : null;
}

function withAnsweredPlatforms(view: StoreView, service: Service, answers: ImageAnswers): Service {
  const { answer, sidecarAnswers, statedPlatforms } = answers;
  const found = new Map(platformsIn([answer, ...(sidecarAnswers?.values() ?? [])]));
  if (statedPlatforms !== undefined) found.set(mainContainerOf(service.spec.task).image, statedPlatforms);
  return withPlatforms(view, service, found);
}

function pinningFacts(requested: ServiceSpec, before: Service | undefined, sidecar: string | undefined) {
  const container = containerNamed(before?.spec.task, sidecar);
  const stack = stackOf({ spec: requested });
  if (container === undefined) return { stack };
  return { stack, before: container, isForced: before?.spec.task.forceUpdate !== requested.task.forceUpdate };
}

/** Reports whether `--force` alone has led to an earlier image of the service, such as a build that failed. */
function isGivenUpImage(
  view: StoreView,
  service: Service,
  requested: ContainerSpec,
  { imageId }: ContainerSpec,
  sidecar: string | undefined,
): boolean {
  const stored = containerNamed(service.spec.task, sidecar);
  const isSameRequest = stored?.image === requested.image && stored.imageId === requested.imageId;
  if (!isSameRequest || imageId === undefined || imageId === stored.imageId) return false;
  return triedSpecs(view, service).some(
    ({ spec }) => containerNamed(spec.task, sidecar)?.imageId === imageId,
  );
}

/** Pins the images of the main container and of the sidecars. */
function pinImages(
  view: StoreView,
  spec: ServiceSpec,
  { answer: mainAnswer, sidecarAnswers }: ImageAnswers,
  before: Service | undefined,
): { readonly task: TaskSpec; readonly warnings: readonly string[] } {
  const warnings = new Set<string>();
  const pin = (container: ContainerSpec, answer: RegistryAnswer | undefined, sidecar?: string) => {
    const pinned = pinContainer(view, container, {
      ...pinningFacts(spec, before, sidecar),
      ...(answer === undefined ? {} : { answer }),
    });
    for (const warning of pinned.warnings) warnings.add(warning);
    if (before === undefined || !isGivenUpImage(view, before, container, pinned.container, sidecar))
      return pinned.container;
    warnings.add(
      `${container.image} names an image that the service has left, so it keeps its own; skep service update --image chooses that one`,
    );
    return container;
  };
  const task = mapContainers(spec.task, (container, sidecar) =>
    pin(container, sidecar === undefined ? mainAnswer : sidecarAnswers?.get(sidecar.name), sidecar?.name),
  );
  return { task, warnings: [...warnings] };
}

/** Returns the version to store, with defaults and IDs. Throws if the request is malformed or names what is missing. */
function resolveSpec(
  view: StoreView,
  { nowMs }: RuleContext,
  requested: ServiceSpec,
  answers: ImageAnswers,
  before?: Service,
): { readonly spec: ServiceSpec; readonly warnings: readonly string[] } {
  const written = completeIngress(withoutIdleFields(view, completeServiceSpec(requested)), before?.spec);
  validateServiceSpec(written);
  const completed = withPortLabels(written, before?.spec);
  if (completed !== written) validateServiceSpec(completed);
  const networks = resolveNetworks(view, completed);
  const pinned = pinImages(view, completed, answers, before);
  const container = resolveFiles(view, `service "${completed.name}"`, mainContainerOf(pinned.task));
  const ported = withDefaultPorts(
    view,
    { ...completed, task: { ...pinned.task, container, networks } },
    before?.spec,
  );
  const resolved = withMoves(view, ported.spec, before, nowMs);
  const spec = before === undefined ? resolved : withOrderOf(before.spec, resolved);
  return { spec, warnings: [...pinned.warnings, ...ported.warnings] };
}

function freeServiceName(view: StoreView, newId: () => string): string {
  const fraction = (): number => Number.parseInt(newId().slice(-FRACTION_DIGITS), 36) / 36 ** FRACTION_DIGITS;
  return makeUpName(fraction, (name) => view.servicesBy.named(name).length > 0);
}

/** Stores a new service, with a generated name if it has none. Throws when the specification is invalid. */
export function createServiceRule(
  view: StoreView,
  context: RuleContext,
  requested: ServiceSpec,
  { registryLogin, writtenForm, ...answers }: ServiceExtras = {},
): Outcome<ServiceResponse> {
  const named =
    requested.name === '' ? { ...requested, name: freeServiceName(view, context.newId) } : requested;
  const { spec, warnings } = resolveSpec(view, context, named, answers);
  const deployment = newDeployment(spec.deployCommands);
  const service: Service = {
    kind: 'service',
    ...newObject(context),
    spec,
    specVersion: 1,
    ...(deployment === undefined ? {} : { deployment }),
    ...(writtenForm === undefined ? {} : { writtenForm }),
  };
  const created = { service: withAnsweredPlatforms(view, service, answers), warnings };
  return withLogin(storeService(view, context, undefined, created), registryLogin);
}

/** Stores a changed service, or returns to its previous specification. Throws like {@link createServiceRule}. */
export function updateServiceRule(
  view: StoreView,
  context: RuleContext,
  request: UpdateServiceRequest,
  answers: ImageAnswers = {},
): Outcome<ServiceResponse> {
  return withLogin(changeService(view, context, request, answers), request.registryLogin);
}

function changeService(
  view: StoreView,
  context: RuleContext,
  request: UpdateServiceRequest,
  answers: ImageAnswers,
): Outcome<ServiceResponse> {
  const found = findService(view, request.reference);
  const { name } = found.spec;
  const { writtenForm } = request;
  const isSameForm = writtenForm === undefined || writtenForm === found.writtenForm;
  const service = isSameForm ? found : { ...found, writtenForm };
  const readSpec = requireServiceVersion(view, service, request.version);
  if (request.rollback) {
    if (request.spec !== undefined) {
      throw invalidArgument(`service "${name}": a rollback does not accept a specification`);
    }
    const outcome = rollBack(view, context, service, request.undoneFiles);
    return withEndedSlots(view, context, outcome, request.endedSlots);
  }
  if (request.spec === undefined) {
    throw invalidArgument(`service "${name}": the new specification is missing`);
  }
  const requested = withCurrentContents(request.spec, readSpec, service.spec);
  const resolved = resolveSpec(view, context, requested, answers, service);
  const chosen = chosenReplicas(service, resolved.spec, request);
  const spec = request.takesHeldFiles === true ? withHeldFiles(view, chosen.spec) : chosen.spec;
  const warnings = [...resolved.warnings, ...chosen.warnings];
  if (writtenForm !== undefined)
    warnings.push(...lostFileWarnings(service.spec, spec), ...lostConfinementWarnings(service.spec, spec));
  if (isSameData(spec, service.spec)) {
    const stated =
      answers.statedPlatforms === undefined ? service : withAnsweredPlatforms(view, service, answers);
    const next = leavesFailureAlone(service, resolved.spec, request)
      ? stated
      : withClearedStatus(view, stated, writtenForm !== undefined);
    if (next === service && isSameForm) {
      const revision = revisionAfter(view, service, []);
      return checkedService(view, context, { changes: [], result: { service, revision, warnings } });
    }
    return storeService(view, context, service, { service: next, warnings });
  }
  const replaced = replaceSpec(withoutStaleLookups(service, spec), spec, () => historyOf(view, service.id));
  const next = withAnsweredPlatforms(
    view,
    withHistory(replaced, service, view.tasksOfService(service.id)),
    answers,
  );
  const scaled = chosen.isScaled ? { ...next, scaling: scalingByUser(service, spec, context.nowMs) } : next;
  if (writtenForm !== undefined && next.specVersion !== service.specVersion)
    warnings.push(...dockerWaitWarnings(spec));
  return storeService(view, context, service, { service: scaled, warnings });
}

/** Docker's clients only count the new tasks, and do not show what a gradual update waits for. */
function dockerWaitWarnings({ name, release }: ServiceSpec): readonly string[] {
  if (release === undefined) return [];
  return [
    release.promote === 'manual'
      ? `the update of service "${name}" will wait for skep service promote ${name}`
      : `docker may report success before the ${release.kind} update of service "${name}" has been judged; skep service ls shows its state`,
  ];
}

/** A request that is older than the failure, or that only scales beyond the limits, asks for no new attempt. */
function leavesFailureAlone(
  service: Service,
  asked: ServiceSpec,
  { version, writtenForm }: UpdateServiceRequest,
): boolean {
  if (service.updateStatus?.state !== 'paused' || version === 0 || writtenForm !== undefined) return false;
  return version !== service.version || replicasOf(asked.mode) !== replicasOf(service.spec.mode);
}

/**
 * Handles an update that does not change the specification. Clears the status of the last update if there is still work
 * to do: continuing a paused update, or repeating a failed pre-deploy command. Otherwise returns the same object.
 */
function withClearedStatus(view: StoreView, service: Service, isFromDocker: boolean): Service {
  const { updateStatus, ...rest } = service;
  if (updateStatus === undefined) return service;
  if (service.deployment?.phase === 'failed') return withDeployment(rest, service, true);
  // An update that began again would not watch the tasks that it has already started.
  if (updateStatus.state === 'updating') return service;
  const hasOutdatedTasks = view
    .tasksOfService(service.id)
    .some((task) => isWanted(task) && task.specVersion !== service.specVersion);
  // Docker clients would mistake the result of an earlier update for that of this one.
  const isStale = isFromDocker && updateStatus.state.endsWith('completed');
  return hasOutdatedTasks || isStale ? rest : service;
}

/** Removes a service; the orchestrator stops and removes its tasks. */
export function removeServiceRule(view: StoreView, reference: string): Outcome<ServiceResponse> {
  const service = findService(view, reference);
  const changes = [serviceRemoval(service)];
  const warnings = warningsOf(checkWrite(view, changes, { writer: 'user', sent: [] }));
  return { changes, result: { service, warnings } };
}

export function serviceRemoval({ id }: Service): Change {
  return { kind: 'remove', objectKind: 'service', id };
}

/** A specification with the number of replicas that a user chose for a service that scales itself. */
interface ChosenReplicas {
  readonly spec: ServiceSpec;
  /** True when the number changes. */
  readonly isScaled: boolean;
  readonly warnings: readonly string[];
}

/** Clamps the replica count that a user chose to the service's autoscaling range. Zero is allowed and stops it. */
function chosenReplicas(
  service: Service,
  spec: ServiceSpec,
  { version, writtenForm }: UpdateServiceRequest,
): ChosenReplicas {
  const withCurrentReplicas = withReplicasOf(service.spec, spec);
  const { mode, autoscale } = spec;
  if (withCurrentReplicas === spec || mode.kind !== 'replicated' || autoscale === undefined) {
    return { spec, isScaled: false, warnings: [] };
  }
  const current = replicasOf(withCurrentReplicas.mode);
  const { replicas } = mode;
  // Clients send the whole specification. This client read it before the last autoscaling, so its count is outdated.
  if (version !== 0 && version !== service.version && replicas === service.scaling?.from) {
    return { spec: withCurrentReplicas, isScaled: false, warnings: [] };
  }
  // `docker stack deploy` always sends the count from the stack file, so do not let it undo a scale-up.
  if (writtenForm !== undefined && stackOf(service) !== undefined && replicas < current) {
    const help = `skep service scale ${spec.name}=${replicas} lowers the number`;
    const warning = `service "${spec.name}" scales itself, and keeps its ${current} replicas: ${help}`;
    return { spec: withCurrentReplicas, isScaled: false, warnings: [warning] };
  }
  const { minReplicas, maxReplicas } = autoscale;
  const allowed = replicas === 0 ? 0 : Math.min(maxReplicas, Math.max(minReplicas, replicas));
  return {
    spec: { ...spec, mode: { ...mode, replicas: allowed } },
    isScaled: allowed !== current,
    warnings: [`service "${spec.name}" ${formatChoice(autoscale, replicas, allowed)}`],
  };
}

function scalingByUser(service: Service, { mode }: ServiceSpec, changedAtMs: number): Scaling {
  return { changedAtMs, from: replicasOf(service.spec.mode), to: replicasOf(mode), cause: 'user' };
}

/** `docker stack deploy` ignores `security_opt`, so it removes these settings although its file has them. */
function lostConfinementWarnings(before: ServiceSpec, spec: ServiceSpec): readonly string[] {
  const confinementOf = ({ task }: ServiceSpec): readonly string[] => {
    const {
      noNewPrivileges,
      seccompProfile = 'unconfined',
      apparmorProfile = 'unconfined',
    } = mainContainerOf(task);
    return [
      ...(noNewPrivileges === true ? ['no-new-privileges'] : []),
      ...(seccompProfile === 'unconfined' ? [] : ['its seccomp profile']),
      ...(apparmorProfile === 'unconfined' ? [] : ['its AppArmor profile']),
    ];
  };
  const lost = confinementOf(before).filter((setting) => !confinementOf(spec).includes(setting));
  if (lost.length === 0) return [];
  return [
    `service "${spec.name}" loses ${lost.join(' and ')}: to keep security_opt, deploy with skep stack deploy`,
  ];
}
