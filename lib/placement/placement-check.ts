import type { Node, Task, TaskSpec } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { type Constraint, nodeMatches, parseConstraint } from './placement.ts';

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

/** Reports whether a task can stay on its node when its service has these constraints. */
export function isInPlace(
  { spec }: Pick<Task, 'spec'>,
  node: Node | undefined,
  constraints: readonly string[],
  violated: PlacementCheck,
): boolean {
  if (isSameData(spec.placement.constraints, constraints)) return true;
  return node !== undefined && violated(constraints, node) === undefined;
}

/** Reports whether the settings of a node let these tasks stay on it, whatever its state. */
export function mayRunOn({ placement }: TaskSpec, node: Node | undefined, violated: PlacementCheck): boolean {
  return (
    node !== undefined &&
    node.spec.availability !== 'drain' &&
    violated(placement.constraints, node) === undefined
  );
}
