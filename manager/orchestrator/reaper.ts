import { downSinceMs } from '../../lib/cluster/nodes.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../lib/defaults.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
} from '../../lib/domain/objects.ts';
import { activeJobVersions, openRuns } from '../../lib/schedules/runs.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { isGivenUp, outlastsNode } from './absent-nodes.ts';
import {
  createPass,
  isFull,
  nodesToCheck,
  type Pass,
  put,
  remove,
  type ServicePass,
  servicesToCheck,
  toDecision,
  wakeAt,
} from './pass.ts';
import { tasksNeededByUpdate } from './rollout/update-progress.ts';
import { groupSlots, hasStopped, type Slot } from './slots.ts';

/**
 * Deletes unneeded tasks: those marked for removal, once stopped, and the oldest ended tasks of each slot beyond the
 * cluster's history limit. On a node that is down, tasks stay until the node is removed or they are ORPHANED.
 */
export const decideReaper: Decide = (view, _context, focus) => {
  const pass = createPass();
  const limit = view.cluster?.spec.taskHistoryLimit ?? DEFAULT_CLUSTER_SPEC.taskHistoryLimit;
  for (const serviceId of servicesToCheck(pass, view, focus)) {
    const tasks = view.tasksOfService(serviceId);
    if (!tasks.some((task) => task.desiredState === 'REMOVE' || hasStopped(task))) continue;
    for (const task of tasks) {
      if (isFull(pass)) break;
      if (task.desiredState === 'REMOVE' && canRemove(view, task)) remove(pass, task);
    }
    const service = view.services.get(serviceId);
    if (service !== undefined) trimHistory(pass, view, service, tasks, limit);
  }
  return toDecision(pass);
};

function trimHistory(
  pass: Pass,
  view: StoreView,
  service: Service,
  tasks: readonly Task[],
  limit: number,
): void {
  if (!tasks.some(hasStopped)) return;
  for (const slot of groupSlots(tasks).values()) {
    for (const task of tasksOverLimit(view, service, slot, limit)) {
      if (isFull(pass)) return;
      remove(pass, task);
    }
  }
}

function canRemove(view: StoreView, task: Task): boolean {
  return (
    isTerminal(task.status.state) ||
    !hasReached(task.status.state, 'ASSIGNED') ||
    !view.nodes.has(task.nodeId)
  );
}

function tasksOverLimit(view: StoreView, service: Service, slot: Slot, limit: number): readonly Task[] {
  const stopped = slot.tasks.filter(hasStopped);
  if (stopped.length === 0) return stopped;
  if (isPerNode(service.spec.mode) && !view.nodes.has(String(slot.key))) {
    // The result of a run also depends on its tasks on removed nodes.
    return stopped.filter((task) => !openRuns(service).some((run) => run.specVersion === task.specVersion));
  }
  if (stopped.length <= limit) return [];
  const firstCrashes = limit >= MIN_LIMIT_FOR_FIRST_CRASHES ? startOfCrashLoop(slot) : [];
  const excess = stopped.filter((task) => !firstCrashes.includes(task)).slice(0, stopped.length - limit);
  const ofListedRuns = limit > 0 ? lastTasksOfRuns(service, slot) : [];
  // An update in progress needs these tasks to determine the state of the slot.
  const neededByUpdate = tasksNeededByUpdate(service, slot);
  // The last task of an empty slot shows whether the slot may be filled again.
  const lastTask = slot.wanted.length === 0 ? slot.tasks.at(-1) : undefined;
  return excess.filter(
    (task) =>
      task !== lastTask &&
      !neededByUpdate.includes(task) &&
      !ofListedRuns.includes(task) &&
      !slot.wanted.includes(task) &&
      !isCompletedJobTask(service, task),
  );
}

/** The start of a crash loop takes up to two places in the history, and the latest crash needs another. */
const MIN_LIMIT_FOR_FIRST_CRASHES = 3;

/**
 * Returns the tasks whose logs most likely show the cause of a crash loop: the first that failed soon after its start,
 * and the failed task that it replaced.
 */
function startOfCrashLoop({ tasks }: Slot): readonly Task[] {
  const first = tasks.findLastIndex(({ restarts }) => (restarts?.quickFailures ?? 0) === 0);
  if (first < 0 || first === tasks.length - 1) return [];
  const from = tasks[first]?.restarts === undefined ? first : Math.max(0, first - 1);
  return tasks.slice(from, first + 1).filter(({ status }) => status.state === 'FAILED');
}

/** Returns the last task of each run that `service runs` lists, because a log is deleted with its task. */
function lastTasksOfRuns({ runs }: Service, { tasks }: Slot): readonly Task[] {
  return (runs?.items ?? []).flatMap(
    (run) => tasks.findLast(({ specVersion }) => specVersion === run.specVersion) ?? [],
  );
}

/** Reports whether the task completed a current run of a job; without this record, the work would be repeated. */
function isCompletedJobTask(service: Service, { status, specVersion }: Task): boolean {
  if (status.state !== 'COMPLETE' || jobOf(service.spec) === undefined) return false;
  return activeJobVersions(service).includes(specVersion);
}

/** After this time, a node that is down is not expected back (swarmkit dispatcher: `defaultNodeDownPeriod`). */
export const NODE_DOWN_BEFORE_ORPHANS_MS = 24 * 3_600_000;

/** Marks the tasks of a node that was removed, or down for a day, as ORPHANED: their end will never be reported. */
export const decideOrphans: Decide = (view, context, focus) => {
  const { nowMs } = context;
  const pass = createPass();
  for (const nodeId of nodesToCheck(pass, view, focus)) {
    const node = view.nodes.get(nodeId);
    if (node !== undefined && node.status.state !== 'down') continue;
    const orphanedAtMs = node === undefined ? nowMs : downSinceMs(node) + NODE_DOWN_BEFORE_ORPHANS_MS;
    const reason = node === undefined ? 'its node was removed' : 'its node has been down for 24 hours';
    for (const task of view.tasksOfNode(nodeId)) {
      if (isFull(pass)) break;
      if (isTerminal(task.status.state) || !hasReached(task.status.state, 'ASSIGNED')) continue;
      if (node !== undefined && isKeptForReturn({ pass, view, context }, task, node)) continue;
      if (nowMs >= orphanedAtMs) put(pass, orphaned(task, nowMs, reason));
      else wakeAt(pass, orphanedAtMs);
    }
  }
  return toDecision(pass);
};

/** Reports whether the service keeps the task until the node returns, even after more than a day. */
function isKeptForReturn(scope: Omit<ServicePass, 'service'>, task: Task, node: Node): boolean {
  const service = scope.view.services.get(task.serviceId);
  if (service === undefined || !isWanted(task)) return false;
  return !isGivenUp({ ...scope, service }, node, task) || outlastsNode({ ...scope, service }, task, node);
}

function orphaned(task: Task, nowMs: number, reason: string): Task {
  return {
    ...task,
    status: { ...task.status, state: 'ORPHANED', timestampMs: nowMs, message: reason },
    statusAppliedAtMs: nowMs,
  };
}

/** Deletes the revisions of removed services. */
export const decideRevisions: Decide = (view, _context, focus) => {
  const pass = createPass();
  for (const serviceId of servicesToCheck(pass, view, focus)) {
    if (view.services.has(serviceId) || isFull(pass)) continue;
    for (const revision of view.revisionsOfService(serviceId)) remove(pass, revision);
  }
  return toDecision(pass);
};
