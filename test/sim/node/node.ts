import { EMPTY_IMAGE_CONFIG } from '../../../agent/images/store/image-config.ts';
import { type AssignedTasks, openSession, type Session } from '../../../agent/swarm/session/session.ts';
import { createStatusReporter, type StatusReporter } from '../../../agent/swarm/session/status-reporter.ts';
import { createWorker, type Worker } from '../../../agent/swarm/worker/worker.ts';
import type { WorkerDependencies } from '../../../agent/swarm/worker/worker-context.ts';
import { createVolumeCopies } from '../../../agent/volumes/backup/volume-copies.ts';
import type { ContainerCalls } from '../../../agent/volumes/backup/volume-users.ts';
import { createVolumeClaims, describeVolumes } from '../../../agent/volumes/volume-claims.ts';
import { createVolumeMoves } from '../../../agent/volumes/volume-moves.ts';
import { loadVolumeStore, type VolumeStore } from '../../../agent/volumes/volume-store.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { hasReached } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { DEFAULT_TRANSFER_PORT } from '../../../lib/network/ports.ts';
import type { Log } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import { NO_IMAGES } from '../../samples/no-images.ts';
import { type CallingAgent, connectionTo, NO_KERNEL } from '../cluster/connection.ts';
import { describeNode, IMAGES, MEMORY_BYTES } from '../cluster/objects.ts';
import type { World } from '../cluster/world.ts';
import { createDisk } from '../world/disk.ts';
import { createProcess, type SimProcess } from '../world/schedule.ts';
import { connectToKeeper, loadOf } from './containers.ts';
import { copyPrograms } from './copy-programs.ts';
import { createContent, cutPower, openFolders, storageOn } from './folders.ts';
import {
  createKeeper,
  type Daemon,
  type DaemonParts,
  type NodeMachine,
  runningContainers,
} from './machine.ts';
import { serveLeader } from './node-calls.ts';
import { connectToProxy } from './proxy.ts';
import { backupPrograms, imageCopies } from './restic.ts';

const MAX_PULL_MS = 400;
/** The share of pulls that fail, while there are faults. */
const REJECTION_RATE = 0.02;
const UNCONFIRMED_STOP = 'A task is stopped although other nodes may still send it new connections.';
const LEAVE_POLL_MS = 200;

export function addMachine(world: World, name = `n${world.nodes.length + 1}`): NodeMachine {
  const machine: NodeMachine = {
    name,
    nodeId: name,
    volumes: { folders: new Map(), temporaries: new Map() },
    images: IMAGES,
    memoryBytes: MEMORY_BYTES,
    hasManager: false,
    keeper: createKeeper(newId(world.inputs.random)),
    proxy: { received: undefined, served: undefined, health: 'good' },
    daemon: undefined,
    membership: 'member',
    process: () => machine.daemon?.process,
  };
  world.nodeDisks.set(name, createDisk());
  world.nodes.push(machine);
  return machine;
}

/** Starts the daemon, unless it is running or the machine is not in the cluster. */
export function startDaemon(world: World, machine: NodeMachine): void {
  if (machine.daemon !== undefined || machine.membership !== 'member') return;
  const daemon: Daemon = { process: createProcess(machine.name), parts: undefined };
  machine.daemon = daemon;
  world.schedule.after(daemon.process, 1, 'daemon starts', () => {
    boot(world, machine, daemon.process).then(
      (parts) => {
        daemon.parts = parts;
      },
      (cause: unknown) => world.inputs.fail(new Error(`${machine.name} could not start`, { cause })),
    );
  });
}

/** Kills the daemon. A reboot also ends the containers and the mounts. */
export function killDaemon({ inputs, parts }: World, machine: NodeMachine, isReboot: boolean): void {
  inputs.log('info', 'A daemon is killed.', { machine: machine.name, isReboot });
  if (isReboot) {
    machine.keeper = createKeeper(newId(inputs.random));
    machine.proxy.served = undefined;
    cutPower(machine.volumes);
    for (const part of parts) part.onReboot?.(machine);
  }
  const { daemon } = machine;
  if (daemon === undefined) return;
  daemon.process.isAlive = false;
  machine.daemon = undefined;
  inputs.rpc.noteDeath(daemon.process, machine.name);
}

/** Does what `skep swarm leave` does, in the process of the daemon. */
export async function leave(
  world: World,
  machine: NodeMachine,
  { session, worker, mirrors, addresses }: DaemonParts,
): Promise<void> {
  world.inputs.clusterCheck.noteLeaving(machine.nodeId);
  await session.close();
  addresses?.close();
  await addresses?.leave();
  assign(world, machine, worker, { tasks: new Map(), withdrawn: new Set(), webPorts: new Map() });
  while (worker.tasks().length > 0) await pause(world.inputs.clock, LEAVE_POLL_MS);
  for (const each of mirrors) await each.leave();
  machine.membership = 'left';
  killDaemon(world, machine, false);
}

function assign({ counts }: World, { keeper }: NodeMachine, worker: Worker, assigned: AssignedTasks): void {
  const known = new Map(worker.tasks().map((task) => [task.id, task.desiredState]));
  for (const container of runningContainers(keeper)) {
    const { desiredState = 'SHUTDOWN' } = assigned.tasks.get(container.state.id) ?? {};
    if (hasReached(desiredState, 'SHUTDOWN')) container.isToldToStop = true;
  }
  const stopping = runningContainers(keeper).filter(({ isToldToStop }) => isToldToStop);
  for (const { id, desiredState, spec } of assigned.tasks.values()) {
    if (desiredState !== 'RUNNING' || known.get(id) === 'RUNNING') continue;
    const isTaken = spec.container.mounts.some(
      (mount) => mount.kind === 'volume' && stopping.some(({ mounts }) => mounts.has(mount.source)),
    );
    if (isTaken) counts['starts ordered during a stop']++;
  }
  worker.assign(assigned);
}

function openVolumes(world: World, machine: NodeMachine): Promise<VolumeStore> {
  const { inputs, devices, oracle } = world;
  const folders = openFolders({
    disk: machine.volumes,
    inputs,
    deviceOf: (path) => devices.get(path) ?? devices.set(path, createContent()).get(path) ?? createContent(),
    events: {
      added: (name, folder) => oracle.noteAdded(machine, name, folder),
      removing: (name) => oracle.noteRemoving(machine, name),
    },
  });
  return loadVolumeStore(folders, () => storageOn(folders), {
    copyBinaryPath: '',
    newIdentity: () => newId(inputs.random),
    nowMs: inputs.clock.nowMs,
    log: inputs.log,
  });
}

type WorkerParts = Pick<WorkerDependencies, 'executor' | 'volumes' | 'claims' | 'networkFor'>;

/** Starts the real worker. All images are the same, and there are no secrets and networks. */
function startWorker(
  world: World,
  machine: NodeMachine,
  parts: WorkerParts,
  reporter: StatusReporter,
): Promise<Worker> {
  const { clock, chance, clusterCheck } = world.inputs;
  const log: Log = (level, message, fields) => {
    if (message === UNCONFIRMED_STOP) clusterCheck.noteUnconfirmedStop();
    world.inputs.log(level, message, fields);
  };
  const image = { id: 'image', config: { ...EMPTY_IMAGE_CONFIG, entrypoint: ['program'] } };
  const images = { inspect: () => image, resolve: () => ({ image, layerFolders: [] }) };
  const supply = {
    async obtain({ imageId = '' }) {
      await pause(clock, chance.below(MAX_PULL_MS));
      if (!world.isHealed && chance.happens(REJECTION_RATE)) throw notFound('the registry lacks the image');
      for (const part of world.parts) part.obtainImage?.(machine, imageId);
      return { image };
    },
  };
  const nothing = async (): Promise<void> => undefined;
  return createWorker({
    ...parts,
    ...({ images, supply } as unknown as Pick<WorkerDependencies, 'images' | 'supply'>),
    keeperInstance: machine.keeper.instance,
    holdImage: () => () => undefined,
    secrets: { lend: (_task, use) => use([]), read: async () => '', clear: nothing, close: nothing },
    facts: { hostname: machine.name, resolverAddress: '', hostResolvConf: '' },
    folder: '/worker',
    clock,
    log,
    report: reporter.add,
  });
}

/** Returns the calls with which backups pause containers. The name of a task ends with its ID. */
function containerCalls({ keeper }: NodeMachine, executor: WorkerParts['executor']): ContainerCalls {
  const idOf = ({ reference }: { readonly reference: string }): string => reference.split('.').at(-1) ?? '';
  const calls = {
    inspect: async (request: { readonly reference: string }) => {
      const { id, exit, paused } = keeper.containers.get(idOf(request))?.state ?? {};
      if (id === undefined) throw notFound(`no such container: ${request.reference}`);
      return { id, taskId: id, state: exit !== null ? 'exited' : paused === true ? 'paused' : 'running' };
    },
    pause: (request: { readonly reference: string }) => executor.pause(idOf(request)),
    unpause: (request: { readonly reference: string }) => executor.unpause(idOf(request)),
  };
  return calls as unknown as ContainerCalls;
}

/** Connects the parts of the agent like daemon/cluster/agent-role.ts. */
async function boot(world: World, machine: NodeMachine, process: SimProcess): Promise<DaemonParts> {
  const { clock, log, managerNames } = world.inputs;
  const { name, nodeId, memoryBytes } = machine;
  const caller: CallingAgent = { name, nodeId, process };
  const starting = new Map<string, Task>();
  const networkFor: WorkerParts['networkFor'] = (task) => {
    starting.set(task.id, task);
    return { kind: 'host' };
  };
  const executor = connectToKeeper(world, machine, process, starting);
  for (const { state } of runningContainers(machine.keeper)) await executor.unpause(state.id);
  const volumes = await openVolumes(world, machine);
  const moves = createVolumeMoves({
    volumes,
    identity: () => ({ clusterId: '', rootCertificatePem: '', certificatePem: '', keyPem: '' }),
    nodeName: name,
    programs: copyPrograms(world, machine, caller),
    clock,
    log,
  });
  const copies = await createVolumeCopies({
    images: NO_IMAGES,
    volumes,
    containers: () => containerCalls(machine, executor),
    programs: backupPrograms(world, machine),
    ...{ nodeName: name, cacheFolder: '', keyFolder: '', pausedFolder: '', clock, log },
  });
  const claims = createVolumeClaims({ volumes, described: () => session.described(), clock, log });
  const reporter = createStatusReporter();
  const worker = await startWorker(world, machine, { executor, volumes, claims, networkFor }, reporter);
  for (const [taskId, status] of worker.statuses()) reporter.add(taskId, status);
  const mirrors = world.parts.flatMap((part) => part.startMirrors?.(machine, volumes) ?? []);
  const [addresses] = world.parts.flatMap((part) => part.startAddresses?.(machine) ?? []);
  const session: Session = openSession({
    nodeId: machine.nodeId,
    managers: () => managerNames().map((manager) => ({ nodeId: manager, address: manager })),
    random: world.inputs.random,
    connectTo: (address) => connectionTo(caller, address, world),
    describeNode: () => ({
      ...describeNode(name),
      ...describeVolumes(volumes.list()),
      images: machine.images,
      transferPort: DEFAULT_TRANSFER_PORT,
      memoryBytes,
      ...Object.assign({}, ...world.parts.map((part) => part.describe?.(machine))),
    }),
    reporter,
    clock,
    log,
    worker: { assign: (assigned) => assign(world, machine, worker, assigned) },
    network: {
      ...NO_KERNEL,
      apply: (state) => {
        for (const part of world.parts) part.onNetwork?.(machine, state);
      },
    },
    ingress: connectToProxy(world, machine),
    async readLoad(serviceIds) {
      const starvedForMs = machine.keeper.starvedUntilMs - world.schedule.nowMs();
      if (starvedForMs > 0) await pause(clock, starvedForMs);
      return serviceIds.map((id) => loadOf(world, machine, id, clock.nowMs()));
    },
    onSession: (message) => addresses?.follow(message.addresses?.items ?? []),
    onServing: () => addresses?.noteServing(),
    onRejected: () => undefined,
    whileOpen: (address, sessionId, signal) =>
      serveLeader(
        world,
        { caller, address, sessionId, signal },
        { volumes, claims, moves, mirrors, copies: { ...copies, ...imageCopies(world, machine) } },
      ),
  });
  volumes.onChange(session.describe);
  addresses?.onChange(session.describe);
  return { volumes, claims, moves, mirrors, addresses, worker, session };
}
