// Which names a limited caller may give to images, and which images of a node it may read.

import { allows, denied, type Holder, may, rightsOf, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { NodeImage } from '../../../lib/domain/objects.ts';
import { imagesOf } from '../../../lib/services/sidecars.ts';
import { serviceWayToHost, versionsInPlay } from '../../rules/services/ordinary-fields.ts';
import type { StoreView } from '../../store/store.ts';
import { createImageRule, repositoryOfImage } from './images.ts';
import { isSameStack, isShared, knownStacks, placeOfService, stackOfName } from './owners.ts';

type Names = Pick<NodeImage, 'references' | 'digests' | 'localReferences'>;

/** Stands for all stacks; no stack can have this name. */
const ALL_STACKS = '*';

/** Returns the sorted lowercase names of the stacks that the caller deploys. */
export function deployedStacks(caller: Holder): readonly string[] {
  const rights = rightsOf(caller).filter((right) => allows(right, 'deploy') && right.service === undefined);
  return [...new Set(rights.map(({ stack = ALL_STACKS }) => stack.toLowerCase()))].sort();
}

/** Returns the stack of the caller for which the name is reserved; undefined if there is none. */
export function ownStackOfImage(
  stacks: ReadonlySet<string>,
  caller: Holder,
  image: string,
): string | undefined {
  const repository = repositoryOfImage(image);
  // A name with a slash belongs to a registry, or to one of its users.
  if (repository === undefined || repository.includes('/')) return undefined;
  // The images of a new stack are built before it exists.
  const stack = stackOfName(stacks, repository, '_-') ?? /^([^_-]+)[_-]/.exec(repository)?.[1];
  return stack !== undefined && may(caller, 'deploy', { stack }) ? stack : undefined;
}

function isPulled({ references, localReferences }: Names, repository: string): boolean {
  return references.some((name) => repositoryOfImage(name) === repository && !localReferences.includes(name));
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
  const stack = ownStackOfImage(knownStacks(view), caller, name);
  const repository = repositoryOfImage(name) ?? '';
  if (stack === undefined) {
    const owner = stackOfName(knownStacks(view), repository, '_-');
    if (owner !== undefined)
      throw denied(
        caller,
        `${asked}, which is not one of its stacks`,
        `stack ${owner}, for which the name is reserved`,
        'choose another name',
      );
    const [own = 'STACK'] = deployedStacks(caller).filter((one) => one !== ALL_STACKS);
    const help = `begin its name with ${own}-, without a registry; in the file of stack ${own}, omit "image"`;
    throw denied(caller, `${asked}, which is not one of its stacks`, SWARM_OPERATOR, help);
  }
  const all = [
    ...stored,
    ...[...view.nodes.values()].flatMap(({ description }) => description?.images ?? []),
  ];
  if (all.some((image) => isPulled(image, repository)))
    throw denied(caller, `${asked}, which comes from a registry`, SWARM_OPERATOR, 'choose another name');
  for (const service of view.services.values()) {
    const versions = versionsInPlay(view, service);
    if (!versions.flatMap((task) => imagesOf(task)).some((image) => repositoryOfImage(image) === repository))
      continue;
    const special = serviceWayToHost(view, service);
    if (special !== undefined)
      throw denied(caller, `${asked}, which a service with ${special} uses`, SWARM_OPERATOR);
    const user = placeOfService(view, service).stack;
    if (!isSameStack(user, stack) && !isShared(view, user, 'image', repository))
      throw denied(caller, `${asked}, which others use`, SWARM_OPERATOR, 'choose another name');
  }
  return stack;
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
