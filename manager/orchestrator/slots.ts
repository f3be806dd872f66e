import { newObject } from '../../lib/domain/new-object.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type RestartHistory,
  type Service,
  type Task,
} from '../../lib/domain/objects.ts';
import { type SlotKey, slotKeyOf } from '../../lib/identifiers.ts';
import { isReleasing } from '../../lib/services/release.ts';
import {
  endedByItself,
  failingSinceMs,
  MAX_REMEMBERED_RESTARTS,
  mayRestart,
} from '../../lib/services/restart-rule.ts';
import { labelsForTemplates } from '../../lib/services/task-template.ts';
import type { DecisionContext } from '../store/store.ts';

export interface Slot {
  readonly key: SlotKey;
  /** All tasks, including those marked for removal. */
  readonly all: readonly Task[];
  /** All tasks except those with desired state REMOVE, and stand-ins, which belong to `decideStandIns`. */
  readonly tasks: readonly Task[];
  readonly wanted: readonly Task[];
}

/** live: a task should run. spent: the last task ended and must not restart. vacant: the slot may be filled. */
export type SlotPhase = 'live' | 'spent' | 'vacant';

export function isRunning(task: Task): boolean {
  return task.status.state === 'RUNNING' && isWanted(task);
}

/** Reports whether the task cannot be running: it ended, or was stopped before any agent received it. */
export function hasStopped(task: Task): boolean {
  return isTerminal(task.status.state) || (!isWanted(task) && !hasReached(task.status.state, 'ASSIGNED'));
}

/** Returns when the task was created, or a later time if the clock was ahead then (future-times.ts). */
export function createdAtMsOf({ createdAtMs, updatedAtMs }: Task): number {
  return Math.min(createdAtMs, updatedAtMs || createdAtMs);
}

export function shutDown(task: Task): Task {
  return { ...task, desiredState: 'SHUTDOWN' };
}

export function markForRemoval(task: Task): Task {
  return { ...task, desiredState: 'REMOVE' };
}

/** The tasks must be sorted oldest first, as in the store. */
export function groupSlots(tasks: readonly Task[]): ReadonlyMap<SlotKey, Slot> {
  const slots = new Map<SlotKey, { key: SlotKey; all: Task[]; tasks: Task[]; wanted: Task[] }>();
  for (const task of tasks) {
    const key = slotKeyOf(task);
    let slot = slots.get(key);
    if (slot === undefined) {
      slot = { key, all: [], tasks: [], wanted: [] };
      slots.set(key, slot);
    }
    slot.all.push(task);
    if (task.standsInFor !== undefined) continue;
    if (task.desiredState !== 'REMOVE') slot.tasks.push(task);
    if (isWanted(task)) slot.wanted.push(task);
  }
  return slots;
}

export function hasCompleted({ tasks }: Slot): boolean {
  return tasks.some(({ status }) => status.state === 'COMPLETE');
}

export function slotPhase(slot: Slot): SlotPhase {
  if (slot.wanted.length > 0) return 'live';
  const newest = slot.tasks.at(-1);
  return newest === undefined || mayRestart(newest) ? 'vacant' : 'spent';
}

interface NewTask {
  readonly service: Service;
  /** 0 for a global service. */
  readonly slot: number;
  /** Empty unless the service is global. */
  readonly nodeId: string;
  /** READY delays the start until decideRestart promotes the task to RUNNING. */
  readonly desiredState: 'READY' | 'RUNNING';
  /** Why the task was created. */
  readonly message: string;
  readonly startNotBeforeMs?: number | undefined;
  /** True when the task takes over the resources of the other tasks in its slot, and starts after they have stopped. */
  readonly inPlace?: boolean;
  readonly mustListen?: boolean;
  readonly restarts?: RestartHistory | undefined;
  /** Absent for the current version of the service. */
  readonly taskVersion?: TaskVersion | undefined;
}

/** What a task runs: a version of the specification with its secrets and configs. */
export type TaskVersion = Pick<Task, 'spec' | 'specVersion' | 'files'>;

/** An empty array that all tasks share, to save memory in clusters with up to a million tasks. */
const NONE: readonly never[] = [];

function currentVersion({ spec, specVersion }: Service): TaskVersion {
  return { spec: spec.task, specVersion };
}

/** Creates a task in state NEW; the allocator then assigns addresses, and the scheduler a node. */
export function createTask(request: NewTask, context: DecisionContext): Task {
  const { service } = request;
  const { spec, specVersion, files } = request.taskVersion ?? currentVersion(service);
  return {
    kind: 'task',
    ...newObject(context),
    serviceId: service.id,
    serviceName: service.spec.name,
    slot: request.slot,
    nodeId: request.nodeId,
    spec,
    specVersion,
    // A task with dependencies is only promoted to RUNNING when they are met.
    desiredState: service.spec.dependsOn === undefined ? request.desiredState : 'READY',
    status: { state: 'NEW', timestampMs: context.nowMs, message: request.message },
    statusAppliedAtMs: context.nowMs,
    attachments: NONE,
    ports: NONE,
    ...(request.startNotBeforeMs === undefined ? {} : { startNotBeforeMs: request.startNotBeforeMs }),
    ...(request.inPlace === true ? { inPlace: true } : {}),
    ...(request.mustListen === true ? { mustListen: true } : {}),
    ...(files === undefined ? {} : { files }),
    ...(request.restarts === undefined ? {} : { restarts: request.restarts }),
    ...(service.unprovenImages && { unprovenImages: service.unprovenImages }),
    ...labelsForTemplates(spec, service.spec.labels),
  };
}

/**
 * Records whether the running tasks listen on the ports of the domains, because they may be gone when a new version
 * starts. Without running tasks, the last record stays. Returns the same object if nothing changes.
 */
export function withListening(service: Service, tasks: readonly Task[]): Service {
  const running = tasks.filter(isRunning);
  const isListening = running.some(({ status }) => status.hasClosedPorts === false);
  const { hasListened = false, ...others } = service;
  if (running.length === 0 || isListening === hasListened) return service;
  return isListening ? { ...others, hasListened: true } : others;
}

/** Reports whether new tasks of the current version only count as running once they listen. */
export function mustListen(service: Service): boolean {
  return service.hasListened === true && (service.updateStatus?.state === 'updating' || isReleasing(service));
}

/** A task that failed within this time after its start indicates a crash loop. */
const QUICK_FAILURE_MS = 10_000;

/** The limit of the back-off in a crash loop, unless the policy's own delay is longer. */
export const MAX_BACK_OFF_MS = 60_000;

const NO_HISTORY: RestartHistory = { count: 0, quickFailures: 0, recentAtMs: [] };

/** Reports whether the task ended by itself within `windowMs` after its start, by the managers' clock. */
export function endedWithin(task: Task, windowMs: number): boolean {
  if (!endedByItself(task)) return false;
  return task.runningSinceMs === undefined || task.statusAppliedAtMs - task.runningSinceMs < windowMs;
}

/** Returns the restart history for the task that replaces `ended` at `nowMs`. */
export function nextHistory(ended: Task, nowMs: number): RestartHistory {
  const history = ended.restarts ?? NO_HISTORY;
  const { maxAttempts, windowMs } = ended.spec.restart;
  const isQuick = ended.status.state !== 'COMPLETE' && endedWithin(ended, QUICK_FAILURE_MS);
  const remembered = Math.min(maxAttempts, MAX_REMEMBERED_RESTARTS);
  const countsInWindow = windowMs > 0 && remembered > 0;
  const sinceMs = failingSinceMs(ended);
  return {
    ...(sinceMs === undefined ? {} : { failingSinceMs: sinceMs }),
    count: history.count + 1,
    quickFailures: isQuick ? history.quickFailures + 1 : 0,
    recentAtMs: countsInWindow ? [...history.recentAtMs, nowMs].slice(-remembered) : [],
  };
}

/** Returns the policy's delay, doubled for each further quick failure in a row. Zero stays zero. */
export function restartDelayMs(ended: Task, history: RestartHistory): number {
  const { delayMs } = ended.spec.restart;
  const doublings = Math.max(0, history.quickFailures - 1);
  return Math.min(delayMs * 2 ** doublings, Math.max(delayMs, MAX_BACK_OFF_MS));
}
