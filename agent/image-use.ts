import type { TaskSpec } from '../lib/domain/objects.ts';
import { tryOr } from '../lib/errors.ts';
import type { Clock, Log } from '../lib/seams.ts';
import { containersOf } from '../lib/services/sidecars.ts';
import { type Engine, requireUsageKnown, type SwarmLink } from './engine.ts';
import type { CollectionPolicy } from './images/store/core/collection-plan.ts';
import type { ImageStore } from './images/store/image-store.ts';
import { type Collector, startCollector } from './images/store/upkeep.ts';
import type { LocalContainers } from './standalone/local-containers.ts';

export interface ImageUse {
  readonly tasks: () => readonly { readonly spec: { readonly container: TaskImage } }[];
  /** Reports whether a standalone container or a prepared task uses the image. */
  readonly isHeld: (imageId: string) => boolean;
}

interface TaskImage {
  readonly image: string;
  /** The ID of the image that the task is pinned to. If absent, the image is looked up by its name, `image`. */
  readonly imageId?: string;
}

function idOf(images: Pick<ImageStore, 'inspect'>, { image, imageId }: TaskImage): string | null {
  if (imageId !== undefined) return imageId;
  return tryOr(() => images.inspect(image).id, null);
}

/** Returns a function that reports whether a task or container uses an image now. */
export function imageUsers(images: Pick<ImageStore, 'inspect'>, use: ImageUse): (imageId: string) => boolean {
  const ofTasks = new Set(use.tasks().map(({ spec }) => idOf(images, spec.container)));
  return (imageId) => ofTasks.has(imageId) || use.isHeld(imageId);
}

export function imageUsersOf(node: {
  readonly engine: Pick<Engine, 'images'>;
  readonly membership: SwarmLink;
  readonly containers: Pick<LocalContainers, 'usesImage'>;
}): (imageId: string) => boolean {
  return imageUsers(node.engine.images, {
    tasks: () => node.membership.active()?.agent.worker.tasks() ?? [],
    // A prepared task keeps its image by ID, even if the name now belongs to another image.
    isHeld: (imageId) =>
      node.containers.usesImage(imageId) ||
      (node.membership.active()?.agent.worker.usesImage(imageId) ?? false),
  });
}

/** Returns the specifications of the tasks of all services. Only a manager knows them. */
export type ServiceTasks = () => readonly TaskSpec[];

/**
 * Like `imageUsersOf`, for removals that do not name an image. It includes what services without a task here have
 * pinned by ID, because no registry has such an image, and what this node keeps for the loss of another.
 */
export function imageKeepersOf(
  node: Parameters<typeof imageUsersOf>[0] & { readonly serviceTasks: ServiceTasks },
): (imageId: string) => boolean {
  const isUsed = imageUsersOf(node);
  const pinned = new Set(
    node.serviceTasks().flatMap((spec) => containersOf(spec).map(({ imageId }) => imageId)),
  );
  const standby = node.membership.active()?.agent.standbyImages;
  return (imageId) => pinned.has(imageId) || standby?.has(imageId) === true || isUsed(imageId);
}

export interface UpkeepDependencies {
  readonly serviceTasks: ServiceTasks;
  readonly folder: string;
  readonly policy: CollectionPolicy;
  readonly engine: Engine;
  readonly membership: SwarmLink;
  readonly containers: LocalContainers;
  readonly clock: Clock;
  readonly log: Log;
}

/** Removes unused images when the disk fills up. */
export function startImageUpkeep(dependencies: UpkeepDependencies): Collector {
  const { folder, policy, engine, membership, clock, log } = dependencies;
  return startCollector({
    images: {
      collect: async (...request) => {
        await requireUsageKnown(engine, membership, 'image');
        return engine.images.collect(...request);
      },
      cleanDownloads: engine.images.cleanDownloads,
    },
    folder,
    policy,
    inUse: () => imageKeepersOf(dependencies),
    clock,
    log,
  });
}
