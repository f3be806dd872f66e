// Which names a limited caller may give to images, and which images of a node it may read.

import { allows, denied, type Holder, may, rightsOf, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { Change, NodeImage } from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import type { ClaimImageRequest } from '../../../proto/messages.ts';
import { ownerOfImage, repositoryOfImage } from '../../rules/owners/image-owners.ts';
import { isPulled, isPulledOnAnyNode } from '../../rules/owners/image-users.ts';
import {
  IMAGE_SEPARATORS,
  isNamedAfter,
  isSameStack,
  isShared,
  knownStacks,
  placeOfService,
  stackOfName,
} from '../../rules/owners/places.ts';
import { expectedOwner, newOwner, type Ownership, recordedOwner } from '../../rules/owners/records.ts';
import { serviceWayToHost, versionsInPlay } from '../../rules/services/ordinary-fields.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { createImageRule, isPinnedToRegistry } from './images.ts';

type Names = Pick<NodeImage, 'references' | 'digests' | 'localReferences'>;

/** Stands for all stacks; no stack can have this name. */
export const ALL_STACKS = '*';

/** Returns the sorted lowercase names of the stacks that the caller deploys. */
export function deployedStacks(caller: Holder): readonly string[] {
  const rights = rightsOf(caller).filter((right) => allows(right, 'deploy') && right.service === undefined);
  return [...new Set(rights.map(({ stack = ALL_STACKS }) => stack.toLowerCase()))].sort();
}

/** Returns the names of all stacks that could have an image with this name, shortest first. */
function possibleStacks(repository: string): readonly string[] {
  return [...repository].flatMap((character, at) =>
    IMAGE_SEPARATORS.includes(character) ? repository.slice(0, at) : [],
  );
}

/** Returns the stack of the caller that has the name, or may take it; undefined if there is none. */
function ownStackOfImage(view: StoreView, caller: Holder, repository: string): string | undefined {
  // A name with a slash belongs to a registry, or to one of its users.
  if (repository.includes('/')) return undefined;
  const owner = ownerOfImage(view, repository);
  // The images of a new stack are built before it exists.
  const stack =
    owner?.stack ??
    stackOfName(knownStacks(view), repository, IMAGE_SEPARATORS) ??
    possibleStacks(repository)[0];
  if (stack === undefined || !isNamedAfter(stack, repository, IMAGE_SEPARATORS)) return undefined;
  return may(caller, 'deploy', { stack }) ? stack.toLowerCase() : undefined;
}

function refusalOfName(view: StoreView, caller: Holder, name: string): SkepError {
  const asked = `change the image ${name}, which is not one of its stacks`;
  const repository = repositoryOfImage(name) ?? '';
  const stack =
    ownerOfImage(view, repository)?.stack ?? stackOfName(knownStacks(view), repository, IMAGE_SEPARATORS);
  if (stack !== undefined && !may(caller, 'deploy', { stack }))
    return denied(caller, asked, `stack ${stack}, for which the name is reserved`, 'choose another name');
  const [own = 'STACK'] = deployedStacks(caller).filter((one) => one !== ALL_STACKS);
  const help = `begin its name with ${own}-, without a registry; in the file of stack ${own}, omit "image"`;
  return denied(caller, asked, SWARM_OPERATOR, help);
}

export function refusalOfPulledName(caller: Holder, name: string): SkepError {
  return denied(
    caller,
    `change the image ${name}, which comes from a registry`,
    SWARM_OPERATOR,
    'choose another name',
  );
}

/**
 * Returns the stack of a name that the caller wants to give to an image, or to take from it. `stored` are the images of
 * this node. Throws PERMISSION_DENIED unless the name is the stack's alone.
 */
export function requireOwnImageName(
  view: StoreView,
  caller: Holder,
  name: string,
  stored: readonly Names[],
): string {
  const asked = `change the image ${name}`;
  const repository = repositoryOfImage(name) ?? '';
  const stack = ownStackOfImage(view, caller, repository);
  if (stack === undefined) throw refusalOfName(view, caller, name);
  const owner = recordedOwner(view, 'image', repository);
  if (owner !== undefined && owner.stack === undefined && !isShared(view, stack, 'image', repository)) {
    const help = `choose another name, or an admin can run: skep share add image ${repository} --stack ${stack}`;
    throw denied(caller, `${asked}, which an operator has made`, 'a share', help);
  }
  // Those who pull the name later do not take it from the stack.
  const isOwned = owner?.maker === 'deployer';
  if (
    !isOwned &&
    (isPulledOnAnyNode(view, repository) || stored.some((image) => isPulled(image, repository)))
  )
    throw refusalOfPulledName(caller, name);
  const isAffected = (container: ContainerSpec) =>
    repositoryOfImage(container.image) === repository &&
    !(managersHave(view, 'owners') && isPinnedToRegistry(view, container));
  for (const service of view.services.values()) {
    if (!versionsInPlay(view, service).some((task) => containersOf(task).some(isAffected))) continue;
    const special = serviceWayToHost(view, service);
    if (special !== undefined)
      throw denied(caller, `${asked}, which a service with ${special} uses`, SWARM_OPERATOR);
    const user = placeOfService(view, service).stack;
    if (!isSameStack(user, stack) && !isShared(view, user, 'image', repository))
      throw denied(caller, `${asked}, which others use`, SWARM_OPERATOR, 'choose another name');
  }
  return stack;
}

/**
 * Records that a limited caller gives the name to an image. `isFree` is true if the registry has said that it has no
 * such image. Throws like {@link requireOwnImageName}.
 */
export function claimImageRule(
  view: StoreView,
  caller: Holder,
  { reference, stack: asked }: ClaimImageRequest,
  nowMs: number,
  isFree: boolean,
): readonly Change[] {
  const stack = requireOwnImageName(view, caller, reference, []);
  const repository = repositoryOfImage(reference) ?? '';
  const before = recordedOwner(view, 'image', repository);
  const isOpen = before === undefined || before.isUnclaimed === true;
  const isStored = !isOpen && before.maker === 'deployer' && before.expectedUntilMs === undefined;
  if (isStored || !managersHave(view, 'owners')) return [];
  const possible = isOpen ? possibleStacks(repository) : [];
  const allowed = possible.filter((one) => may(caller, 'deploy', { stack: one }));
  const named = allowed.find((one) => isSameStack(one, asked));
  // Each possible stack takes an unclaimed image for its own, so the caller has to be a deployer of all.
  const isGuess = named === undefined && possible.length > 1 && allowed.length === possible.length;
  const isUnverified = before?.maker === 'deployer' ? before.isUnverified : !isFree;
  const ownership: Ownership = {
    stack: named ?? stack,
    maker: 'deployer',
    ...(isUnverified && { isUnverified }),
    ...(isGuess && { isUnclaimed: true }),
  };
  return [expectedOwner(view, newOwner('image', repository, ownership, nowMs))];
}

/** Returns a function that leaves an image the names under which the caller could run it. */
export function createNameFilter(view: StoreView, caller: Holder) {
  const isUsable = createImageRule(view, caller);
  return <Image extends Names & Pick<NodeImage, 'localNamedAtMs'>>(image: Image): Image => ({
    ...image,
    references: image.references.filter(isUsable),
    digests: image.digests.filter(isUsable),
    localReferences: image.localReferences.filter(isUsable),
    localNamedAtMs: image.localNamedAtMs.filter((_, at) => isUsable(image.localReferences[at] ?? '')),
  });
}
