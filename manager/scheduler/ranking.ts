import { hasFullDisk } from '../../lib/cluster/nodes.ts';
import type { StoreView } from '../store/store.ts';
import type { NodeRow } from './node-row.ts';

/** A node with this many recent failures of a service is ranked last for it. */
export const FAILURES_BEFORE_LAST = 5;
export const FAILURE_WINDOW_MS = 5 * 60_000;

/** Returns the nodes on which tasks of a service failed within the failure window: often, or with a full disk. */
export function nodesWithFailures(view: StoreView, serviceId: string, nowMs: number): ReadonlySet<string> {
  const failures = new Map<string, number>();
  for (const { nodeId, status, statusAppliedAtMs } of view.tasksOfService(serviceId)) {
    if (status.state !== 'FAILED' && status.state !== 'REJECTED') continue;
    if (nodeId === '' || nowMs - statusAppliedAtMs > FAILURE_WINDOW_MS) continue;
    const node = view.nodes.get(nodeId);
    const weight = node !== undefined && hasFullDisk(node) ? FAILURES_BEFORE_LAST : 1;
    failures.set(nodeId, (failures.get(nodeId) ?? 0) + weight);
  }
  return new Set(
    [...failures].filter(([, count]) => count >= FAILURES_BEFORE_LAST).map(([nodeId]) => nodeId),
  );
}

/** Returns the free share of CPU plus the free share of memory: 0 to 2. */
function freeShare(row: NodeRow): number {
  const cpus = row.totalNanoCpus > 0 ? row.freeNanoCpus / row.totalNanoCpus : 0;
  const memory = row.totalMemoryBytes > 0 ? row.freeMemoryBytes / row.totalMemoryBytes : 0;
  return cpus + memory;
}

/** A rank packs several counts into one integer. With these upper bounds, the integer stays exact. */
const MAX_TASKS_ON_NODE = 2 ** 24;
const MAX_TASKS_OF_SERVICE = 2 ** 20;
/** The amount that recent failures add to a rank. */
const FAILURE_RANK = MAX_TASKS_OF_SERVICE * MAX_TASKS_ON_NODE * 2;

/**
 * Ranks a node for a service. The criteria, in order: no recent failures, fewest tasks of the service, fewest tasks,
 * having the image, most free resources, lowest ID. Must be called before a row is compared, and after each placement
 * on it.
 */
export function rankNode(row: NodeRow, failing: ReadonlySet<string>, holders: ReadonlySet<string>): NodeRow {
  const isFailing = failing.size > 0 && failing.has(row.node.id) ? 1 : 0;
  const lacksImage = holders.size > 0 && holders.has(row.node.id) ? 0 : 1;
  row.rank =
    ((isFailing * MAX_TASKS_OF_SERVICE + row.taskCountOfService) * MAX_TASKS_ON_NODE + row.taskCount) * 2 +
    lacksImage;
  row.freeShare = freeShare(row);
  return row;
}

function compareByFreeShare(left: NodeRow, right: NodeRow): number {
  return right.freeShare - left.freeShare || (left.node.id < right.node.id ? -1 : 1);
}

export function compareNodes(left: NodeRow, right: NodeRow): number {
  return left.rank - right.rank || compareByFreeShare(left, right);
}

export function hasFailures({ rank }: NodeRow): boolean {
  return rank >= FAILURE_RANK;
}

/** Like {@link compareNodes}, but with the fullest node by reservations first. */
export function comparePacked(left: NodeRow, right: NodeRow): number {
  const failures = Number(hasFailures(left)) - Number(hasFailures(right));
  return failures || left.freeShare - right.freeShare || compareNodes(left, right);
}

interface Level {
  /** Until the level is sorted, it may contain rows that have left it, and duplicates of rows that came back. */
  rows: NodeRow[];
  /** The number of rows that left the level since it was sorted. */
  leftCount: number;
  isSorted: boolean;
}

/** The nodes that accept tasks, in one level per task count. A level is only sorted when it is needed. */
export type Levels = Map<number, Level>;

const NO_LEVEL = -1;

/** Must be called whenever the counts of the row have changed. */
export function updateLevel(levels: Levels, row: NodeRow): void {
  row.freeShare = freeShare(row);
  const isShareChanged = row.levelShare !== row.freeShare;
  row.levelShare = row.freeShare;
  const number = row.isOpen ? row.taskCount : NO_LEVEL;
  if (number !== row.level) {
    leaveLevel(levels, row);
    if (number === NO_LEVEL) return;
    const level = levels.get(number);
    if (level === undefined) levels.set(number, { rows: [row], leftCount: 0, isSorted: true });
    else {
      level.rows.push(row);
      level.isSorted = false;
    }
    row.level = number;
  } else if (isShareChanged) {
    const level = levels.get(number);
    if (level !== undefined) level.isSorted = false;
  }
}

export function leaveLevel(levels: Levels, row: NodeRow): void {
  const level = levels.get(row.level);
  row.level = NO_LEVEL;
  if (level === undefined) return;
  level.leftCount += 1;
  // Reads must skip the rows that left. Once those are the majority, force a sort, which removes them.
  if (2 * level.leftCount > level.rows.length) level.isSorted = false;
}

/** Returns the nodes that accept tasks: fewest tasks first, then most free resources, then ID. */
export function* leastLoadedFirst(levels: Levels): Generator<NodeRow, undefined> {
  for (const number of [...levels.keys()].sort((left, right) => left - right)) {
    const level = levels.get(number);
    if (level === undefined) continue;
    if (!level.isSorted) sortLevel(level, number);
    if (level.rows.length === 0) levels.delete(number);
    for (const row of level.rows) if (row.level === number) yield row;
  }
}

function sortLevel(level: Level, number: number): void {
  const rows = level.rows.filter((row) => row.level === number).sort(compareByFreeShare);
  level.rows = level.leftCount === 0 ? rows : rows.filter((row, index) => row !== rows[index - 1]);
  level.leftCount = 0;
  level.isSorted = true;
}

/** A binary heap in an array, with the first item in order at index 0. */
export interface Heap<T> {
  readonly items: T[];
  readonly compare: (left: T, right: T) => number;
}

/** Turns the array into a heap, in place and in linear time. */
export function heapOf<T>(items: T[], compare: (left: T, right: T) => number): Heap<T> {
  const heap = { items, compare };
  for (let index = (items.length >> 1) - 1; index >= 0; index--) siftDown(heap, index);
  return heap;
}

function siftDown<T>(heap: Heap<T>, start: number): void {
  const { items, compare } = heap;
  const item = items[start];
  if (item === undefined) return;
  let index = start;
  for (;;) {
    let child = 2 * index + 1;
    let smallest = items[child];
    if (smallest === undefined) break;
    const right = items[child + 1];
    if (right !== undefined && compare(right, smallest) < 0) {
      child += 1;
      smallest = right;
    }
    if (compare(item, smallest) <= 0) break;
    items[index] = smallest;
    index = child;
  }
  items[index] = item;
}

function siftUp<T>({ items, compare }: Heap<T>, start: number): void {
  let index = start;
  const item = items[start];
  while (item !== undefined && index > 0) {
    const parentIndex = (index - 1) >> 1;
    const parent = items[parentIndex];
    if (parent === undefined || compare(parent, item) <= 0) break;
    items[index] = parent;
    index = parentIndex;
  }
  if (item !== undefined) items[index] = item;
}

export function addToHeap<T>(heap: Heap<T>, item: T): void {
  heap.items.push(item);
  siftUp(heap, heap.items.length - 1);
}

/** Adds, moves or removes an item after a change. Fast for the first item of the heap. */
export function updateHeap<T>(heap: Heap<T>, item: T, belongsInHeap: boolean): void {
  const { items } = heap;
  const index = items.indexOf(item);
  if (index < 0) {
    if (belongsInHeap) addToHeap(heap, item);
    return;
  }
  if (!belongsInHeap) {
    const last = items.pop();
    if (last === undefined || index === items.length) return;
    items[index] = last;
  }
  siftUp(heap, index);
  siftDown(heap, index);
}
