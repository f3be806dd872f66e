import { accessOf } from '../../../lib/access/accounts.ts';
import { isLimitedRepository } from '../../../lib/access/repositories.ts';
import { isLimited, may } from '../../../lib/access/rights.ts';
import type { NodeDescription, Owner, Service } from '../../../lib/domain/objects.ts';
import { isDigest, parseReferenceOrNull, repositoryOf } from '../../../lib/images/image-reference.ts';
import { containersOf, imagesOf } from '../../../lib/services/sidecars.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { ObjectTables } from '../../store/core/indexes.ts';
import type { StoreView } from '../../store/store.ts';
import {
  IMAGE_SEPARATORS,
  isNamedAfter,
  isSameStack,
  isShared,
  knownStacks,
  placeOfService,
  stackOfName,
} from './places.ts';
import { type Ownership, recordedOwner } from './records.ts';

export function repositoryOfImage(image: string): string | undefined {
  const reference = isDigest(image) ? null : parseReferenceOrNull(image);
  return reference === null ? undefined : repositoryOf(reference);
}

const repositoriesOfNodes = new WeakMap<NodeDescription, readonly string[]>();

/** Returns the names, without tags, that users have given to the images of the nodes. */
export function localRepositories({ nodes }: ObjectTables): ReadonlySet<string> {
  const all = new Set<string>();
  for (const { description } of nodes.values()) {
    if (description === undefined) continue;
    const names =
      repositoriesOfNodes.get(description) ??
      description.images.flatMap(({ localReferences }) =>
        localReferences.flatMap((name) => repositoryOfImage(name) ?? []),
      );
    repositoriesOfNodes.set(description, names);
    for (const name of names) all.add(name);
  }
  return all;
}

export function runsLocalImage({ spec }: Service, repository: string): boolean {
  return containersOf(spec.task).some(
    ({ image, imageId }) =>
      imageId !== undefined && image.includes(repository) && repositoryOfImage(image) === repository,
  );
}

/** Reports whether anybody may have limited rights. */
function hasDeployers({ cluster, repositories }: ObjectTables): boolean {
  return accessOf(cluster).grants.length + repositories.size > 0;
}

function hasDeployer({ cluster, repositories }: ObjectTables, stack: string): boolean {
  const holders = accessOf(cluster).grants.map(({ right }) => ({
    kind: 'user',
    name: '',
    rights: { items: [right] },
  }));
  return (
    holders.some((holder) => isLimited(holder) && may(holder, 'deploy', { stack })) ||
    [...repositories.values()].some(({ spec }) => isLimitedRepository(spec) && isSameStack(spec.name, stack))
  );
}

/**
 * Returns the owner of an image that no deployer has announced. An operator chooses it by the name. An image that
 * services already run is one of an earlier release, which kept it from all others.
 */
export function firstOwnerOfImage(view: ObjectTables, repository: string): Ownership {
  const users = [...view.services.values()]
    .filter((service) => runsLocalImage(service, repository))
    .map((service) => placeOfService(view, service).stack);
  const unshared = users.filter((stack) => !isShared(view, stack, 'image', repository));
  const among = (stacks: ReadonlySet<string>) => stackOfName(stacks, repository, IMAGE_SEPARATORS);
  const builder = among(new Set(unshared.flatMap((stack) => stack?.toLowerCase() ?? [])));
  const stack = builder ?? among(knownStacks(view));
  if (stack !== undefined)
    return {
      stack,
      ...(builder === undefined && { isUnclaimed: true }),
      ...(hasDeployer(view, stack) && { maker: 'unknown' }),
    };
  if (users.length === 0) return { isCommon: true, isUnclaimed: true };
  const [only, ...others] = new Set(unshared);
  return only === undefined || others.length > 0 ? {} : { stack: only };
}

/** Returns undefined if no user has given an image this name. Also answers before the leader has stored the owner. */
export function ownerOfImage(view: ObjectTables, repository: string): Ownership | undefined {
  const recorded = recordedOwner(view, 'image', repository);
  return (
    recorded ?? (localRepositories(view).has(repository) ? firstOwnerOfImage(view, repository) : undefined)
  );
}

/** A deployer takes no image from others who run it. The check of its deploy has asked for the right to the owner. */
function goesToDeployer(view: StoreView, stack: string | undefined, owner: Owner): boolean {
  const { name, isCommon } = owner;
  if (isSameStack(owner.stack, stack) || isShared(view, stack, 'image', name)) return false;
  if (isCommon && !isSameStack(stack, stackOfName(knownStacks(view), name, IMAGE_SEPARATORS))) return false;
  return [...view.services.values()].every(
    (one) => !runsLocalImage(one, name) || isSameStack(stack, placeOfService(view, one).stack),
  );
}

/** Returns the unclaimed images that the last deploy of a service makes those of its stack. */
export function deployedImages(view: StoreView, service: Service): readonly Owner[] {
  const { spec, previousSpec = spec } = service;
  const stack = stackOf(service);
  const deploy = view.deploysBy.ofService(service.id).at(-1);
  const part = deploy?.parts.find(({ id }) => id === service.id);
  if (part === undefined || deploy?.action !== 'deploy' || part.change === 'unchanged') return [];
  return containersOf(spec.task).flatMap(({ image, imageId }) => {
    const name = imageId === undefined ? undefined : repositoryOfImage(image);
    const owner = name === undefined ? undefined : recordedOwner(view, 'image', name);
    if (owner?.isUnclaimed !== true) return [];
    if (part.image === undefined && imagesOf(previousSpec.task).includes(image)) return [];
    const isNamed = stack !== undefined && isNamedAfter(stack, owner.name, IMAGE_SEPARATORS);
    if (deploy.isLimited === true) return isNamed && goesToDeployer(view, stack, owner) ? owner : [];
    return isNamed || owner.isCommon || (part.isBuilt && part.image === image) ? owner : [];
  });
}

/** Returns the owner of an image that the deployer of another stack may have made, unless it is shared with `stack`. */
export function foreignOwnerOf(
  view: StoreView,
  stack: string | undefined,
  image: string,
): Ownership | undefined {
  const repository = repositoryOfImage(image);
  if (repository === undefined || repository.includes('/') || isShared(view, stack, 'image', repository))
    return undefined;
  const owner = hasDeployers(view)
    ? ownerOfImage(view, repository)
    : recordedOwner(view, 'image', repository);
  if (owner?.maker === undefined || isSameStack(owner.stack, stack)) return undefined;
  const mayBeOwn =
    owner.isUnclaimed === true && stack !== undefined && isNamedAfter(stack, repository, IMAGE_SEPARATORS);
  return mayBeOwn ? undefined : owner;
}

/** Returns the owner of an unverified name, then the stacks with a share; undefined for other names. */
export function stacksOfUnverifiedName(view: StoreView, image: string): readonly string[] | undefined {
  const owner = recordedOwner(view, 'image', repositoryOfImage(image) ?? '');
  if (owner?.isUnverified !== true || owner.stack === undefined) return undefined;
  const shares = accessOf(view.cluster).shares.filter(
    ({ kind, name }) => kind === 'image' && name === owner.name,
  );
  return [owner.stack, ...shares.map(({ stack }) => stack)];
}
