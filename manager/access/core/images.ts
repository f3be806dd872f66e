// Whose images a limited caller may use.

import { denied, type Holder, may, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { Deploy, NodeImage, Service } from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { parseReferenceOrNull } from '../../../lib/images/image-reference.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { containersOf, imagesOf } from '../../../lib/services/sidecars.ts';
import { isUnproven } from '../../../lib/services/unproven-images.ts';
import { localRepositories, ownerOfImage, repositoryOfImage } from '../../rules/owners/image-owners.ts';
import {
  imagesOfNodes,
  isImageOfOthers,
  isPrivateBase,
  needsLoginOfOthers,
} from '../../rules/owners/image-users.ts';
import { IMAGE_SEPARATORS, isNamedAfter, knownStacks, placeOfService } from '../../rules/owners/places.ts';
import { triedSpecs } from '../../rules/versions/service-revisions.ts';
import { recordedServices } from '../../rules/web/past-sites.ts';
import type { StoreView } from '../../store/store.ts';
import { type Candidate, isOwn, needsShare } from './references.ts';

/** Reports whether the container has a digest that leads to no image that a user has made. */
export function isPinnedToRegistry(view: StoreView, { image, imageId }: ContainerSpec): boolean {
  const digest = parseReferenceOrNull(image)?.digest ?? undefined;
  if (digest === undefined || imageId !== undefined) return false;
  return !imagesOfNodes(view).some(
    (one) =>
      one.imageId === digest ||
      (one.localReferences.length > 0 && one.digests.some((name) => name.endsWith(`@${digest}`))),
  );
}

/** Reports whether an ID or digest, which decides what runs, is that of an image with only other names. */
export function isDisguised(
  view: StoreView,
  { image, imageId }: Pick<ContainerSpec, 'image' | 'imageId'>,
  repository: string,
): boolean {
  const digest = parseReferenceOrNull(image)?.digest ?? undefined;
  const all = imagesOfNodes(view);
  const isNamed = ({ references, digests }: NodeImage) =>
    [...references, ...digests].some((name) => repositoryOfImage(name) === repository);
  if (imageId !== undefined && !all.some((one) => one.imageId === imageId && isNamed(one))) return true;
  const same = all.filter(
    (one) =>
      digest !== undefined &&
      (one.imageId === digest || one.digests.some((name) => name.endsWith(`@${digest}`))),
  );
  return same.length > 0 && !same.some(isNamed);
}

/** A deployer of both stacks corrects an owner that was taken from the name. */
function mayClaim({ view, caller, stack }: Candidate, repository: string): boolean {
  if (stack === undefined || !isNamedAfter(stack, repository, IMAGE_SEPARATORS)) return false;
  const owner = ownerOfImage(view, repository);
  return (
    owner?.isUnclaimed === true && owner.stack !== undefined && may(caller, 'deploy', { stack: owner.stack })
  );
}

/** Returns the images to which the services that these deploys removed had proven their access, with this login. */
function imagesOfRemoved(deploys: readonly Deploy[], login: RegistryLogin): readonly string[] {
  return deploys
    .flatMap(recordedServices)
    .flatMap((removed) =>
      removed.before !== undefined && isSameData(removed.registryLogin, login)
        ? imagesOf(removed.before.task).filter((image) => !isUnproven(removed, image))
        : [],
    );
}

/** Reports whether a removed service of the stack had this image and login. Its nodes will ask the registry again. */
function returnsWithLogin({ view, stack, service }: Candidate, container: ContainerSpec): boolean {
  if (stack === undefined || service.registryLogin === undefined || !isPinnedToRegistry(view, container))
    return false;
  return imagesOfRemoved(view.deploysBy.ofStack(stack), service.registryLogin).includes(container.image);
}

/** Returns what the registry has shown for the reference to a removed service of the caller with this login. */
export function earlierProofs(
  view: StoreView,
  caller: Holder,
  reference: string,
  login: RegistryLogin,
): readonly string[] {
  const own = [...view.deploys.values()].filter(
    ({ stack }) => stack !== '' && may(caller, 'deploy', { stack }),
  );
  return imagesOfRemoved(own, login).filter(
    (image) => image === reference || image.startsWith(`${reference}@`),
  );
}

/** Throws PERMISSION_DENIED. */
export function requireOwnImages(candidate: Candidate): void {
  const { view, caller, service, before, provenImages } = candidate;
  const earlier = (before === undefined ? [] : [before, ...triedSpecs(view, before)]).flatMap(({ spec }) =>
    containersOf(spec.task),
  );
  for (const container of containersOf(service.spec.task)) {
    const { image, imageId } = container;
    if (earlier.some((had) => had.image === image && had.imageId === imageId)) continue;
    const repository = repositoryOfImage(image);
    const isProven = imageId === undefined && provenImages.has(image);
    if (repository === undefined || (isDisguised(view, container, repository) && !isProven))
      throw denied(
        caller,
        `give service "${service.spec.name}" an image by its ID`,
        SWARM_OPERATOR,
        'use the name of the image',
      );
    if (isProven || mayClaim(candidate, repository)) continue;
    const isRefused = isPinnedToRegistry(view, container) ? needsLoginOfOthers : isImageOfOthers;
    const user = { ...candidate, isOwnService: (other: Service) => isOwn(candidate, other) };
    if (!isRefused(view, user, repository) || returnsWithLogin(candidate, container)) continue;
    const otherCause = needsLoginOfOthers(view, user, repository)
      ? ', unless its registry answers and accepts the login of --with-registry-auth'
      : '';
    throw needsShare(candidate, 'image', repository, `which is that of another stack${otherCause}`);
  }
}

/** Returns a function that reports whether one of the stacks or services that the caller deploys may use a name. */
export function createImageRule(view: StoreView, caller: Holder): (image: string) => boolean {
  const stacks = knownStacks(view);
  const isOwnService = (service: Service) => may(caller, 'deploy', placeOfService(view, service));
  const owning = [...view.owners.values()].flatMap(({ stack }) => stack ?? []);
  const own = [
    undefined,
    ...[...new Set([...stacks, ...owning])].filter((stack) => may(caller, 'deploy', { stack })),
  ];
  return (image) => {
    const repository = repositoryOfImage(image);
    return (
      repository !== undefined &&
      own.some((stack) => !isImageOfOthers(view, { stack, stacks, isOwnService }, repository))
    );
  };
}

export function refusalOfImage(view: StoreView, caller: Holder, image: string): SkepError {
  const repository = repositoryOfImage(image);
  const own = [...knownStacks(view)].find((stack) => may(caller, 'deploy', { stack }));
  const help = `an admin can run: skep share add image ${repository ?? 'NAME'} --stack ${own ?? 'STACK'}`;
  return denied(caller, `use the image ${image}, which is that of another stack`, 'a share', help);
}

/** Throws PERMISSION_DENIED unless one of the stacks or services that the caller deploys may use the image. */
export function requireUsableImage(view: StoreView, caller: Holder, image: string): void {
  if (!createImageRule(view, caller)(image)) throw refusalOfImage(view, caller, image);
}

/** Reports whether the image could be refused, unless its registry shows it to the caller. */
export function needsProof(view: StoreView, caller: Holder, container: ContainerSpec): boolean {
  const repository = repositoryOfImage(container.image);
  if (repository === undefined || container.imageId !== undefined) return false;
  if (localRepositories(view).has(repository)) return false;
  if (isPrivateBase(view, repository)) return true;
  const hasLogin = (service: Service) =>
    service.registryLogin !== undefined &&
    !may(caller, 'deploy', placeOfService(view, service)) &&
    imagesOf(service.spec.task).some((image) => repositoryOfImage(image) === repository);
  return [...view.services.values()].some(hasLogin) || isDisguised(view, container, repository);
}
