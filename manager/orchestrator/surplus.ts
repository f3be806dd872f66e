import { losesReach } from '../../lib/cluster/cut-off.ts';
import type { Service, Task } from '../../lib/domain/objects.ts';
import type { StopBudget } from '../../lib/services/disruption-budget.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import type { StoreView } from '../store/store.ts';
import { reportBudgetWait } from './leaving.ts';
import { type Pass, put } from './pass.ts';
import { isPrepared, isSuccessorOf, type SuccessionRules } from './rollout/succession.ts';
import { isRunning, type Slot, shutDown } from './slots.ts';

interface SurplusContext {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly service: Service;
  readonly budget: StopBudget;
}

/** Stops the unneeded tasks of each slot, as far as the disruption budget allows. */
export function stopSurplus(
  { pass, view, service, budget }: SurplusContext,
  slots: readonly Slot[],
  rules: SuccessionRules,
): void {
  for (const { wanted } of slots) {
    const surplus = surplusTasks(wanted, rules);
    for (const task of surplus) {
      const isLastInReach = wanted.every(
        (other) => surplus.includes(other) || losesReach(view.nodes, task, other),
      );
      if (isLastInReach && isRunning(task)) continue;
      if (budget.take(task)) put(pass, shutDown(task));
      else reportBudgetWait(pass, service, task);
    }
    for (const task of wanted) {
      const { waitsFor, ...status } = task.status;
      const hasOldWait = isRunning(task) && waitsFor !== undefined && !surplus.includes(task);
      if (hasOldWait) put(pass, { ...task, status: { ...status, message: '' } });
    }
  }
}

/**
 * Returns the unneeded tasks of a slot, after a network partition or a start-first update. Keeps one running task,
 * preferably up to date, and its successor if it will be replaced. Without a running task, keeps the newest task and,
 * until that task is prepared, its predecessor.
 */
export function surplusTasks(wanted: readonly Task[], rules: SuccessionRules): readonly Task[] {
  if (wanted.length < 2) return [];
  const { isOutdated, isLeaving } = rules;
  const running = wanted.filter(isRunning);
  const upToDate = newestVersion(running.filter((task) => !isOutdated(task) && !isLeaving(task)));
  if (upToDate !== undefined) return wanted.filter((task) => task !== upToDate);
  const current = taskToKeepRunning(running, rules) ?? taskToKeepStarting(wanted, rules);
  const successor = wanted.findLast((task) => isSuccessorOf(task, current, rules));
  return wanted.filter((task) => task !== current && task !== successor);
}

/** Returns the running task to keep: the newest version, preferably a task that is not leaving its node. */
function taskToKeepRunning(running: readonly Task[], { isLeaving }: SuccessionRules): Task | undefined {
  const newest = newestVersion(running);
  const staying = newestVersion(running.filter((task) => !isLeaving(task)));
  return staying !== undefined && staying.specVersion === newest?.specVersion ? staying : newest;
}

/** Returns the task to keep when none is running: the newest version, unless an old task would start earlier. */
function taskToKeepStarting(
  wanted: readonly Task[],
  { isOutdated, mayStartNewVersion, awaitsRun = false }: SuccessionRules,
): Task {
  const newest = wanted.findLast((task) => !isOutdated(task));
  const oldTask = wanted.findLast((task) => isOutdated(task) && !waitsForPredecessor(task));
  if (newest !== undefined && mayStartNewVersion && !awaitsRun && isPrepared(newest)) return newest;
  return oldTask ?? newest ?? (wanted.at(-1) as Task);
}

/** Returns the oldest task of the newest version. */
function newestVersion(tasks: readonly Task[]): Task | undefined {
  let best: Task | undefined;
  for (const task of tasks) {
    if (best === undefined || task.specVersion > best.specVersion) best = task;
  }
  return best;
}

interface RankedSlot {
  readonly slot: Slot;
  readonly number: number;
  readonly isRunning: boolean;
  /** The position of this replica among those on its node, from 1; Infinity without a node. */
  readonly copyOnNode: number;
}

/**
 * Selects `count` slots to remove: first those without a node or cut off, then from the nodes with the most replicas;
 * tasks that are not running first, then the highest slot (swarmkit `orchestrator/replicated`, `slotsByRunningState`
 * and `slotsByNode`).
 */
export function slotsToRemove(
  filled: readonly Slot[],
  count: number,
  isCutOff: (task: Task) => boolean = () => false,
): readonly Slot[] {
  if (count <= 0) return [];
  const useless = new Set(
    filled.filter(({ wanted }) => wanted.every((task) => task.nodeId === '' || isCutOff(task))),
  );
  return rankSlots(filled)
    .sort(
      (left, right) =>
        Number(useless.has(right.slot)) - Number(useless.has(left.slot)) ||
        compareNumbers(right.copyOnNode, left.copyOnNode) ||
        Number(left.isRunning) - Number(right.isRunning) ||
        right.number - left.number,
    )
    .slice(0, count)
    .map((ranked) => ranked.slot);
}

/** A comparator that also works for two infinite numbers, whose difference is NaN. */
function compareNumbers(left: number, right: number): number {
  return left === right ? 0 : left - right;
}

function rankSlots(filled: readonly Slot[]): RankedSlot[] {
  const copies = new Map<string, number>();
  return filled
    .map((slot) => ({ slot, number: Number(slot.key), isRunning: slot.wanted.some(isRunning) }))
    .sort((left, right) => Number(right.isRunning) - Number(left.isRunning) || left.number - right.number)
    .map((entry) => {
      const nodeId = (entry.slot.wanted.find(isRunning) ?? entry.slot.wanted.at(-1))?.nodeId ?? '';
      if (nodeId === '') return { ...entry, copyOnNode: Number.POSITIVE_INFINITY };
      const copyOnNode = (copies.get(nodeId) ?? 0) + 1;
      copies.set(nodeId, copyOnNode);
      return { ...entry, copyOnNode };
    });
}
