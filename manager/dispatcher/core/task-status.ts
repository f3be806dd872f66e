import {
  type Change,
  compareTaskStates,
  hasReached,
  isTerminal,
  type Task,
  type TaskStatus,
} from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { StoreView } from '../../store/store.ts';

export interface ReportedStatus {
  readonly nodeId: string;
  readonly taskId: string;
  readonly status: TaskStatus;
}

/**
 * Returns the changes for a batch of reports, in order. Ignores reports about unknown tasks or those of other nodes,
 * earlier states, and states that agents may not set. A repeated state may contain new information (a message, the
 * container's PID) until the task has ended.
 */
export function applyReports(
  view: StoreView,
  reports: readonly ReportedStatus[],
  nowMs: number,
): readonly Change[] {
  const changed = new Map<string, Task>();
  for (const report of reports) {
    const task = changed.get(report.taskId) ?? view.tasks.get(report.taskId);
    if (task === undefined || task.nodeId !== report.nodeId || !isForAgents(report.status)) continue;
    const next = applyReport(task, report.status, nowMs);
    if (next !== undefined) changed.set(task.id, next);
  }
  return [...changed.values()].map((object) => ({ kind: 'put', object }));
}

/** Reports whether agents may set this state: those after ASSIGNED up to REJECTED. */
function isForAgents(status: TaskStatus): boolean {
  return hasReached(status.state, 'ASSIGNED') && compareTaskStates(status.state, 'REJECTED') <= 0;
}

function applyReport(task: Task, status: TaskStatus, nowMs: number): Task | undefined {
  const step = compareTaskStates(status.state, task.status.state);
  if (step < 0) return undefined;
  if (step === 0) {
    const isNews = !isSameData({ ...status, timestampMs: 0 }, { ...task.status, timestampMs: 0 });
    return isNews && !isTerminal(status.state) ? { ...task, status } : undefined;
  }
  const isFirstRun = status.state === 'RUNNING' && task.runningSinceMs === undefined;
  return { ...task, status, statusAppliedAtMs: nowMs, ...(isFirstRun ? { runningSinceMs: nowMs } : {}) };
}
