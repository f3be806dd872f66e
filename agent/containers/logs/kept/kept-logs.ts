import { mkdir, readdir, rename, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isTerminal, type Task, type TaskStatus } from '../../../../lib/domain/objects.ts';
import { describeError } from '../../../../lib/errors.ts';
import type { Clock, Log } from '../../../../lib/seams.ts';
import { sidecarId } from '../../../../lib/services/sidecar-task.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { runPeriodically } from '../../../../lib/time/timing.ts';
import { nullIfMissing, pathExists } from '../../../../platform/files.ts';
import {
  isFirstFailure,
  type KeepSettings,
  type KeptLog,
  logsToRemove,
  maxBytesOfLog,
} from './core/retention.ts';
import { logPathIn, readKeptTask, TASK_FILE, trimLog } from './kept-files.ts';

const SWEEP_PERIOD_MS = MINUTE_MS;

export interface KeptLogsOptions extends KeepSettings {
  readonly folder: string;
  readonly clock: Clock;
  readonly log: Log;
}

/** The logs of tasks that the managers have forgotten: a folder for each, on the disk of the node. */
export interface KeptLogs {
  /**
   * Moves the folder of the log of a task, or of its sidecar with that name, here. Never rejects: a log that cannot be
   * kept must not hold up its task.
   */
  keep(task: Task, status: TaskStatus, logFolder: string, sidecar?: string): Promise<void>;
  list(): Promise<readonly KeptLog[]>;
  pathOf(taskId: string): string;
  /** Returns the removed logs. */
  remove(isUnwanted: (log: KeptLog) => boolean): Promise<readonly KeptLog[]>;
  close(): Promise<void>;
}

interface State extends KeptLogsOptions {
  readonly logs: Map<string, KeptLog>;
  /** Folders that are to be removed. They stay in this set until that succeeds. */
  readonly unwanted: Set<string>;
}

async function removeLogs(state: State, logs: readonly KeptLog[]): Promise<void> {
  for (const { taskId } of logs) {
    state.logs.delete(taskId);
    state.unwanted.add(taskId);
  }
  for (const name of state.unwanted) {
    await rm(join(state.folder, name), { recursive: true, force: true });
    state.unwanted.delete(name);
  }
}

async function sweep(state: State): Promise<void> {
  if (state.logs.size + state.unwanted.size === 0) return;
  const { bavail, bsize } = await statfs(state.folder);
  const now = { nowMs: state.clock.nowMs(), freeBytes: bavail * bsize };
  await removeLogs(state, logsToRemove([...state.logs.values()], state, now));
}

/** Trims and lists a folder, or marks it for removal. After a crash, this completes what was begun. */
async function adopt(state: State, taskId: string): Promise<void> {
  const folder = join(state.folder, taskId);
  state.unwanted.add(taskId);
  const task = await readKeptTask(folder, taskId);
  const bytes = task === null ? 0 : await trimLog(folder, taskId, maxBytesOfLog(state));
  if (task === null || bytes === 0) return;
  state.unwanted.delete(taskId);
  state.logs.set(taskId, { ...task, bytes });
}

async function moveIn(
  state: State,
  task: Task,
  status: TaskStatus,
  logFolder: string,
  name?: string,
): Promise<void> {
  if (state.maxBytes === 0 || state.maxAgeMs === 0 || !(await pathExists(logFolder))) return;
  const { id, serviceId, serviceName, slot, specVersion } = task;
  const taskId = name === undefined ? id : sidecarId(id, name);
  const sidecar = name === undefined ? {} : { sidecar: { name, mainTaskId: id } };
  const endedAtMs = Math.min(state.clock.nowMs(), isTerminal(status.state) ? status.timestampMs : Infinity);
  const ended = {
    taskId,
    ...sidecar,
    serviceId,
    serviceName,
    slot,
    specVersion,
    state: status.state,
    endedAtMs,
  };
  const kept = { ...ended, isFirstFailure: isFirstFailure(ended, [...state.logs.values()]) };
  await writeFile(join(logFolder, TASK_FILE), JSON.stringify(kept), { mode: 0o600 });
  await mkdir(state.folder, { recursive: true, mode: 0o700 });
  await rename(logFolder, join(state.folder, taskId));
  await adopt(state, taskId);
}

export function openKeptLogs(options: KeptLogsOptions): KeptLogs {
  const state: State = { ...options, logs: new Map(), unwanted: new Set() };
  const warn = (thrown: unknown): void =>
    options.log('warn', 'Cannot keep or remove the log of an ended task.', { error: describeError(thrown) });
  let queue: Promise<unknown> = Promise.resolve();
  const inTurn = <Result>(work: () => Promise<Result>): Promise<Result> => {
    const result = queue.then(work);
    queue = result.catch(() => undefined);
    return result;
  };
  inTurn(async () => {
    for (const name of (await nullIfMissing(readdir(state.folder))) ?? [])
      await adopt(state, name).catch(warn);
    await sweep(state);
  }).catch(warn);
  const stop = runPeriodically(options.clock, SWEEP_PERIOD_MS, () => inTurn(() => sweep(state)).catch(warn));
  return {
    keep: (task, status, logFolder, sidecar) =>
      inTurn(() => moveIn(state, task, status, logFolder, sidecar).finally(() => sweep(state))).catch(warn),
    list: () => inTurn(async () => [...state.logs.values()]),
    pathOf: (taskId) => logPathIn(join(state.folder, taskId), taskId),
    remove: (isUnwanted) =>
      inTurn(async () => {
        const logs = [...state.logs.values()].filter(isUnwanted);
        await removeLogs(state, logs);
        return logs;
      }),
    async close() {
      stop();
      await queue;
    },
  };
}
