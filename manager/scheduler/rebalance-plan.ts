import { isCutOff } from '../../lib/cluster/cut-off.ts';
import type { Task } from '../../lib/domain/objects.ts';
import { type NodeProperty, nodeValue } from '../../lib/placement/node-value.ts';
import { spreadOf } from '../../lib/placement/placement.ts';
import { createSiblingsOf } from '../../lib/services/sibling-tasks.ts';
import { volumeHere, writesDataOfSlot } from '../rules/volumes/volume-places.ts';
import type { DecisionContext, StoreView } from '../store/store.ts';
import { demandOf, nodeCheckFor } from './filter.ts';
import type { NodeRow } from './node-row.ts';
import { countTasksOf, type NodeRows, withNodeRows, withRecomputedRows } from './node-rows.ts';
import { FAILURE_WINDOW_MS } from './ranking.ts';
import { occupyReplacing } from './replacement-rows.ts';
import { candidatesOf } from './scheduling.ts';

/** The result of looking for better nodes for the running tasks of a service. */
export interface RebalancePlan {
  /** Tasks that should move, the most useful move first. */
  readonly tasks: readonly Task[];
  /** True when another node may accept a task after the tasks of other services have changed. */
  readonly waitsForResources: boolean;
  /** The time at which a node with failures can be used again. */
  readonly retryAtMs?: number;
}

/**
 * Finds up to `limit` tasks that the scheduler would now place on a node with fewer tasks of the service. `running`
 * contains the tasks that may move, which all have the same specification. Each move takes the previous moves into
 * account and makes the distribution more even. With `recomputesRows`, the rows of all nodes are computed from scratch.
 */
export function planRebalance(
  view: StoreView,
  context: DecisionContext,
  running: readonly Task[],
  limit: number,
  recomputesRows: boolean,
): RebalancePlan {
  // A task runs until its successor does, so both would write to the data of their slot.
  const movable = running.filter(
    (task) => volumeHere(view, task) === undefined && !writesDataOfSlot(view, task),
  );
  const first = movable[0] && withCurrentPlacement(view, movable[0]);
  // With binpack, fewer tasks on a node are no improvement.
  if (first === undefined || first.spec.placement.strategy === 'binpack')
    return { tasks: [], waitsForResources: false };
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  const run = recomputesRows ? withRecomputedRows : withNodeRows;
  return run(view, siblingsOf, (rows) => {
    countTasksOf(view, rows, siblingsOf, first.serviceId);
    const demand = demandOf(first, { view, table: rows, placed: () => [], rows: () => rows.byId.values() });
    const group = { demand, refusalOf: nodeCheckFor(demand) };
    const candidates = candidatesOf({ view, context, rows }, group, first);
    const spread = countSpread(rows, spreadOf(first.spec.placement));
    const tasks: Task[] = [];
    const remaining = new Set(movable);
    while (tasks.length < limit) {
      const to = candidates.best();
      const task = to === undefined ? undefined : bestMove(rows, spread, remaining, to);
      if (to === undefined || task === undefined) break;
      if (isCutOff(view.nodes, { ...task, nodeId: to.node.id })) break;
      tasks.push(task);
      remaining.delete(task);
      const from = rows.byId.get(task.nodeId);
      if (from !== undefined) spread.count(from, -1);
      spread.count(to, 1);
      placeTask(rows, to, task);
      for (const rule of demand.rules) rule.note(to);
      candidates.renew(to);
    }
    const needsResources =
      demand.nanoCpus + demand.memoryBytes + demand.generic.length + demand.hostPorts.length > 0;
    return {
      tasks,
      waitsForResources: (needsResources || demand.rules.length > 0) && spread.isUneven(rows),
      ...nextFailureExpiry(view, context, first),
    };
  });
}

/** A task that meets a changed placement keeps its old one, but its successor gets the new one. */
function withCurrentPlacement({ services }: StoreView, task: Task): Task {
  const { placement } = services.get(task.serviceId)?.spec.task ?? task.spec;
  return { ...task, spec: { ...task.spec, placement } };
}

/** Counts the task on the row. The next pass computes the row again, because the move is not in the store yet. */
function placeTask(rows: NodeRows, row: NodeRow, task: Task): void {
  if (!row.isTouched) rows.touched.push(row);
  row.isTouched = true;
  if (row.taskCountOfService === 0) rows.counted.push(row);
  occupyReplacing(row, task, []);
}

/** Returns the task to move to `to`, from the node with the most tasks. Among equal tasks, returns the newest. */
function bestMove(rows: NodeRows, spread: Spread, tasks: Iterable<Task>, to: NodeRow): Task | undefined {
  let best: { readonly task: Task; readonly counts: readonly number[] } | undefined;
  const countsByNode = new Map<string, readonly number[] | undefined>();
  for (const task of tasks) {
    const from = rows.byId.get(task.nodeId);
    if (from === undefined) continue;
    if (!countsByNode.has(task.nodeId))
      countsByNode.set(task.nodeId, spread.isImprovedBy(from, to) ? spread.counts(from) : undefined);
    const counts = countsByNode.get(task.nodeId);
    if (counts !== undefined && (best === undefined || compareCounts(counts, best.counts) >= 0))
      best = { task, counts };
  }
  return best?.task;
}

function compareCounts(left: readonly number[], right: readonly number[]): number {
  const level = left.findIndex((count, index) => count !== right[index]);
  return level < 0 ? 0 : (left[level] ?? 0) - (right[level] ?? 0);
}

/** The number of a service's tasks per spread value and per node. */
interface Spread {
  /** Returns the task counts at each level: the node's value of each spread property in order, then the node itself. */
  readonly counts: (row: NodeRow) => readonly number[];
  /** Adds `tasks`, which may be negative, to all counts of the row. */
  readonly count: (row: NodeRow, tasks: number) => void;
  /** Reports whether moving one task makes the counts more even. The first level that gets better or worse decides. */
  readonly isImprovedBy: (from: NodeRow, to: NodeRow) => boolean;
  /** Reports whether some node that accepts tasks is at least two below the maximum in one of its `counts`. */
  readonly isUneven: (rows: NodeRows) => boolean;
}

function countSpread({ counted }: NodeRows, properties: readonly NodeProperty[]): Spread {
  const taskCounts = new Map<string, number>();
  const keysOf = ({ node }: NodeRow): readonly string[] => {
    const values = properties.map((property) => nodeValue(property, node) ?? '');
    return [...values.map((_, index) => JSON.stringify(values.slice(0, index + 1))), node.id];
  };
  const countOf = (key: string): number => taskCounts.get(key) ?? 0;
  const count = (row: NodeRow, tasks: number): void => {
    for (const key of keysOf(row)) taskCounts.set(key, countOf(key) + tasks);
  };
  for (const row of counted) count(row, row.taskCountOfService);
  const countsAt = (row: NodeRow): readonly number[] => keysOf(row).map(countOf);
  return {
    count,
    counts: countsAt,
    isImprovedBy(from, to) {
      const target = keysOf(to);
      for (const [index, key] of keysOf(from).entries()) {
        const other = target[index] ?? '';
        const difference = key === other ? 0 : countOf(key) - 1 - countOf(other);
        if (difference !== 0) return difference > 0;
      }
      return false;
    },
    isUneven({ byId }) {
      const highest = [...properties, undefined].map((_, level) =>
        Math.max(0, ...counted.map((row) => countsAt(row)[level] ?? 0)),
      );
      if (highest.every((count) => count < 2)) return false;
      const isLower = (count: number, level: number): boolean => count <= (highest[level] ?? 0) - 2;
      return [...byId.values()].some((row) => row.isOpen && countsAt(row).some(isLower));
    },
  };
}

function nextFailureExpiry(
  view: StoreView,
  { nowMs }: DecisionContext,
  { serviceId }: Task,
): { retryAtMs?: number } {
  let retryAtMs = Number.POSITIVE_INFINITY;
  for (const { status, statusAppliedAtMs } of view.tasksOfService(serviceId)) {
    if (status.state !== 'FAILED' && status.state !== 'REJECTED') continue;
    const expiresAtMs = statusAppliedAtMs + FAILURE_WINDOW_MS + 1;
    if (expiresAtMs > nowMs) retryAtMs = Math.min(retryAtMs, expiresAtMs);
  }
  return Number.isFinite(retryAtMs) ? { retryAtMs } : {};
}
