import { isWanted, type Node, type Service, type ServiceSpec, type Task } from '../domain/objects.ts';
import { getsTraffic } from './release.ts';
import { isPerNode } from './service-mode.ts';

type Nodes = Pick<ReadonlyMap<string, Node>, 'get'>;

/** Limits how many tasks of a service the managers may stop, for example to drain a node. */
export interface StopBudget {
  /** Reports whether the task may be stopped now; if so, it counts as stopped. */
  readonly take: (task: Task) => boolean;
  /** Returns an independent copy of the remaining budget, for a trial calculation. */
  readonly copy: () => StopBudget;
}

const NO_LIMIT: StopBudget = { take: () => true, copy: () => NO_LIMIT };

/** Parses `--min-available`: a number of tasks or a percentage; undefined for other texts. */
export function parseMinAvailable(
  text: string,
): { readonly amount: number; readonly isShare: boolean } | undefined {
  const [, digits, percent] = /^(\d{1,9})(%?)$/.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const isShare = percent === '%';
  const amount = Number(digits);
  return isShare && amount > 100 ? undefined : { amount, isShare };
}

/** Returns the number of tasks that must be ready. Percentages are rounded up, and the result is at most `total`. */
export function minAvailableOf({ minAvailable }: ServiceSpec, total: number): number {
  const minimum = minAvailable === undefined ? undefined : parseMinAvailable(minAvailable);
  if (minimum === undefined) return 0;
  return Math.min(total, minimum.isShare ? Math.ceil((minimum.amount * total) / 100) : minimum.amount);
}

/** Returns the budget of a service. Recalculating it after each stop gives the same result as reusing one budget. */
export function stopBudget(service: Service, tasks: readonly Task[], nodes: Nodes): StopBudget {
  if (service.spec.minAvailable === undefined) return NO_LIMIT;
  const least = minAvailableOf(service.spec, countSlots(service, tasks, nodes));
  const isServing = (task: Task): boolean => serves(task, nodes) && getsTraffic(service, task);
  const ready = tasks.filter((task) => isServing(task) && hasReported(task, nodes)).length;
  return budgetOf(ready, least, nodes, isServing);
}

/** Reports whether the service has a ready task for each of its slots. */
export function isFullyAvailable(service: Service, tasks: readonly Task[], nodes: Nodes): boolean {
  const ready = tasks.filter((task) => serves(task, nodes) && hasReported(task, nodes));
  return new Set(ready.map(({ slot, nodeId }) => slot || nodeId)).size >= countSlots(service, tasks, nodes);
}

function budgetOf(
  readyNow: number,
  least: number,
  nodes: Nodes,
  isServing: (task: Task) => boolean,
): StopBudget {
  let ready = readyNow;
  return {
    copy: () => budgetOf(ready, least, nodes, isServing),
    take(task) {
      if (!isServing(task)) return true;
      const left = hasReported(task, nodes) ? ready - 1 : ready;
      if (left < least) return false;
      ready = left;
      return true;
    },
  };
}

/** Counts the replicas of a replicated service, or the nodes of a global one that are neither down nor being drained. */
function countSlots({ spec }: Service, tasks: readonly Task[], nodes: Nodes): number {
  if (!isPerNode(spec.mode)) return 'replicas' in spec.mode ? spec.mode.replicas : 0;
  const nodeIds = new Set(tasks.filter(isWanted).map(({ nodeId }) => nodeId));
  const isLeft = (node: Node | undefined) =>
    node?.spec.availability === 'drain' || node?.status.state === 'down';
  return [...nodeIds].filter((nodeId) => !isLeft(nodes.get(nodeId))).length;
}

/** Reports whether a task accepts traffic, according to the last report of its node. */
function serves(task: Task, nodes: Nodes): boolean {
  const { state, health } = task.status;
  // `failing` still counts as healthy: the last probe failed, but retries remain.
  const isHealthy = health === undefined || health === 'healthy' || health === 'failing';
  const node = nodes.get(task.nodeId);
  return (
    state === 'RUNNING' && isWanted(task) && isHealthy && node !== undefined && node.status.state !== 'down'
  );
}

/**
 * Reports whether the task's node is in contact with the current leader. While it is not, its tasks do not count as
 * ready. They may still run, so they are only stopped if enough others are ready.
 */
function hasReported({ nodeId }: Task, nodes: Nodes): boolean {
  return nodes.get(nodeId)?.status.state === 'ready';
}

export function budgetReason({ spec }: Service): string {
  const least = spec.minAvailable ?? 0;
  return `waits until other tasks are ready: ${spec.name} needs at least ${least} available (--min-available)`;
}
