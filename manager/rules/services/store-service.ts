import type { Change, Service } from '../../../lib/domain/objects.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite, warningsOf } from '../check/check-write.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { currentRevisionNumber, revisionChanges } from '../versions/service-revisions.ts';
import { volumesOfNewMounts, volumeWarnings, withSeparateVolumes } from '../volumes/mount-rules.ts';

/** Returns the number of the revision that the service has after the changes. */
export function revisionAfter(view: StoreView, service: Service, changes: readonly Change[]): number {
  const added = changes.flatMap((change) =>
    change.kind === 'put' && change.object.kind === 'revision' ? change.object : [],
  );
  return added.at(-1)?.number ?? currentRevisionNumber(view, service);
}

/** Stores the service, and a revision if the specification changed. */
export function storeService(
  view: StoreView,
  context: RuleContext,
  before: Service | undefined,
  { service: requested, warnings }: ServiceResponse,
): Outcome<ServiceResponse> {
  const { nowMs, author = '', commit, buildOf } = context;
  const volumes = volumesOfNewMounts(view, context, requested.spec, before?.spec);
  const allVolumes = new Map([...view.volumes, ...volumes.map((volume) => [volume.id, volume] as const)]);
  const withVolumes = { ...view, volumes: allVolumes };
  const service = withSeparateVolumes(withVolumes, requested, before);
  const revisions = revisionChanges(view, before, service, {
    nowMs,
    author,
    commit,
    build: buildOf?.(service.spec.name),
  });
  // The advice about new volumes names those of other stacks.
  const advised = context.isLimited === true ? [] : volumes;
  const put: Change = { kind: 'put', object: service };
  return checkedService(view, context, {
    changes: [put, ...revisions, ...volumes.map((object): Change => ({ kind: 'put', object }))],
    result: {
      service,
      revision: revisionAfter(view, service, revisions),
      warnings: [...warnings, ...volumeWarnings(withVolumes, service, before, advised)],
    },
  });
}

/** Adds the warnings of the check, or throws its refusal. A stack is checked as a whole, after its last service. */
export function checkedService(
  view: StoreView,
  { isInStack, isRollback = false }: RuleContext,
  { changes, result }: Outcome<ServiceResponse>,
): Outcome<ServiceResponse> {
  if (isInStack === true) return { changes, result };
  const findings = checkWrite(view, changes, { writer: 'user', sent: [result.service], isRollback });
  return { changes, result: { ...result, warnings: warningsOf(findings, result.warnings) } };
}
