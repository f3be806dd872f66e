// Records the platforms of a service's images, from registries, nodes and Docker's clients.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { isWanted, type Node, type NodeDescription, type Service } from '../../../lib/domain/objects.ts';
import { isDigest } from '../../../lib/images/image-reference.ts';
import { shortList } from '../../../lib/lists.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  formatNeed,
  hasMixedPlatforms,
  hasPlatform,
  knownPlatforms,
  noPlatformReason,
  pinnedImageOf,
  platformNeeds,
  platformObstacle,
  platformsOfNode,
} from '../../../lib/services/image-platforms.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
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
  return hasMixedPlatforms(view.nodes.values()) && managersHave(view, 'imagePlatforms');
}

export function isFromRegistry({ image, imageId }: ContainerSpec): boolean {
  return imageId === undefined && !isDigest(image);
}

function allowedNodes(view: StoreView, { spec }: Service): readonly Node[] {
  const violatedConstraint = createPlacementCheck();
  return [...view.nodes.values()].filter(
    (node) => violatedConstraint(spec.task.placement.constraints, node) === undefined,
  );
}

const mislabelledByDescription = new WeakMap<NodeDescription, NodeDescription['images']>();

function mislabelledImages({ description }: Node): NodeDescription['images'] {
  if (description === undefined) return [];
  const images =
    mislabelledByDescription.get(description) ??
    description.images.filter(({ programPlatform }) => programPlatform !== undefined);
  mislabelledByDescription.set(description, images);
  return images;
}

/** Adds the platforms that an image does not declare: that of its program, and those on which it runs unemulated. */
function withRealPlatforms(
  view: StoreView,
  service: Service,
  image: string,
  declared: readonly string[],
): readonly string[] {
  if (declared.length === 0) return declared;
  const digest = image.split('@').at(-1);
  const ofPrograms = [...view.nodes.values()]
    .flatMap(mislabelledImages)
    .filter(
      ({ imageId, references, digests }) =>
        imageId === image ||
        references.includes(image) ||
        digests.some((name) => name.endsWith(`@${digest}`)),
    )
    .flatMap(({ programPlatform }) => programPlatform ?? []);
  const ofTasks = view.tasksOfService(service.id).flatMap(({ nodeId, spec, status }) => {
    // An ended task may have had an emulator that its node has lost since.
    const node = status.state === 'RUNNING' ? view.nodes.get(nodeId) : undefined;
    if (node === undefined || !nodeHas(node, 'imagePlatforms') || hasPlatform(node, declared)) return [];
    return containersOf(spec).map(pinnedImageOf).includes(image) ? platformsOfNode(node).slice(0, 1) : [];
  });
  return [...new Set([...declared, ...ofPrograms, ...ofTasks])];
}

/** Earlier versions would stop the old task without looking at the image. An index is taken at its word. */
function needsTrial(nodes: readonly Node[], platforms: readonly string[]): boolean {
  if (nodes.length === 0 || platforms.length !== 1) return false;
  return nodes.every((node) => !hasPlatform(node, platforms) && nodeHas(node, 'imagePlatforms'));
}

/** Adds what is known now, and forgets old images that nothing uses. Returns the same object if it can. */
export function withPlatforms(view: StoreView, service: Service, found: FoundPlatforms = new Map()): Service {
  const byImage = new Map(service.imagePlatforms?.items.map((item) => [item.image, item]));
  for (const container of containersOf(service.spec.task)) {
    const image = pinnedImageOf(container);
    const known = knownPlatforms(service, container);
    const declared = isFromRegistry(container)
      ? (found.get(image) ?? known)
      : (known ?? reportedPlatforms(view, container));
    if (declared === undefined) continue;
    const platforms = withRealPlatforms(view, service, image, declared)
      .filter(({ length }) => length <= MAX_PLATFORM_LENGTH)
      .slice(0, MAX_PLATFORMS);
    const isOnTrial = needsTrial(allowedNodes(view, service), platforms);
    byImage.set(image, { image, platforms, ...(isOnTrial && { isOnTrial }) });
  }
  const items = [...byImage.values()];
  if (isSameData(items, service.imagePlatforms?.items ?? []) || !managersHave(view, 'imagePlatforms'))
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
  const doubted = platformNeeds(service, service.spec.task).find(({ isOnTrial }) => isOnTrial);
  if (doubted !== undefined)
    return [
      `no suitable node has the platform: ${formatNeed(doubted)}; nodes reject it unless its program is for their processor`,
    ];
  const nodes = allowedNodes(view, service);
  const nowhere = noPlatformReason(service, nodes);
  if (nowhere !== undefined) return [`${nowhere}; the new tasks wait until a node can run it`];
  const obstacles = new Set(nodes.flatMap((node) => platformObstacle(service, node) ?? []));
  if (obstacles.size === 0) return [];
  const able = nodes.filter((node) => platformObstacle(service, node) === undefined);
  return [
    `${[...obstacles].join('; ')}, so the service can only run on ${shortList(able.map(nodeName).sort())}`,
  ];
}
