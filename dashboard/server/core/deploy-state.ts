import { isWanted, type Service } from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isClearedBy, isSetBack, lastRequested } from '../../../lib/services/deploy-results.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { createOutdatedCheck } from '../../../manager/rules/versions/outdated.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { ServiceRow, Setback } from '../../protocol.ts';

function setbackOfUpdate({ deployment, updateStatus }: Service): Setback | undefined {
  const { state = '', reason } = updateStatus ?? {};
  if (deployment?.phase === 'failed') return 'before-failed';
  if (state.endsWith('paused')) return 'paused';
  // A rollback that a user has asked for has no reason.
  if (state.startsWith('rollback') && reason !== undefined) return 'withdrawn';
  return deployment?.result?.problem === undefined ? undefined : 'after-failed';
}

function setbackOf(view: StoreView, service: Service): Setback | undefined {
  const deploy = lastRequested(view.deploysBy.ofService(service.id));
  const part = deploy?.parts.find(({ id }) => id === service.id);
  const ofUpdate = setbackOfUpdate(service);
  if (deploy?.state === 'failed' && part !== undefined && isSetBack(deploy, part))
    return part.isCause === true || deploy.scope === 'service' ? (ofUpdate ?? 'failed') : 'kept-back';
  return ofUpdate === 'withdrawn' && isClearedBy(deploy, service) ? undefined : ofUpdate;
}

function outdatedVersions(view: StoreView, service: Service) {
  const isOutdated = createOutdatedCheck(view, service, createPlacementCheck());
  const tasks = view
    .tasksOfService(service.id)
    .filter((task) => isWanted(task) && task.status.state === 'RUNNING' && isOutdated(task));
  return [...new Map(tasks.map(({ specVersion, spec }) => [specVersion, spec]))].map(([version, spec]) => ({
    version,
    image: imageWithoutDigest(mainContainerOf(spec).image),
  }));
}

/** Returns the fields of a row that tell how far the last deploy has come. */
export function deployStateOf(
  view: StoreView,
  service: Service,
  hasOutdated: boolean,
): Pick<ServiceRow, 'setback' | 'isFirstVersion' | 'release' | 'awaitsCommand' | 'outdatedVersions'> {
  const { release, deployment } = service;
  const setback = setbackOf(view, service);
  return {
    ...(setback && { setback }),
    ...(setback && setback !== 'withdrawn' && service.previousSpec === undefined && { isFirstVersion: true }),
    ...(release && isReleasing(service) && { release: { kind: release.policy.kind, share: release.share } }),
    ...(deployment?.phase === 'before' && { awaitsCommand: true }),
    ...(hasOutdated && { outdatedVersions: outdatedVersions(view, service) }),
  };
}
