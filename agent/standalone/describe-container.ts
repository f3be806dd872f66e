import { join } from 'node:path';
import { labelOfRoot, profileOfLabel } from '../../lib/containers/security-modules.ts';
import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { failedPrecondition, hasCode, tryOr } from '../../lib/errors.ts';
import { taskName } from '../../lib/identifiers.ts';
import { mainContainerOf, mainReservations } from '../../lib/services/sidecars.ts';
import { allExposedPorts } from '../../lib/specification/exposed-ports.ts';
import { hasSelinux } from '../../platform/host-facts/security-facts.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';
import { runProgram } from '../../platform/run-program.ts';
import type {
  ContainerAttachmentMessage,
  HealthProbeMessage,
  LocalContainerMessage,
} from '../../proto/messages.ts';
import type { ContainerState } from '../containers/executor/executor.ts';
import type { ImageStore } from '../images/store/image-store.ts';
import { argvOf, type ContainerSubject, processSettingsOf } from '../launch/request/container-request.ts';
import type { Health } from '../launch/supervisor/core/health.ts';
import { configOf } from '../launch/supervisor/core/image-defaults.ts';
import type { HealthProbe } from '../launch/supervisor/health-pump.ts';
import { taskLinkName, taskMac } from '../network/core/names.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import type { ContainerOnNode } from './container-on-node.ts';
import { displayState, type JoinedNetwork } from './core/container-record.ts';
import { isOnMacvlan } from './core/joined-networks.ts';
import { type FoundContainer, findOnNode } from './find-container.ts';
import {
  hasRunningProcess,
  isRunningOrRestarting,
  type LocalContext,
  type LocalDependencies,
  type LocalRecord,
  logPathOf,
  subjectOf,
  volumeFoldersOf,
} from './local-context.ts';
import { ipv6Ports } from './run-preparation.ts';
import { cgroupPathOf } from './usage-reader.ts';

/** The time limit for measuring a writable layer, which may have millions of files. */
const MEASURE_TIMEOUT_MS = 60_000;
const BLOCK_BYTES = 1_024;

function messageOf(context: LocalContext, found: FoundContainer): LocalContainerMessage {
  return found.kind === 'local' ? localMessage(context, found.record) : taskMessage(context, found.entry);
}

function writableFolderOf(context: LocalContext, found: FoundContainer): string {
  return found.kind === 'local' ? context.files.folderOf(found.id) : join(context.taskLayersFolder, found.id);
}

export function containerOnNode(context: LocalContext, reference: string): ContainerOnNode {
  const found = findOnNode(context, reference);
  if (found.kind === 'task' && found.entry.isGone) {
    throw failedPrecondition(`container ${found.name} has ended and its files were removed`, {
      help: 'its log is still available',
    });
  }
  const { id, name, state, pid, spec, imageId, volumeFolders } = messageOf(context, found);
  const subject = found.kind === 'local' ? subjectOf(found.record.stored) : found.entry.task;
  const image = found.kind === 'local' ? imageId : imageOfTask(found.entry, context.images);
  return {
    id,
    name,
    isTask: found.kind === 'task',
    state,
    pid,
    imageId: image,
    spec: spec.container,
    exposedPorts: spec.exposedPorts ?? [],
    layers: context.images.resolve(image).layerFolders,
    writableFolder: writableFolderOf(context, found),
    stateFolder: join(context.stateFolder, id),
    cgroupPath: cgroupPathOf(context, found),
    logPath: found.kind === 'local' ? logPathOf(context, id) : context.taskLogPath(id),
    processSettings: processSettingsOf(subject, configOf(context.images, image), context.facts.hostname),
    volumeFolders: new Map(Object.entries(volumeFolders)),
  };
}

async function withSize(
  context: LocalContext,
  found: FoundContainer,
  message: LocalContainerMessage,
): Promise<LocalContainerMessage> {
  const upper = join(writableFolderOf(context, found), 'upper');
  const output = await runProgram('du', ['-skx', '--', upper], { timeoutMs: MEASURE_TIMEOUT_MS }).catch(
    () => '',
  );
  const blocks = Number.parseInt(output, 10);
  return { ...message, writableBytes: Number.isNaN(blocks) ? 0 : blocks * BLOCK_BYTES };
}

/** Adds the security labels of the container's first process. */
async function withSecurityLabels(message: LocalContainerMessage): Promise<LocalContainerMessage> {
  if (message.pid === 0) return message;
  const process = `/proc/${message.pid}`;
  const profile = await textOrNull(`${process}/attr/apparmor/current`);
  if (profile !== null) return { ...message, apparmorProfile: profileOfLabel(profile) };
  if (!(await hasSelinux())) return message;
  const [label, mounts] = await Promise.all(
    ['attr/current', 'mountinfo'].map((name) => textOrNull(`${process}/${name}`)),
  );
  return {
    ...message,
    processLabel: label?.replace(/\0$/, '') ?? '',
    mountLabel: labelOfRoot(mounts ?? ''),
  };
}

export async function inspectContainer(
  context: LocalContext,
  { reference, size }: { readonly reference: string; readonly size: boolean },
): Promise<LocalContainerMessage> {
  const found = findOnNode(context, reference);
  const message = await withSecurityLabels(await withPauseOfTask(context, messageOf(context, found)));
  return size ? withSize(context, found, message) : message;
}

/** The worker of the tasks does not hear of pauses, so only the keeper knows. */
async function withPauseOfTask(
  { executor }: LocalContext,
  message: LocalContainerMessage,
): Promise<LocalContainerMessage> {
  if (message.taskId === '' || message.state === 'exited') return message;
  const container = (await executor.list().catch(() => [])).find(({ id }) => id === message.id);
  return container === undefined
    ? message
    : { ...message, state: container.paused === true ? 'paused' : 'running' };
}

/** Returns the containers of this node, including those of tasks, newest first. */
export async function listContainers(
  context: LocalContext,
  { all, size }: { readonly all: boolean; readonly size: boolean },
): Promise<readonly LocalContainerMessage[]> {
  const standalone = [...context.records.values()]
    .filter((record) => all || isRunningOrRestarting(record))
    .map((record) => localMessage(context, record));
  const ofTasks = context
    .tasks()
    .filter(({ container }) => all || container.exit === null)
    .map((entry) => taskMessage(context, entry));
  const messages = [...standalone, ...ofTasks].sort((left, right) => right.createdAtMs - left.createdAtMs);
  if (!size) return messages;
  const sized: LocalContainerMessage[] = [];
  for (const message of messages) sized.push(await sizedMessage(context, message));
  return sized;
}

async function sizedMessage(
  context: LocalContext,
  message: LocalContainerMessage,
): Promise<LocalContainerMessage> {
  try {
    return await withSize(context, findOnNode(context, message.id), message);
  } catch (thrown) {
    // The container may have been removed while others were measured.
    if (hasCode(thrown, 'NOT_FOUND')) return message;
    throw thrown;
  }
}

function shownArgv(images: ImageStore, imageId: string, subject: ContainerSubject): readonly string[] {
  try {
    return argvOf(subject, { image: images.inspect(imageId) });
  } catch {
    const { command, args } = mainContainerOf(subject.spec);
    return [...command, ...args];
  }
}

function shownHealth(health: Health | null): string {
  return health === null || health.status === 'none' ? '' : health.status;
}

/** Exit codes are unsigned in the protocol. A probe without an exit code, which Docker shows as -1, gets the code 1. */
function shownProbe(probe: HealthProbe): HealthProbeMessage {
  return { ...probe, exitCode: probe.exitCode < 0 ? 1 : probe.exitCode };
}

function pidOf(container: ContainerState | undefined): number {
  return container === undefined || container.exit !== null ? 0 : container.pid;
}

/** Returns the requested or derived MAC address, or nothing if the container has no IP address. */
function macOf(id: string, address = '', requested?: string): Pick<LocalContainerMessage, 'macAddress'> {
  return address === '' ? {} : { macAddress: requested ?? taskMac(taskLinkName(id)) };
}

function shownNetwork(joined: JoinedNetwork): ContainerAttachmentMessage {
  const { networkId, name, address, address6, aliases } = joined;
  const { wantedAddress, wantedAddress6, links = [], driverOpts = {} } = joined;
  return {
    ...(joined.gatewayPriority === undefined ? {} : { gatewayPriority: joined.gatewayPriority }),
    networkId,
    network: name,
    address,
    ...(address6 === undefined ? {} : { address6 }),
    aliases,
    ...(wantedAddress === undefined ? {} : { wantedAddress }),
    ...(wantedAddress6 === undefined ? {} : { wantedAddress6 }),
    links,
    driverOpts,
  };
}

function localMessage(dependencies: LocalDependencies, record: LocalRecord): LocalContainerMessage {
  const { stored, container } = record;
  const { id, spec, imageId, createdAtMs, startedAtMs, finishedAtMs, exitCode, oomKilled } = stored;
  const isRunning = hasRunningProcess(record);
  return {
    id,
    name: spec.name,
    spec,
    state: displayState(stored, { runs: isRunning, isPaused: record.isPaused }),
    imageId,
    createdAtMs,
    ...(startedAtMs === null ? {} : { startedAtMs }),
    ...(finishedAtMs === null ? {} : { finishedAtMs }),
    exitCode: isRunning ? 0 : exitCode,
    pid: pidOf(container),
    oomKilled: isRunning ? false : oomKilled,
    error: stored.error,
    restartCount: stored.restartCount,
    health: shownHealth(record.health),
    address: stored.address,
    ...(isRunning && !isOnMacvlan(stored) ? macOf(id, stored.address, spec.macAddress) : {}),
    ports: stored.ports,
    ipv6Ports: dependencies.hasIpv6 ? ipv6Ports(record) : [],
    exposedPorts: allExposedPorts(configOf(dependencies.images, imageId).exposedPorts, spec.exposedPorts),
    argv: shownArgv(dependencies.images, imageId, subjectOf(stored)),
    logPath: logPathOf(dependencies, id),
    taskId: '',
    serviceName: '',
    volumeFolders: Object.fromEntries(volumeFoldersOf(dependencies, record)),
    healthLog: record.healthLog.map(shownProbe),
    attachments: (stored.joined ?? []).map(shownNetwork),
  };
}

function specOfTask({ task }: TaskContainer): LocalContainerSpec {
  const { limits } = task.spec;
  const container = mainContainerOf(task.spec);
  return {
    name: taskName(task),
    container,
    limits,
    reservations: mainReservations(task.spec),
    restart: { name: 'no', maxRetries: 0 },
    network: '',
    ports: [],
    publishAll: false,
    autoRemove: false,
  };
}

function imageOfTask({ task, imageId: preparedId }: TaskContainer, images: ImageStore): string {
  if (preparedId !== '') return preparedId;
  const { imageId, image } = mainContainerOf(task.spec);
  if (imageId !== undefined) return imageId;
  return tryOr(() => images.inspect(image).id, '');
}

function taskMessage(dependencies: LocalDependencies, entry: TaskContainer): LocalContainerMessage {
  const { task, container, health, healthLog, volumeFolders } = entry;
  const { exit } = container;
  const spec = specOfTask(entry);
  const imageId = imageOfTask(entry, dependencies.images);
  const runningState = container.paused === true ? 'paused' : 'running';
  return {
    id: task.id,
    name: spec.name,
    spec,
    state: exit === null ? runningState : 'exited',
    imageId,
    createdAtMs: task.createdAtMs,
    startedAtMs: container.startedAtMs,
    ...(exit === null ? {} : { finishedAtMs: exit.finishedAtMs }),
    exitCode: exit?.exitCode ?? 0,
    pid: pidOf(container),
    oomKilled: exit?.oomKilled ?? false,
    error: task.status.error ?? '',
    restartCount: task.restarts?.count ?? 0,
    health: shownHealth(health),
    address: task.attachments[0]?.address ?? '',
    ...(exit === null ? macOf(task.id, task.attachments[0]?.address) : {}),
    ports: [],
    exposedPorts: allExposedPorts(configOf(dependencies.images, imageId).exposedPorts),
    argv: shownArgv(dependencies.images, imageId, task),
    logPath: dependencies.taskLogPath(task.id),
    taskId: task.id,
    serviceName: task.serviceName,
    volumeFolders: Object.fromEntries(volumeFolders),
    healthLog: healthLog.map(shownProbe),
  };
}
