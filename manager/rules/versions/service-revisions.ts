import type {
  BuildRecord,
  Change,
  Revision,
  Service,
  ServiceSpec,
  TaskSpec,
} from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { canServePorts } from '../../../lib/network/ports.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { switchesSchedule } from '../../../lib/schedules/schedule.ts';
import { isSameButForReplicas, withStateOf } from '../../../lib/services/autoscale.ts';
import { boundedBuild } from '../../../lib/services/build-record.ts';
import { isHeldBack, withDeployment } from '../../../lib/services/deploy-commands.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import {
  pauseReasonOf,
  previousAfterChange,
  previousOutcomeOf,
  type SpecHistory,
} from '../../../lib/services/previous-version.ts';
import { hasAllTraffic, isReleasing, isReleasingCurrent } from '../../../lib/services/release.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { packSpec, unpackSpec } from '../../../proto/packed-spec.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { endedCourseOf } from './deploy-course.ts';
import { hasNeverHeld, stableAtMsOf } from './stable-tasks.ts';

/*
 * A revision is a stored specification of a service, to which a user can return. Each change of a specification adds a
 * revision, which also contains how the previous specification ended: whether it ran.
 */

/** The number of revisions that are kept for each service. */
export const MAX_REVISIONS = 10;

export type RevisionOutcome = NonNullable<Revision['formerOutcome']>;

/** When and by whom a specification was changed. */
export interface Authorship {
  readonly nowMs: number;
  /** Has the same format as `author` of a revision. */
  readonly author: string;
  readonly commit?: string | undefined;
  readonly build?: BuildRecord | undefined;
}

/** Returns whether the current specification of the service ran, failed, or was not tried, based on its tasks. */
export function outcomeOf(
  { tasksOfService }: Pick<StoreView, 'tasksOfService'>,
  service: Service,
): RevisionOutcome {
  const { id, specVersion, scaling, updateStatus } = service;
  const state = updateStatus?.state;
  if (state === 'paused' || state === 'rollback_paused') return 'failed';
  const isUpdating = isUnproven(service);
  // The end of an update proves that the specification ran. The first specification had no update, so check its tasks.
  if (!isUpdating && specVersion > 1) return 'ran';
  let outcome: RevisionOutcome = 'untried';
  for (const task of tasksOfService(id)) {
    if (task.specVersion !== specVersion) continue;
    const { state } = task.status;
    if (hasNeverHeld(service, task)) outcome = 'failed';
    else if (state === 'COMPLETE' || (!isUpdating && task.runningSinceMs !== undefined)) return 'ran';
    else if (state === 'FAILED' || state === 'REJECTED') outcome = 'failed';
  }
  // The tasks that ran are removed when a service scales to zero.
  return outcome === 'untried' && !isUpdating && scaling !== undefined ? 'ran' : outcome;
}

/** No update watches a first version, whose tasks may be about to crash while its deploy still waits for them. */
function finalOutcomeOf(view: StoreView, service: Service, nowMs: number): RevisionOutcome {
  const { id, specVersion } = service;
  const isFirstTry =
    specVersion === 1 &&
    view.deploysBy
      .ofService(id)
      .some(
        ({ state, parts }) =>
          state === 'running' && parts.some((part) => part.id === id && part.change === 'created'),
      );
  const isUnstable = isFirstTry && stableAtMsOf(service, view.tasksOfService(id), false) > nowMs;
  return isUnstable ? 'untried' : outcomeOf(view, service);
}

function revisionOf({ id, spec }: Service, number: number, authorship: Authorship): Revision {
  const { nowMs, author, commit, build } = authorship;
  return {
    kind: 'revision',
    id: `${id}-${number}`,
    version: 0,
    createdAtMs: nowMs,
    updatedAtMs: nowMs,
    serviceId: id,
    number,
    askedAtMs: nowMs,
    author,
    packedSpec: packSpec(spec),
    ...(commit === undefined ? {} : { commit }),
    ...(build === undefined ? {} : { build: boundedBuild(build) }),
  };
}

/** Returns the number of the current specification, whether or not its revision is stored. */
export function currentRevisionNumber(
  { revisionsOfService }: Pick<StoreView, 'revisionsOfService'>,
  { id, spec }: Service,
): number {
  const newest = revisionsOfService(id).at(-1);
  if (newest === undefined) return 1;
  return isSameButForReplicas(unpackSpec(newest.packedSpec), spec) ? newest.number : newest.number + 1;
}

/**
 * Returns the revisions of a service, oldest first. If an earlier version of Skep stored no revision for the current
 * specification, the result includes a generated one.
 */
export function revisionsOf(
  { revisionsOfService }: Pick<StoreView, 'revisionsOfService'>,
  service: Service,
): readonly Revision[] {
  const stored = revisionsOfService(service.id);
  const number = currentRevisionNumber({ revisionsOfService }, service);
  if (number === stored.at(-1)?.number) return stored;
  const isFirst = service.specVersion === 1 && service.previousSpec === undefined;
  const unknownAuthor = { nowMs: isFirst ? service.createdAtMs : 0, author: '' };
  return [...stored, revisionOf(service, number, unknownAuthor)];
}

/** Returns the stored specifications of a service with their results, oldest first. The last one is current. */
export function triedSpecs(
  view: Pick<StoreView, 'revisionsOfService' | 'tasksOfService'>,
  service: Service,
): readonly { readonly spec: ServiceSpec; readonly outcome: RevisionOutcome | undefined }[] {
  const revisions = revisionsOf(view, service);
  return revisions.map(({ packedSpec }, index) => {
    const next = revisions[index + 1];
    const outcome = next === undefined ? outcomeOf(view, service) : next.formerOutcome;
    return { spec: unpackSpec(packedSpec), outcome };
  });
}

/** Returns the latest result of this version of the tasks; undefined if no stored revision tells it. */
export function outcomeOfVersion(
  view: Pick<StoreView, 'revisionsOfService' | 'tasksOfService'>,
  service: Service,
  task: TaskSpec,
): RevisionOutcome | undefined {
  const same = triedSpecs(view, service).filter(({ spec }) => isSameData(spec.task, task));
  return (same.findLast(({ outcome }) => outcome !== 'untried') ?? same[0])?.outcome;
}

/** Returns the specification that the service had at an earlier version; undefined when it is no longer stored. */
export function specInVersion(
  { revisionsOfService }: Pick<StoreView, 'revisionsOfService'>,
  service: Service,
  version: number,
): ServiceSpec | undefined {
  if (version >= service.version) return version === service.version ? service.spec : undefined;
  // A revision is written in the same transaction as the specification.
  const revisions = revisionsOfService(service.id);
  const current = revisions.findLast((revision) => revision.version <= version);
  return current === undefined ? undefined : unpackSpec(current.packedSpec);
}

/**
 * Returns the revision changes that belong in the same transaction as the new specification of a service: one or two
 * new revisions, and the removal of the oldest. Returns none while a manager does not support revisions. `outcome`
 * tells how the previous specification ended; by default its tasks determine it.
 */
export function revisionChanges(
  view: StoreView,
  before: Service | undefined,
  after: Service,
  authorship: Authorship,
  outcome?: RevisionOutcome,
): readonly Change[] {
  if (before !== undefined && isSameButForReplicas(before.spec, after.spec)) return [];
  if (!managersHave(view, 'revisions')) return [];
  const former = before === undefined ? [] : revisionsOf(view, before);
  const next = revisionOf(after, (former.at(-1)?.number ?? 0) + 1, authorship);
  const formerOutcome =
    before === undefined ? undefined : (outcome ?? finalOutcomeOf(view, before, authorship.nowMs));
  const formerCourse = before && endedCourseOf(view, before, after, former.at(-1)?.askedAtMs ?? 0);
  const all = [
    ...former,
    { ...next, ...(formerOutcome && { formerOutcome }), ...(formerCourse && { formerCourse }) },
  ];
  const added = all.slice(-MAX_REVISIONS).filter(({ id }) => !view.revisions.has(id));
  const removed = all.slice(0, -MAX_REVISIONS).filter(({ id }) => view.revisions.has(id));
  return [
    ...added.map((object): Change => ({ kind: 'put', object })),
    ...removed.map(({ id }): Change => ({ kind: 'remove', objectKind: 'revision', id })),
  ];
}

/** Reports whether the current specification has never run successfully, because its update has not completed. */
export function isUnproven(service: Service): boolean {
  const { unproven, updateStatus } = service;
  // A gradual release that has moved all traffic to the new version has proven that version.
  if (hasAllTraffic(service) && isReleasingCurrent(service)) return false;
  if (isHeldBack(service)) return true;
  return unproven === 'spec' || updateStatus?.state === 'updating' || updateStatus?.state === 'paused';
}

/** Reports whether web requests are the only reason why tasks need an address in the ingress network. */
function needsWebAddress(spec: ServiceSpec): boolean {
  return spec.endpoint.ports.length === 0 && ingressOf(spec) !== undefined;
}

/**
 * Returns the service with a new specification, whose update has not started. The old specification becomes
 * `previousSpec`, to which a rollback returns. If the old one never ran successfully, `previousSpec` stays the same.
 */
export function replaceSpec(service: Service, spec: ServiceSpec, history?: SpecHistory): Service {
  if (isSameData(withStateOf(service.spec, spec), service.spec)) return { ...service, spec };
  const { updateStatus, unproven: _before, previousOutcome: _outcome, origin: _origin, ...rest } = service;
  const { restart } = (switchesSchedule(service.spec, spec) ? service.spec : spec).task;
  const isTaskChanged =
    !isSameTaskSpec(service.spec.task, { ...spec.task, restart }, isJob(spec.mode)) ||
    !canServePorts(service.spec.endpoint.ports, spec.endpoint.ports) ||
    (needsWebAddress(spec) && !needsWebAddress(service.spec));
  // When a service is only scaled during a release, a rollback still returns to the specification before the release.
  const isOpen = isUnproven(service) || (!isTaskChanged && isReleasingCurrent(service));
  // A version that ran must not give way to one that did not, even while its tasks are replaced.
  const keepsPreviousSpec = isOpen && (service.unproven === 'spec' || previousOutcomeOf(service) === 'ran');
  const origin = originAfter(service, spec);
  const next: Service = {
    ...rest,
    spec,
    specVersion: isTaskChanged ? service.specVersion + 1 : service.specVersion,
    ...previousAfter(service, spec, keepsPreviousSpec, history),
    ...(isTaskChanged || keepsPreviousSpec ? { unproven: 'spec' } : {}),
    ...(origin === undefined ? {} : { origin }),
    // The update goes on watching its tasks.
    ...(!isTaskChanged && updateStatus?.state === 'updating' && !isReleasing(service)
      ? { updateStatus }
      : {}),
  };
  return withDeployment(next, service, isTaskChanged);
}

/** Like {@link replaceSpec}, but does not try a failed version again for settings beside its tasks. */
export function amendSpec(service: Service, spec: ServiceSpec): Service {
  if (pauseReasonOf(service) === undefined || !isSameData(service.spec.task, spec.task))
    return replaceSpec(service, spec);
  return {
    ...service,
    spec,
    ...(service.previousSpec && { previousSpec: previousAfterChange(service, spec) }),
  };
}

function previousAfter(
  service: Service,
  next: ServiceSpec,
  keepsPreviousSpec: boolean,
  history: SpecHistory | undefined,
): Pick<Service, 'previousSpec' | 'previousOutcome'> {
  const { spec, deployment } = service;
  if (keepsPreviousSpec && service.previousSpec !== undefined) {
    const previousSpec = previousAfterChange(service, next, history);
    const previousOutcome = previousOutcomeOf(service);
    if (previousOutcome === 'ran') return { previousSpec };
    // Both may be one version, whose other settings were changed during its migration.
    const hasFailedToo = deployment?.phase === 'failed' && isSameTaskSpec(previousSpec.task, spec.task);
    return { previousSpec, previousOutcome: hasFailedToo ? 'failed' : previousOutcome };
  }
  if (!isHeldBack(service)) return { previousSpec: spec };
  return { previousSpec: spec, previousOutcome: deployment?.phase === 'failed' ? 'failed' : 'untried' };
}

/** The origin stays while its version is tried, and after that version has failed. */
function originAfter(service: Service, spec: ServiceSpec): Service['origin'] {
  const { origin } = service;
  if (origin === undefined || origin.failure !== undefined) return origin;
  const isTried = isUnproven(service) || isReleasingCurrent(service);
  if (isTried && isSameTaskButForContents(service.spec.task, spec.task)) return origin;
  const failure = pauseReasonOf(service);
  return failure === undefined ? undefined : { ...origin, failure };
}

/** Returns the stored specifications of a service, newest first. */
export function historyOf(
  view: Pick<StoreView, 'revisionsOfService'>,
  serviceId: string,
): readonly ServiceSpec[] {
  return view
    .revisionsOfService(serviceId)
    .map(({ packedSpec }) => unpackSpec(packedSpec))
    .reverse();
}

/** Marks the version that the changes leave as failed, so that no rollback of the service returns to it. */
export function asFailed(changes: readonly Change[], { spec }: Service): readonly Change[] {
  const newest = changes.findLast((change) => change.kind === 'put' && change.object.kind === 'revision');
  return changes.map((change): Change => {
    if (change.kind === 'remove') return change;
    const { object } = change;
    if (object.kind === 'service')
      return {
        kind: 'put',
        object: { ...object, previousSpec: spec, unproven: 'previousSpec', previousOutcome: 'failed' },
      };
    return object.kind === 'revision' && change === newest
      ? { kind: 'put', object: { ...object, formerOutcome: 'failed' } }
      : change;
  });
}
