// Anyone can name an image that no node has yet. Such a service is marked, and counts as no user of the image until its
// access is proven.

import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { Change, Service, Task, TaskSpec } from '../../../lib/domain/objects.ts';
import { parseReference } from '../../../lib/images/image-reference.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { containersOf, imagesOf } from '../../../lib/services/sidecars.ts';
import { isUnproven } from '../../../lib/services/unproven-images.ts';
import type { StoreView } from '../../store/store.ts';
import { versionsInPlay } from '../services/ordinary-fields.ts';
import { triedSpecs } from '../versions/service-revisions.ts';
import { repositoryOfImage } from './image-owners.ts';
import { imagesOfNodes, isImageOfOthers, provenUsers } from './image-users.ts';
import { isSameStack, isShared, knownStacks, placeOfService } from './places.ts';

/** Leaves out Docker's official images, which need no login. */
function repositoriesOf(task: TaskSpec): readonly string[] {
  return imagesOf(task)
    .flatMap((image) => repositoryOfImage(image) ?? [])
    .filter((name) => name.includes('/'));
}

function isOnNodes(view: StoreView, { image, imageId }: ContainerSpec): boolean {
  const pinned = `${repositoryOfImage(image)}@${parseReference(image).digest}`;
  return imagesOfNodes(view).some(
    (one) => one.imageId === imageId || one.references.includes(image) || one.digests.includes(pinned),
  );
}

/** Nodes report an image together with its privacy, so only one that they have is known to be open. */
function hasAccess(view: StoreView, service: Service, repository: string): boolean {
  const { stack } = placeOfService(view, service);
  const isOwnService = (other: Service) =>
    other.id === service.id ||
    other.id === service.deployment?.ownerId ||
    isSameStack(stack, placeOfService(view, other).stack);
  if (isShared(view, stack, 'image', repository) || provenUsers(view, repository).some(isOwnService))
    return true;
  return (
    containersOf(service.spec.task).some(
      (one) => repositoryOfImage(one.image) === repository && isOnNodes(view, one),
    ) && !isImageOfOthers(view, { stack, stacks: knownStacks(view), isOwnService }, repository)
  );
}

function withUnproven(service: Service, items: readonly string[]): Service {
  const { unprovenImages, ...proven } = service;
  if (isSameData(unprovenImages?.items ?? [], items)) return service;
  return items.length === 0 ? proven : { ...proven, unprovenImages: { items } };
}

function marked(view: StoreView, service: Service, shown: ReadonlySet<string>): Service {
  const before = view.services.get(service.id);
  const versions =
    before === undefined
      ? []
      : [...versionsInPlay(view, before), ...triedSpecs(view, before).map(({ spec }) => spec.task)];
  const earlier = versions.flatMap(repositoriesOf);
  const kept = earlier.filter((name) => before !== undefined && isUnproven(before, name));
  const added = repositoriesOf(service.spec.task).filter((name) => !earlier.includes(name));
  const open = [...new Set([...kept, ...added])].sort();
  return withUnproven(
    service,
    open.filter((name) => !shown.has(name) && !hasAccess(view, service, name)),
  );
}

/** Marks the services that a limited caller stores. A registry has just shown it the repositories in `shown`. */
export function withUnprovenImages(
  view: StoreView,
  changes: readonly Change[],
  shown: ReadonlySet<string>,
): readonly Change[] {
  const all = changes.map((change) => {
    if (change.kind !== 'put' || change.object.kind !== 'service') return change;
    const object = marked(view, change.object, shown);
    return object === change.object ? change : { ...change, object };
  });
  // The store checks a new list again.
  return all.every((change, at) => change === changes[at]) ? changes : all;
}

function hasAskedRegistry({ nodes }: StoreView, task: Task, repository: string): boolean {
  return (
    (task.runningSinceMs !== undefined || task.status.state === 'COMPLETE') &&
    nodeHas(nodes.get(task.nodeId), 'imageProofs') &&
    repositoriesOf(task.spec).includes(repository)
  );
}

/** Takes away the marks for which there is a proof now. Returns the same object if there is none. */
export function withNewProofs(view: StoreView, service: Service): Service {
  if (service.unprovenImages === undefined) return service;
  const isProven = (name: string) =>
    view.tasksOfService(service.id).some((task) => hasAskedRegistry(view, task, name)) ||
    hasAccess(view, service, name);
  return withUnproven(
    service,
    service.unprovenImages.items.filter((name) => !isProven(name)),
  );
}
