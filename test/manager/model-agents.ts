import assert from 'node:assert/strict';
import { versionsWanted } from '../../agent/launch/secrets/wanted-files.ts';
import { beginStop } from '../../agent/swarm/worker/core/drain-step.ts';
import { newRecord, observe, type TaskRecord } from '../../agent/swarm/worker/core/task-record.ts';
import { nextStep, type TaskStep } from '../../agent/swarm/worker/core/task-step.ts';
import { hasReached, type Task, type TaskState, type TaskStatus } from '../../lib/domain/objects.ts';
import { applyReports, type ReportedStatus } from '../../manager/dispatcher/core/task-status.ts';
import type { ControlPlane } from './control-plane.ts';

const STOP_SIGNAL = 15;
/** If a task makes more steps than this at one time, its steps repeat in a loop. */
const MAX_ROUNDS = 100;

/** How containers with an image behave. By default, they run until they are stopped. */
export interface Program {
  readonly isMissing?: boolean;
  /** The time after which the container ends. */
  readonly endsAfterMs?: number;
  readonly exitCode?: number;
}

/** Agents that run the tasks of all nodes with the logic of real agents, but simulated containers. */
export interface ModelAgents {
  /** Each task of every connected node makes a step. Returns false if there was nothing to do. */
  step(): boolean;
  /** Runs controllers and agents for this time. */
  run(ms: number): void;
  /** Returns the tasks whose containers run on the node, even if the managers do not know it. */
  runningOn(nodeId: string): readonly string[];
}

/** Creates agents without tasks. `program` returns the behaviour of an image, which can depend on the task. */
export function createModelAgents(
  plane: ControlPlane,
  program: (image: string, task: Task) => Program = () => ({}),
): ModelAgents {
  const records = new Map<string, TaskRecord>();
  let reports: ReportedStatus[] = [];

  const setStatus = (record: TaskRecord, status: TaskStatus): void => {
    record.status = status;
    reports.push({ nodeId: record.task.nodeId, taskId: record.task.id, status });
  };
  const reportState = (record: TaskRecord, state: TaskState): void =>
    setStatus(record, { state, timestampMs: plane.nowMs(), message: state.toLowerCase() });
  const end = (record: TaskRecord, exitCode: number): void => {
    if (record.container === undefined) return;
    const exit = { exitCode, signal: null, oomKilled: false, finishedAtMs: plane.nowMs() };
    record.container = { ...record.container, exit };
  };
  const endIfDue = (record: TaskRecord): void => {
    const { container, task } = record;
    const { endsAfterMs, exitCode = 0 } = program(task.spec.container.image, task);
    if (container === undefined || container.exit !== null || endsAfterMs === undefined) return;
    if (plane.nowMs() >= container.startedAtMs + endsAfterMs) end(record, exitCode);
  };
  const carryOut = (record: TaskRecord, step: TaskStep): boolean => {
    const nowMs = plane.nowMs();
    const { task, stop } = record;
    switch (step.kind) {
      case 'report':
        setStatus(record, step.status);
        return true;
      case 'prepare':
        reportState(
          record,
          program(task.spec.container.image, task).isMissing === true ? 'REJECTED' : 'READY',
        );
        return true;
      case 'checkVolumes':
        record.volumeWait = null;
        return true;
      case 'start':
        record.startTried = true;
        record.fileVersions = versionsWanted(task);
        record.container = { id: task.id, pid: 1, startedAtMs: nowMs, exit: null };
        return true;
      case 'replaceFiles':
        record.fileVersions = versionsWanted(task);
        return true;
      case 'beginStop':
        // There are no open connections.
        record.stop = beginStop(false, nowMs);
        return true;
      case 'signal':
        if (stop !== null) record.stop = { ...stop, signalledAtMs: nowMs };
        end(record, 0);
        return true;
      case 'removeContainer':
        record.container = undefined;
        return true;
      case 'forget':
        records.delete(task.id);
        return true;
      default:
        return false;
    }
  };
  const takeTasks = (nodeId: string): void => {
    const assigned = plane.view
      .tasksOfNode(nodeId)
      .filter(({ status }) => hasReached(status.state, 'ASSIGNED'));
    for (const task of assigned) {
      const record = records.get(task.id) ?? newRecord(task, task.status, false, STOP_SIGNAL);
      record.task = task;
      records.set(task.id, record);
    }
    for (const record of records.values()) {
      if (record.task.nodeId === nodeId) record.removed = !plane.view.tasks.has(record.task.id);
    }
  };
  const step = (): boolean => {
    let isBusy = false;
    for (const node of plane.view.nodes.values()) if (node.status.state === 'ready') takeTasks(node.id);
    for (const record of [...records.values()]) {
      endIfDue(record);
      if (plane.view.nodes.get(record.task.nodeId)?.status.state !== 'ready') continue;
      if (carryOut(record, nextStep(observe(record, plane.nowMs())))) isBusy = true;
    }
    plane.apply(applyReports(plane.view, reports, plane.nowMs()), 'agent');
    reports = [];
    return isBusy;
  };
  const nextEndMs = (): number =>
    Math.min(
      ...[...records.values()].map(({ container, task }) => {
        const { endsAfterMs } = program(task.spec.container.image, task);
        const isRunning = container !== undefined && container.exit === null;
        return isRunning && endsAfterMs !== undefined
          ? container.startedAtMs + endsAfterMs
          : Number.POSITIVE_INFINITY;
      }),
    );

  return {
    step,
    run: (ms) => {
      const untilMs = plane.nowMs() + ms;
      for (;;) {
        let rounds = 0;
        do {
          assert.ok(rounds++ < MAX_ROUNDS, 'managers and agents do not stop making changes');
          plane.settle();
        } while (step());
        const nextMs = Math.min(untilMs, nextEndMs(), plane.dueAtMs() ?? untilMs);
        if (plane.nowMs() >= untilMs) return;
        plane.passTime(Math.max(1, nextMs - plane.nowMs()));
      }
    },
    runningOn: (nodeId) =>
      [...records.values()]
        .filter(({ task, container }) => task.nodeId === nodeId && container?.exit === null)
        .map(({ task }) => task.id),
  };
}
