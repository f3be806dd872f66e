import type {
  Deploy,
  FailedUpdate,
  Repository,
  RepositoryAttempt,
  RepositoryStatus,
} from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { failureText, standingFailure } from '../../../../lib/services/deploy-results.ts';
import { awaitedParts, hasEnded } from '../../../../lib/services/deploys.ts';
import { containersOf } from '../../../../lib/services/sidecars.ts';
import { failureOfOrigin } from '../../../rules/stacks/repository-deploy.ts';
import { servicesOfStack } from '../../../rules/stacks/stack-services.ts';
import { isUnderWay } from '../../../rules/versions/phase.ts';
import type { StoreView } from '../../../store/store.ts';
import { type Comparison, type Rollout, withRollout } from './sync-step.ts';

/** Tells what no deploy does: a version is withdrawn or continued after its deploy, or an earlier release began it. */
function rolloutOfServices(view: StoreView, stack: string, { fingerprint }: RepositoryAttempt): Rollout {
  const services = [...servicesOfStack(view, stack).values()].filter(
    ({ origin }) => origin?.fingerprint === fingerprint,
  );
  const [failure] = services.flatMap((service) => {
    const reason = failureOfOrigin(service, fingerprint);
    return reason === undefined ? [] : { service: service.spec.name, reason };
  });
  const updating = services.filter((service) => service.origin?.failure === undefined && isUnderWay(service));
  return { failure, updating: updating.map((service) => service.spec.name) };
}

function failureOf(deploy: Deploy): FailedUpdate {
  const service = deploy.parts.find(({ isCause }) => isCause)?.name ?? '';
  // The message of the repository begins with this name already.
  return { service, reason: failureText(deploy).replace(`service ${service}: `, '') };
}

function rolloutOf(view: StoreView, { spec, status }: Repository, attempt: RepositoryAttempt): Rollout {
  const deploys = view.deploysBy.ofStack(spec.name);
  const deploy = deploys.findLast(
    ({ scope, action, commit }) => scope === 'stack' && action === 'deploy' && commit !== undefined,
  );
  const ofServices = rolloutOfServices(view, spec.name, attempt);
  // A commit that was stored without changes shares the deploy of the one before it.
  if (deploy === undefined || ![deploy.commit, status.commit].includes(attempt.commit)) return ofServices;
  if (!hasEnded(deploy)) {
    const changed = awaitedParts(deploy).filter(({ change }) => change !== 'unchanged');
    return {
      ...ofServices,
      updating: [...new Set([...ofServices.updating, ...changed.map(({ name }) => name)])],
    };
  }
  const isStanding = standingFailure(deploys, (id) => view.services.has(id)) === deploy;
  return isStanding ? { failure: failureOf(deploy), updating: [] } : ofServices;
}

/** Returns the status of a repository with the state of its last deploy. */
export function statusWithRollout(view: StoreView, repository: Repository, nowMs: number): RepositoryStatus {
  const { status } = repository;
  if (status.attempt === undefined) return status;
  return withRollout(repository, rolloutOf(view, repository, status.attempt), nowMs);
}

function pinnedImages(view: StoreView, stack: string, { builtServices }: Comparison) {
  const services = servicesOfStack(view, stack);
  return builtServices.flatMap((service) => {
    const task = services.get(service.toLowerCase())?.spec.task;
    const imageIds = task === undefined ? [] : containersOf(task).flatMap(({ imageId }) => imageId ?? []);
    return imageIds.length === 0 ? [] : { service, imageIds };
  });
}

/** Returns the status with the images that a deploy has just given to the services. */
export function withBuiltImages(
  view: StoreView,
  { spec, status: { builtImages: _, ...status } }: Repository,
  deployed: Comparison,
): RepositoryStatus {
  const items = pinnedImages(view, spec.name, deployed);
  return items.length === 0 ? status : { ...status, builtImages: { items } };
}

/** Adds the services that no longer have the images of the last deploy, as after a rollback or a restore. */
export function withOtherImages(
  view: StoreView,
  { spec, status }: Repository,
  found: Comparison,
): Comparison {
  const built = new Map(status.builtImages?.items.map(({ service, imageIds }) => [service, imageIds]));
  const texts = pinnedImages(view, spec.name, found)
    .filter(({ service, imageIds }) => !isSameData(built.get(service) ?? imageIds, imageIds))
    .map(({ service }) => `service ${service}: has another image than the last deploy gave it\n`);
  return { ...found, differences: [found.differences, ...texts].filter((text) => text !== '').join('\n') };
}
