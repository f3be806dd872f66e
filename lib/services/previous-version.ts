import type { Service, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import type { AccessKeeper } from '../ingress/kept-access.ts';
import { keptAccess } from '../ingress/kept-access.ts';
import { withoutConstraints } from '../placement/placement.ts';
import { isSameData } from '../same-data.ts';
import { isRecord } from '../text/json-fields.ts';
import { withChanges } from '../with-changes.ts';
import { maxReplicasOf, withStateOf } from './autoscale.ts';
import { isHeldBack, withoutCommands } from './deploy-commands.ts';
import {
  isSameButForContents,
  isSameTaskButForContents,
  isSameTaskSpec,
  olderSecrets,
  withChangedContents,
  withSecretsOf,
} from './file-versions.ts';
import { keptProtections, portsDuringUpdate, withProtectionOf } from './port-restrictions.ts';
import { replicasOf } from './service-mode.ts';
import { hasOtherSources } from './task-volumes.ts';
import { asReturned } from './version-history.ts';
import { hasOneTask } from './volume-mounts.ts';

/*
 * The previous version of a service is the one that it returns to, and that new tasks get while the current one may not
 * start.
 */

export function previousOutcomeOf(service: Service): NonNullable<Service['previousOutcome']> | 'ran' {
  const { previousOutcome, unproven, deployment } = service;
  // Formats before 8 only have these two fields.
  const isUntried = unproven === 'previousSpec' || deployment?.previousHeldBack === true;
  return previousOutcome ?? (isUntried ? 'untried' : 'ran');
}

/** Reports whether the service has a previous version that ran. */
export function canFallBack(service: Service): boolean {
  return service.previousSpec !== undefined && previousOutcomeOf(service) === 'ran';
}

/** Reports whether the previous version serves in place of one that may not begin. */
export function servesPreviousOnly(service: Service): boolean {
  return isHeldBack(service) && service.unproven === 'spec' && canFallBack(service);
}

/** Returns the previous specification, with today's runtime state. It opens no port that is private or closed today. */
export function specBefore({ spec, previousSpec = spec, unproven }: Service): ServiceSpec {
  const { endpoint } = spec;
  const ports =
    unproven === 'spec' ? portsDuringUpdate(previousSpec.endpoint.ports, endpoint.ports) : endpoint.ports;
  const served = ports === endpoint.ports ? spec : { ...spec, endpoint: { ...endpoint, ports } };
  return withProtectionOf(served, withStateOf(spec, previousSpec), { keepsClosed: true });
}

/** The settings that apply to the tasks of both versions at once. */
const SHARED_SETTINGS = ['ingress', 'endpoint', 'labels', 'mode'] as const;

/** Identifies an item in the lists of these settings: a port, a domain, a user, a header or a text. */
export function settingKeyOf(item: unknown): string {
  if (!isRecord(item)) return String(item);
  const { protocol, publishedPort, targetPort, host, path, exactPath, name } = item;
  if (targetPort !== undefined)
    return JSON.stringify([protocol, publishedPort, publishedPort === 0 && targetPort]);
  return JSON.stringify([host, path, exactPath, name]);
}

/**
 * Returns the previous specification for a service that changes to `next` before its update has succeeded. What
 * changes meanwhile is no part of that update, and must not be taken back with it: new content of a secret or config,
 * a password for a domain, the number of replicas.
 */
export function previousAfterChange(
  service: Service,
  next: ServiceSpec,
  history: SpecHistory = () => [],
): ServiceSpec {
  const { spec, previousSpec = spec } = service;
  if (!isSameTaskButForContents(spec.task, next.task)) {
    const keepsContents =
      isSameTaskButForContents(previousSpec.task, spec.task) && pauseReasonOf(service) === undefined;
    // Docker's client sends a new config just before the version that it belongs to.
    return keepsContents
      ? { ...previousSpec, task: withSecretsOf(spec.task, previousSpec.task) }
      : previousSpec;
  }
  const isRotation = isSameButForContents({ ...withStateOf(spec, previousSpec), mode: spec.mode }, spec);
  const task = isRotation ? previousSpec.task : withChangedContents(previousSpec.task, spec.task, next.task);
  const sharedOf = (from: ServiceSpec) => Object.fromEntries(SHARED_SETTINGS.map((key) => [key, from[key]]));
  const changed = withChanges({ ...previousSpec, task }, sharedOf(spec), sharedOf(next), {
    keyOf: settingKeyOf,
  });
  const kept: ServiceSpec =
    addsWriters(previousSpec, changed, next) && !hadSeveralTasks(history(), previousSpec.task)
      ? { ...changed, mode: { kind: 'replicated', replicas: 1 } }
      : changed;
  return isSameData(kept, previousSpec) ? previousSpec : kept;
}

/** Returns the stored specifications of a service, newest first. */
export type SpecHistory = () => readonly ServiceSpec[];

/** Reports whether a version had several replicas when it was last the current one, and not stopped. */
export function hadSeveralTasks(history: readonly ServiceSpec[], task: TaskSpec): boolean {
  const last = history.find((spec) => maxReplicasOf(spec) > 0 && isSameTaskButForContents(spec.task, task));
  return last !== undefined && maxReplicasOf(last) > 1;
}

/** Who scales a version without a volume does not ask for several tasks on that volume. */
function addsWriters(previous: ServiceSpec, changed: ServiceSpec, next: ServiceSpec): boolean {
  return hasOneTask(previous) && replicasOf(changed.mode) > 1 && hasOtherSources(previous.task, next.task);
}

/**
 * Reports whether the current version waits for an update that tries it beside or after the previous one. This takes a
 * moment, unless the service has no tasks.
 */
export function awaitsTrial(service: Service): boolean {
  const { spec, previousSpec, unproven, updateStatus } = service;
  if (unproven !== 'spec' || updateStatus !== undefined || previousSpec === undefined) return false;
  if (spec.release === undefined && spec.autoscale?.minReplicas !== 0) return false;
  if (!canFallBack(service)) return false;
  return !isSameTaskSpec(withoutConstraints(specBefore(service).task), withoutConstraints(spec.task));
}

/** Returns why the update to the current version has stopped; undefined if it has not. */
export function pauseReasonOf({ updateStatus }: Service): string | undefined {
  return updateStatus?.state === 'paused' ? updateStatus.message : undefined;
}

/**
 * Reports whether new content of a secret or config leaves the update of the service paused, so that it does not bring
 * back a version that failed. It does continue an update that only changes contents, and one without an alternative.
 */
export function staysPausedForContents(service: Service): boolean {
  if (pauseReasonOf(service) === undefined || !canFallBack(service)) return false;
  return !isSameTaskButForContents(specBefore(service).task, service.spec.task);
}

/** Reports whether new tasks may get the previous version, so that they need its networks, secrets and configs. */
export function mayStartPrevious(service: Service): boolean {
  const mayWake = service.spec.autoscale?.minReplicas === 0 && isHeldBack(service);
  const isStopped = pauseReasonOf(service) !== undefined && !isHeldBack(service);
  return canFallBack(service) && (mayWake || isStopped || awaitsTrial(service));
}

/** Records in the service's origin that its current version was given up, so that its repository does not restore it. */
export function withFailedOrigin(service: Service, failure: string): Service {
  const { origin } = service;
  return origin === undefined ? service : { ...service, origin: { failure, ...origin } };
}

/** Begins to roll back a version that failed. The service then has no previous version, so this happens only once. */
export function takeBack(service: Service, cause: string, nowMs: number, keepAccess: AccessKeeper): Service {
  // The other members have to learn of the failure, also if the failed version has brought the group.
  const { updateGroup } = service.spec;
  const spec = { ...keepAccess(specBefore(service)), ...(updateGroup !== undefined && { updateGroup }) };
  const reason = [
    cause,
    ...olderSecrets(service.spec.task, spec.task).map((secret) => `back at ${secret}`),
    ...keptProtections(service.previousSpec ?? spec, spec),
    ...keptAccess(specBefore(service), spec),
  ].join('; ');
  const failed = withFailedOrigin(withoutCommands(service), reason);
  const { previousSpec: _restored, previousOutcome: _ran, unproven: _left, ...others } = failed;
  const restored: Service = {
    ...others,
    spec,
    specVersion: service.specVersion + 1,
    updateStatus: { state: 'rollback_started', startedAtMs: nowMs, message: reason, reason },
  };
  return asReturned(restored, service);
}

/** Adds to the reason of a rollback, since nobody sees the warnings of an automatic one. */
export function withReasons(service: Service, added: readonly string[]): Service {
  const { updateStatus } = service;
  if (added.length === 0 || updateStatus === undefined) return service;
  const reason = [updateStatus.message, ...added].join('; ');
  return { ...service, updateStatus: { ...updateStatus, message: reason, reason } };
}
