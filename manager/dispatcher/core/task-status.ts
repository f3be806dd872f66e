import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  type Change,
  compareTaskStates,
  hasReached,
  isTerminal,
  type Task,
  type TaskStatus,
} from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { nodeMemoryError } from '../../../lib/services/task-reason.ts';
import type { StoreView } from '../../store/store.ts';

export interface ReportedStatus {
  readonly nodeId: string;
  readonly taskId: string;
  readonly status: TaskStatus;
}

/**
 * Returns the changes for a batch of reports, in order. Ignores a report if its task is unknown or on another node, if
 * it would move the state backwards, or if agents may not set its state. A repeated state may contain new information
 * (a message, the container's PID) until the task has ended.
 */
export function applyReports(
  view: StoreView,
  reports: readonly ReportedStatus[],
  nowMs: number,
): readonly Change[] {
  const changed = new Map<string, Task>();
  for (const report of reports) {
    const task = changed.get(report.taskId) ?? view.tasks.get(report.taskId);
    if (task === undefined || task.nodeId !== report.nodeId || !mayAgentSet(report.status)) continue;
    const next = applyReport(task, withNodeName(view, report), nowMs);
    if (next !== undefined) changed.set(task.id, next);
  }
  return [...changed.values()].map((object) => ({ kind: 'put', object }));
}

/** The reason is also shown where the node of the task is not. */
function withNodeName({ nodes }: StoreView, { nodeId, status }: ReportedStatus): TaskStatus {
  const node = nodes.get(nodeId);
  if (status.state !== 'FAILED' || status.container?.wasNodeFull !== true || node === undefined)
    return status;
  return { ...status, error: nodeMemoryError(`node ${nodeName(node)}`, status.container.exitCode) };
}

/** Reports whether agents may set this state: from ASSIGNED up to REJECTED. */
function mayAgentSet(status: TaskStatus): boolean {
  return hasReached(status.state, 'ASSIGNED') && compareTaskStates(status.state, 'REJECTED') <= 0;
}

function applyReport(task: Task, status: TaskStatus, nowMs: number): Task | undefined {
  const order = compareTaskStates(status.state, task.status.state);
  if (order < 0) return undefined;
  if (order === 0) {
    const hasChanged = !isSameData({ ...status, timestampMs: 0 }, { ...task.status, timestampMs: 0 });
    return hasChanged && !isTerminal(status.state) ? { ...task, status } : undefined;
  }
  const isFirstRun = status.state === 'RUNNING' && task.runningSinceMs === undefined;
  return { ...task, status, statusAppliedAtMs: nowMs, ...(isFirstRun ? { runningSinceMs: nowMs } : {}) };
}
