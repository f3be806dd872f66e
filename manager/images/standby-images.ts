// The images that nodes keep for the loss of another node.

import { hasDiskFault } from '../../lib/cluster/nodes.ts';
import { nodeHas } from '../../lib/domain/abilities.ts';
import { isWanted, type Node, type Service, type TaskSpec } from '../../lib/domain/objects.ts';
import { formatReference, parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import { addValue, type Multimap } from '../../lib/lists.ts';
import { createPlacementCheck, mayRunOn, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { platformNeeds, unmetNeed } from '../../lib/services/image-platforms.ts';
import { containersOf } from '../../lib/services/sidecars.ts';
import type { StandbyImage } from '../../proto/messages.ts';
import { createTaskLookup } from '../rules/volumes/volume-users.ts';
import type { StoreView } from '../store/store.ts';

const COPIES = 2;

/** An image that a service stores by its ID, and which therefore never comes from a registry. */
export interface LocalImage {
  readonly image: string;
  readonly imageId: string;
  readonly service: Service;
  readonly spec: TaskSpec;
  /** The nodes that have it, and are not down. */
  readonly holders: readonly Node[];
}

function holdersByImage(view: StoreView): Multimap<string, Node> {
  const holders: Multimap<string, Node> = new Map();
  for (const node of view.nodes.values()) {
    if (node.status.state === 'down') continue;
    for (const { imageId } of node.description?.images ?? []) addValue(holders, imageId, node);
  }
  return holders;
}

/** Returns the local images of each service that has tasks, or starts them by itself. */
export function localImagesInUse(view: StoreView): readonly LocalImage[] {
  const holders = holdersByImage(view);
  return [...view.services.values()].flatMap((service) => {
    const tasks = view.tasksOfService(service.id).filter(isWanted);
    const specs = new Set(tasks.map(({ spec }) => spec));
    if ((service.spec.schedule ?? service.spec.autoscale) !== undefined) specs.add(service.spec.task);
    const found = new Map<string, LocalImage>();
    for (const spec of specs)
      for (const { image, imageId } of containersOf(spec))
        if (imageId !== undefined)
          found.set(imageId, { image, imageId, service, spec, holders: holders.get(imageId) ?? [] });
    return [...found.values()];
  });
}

export function deployedNames({ services }: StoreView): readonly string[] {
  const names = [...services.values()]
    .flatMap(({ spec }) => containersOf(spec.task))
    .filter(({ imageId }) => imageId !== undefined)
    .flatMap(({ image }) => parseReferenceOrNull(image.split('@')[0] ?? '') ?? []);
  return [...new Set(names.map(formatReference))];
}

function takesCopies(node: Node): boolean {
  const hasSpace = !hasDiskFault(node) && node.description?.fullDisk === undefined;
  return node.status.state === 'ready' && hasSpace && nodeHas(node, 'standbyImages');
}

/** Prefers nodes that may run the service, and among equals those that have the image already. */
function keepersOf(
  { imageId, service, spec, holders }: LocalImage,
  takers: readonly Node[],
  placement: PlacementCheck,
): ReadonlySet<Node> {
  const needs = platformNeeds(service, spec);
  const fits = (node: Node) => unmetNeed(needs, node) === undefined;
  const mayRun = (node: Node) => mayRunOn(spec, node, placement) && fits(node);
  const best = (others: readonly Node[]): ReadonlySet<Node> => {
    const chosen = new Set<Node>();
    const fill = (nodes: readonly Node[], suits: (node: Node) => boolean): void => {
      for (const node of nodes) {
        if (chosen.size === COPIES) return;
        if (suits(node)) chosen.add(node);
      }
    };
    fill(holders, mayRun);
    fill(others, mayRun);
    fill(holders, () => true);
    fill(others, fits);
    return chosen;
  };
  // Each image begins at another node, so that no node gets all of them.
  const first = Number.parseInt(imageId.slice(-6), 16) % takers.length;
  // The present copies stay until better ones have arrived.
  return new Set([...best(takers.slice(first).concat(takers.slice(0, first))), ...best([])]);
}

/**
 * Returns the images that each node keeps, by its ID: two nodes have each local image, and the second node of a
 * replicated volume has all images of its tasks. Those of stopped services and previous versions stay where they are.
 */
export function standbyImages(view: StoreView): ReadonlyMap<string, readonly StandbyImage[]> {
  const byNode: Multimap<string, StandbyImage> = new Map();
  const keep = (nodeId: string, { image, imageId }: StandbyImage) =>
    addValue(byNode, nodeId, { image, ...(imageId && { imageId }) });
  const takers = [...view.nodes.values()].filter(takesCopies);
  const placement = createPlacementCheck();
  const inUse = localImagesInUse(view);
  for (const local of inUse.filter(({ holders }) => holders.length > 0))
    for (const { id } of keepersOf(local, takers, placement)) keep(id, local);
  const holders = holdersByImage(view);
  for (const { imageId } of inUse) holders.delete(imageId);
  for (const { spec, previousSpec = spec } of view.services.values()) {
    for (const { image, imageId = '' } of [...containersOf(spec.task), ...containersOf(previousSpec.task)]) {
      for (const { id } of holders.get(imageId)?.slice(0, COPIES) ?? []) keep(id, { image, imageId });
      holders.delete(imageId);
    }
  }
  const tasksOf = createTaskLookup(view);
  for (const { id, mirror } of view.volumes.values()) {
    const secondary = mirror?.plan.secondary;
    if (secondary === undefined) continue;
    for (const { spec } of tasksOf(id).filter(isWanted))
      for (const container of containersOf(spec)) keep(secondary.nodeId, container);
  }
  return byNode;
}
