// Which nodes can run the images of a service.

import type { ContainerSpec } from '../domain/container-spec.ts';
import type { Node, NodeDescription, Service, TaskSpec } from '../domain/objects.ts';
import { imageWithoutDigest } from '../images/image-reference.ts';
import { platformsOfMachine } from '../images/platform.ts';
import { containersOf } from './sidecars.ts';

/** An image that only runs on some platforms. */
export interface PlatformNeed {
  /** The name for messages. */
  readonly name: string;
  readonly platforms: readonly string[];
  /** See `ImagePlatforms` in proto/objects.proto. */
  readonly isOnTrial: boolean;
}

export function pinnedImageOf({ image, imageId }: ContainerSpec): string {
  return imageId ?? image;
}

function entryOf(service: Service | undefined, container: ContainerSpec) {
  return service?.imagePlatforms?.items.find(({ image }) => image === pinnedImageOf(container));
}

/** Returns undefined if they are not known. */
export function knownPlatforms(
  service: Service | undefined,
  container: ContainerSpec,
): readonly string[] | undefined {
  return entryOf(service, container)?.platforms;
}

/** `task` is any version of the service. */
export function platformNeeds(service: Service | undefined, task: TaskSpec): readonly PlatformNeed[] {
  if (service?.imagePlatforms === undefined) return [];
  return containersOf(task).flatMap((container) => {
    const { platforms = [], isOnTrial = false } = entryOf(service, container) ?? {};
    return platforms.length === 0 ? [] : { name: imageWithoutDigest(container.image), platforms, isOnTrial };
  });
}

const platformsByDescription = new WeakMap<NodeDescription, readonly string[]>();

/** Returns the platforms that a node runs, best first; none if it has not said. */
export function platformsOfNode({ description }: Node): readonly string[] {
  if (description === undefined) return [];
  const cached = platformsByDescription.get(description);
  if (cached !== undefined) return cached;
  const platforms = platformsOfMachine(description.architecture, description.emulatedPlatforms?.items);
  platformsByDescription.set(description, platforms);
  return platforms;
}

export function hasPlatform(node: Node, platforms: readonly string[]): boolean {
  const own = platformsOfNode(node);
  return own.length === 0 || own.some((platform) => platforms.includes(platform));
}

export function unmetNeed(needs: readonly PlatformNeed[], node: Node): PlatformNeed | undefined {
  return needs.find(({ platforms, isOnTrial }) => !isOnTrial && !hasPlatform(node, platforms));
}

export function formatNeed({ name, platforms }: PlatformNeed): string {
  return `image ${name} is for ${platforms.join(', ')}`;
}

/** Returns why the node cannot run a version of the service; undefined if nothing is known against it. */
export function platformObstacle(service: Service, node: Node, task = service.spec.task): string | undefined {
  const unmet = unmetNeed(platformNeeds(service, task), node);
  return unmet && formatNeed(unmet);
}

/** Returns why none of the nodes can run the service; undefined if one can, or there are none. */
export function noPlatformReason(service: Service, nodes: readonly Node[]): string | undefined {
  const obstacles = new Set(nodes.map((node) => platformObstacle(service, node)));
  if (obstacles.size === 0 || obstacles.has(undefined)) return undefined;
  return `no suitable node has the platform: ${[...obstacles].join('; ')}`;
}

export function hasMixedPlatforms(nodes: Iterable<Node>): boolean {
  return new Set([...nodes].flatMap((node) => platformsOfNode(node)[0] ?? [])).size > 1;
}
