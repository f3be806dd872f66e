import type { Change, Service } from '../../../lib/domain/objects.ts';
import { accessWarnings } from '../../../lib/services/port-restrictions.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import { revisionChanges } from '../../store/core/service-revisions.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { volumesOfNewMounts, volumeWarnings, withSeparateVolumes } from './mount-rules.ts';
import { requirePossibleRelease, trialWarnings } from './release-rules.ts';
import { siteWarnings } from './route-warnings.ts';

/** Stores the service, and a revision if the specification changed. */
export function storeService(
  view: StoreView,
  context: RuleContext,
  before: Service | undefined,
  { service: requested, warnings }: ServiceResponse,
): Outcome<ServiceResponse> {
  const { nowMs, author = '' } = context;
  const volumes = volumesOfNewMounts(view, context, requested.spec, before?.spec);
  const allVolumes = new Map([...view.volumes, ...volumes.map((volume) => [volume.id, volume] as const)]);
  const withVolumes = { ...view, volumes: allVolumes };
  const service = withSeparateVolumes(withVolumes, requested, before);
  const revisions = revisionChanges(view, before, service, { nowMs, author });
  requirePossibleRelease(withVolumes, service.spec);
  const put: Change = { kind: 'put', object: service };
  return {
    changes: [put, ...revisions, ...volumes.map((object): Change => ({ kind: 'put', object }))],
    result: {
      service,
      warnings: [
        ...(before === undefined ? [] : accessWarnings(before.spec, service.spec)),
        ...(context.isInStack ? [] : siteWarnings(view, [put], [service])),
        ...warnings,
        ...trialWarnings(service),
        ...volumeWarnings(withVolumes, service, before, volumes),
      ],
    },
  };
}
