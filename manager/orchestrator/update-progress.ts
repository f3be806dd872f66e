import { DEFAULT_UPDATE_DEADLINE_MS } from '../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type Task,
  type UpdatePolicy,
} from '../../lib/domain/objects.ts';
import { taskPlace } from '../../lib/identifiers.ts';
import { endedByItself, mayRestart } from '../../lib/services/restart-rule.ts';
import type { DirtyCheck } from '../store/core/outdated.ts';
import { endedWithin, groupSlots, isRunning, type Slot, slotPhase } from './slots.ts';

/**
 * The update state of a slot. clean: nothing to do. dirty: still to be updated. changing: its new task is starting or
 * in the delay after that, and counts towards the parallelism. retrying: its new task failed and is retried beside the
 * old one. stuck: its new task failed permanently beside the old one.
 */
export type SlotUpdateState = 'clean' | 'dirty' | 'changing' | 'retrying' | 'stuck';

export interface SlotProgress {
  readonly slot: Slot;
  readonly state: SlotUpdateState;
  /** True when the slot is or was part of the update. */
  readonly isPart: boolean;
  /** The time at which the slot's new task started or failed. */
  readonly settledAtMs?: number;
  /** The time at which the slot's new task counts as failed if it is not running. */
  readonly deadlineAtMs?: number;
  /** The slot's new task if it failed before it ran or within the monitor time. */
  readonly failed?: Task;
}

export function policyInForce(service: Service): UpdatePolicy {
  return service.updateStatus?.state === 'rollback_started' ? service.spec.rollback : service.spec.update;
}

/** Reports whether an update is in progress, neither finished nor paused. */
export function isUpdating(service: Service): boolean {
  const state = service.updateStatus?.state;
  return state === 'updating' || state === 'rollback_started';
}

/** Reports whether an update is paused until the user continues it. */
export function isPaused(service: Service): boolean {
  const state = service.updateStatus?.state;
  return state === 'paused' || state === 'rollback_paused';
}

/** Returns how long a new task is monitored: always longer than the delay (swarmkit `updater.go`). */
export function monitorMs(policy: UpdatePolicy): number {
  return policy.delayMs >= policy.monitorMs ? policy.delayMs + 1_000 : policy.monitorMs;
}

/** Returns the update state of every slot, except those in `skip`. */
export function measureProgress(
  service: Service,
  tasks: readonly Task[],
  isDirty: DirtyCheck,
  nowMs: number,
  skip: (slot: Slot) => boolean,
): readonly SlotProgress[] {
  const policy = policyInForce(service);
  const progress: SlotProgress[] = [];
  for (const slot of groupSlots(tasks).values()) {
    if (slot.tasks.length > 0 && !skip(slot))
      progress.push(measureSlot(service, policy, slot, isDirty, nowMs));
  }
  return progress;
}

function measureSlot(
  service: Service,
  policy: UpdatePolicy,
  slot: Slot,
  isDirty: DirtyCheck,
  nowMs: number,
): SlotProgress {
  const attempts = attemptsInSlot(service, slot);
  const isChanged = attempts.length > 0 && predecessorInSlot(service, slot) !== undefined;
  const decisive = decisiveAttempt(attempts);
  const settledAtMs =
    decisive === undefined ? undefined : (decisive.runningSinceMs ?? decisive.statusAppliedAtMs);
  const coming = comingTask(slot, isDirty);
  // Replacing a task that never ran does not extend the deadline.
  const awaited = decisive === undefined && isChanged ? attempts[0] : coming;
  const deadlineAtMs = awaited === undefined ? undefined : deadlineOf(service, policy, slot, awaited);
  const isLate = deadlineAtMs !== undefined && nowMs >= deadlineAtMs;
  const state = stateOfSlot(slot, isDirty, {
    isChanged,
    // A task that ran and then lost its node is not a failure of the update.
    isComing: coming !== undefined && !(isLate && decisive !== undefined),
    isSettled: settledAtMs !== undefined,
    isDelayOver: settledAtMs !== undefined && nowMs >= settledAtMs + policy.delayMs,
    lastAttempt: attempts.at(-1),
  });
  const isFailure =
    isChanged && decisive !== undefined && !isDone(decisive) && endedWithin(decisive, monitorMs(policy));
  const late = isLate && decisive === undefined ? (attempts.at(-1) ?? coming) : undefined;
  const failed = isFailure ? decisive : late;
  return {
    slot,
    state,
    isPart: isChanged || state !== 'clean',
    ...(isChanged && settledAtMs !== undefined ? { settledAtMs } : {}),
    ...(deadlineAtMs === undefined ? {} : { deadlineAtMs }),
    ...(failed === undefined ? {} : { failed }),
  };
}

/**
 * Returns when the task must be running; undefined for no limit. Excludes the time that the old task takes to stop, and
 * any time before the user's last change of the service.
 */
function deadlineOf(service: Service, policy: UpdatePolicy, slot: Slot, awaited: Task): number | undefined {
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = policy;
  if (deadlineMs === 0) return undefined;
  const stopMs = slot.tasks.map(({ spec }) => spec.drainMs + spec.container.stopGracePeriodMs);
  const sinceMs = Math.max(awaited.createdAtMs, service.updateStatus?.startedAtMs ?? 0);
  return sinceMs + deadlineMs + Math.max(0, ...stopMs);
}

/** Reports whether the program completed and must not restart, so that an early end is not a failure. */
function isDone(task: Task): boolean {
  return task.status.state === 'COMPLETE' && !mayRestart(task);
}

interface SlotFacts {
  readonly isChanged: boolean;
  readonly isComing: boolean;
  readonly isSettled: boolean;
  /** True when the delay after the new task is over. */
  readonly isDelayOver: boolean;
  readonly lastAttempt: Task | undefined;
}

function stateOfSlot(slot: Slot, isDirty: DirtyCheck, facts: SlotFacts): SlotUpdateState {
  // An empty slot is judged by its last task, which may have ended permanently with the old version.
  const current = slot.wanted.length > 0 ? slot.wanted : slot.tasks.slice(-1);
  const hasDirty = current.some(isDirty);
  const hasClean = current.some((task) => !isDirty(task));
  if (hasClean && (facts.isComing || (facts.isChanged && !facts.isSettled))) return 'changing';
  if (hasDirty && hasClean) return facts.isChanged ? 'retrying' : 'changing';
  if (!hasDirty) return facts.isChanged && !facts.isDelayOver ? 'changing' : 'clean';
  const { lastAttempt } = facts;
  const isSpent = facts.isChanged && lastAttempt !== undefined && !mayRestart(lastAttempt);
  if (isSpent) return 'stuck';
  return slotPhase(slot) === 'vacant' ? 'clean' : 'dirty';
}

/**
 * Returns the first up-to-date task that is still starting, even if it is older than the update: scaling a service
 * restarts its update, and a rollback may need tasks from the start of the update.
 */
function comingTask(slot: Slot, isDirty: DirtyCheck): Task | undefined {
  return slot.wanted.find(
    (task) =>
      task.runningSinceMs === undefined &&
      task.restarts === undefined &&
      !isTerminal(task.status.state) &&
      !isDirty(task) &&
      slot.tasks.some(({ specVersion }) => specVersion !== task.specVersion),
  );
}

/** Returns the slot's tasks with the new version since the update began, oldest first. */
function attemptsInSlot(service: Service, slot: Slot): readonly Task[] {
  const startedAtMs = service.updateStatus?.startedAtMs ?? 0;
  return slot.tasks.filter(
    (task) => task.specVersion === service.specVersion && task.createdAtMs >= startedAtMs,
  );
}

/** Returns the newest task of another version, which distinguishes an updated slot from a new one. */
function predecessorInSlot(service: Service, slot: Slot): Task | undefined {
  return slot.tasks.findLast((task) => task.specVersion !== service.specVersion);
}

/**
 * Returns the attempt that determines the result for the slot: the first that ran or ended by itself. Restarts do not
 * count, nor tasks that were stopped or lost before they ran.
 */
function decisiveAttempt(attempts: readonly Task[]): Task | undefined {
  return attempts.find((task) => task.runningSinceMs !== undefined || endedByItself(task));
}

/** Returns the ended tasks that an update still needs to judge the slot; the reaper keeps them. */
export function updateEvidence(service: Service, slot: Slot): readonly (Task | undefined)[] {
  if (!isUpdating(service)) return [];
  return [decisiveAttempt(attemptsInSlot(service, slot)), predecessorInSlot(service, slot)];
}

/** Returns a message about what blocks the update; undefined without an obstacle. */
export function obstacle(progress: readonly SlotProgress[], isDirty: DirtyCheck): string | undefined {
  for (const { slot, state } of progress) {
    if (state !== 'changing' && state !== 'retrying') continue;
    const waiting = slot.wanted.find(({ status }) => status.waitsFor === 'budget');
    if (waiting !== undefined) return `${taskPlace(waiting)} ${waiting.status.message}`;
    const coming = slot.wanted.findLast((task) => !isDirty(task) && !isRunning(task));
    if (coming === undefined) continue;
    const reason = waitingReason(coming);
    if (reason !== undefined) return `waiting for ${taskPlace(coming)}: ${reason}`;
    if (state === 'retrying') {
      const failed = slot.tasks.findLast((task) => !isDirty(task) && endedByItself(task));
      if (failed !== undefined) return `trying again after ${describeFailure(failed)}`;
    }
  }
  return undefined;
}

/** Returns why a task has no node or addresses yet, or what it waits for on its node. */
function waitingReason(task: Task): string | undefined {
  const { waitsFor, message } = task.status;
  if (waitsFor === 'sidecar' || waitsFor === 'port') return message;
  if (hasReached(task.status.state, 'ASSIGNED') || !isWanted(task)) return undefined;
  return task.status.error || undefined;
}

/** Describes a failure: `web.1 exited with code 3`. */
export function describeFailure(task: Task): string {
  const { state, error, message, container, health } = task.status;
  const place = taskPlace(task);
  const { exitCode = 0, oomKilled = false } = container ?? {};
  if (oomKilled) return `${place} was killed at its memory limit`;
  // An unhealthy container ends by its stop signal.
  if (state === 'FAILED' && exitCode > 0 && health !== 'unhealthy')
    return `${place} exited with code ${exitCode}`;
  const reason = isTerminal(state) ? error || message : '';
  return reason === '' || reason === 'failed' ? `${place} failed` : `${place} failed: ${reason}`;
}
