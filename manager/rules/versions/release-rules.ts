import type { Change, Release, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { olderSecrets } from '../../../lib/services/file-versions.ts';
import { rollbackPortWarnings } from '../../../lib/services/port-restrictions.ts';
import { isReleasing, releaseText, withdrawRelease, withNextStep } from '../../../lib/services/release.ts';
import type { PromoteServiceRequest, ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite, warningsOf } from '../check/check-write.ts';
import { pausedInsteadOf } from '../check/refused-decisions.ts';
import { findService } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { accessKeeperOf, keptAccessWarnings } from '../web/rollback-access.ts';
import { withoutTakenClaims } from './held-claims.ts';
import { modeOfOldVersion } from './only-writer.ts';
import { phaseOf } from './phase.ts';
import { isUnproven, revisionChanges } from './service-revisions.ts';

/** Reports whether the old version still runs, so that the service can return to it at once. */
export function canAbort(service: Service): boolean {
  const phase = phaseOf(service);
  return (
    phase.kind === 'releasing' && phase.release.state !== 'finishing' && phase.release.state !== 'withdrawing'
  );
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
  const withdrawn = withdrawRelease(
    service,
    { failure: { cause: 'aborted' }, reason, mode: modeOfOldVersion(view, service) },
    nowMs,
    accessKeeperOf(view, service),
  );
  const next: Service = {
    ...withoutTakenClaims(view, service, withdrawn),
    previousSpec: service.spec,
    ...(hasFailed ? { unproven: 'previousSpec', previousOutcome: 'failed' } : {}),
  };
  const revisions = revisionChanges(view, service, next, { nowMs, author }, hasFailed ? 'failed' : undefined);
  const changes: Change[] = [{ kind: 'put', object: next }, ...revisions];
  // An abort is the rollback that the leader would make, and must take the traffic away in any case.
  const findings = checkWrite(view, changes, { writer: 'leader', sent: [] });
  const refusal = findings.find((finding) => finding.class === 'invalid');
  if (refusal !== undefined) {
    const paused = pausedInsteadOf(service, next, refusal.message, nowMs);
    const warnings = [`the new version is withdrawn, but its settings stay: ${refusal.message}`];
    return { changes: [{ kind: 'put', object: paused }], result: { service: paused, warnings } };
  }
  const warnings = warningsOf(findings, [
    ...contentWarnings(service.spec, next.spec),
    ...keptAccessWarnings(service.previousSpec ?? withdrawn.spec, withdrawn.spec),
    ...rollbackPortWarnings(service.spec, service.previousSpec ?? next.spec, next.spec),
  ]);
  return { changes, result: { service: next, warnings } };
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
