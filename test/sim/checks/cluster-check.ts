import assert from 'node:assert/strict';
import { type Change, hasReached, isTerminal, type Service, type Task } from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { mayKeepGlobalTask, needsGlobalTask } from '../../../manager/orchestrator/global.ts';
import { isPrepared } from '../../../manager/orchestrator/rollout/succession.ts';
import { activePolicy } from '../../../manager/orchestrator/rollout/update-progress.ts';
import { groupSlots, isRunning, type Slot } from '../../../manager/orchestrator/slots.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { CHANGE_RULES } from './change-rules.ts';
import { createFreshStart } from './fresh-start.ts';
import { createPresent, type Moment } from './present.ts';
import { createRunCheck } from './run-check.ts';
import { SERVICE_RULES } from './service-rules.ts';
import { createUpdateCheck } from './update-check.ts';

/** Checks the replicated state, and reports an error as soon as a guarantee is broken. */
export interface ClusterCheck {
  /** Called when a manager applies an entry. Each entry is checked once, on the first manager that applies it. */
  noteApplied(view: StoreView, changes: readonly Change[], index: number): void;
  /** Called with changes of the update controller. The parallelism only limits tasks that it creates. */
  noteUpdates(changes: readonly Change[]): void;
  /** Called when an agent starts the container of a task. */
  noteStarted(taskId: string, nodeId: string): void;
  /** Called when a node begins to leave the swarm. */
  noteLeaving(nodeId: string): void;
  /** Called when all machines lose power. */
  noteAllDown(): void;
  /** Called when an agent stops a task, although the managers have not confirmed that no node sends it connections. */
  noteUnconfirmedStop(): void;
  /** Called after the last fault. From then on, every stop must be confirmed. */
  expectCalm(): void;
  noteWrongClock(durationMs: number): void;
  counts(): ClusterCounts;
}

/** The numbers of checked events. */
export interface ClusterCounts {
  readonly entries: number;
  readonly tasks: number;
  readonly replaced: number;
  readonly containers: number;
  /** Tasks that were stopped for others with a higher priority. */
  readonly evictions: number;
  /** Tasks that had to wait because of a disruption budget. */
  readonly 'held back': number;
  /** Starts of tasks that had to wait for other services. */
  readonly 'ordered starts': number;
  /** Canary and blue-green updates by result. */
  readonly promoted: number;
  readonly withdrawn: number;
  /** Runs of services with a schedule, including missed ones. */
  readonly 'scheduled runs': number;
  readonly 'missed runs': number;
  readonly 'deploy commands': number;
}

function tasksIn(changes: readonly Change[]): ReadonlyMap<string, Task> {
  const tasks = new Map<string, Task>();
  for (const change of changes) {
    if (change.kind === 'put' && change.object.kind === 'task') tasks.set(change.object.id, change.object);
  }
  return tasks;
}

/** Creates a check that passes errors to `fail`. */
export function createClusterCheck(nowMs: () => number, fail: (error: Error) => void): ClusterCheck {
  let checkedIndex = 0;
  let entries = 0;
  const present = createPresent();
  const seen = new Map<string, Task>();
  const madeByUpdate = new Set<string>();
  const containers = new Map<string, string>();
  const freshStart = createFreshStart();
  const runCheck = createRunCheck(nowMs);
  const updateCheck = createUpdateCheck(madeByUpdate);
  const releases = new Map<string, string>();
  const ended = { promoted: 0, withdrawn: 0 };
  const seenOf = { evictions: 0, 'held back': 0, 'ordered starts': 0 };
  let hasNoProblems = false;

  const noteRelease = ({ id, release }: Service): void => {
    const state = release?.state ?? '';
    if ((state === 'promoted' || state === 'withdrawn') && releases.get(id) !== state) ended[state] += 1;
    releases.set(id, state);
  };
  const check = (view: StoreView, changes: readonly Change[]): void => {
    const updated = new Map<string, number>();
    const made = new Map<string, Task[]>();
    const stopped: Task[] = [];
    const entryTasks = tasksIn(changes);
    for (const change of changes) {
      const previous = present.apply(change);
      if (change.kind === 'put') freshStart.noteWritten(change.object);
      if (change.kind === 'put' && change.object.kind === 'service') {
        noteRelease(change.object);
        runCheck.noteStored(change.object);
        updateCheck.noteStored(change.object);
      }
      if (change.kind !== 'put' || change.object.kind !== 'task') continue;
      const task = change.object;
      for (const rule of CHANGE_RULES) rule(present, previous, task, entryTasks, view.services);
      for (const kind of eventsOf(present, previous, task)) seenOf[kind] += 1;
      const before = seen.get(task.id);
      checkTask(before, task);
      if (before?.desiredState === 'RUNNING' && task.desiredState === 'SHUTDOWN') stopped.push(task);
      if (before === undefined) {
        if (madeByUpdate.has(task.id)) updated.set(task.serviceId, task.createdAtMs);
        made.set(task.serviceId, [...(made.get(task.serviceId) ?? []), task]);
      }
      seen.set(task.id, task);
    }
    for (const task of stopped) checkSuccessor(view, task);
    updateCheck.check(view);
    checkAddresses(view);
    checkPorts(view);
    for (const [serviceId, tasks] of made) {
      const service = view.services.get(serviceId);
      if (service !== undefined) for (const rule of SERVICE_RULES) rule(view, service, tasks);
    }
    for (const [serviceId, atMs] of updated) {
      const service = view.services.get(serviceId);
      if (service !== undefined) checkParallelism(view, service, madeByUpdate, atMs);
    }
  };
  const guarded = (step: () => void): void => {
    try {
      step();
    } catch (thrown) {
      fail(thrown as Error);
    }
  };

  return {
    noteUpdates: (changes) => {
      for (const change of changes) {
        if (change.kind !== 'put' || change.object.kind !== 'task') continue;
        if (!seen.has(change.object.id)) madeByUpdate.add(change.object.id);
      }
    },
    noteApplied: (view, changes, index) => {
      if (index <= checkedIndex) return;
      checkedIndex = index;
      entries++;
      guarded(() => check(view, changes));
    },
    noteStarted: (taskId, nodeId) => {
      const before = containers.get(taskId);
      guarded(() => {
        assert.ok(before === undefined || before === nodeId, `task ${taskId} runs on two nodes`);
        freshStart.noteStarted(present, taskId);
        const task = present.tasks.get(taskId);
        runCheck.noteStarted(present.services.get(task?.serviceId ?? ''), task);
      });
      containers.set(taskId, nodeId);
    },
    noteWrongClock: runCheck.noteWrongClock,
    noteLeaving: (nodeId) => freshStart.noteLeaving(present, nodeId),
    noteAllDown: () => freshStart.noteAllDown(present),
    noteUnconfirmedStop: () => {
      if (hasNoProblems) fail(new Error('a task is stopped before all nodes stopped sending it connections'));
    },
    expectCalm: () => {
      hasNoProblems = true;
    },
    counts: () => ({
      ...seenOf,
      ...ended,
      ...runCheck.counts(),
      entries,
      tasks: seen.size,
      replaced: madeByUpdate.size,
      containers: containers.size,
    }),
  };
}

type Event = 'evictions' | 'held back' | 'ordered starts';

/** Returns the countable events in a change of a task. */
function eventsOf({ services }: Moment, before: Task | undefined, task: Task): readonly Event[] {
  const isHeldBack = task.status.waitsFor === 'budget' && before?.status.waitsFor !== 'budget';
  const isStart = task.desiredState === 'RUNNING' && before?.desiredState === 'READY';
  return [
    ...(task.madeRoomFor !== undefined && before?.madeRoomFor === undefined ? (['evictions'] as const) : []),
    ...(isHeldBack ? (['held back'] as const) : []),
    ...(isStart && services.get(task.serviceId)?.spec.dependsOn !== undefined
      ? (['ordered starts'] as const)
      : []),
  ];
}

/** A task stays on its node, and its state only moves forward. A task that still waits for room may move. */
function checkTask(before: Task | undefined, task: Task): void {
  if (before === undefined) return;
  const isFree = before.nodeId === '' || before.awaitsRoom === true;
  const stays = isFree || before.nodeId === task.nodeId;
  assert.ok(stays, `task ${task.id} moved from ${before.nodeId} to ${task.nodeId}`);
  const { state } = task.status;
  assert.ok(
    hasReached(state, before.status.state),
    `task ${task.id} went from ${before.status.state} to ${state}`,
  );
  const isForward = hasReached(task.desiredState, before.desiredState);
  assert.ok(isForward, `task ${task.id} changes to ${task.desiredState} after ${before.desiredState}`);
}

/**
 * A running task is only stopped after another task of its slot has its image and can start immediately. This excludes
 * evicted tasks, surplus tasks, and tasks that may not stay on their node.
 */
function checkSuccessor(view: StoreView, task: Task): void {
  const service = view.services.get(task.serviceId);
  const node = view.nodes.get(task.nodeId);
  if (task.status.state !== 'RUNNING' || service === undefined || node === undefined) return;
  // The next run of a job starts immediately.
  if (isJob(service.spec.mode)) return;
  if (node.status.state === 'down' || node.spec.availability === 'drain') return;
  // The managers decided before the same entry changed the labels of the node.
  if (node.updatedAtMs === task.updatedAtMs) return;
  const isPlacedByNode = service.spec.mode.kind === 'global';
  if (isPlacedByNode && !mayKeepGlobalTask(service, node, createPlacementCheck())) return;
  if (task.status.message.startsWith('stopped by the managers')) return;
  const slot = groupSlots(view.tasksOfService(service.id)).get(task.slot > 0 ? task.slot : task.nodeId);
  // A rollback to a version that has run to its end starts nothing.
  if (slot?.tasks.some((other) => other.specVersion > task.specVersion && !mayRestart(other))) return;
  // One entry can stop both, if a task with a higher priority replaces the successor.
  const isEvicted = (other: Task) => other.id !== task.id && other.slot === task.slot && isPrepared(other);
  const evicted = view
    .tasksOfService(service.id)
    .filter(({ updatedAtMs }) => updatedAtMs === task.updatedAtMs);
  const isReady = slot?.wanted.some(isPrepared) === true || evicted.some(isEvicted);
  assert.ok(isReady, `task ${task.id} of ${service.spec.name} is stopped before its successor has its image`);
}

function takeOnce(taken: Map<string, string>, key: string, holder: string): void {
  const other = taken.get(key);
  assert.ok(other === undefined, `${key} belongs to ${other} and to ${holder}`);
  taken.set(key, holder);
}

function takeBoth(
  taken: Map<string, string>,
  held: { readonly address: string; readonly address6?: string },
  holder: string,
): void {
  takeOnce(taken, `address ${held.address}`, holder);
  if (held.address6 !== undefined) takeOnce(taken, `address ${held.address6}`, holder);
}

function checkAddresses(view: StoreView): void {
  const taken = new Map<string, string>();
  for (const node of view.nodes.values()) {
    if (node.routerAddress !== '') takeOnce(taken, `address ${node.routerAddress}`, `node ${node.id}`);
  }
  for (const service of view.services.values()) {
    for (const vip of service.endpoint?.vips ?? []) takeBoth(taken, vip, `service ${service.id}`);
  }
  for (const task of view.tasks.values()) {
    if (isTerminal(task.status.state)) continue;
    for (const attachment of task.attachments) takeBoth(taken, attachment, `task ${task.id}`);
  }
  for (const attachment of view.attachments.values()) {
    if (attachment.address !== '') takeBoth(taken, attachment, `container ${attachment.containerId}`);
  }
}

/** A task that waits for room or for the place of another one, or was cancelled before it started, uses no ports yet. */
function hasNotBegun({ inPlace, desiredState, status }: Task): boolean {
  if (!hasReached(status.state, 'ASSIGNED')) return true;
  return inPlace === true && desiredState !== 'RUNNING' && !hasReached(status.state, 'STARTING');
}

function checkPorts(view: StoreView): void {
  const taken = new Map<string, string>();
  for (const service of view.services.values()) {
    for (const { publishMode, protocol, publishedPort } of service.endpoint?.ports ?? []) {
      if (publishMode !== 'ingress') continue;
      takeOnce(taken, `published port ${publishedPort}/${protocol}`, `service ${service.id}`);
    }
  }
  for (const task of view.tasks.values()) {
    if (isTerminal(task.status.state) || task.nodeId === '' || hasNotBegun(task)) continue;
    for (const { publishMode, protocol, publishedPort } of task.ports) {
      if (publishMode !== 'host') continue;
      takeOnce(taken, `port ${publishedPort}/${protocol} of node ${task.nodeId}`, `task ${task.id}`);
    }
  }
}

/** Checks how many slots an update has stopped or duplicated, and not restored yet for the time of its delay. */
function checkParallelism(
  view: StoreView,
  service: Service,
  madeByUpdate: ReadonlySet<string>,
  nowMs: number,
): void {
  const { parallelism, delayMs } = activePolicy(service);
  if (parallelism === 0) return;
  const isComing = (task: Task): boolean =>
    madeByUpdate.has(task.id) &&
    task.specVersion === service.specVersion &&
    task.runningSinceMs === undefined &&
    !isTerminal(task.status.state);
  const placement = createPlacementCheck();
  // Tasks on a node that accepts no tasks of a global service are not part of its update.
  const isOpen = ({ key }: Slot): boolean => {
    const node = typeof key === 'string' ? view.nodes.get(key) : undefined;
    return typeof key === 'number' || (node !== undefined && needsGlobalTask(service, node, placement));
  };
  const slots = [...groupSlots(view.tasksOfService(service.id)).values()].filter(isOpen);
  const isInDelay = ({ tasks }: Slot): boolean => {
    const first = tasks.find(({ specVersion }) => specVersion === service.specVersion);
    if (first === undefined || first === tasks[0] || !madeByUpdate.has(first.id) || !isRunning(first))
      return false;
    const isOfUpdate = first.createdAtMs >= (service.updateStatus?.startedAtMs ?? nowMs);
    return isOfUpdate && nowMs < (first.runningSinceMs ?? 0) + delayMs;
  };
  const coming = slots.filter((slot) => slot.wanted.some(isComing) || isInDelay(slot)).length;
  assert.ok(
    coming <= parallelism,
    `the update of ${service.spec.name} changes ${coming} slots at a time, but only ${parallelism} may change`,
  );
}
