import { rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import type { Task, TaskStatus } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { ifWritable, readRecordFolder, recordPath, replaceFile } from '../../../platform/files.ts';
import type { ContainerNetwork, Executor, ProcessSettings } from '../../containers/executor/executor.ts';
import type { ImageStore } from '../../images/store/image-store.ts';
import type { ImageSupply } from '../../images/supply/image-supply.ts';
import { type NodeFacts, processSettingsOf } from '../../launch/request/container-request.ts';
import type { TaskSecrets } from '../../launch/secrets/task-secrets.ts';
import { configOf, effectiveStopSignal } from '../../launch/supervisor/core/image-defaults.ts';
import { createRecordWriter } from '../../launch/supervisor/record-files.ts';
import type { Supervisor } from '../../launch/supervisor/supervisor.ts';
import type { VolumeClaims } from '../../volumes/volume-claims.ts';
import type { VolumeStore } from '../../volumes/volume-store.ts';
import { imageOf, type StoredTask, type TaskRecord } from './core/task-record.ts';

export interface WorkerDependencies {
  readonly executor: Executor;
  /** Identifies the running keeper. It changes with a reboot. */
  readonly keeperInstance: string;
  readonly images: ImageStore;
  readonly supply: ImageSupply;
  /** Protects an image from removal until the returned function is called. */
  readonly holdImage: (imageId: string) => () => void;
  readonly volumes: VolumeStore;
  readonly claims: Pick<VolumeClaims, 'claim'>;
  readonly hasFrozenVolume?: (containerId: string) => Promise<boolean>;
  readonly secrets: TaskSecrets;
  readonly networkFor: (task: Task) => ContainerNetwork;
  readonly facts: Omit<NodeFacts, 'logPath' | 'volumeFolders' | 'secretFiles'>;
  /** The folder of `tasks/` and `logs/`. */
  readonly folder: string;
  /** A folder in memory, which records the stop of a task even if the disk is full or hangs. */
  readonly stopsFolder?: string;
  /** Forwards the rest of a task's log before it is removed. Must not reject. */
  readonly finishLog?: (task: Task, logPath: string) => Promise<void>;
  /** May move the folder of a task's log away before it is removed. Must not reject. */
  readonly keepLog?: (task: Task, status: TaskStatus, logFolder: string, sidecar?: string) => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
  readonly report: (taskId: string, status: TaskStatus) => void;
}

export interface WorkerContext extends WorkerDependencies {
  readonly files: TaskFiles;
  readonly stops: TaskFiles | undefined;
  readonly records: Map<string, TaskRecord>;
  readonly supervisor: Supervisor<TaskRecord>;
  hasAssignments: boolean;
}

export function taskLogPath(folder: string, taskId: string): string {
  return join(folder, 'logs', taskId, `${taskId}-json.log`);
}

export function taskLogFolder(folder: string, taskId: string): string {
  return dirname(taskLogPath(folder, taskId));
}

export type PreparedTask = Pick<TaskRecord, 'task' | 'imageId'>;

export function healthCheckOf(images: ImageStore, prepared: PreparedTask): HealthCheck | undefined {
  return mainContainerOf(prepared.task.spec).health ?? configOf(images, imageOf(prepared)).health;
}

export function probeSettingsOf(
  { images, facts }: Pick<WorkerDependencies, 'images' | 'facts'>,
  prepared: PreparedTask,
): ProcessSettings {
  return processSettingsOf(prepared.task, configOf(images, imageOf(prepared)), facts.hostname);
}

/** Returns the stop signal of the specification, or else of the image, or else SIGTERM. */
export function stopSignalOf(
  { images, log }: Pick<WorkerDependencies, 'images' | 'log'>,
  prepared: PreparedTask,
): number {
  const { id: taskId, spec } = prepared.task;
  return effectiveStopSignal(mainContainerOf(spec), configOf(images, imageOf(prepared)), (error) =>
    log('warn', 'The stop signal of a task is unknown; SIGTERM is used.', { taskId, error }),
  );
}

interface TaskFiles {
  /** Writes for one task are in order. Only the latest pending one is written. */
  save(stored: StoredTask): Promise<void>;
  remove(taskId: string): Promise<void>;
  loadAll(): Promise<readonly StoredTask[]>;
}

/**
 * Stores the agent's tasks, one file for each, so that a restarted agent knows its containers. An unreadable file is
 * logged and set aside; its task arrives again with the next assignments.
 */
export function createTaskFiles(folder: string, log: Log): TaskFiles {
  const writer = createRecordWriter(async (taskId, content: StoredTask | 'remove') => {
    const path = recordPath(folder, taskId);
    if (content === 'remove') await rm(path, { force: true });
    else await replaceFile(path, JSON.stringify(content), { durably: false });
  });
  const setAside = (path: string, thrown: unknown): Promise<void> => {
    log('warn', 'A stored task cannot be read and is set aside.', { path, error: describeError(thrown) });
    return ifWritable(rename(path, `${path}.unreadable`));
  };
  return {
    save: (stored) => writer.write(stored.task.id, stored),
    remove: (taskId) => writer.write(taskId, 'remove'),
    loadAll: () => readRecordFolder(folder, setAside),
  };
}
