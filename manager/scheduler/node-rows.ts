import { isWanted, type Node, type Task } from '../../lib/domain/objects.ts';
import { type SiblingsOf, waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { type Bookmark, bookmark, type Changed, changedSince, type Journal } from '../store/core/journal.ts';
import { isNominated, usesResources } from '../store/core/node-use.ts';
import type { StoreView } from '../store/store.ts';
import { emptyRow, type NodeRow, occupy, setUse } from './node-row.ts';
import { type Levels, leaveLevel, updateLevel } from './ranking.ts';
import {
  emptyPolicies,
  occupyReplacing,
  type PlacementPolicies,
  replacedOn,
  updatePolicies,
} from './replacement-rows.ts';

/** All nodes as seen by a scheduling pass. */
export interface NodeRows {
  readonly byId: Map<string, NodeRow>;
  readonly levels: Levels;
  /** A cache of the nodes with an image, by ID, digest or name. */
  readonly imageHolders: Map<string, ReadonlySet<string>>;
  /** Rows with tasks of the service that is being scheduled. */
  readonly counted: NodeRow[];
  /** Rows changed by the pass. */
  readonly touched: NodeRow[];
  readonly services: PlacementPolicies;
}

interface SavedRows {
  readonly mark: Bookmark;
  readonly rows: NodeRows;
}

/** The rows of the last pass over each state, which are updated for the next one. */
const savedRows = new WeakMap<Journal, SavedRows>();

function emptyRows(): NodeRows {
  return {
    byId: new Map(),
    levels: new Map(),
    imageHolders: new Map(),
    counted: [],
    touched: [],
    services: emptyPolicies(),
  };
}

/** Runs a pass with rows recomputed from every task: the slow version of {@link withNodeRows}. */
export function withRecomputedRows<T>(
  view: StoreView,
  siblingsOf: SiblingsOf,
  pass: (rows: NodeRows) => T,
): T {
  const rows = emptyRows();
  for (const node of view.nodes.values()) setRow(rows, rowOfTasks(view, node, siblingsOf));
  updatePolicies(rows.services, view, view.services.keys());
  return pass(rows);
}

/** Runs a pass with the rows of the previous one, updated with the changes since then. */
export function withNodeRows<T>(view: StoreView, siblingsOf: SiblingsOf, pass: (rows: NodeRows) => T): T {
  const { journal } = view;
  const before = savedRows.get(journal);
  const changed = changedSince(journal, before?.mark);
  // If the pass throws, its rows must not be used again.
  savedRows.delete(journal);
  let rows = emptyRows();
  if (before === undefined || changed === undefined) {
    for (const node of view.nodes.values()) setRow(rows, rowOf(view, node, siblingsOf, undefined));
    updatePolicies(rows.services, view, view.services.keys());
  } else {
    rows = before.rows;
    updateRows(view, siblingsOf, rows, changed);
  }
  const result = pass(rows);
  savedRows.set(journal, { mark: bookmark(journal), rows });
  return result;
}

function updateRows(view: StoreView, siblingsOf: SiblingsOf, rows: NodeRows, changed: Changed): void {
  const update = (nodeId: string): void => {
    const node = view.nodes.get(nodeId);
    const before = rows.byId.get(nodeId);
    if (node !== undefined) setRow(rows, rowOf(view, node, siblingsOf, before));
    else if (before !== undefined) {
      leaveLevel(rows.levels, before);
      rows.byId.delete(nodeId);
    }
  };
  updatePolicies(rows.services, view, changed.services);
  if (changed.nodes.size > 0) rows.imageHolders.clear();
  for (const nodeId of changed.nodes) update(nodeId);
  for (const nodeId of changed.uses) update(nodeId);
  // Recompute the rows that the last pass changed, because the store may have rejected its decisions.
  for (const row of rows.touched) if (row.isTouched) update(row.node.id);
  rows.touched.length = 0;
}

export function setRow(rows: NodeRows, row: NodeRow): void {
  const before = rows.byId.get(row.node.id);
  row.isTouched = false;
  if (before !== row) {
    if (before !== undefined) {
      before.isTouched = false;
      leaveLevel(rows.levels, before);
    }
    rows.byId.set(row.node.id, row);
  }
  updateLevel(rows.levels, row);
}

/** Returns a node's row, reusing the previous one if possible. */
function rowOf(view: StoreView, node: Node, siblingsOf: SiblingsOf, before: NodeRow | undefined): NodeRow {
  const use = view.useOfNode(node.id);
  // The sums in `use` omit successors, generic resources and reservations for preemption, so count each task.
  if (use !== undefined && use.special > 0) return rowOfTasks(view, node, siblingsOf);
  const row = before?.node === node && before.freeGeneric.size === 0 ? before : emptyRow(node);
  setUse(row, use);
  return row;
}

function rowOfTasks(view: StoreView, node: Node, siblingsOf: SiblingsOf): NodeRow {
  return rowWithTasks(node, view.tasksOfNode(node.id), siblingsOf);
}

/**
 * Returns a node's row with these tasks, and with `taskCountOfService` set to 0. If a task and its replacement never
 * run at the same time, only the larger of their reservations counts.
 */
export function rowWithTasks(node: Node, tasks: readonly Task[], siblingsOf: SiblingsOf): NodeRow {
  const row = emptyRow(node);
  const current = tasks.filter(usesResources);
  for (const task of current) if (!waitsForPredecessor(task)) occupy(row, task);
  for (const task of current) if (waitsForPredecessor(task)) occupyReplacing(row, task, siblingsOf(task));
  for (const task of tasks) if (isNominated(task)) occupy(row, withRequestedGeneric(task));
  row.taskCountOfService = 0;
  return row;
}

/** Reserves generic resources by number, because the specific ones are only known after preemption. */
export function withRequestedGeneric(task: Task): Task {
  const { generic } = task.spec.reservations;
  return generic === undefined ? task : { ...task, assignedGeneric: generic };
}

/** Sets `taskCountOfService` in all rows for the service that is about to be scheduled. */
export function countTasksOf(
  view: StoreView,
  rows: NodeRows,
  siblingsOf: SiblingsOf,
  serviceId: string,
): void {
  for (const row of rows.counted) row.taskCountOfService = 0;
  rows.counted.length = 0;
  for (const task of view.tasksOfService(serviceId)) {
    if (!isCounted(task, serviceId)) continue;
    const row = rows.byId.get(task.nodeId);
    if (row === undefined || isCountedBySibling(row, task, siblingsOf)) continue;
    if (row.taskCountOfService === 0) rows.counted.push(row);
    row.taskCountOfService += 1;
  }
}

/** Reports whether the task belongs to the service and has a node, now or after preemption. */
export function isCounted(task: Task, serviceId: string): boolean {
  return task.serviceId === serviceId && isWanted(task) && (usesResources(task) || isNominated(task));
}

/** Reports whether the task replaces another one that is already counted on the node. */
function isCountedBySibling(row: NodeRow, task: Task, siblingsOf: SiblingsOf): boolean {
  if (!waitsForPredecessor(task)) return false;
  return replacedOn(row, task, siblingsOf(task)).some(isWanted);
}
