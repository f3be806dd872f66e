import { isWanted, type Node, type Task } from '../../lib/domain/objects.ts';
import { type SiblingsOf, waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { usesResources } from '../store/core/node-use.ts';
import type { DecidedTasks } from './decided.ts';
import type { NodeCheck } from './filter.ts';
import { emptyRow, type NodeRow, occupy } from './node-row.ts';
import { isCounted, rowWithTasks } from './node-rows.ts';
import { withoutTasks } from './replacement-rows.ts';

/** A node that can run a task after preemption. */
export interface Preemption {
  readonly node: Node;
  /** The tasks to stop; empty when enough tasks are already stopping. */
  readonly victims: readonly Task[];
}

export interface PreemptionContext {
  readonly decided: DecidedTasks;
  readonly siblingsOf: SiblingsOf;
  readonly priorityOf: (serviceId: string) => number;
  /** Returns one check per hard affinity rule of the task, which reports whether another task satisfies the rule. */
  readonly affinityChecksOf: (task: Task) => readonly TaskCheck[];
}

type TaskCheck = (task: Task) => boolean;

/** The cost of a preemption: first the highest priority among the victims, then their number. */
interface Cost {
  readonly highestPriority: number;
  readonly count: number;
}

function compareCosts(left: Cost, right: Cost): number {
  if (left.highestPriority === right.highestPriority) return left.count - right.count;
  return left.highestPriority < right.highestPriority ? -1 : 1;
}

/** Returns a quick lower bound of the preemption cost; undefined when stopping all possible tasks is not enough. */
function minimumCost(
  { decided, priorityOf }: PreemptionContext,
  node: Node,
  task: Task,
  refusalOf: NodeCheck,
): Cost | undefined {
  const row = emptyRow(node);
  if (refusalOf(row) !== undefined) return undefined;
  const priority = priorityOf(task.serviceId);
  let lowestPriority = Number.POSITIVE_INFINITY;
  let hasStoppingTask = false;
  const memory: Sizes = { sum: 0, largest: 0 };
  const cpus: Sizes = { sum: 0, largest: 0 };
  for (const other of decided.tasksOnNode(node.id)) {
    if (other.id === task.id || !usesResources(other)) continue;
    const otherPriority = priorityOf(other.serviceId);
    if (waitsForPredecessor(other)) {
      // A successor may share the resources of the task that it replaces, so its reservations are not counted.
      if (otherPriority < priority) lowestPriority = Math.min(lowestPriority, otherPriority);
      continue;
    }
    if (!isWanted(other)) {
      hasStoppingTask = true;
      continue;
    }
    const { memoryBytes = 0, nanoCpus = 0 } = other.spec.reservations;
    if (otherPriority < priority) {
      lowestPriority = Math.min(lowestPriority, otherPriority);
      addSize(memory, memoryBytes);
      addSize(cpus, nanoCpus);
    } else {
      row.freeMemoryBytes -= memoryBytes;
      row.freeNanoCpus -= nanoCpus;
    }
  }
  if ((lowestPriority === Number.POSITIVE_INFINITY && !hasStoppingTask) || refusalOf(row) !== undefined)
    return undefined;
  const { nanoCpus = 0, memoryBytes = 0 } = task.spec.reservations;
  const count = Math.max(
    hasStoppingTask ? 0 : 1,
    minimumVictims(memory, row.freeMemoryBytes - memoryBytes),
    minimumVictims(cpus, row.freeNanoCpus - nanoCpus),
  );
  // At best, all victims have the lowest priority.
  return { highestPriority: count === 0 ? Number.NEGATIVE_INFINITY : lowestPriority, count };
}

/** The total and the largest reservation of several tasks. */
interface Sizes {
  sum: number;
  largest: number;
}

function addSize(sizes: Sizes, size: number): void {
  sizes.sum += size;
  if (size > sizes.largest) sizes.largest = size;
}

/** Returns the minimum number of tasks to stop so that the others fit into `free`. */
function minimumVictims({ sum, largest }: Sizes, free: number): number {
  return sum <= free ? 0 : Math.ceil((sum - free) / largest);
}

/** Plans a preemption: the fewest tasks of the lowest sufficient priorities. Undefined when it does not help. */
export function planPreemption(
  context: PreemptionContext,
  node: Node,
  task: Task,
  refusalOf: NodeCheck,
): Preemption | undefined {
  const { siblingsOf, priorityOf, decided, affinityChecksOf } = context;
  const priority = priorityOf(task.serviceId);
  const tasks = decided.tasksOnNode(node.id).filter(({ id }) => id !== task.id);
  const waiting = tasks.filter(waitsForPredecessor);
  // A task and its successor on this node share their resources, so stopping only one of them does not help.
  const sharesResources = (other: Task): boolean =>
    (waitsForPredecessor(other) ? tasks.filter(usesResources) : waiting).some(
      ({ id, serviceId, slot }) => id !== other.id && serviceId === other.serviceId && slot === other.slot,
    );
  const hasOwnResources = (other: Task): boolean => !sharesResources(other);
  const leaving = tasks.filter((other) => usesResources(other) && !isWanted(other) && hasOwnResources(other));
  const isPreemptible = (other: Task): boolean =>
    usesResources(other) &&
    isWanted(other) &&
    priorityOf(other.serviceId) < priority &&
    hasOwnResources(other);
  const stoppable = stoppableTasks(
    sortForPreemption(tasks.filter(isPreemptible), priorityOf),
    decided.startPreemptionPlan(),
  );
  const possibleVictims = withoutNeededTasks(stoppable, tasks, affinityChecksOf(task));
  const removed = new Set([...leaving, ...possibleVictims]);
  const staying = tasks.filter((other) => !removed.has(other));
  const row = rowWithTasks(node, staying, siblingsOf);
  row.taskCountOfService = staying.filter((other) => isCounted(other, task.serviceId)).length;
  if (refusalOf(row) !== undefined) return undefined;
  return { node, victims: necessaryVictims(row, possibleVictims, refusalOf) };
}

/** Returns the tasks that can be stopped together, preferring those at the end of the list. */
function stoppableTasks(tasks: readonly Task[], mayStop: (task: Task) => boolean): readonly Task[] {
  return [...tasks].reverse().filter(mayStop).reverse();
}

/**
 * Spares the tasks that the new task's affinity rules need. If no remaining task would satisfy a rule, the smallest
 * stoppable task that satisfies it is spared.
 */
function withoutNeededTasks(
  stoppable: readonly Task[],
  tasks: readonly Task[],
  checks: readonly TaskCheck[],
): readonly Task[] {
  const staying = tasks.filter((task) => usesResources(task) && isWanted(task) && !stoppable.includes(task));
  const neededTasks = checks.flatMap((isNear) =>
    staying.some(isNear) ? [] : stoppable.filter(isNear).sort(bySize).slice(0, 1),
  );
  return neededTasks.length === 0 ? stoppable : stoppable.filter((task) => !neededTasks.includes(task));
}

function bySize(left: Task, right: Task): number {
  const sizeOf = ({ spec: { reservations } }: Task): number =>
    (reservations.memoryBytes ?? 0) / 2 ** 30 + (reservations.nanoCpus ?? 0) / 1e9;
  return sizeOf(left) - sizeOf(right);
}

/** Sorts by priority, highest first, then by size, smallest first, so that few tasks must stop. */
function sortForPreemption(
  tasks: readonly Task[],
  priorityOf: PreemptionContext['priorityOf'],
): readonly Task[] {
  return [...tasks].sort(
    (left, right) =>
      priorityOf(right.serviceId) - priorityOf(left.serviceId) ||
      bySize(left, right) ||
      left.createdAtMs - right.createdAtMs,
  );
}

/** Returns the tasks that still have to stop after keeping as many as possible. */
function necessaryVictims(initial: NodeRow, tasks: readonly Task[], refusalOf: NodeCheck): readonly Task[] {
  let row = initial;
  const { taskCountOfService } = initial;
  return tasks.filter((task) => {
    occupy(row, task);
    // These tasks belong to other services, but `occupy` counts them for the current one.
    row.taskCountOfService = taskCountOfService;
    if (refusalOf(row) === undefined) return false;
    row = withoutTasks(row, [task]);
    row.taskCountOfService = taskCountOfService;
    return true;
  });
}

/** Finds a node for the next task of a group; undefined when preemption does not help. */
export type PreemptionSearch = (task: Task) => Preemption | undefined;

interface CandidateNode {
  readonly node: Node;
  readonly minimum: Cost;
  plan?: { readonly found: Preemption | undefined };
}

/**
 * Creates a search for tasks with the same requirements, which only makes full plans for the nodes with the lowest
 * estimated cost.
 */
export function createPreemptionSearch(
  context: PreemptionContext,
  nodes: readonly Node[],
  refusalOf: NodeCheck,
): PreemptionSearch {
  let candidates: CandidateNode[] | undefined;
  /** The candidate that was chosen last. Its cost must be computed again. */
  let lastChosen: CandidateNode | undefined;
  const candidateOf = (node: Node, task: Task): readonly CandidateNode[] => {
    const minimum = minimumCost(context, node, task, refusalOf);
    return minimum === undefined ? [] : [{ node, minimum }];
  };
  const candidatesFor = (task: Task): readonly CandidateNode[] => {
    candidates ??= nodes.flatMap((node) => candidateOf(node, task)).sort(byCost);
    if (lastChosen === undefined) return candidates;
    candidates.splice(candidates.indexOf(lastChosen), 1);
    for (const renewed of candidateOf(lastChosen.node, task)) {
      const index = candidates.findIndex((other) => byCost(renewed, other) <= 0);
      candidates.splice(index < 0 ? candidates.length : index, 0, renewed);
    }
    lastChosen = undefined;
    return candidates;
  };
  const costOf = ({ victims }: Preemption): Cost => ({
    highestPriority: Math.max(
      Number.NEGATIVE_INFINITY,
      ...victims.map(({ serviceId }) => context.priorityOf(serviceId)),
    ),
    count: victims.length,
  });
  const byCost = (left: CandidateNode, right: CandidateNode): number =>
    compareCosts(left.minimum, right.minimum);

  const cheapest = (task: Task): { readonly candidate: CandidateNode; readonly cost: Cost } | undefined => {
    let best: { readonly candidate: CandidateNode; readonly cost: Cost } | undefined;
    for (const candidate of candidatesFor(task)) {
      if (best !== undefined && compareCosts(best.cost, candidate.minimum) <= 0) break;
      candidate.plan ??= { found: planPreemption(context, candidate.node, task, refusalOf) };
      const { found } = candidate.plan;
      if (found === undefined) continue;
      const cost = costOf(found);
      if (best === undefined || compareCosts(cost, best.cost) < 0) best = { candidate, cost };
    }
    return best;
  };

  return (task) => {
    for (;;) {
      const best = cheapest(task);
      if (best === undefined) return undefined;
      const { node } = best.candidate;
      // Other tasks may have been stopped since the plan was made.
      const current = planPreemption(context, node, task, refusalOf);
      if (current !== undefined && compareCosts(costOf(current), best.cost) <= 0) {
        lastChosen = best.candidate;
        return current;
      }
      best.candidate.plan = { found: current };
    }
  };
}
