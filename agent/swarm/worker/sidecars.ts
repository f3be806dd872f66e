import type { Sidecar, Task, TaskStatus } from '../../../lib/domain/objects.ts';
import { isSidecar, sidecarId, sidecarTask } from '../../../lib/services/sidecar-task.ts';
import { sidecarsOf } from '../../../lib/services/sidecars.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import type { ContainerNetwork } from '../../containers/executor/executor.ts';
import {
  desiredStateOfSidecar,
  isWanted,
  newRecord,
  observe,
  type SidecarRun,
  type TaskRecord,
} from './core/task-record.ts';
import { stopSignalOf, type WorkerContext } from './worker-context.ts';

const RESTARTS: RetryPauses = { firstMs: 100, longestMs: 60_000 };
/** After a sidecar has run for this long, its restart delay is reset. */
const STEADY_RUN_MS = 10_000;

/** Connects the stored sidecars of an earlier daemon with their tasks, and removes those without a task. */
export function connectSidecars(context: WorkerContext): void {
  const records = [...context.records.values()];
  for (const record of records) addSidecars(context, record);
  for (const record of records)
    if (isSidecar(record.task) && record.sidecar === undefined) record.removed = true;
}

/** Finds or creates the sidecars of a task. */
export function addSidecars(context: WorkerContext, record: TaskRecord): void {
  record.sidecars = sidecarsOf(record.task).flatMap((spec) => {
    const known = context.records.get(sidecarId(record.task.id, spec.name));
    if (known === undefined && !isWanted(record)) return [];
    const sidecar = known ?? newSidecar(context, record, spec);
    sidecar.sidecar = newRun(spec, record);
    return [sidecar];
  });
}

function newSidecar(context: WorkerContext, main: TaskRecord, spec: Sidecar): TaskRecord {
  const task: Task = { ...sidecarTask(main.task, spec), desiredState: 'ASSIGNED' };
  const status: TaskStatus = { state: 'ASSIGNED', timestampMs: context.clock.nowMs(), message: '' };
  const record = newRecord(task, status, false, stopSignalOf(context, { task, imageId: '' }));
  context.records.set(task.id, record);
  return record;
}

function newRun({ name, startsAfter = false }: Sidecar, main: TaskRecord): SidecarRun {
  return { name, startsAfter, main, startedAtMs: 0, restartDelayMs: 0, crashes: 0, lastError: undefined };
}

/** Wakes the sidecars of a task, or the task of a sidecar, because they wait for each other. */
export function driveRelated(context: WorkerContext, record: TaskRecord): void {
  if (record.sidecar === undefined) updateSidecars(context, record);
  else void context.supervisor.drive(record.sidecar.main);
}

function updateSidecars(context: WorkerContext, record: TaskRecord): void {
  const { task, removed, sidecars } = record;
  if (sidecars.length === 0) return;
  const wanted = new Map(sidecarsOf(task).map((spec) => [spec.name, spec]));
  const observation = observe(record, context.clock.nowMs());
  let areEarlierReady = true;
  for (const sidecar of sidecars) {
    const desired = desiredStateOfSidecar(observation, sidecar.sidecar?.startsAfter === true);
    // The sidecars start one after another, because the first container creates the network of the task. If the main
    // container is running, the network exists.
    const desiredState = desired === 'RUNNING' && !areEarlierReady ? 'READY' : desired;
    areEarlierReady &&= sidecar.status.state === 'RUNNING' || record.container?.exit === null;
    const isSame = sidecar.task.desiredState === desiredState && sidecar.task.version === task.version;
    if (isSame && sidecar.removed === removed) continue;
    const spec = wanted.get(sidecar.sidecar?.name ?? '');
    if (spec !== undefined) sidecar.task = { ...sidecarTask(task, spec), desiredState };
    sidecar.removed = removed;
    if (!isWanted(sidecar)) sidecar.cancelImage?.();
    void context.supervisor.drive(sidecar);
  }
}

/** Returns when an ended sidecar may start again. */
export function restartAtMs({ status, sidecar }: TaskRecord): number {
  return status.timestampMs + nextDelayMs(status, sidecar);
}

function nextDelayMs({ timestampMs }: TaskStatus, run: SidecarRun | undefined): number {
  const { startedAtMs = 0, restartDelayMs = 0 } = run ?? {};
  return nextPauseMs(RESTARTS, timestampMs - startedAtMs >= STEADY_RUN_MS ? 0 : restartDelayMs);
}

/** Prepares an ended sidecar for its next start, and returns its status. */
export function startAgain({ clock }: WorkerContext, record: TaskRecord): TaskStatus {
  const { status, sidecar } = record;
  if (sidecar !== undefined) {
    sidecar.restartDelayMs = nextDelayMs(status, sidecar);
    sidecar.lastError = status.error;
    if (status.state !== 'COMPLETE' || sidecar.restartDelayMs > RESTARTS.firstMs) sidecar.crashes += 1;
  }
  record.startTried = false;
  record.stop = null;
  record.health = null;
  return { state: 'READY', timestampMs: clock.nowMs(), message: 'starting again' };
}

/** All containers of a task share the network of the container that started first. */
export function networkOf(context: WorkerContext, record: TaskRecord): ContainerNetwork {
  const main = record.sidecar?.main ?? record;
  const running = [main, ...main.sidecars].find(
    (other) => other !== record && other.container?.exit === null,
  );
  if (running === undefined || main.task.attachments.length === 0) return context.networkFor(main.task);
  // This container needs its own hosts and resolv.conf files, because those of the other container are removed with it.
  return { kind: 'container', id: running.task.id, hasOwnFiles: true };
}
