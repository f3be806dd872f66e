import { hasReached, isTerminal, type Task } from '../domain/objects.ts';
import { type SlotKey, slotKeyOf } from '../identifiers.ts';

/** Returns the other tasks in a task's slot that have addresses and have not ended, oldest first. */
export type SiblingsOf = (task: Task) => readonly Task[];

/** Reports whether a task waits for the others in its slot to stop. */
export function waitsForPredecessor({ inPlace, desiredState }: Task): boolean {
  return inPlace === true && desiredState === 'READY';
}

/** The hint for a task for which {@link isBlockedByStartFirst} is true. */
export const HELP_FOR_START_FIRST =
  'the old task keeps its resources and addresses until the new one runs: update the service with --update-order stop-first';

/**
 * Reports whether `sibling` has another version and runs until the task is up (update order start-first). If the task
 * needs the resources or addresses of `sibling`, both wait for each other forever.
 */
export function isBlockedByStartFirst(task: Task, sibling: Task): boolean {
  const runConcurrently = !waitsForPredecessor(task) && !waitsForPredecessor(sibling);
  return runConcurrently && sibling.desiredState === 'RUNNING' && sibling.specVersion !== task.specVersion;
}

/**
 * Returns the siblings that never run at the same time as the task, so that it can take over their resources. A waiting
 * successor lends nothing while it shares with a third task, which may still run when the borrower starts.
 */
export function nonOverlappingSiblings(
  task: Task,
  siblings: readonly Task[],
  isSharing: (holder: Task, waiting: Task) => boolean,
): readonly Task[] {
  const holders = siblings.filter((sibling) => !waitsForPredecessor(sibling));
  if (waitsForPredecessor(task)) return holders;
  const waiting = siblings.find(waitsForPredecessor);
  return waiting === undefined || holders.some((holder) => isSharing(holder, waiting)) ? [] : [waiting];
}

const NO_SIBLINGS: readonly Task[] = [];

/** The tasks of a service by slot; most slots have one. */
interface Slots {
  readonly first: Map<SlotKey, Task>;
  /** All tasks of the slots that have several. */
  readonly shared: Map<SlotKey, Task[]>;
}

/** Groups the tasks of a service by slot on first use and caches the result. */
export function createSiblingsOf(tasksOfService: (serviceId: string) => readonly Task[]): SiblingsOf {
  const services = new Map<string, Slots>();
  return (task) => {
    let slots = services.get(task.serviceId);
    if (slots === undefined) {
      slots = bySlot(tasksOfService(task.serviceId));
      services.set(task.serviceId, slots);
    }
    const key = slotKeyOf(task);
    const shared = slots.shared.get(key);
    if (shared !== undefined) return shared.filter(({ id }) => id !== task.id);
    const only = slots.first.get(key);
    return only === undefined || only.id === task.id ? NO_SIBLINGS : [only];
  };
}

function bySlot(tasks: readonly Task[]): Slots {
  const first = new Map<SlotKey, Task>();
  const shared = new Map<SlotKey, Task[]>();
  for (const task of tasks) {
    if (isTerminal(task.status.state) || !hasReached(task.status.state, 'PENDING')) continue;
    const key = slotKeyOf(task);
    const firstTask = first.get(key);
    if (firstTask === undefined) first.set(key, task);
    else if (shared.has(key)) shared.get(key)?.push(task);
    else shared.set(key, [firstTask, task]);
  }
  return { first, shared };
}
