import { hasReached, type Service, type Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { type Affinity, parseAffinity } from '../../lib/placement/placement.ts';
import { nonOverlappingSiblings } from '../../lib/services/sibling-tasks.ts';
import type { StoreView } from '../store/store.ts';
import { copyGeneric, intersectGeneric } from './generic-resources.ts';
import { type NodeRow, occupy, vacate } from './node-row.ts';

export function withoutTasks(row: NodeRow, tasks: readonly Task[]): NodeRow {
  const copy: NodeRow = {
    ...row,
    freeGeneric: copyGeneric(row.freeGeneric),
    hostPorts: new Set(row.hostPorts),
  };
  for (const task of tasks) vacate(copy, task);
  return copy;
}

/** Changes the row so that only resources that are free in both rows are free. */
function mergeRow(row: NodeRow, other: NodeRow): void {
  row.freeNanoCpus = Math.min(row.freeNanoCpus, other.freeNanoCpus);
  row.freeMemoryBytes = Math.min(row.freeMemoryBytes, other.freeMemoryBytes);
  intersectGeneric(row.freeGeneric, other.freeGeneric);
  for (const key of other.hostPorts) row.hostPorts.add(key);
  row.taskCount = Math.max(row.taskCount, other.taskCount);
  row.taskCountOfService = Math.max(row.taskCountOfService, other.taskCountOfService);
}

export function isOn(row: NodeRow, { nodeId, status }: Task): boolean {
  return nodeId === row.node.id && hasReached(status.state, 'ASSIGNED');
}

export function replacedOn(row: NodeRow, task: Task, siblings: readonly Task[]): readonly Task[] {
  const isHere = (sibling: Task) => isOn(row, sibling);
  return nonOverlappingSiblings(task, siblings, isHere).filter(isHere);
}

export function rowWithoutReplaced(row: NodeRow, task: Task, siblings: readonly Task[]): NodeRow {
  if (siblings.length === 0) return row;
  const replaced = replacedOn(row, task, siblings);
  return replaced.length === 0 ? row : withoutTasks(row, replaced);
}

/** Counts a task on the node, sharing resources with the tasks that it replaces. */
export function occupyReplacing(row: NodeRow, task: Task, siblings: readonly Task[]): void {
  const shared = rowWithoutReplaced(row, task, siblings);
  occupy(shared, task);
  if (shared !== row) mergeRow(row, shared);
}

/** A service with hard anti-affinity rules. */
export interface AntiAffineService {
  readonly service: Service;
  readonly rules: readonly Affinity[];
}

/** The services that affect the placement of others; usually none. */
export interface PlacementPolicies {
  /** Services with anti-affinity rules by ID; other services must also keep away from them. */
  readonly antiAffine: Map<string, AntiAffineService>;
  /** Priorities other than 0 by service ID. */
  readonly priorities: Map<string, number>;
}

export function emptyPolicies(): PlacementPolicies {
  return { antiAffine: new Map(), priorities: new Map() };
}

/** Updates the entries of these services, which may have been removed. */
export function updatePolicies(
  { antiAffine, priorities }: PlacementPolicies,
  { services }: Pick<StoreView, 'services'>,
  ids: Iterable<string>,
): void {
  for (const id of ids) {
    const service = services.get(id);
    const rules = (service?.spec.task.placement.antiAffinity?.rules ?? []).flatMap(hardRule);
    if (service === undefined || rules.length === 0) antiAffine.delete(id);
    else antiAffine.set(id, { service, rules });
    const priority = service?.spec.priority ?? 0;
    if (priority === 0) priorities.delete(id);
    else priorities.set(id, priority);
  }
}

export function hasLowerPriority({ priorities }: PlacementPolicies, priority: number): boolean {
  if (priorities.size === 0) return false;
  return priority > 0 || [...priorities.values()].some((other) => other < priority);
}

/** Returns the parsed rule if it is hard. Ignores an invalid rule, so that it only blocks its own service. */
function hardRule(text: string): readonly Affinity[] {
  try {
    const rule = parseAffinity(text);
    return rule.isSoft ? [] : [rule];
  } catch (thrown) {
    if (thrown instanceof SkepError) return [];
    throw thrown;
  }
}
