import type { Release, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { olderSecrets } from '../../../lib/services/file-versions.ts';
import { rollbackPortWarnings } from '../../../lib/services/port-restrictions.ts';
import { awaitsTrial } from '../../../lib/services/previous-version.ts';
import {
  isReleasing,
  judgeNumbers,
  releaseText,
  withdrawRelease,
  withNextStep,
} from '../../../lib/services/release.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import type { PromoteServiceRequest, ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { findService } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { exclusiveVolume } from '../volumes/volume-places.ts';
import { siteWarnings } from '../web/route-warnings.ts';
import { phaseOf } from './phase.ts';
import { isUnproven, revisionChanges } from './service-revisions.ts';

/** Throws INVALID_ARGUMENT if a canary or blue-green update is impossible, because only one task may use a volume. */
export function requirePossibleRelease(view: Pick<StoreView, 'volumes'>, spec: ServiceSpec): void {
  const volume = spec.release === undefined ? undefined : exclusiveVolume(view, spec);
  if (volume === undefined) return;
  throw invalidArgument(
    `service "${spec.name}": ${spec.release?.kind} updates run two versions at the same time, but only one task can write to the volume ${volume.spec.name}`,
    { help: `mount the volume read-only, or update the service without --${spec.release?.kind}` },
  );
}

/** Reports whether the old version still runs, so that the service can return to it at once. */
export function canAbort(service: Service): boolean {
  const phase = phaseOf(service);
  return (
    phase.kind === 'releasing' && phase.release.state !== 'finishing' && phase.release.state !== 'withdrawing'
  );
}

/** Warns that a stopped service will start with its previous version. */
export function trialWarnings(service: Service): readonly string[] {
  const { name, mode, release, autoscale } = service.spec;
  const isStopped = replicasOf(mode) === 0 && autoscale?.minReplicas !== 0;
  if (release === undefined || !isStopped || !awaitsTrial(service)) return [];
  return [
    `service "${name}" has no replicas, so its new version is not tried yet: it will start with the previous version and a ${release.kind} update`,
  ];
}

/** Reports whether a blue-green update keeps its old tasks, and its new version has not been judged good. */
export function keepsUnjudged({ release, spec, specVersion }: Service): boolean {
  if (release?.state !== 'keeping' || release.policy.kind !== 'blue-green') return false;
  if (specVersion !== release.newVersion || ingressOf(spec) === undefined) return false;
  return judgeNumbers(release.policy, release.numbers).verdict !== 'good';
}

export function keepWarnings(before: Service | undefined, { spec, specVersion }: Service): readonly string[] {
  if (before === undefined || specVersion === before.specVersion || !keepsUnjudged(before)) return [];
  return [
    `service "${spec.name}": the kept tasks of the last blue-green update stop now, although the running version has had too few requests to be judged; skep service history ${spec.name} shows the way back for rollback --to`,
  ];
}

function requireRelease(service: Service): Release {
  const { release, spec } = service;
  if (release !== undefined && canAbort(service)) return release;
  const isEnding = isReleasing(service);
  const reason = isEnding
    ? `its update is ending (${releaseText(service)})`
    : 'no canary or blue-green update is in progress';
  throw failedPrecondition(`service "${spec.name}": ${reason}`, {
    help: `skep service rollback ${spec.name} returns to the version before the last update`,
  });
}

/** Gives the new version of a service its next share of the traffic, or all of it. */
export function promoteServiceRule(
  view: StoreView,
  { nowMs }: RuleContext,
  { reference, full, specVersion }: PromoteServiceRequest,
): Outcome<Service> {
  const service = findService(view, reference);
  if (specVersion !== undefined && specVersion !== service.specVersion) {
    throw failedPrecondition(
      `service "${service.spec.name}" is not promoted: it got another version meanwhile`,
      {
        help: 'look at that version, and promote again',
      },
    );
  }
  const release = requireRelease(service);
  if (release.state === 'starting') {
    throw failedPrecondition(
      `service "${service.spec.name}": the tasks of the new version are not ready yet`,
      { help: `skep service ps ${service.spec.name} shows what they wait for` },
    );
  }
  const next: Service = { ...service, release: withNextStep(release, nowMs, full) };
  return { changes: [{ kind: 'put', object: next }], result: next };
}

/** Warns about each secret whose old content a rollback restores. */
export function contentWarnings(current: ServiceSpec, restored: ServiceSpec): readonly string[] {
  return olderSecrets(current.task, restored.task).map(
    (secret) =>
      `service "${current.name}" returns to ${secret}; skep secret update gives it the newest content again`,
  );
}

/** Returns to the old version of a service, whose tasks still run. `hasFailed` keeps the new one from coming back. */
export function abortRelease(
  view: StoreView,
  context: RuleContext,
  service: Service,
  hasFailed = isUnproven(service),
): Outcome<ServiceResponse> {
  const { nowMs, author = '' } = context;
  const reason = 'update rolled back: aborted by a user';
  const next: Service = {
    ...withdrawRelease(service, { failure: { cause: 'aborted' }, reason }, nowMs),
    previousSpec: service.spec,
    ...(hasFailed ? { unproven: 'previousSpec', previousOutcome: 'failed' } : {}),
  };
  const revisions = revisionChanges(view, service, next, { nowMs, author }, hasFailed ? 'failed' : undefined);
  return {
    changes: [{ kind: 'put', object: next }, ...revisions],
    result: {
      service: next,
      warnings: [
        ...siteWarnings(view, [{ kind: 'put', object: next }]),
        ...contentWarnings(service.spec, next.spec),
        ...rollbackPortWarnings(service.spec, service.previousSpec ?? next.spec, next.spec),
      ],
    },
  };
}

/** Aborts a canary or blue-green update. Throws FAILED_PRECONDITION if none is in progress. */
export function abortServiceRule(
  view: StoreView,
  context: RuleContext,
  reference: string,
): Outcome<ServiceResponse> {
  const service = findService(view, reference);
  requireRelease(service);
  return abortRelease(view, context, service, true);
}
