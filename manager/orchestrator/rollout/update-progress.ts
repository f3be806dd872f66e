import { DISK_FAULT_TEXTS, nodeName } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_UPDATE_DEADLINE_MS, MAX_LISTEN_WAIT_MS } from '../../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
  type UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { taskPlace } from '../../../lib/identifiers.ts';
import { isWatchedUpdate } from '../../../lib/services/load-windows.ts';
import { endedByItself, mayRestart } from '../../../lib/services/restart-rule.ts';
import { stopGraceMsOf } from '../../../lib/services/sidecars.ts';
import { killingDefaultText } from '../../../lib/services/stack-limits.ts';
import type { OutdatedCheck } from '../../rules/versions/outdated.ts';
import type { ServicePass } from '../pass.ts';
import {
  createdAtMsOf,
  groupSlots,
  hasStopped,
  isRunning,
  mustListen,
  type Slot,
  slotPhase,
} from '../slots.ts';
import {
  awaitReport,
  CATCH_UP_REASON,
  endedWhileMonitored,
  isCatchingUp,
  type MissingReport,
  unknownRequests,
} from './interruptions.ts';

/**
 * The update state of a slot. `up-to-date`: nothing to do. `outdated`: still to be updated. `changing`: the new task is
 * starting, or the update delay after its start has not passed; the slot counts towards the parallelism. `retrying`:
 * the new task failed and is retried while the old task runs. `stuck`: the new task failed permanently while the old
 * task runs.
 */
export type SlotUpdateState = 'up-to-date' | 'outdated' | 'changing' | 'retrying' | 'stuck';

export interface SlotProgress {
  readonly slot: Slot;
  readonly state: SlotUpdateState;
  /** True when the slot is or was part of the update. */
  readonly isInUpdate: boolean;
  /** The time at which the slot's new task started or failed. */
  readonly settledAtMs?: number;
  /** The time at which the slot's new task counts as failed if it is not running. */
  readonly deadlineAtMs?: number;
  /** The slot's new task if it failed before it ran or within the monitor time. */
  readonly failed?: Task;
}

export function activePolicy(service: Service): UpdatePolicy {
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

/** Returns the update state of every slot, except the slots for which `shouldSkip` returns true. */
export function measureProgress(
  scope: ServicePass,
  tasks: readonly Task[],
  isOutdated: OutdatedCheck,
  shouldSkip: (slot: Slot) => boolean,
): readonly SlotProgress[] {
  const { service } = scope;
  const progress: SlotProgress[] = [];
  const isFromZero =
    mustListen(service) &&
    tasks.every(
      ({ specVersion, desiredState }) => specVersion === service.specVersion || desiredState === 'REMOVE',
    );
  for (const slot of groupSlots(tasks).values()) {
    if (slot.tasks.length > 0 && !shouldSkip(slot))
      progress.push(measureSlot(scope, slot, isOutdated, isFromZero));
  }
  return progress;
}

function measureSlot(
  scope: ServicePass,
  slot: Slot,
  isOutdated: OutdatedCheck,
  isFromZero: boolean,
): SlotProgress {
  const { service } = scope;
  const { nowMs } = scope.context;
  const policy = activePolicy(service);
  const attempts = attemptsInSlot(service, slot);
  // A slot that is only added does not hold an update up, unless all are.
  const isJudged = isFromZero || predecessorInSlot(service, slot) !== undefined;
  const isChanged = attempts.length > 0 && isJudged;
  const decisive = decisiveAttempt(attempts);
  const settledAtMs =
    decisive === undefined ? undefined : (decisive.runningSinceMs ?? decisive.statusAppliedAtMs);
  const starting = startingTask(slot, isOutdated, isFromZero);
  // Replacing a task that never ran does not extend the deadline.
  const awaited = decisive === undefined && isChanged ? attempts[0] : starting;
  const deadlineAtMs = awaited === undefined ? undefined : deadlineOf(service, policy, slot, awaited);
  const isLate = deadlineAtMs !== undefined && nowMs >= deadlineAtMs;
  const state = stateOfSlot(slot, isOutdated, {
    isChanged,
    // A task that ran and then lost its node is not a failure of the update.
    isStarting: starting !== undefined && !(isLate && decisive !== undefined),
    isSettled: settledAtMs !== undefined,
    isDelayOver: settledAtMs !== undefined && nowMs >= settledAtMs + policy.delayMs,
    lastAttempt: attempts.at(-1),
  });
  const isFailure =
    isChanged &&
    decisive !== undefined &&
    !isDone(decisive) &&
    endedWhileMonitored(scope, decisive, monitorMs(policy));
  const late = isLate && decisive === undefined ? (attempts.at(-1) ?? starting) : undefined;
  const failed = isFailure ? decisive : late;
  return {
    slot,
    state,
    isInUpdate: isChanged || state !== 'up-to-date',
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
  const stopMs = slot.tasks.map(({ spec }) => spec.drainMs + stopGraceMsOf(spec));
  const sinceMs = Math.max(createdAtMsOf(awaited), service.updateStatus?.startedAtMs ?? 0);
  return sinceMs + deadlineMs + Math.max(0, ...stopMs) + listenWaitMs(slot.wanted);
}

/** Returns the time that a deadline allows for tasks that wait for a port, and then run without it. */
export function listenWaitMs(tasks: readonly Task[]): number {
  const isWaiting = tasks.some((task) => task.status.waitsFor === 'port' && task.mustListen !== true);
  return isWaiting ? MAX_LISTEN_WAIT_MS : 0;
}

/** Reports whether the program completed and must not restart, so that an early end is not a failure. */
function isDone(task: Task): boolean {
  return task.status.state === 'COMPLETE' && !mayRestart(task);
}

interface SlotFacts {
  /** True when the update has created a task in a slot that had another version. */
  readonly isChanged: boolean;
  readonly isStarting: boolean;
  /** True when a new task has run, or has ended by itself. */
  readonly isSettled: boolean;
  /** True when the delay after the new task is over. */
  readonly isDelayOver: boolean;
  readonly lastAttempt: Task | undefined;
}

function stateOfSlot(slot: Slot, isOutdated: OutdatedCheck, facts: SlotFacts): SlotUpdateState {
  // An empty slot is judged by its last task, which may have ended permanently with the old version.
  const current = slot.wanted.length > 0 ? slot.wanted : slot.tasks.slice(-1);
  const hasOutdated = current.some(isOutdated);
  const hasUpToDate = current.some((task) => !isOutdated(task));
  if (hasUpToDate && (facts.isStarting || (facts.isChanged && !facts.isSettled))) return 'changing';
  if (hasOutdated && hasUpToDate) {
    // With start-first, the delay begins while the old task still runs.
    const isInDelay = !facts.isDelayOver && current.some((task) => !isOutdated(task) && isRunning(task));
    return facts.isChanged && !isInDelay ? 'retrying' : 'changing';
  }
  if (!hasOutdated) return facts.isChanged && !facts.isDelayOver ? 'changing' : 'up-to-date';
  const { lastAttempt } = facts;
  const isSpent = facts.isChanged && lastAttempt !== undefined && !mayRestart(lastAttempt);
  if (isSpent) return 'stuck';
  return slotPhase(slot) === 'vacant' ? 'up-to-date' : 'outdated';
}

/**
 * Returns the first up-to-date task that is still starting, even if it is older than the update. That happens when
 * scaling restarts the update, or when a rollback reuses a task from the start of the update.
 */
function startingTask(slot: Slot, isOutdated: OutdatedCheck, isFromZero: boolean): Task | undefined {
  return slot.wanted.find(
    (task) =>
      task.runningSinceMs === undefined &&
      task.restarts === undefined &&
      !isTerminal(task.status.state) &&
      !isOutdated(task) &&
      (isFromZero || slot.tasks.some(({ specVersion }) => specVersion !== task.specVersion)),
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
 * Returns the attempt that determines the result for the slot. Restarts do not count, and neither do tasks that were
 * stopped or lost before they ran. One that was lost later counts only until its replacement runs.
 */
function decisiveAttempt(attempts: readonly Task[]): Task | undefined {
  const first = attempts.find((task) => task.runningSinceMs !== undefined || endedByItself(task));
  if (first === undefined || endedByItself(first)) return first;
  const started = attempts.filter((task) => task.runningSinceMs !== undefined);
  return started.find(endedByItself) ?? started.at(-1);
}

/** Returns why an update whose monitor time ended at `doneAtMs` lacks the reports for a result. */
export function missingReports(
  scope: ServicePass,
  progress: readonly SlotProgress[],
  doneAtMs: number,
): MissingReport | undefined {
  const { view, service } = scope;
  const attempts = progress.flatMap(({ slot }) => attemptsInSlot(service, slot));
  const isSeen = (task: Task) =>
    endedByItself(task) || (isRunning(task) && view.nodes.get(task.nodeId)?.status.state === 'ready');
  const isInterrupted = isCatchingUp(scope, service.updateStatus?.startedAtMs ?? 0, doneAtMs);
  if (attempts.length > 0 && !attempts.some(isSeen)) {
    const reason = 'no new task runs on a node that can be reached';
    return isInterrupted ? { kind: 'wait', reason } : awaitReport(scope, doneAtMs, reason);
  }
  if (isInterrupted) return { kind: 'wait', reason: CATCH_UP_REASON };
  return isWatchedUpdate(service) ? unknownRequests(scope, doneAtMs) : undefined;
}

/** Returns the ended tasks that an update still needs to judge the slot; the reaper keeps them. */
export function tasksNeededByUpdate(service: Service, slot: Slot): readonly (Task | undefined)[] {
  if (!isUpdating(service)) return [];
  return [decisiveAttempt(attemptsInSlot(service, slot)), predecessorInSlot(service, slot)];
}

/** Returns a message about what blocks the update; undefined without an obstacle. */
export function blockingReason(
  progress: readonly SlotProgress[],
  isOutdated: OutdatedCheck,
  nodes: ReadonlyMap<string, Node>,
): string | undefined {
  for (const { slot, state } of progress) {
    if (state !== 'changing' && state !== 'retrying') continue;
    const waiting = slot.wanted.find(({ status }) => status.waitsFor === 'budget');
    if (waiting !== undefined) return `${taskPlace(waiting)} ${waiting.status.message}`;
    const starting = slot.wanted.findLast((task) => !isOutdated(task) && !isRunning(task));
    if (starting === undefined) continue;
    const reason = waitingReason(starting);
    if (reason !== undefined) return `waiting for ${taskPlace(starting)}: ${reason}`;
    if (state === 'retrying') {
      const failed = slot.tasks.findLast((task) => !isOutdated(task) && endedByItself(task));
      if (failed !== undefined) return `trying again after ${describeFailure(failed)}`;
    }
  }
  return diskReason(nodes, progress);
}

/** Names a broken disk on which a task of the update has to start or stop. */
function diskReason(nodes: ReadonlyMap<string, Node>, progress: readonly SlotProgress[]): string | undefined {
  for (const task of progress.flatMap(({ slot, state }) => (state === 'changing' ? slot.tasks : []))) {
    const node = nodes.get(task.nodeId);
    const fault = node?.description?.diskFault;
    if (node !== undefined && fault !== undefined && !hasStopped(task) && !isRunning(task))
      return `waiting for ${taskPlace(task)}: the disk of node ${nodeName(node)} ${DISK_FAULT_TEXTS[fault.kind]}`;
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
  const taskLabel = taskPlace(task);
  const { exitCode = 0, oomKilled = false } = container ?? {};
  if (container?.wasNodeFull) return `${taskLabel} was killed because its node ran out of memory`;
  if (oomKilled) return `${taskLabel} was killed at its memory limit${killingDefaultText(task)}`;
  // An unhealthy container ends by its stop signal.
  if (state === 'FAILED' && exitCode > 0 && health !== 'unhealthy')
    return `${taskLabel} exited with code ${exitCode}`;
  const reason = isTerminal(state) ? error || message : '';
  return reason === '' || reason === 'failed' ? `${taskLabel} failed` : `${taskLabel} failed: ${reason}`;
}
