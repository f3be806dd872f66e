import { type Change, isWanted, type Task } from '../../lib/domain/objects.ts';
import { type StopBudget, stopBudget } from '../../lib/services/disruption-budget.ts';
import type { StoreView } from '../store/store.ts';

/** The tasks after the decisions of the current pass, which are not stored yet. */
export interface DecidedTasks {
  readonly tasksOnNode: (nodeId: string) => readonly Task[];
  /**
   * Starts a preemption plan, which stops nothing yet. The returned function reports whether the disruption budget of
   * a task's service allows stopping the task, in addition to the tasks that the function has already accepted.
   */
  readonly startPreemptionPlan: () => (task: Task) => boolean;
}

/** Creates the view from `changes`, an array to which the pass appends. Each change is processed once. */
export function createDecidedTasks(view: StoreView, changes: readonly Change[]): DecidedTasks {
  const tasks = new Map<string, Task>();
  /** The ids of changed tasks by their current and previous nodes. */
  const idsByNode = new Map<string, Set<string>>();
  const budgets = new Map<string, StopBudget | undefined>();
  let processed = 0;

  const addNode = (nodeId: string, id: string): void => {
    const ids = idsByNode.get(nodeId) ?? new Set();
    idsByNode.set(nodeId, ids.add(id));
  };
  const budgetOf = (serviceId: string): StopBudget | undefined => {
    if (budgets.has(serviceId)) return budgets.get(serviceId);
    const service = view.services.get(serviceId);
    const budget = service && stopBudget(service, view.tasksOfService(serviceId), view.nodes);
    budgets.set(serviceId, budget);
    return budget;
  };
  const processChanges = (): void => {
    for (; processed < changes.length; processed++) {
      const change = changes[processed];
      if (change?.kind !== 'put' || change.object.kind !== 'task') continue;
      const task = change.object;
      const stored = view.tasks.get(task.id);
      if (stored !== undefined) addNode(stored.nodeId, task.id);
      addNode(task.nodeId, task.id);
      const isStopped = !isWanted(task) && isWanted(tasks.get(task.id) ?? stored ?? task);
      tasks.set(task.id, task);
      if (isStopped && stored !== undefined) budgetOf(task.serviceId)?.take(stored);
    }
  };

  return {
    tasksOnNode(nodeId) {
      processChanges();
      const stored = view.tasksOfNode(nodeId);
      const ids = idsByNode.get(nodeId);
      if (ids === undefined) return stored;
      const decided = [...ids].flatMap((id) => tasks.get(id) ?? []);
      const others = stored.filter(({ id }) => !ids.has(id));
      return [...others, ...decided.filter((task) => task.nodeId === nodeId)];
    },
    startPreemptionPlan() {
      processChanges();
      const copies = new Map<string, StopBudget | undefined>();
      return (task) => {
        if (!copies.has(task.serviceId)) copies.set(task.serviceId, budgetOf(task.serviceId)?.copy());
        return copies.get(task.serviceId)?.take(task) ?? false;
      };
    },
  };
}
