import { link, mkdir, rm, writeFile } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { hasRunningProcess, stopSignalOf } from '../agent/containers/standalone/local-context.ts';
import { type StoppedContainer, stopAll } from '../agent/containers/supervisor/stop-all.ts';
import { openNodeBuilder } from '../agent/handlers/build-handlers.ts';
import { containerHandlers } from '../agent/handlers/container-handlers.ts';
import { holdingsHandlers } from '../agent/handlers/holdings-handlers.ts';
import { imageHandlers } from '../agent/handlers/image-handlers.ts';
import { networkHandlers, refuseLocalNetworkNames } from '../agent/handlers/network-handlers.ts';
import { followNode } from '../agent/handlers/node-events.ts';
import { volumeHandlers } from '../agent/handlers/volume-handlers.ts';
import { startImageUpkeep, type UpkeepDependencies } from '../agent/images/image-use.ts';
import { openNodeNetworks } from '../agent/network/local/node-networks.ts';
import {
  beginStop,
  nextDrainStep,
  type StopProgress,
  TRANSIT_MS,
} from '../agent/swarm/worker/core/drain-step.ts';
import { readOpenSockets } from '../agent/swarm/worker/open-connections.ts';
import type { TaskContainer } from '../agent/swarm/worker/worker.ts';
import { createDashboard } from '../dashboard/server/dashboard.ts';
import type { Task } from '../lib/domain/objects.ts';
import { describeError, SkepError, systemCodeOf } from '../lib/errors.ts';
import { explainStartFailure, requireSupportedMachine } from '../lib/host-check/start-refusal.ts';
import type { Clock, Log } from '../lib/seams.ts';
import { controlOnSocket } from '../manager/calls/control-calls.ts';
import { readRecord } from '../platform/files.ts';
import { readDiskFacts } from '../platform/host-facts/disk-facts.ts';
import { readNftVersion } from '../platform/host-facts/read-host-facts.ts';
import { textOrNull } from '../platform/host-facts/text-or-null.ts';
import { findGroupId, listenOnSocket, requireUnusedSocket, USER_GROUP } from '../platform/listen.ts';
import { pause, systemClock, systemRandom } from '../platform/system-clock.ts';
import { createLocalServer } from '../proto/local/local-server.ts';
import type { Handlers } from '../proto/rpc.ts';
import {
  containerMethods,
  controlMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from '../proto/services.ts';
import type { calledNodeMethods } from '../proto/tunnel-services.ts';
import { routeHoldings } from './calls/ask-node.ts';
import { remoteContainersOf, routeContainers } from './calls/container-router.ts';
import { createDistributionLookup, createLocalImageLookup } from './calls/image-distribution.ts';
import { localHandlers } from './calls/local-handlers.ts';
import { createMembership, type Membership } from './cluster/membership.ts';
import { openNodeContainers } from './cluster/node-containers.ts';
import { type Engine, startEngine } from './engine/engine.ts';
import { openDockerSockets } from './entrances/docker-sockets.ts';
import { openMetrics } from './entrances/open-metrics.ts';
import { registrySettings } from './options/image-options.ts';
import type { DaemonOptions } from './options/options.ts';

type NodeHandlers = Handlers<typeof calledNodeMethods>;

export interface Daemon {
  /** Resolves when the node was asked to stop and all its containers have exited. */
  readonly stopped: Promise<void>;
  /** Stops serving. The containers keep running. */
  close(): Promise<void>;
}

function taskOnNode(membership: Membership, taskId: string): Task | undefined {
  const containers = membership.active()?.agent.worker.containers() ?? [];
  return containers.find(({ task }) => task.id === taskId)?.task;
}

/** Starts everything that uses the engine. Appends a cleanup function for each component to `cleanups`. */
async function serveNode(
  options: DaemonOptions,
  engine: Engine,
  socketPath: string,
  cleanups: (() => Promise<unknown>)[],
  log: Log,
  onStopped: () => void,
): Promise<void> {
  let nodeHandlers: NodeHandlers | null = null;
  const seams = { clock: systemClock, random: systemRandom, log };
  const membership = createMembership({ options, engine, nodeHandlers: () => nodeHandlers, ...seams });
  cleanups.push(() => membership.close());
  const networks = await openNodeNetworks({ options, engine, membership, ...seams });
  cleanups.push(async () => networks.close());
  const containers = await openNodeContainers({ options, engine, membership, networks, ...seams });
  cleanups.push(async () => containers.close());
  const server = createLocalServer();
  const onThisNode = { engine, membership, networks, containers: containers.context };
  const events = followNode({ ...onThisNode, nowMs: systemClock.nowMs });
  cleanups.push(async () => events.close());
  const stop = createStop({ engine, membership, containers, clock: systemClock, log }, onStopped);
  const control = refuseLocalNetworkNames(
    controlOnSocket(membership.requireManager, async () => membership.active()?.agent.session.described()),
    networks,
  );
  server.serve(controlMethods, control);
  const { context } = containers;
  const localContainers = containerHandlers(engine, context);
  const remoteContainers = () => remoteContainersOf(membership);
  const routedContainers = routeContainers(localContainers, remoteContainers);
  server.serve(containerMethods, routedContainers);
  const builder = await openNodeBuilder({ options, engine, ...seams });
  const images = imageHandlers({ engine, membership, containers, builder, clock: systemClock });
  server.serve(imageMethods, images);
  const networkCalls = networkHandlers({ engine, networks, containers: context });
  server.serve(nodeNetworksMethods, networkCalls);
  const localHoldings = holdingsHandlers({
    containers: localContainers,
    volumes: volumeHandlers(engine, membership),
    networks: networkCalls,
    images,
    dataRoot: options.dataRoot,
    layerFolders: [context.taskLayersFolder, context.folder],
    nowMs: systemClock.nowMs,
  });
  nodeHandlers = { ...localContainers, ...localHoldings };
  const holdings = routeHoldings({ control, local: localHoldings, remoteContainers });
  server.serve(holdingsMethods, holdings);
  const services = { control, containers: routedContainers, holdings };
  const dashboard = createDashboard({ options, membership, services, ...seams });
  cleanups.push(() => dashboard.close());
  const local = localHandlers({ options, engine, membership, containers, events, dashboard, stop });
  server.serve(localMethods, local);
  await membership.resume();
  if (membership.isLocked()) engine.network.expectSwarm();
  containers.begin();
  const upkeep = startImageUpkeep({ options, engine, membership, containers, clock: systemClock, log });
  cleanups.push(async () => upkeep.close());
  await listenOnSocket(server.listener, socketPath, { groupId: await findGroupId(USER_GROUP) });
  cleanups.push(async () => {
    server.close();
    await rm(socketPath, { force: true });
  });
  const calls = {
    control,
    local,
    containers: routedContainers,
    images,
    networks: networkCalls,
    taskOf: (taskId: string) => taskOnNode(membership, taskId),
    localImageId: createLocalImageLookup(engine.images),
    registries: registrySettings(options),
    distribution: createDistributionLookup({ engine, control }),
    buildCache: builder.cachedSteps,
    volumeBytes: engine.volumes.usedBytes,
  };
  const dockerSockets = await openDockerSockets(options, calls, { membership, ...seams });
  cleanups.push(() => dockerSockets.close());
  await dashboard.open();
  const metrics = await openMetrics({ ...onThisNode, options, log });
  cleanups.push(() => metrics.close());
}

/** Starts the daemon: the engine, the stored cluster membership and the local socket. */
export async function startDaemon(options: DaemonOptions, log: Log): Promise<Daemon> {
  requireSupportedMachine({ kernelRelease: release(), nftVersion: await readNftVersion() });
  return start(options, log).catch(async (thrown: unknown) => {
    const disks = await Promise.all([options.dataRoot, options.runRoot].map(readDiskFacts)).catch(() => []);
    throw explainStartFailure(thrown, disks);
  });
}

async function start(options: DaemonOptions, log: Log): Promise<Daemon> {
  const socketPath = join(options.runRoot, 'skep.sock');
  await requireUnusedSocket(socketPath);
  const unlock = await lockDataRoot(options.dataRoot);
  const engine = await startEngine(options, log).catch(async (thrown: unknown) => {
    await unlock();
    throw thrown;
  });
  const cleanups: (() => Promise<unknown>)[] = [unlock, () => engine.close()];
  async function close(): Promise<void> {
    for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
  }
  let onStopped: () => void = () => undefined;
  const stopped = new Promise<void>((resolve) => {
    onStopped = resolve;
  });
  try {
    await serveNode(options, engine, socketPath, cleanups, log, onStopped);
  } catch (thrown) {
    await close().catch((closeError: unknown) => {
      log('warn', 'The daemon could not stop cleanly.', { error: describeError(closeError) });
    });
    throw thrown;
  }
  log('info', 'The daemon is ready.', { socket: socketPath, pid: process.pid });
  return { close, stopped };
}

const LOCK_ATTEMPTS = 3;

/** Returns a process's start time in clock ticks since boot (proc(5), field 22 of stat); null when it has ended. */
async function startTimeOf(pid: number): Promise<string | null> {
  const stat = await textOrNull(`/proc/${pid}/stat`);
  if (stat === null) return null;
  // The command in field 2 may contain spaces; count the fields after its closing parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // A zombie has ended, but its parent has not read the exit code yet.
  return fields[0] === 'Z' ? null : (fields[19] ?? null);
}

/**
 * Locks the data root, taking over the lock of a dead process. Throws FAILED_PRECONDITION if a live process holds it.
 */
export async function lockDataRoot(dataRoot: string): Promise<() => Promise<void>> {
  await mkdir(dataRoot, { recursive: true, mode: 0o700 });
  const path = join(dataRoot, 'skepd.lock');
  const temporaryPath = `${path}.${process.pid}`;
  await writeFile(
    temporaryPath,
    JSON.stringify({ pid: process.pid, startTime: await startTimeOf(process.pid) }),
  );
  try {
    for (let attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
      try {
        // Creating a link is atomic, so two daemons that start at once cannot both get the lock.
        await link(temporaryPath, path);
        return () => rm(path, { force: true });
      } catch (thrown) {
        if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
      }
      const holder = await readRecord<{ pid: number; startTime: string }>(path, () => undefined);
      if (holder !== null && holder.startTime === (await startTimeOf(holder.pid))) {
        throw new SkepError(
          'FAILED_PRECONDITION',
          `data root ${dataRoot} is in use by another skepd (process ${holder.pid})`,
          { help: 'stop that daemon, or use another --data-root' },
        );
      }
      await rm(path, { force: true });
    }
  } finally {
    await rm(temporaryPath, { force: true });
  }
  throw new SkepError('UNAVAILABLE', `cannot lock data root ${dataRoot}: other processes keep locking it`);
}

/** How long a shutdown waits for the managers to take this node's tasks out of load balancing. */
const MAX_WITHDRAWAL_MS = 5_000;
const CHECK_PERIOD_MS = 50;

type StoppingNode = Omit<UpkeepDependencies, 'options'>;

/** Waits until the network state, which all nodes get at the same time, lists no task of this node as ready. */
async function untilWithdrawn({ engine, clock }: StoppingNode): Promise<void> {
  const deadlineMs = clock.nowMs() + MAX_WITHDRAWAL_MS;
  const { network } = engine;
  const isServing = () =>
    network
      .networkState()
      .backends.some(
        ({ nodeId, serviceId, ready }) => nodeId === network.nodeId() && serviceId !== '' && ready,
      );
  while (isServing() && clock.nowMs() < deadlineMs) await pause(clock, CHECK_PERIOD_MS);
  await pause(clock, TRANSIT_MS);
}

/** Waits for open connections of a task to end, as long as its service allows. */
async function drain(clock: Clock, { task, container }: TaskContainer): Promise<void> {
  let stop: StopProgress = beginStop(task.attachments.length > 0, clock.nowMs());
  for (;;) {
    const nowMs = clock.nowMs();
    const step = nextDrainStep({ spec: task.spec, stop, withdrawn: true, nowMs });
    if (step.kind === 'drained') return;
    if (step.kind === 'recordWithdrawal') stop = { ...stop, withdrawnAtMs: nowMs };
    else if (step.kind === 'wait') await pause(clock, Math.max(1, step.untilMs - nowMs));
    else stop = { ...stop, lastCheck: { atMs: nowMs, ...(await readOpenSockets(container.pid)) } };
  }
}

/**
 * Stops everything on this node, as for a shutdown: tasks leave the routing mesh, then each container gets its stop
 * signal and grace period. The desired state is unchanged, so the next daemon starts the containers again, unless the
 * managers have moved their tasks to other nodes.
 */
async function stopNode(node: StoppingNode): Promise<void> {
  const { engine, membership, containers, clock, log } = node;
  const { context } = containers;
  log('info', 'Stopping everything on this node.', {});
  // From here on, nothing restarts ended containers.
  containers.close();
  const worker = membership.active()?.agent.worker;
  worker?.leaveTraffic();
  const tasks = (worker?.containers() ?? []).filter(({ container }) => container.exit === null);
  const withdrawn = tasks.some(({ task }) => task.attachments.length > 0)
    ? untilWithdrawn(node)
    : Promise.resolve();
  const taskContainers = tasks.map(
    (entry): StoppedContainer => ({
      id: entry.container.id,
      signal: entry.stopSignal,
      graceMs: entry.task.spec.container.stopGracePeriodMs,
      drained: withdrawn.then(() => drain(clock, entry)),
    }),
  );
  const standaloneContainers = [...context.records.values()].filter(hasRunningProcess).map(
    ({ stored }): StoppedContainer => ({
      id: stored.id,
      signal: stopSignalOf(context, stored),
      graceMs: stored.spec.container.stopGracePeriodMs,
      drained: Promise.resolve(),
    }),
  );
  await stopAll(engine.executor, clock, [...taskContainers, ...standaloneContainers]);
  await engine.ingress.leave();
  log('info', 'Everything on this node has stopped.', {
    containers: taskContainers.length + standaloneContainers.length,
  });
}

/** Returns a function that stops the node and then calls `onStopped`. Repeated calls share the first call's result. */
function createStop(node: StoppingNode, onStopped: () => void): () => Promise<void> {
  let stopping: Promise<void> | null = null;
  return () => {
    stopping ??= stopNode(node).finally(onStopped);
    return stopping;
  };
}
