import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { accessWarnings, narrowsPorts } from '../../../lib/services/port-restrictions.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { platformWarnings } from '../images/platform-rules.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { keepWarnings, requirePossibleRelease, trialWarnings } from '../versions/release-rules.ts';
import { revisionChanges, revisionsOf } from '../versions/service-revisions.ts';
import { volumesOfNewMounts, volumeWarnings, withSeparateVolumes } from '../volumes/mount-rules.ts';
import { siteWarnings } from '../web/route-warnings.ts';

/** Returns warnings about changed access to ports, and about the nodes that cannot learn of it now. */
function portWarnings({ nodes }: StoreView, before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const warnings = accessWarnings(before, after);
  if (!narrowsPorts(before, after)) return warnings;
  const absent = [...nodes.values()].filter(({ status }) => ['down', 'disconnected'].includes(status.state));
  if (absent.length === 0) return warnings;
  return [
    ...warnings,
    `service "${after.name}": the ports may stay open as before on ${shortList(absent.map(nodeName))}, which the managers do not reach now`,
  ];
}

/** Returns the number of the revision that the service has after the changes. */
export function revisionAfter(view: StoreView, service: Service, changes: readonly Change[]): number {
  const added = changes.flatMap((change) =>
    change.kind === 'put' && change.object.kind === 'revision' ? change.object : [],
  );
  return (added.at(-1) ?? revisionsOf(view, service).at(-1))?.number ?? 1;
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
  requirePossibleRelease(withVolumes, service.spec);
  const put: Change = { kind: 'put', object: service };
  return {
    changes: [put, ...revisions, ...volumes.map((object): Change => ({ kind: 'put', object }))],
    result: {
      service,
      revision: revisionAfter(view, service, revisions),
      warnings: [
        ...(before === undefined ? [] : portWarnings(view, before.spec, service.spec)),
        ...(context.isInStack ? [] : siteWarnings(view, [put], [service])),
        ...warnings,
        ...platformWarnings(view, service),
        ...trialWarnings(service),
        ...keepWarnings(before, service),
        ...volumeWarnings(withVolumes, service, before, volumes),
      ],
    },
  };
}
