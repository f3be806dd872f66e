import { hiddenPaths, type ImageVolumes, innerPaths } from '../../../../lib/containers/anonymous-volumes.ts';
import {
  hasReached,
  isTerminal,
  type Task,
  type TaskState,
  type TaskStatus,
} from '../../../../lib/domain/objects.ts';
import { taskName } from '../../../../lib/identifiers.ts';
import { mainContainerOf } from '../../../../lib/services/sidecars.ts';
import { expandTemplate } from '../../../../lib/services/task-template.ts';
import { isSystemPath } from '../../../../lib/services/volume-mounts.ts';
import { normalizePath } from '../../../../lib/text/normalize-path.ts';
import { containerVolumes } from '../../../launch/request/container-request.ts';
import { changedFiles, versionsWanted } from '../../../launch/secrets/wanted-files.ts';
import { taskHealthOf } from '../../../launch/supervisor/core/health.ts';
import { type SupervisedRecord, supervisionOf } from '../../../launch/supervisor/core/supervised-record.ts';
import type { InnerFolder } from '../../../volumes/core/cover.ts';
import type { VolumeUser, VolumeWait, WantedVolume } from '../../../volumes/core/wanted-volume.ts';
import type { StopProgress } from './drain-step.ts';
import type { PortsCheck } from './listen-step.ts';
import {
  isDrained,
  nextStep,
  type SidecarsProgress,
  type TaskObservation,
  type TaskStep,
} from './task-step.ts';

/** The worker's state of one task. Only the worker's loop changes it. */
export interface TaskRecord extends SupervisedRecord {
  task: Task;
  status: TaskStatus;
  /** True when the assignment was removed. */
  removed: boolean;
  /** True when no node sends the task new connections, according to the managers. */
  withdrawn: boolean;
  /** True when this agent or an earlier one tried to start the container. */
  startTried: boolean;
  /** The image that the task was prepared with; empty until then. */
  imageId: string;
  /** Cancels the wait for the image; null when the task is not waiting. */
  cancelImage: (() => void) | null;
  releaseImage: () => void;
  /** Folders of the prepared volumes by target. */
  volumeFolders: ReadonlyMap<string, string> | null;
  /** Null when the task may start with its volumes. */
  volumeWait: VolumeWait | null;
  /** True once the managers have accepted the folders of the volumes. */
  isClaimed: boolean;
  /** The versions of the secrets and configs in the container. */
  fileVersions: readonly string[];
  /** True when an unhealthy container stays, but gets no traffic. */
  staysUnhealthy: boolean;
  /** The ports that web requests arrive at. */
  webPorts: readonly number[];
  portsCheck: PortsCheck | null;
  stop: StopProgress | null;
  stopSignal: number;
  sidecars: readonly TaskRecord[];
  /** Undefined unless the task is a sidecar. */
  sidecar: SidecarRun | undefined;
}

export interface SidecarRun {
  readonly name: string;
  readonly startsAfter: boolean;
  /** The task that the sidecar belongs to. */
  readonly main: TaskRecord;
  /** When the latest run started; 0 if this daemon has not started the sidecar. */
  startedAtMs: number;
  restartDelayMs: number;
  /** The runs that failed or ended at once, since this daemon started. */
  crashes: number;
  /** Why the last run ended. */
  lastError: string | undefined;
}

/** The part of the state that is stored on disk. */
export interface StoredTask {
  readonly task: Task;
  readonly status: TaskStatus;
  /** The keeper instance that got the request to start the task; empty before that. */
  readonly startedBy: string;
  /** The image that the task was prepared with; before that empty, or absent in files of older versions. */
  readonly imageId?: string;
  /** The versions of the secrets and configs in the container; absent = the versions in the spec. */
  readonly fileVersions?: readonly string[];
}

/** Returns the paths of the node in which the task may keep data. */
export function writtenPaths({ spec }: Task): readonly string[] {
  return mainContainerOf(spec).mounts.flatMap((mount) =>
    mount.kind === 'bind' && !mount.readOnly && !isSystemPath(mount.source)
      ? normalizePath(mount.source)
      : [],
  );
}

/** Returns the wait that makes a task check its named volumes and written paths before its next start; null without any. */
export function firstVolumeWait(task: Task): VolumeWait | null {
  const hasVolumes = mainContainerOf(task.spec).mounts.some(
    (mount) => mount.kind === 'volume' && mount.source !== '',
  );
  return hasVolumes || writtenPaths(task).length > 0 ? { reason: '', untilMs: 0 } : null;
}

export function newRecord(
  task: Task,
  status: TaskStatus,
  startTried: boolean,
  stopSignal: number,
): TaskRecord {
  return {
    ...supervisionOf(undefined),
    task,
    status,
    removed: false,
    withdrawn: false,
    startTried,
    imageId: '',
    cancelImage: null,
    releaseImage: () => undefined,
    volumeFolders: null,
    volumeWait: firstVolumeWait(task),
    isClaimed: false,
    fileVersions: versionsWanted({ spec: task.spec }),
    staysUnhealthy: false,
    webPorts: [],
    portsCheck: null,
    stop: null,
    stopSignal,
    sidecars: [],
    sidecar: undefined,
  };
}

export function observe(record: TaskRecord, nowMs: number): TaskObservation {
  return {
    task: record.task,
    status: record.status,
    removed: record.removed,
    container: record.container,
    startTried: record.startTried,
    health: record.health?.status ?? 'none',
    taskHealth: taskHealthOf(record.health),
    staysUnhealthy: record.staysUnhealthy,
    hasNewFiles: changedFiles(record.task, record.fileVersions).length > 0,
    withdrawn: record.withdrawn,
    healthOutput: record.health?.output ?? '',
    // Do not wait for the ports if a sidecar starts after the program, because that sidecar may be the listener.
    webPorts: record.sidecars.some(({ sidecar }) => sidecar?.startsAfter) ? [] : record.webPorts,
    portsCheck: record.portsCheck,
    sidecars: progressOfSidecars(
      record.sidecars.map(({ sidecar, status, container }) => ({
        name: sidecar?.name ?? '',
        startsAfter: sidecar?.startsAfter ?? false,
        status,
        lastError: sidecar?.lastError,
        isRunning: container?.exit === null,
      })),
    ),
    volumeWait: record.volumeWait,
    hasEndpoint: record.task.attachments.length > 0 && record.sidecar === undefined,
    stop: record.stop,
    stopSignal: record.stopSignal,
    nowMs,
  };
}

/** Returns the image that the task was prepared with, or that of its specification. */
export function imageOf({ task, imageId }: Pick<TaskRecord, 'task' | 'imageId'>): string {
  return imageId !== '' ? imageId : (mainContainerOf(task.spec).imageId ?? mainContainerOf(task.spec).image);
}

/** Reports whether the task should start or continue. */
export function isWanted({
  task,
  status,
  removed,
}: Pick<TaskRecord, 'task' | 'status' | 'removed'>): boolean {
  return !removed && !isTerminal(status.state) && !hasReached(task.desiredState, 'SHUTDOWN');
}

/** Returns the volumes of a task, whose names may be templates. Throws INVALID_ARGUMENT for an invalid template. */
export function volumesOf(task: Task, nodeHostname: string, image: ImageVolumes): readonly WantedVolume[] {
  const nameOf = (source: string) => expandTemplate(source, { task, nodeHostname });
  const { mounts } = mainContainerOf(task.spec);
  const hidden = hiddenPaths(mounts, image);
  return containerVolumes(task.id, mounts, image, nameOf).map((wanted) => {
    const found = hidden.find(({ path }) => path === wanted.target);
    if (found === undefined) return wanted;
    return {
      ...wanted,
      cover: { path: found.path, volume: nameOf(found.volume), service: task.serviceName, slot: task.slot },
    };
  });
}

export function innerFoldersOf(
  task: Task,
  nodeHostname: string,
  image: ImageVolumes,
): readonly InnerFolder[] {
  const wanted = volumesOf(task, nodeHostname, image);
  return innerPaths(mainContainerOf(task.spec).mounts, image).map(({ path, mount, volume }) => {
    const source = expandTemplate(mount.source, { task, nodeHostname });
    return {
      coverName: wanted.find(({ target }) => target === path)?.name ?? '',
      cover: { path, volume: volume && source, service: task.serviceName, slot: task.slot },
      source,
      isReadOnly: mount.readOnly,
      subpath: mount.kind === 'volume' ? (mount.subpath ?? '') : '',
      below: path.slice(normalizePath(mount.target).length),
    };
  });
}

export function volumeUser(record: TaskRecord): VolumeUser {
  const isStopping = (): boolean => {
    const { container, status, sidecar } = record;
    // A start that is in progress still creates the container.
    const isRunning = container === undefined ? status.state === 'STARTING' : container.exit === null;
    return isRunning && !isWanted(sidecar?.main ?? record);
  };
  return { taskId: record.task.id, name: taskName(record.task), isStopping };
}

/**
 * Returns the desired state of a sidecar. A sidecar starts before the program of its `main` task, and runs until that
 * program has ended. With `startsAfter`, the sidecar starts when the program is ready, and stops before the program
 * gets its stop signal.
 */
export function desiredStateOfSidecar(main: TaskObservation, startsAfter: boolean): TaskState {
  const { status, container, removed } = main;
  const isOver = removed || isTerminal(status.state) || hasReached(main.task.desiredState, 'SHUTDOWN');
  if (container?.exit === null) {
    if (!startsAfter) return 'RUNNING';
    if (isOver && isDrained(main)) return 'SHUTDOWN';
    return status.state === 'RUNNING' ? 'RUNNING' : 'READY';
  }
  if (isOver || container !== undefined) return 'SHUTDOWN';
  return !startsAfter && hasReached(status.state, 'STARTING') ? 'RUNNING' : 'READY';
}

export interface SidecarState {
  readonly name: string;
  readonly startsAfter: boolean;
  readonly status: TaskStatus;
  /** Why its last run ended; undefined before that. */
  readonly lastError: string | undefined;
  readonly isRunning: boolean;
}

export function progressOfSidecars(sidecars: readonly SidecarState[]): SidecarsProgress {
  const rejected = sidecars.find(({ status }) => status.state === 'REJECTED');
  const missing = sidecars.find(({ startsAfter, status }) => !startsAfter && status.state !== 'RUNNING');
  const error = missing?.status.error ?? missing?.lastError;
  const reason = error === undefined ? '' : `: ${error}`;
  const hasNeverRun =
    missing?.status.state === 'FAILED' &&
    missing.status.container === undefined &&
    missing.status.lostWithNode !== true;
  return {
    rejection: rejected === undefined ? undefined : `sidecar ${rejected.name}: ${rejected.status.error}`,
    arePrepared: sidecars.every(({ status }) => hasReached(status.state, 'READY')),
    startFailure: hasNeverRun ? `sidecar ${missing.name}${reason}` : undefined,
    waitReason: missing === undefined ? undefined : `waiting for sidecar ${missing.name}${reason}`,
    haveEnded: sidecars.every(({ isRunning }) => !isRunning),
    haveLateSidecarsEnded: sidecars.every(({ startsAfter, isRunning }) => !startsAfter || !isRunning),
  };
}

/** The next step of a sidecar. A sidecar that ends is restarted as long as its task needs it. */
export type SidecarStep = TaskStep | { readonly kind: 'startAgain' };

/** Returns the next step of a sidecar. It starts again at `restartAtMs` at the earliest. */
export function nextSidecarStep(observation: TaskObservation, restartAtMs: number): SidecarStep {
  const step = nextStep(observation);
  const { status, task, removed, nowMs } = observation;
  const isEnded = step.kind === 'wait' && isTerminal(status.state) && status.state !== 'REJECTED';
  if (!isEnded || removed || hasReached(task.desiredState, 'SHUTDOWN')) return step;
  return nowMs < restartAtMs ? { kind: 'wait', untilMs: restartAtMs } : { kind: 'startAgain' };
}
