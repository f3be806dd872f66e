// Records the platforms of a service's images, from registries, nodes and Docker's clients.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { isWanted, type Service } from '../../../lib/domain/objects.ts';
import { isDigest } from '../../../lib/images/image-reference.ts';
import { shortList } from '../../../lib/lists.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  hasMixedPlatforms,
  knownPlatforms,
  noPlatformReason,
  pinnedImageOf,
  platformObstacle,
} from '../../../lib/services/image-platforms.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { FIFTH_FORMAT } from '../../../proto/log-format.ts';
import { commonFormat } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

/** These stay known for rollbacks to earlier revisions. */
const RECENT_IMAGES = 10;
const MAX_PLATFORMS = 64;
const MAX_PLATFORM_LENGTH = 32;

/** Platforms by the reference of their image. */
export type FoundPlatforms = ReadonlyMap<string, readonly string[]>;

/** Returns the platform that nodes report for an image that is pinned by its ID. */
export function reportedPlatforms(
  view: StoreView,
  { imageId }: ContainerSpec,
): readonly string[] | undefined {
  if (imageId === undefined) return undefined;
  for (const { description } of view.nodes.values()) {
    const platform = description?.images.find((image) => image.imageId === imageId)?.platform;
    if (platform !== undefined) return [platform];
  }
  return undefined;
}

/** Reports whether a registry is worth a request only for platforms. Where all nodes are alike, there is no choice. */
export function placesByPlatform(view: StoreView): boolean {
  return hasMixedPlatforms(view.nodes.values()) && commonFormat(view) >= FIFTH_FORMAT;
}

export function isFromRegistry({ image, imageId }: ContainerSpec): boolean {
  return imageId === undefined && !isDigest(image);
}

/** Adds what is known now, and forgets old images that nothing uses. Returns the same object if it can. */
export function withPlatforms(view: StoreView, service: Service, found: FoundPlatforms = new Map()): Service {
  const byImage = new Map(service.imagePlatforms?.items.map(({ image, platforms }) => [image, platforms]));
  for (const container of containersOf(service.spec.task)) {
    const platforms = isFromRegistry(container)
      ? found.get(container.image)
      : (knownPlatforms(service, container) ?? reportedPlatforms(view, container));
    const bounded = platforms?.filter(({ length }) => length <= MAX_PLATFORM_LENGTH).slice(0, MAX_PLATFORMS);
    if (bounded !== undefined) byImage.set(pinnedImageOf(container), bounded);
  }
  const items = [...byImage].map(([image, platforms]) => ({ image, platforms }));
  if (isSameData(items, service.imagePlatforms?.items ?? []) || commonFormat(view) < FIFTH_FORMAT)
    return service;
  const specs = [service.spec, service.previousSpec];
  const tasks = view.tasksOfService(service.id).filter(isWanted);
  const versions = new Set([...specs.flatMap((spec) => spec?.task ?? []), ...tasks.map(({ spec }) => spec)]);
  const used = new Set([...versions].flatMap(containersOf).map(pinnedImageOf));
  return {
    ...service,
    imagePlatforms: {
      items: items.filter(({ image }, index) => used.has(image) || index >= items.length - RECENT_IMAGES),
    },
  };
}

/** Says where the service can run, if its images exclude nodes that its constraints allow. */
export function platformWarnings(view: StoreView, service: Service): readonly string[] {
  if (service.imagePlatforms === undefined) return [];
  const constraints = parseConstraints(service.spec.task.placement.constraints);
  const nodes = [...view.nodes.values()].filter((node) => nodeMatches(constraints, node));
  const nowhere = noPlatformReason(service, nodes);
  if (nowhere !== undefined) return [`${nowhere}; the new tasks wait until a node can run it`];
  const obstacles = new Set(nodes.flatMap((node) => platformObstacle(service, node) ?? []));
  if (obstacles.size === 0) return [];
  const able = nodes.filter((node) => platformObstacle(service, node) === undefined);
  return [
    `${[...obstacles].join('; ')}, so the service can only run on ${shortList(able.map(nodeName).sort())}`,
  ];
}
