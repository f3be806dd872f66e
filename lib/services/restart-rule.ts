import { DEFAULT_RESTART_POLICY } from '../defaults.ts';
import type { Task, TaskState } from '../domain/objects.ts';
import { MINUTE_MS } from '../text/units.ts';

/**
 * A task remembers at most this many restart times, to stay small. With a restart window, this also caps `maxAttempts`.
 */
export const MAX_REMEMBERED_RESTARTS = 1_000;

/** Crashes of one slot that are at most this far apart belong together. */
export const CRASH_WINDOW_MS = 10 * MINUTE_MS;
const AT_ONCE_MS = 10_000;

const ENDED_BY_ITSELF: readonly TaskState[] = ['COMPLETE', 'FAILED', 'REJECTED'];

/** Reports whether the program exited or failed to start, rather than being stopped or lost with its node. */
export function endedByItself({ status }: Task): boolean {
  return ENDED_BY_ITSELF.includes(status.state) && status.lostWithNode !== true;
}

/**
 * Reports whether the restart policy replaces an ended task. The result depends only on the task's final state, so it
 * never changes. The policy applies only when the program ended by itself: a task that was stopped or lost with its
 * node is always replaced, without using up an attempt.
 */
export function mayRestart(task: Task): boolean {
  if (!endedByItself(task)) return true;
  const { condition, maxAttempts, windowMs } = task.spec.restart;
  if (condition === 'none') return false;
  if (condition === 'on-failure' && task.status.state === 'COMPLETE') return false;
  if (maxAttempts === 0) return true;
  const { count, recentAtMs } = task.restarts ?? { count: 0, recentAtMs: [] };
  if (windowMs === 0) return count < maxAttempts;
  const windowStartMs = task.statusAppliedAtMs - windowMs;
  const recent = recentAtMs.filter((atMs) => atMs > windowStartMs).length;
  return recent < Math.min(maxAttempts, MAX_REMEMBERED_RESTARTS);
}

export function hasFailed(task: Task): boolean {
  return endedByItself(task) && task.status.state !== 'COMPLETE';
}

export function hasOwnDelay({ spec }: Task): boolean {
  return spec.restart.delayMs > DEFAULT_RESTART_POLICY.delayMs;
}

export const ENDS_AT_ONCE = 'the program ends at once, with the exit code 0';

/** A server that puts itself into the background ends at once with the exit code 0, again and again. */
export function endsAtOnce(task: Task, withinMs = AT_ONCE_MS): boolean {
  const ranMs = task.statusAppliedAtMs - (task.runningSinceMs ?? task.statusAppliedAtMs);
  return task.status.state === 'COMPLETE' && ranMs < withinMs && mayRestart(task) && !hasOwnDelay(task);
}

/** Returns when the series of crashes began that an ended task belongs to; undefined if it has not crashed. */
export function failingSinceMs(task: Task): number | undefined {
  if (!hasFailed(task) && !endsAtOnce(task)) return undefined;
  const { createdAtMs, statusAppliedAtMs, restarts } = task;
  const continues = statusAppliedAtMs - createdAtMs <= CRASH_WINDOW_MS;
  return (continues ? restarts?.failingSinceMs : undefined) ?? statusAppliedAtMs;
}
