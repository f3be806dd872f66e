import { join } from 'node:path';
import { isContainerVolumeName } from '../../lib/containers/anonymous-volumes.ts';
import type { HealthCheck } from '../../lib/domain/container-spec.ts';
import type { Attachment, Labels, Network } from '../../lib/domain/objects.ts';
import { tryOr } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import type { RunSerially } from '../../platform/slots.ts';
import type {
  ContainerNetwork,
  ContainerState,
  Executor,
  ProcessSettings,
  TerminalSize,
} from '../containers/executor/executor.ts';
import type { ImageStore } from '../images/store/image-store.ts';
import {
  containerVolumes,
  type LocalSubject,
  type NodeFacts,
  processSettingsOf,
} from '../launch/request/container-request.ts';
import { configOf, effectiveStopSignal } from '../launch/supervisor/core/image-defaults.ts';
import type { ContainerStop } from '../launch/supervisor/core/stop-step.ts';
import { type SupervisedRecord, supervisionOf } from '../launch/supervisor/core/supervised-record.ts';
import type { Supervisor } from '../launch/supervisor/supervisor.ts';
import type { LocalNetwork } from '../network/node-network.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import type { VolumeUser, WantedVolume } from '../volumes/core/wanted-volume.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import type { ContainerFiles } from './container-files.ts';
import { type ContainerStep, nextStep, type StoredContainer } from './core/container-record.ts';
import type { UsedPort } from './core/host-ports.ts';
import type { JoinableNetwork } from './core/joined-networks.ts';

/** The stream options of a user who starts a container and attaches to it. */
export interface AttachOnStart {
  readonly holdOutput: boolean;
  readonly stdinOnce: boolean;
  readonly size?: TerminalSize;
}

interface StartWaiter {
  readonly resolve: () => void;
  readonly reject: (thrown: unknown) => void;
}

export interface LocalRecord extends SupervisedRecord {
  stored: StoredContainer;
  isPaused: boolean;
  stop: ContainerStop | null;
  /** The stream options for the next start; cleared once the container has started. */
  streams: AttachOnStart | null;
  volumeFolders: ReadonlyMap<string, string> | null;
  /** True once the mount points of the volumes exist. The first start or file access creates them. */
  hasMountPoints: boolean;
  startWaiters: readonly StartWaiter[];
  /** Called after every change. */
  readonly listeners: Set<() => void>;
  /** The number of ended runs that no restart followed. */
  finalExits: number;
  /** The number of ended runs, including those followed by a restart. */
  exits: number;
  isGone: boolean;
}

export interface LocalDependencies extends Seams {
  readonly executor: Executor;
  /** Returns the ID of the running keeper. A keeper that starts later, as after a reboot, has another ID. */
  readonly keeperInstance: () => string;
  readonly images: ImageStore;
  readonly volumes: VolumeStore;
  readonly network: LocalNetwork;
  readonly networks: NamedNetworks;
  readonly facts: Omit<NodeFacts, 'logPath' | 'volumeFolders'>;
  readonly folder: string;
  /** The keeper's state folder. */
  readonly stateFolder: string;
  readonly taskLayersFolder: string;
  readonly cgroupParent: string;
  readonly tasks: () => readonly TaskContainer[];
  readonly taskLogPath: (taskId: string) => string;
  /** Forwards the rest of a container's log before it is removed. Must not reject. */
  readonly finishLog: (record: LocalRecord) => Promise<void>;
  readonly swarmPorts: () => readonly UsedPort[];
  readonly hasIpv6: boolean;
}

/** A user's action on a container, even if it changed nothing. */
export interface ContainerAction {
  readonly record: LocalRecord;
  /** As in Docker's events: `kill`, `exec_start: sh`. */
  readonly action: string;
  readonly attributes: Labels;
}

/** The shared state of the functions in this folder. */
export interface LocalContext extends LocalDependencies {
  readonly files: ContainerFiles;
  readonly records: Map<string, LocalRecord>;
  /** Names of containers that are being created. */
  readonly reservedNames: Set<string>;
  /** One container at a time chooses ports, so that those that start together get different ones of a range. */
  readonly inPortOrder: RunSerially;
  readonly supervisor: Supervisor<LocalRecord>;
  /** Runs the pending steps of a container, now or after the current step. */
  readonly drive: (record: LocalRecord) => void;
  /** Called for each new or loaded container, and after every change to one. */
  readonly watchers: Set<(record: LocalRecord) => void>;
  readonly actionWatchers: Set<(action: ContainerAction) => void>;
  /** False until the node's network is known. Before that, no steps are performed. */
  hasBegun: boolean;
}

export function newRecord(stored: StoredContainer, container: ContainerState | undefined): LocalRecord {
  return {
    ...supervisionOf(container),
    stored,
    isPaused: false,
    stop: null,
    streams: null,
    volumeFolders: null,
    hasMountPoints: stored.startedAtMs !== null,
    startWaiters: [],
    listeners: new Set(),
    finalExits: 0,
    exits: 0,
    isGone: false,
  };
}

export function addRecord({ records, watchers }: LocalContext, record: LocalRecord): void {
  const notifyWatchers = () => {
    for (const watcher of watchers) watcher(record);
  };
  records.set(record.stored.id, record);
  record.listeners.add(notifyWatchers);
  notifyWatchers();
}

export function nextStepOf(context: LocalContext, record: LocalRecord): ContainerStep {
  return nextStep({
    stored: record.stored,
    container: record.container,
    stop: record.stop,
    keeperInstance: context.keeperInstance(),
    nowMs: context.clock.nowMs(),
  });
}

export function notify(record: LocalRecord): void {
  for (const listener of [...record.listeners]) listener();
}

export function reportAction(
  { actionWatchers }: Pick<LocalContext, 'actionWatchers'>,
  record: LocalRecord,
  action: string,
  attributes: Labels = {},
): void {
  for (const watcher of actionWatchers) watcher({ record, action, attributes });
}

/** Reports whether the container is running in the keeper. */
export function hasRunningProcess(record: LocalRecord): boolean {
  return record.container !== undefined && record.container.exit === null;
}

/** Reports whether the container is running or about to restart, which counts as running in Docker. */
export function isRunningOrRestarting(record: LocalRecord): boolean {
  const { goal, startedAtMs } = record.stored;
  return hasRunningProcess(record) || goal === 'cycled' || (goal === 'running' && startedAtMs !== null);
}

export function subjectOf({ id, spec, address, joined = [] }: StoredContainer): LocalSubject {
  const { container, limits, reservations } = spec;
  return {
    kind: 'local',
    id,
    spec: { container, limits, reservations },
    attachments: address === '' ? [] : [{ address }],
    hasNames: joined.some(({ kind }) => kind !== 'macvlan'),
    ...(spec.domainname === undefined ? {} : { domainname: spec.domainname }),
  };
}

export function logPathOf({ folder }: Pick<LocalDependencies, 'folder'>, id: string): string {
  return join(folder, id, 'log', `${id}-json.log`);
}

/** Returns the settings for health checks and other programs that are started inside the container. */
export function probeSettingsOf(
  { images, facts }: LocalDependencies,
  stored: StoredContainer,
): ProcessSettings {
  return processSettingsOf(subjectOf(stored), configOf(images, stored.imageId), facts.hostname);
}

/** Returns the health check of the specification, or else of the image. */
export function healthCheckOf(
  { images }: LocalDependencies,
  stored: StoredContainer,
): HealthCheck | undefined {
  return stored.spec.container.health ?? configOf(images, stored.imageId).health;
}

/** Returns the stop signal of the specification, or else of the image, or else SIGTERM. */
export function stopSignalOf({ images }: LocalDependencies, { spec, imageId }: StoredContainer): number {
  return effectiveStopSignal(spec.container, configOf(images, imageId));
}

export function hasStopSignal({ images }: LocalDependencies, { spec, imageId }: StoredContainer): boolean {
  return (spec.container.stopSignal ?? configOf(images, imageId).stopSignal) !== '';
}

export function volumesOf(
  { images }: Pick<LocalDependencies, 'images'>,
  { id, spec, imageId }: Pick<StoredContainer, 'id' | 'spec' | 'imageId'>,
): readonly WantedVolume[] {
  const volumes = containerVolumes(id, spec.container.mounts, configOf(images, imageId));
  // Standalone containers share their anonymous volumes, but never get that of a task.
  return volumes.map((volume) =>
    !volume.anonymous && isContainerVolumeName(volume.name)
      ? { ...volume, mayBelongToAnother: true }
      : volume,
  );
}

/** Returns the folders of a container's volumes by target, also if it has not run since the daemon started. */
export function volumeFoldersOf(
  context: LocalDependencies,
  record: LocalRecord,
): ReadonlyMap<string, string> {
  return (
    record.volumeFolders ??
    new Map(
      volumesOf(context, record.stored).flatMap(({ name, target }) =>
        tryOr(() => [[target, context.volumes.inspect(name).mountpoint] as const], []),
      ),
    )
  );
}

export function volumeUser(record: LocalRecord): VolumeUser {
  const { id, spec } = record.stored;
  const isStopping = () => record.container?.exit === null && record.stored.goal !== 'running';
  return { taskId: id, name: spec.name, isStopping };
}

/** Returns the folders of a container's volumes by target; prepares them when needed. */
export async function holdVolumes(
  context: LocalDependencies,
  record: LocalRecord,
  layerFolders: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const { stored } = record;
  record.volumeFolders ??= await context.volumes.hold(
    volumeUser(record),
    volumesOf(context, stored),
    layerFolders,
  );
  return record.volumeFolders;
}

export interface NamedNetworks {
  /** Finds a network by name, ID or unique ID prefix. Throws NOT_FOUND or INVALID_ARGUMENT. */
  find(reference: string): JoinableNetwork;
  local(id: string): Network | undefined;
  /** Gets an address in a swarm network. Rejects with the reason when there is none. */
  attach(request: {
    readonly containerId: string;
    readonly containerName: string;
    readonly network: string;
    readonly aliases: readonly string[];
    readonly address?: string;
    readonly address6?: string;
  }): Promise<Attachment>;
  /** Releases the container's address in a swarm network, or in all of them if `networkId` is empty. */
  detach(containerId: string, networkId: string): Promise<void>;
  macvlanLink(network: Network, address: string, mac?: string): Promise<ContainerNetwork>;
  /** Updates the node's network state after a container joined or left a network. */
  changed(): void;
}
