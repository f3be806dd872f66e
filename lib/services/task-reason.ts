import type { Task } from '../domain/objects.ts';
import { killingDefaultText } from './stack-limits.ts';

/** Returns the reason why a task is not running or makes no progress; empty if there is no reason. */
export function taskReason(task: Task): string {
  const { error, message, state, waitsFor, hasClosedPorts } = task.status;
  if (error !== undefined && error !== '') return error + killingDefaultText(task);
  if (task.madeRoomFor !== undefined) return `preempted by ${task.madeRoomFor}, which has a higher priority`;
  if (task.withdrawnBecause !== undefined) return task.withdrawnBecause;
  return state === 'NEW' || state === 'PENDING' || waitsFor !== undefined || hasClosedPorts === true
    ? message
    : '';
}

/** Returns the agent's progress message while it prepares the task's image; otherwise an empty string. */
export function imageProgress({ status: { state, message } }: Task): string {
  // Until there is progress, the message repeats the state.
  return state === 'PREPARING' && message !== state.toLowerCase() ? message : '';
}

export function nodeMemoryError(node: string, exitCode = 0): string {
  return `task: killed because ${node} ran out of memory (exit code ${exitCode})`;
}
