import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node, TaskSpec } from '../../../lib/domain/objects.ts';
import { type Constraint, nodeMatches, parseConstraint } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { pinnedImageOf } from '../../../lib/services/image-platforms.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns the first constraint that the node does not satisfy; undefined when it satisfies all. */
export type PlacementCheck = (constraints: readonly string[], node: Node) => string | undefined;

interface CachedConstraint {
  /** Undefined when the text is invalid. */
  readonly constraint: Constraint | undefined;
  readonly results: Map<Node, boolean>;
}

/**
 * Creates a check that caches parsed constraints and results. An invalid constraint matches no node. The API refuses
 * such constraints, but if one is stored anyway, it must not prevent decisions about other services.
 */
export function createPlacementCheck(): PlacementCheck {
  const cache = new Map<string, CachedConstraint>();
  return (constraints, node) => constraints.find((text) => !isSatisfied(cache, text, node));
}

function isSatisfied(cache: Map<string, CachedConstraint>, text: string, node: Node): boolean {
  let cached = cache.get(text);
  if (cached === undefined) {
    cached = { constraint: tryParse(text), results: new Map() };
    cache.set(text, cached);
  }
  let result = cached.results.get(node);
  if (result === undefined) {
    result = cached.constraint !== undefined && nodeMatches([cached.constraint], node);
    cached.results.set(node, result);
  }
  return result;
}

function tryParse(text: string): Constraint | undefined {
  try {
    return parseConstraint(text);
  } catch {
    return undefined;
  }
}

/** Earlier versions do not report their emulators, so such a node may run the images that it has run before. */
export function hasEmulated(view: StoreView, node: Node, spec: TaskSpec): boolean {
  if (nodeHas(node, 'imagePlatforms')) return false;
  const imagesOf = (task: TaskSpec) => containersOf(task).map(pinnedImageOf);
  return view
    .tasksOfNode(node.id)
    .some((task) => task.runningSinceMs !== undefined && isSameData(imagesOf(task.spec), imagesOf(spec)));
}
