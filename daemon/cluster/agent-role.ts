import { join } from 'node:path';
import type { ContainerNetwork } from '../../agent/containers/executor/executor.ts';
import { endedTaskLog, taskLogSources } from '../../agent/containers/logs/forward/log-sources.ts';
import { openKeptLogs } from '../../agent/containers/logs/kept/kept-logs.ts';
import { publishLogs } from '../../agent/containers/logs/log-publisher.ts';
import type { SwarmAgent } from '../../agent/engine.ts';
import { followSymptoms } from '../../agent/history/follow-symptoms.ts';
import { type LoadHistory, openLoadHistory } from '../../agent/history/load-history.ts';
import { readTaskCounters } from '../../agent/history/read-tasks.ts';
import { machinePlatform } from '../../agent/images/pull/machine-platform.ts';
import { type Emulators, findEmulators } from '../../agent/images/supply/emulators.ts';
import type { ImageSupply } from '../../agent/images/supply/image-supply.ts';
import { createImageSupply } from '../../agent/images/supply/image-supply.ts';
import { createStandbyImages } from '../../agent/images/supply/standby-images.ts';
import { createLoginOf } from '../../agent/images/supply/task-login.ts';
import {
  createContentOf,
  createTaskSecrets,
  type TaskSecrets,
} from '../../agent/launch/secrets/task-secrets.ts';
import type { NodeAddresses } from '../../agent/network/addresses/node-addresses.ts';
import { createNetworkBrokerClient } from '../../agent/network/local/network-broker-client.ts';
import type { NodeNetwork } from '../../agent/network/node-network.ts';
import type { StoredContainer } from '../../agent/standalone/core/container-record.ts';
import { openWitness } from '../../agent/swarm/session/seen-state.ts';
import { NO_TASKS, openSession, type Session } from '../../agent/swarm/session/session.ts';
import { createStatusReporter, type StatusReporter } from '../../agent/swarm/session/status-reporter.ts';
import { serveTunnels } from '../../agent/swarm/tunnel/serve-tunnels.ts';
import { createWorker, type Worker } from '../../agent/swarm/worker/worker.ts';
import {
  copiesMethods,
  createVolumeCopies,
  type VolumeCopies,
} from '../../agent/volumes/backup/volume-copies.ts';
import { copyFolders } from '../../agent/volumes/mirrors/copy-folders.ts';
import { createDrbd, THIS_HOST } from '../../agent/volumes/mirrors/drbd.ts';
import { type Mirrors, startMirrors } from '../../agent/volumes/mirrors/mirrors.ts';
import { createVolumeClaims } from '../../agent/volumes/volume-claims.ts';
import { createVolumeMoves, type VolumeMoves } from '../../agent/volumes/volume-moves.ts';
import { portOnAllAddresses } from '../../dashboard/server/tls-server.ts';
import { type DiskFault, isTerminal, type Task } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { parseReference } from '../../lib/images/image-reference.ts';
import { platformsOfMachine } from '../../lib/images/platform.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { createImageResolver } from '../../manager/operations/images/registry-answers.ts';
import { readAnchorSubnet } from '../../platform/host-facts/read-anchor-subnet.ts';
import { pause, untilAborted } from '../../platform/system-clock.ts';
import { guard } from '../../proto/gate.ts';
import type { ManagerAddress, SessionMessage } from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import { connect, type Handlers, type RpcClient } from '../../proto/rpc.ts';
import {
  addressChecksMethods,
  type containerMethods,
  type holdingsMethods,
  imageBrokerMethods,
  logBrokerMethods,
  networkBrokerMethods,
  type nodeAuditMethods,
  volumeBrokerMethods,
  volumeMovesMethods,
} from '../../proto/services.ts';
import { calledNodeMethods, tunnelAgentMethods } from '../../proto/tunnel-services.ts';
import { type NodeSeams, pausedFolder } from '../engine/engine.ts';
import { channelCredentials, PATIENT } from '../identity/channel-credentials.ts';
import { connectToManager } from '../identity/manager-connection.ts';
import type { IdentityHolder } from '../identity/node-identity.ts';
import { describeNode } from './describe-node.ts';
import { createDescriptionReceipts, type DescriptionReceipts } from './description-receipts.ts';
import { tcpPortsOf, transferPortOf } from './entry-ports.ts';
import { followDisk } from './follow-disk.ts';
import { followMachine, type KeptStateReader } from './follow-machine.ts';
import type { NodeState } from './node-state.ts';
import { type NodeTransfer, startNodeTransfer } from './node-transfer.ts';
import { readLoad } from './service-load.ts';
import { addressChecks, openAddresses } from './swarm-addresses.ts';

/** How long a node that leaves the swarm waits for its tasks to stop. */
const LEAVE_TIMEOUT_MS = 30_000;
const LEAVE_POLL_MS = 50;
/** How long to wait for a registry to resolve a tag to a digest. */
const REGISTRY_TIMEOUT_MS = 5_000;

export type CalledNodeHandlers = Handlers<typeof containerMethods, Cancellable> &
  Handlers<typeof holdingsMethods & typeof nodeAuditMethods>;

export interface AgentDependencies extends NodeSeams {
  readonly state: NodeState;
  readonly identities: IdentityHolder;
  readonly managers: () => readonly ManagerAddress[];
  readonly ownManager: string;
  /** Returns the handlers for requests from managers to this node; null while the daemon is starting. */
  readonly nodeHandlers: () => CalledNodeHandlers | null;
  readonly localContainers: () => readonly StoredContainer[];
  readonly keptState: KeptStateReader;
  readonly onSession: (message: SessionMessage) => void;
  readonly onSlowDisk: () => void;
  readonly onRejected: (error: SkepError) => void;
}

export interface AgentRole extends SwarmAgent {
  readonly session: Session;
  readonly receipts: DescriptionReceipts;
  readonly transfer: NodeTransfer;
  diskFault(): DiskFault | undefined;
  /** Closes the session. Containers keep running. */
  close(): Promise<void>;
  /** Stops all tasks and removes the node's network. Called instead of `close`. */
  leave(): Promise<void>;
}

/** Returns the folder of the node's tasks and their logs. */
export function workerFolder(dataRoot: string): string {
  return join(dataRoot, 'worker');
}

/** Returns the network of a task's container. A task that names a network but has no attachment uses `host`. */
function networkFor(network: NodeNetwork, task: Task): ContainerNetwork {
  if (task.attachments.length === 0 && task.spec.networks.length > 0) return { kind: 'host' };
  return network.linkFor(task);
}

/** Tells the managers and the resolvers of the tasks that the worker has found. */
function announceTasks({ engine }: AgentDependencies, worker: Worker, reporter: StatusReporter): void {
  const statuses = worker.statuses();
  for (const [taskId, status] of statuses) reporter.add(taskId, status);
  engine.network.resolvers.setTasks(worker.tasks().filter(({ id }) => statuses.has(id) && worker.isLive(id)));
}

/** Starts what every node in a cluster runs: tasks, network, DNS, logs, and the session. */
export async function startAgent(dependencies: AgentDependencies): Promise<AgentRole> {
  const { options, engine, identities, clock, log } = dependencies;
  const reporter = createStatusReporter();
  await joinNetwork(dependencies);
  const addresses = await openAddresses(dependencies);
  const copies = await openVolumeCopies(dependencies);
  const moves = openVolumeMoves(dependencies);
  const transfer = await openTransfer(dependencies, moves);
  const machine = await followMachine(clock, dependencies.keptState);
  const emulators = await findEmulators(clock);
  const networkBroker = createNetworkBrokerClient();
  const secrets = openTaskSecrets(dependencies, transfer);
  const described = () => session.described();
  const volumeClaims = createVolumeClaims({ volumes: engine.volumes, described, clock, log });
  const keptLogs = openLogsOfEarlierTasks(dependencies);
  const supply = createTaskImageSupply(dependencies, transfer, emulators);
  const mirrors = openMirrors(dependencies);
  const standbyImages = createStandbyImages(supply, dependencies);
  const worker = await createWorker({
    ...workerBasics(dependencies),
    supply,
    claims: volumeClaims,
    hasFrozenVolume: mirrors.hasFrozenVolume,
    secrets,
    keepLog: keptLogs.keep,
    report: reporter.add,
  }).catch(async (thrown: unknown) => {
    for (const part of [moves, mirrors, machine]) part.close();
    await keptLogs.close();
    await transfer.close();
    throw thrown;
  });
  announceTasks(dependencies, worker, reporter);
  const disk = await followDisk(options.dataRoot, engine.volumes, dependencies);
  const history = openHistory(dependencies, worker);
  const symptoms = watchFailures(dependencies, worker);
  const witness = await openWitness(join(workerFolder(options.dataRoot), 'seen.json'), clock, log);
  const parts = {
    worker,
    keptLogs,
    transfer,
    networkBroker,
    volumeClaims,
    mirrors,
    addresses,
    standbyImages,
    receipts: createDescriptionReceipts(),
  };
  const session: Session = openSession({
    ...dependencies,
    nodeId: dependencies.state.nodeId,
    witness,
    connectTo: (address) => parts.receipts.watch(connectToManager(address, identities)),
    describeNode: () =>
      describeNode(dependencies, {
        transferPort: transfer.port,
        machine: machine.current(),
        ...disk.current(),
        emulatedPlatforms: emulators.current(),
        symptoms: symptoms.current(),
        mirrorSupport: mirrors.support(),
        addressReports: addresses.reports(),
      }),
    reporter,
    worker,
    network: engine.network,
    ingress: engine.ingress,
    readLoad: (serviceIds) => readLoad(dependencies, worker, serviceIds),
    onSession(message) {
      addresses.follow(message.addresses?.items ?? []);
      dependencies.onSession(message);
    },
    onServing: addresses.noteServing,
    whileOpen: (...open) => serveSession(dependencies, { ...parts, moves, copies }, ...open),
  });
  const cleanups = [
    ...followEngine(dependencies, session.describe),
    moves.close,
    standbyImages.close,
    ...[machine, disk, symptoms, mirrors, addresses].flatMap(({ onChange, close }) => [
      onChange(session.describe),
      close,
    ]),
    emulators.follow(session.describe),
    followIdentity(identities, session),
    engine.forwarding.addSources(() => taskLogSources(worker, options.logDriver)),
  ];

  async function disconnect(): Promise<void> {
    for (const stop of cleanups) stop();
    await session.close();
    await witness.saved();
    await transfer.close();
  }
  async function closeWorker(): Promise<void> {
    worker.close();
    await Promise.all([keptLogs.close(), history.close()]);
    await secrets.close();
  }

  return {
    ...parts,
    history,
    session,
    diskFault: () => disk.current().diskFault,
    async close() {
      await disconnect();
      await closeWorker();
    },
    async leave() {
      await addresses.handOver();
      await disconnect();
      await addresses.leave();
      worker.assign(NO_TASKS);
      await untilTasksEnded(worker, clock);
      await mirrors.leave();
      await closeWorker();
      await engine.ingress.leave();
      await engine.network.leave();
    },
  };
}

function followEngine({ engine }: AgentDependencies, listener: () => void): readonly (() => void)[] {
  const { images, volumes, ingress, network } = engine;
  return [
    ...[images, volumes, ingress, network.encryption()].flatMap((part) => part?.onChange(listener) ?? []),
    network.peers.onReported(listener),
  ];
}

function workerBasics({ options, engine, clock, log }: AgentDependencies) {
  const { executor, images, volumes, facts, forwarding } = engine;
  return {
    ...{ executor, images, volumes, facts, clock, log },
    keeperInstance: executor.keeperInstance,
    holdImage: images.hold,
    networkFor: (task: Task) => networkFor(engine.network, task),
    folder: workerFolder(options.dataRoot),
    finishLog: (task: Task, path: string) => forwarding.finish(endedTaskLog(task, path, options.logDriver)),
    stopsFolder: join(options.runRoot, 'stops'),
  };
}

function openTransfer(dependencies: AgentDependencies, moves: VolumeMoves): Promise<NodeTransfer> {
  const { engine } = dependencies;
  return startNodeTransfer({
    ...dependencies,
    images: engine.images,
    sendVolume: moves.send,
    isMember: (nodeId) => engine.network.networkState().peers.some(({ id }) => id === nodeId),
    encryption: engine.network.encryption(),
  });
}

async function joinNetwork(dependencies: AgentDependencies): Promise<void> {
  const { options, engine, state } = dependencies;
  engine.network.join({
    nodeId: state.nodeId,
    dataPathAddress: state.dataPathAddress,
    dataPathPort: state.dataPathPort,
    tcpPorts: tcpPortsOf(dependencies),
    transferPort: transferPortOf(options, state),
    dashboardPort: portOnAllAddresses(options.dashboard),
    anchorSubnet: await readAnchorSubnet(state.dataPathAddress),
  });
  // Load the existing encryption keys first. If the session reported no keys, other nodes would discard them.
  await engine.network.encryption()?.applied();
}

/** Reopens the session when the certificate is renewed, because managers refuse the old one once it expires. */
function followIdentity(identities: IdentityHolder, session: Session): () => void {
  let previous = identities.current().certificatePem;
  return identities.watch(({ certificatePem }) => {
    if (certificatePem === previous) session.describe();
    else session.reopen();
    previous = certificatePem;
  });
}

function createTaskImageSupply(
  { engine, identities, clock, log }: AgentDependencies,
  { broker, fetcher }: NodeTransfer,
  emulators: Emulators,
): ImageSupply {
  const resolve = createImageResolver(engine.registry, clock, REGISTRY_TIMEOUT_MS);
  return createImageSupply({
    clock,
    platforms: () => platformsOfMachine(machinePlatform().architecture, emulators.current()),
    images: engine.images,
    puller: engine.puller,
    fetcher,
    locate: broker.locate,
    resolve: async (reference, login, signal) => {
      const answer = await resolve(reference, login, signal);
      if (answer.kind === 'failed') throw new SkepError('UNAVAILABLE', answer.reason);
      return answer.digest;
    },
    prove: (reference, login, signal) =>
      engine.registry.resolve(parseReference(reference), { login, signal }),
    loginOf: createLoginOf(broker, () => identities.current().keyPem),
    log,
  });
}

function openTaskSecrets({ options, log }: AgentDependencies, { broker }: NodeTransfer): TaskSecrets {
  const { runRoot, hostname } = options;
  const contentOf = createContentOf(broker);
  return createTaskSecrets({ folder: join(runRoot, 'secrets'), hostname, contentOf, log });
}

function openLogsOfEarlierTasks({ options, clock, log }: AgentDependencies) {
  return openKeptLogs({
    ...options.keptLogs,
    folder: join(workerFolder(options.dataRoot), 'kept-logs'),
    clock,
    log,
  });
}

function openHistory({ options, engine, clock, log }: AgentDependencies, worker: Worker): LoadHistory {
  return openLoadHistory({
    path: join(workerFolder(options.dataRoot), 'load-history'),
    hostname: options.hostname,
    readTasks: () => readTaskCounters(worker.containers(), options.cgroupParent, engine.usage),
    readRequests: engine.ingress.totals,
    clock,
    log,
  });
}

function watchFailures({ options, engine, localContainers, clock, log }: AgentDependencies, worker: Worker) {
  const { cgroupParent } = options;
  return followSymptoms({
    worker,
    localContainers,
    readRequests: engine.ingress.failures,
    cgroupParent,
    clock,
    log,
  });
}

function openVolumeMoves({ options, engine, identities, clock, log }: AgentDependencies): VolumeMoves {
  const { volumes } = engine;
  return createVolumeMoves({ volumes, nodeName: options.hostname, identity: identities.current, clock, log });
}

function openMirrors({ options, engine, clock, log }: AgentDependencies): Mirrors {
  const root = join(options.dataRoot, 'volumes', '.mirrors');
  const tools = { drbd: createDrbd(THIS_HOST, root), folders: copyFolders(root), volumes: engine.volumes };
  return startMirrors({ ...tools, clock, log });
}

function openVolumeCopies(dependencies: AgentDependencies): Promise<VolumeCopies> {
  const { options, engine, nodeHandlers, clock, log } = dependencies;
  const { dataRoot, runRoot, hostname } = options;
  const containers = () => {
    const handlers = nodeHandlers();
    if (handlers === null) throw new SkepError('UNAVAILABLE', 'the node is starting');
    return handlers;
  };
  return createVolumeCopies({
    volumes: engine.volumes,
    images: engine.images,
    containers,
    nodeName: hostname,
    clock,
    log,
    dataRoot,
    cacheFolder: join(dataRoot, 'backups'),
    keyFolder: join(runRoot, 'backup-keys'),
    pausedFolder: pausedFolder(options),
  });
}

/** How often the node looks whether the volumes of services are still on its disk. */
const VOLUME_CHECK_PERIOD_MS = 10_000;

function startCheckingVolumes({ engine, clock, log }: AgentDependencies): () => void {
  return runPeriodically(clock, VOLUME_CHECK_PERIOD_MS, () =>
    engine.volumes.recheck().catch((thrown: unknown) => {
      log('warn', 'Cannot compare the volumes with the disk.', { error: describeError(thrown) });
    }),
  );
}

interface SessionParts
  extends Pick<AgentRole, 'worker' | 'keptLogs' | 'transfer' | 'networkBroker' | 'volumeClaims'> {
  readonly mirrors: Mirrors;
  readonly moves: VolumeMoves;
  readonly copies: VolumeCopies;
  readonly addresses: NodeAddresses;
  readonly standbyImages: ReturnType<typeof createStandbyImages>;
}

/** Runs the other calls between the node and the leader, until the session ends. */
async function serveSession(
  dependencies: AgentDependencies,
  parts: SessionParts,
  address: string,
  sessionId: string,
  signal: AbortSignal,
): Promise<void> {
  const { transfer, standbyImages, networkBroker, volumeClaims, mirrors } = parts;
  // A second connection, so that the data of containers does not delay heartbeats.
  const { callsOf, close } = connect({}, address, channelCredentials(dependencies.identities, PATIENT));
  const ends = [
    transfer.broker.attach({ calls: callsOf(imageBrokerMethods), sessionId }),
    standbyImages.open({ calls: callsOf(imageBrokerMethods), sessionId }),
    networkBroker.open({ calls: callsOf(networkBrokerMethods), sessionId }),
    ...[volumeClaims, mirrors].map(({ open }) => open({ calls: callsOf(volumeBrokerMethods), sessionId })),
    startCheckingVolumes(dependencies),
    close,
  ];
  try {
    await Promise.race([
      untilAborted(signal),
      serveLogs(dependencies, parts, callsOf(logBrokerMethods), sessionId, signal),
      serveContainers(dependencies, parts, callsOf(tunnelAgentMethods), sessionId, signal),
    ]);
  } finally {
    for (const end of ends) end();
  }
}

async function serveLogs(
  { options, state, clock, log }: AgentDependencies,
  { worker, keptLogs }: Pick<SwarmAgent, 'worker' | 'keptLogs'>,
  calls: RpcClient<typeof logBrokerMethods>,
  sessionId: string,
  signal: AbortSignal,
): Promise<void> {
  const { tasks, isLive, logPath } = worker;
  const { logDriver } = options;
  const publisher = { nodeId: state.nodeId, tasks, isLive, logPath, keptLogs, logDriver, clock, log };
  await publishLogs(calls, sessionId, publisher, signal);
}

async function serveContainers(
  { nodeHandlers }: AgentDependencies,
  { moves, copies, addresses }: SessionParts,
  calls: RpcClient<typeof tunnelAgentMethods>,
  sessionId: string,
  signal: AbortSignal,
): Promise<void> {
  const handlers = nodeHandlers();
  if (handlers === null) return new Promise(() => undefined);
  const table = { ...calledNodeMethods, ...volumeMovesMethods, ...copiesMethods, ...addressChecksMethods };
  const service = {
    table,
    handlers: guard(table, { ...handlers, ...moves.handlers, ...copies, ...addressChecks(addresses) }),
  };
  await serveTunnels(calls, sessionId, service, signal);
}

/** Resolves when no task is left, or after a timeout. */
async function untilTasksEnded(worker: Worker, clock: Clock): Promise<void> {
  const deadlineMs = clock.nowMs() + LEAVE_TIMEOUT_MS;
  const isBusy = () =>
    [...worker.statuses().values()].some(({ state }) => !isTerminal(state)) || worker.tasks().length > 0;
  while (isBusy() && clock.nowMs() < deadlineMs) {
    await pause(clock, LEAVE_POLL_MS);
  }
}
