// Whose images a limited caller may use.

import { denied, type Holder, may, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { NodeImage, Service } from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { isDigest, parseReferenceOrNull, repositoryOf } from '../../../lib/images/image-reference.ts';
import { containersOf, imagesOf } from '../../../lib/services/sidecars.ts';
import { triedSpecs } from '../../rules/versions/service-revisions.ts';
import type { StoreView } from '../../store/store.ts';
import { isSameStack, isShared, knownStacks, placeOfService, stackOfName } from './owners.ts';
import { type Candidate, isOwn, needsShare } from './references.ts';

export function repositoryOfImage(image: string): string | undefined {
  const reference = isDigest(image) ? null : parseReferenceOrNull(image);
  return reference === null ? undefined : repositoryOf(reference);
}

/**
 * Reports whether the image is somebody else's: its name is reserved for another stack, as for those that a deploy
 * builds, or only other services use it, with a login or without a registry.
 */
export function isImageOfOthers(
  view: StoreView,
  {
    stack,
    stacks,
    isOwnService,
  }: Pick<Candidate, 'stack' | 'stacks'> & { readonly isOwnService: (service: Service) => boolean },
  repository: string,
): boolean {
  if (isShared(view, stack, 'image', repository)) return false;
  let isPrivate = false;
  for (const service of view.services.values()) {
    for (const { image, imageId } of containersOf(service.spec.task)) {
      if (!image.includes(repository) || repositoryOfImage(image) !== repository) continue;
      if (isOwnService(service)) return false;
      isPrivate ||= imageId !== undefined || service.registryLogin !== undefined;
    }
  }
  const owner = stackOfName(stacks, repository, '_-');
  return owner === undefined ? isPrivate : !isSameStack(owner, stack);
}

/** Reports whether an ID or digest, which decides what runs, is that of an image with only other names. */
function isDisguised({ nodes }: StoreView, { image, imageId }: ContainerSpec, repository: string): boolean {
  const digest = parseReferenceOrNull(image)?.digest ?? undefined;
  const all = [...nodes.values()].flatMap(({ description }) => description?.images ?? []);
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
    if (isProven) continue;
    if (isImageOfOthers(view, { ...candidate, isOwnService: (other) => isOwn(candidate, other) }, repository))
      throw needsShare(candidate, 'image', repository, 'which is that of another stack');
  }
}

/** Returns a function that reports whether one of the stacks or services that the caller deploys may use a name. */
export function createImageRule(view: StoreView, caller: Holder): (image: string) => boolean {
  const stacks = knownStacks(view);
  const isOwnService = (service: Service) => may(caller, 'deploy', placeOfService(view, service));
  const own = [undefined, ...[...stacks].filter((stack) => may(caller, 'deploy', { stack }))];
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
  const isLocal = [...view.nodes.values()].some(({ description }) =>
    description?.images.some(({ localReferences }) =>
      localReferences.some((name) => repositoryOfImage(name) === repository),
    ),
  );
  if (isLocal) return false;
  const hasLogin = (service: Service) =>
    service.registryLogin !== undefined &&
    !may(caller, 'deploy', placeOfService(view, service)) &&
    imagesOf(service.spec.task).some((image) => repositoryOfImage(image) === repository);
  return [...view.services.values()].some(hasLogin) || isDisguised(view, container, repository);
}
