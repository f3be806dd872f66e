import { type Demand, type NodeCheck, nodeCheckFor } from './filter.ts';
import type { NodeRow } from './node-row.ts';
import type { NodeRows } from './node-rows.ts';
import {
  addToHeap,
  compareNodes,
  comparePacked,
  type Heap,
  heapOf,
  leastLoadedFirst,
  rankNode,
  updateHeap,
} from './ranking.ts';

/** The candidate nodes for the tasks of one group, in the order of ranking.ts. */
export interface Candidates {
  /** Returns the node for the next task; undefined when none is suitable. */
  best(): NodeRow | undefined;
  /** Computes the rank of a row that is no candidate, such as a modified copy, so that `compare` can be used on it. */
  rank(row: NodeRow): NodeRow;
  /** Compares two ranked rows; negative when the first one is better. */
  readonly compare: (left: NodeRow, right: NodeRow) => number;
  /** Must be called after a task of the group was placed on the row. */
  renew(row: NodeRow): void;
}

const NONE: ReadonlySet<string> = new Set();

/**
 * Finds candidates without checking every node. A heap holds the nodes that have tasks of the service, recent failures
 * of the service, or its image. All other nodes are visited only as needed, least loaded first.
 */
export function createCandidates(
  rows: NodeRows,
  refusalOf: NodeCheck,
  failingNodes: ReadonlySet<string>,
  nodesWithImage: ReadonlySet<string>,
): Candidates {
  const rank = (row: NodeRow): NodeRow => rankNode(row, failingNodes, nodesWithImage);
  // When all nodes have the image, it does not distinguish them.
  const preferred = nodesWithImage.size < rows.byId.size ? nodesWithImage : NONE;
  const isFailingOrPreferred = ({ node: { id } }: NodeRow): boolean =>
    failingNodes.has(id) || preferred.has(id);
  const failingOrPreferredRows = [...new Set([...failingNodes, ...preferred])].flatMap(
    (id) => rows.byId.get(id) ?? [],
  );
  const heapRows = [...rows.counted, ...failingOrPreferredRows.filter((row) => row.taskCountOfService === 0)];
  const fitting = heapRows.filter((row) => refusalOf(row) === undefined);
  for (const row of fitting) rank(row);
  const heap = heapOf(fitting, compareNodes);
  const others = leastLoadedFirst(rows.levels);

  const nextOther = (): NodeRow | undefined => {
    for (;;) {
      const row = others.next().value;
      if (row === undefined) return undefined;
      if (row.taskCountOfService === 0 && !isFailingOrPreferred(row) && refusalOf(row) === undefined)
        return rank(row);
    }
  };
  let next = nextOther();
  return {
    best() {
      const top = heap.items[0];
      return top !== undefined && (next === undefined || compareNodes(top, next) < 0) ? top : next;
    },
    rank,
    compare: compareNodes,
    renew(row) {
      rank(row);
      const fits = refusalOf(row) === undefined;
      if (row !== next) updateHeap(heap, row, fits);
      else {
        if (fits) addToHeap(heap, row);
        next = nextOther();
      }
    },
  };
}

type Compare = (left: NodeRow, right: NodeRow) => number;

/** Returns the node order for a demand with rules or a strategy: soft rules come first. */
export function nodeOrderFor({ rules, isPacked }: Pick<Demand, 'rules' | 'isPacked'>): Compare {
  const soft = rules.filter(({ isHard }) => !isHard);
  const compareRows = isPacked ? comparePacked : compareNodes;
  return (left, right) => {
    for (const { excessAt } of soft) {
      const difference = excessAt(left) - excessAt(right);
      if (difference !== 0) return difference;
    }
    return compareRows(left, right);
  };
}

/**
 * Finds candidates for tasks with placement rules or the binpack strategy. Nodes in the same domains (see
 * PlacementRule) are equal for all rules, so only the best node of each combination of domains is compared.
 */
export function createCandidatesWithRules(
  rows: Iterable<NodeRow>,
  demand: Demand,
  failingNodes: ReadonlySet<string>,
): Candidates {
  const { rules, isPacked, imageHolders } = demand;
  const refusalOf = nodeCheckFor({ ...demand, rules: [] });
  const compare = nodeOrderFor({ rules, isPacked });
  const hard = rules.filter(({ isHard }) => isHard);
  const heaps = new Map<string, Heap<NodeRow>>();
  const rank = (row: NodeRow): NodeRow => rankNode(row, failingNodes, imageHolders);
  const update = (row: NodeRow): void => {
    const key = rules.map(({ domainOf }) => domainOf(row.node)).join('\0');
    const heap = heaps.get(key) ?? heapOf([], isPacked ? comparePacked : compareNodes);
    heaps.set(key, heap);
    updateHeap(heap, rank(row), refusalOf(row) === undefined);
  };
  for (const row of rows) update(row);
  return {
    best() {
      let best: NodeRow | undefined;
      for (const { items } of heaps.values()) {
        const [first] = items;
        if (first === undefined || hard.some(({ excessAt }) => excessAt(first) > 0)) continue;
        if (best === undefined || compare(first, best) < 0) best = first;
      }
      return best;
    },
    rank,
    compare,
    renew: update,
  };
}
