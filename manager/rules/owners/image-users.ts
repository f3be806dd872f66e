// Which images are closed to a stack.

import type { NodeImage, Service } from '../../../lib/domain/objects.ts';
import { imagesOf } from '../../../lib/services/sidecars.ts';
import { isUnproven } from '../../../lib/services/unproven-images.ts';
import type { StoreView } from '../../store/store.ts';
import { ownerOfImage, repositoryOfImage, runsLocalImage } from './image-owners.ts';
import { IMAGE_SEPARATORS, isSameStack, isShared, stackOfName } from './places.ts';

interface ImageUser {
  readonly stack: string | undefined;
  /** The lowercase names of all stacks. */
  readonly stacks: ReadonlySet<string>;
  readonly isOwnService: (service: Service) => boolean;
}

function servicesNaming({ services }: StoreView, repository: string): readonly Service[] {
  return [...services.values()].filter(({ spec }) =>
    imagesOf(spec.task).some(
      (image) => image.includes(repository) && repositoryOfImage(image) === repository,
    ),
  );
}

export function provenUsers(view: StoreView, repository: string): readonly Service[] {
  return servicesNaming(view, repository).filter((service) => !isUnproven(service, repository));
}

/** Reports whether a node has needed a login to pull an image with this name. */
export function isPrivateBase(view: StoreView, repository: string): boolean {
  const isMarked = ({ privateRepositories, digests }: NodeImage) =>
    privateRepositories?.items.includes(repository) === true &&
    digests.some((name) => name.startsWith(`${repository}@`));
  return (
    repository.includes('/') &&
    imagesOfNodes(view).some(isMarked) &&
    ownerOfImage(view, repository) === undefined
  );
}

/** A pulled image has no owner, but nodes must not hand it to those who lack its login. */
export function needsLoginOfOthers(
  view: StoreView,
  { stack, isOwnService }: ImageUser,
  repository: string,
): boolean {
  if (isShared(view, stack, 'image', repository) || provenUsers(view, repository).some(isOwnService))
    return false;
  if (isPrivateBase(view, repository)) return true;
  return servicesNaming(view, repository).some(
    (service) =>
      !isOwnService(service) && service.registryLogin !== undefined && !runsLocalImage(service, repository),
  );
}

/** A stack keeps the images of others that an operator has given to its services. */
export function isImageOfOthers(view: StoreView, user: ImageUser, repository: string): boolean {
  const { stack, stacks, isOwnService } = user;
  if (isShared(view, stack, 'image', repository)) return false;
  const own = provenUsers(view, repository).filter(isOwnService);
  const owner = ownerOfImage(view, repository);
  if (owner !== undefined && owner.isCommon !== true)
    return !isSameStack(owner.stack, stack) && !own.some((service) => runsLocalImage(service, repository));
  // A service that waits for the name would get the image that the other stack builds later.
  const isKept = own
    .flatMap(({ spec }) => imagesOf(spec.task))
    .some((image) => !image.includes('@') && repositoryOfImage(image) === repository);
  const isNew = owner === undefined && !isKept && !isPulledOnAnyNode(view, repository);
  const reserved = isNew ? stackOfName(stacks, repository, IMAGE_SEPARATORS) : undefined;
  return (
    (reserved !== undefined && !isSameStack(reserved, stack)) || needsLoginOfOthers(view, user, repository)
  );
}

export function imagesOfNodes({ nodes }: StoreView): readonly NodeImage[] {
  return [...nodes.values()].flatMap(({ description }) => description?.images ?? []);
}

export function isPulled(
  { references, localReferences }: Pick<NodeImage, 'references' | 'localReferences'>,
  repository: string,
): boolean {
  return references.some(
    (name) =>
      name.startsWith(repository) &&
      repositoryOfImage(name) === repository &&
      !localReferences.includes(name),
  );
}

export function isPulledOnAnyNode(view: StoreView, repository: string): boolean {
  return imagesOfNodes(view).some((image) => isPulled(image, repository));
}
