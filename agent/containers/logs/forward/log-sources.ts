import type { LogDriver } from '../../../../lib/domain/container-spec.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import { taskName } from '../../../../lib/identifiers.ts';
import { mainContainerOf } from '../../../../lib/services/sidecars.ts';
import { forwardsLogs } from '../../../../lib/validation/log-driver.ts';
import { effectiveLogDriver, type LogSettings, logSettings, logTag } from '../core/log-settings.ts';
import type { LogSource } from './forwarder.ts';

export interface LoggedContainer {
  readonly id: string;
  readonly name: string;
  readonly spec: { readonly image: string; readonly logDriver?: LogDriver };
  readonly path: () => string;
  /** False when the log is complete. */
  readonly isLive: () => boolean;
  readonly endedRuns: number;
}

function sourceOf(container: LoggedContainer, nodeDriver: LogDriver): readonly LogSource[] {
  const { id, name, spec, path, isLive, endedRuns } = container;
  // Return early: this runs every second for every container, and few containers forward their logs.
  if (!forwardsLogs(effectiveLogDriver(spec.logDriver, nodeDriver).name)) return [];
  let settings: LogSettings;
  try {
    settings = logSettings(spec.logDriver, nodeDriver);
  } catch {
    // A container with an invalid log driver does not start, and reports the reason itself.
    return [];
  }
  if (settings.receiver === null) return [];
  const tag = logTag(settings, { id, name, imageName: spec.image });
  return [{ containerId: id, path: path(), receiver: settings.receiver, tag, isLive, endedRuns }];
}

export function logSources(
  containers: readonly LoggedContainer[],
  nodeDriver: LogDriver,
): readonly LogSource[] {
  return containers.flatMap((container) => sourceOf(container, nodeDriver));
}

export interface TaskLogs {
  readonly tasks: () => readonly Task[];
  readonly logPath: (taskId: string) => string;
  readonly isLive: (taskId: string) => boolean;
}

export function taskLogSources(logs: TaskLogs, nodeDriver: LogDriver): readonly LogSource[] {
  const containers = logs.tasks().map((task) => ({
    id: task.id,
    name: taskName(task),
    spec: mainContainerOf(task.spec),
    path: () => logs.logPath(task.id),
    isLive: () => logs.isLive(task.id),
    // A task runs once.
    endedRuns: 0,
  }));
  return logSources(containers, nodeDriver);
}

export function endedTaskLog(task: Task, path: string, nodeDriver: LogDriver): readonly LogSource[] {
  return taskLogSources({ tasks: () => [task], logPath: () => path, isLive: () => false }, nodeDriver);
}
