import { join } from 'node:path';
import { compareTaskStates, isTerminal, type Task, type TaskStatus } from '../../../lib/domain/objects.ts';
import { describeError, tryOr } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isSidecar, type SidecarTask } from '../../../lib/services/sidecar-task.ts';
import { isBuildContainerId, isLocalContainerId } from '../../containers/core/container-ids.ts';
import type { ContainerState } from '../../containers/executor/executor.ts';
import type { Health } from '../../launch/supervisor/core/health.ts';
import { configOf } from '../../launch/supervisor/core/image-defaults.ts';
import type { HealthProbe } from '../../launch/supervisor/health-pump.ts';
import { createSupervisor, type Supervisor } from '../../launch/supervisor/supervisor.ts';
import type { AssignedTasks } from '../session/session.ts';
import {
  imageOf,
  isWanted,
  newRecord,
  nextSidecarStep,
  observe,
  type TaskRecord,
  volumesOf,
  volumeUser,
} from './core/task-record.ts';
import { nextStep } from './core/task-step.ts';
import { addSidecars, connectSidecars, driveRelated, restartAtMs } from './sidecars.ts';
import { type PerformedStep, perform, watchHealth } from './task-effects.ts';
import {
  createTaskFiles,
  probeSettingsOf,
  stopSignalOf,
  taskLogPath,
  type WorkerContext,
  type WorkerDependencies,
} from './worker-context.ts';

export interface TaskContainer {
  readonly task: Task;
  readonly container: ContainerState;
  /** The image that the task was prepared with; empty when an older version prepared it. */
  readonly imageId: string;
  readonly health: Health | null;
  readonly healthLog: readonly HealthProbe[];
  readonly volumeFolders: ReadonlyMap<string, string>;
  readonly stopSignal: number;
  /** True when the container was removed, and only its log and exit status are left. */
  readonly isGone: boolean;
}

export interface Worker {
  /** Replaces the assigned tasks: starts new tasks, updates changed tasks, and stops missing tasks. */
  assign(assigned: AssignedTasks): void;
  statuses(): ReadonlyMap<string, TaskStatus>;
  tasks(): readonly Task[];
  /** Returns the sidecars of the running tasks, and how often each has crashed. */
  sidecarCrashes(): readonly { readonly task: SidecarTask; readonly crashes: number }[];
  /** Reports whether an unfinished task or an existing container uses the image. */
  usesImage(imageId: string): boolean;
  logPath(taskId: string): string;
  /** Returns false when the task's log is complete. */
  isLive(taskId: string): boolean;
  runningCount(): number;
  /** Returns the containers of all tasks that the managers keep, including ended ones. */
  containers(): readonly TaskContainer[];
  /** Stops all steps, and removes running tasks from the traffic, because the node is about to stop. */
  leaveTraffic(): void;
  /** Reports whether the managers have confirmed that no node sends new connections to the running tasks. */
  isWithdrawn(): boolean;
  /** Stops the worker. Containers continue. */
  close(): void;
}

/** Reports whether the container belongs to a task, not to a user or a build. */
function isTaskId(containerId: string): boolean {
  return !isLocalContainerId(containerId) && !isBuildContainerId(containerId);
}

/** After a boot, the stored tasks may be those of another machine, whose disk was copied. */
function awaitsManagers({ hasAssignments, records }: WorkerContext): boolean {
  return !hasAssignments && [...records.values()].every(({ container }) => container === undefined);
}

function superviseTasks(
  dependencies: WorkerDependencies,
  records: ReadonlyMap<string, TaskRecord>,
  contextOf: () => WorkerContext,
): Supervisor<TaskRecord> {
  const { clock } = dependencies;
  const supervisor = createSupervisor<TaskRecord, PerformedStep>(dependencies, {
    records,
    recordNoun: 'task',
    isOwnId: isTaskId,
    load: (containers) => loadTasks(contextOf(), containers),
    next: (record) => {
      if (!records.has(record.task.id)) return null;
      const observation = observe(record, clock.nowMs());
      const step =
        record.sidecar === undefined
          ? nextStep(observation)
          : nextSidecarStep(observation, restartAtMs(record));
      return step?.kind === 'start' && awaitsManagers(contextOf()) ? null : step;
    },
    onWait: (record) => driveRelated(contextOf(), record),
    perform: (record, step) => perform(contextOf(), record, step),
    describe: ({ task, status }) => ({
      message: 'A step of a task failed; retrying.',
      fields: { taskId: task.id, state: status.state },
    }),
    probeSettingsOf: (record) => probeSettingsOf(dependencies, record),
    hasFrozenVolume: dependencies.hasFrozenVolume,
    healthChanged: (record) => void supervisor.drive(record),
    mustNotRun: ({ status }) => isTerminal(status.state),
  });
  return supervisor;
}

/** Performs the steps of a task, now or after the current one. */
function drive({ supervisor }: WorkerContext, record: TaskRecord): void {
  void supervisor.drive(record);
}

function addTask(context: WorkerContext, task: Task): TaskRecord {
  const record = newRecord(task, task.status, false, stopSignalOf(context, { task, imageId: '' }));
  context.records.set(task.id, record);
  addSidecars(context, record);
  drive(context, record);
  return record;
}

function updateTask(context: WorkerContext, record: TaskRecord, task: Task): void {
  record.removed = false;
  // A state that only managers set, such as ORPHANED, ends the task.
  if (compareTaskStates(task.status.state, record.status.state) > 0) record.status = task.status;
  if (record.task.version === task.version) return;
  // Managers that were restored from a backup have forgotten what this node reported since.
  if (compareTaskStates(task.status.state, record.task.status.state) < 0)
    context.report(task.id, record.status);
  record.task = task;
  if (!isWanted(record)) record.cancelImage?.();
  drive(context, record);
}

function assign(context: WorkerContext, { tasks, withdrawn, webPorts }: AssignedTasks): void {
  const waiting = context.hasAssignments ? [] : [...context.records.values()];
  context.hasAssignments = true;
  for (const task of tasks.values()) {
    const existing = context.records.get(task.id);
    if (existing !== undefined) updateTask(context, existing, task);
    const record = existing ?? addTask(context, task);
    const ports = webPorts.get(task.id) ?? [];
    const hasSamePorts = isSameData(ports, record.webPorts);
    if (hasSamePorts && record.withdrawn === withdrawn.has(task.id)) continue;
    if (!hasSamePorts) {
      record.webPorts = ports;
      record.portsCheck = null;
    }
    record.withdrawn = withdrawn.has(task.id);
    drive(context, record);
  }
  for (const record of context.records.values()) {
    if (tasks.has(record.task.id) || record.removed || record.sidecar !== undefined) continue;
    record.removed = true;
    record.cancelImage?.();
    drive(context, record);
  }
  for (const record of waiting) drive(context, record);
}

async function loadTasks(
  context: WorkerContext,
  containers: ReadonlyMap<string, ContainerState>,
): Promise<void> {
  const stopped = new Map((await context.stops?.loadAll())?.map(({ task }) => [task.id, task]));
  for (const stored of await context.files.loadAll()) {
    const task = stopped.get(stored.task.id) ?? stored.task;
    const { status, startedBy, imageId = '', fileVersions } = stored;
    const container = containers.get(task.id);
    // If the same keeper still runs and has no such container, the start request never reached it. With a new keeper,
    // the container may have been started.
    const startTried = startedBy !== '' && (container !== undefined || startedBy !== context.keeperInstance);
    const record = newRecord(task, status, startTried, stopSignalOf(context, { task, imageId }));
    record.container = container;
    record.imageId = imageId;
    if (fileVersions !== undefined) record.fileVersions = fileVersions;
    context.records.set(task.id, record);
    if (container !== undefined || !isTerminal(status.state)) {
      adoptVolumes(context, record);
      if (imageId !== '') record.releaseImage = context.holdImage(imageId);
    }
    if (container?.exit === null) {
      // An unhealthy task gets no traffic until it passes a check.
      watchHealth(context, record, status.state === 'RUNNING' && status.health !== 'unhealthy');
    }
  }
  connectSidecars(context);
}

/** Marks the volumes of a task as used, because an earlier agent may have mounted them. */
function adoptVolumes({ volumes, images, facts, log }: WorkerContext, record: TaskRecord): void {
  const { task } = record;
  try {
    volumes.adopt(volumeUser(record), volumesOf(task, facts.hostname, configOf(images, imageOf(record))));
  } catch (thrown) {
    // The name of a volume is an invalid template, so the task never had volumes.
    log('debug', 'Cannot determine the volume names of a stored task.', {
      taskId: task.id,
      error: describeError(thrown),
    });
  }
}

/** Returns the state of an ended container that was removed from the keeper; undefined when it never ran. */
function endedContainer({ task, status }: TaskRecord): ContainerState | undefined {
  const { container: last, timestampMs } = status;
  if (last?.exitCode === undefined || !isTerminal(status.state)) return undefined;
  const exit = { exitCode: last.exitCode, signal: null, oomKilled: last.oomKilled === true };
  return { id: task.id, pid: 0, startedAtMs: task.createdAtMs, exit: { ...exit, finishedAtMs: timestampMs } };
}

function taskContainers({ records }: WorkerContext): readonly TaskContainer[] {
  return [...records.values()].flatMap((record) => {
    const container = record.container ?? endedContainer(record);
    if (container === undefined) return [];
    const { task, imageId, health, healthLog, stopSignal } = record;
    const volumeFolders = record.volumeFolders ?? new Map();
    const isGone = record.container === undefined;
    return [{ task, container, imageId, health, healthLog, stopSignal, volumeFolders, isGone }];
  });
}

function isLive(record: TaskRecord | undefined): boolean {
  return record !== undefined && (record.container?.exit === null || !isTerminal(record.status.state));
}

/** Reports whether a RUNNING task's container ended while no agent was watching, or was lost in a reboot. */
function hasEndedUnobserved({ status, container }: TaskRecord): boolean {
  return status.state === 'RUNNING' && container?.exit !== null;
}

function isRunning(record: TaskRecord): boolean {
  return record.container?.exit === null && !isTerminal(record.status.state);
}

function mayGetConnections(record: TaskRecord): boolean {
  const { task, status, sidecar, withdrawn, removed } = record;
  const isReachable = status.state === 'RUNNING' && sidecar === undefined && task.attachments.length > 0;
  return isReachable && isRunning(record) && !withdrawn && !removed;
}

/** Reports the task as unhealthy, so that it gets no traffic. The status is not saved, as the node is stopping. */
function leaveTraffic({ clock, report }: WorkerContext, record: TaskRecord): void {
  if (record.status.state !== 'RUNNING' || record.sidecar !== undefined) return;
  record.status = {
    ...record.status,
    timestampMs: clock.nowMs(),
    message: 'the node is shutting down',
    health: 'unhealthy',
  };
  report(record.task.id, record.status);
}

/** Tasks stored by older versions have no image ID, so their image is looked up by name. */
function usesImage(record: TaskRecord, { images }: WorkerContext, imageId: string): boolean {
  if (record.container === undefined && isTerminal(record.status.state)) return false;
  const image = imageOf(record);
  if (image === imageId) return true;
  return record.imageId === '' && tryOr(() => images.inspect(image).id === imageId, false);
}

/** Finds the files and containers of an earlier agent, then performs one step after another for each task. */
export async function createWorker(dependencies: WorkerDependencies): Promise<Worker> {
  const records = new Map<string, TaskRecord>();
  const supervisor = superviseTasks(dependencies, records, () => context);
  const context: WorkerContext = {
    ...dependencies,
    files: createTaskFiles(join(dependencies.folder, 'tasks'), dependencies.log),
    stops: dependencies.stopsFolder ? createTaskFiles(dependencies.stopsFolder, dependencies.log) : undefined,
    records,
    supervisor,
    hasAssignments: false,
  };
  await context.secrets.clear();
  await supervisor.restore();
  await context.volumes.dropOrphans((taskId) => records.has(taskId) || isLocalContainerId(taskId));
  // Ended tasks come first, because the managers still send clients to them.
  const ended = [...records.values()].filter(hasEndedUnobserved);
  await Promise.all(ended.map((record) => supervisor.drive(record)));
  for (const record of records.values()) drive(context, record);
  supervisor.begin();
  return {
    assign: (assigned) => assign(context, assigned),
    statuses: () =>
      new Map(
        [...records].flatMap(([id, { status, sidecar }]) => (sidecar === undefined ? [[id, status]] : [])),
      ),
    sidecarCrashes: () =>
      [...records.values()].flatMap(({ task, sidecar }) =>
        isSidecar(task) && sidecar?.main.status.state === 'RUNNING' ? { task, crashes: sidecar.crashes } : [],
      ),
    tasks: () => [...records.values()].map((record) => record.task),
    usesImage: (imageId) => [...records.values()].some((record) => usesImage(record, context, imageId)),
    logPath: (taskId) => taskLogPath(context.folder, taskId),
    isLive: (taskId) => isLive(records.get(taskId)),
    containers: () => taskContainers(context),
    runningCount: () => [...records.values()].filter(isRunning).length,
    leaveTraffic() {
      supervisor.close();
      for (const record of records.values()) if (isRunning(record)) leaveTraffic(context, record);
    },
    isWithdrawn: () => ![...records.values()].some(mayGetConnections),
    close() {
      supervisor.close();
      for (const record of records.values()) {
        record.cancelImage?.();
        record.releaseImage();
      }
    },
  };
}
