import { rm } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { openNodeBuilder } from '../agent/handlers/build-handlers.ts';
import { containerHandlers } from '../agent/handlers/container-handlers.ts';
import { holdingsHandlers } from '../agent/handlers/holdings-handlers.ts';
import { imageHandlers } from '../agent/handlers/image-handlers.ts';
import { networkHandlers, refuseLocalNetworkNames } from '../agent/handlers/network-handlers.ts';
import { followNode } from '../agent/handlers/node-events.ts';
import { volumeHandlers } from '../agent/handlers/volume-handlers.ts';
import { startImageUpkeep } from '../agent/images/image-use.ts';
import { openNodeNetworks } from '../agent/network/local/node-networks.ts';
import { createStop } from '../agent/swarm/stop-node.ts';
import { createDashboard } from '../dashboard/server/dashboard.ts';
import type { LocalManager } from '../dashboard/server/page-connections.ts';
import type { Task } from '../lib/domain/objects.ts';
import { describeError } from '../lib/errors.ts';
import { explainStartFailure, requireSupportedMachine } from '../lib/host-check/start-refusal.ts';
import type { Log } from '../lib/seams.ts';
import { controlOnSocket } from '../manager/calls/control-calls.ts';
import { readDiskFacts } from '../platform/host-facts/disk-facts.ts';
import { readNftVersion } from '../platform/host-facts/read-host-facts.ts';
import { findGroupId, listenOnSocket, requireUnusedSocket, USER_GROUP } from '../platform/listen.ts';
import { systemClock, systemRandom } from '../platform/system-clock.ts';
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
import { lockDataRoot } from './engine/data-root-lock.ts';
import { imageFolder, type StartedEngine, startEngine } from './engine/engine.ts';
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

function localManagerOf(membership: Membership): LocalManager | undefined {
  const active = membership.active();
  if (active === null || active.manager === null) return undefined;
  const { nodeId, advertiseAddress } = active.state;
  return { nodeId, advertiseAddress, store: active.manager.replica.store };
}

/** Starts everything that uses the engine. Appends a cleanup function for each component to `cleanups`. */
async function serveNode(
  options: DaemonOptions,
  engine: StartedEngine,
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
  const events = followNode({
    ...onThisNode,
    swarmEvents: (request, call) =>
      membership.active()?.manager ? control.events(request, call) : undefined,
    nowMs: systemClock.nowMs,
  });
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
  const builder = await openNodeBuilder({
    options,
    engine,
    registrySettings: registrySettings(options),
    ...seams,
  });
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
  const dashboard = createDashboard({
    settings: options.dashboard,
    hostname: options.hostname,
    currentManager: () => localManagerOf(membership),
    services,
    ...seams,
  });
  cleanups.push(() => dashboard.close());
  const local = localHandlers({ options, engine, membership, containers, events, dashboard, stop });
  server.serve(localMethods, local);
  await membership.resume();
  if (membership.isLocked()) engine.network.expectSwarm();
  containers.begin();
  const collection = { folder: imageFolder(options), policy: options.imageCollection };
  const upkeep = startImageUpkeep({ ...collection, engine, membership, containers, ...seams });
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
