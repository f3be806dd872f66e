// When a task has run for long enough to speak for its version.

import { isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { CRASH_WINDOW_MS, failingSinceMs } from '../../../lib/services/restart-rule.ts';

/** A task counts once it has run for this long. */
export const STABLE_MS = 1_000;

export function isRunning(task: Task): boolean {
  return isWanted(task) && task.status.state === 'RUNNING';
}

/** A task that follows a crash may only be on its way to the next one. */
export function stableAtMsOf({ spec }: Service, tasks: readonly Task[], isMonitored: boolean): number {
  let atMs = 0;
  if (jobOf(spec) !== undefined) return atMs;
  for (const { runningSinceMs = 0, restarts } of tasks.filter(isRunning)) {
    const watchMs = restarts?.failingSinceMs === undefined && !isMonitored ? 0 : spec.update.monitorMs;
    atMs = Math.max(atMs, runningSinceMs + Math.max(STABLE_MS, watchMs));
  }
  return atMs;
}

/** Reports whether the task has crashed at its start, like all others of its slot since the service was new. */
export function hasNeverHeld({ createdAtMs, spec }: Service, task: Task): boolean {
  const { statusAppliedAtMs, runningSinceMs = statusAppliedAtMs } = task;
  const sinceMs = failingSinceMs(task) ?? Number.POSITIVE_INFINITY;
  return (
    sinceMs - createdAtMs <= CRASH_WINDOW_MS && statusAppliedAtMs - runningSinceMs < spec.update.monitorMs
  );
}
