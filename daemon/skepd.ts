import { release } from 'node:os';
import { join } from 'node:path';
import { renewSocketMounts } from '../agent/containers/executor/socket-mounts.ts';
import { openNodeBuilder } from '../agent/handlers/build-handlers.ts';
import { startImageUpkeep } from '../agent/image-use.ts';
import { openNodeNetworks } from '../agent/node-networks.ts';
import { createStop } from '../agent/stop-node.ts';
import { createDashboard, type Dashboard } from '../dashboard/server/dashboard.ts';
import type { LocalManager } from '../dashboard/server/page-connections.ts';
import { describeError } from '../lib/errors.ts';
import { explainStartFailure, requireSupportedMachine } from '../lib/host-check/start-refusal.ts';
import type { Log } from '../lib/seams.ts';
import { specsInUse } from '../lib/services/references.ts';
import { runPeriodically } from '../lib/time/timing.ts';
import type { Replica } from '../manager/store/replica.ts';
import { fillReserve, makeRoomIfFull } from '../platform/disk-reserve.ts';
import { ifWritable } from '../platform/files.ts';
import { readDiskFacts } from '../platform/host-facts/disk-facts.ts';
import { readNftVersion } from '../platform/host-facts/read-host-facts.ts';
import { requireUnusedSocket } from '../platform/listen.ts';
import { systemClock, systemRandom } from '../platform/system-clock.ts';
import { openNodeAudit } from './audit/node-audit.ts';
import { createNodeHandlers, type NodeHandlers } from './calls/node-handlers.ts';
import { createMembership, type Membership } from './cluster/membership.ts';
import { openNodeContainers } from './cluster/node-containers.ts';
import { stoppedManagerOf } from './cluster/stopped-manager.ts';
import { lockDataRoot, recordOwner } from './engine/data-root-lock.ts';
import { imageFolder, type StartedEngine, startEngine } from './engine/engine.ts';
import { linkDockerSocket } from './entrances/docker-link.ts';
import { openDockerSockets } from './entrances/docker-sockets.ts';
import { openMetrics } from './entrances/open-metrics.ts';
import { openSkepSocket, serveTokenClient } from './entrances/skep-socket.ts';
import { createTokenCallers } from './entrances/token-callers.ts';
import { registrySettings } from './options/image-options.ts';
import type { DaemonOptions } from './options/options.ts';

const RESERVE_CHECK_MS = 60_000;

export interface Daemon {
  /** Resolves when the node was asked to stop and all its containers have exited. */
  readonly stopped: Promise<void>;
  /** Stops serving. The containers keep running. */
  close(): Promise<void>;
}

function localManagerOf(membership: Membership): (LocalManager & { readonly replica: Replica }) | undefined {
  const active = membership.active();
  if (active === null || active.manager === null) return undefined;
  const { nodeId, advertiseAddress } = active.state;
  const { replica } = active.manager;
  return { nodeId, advertiseAddress, store: replica.store, replica, diskFault: active.agent.diskFault };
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
  let handlers: NodeHandlers | undefined;
  const seams = { clock: systemClock, random: systemRandom, log };
  const audit = openNodeAudit({
    options,
    view: () => localManagerOf(membership)?.store.view(),
    containers: () => handlers && containers.context,
    ...seams,
  });
  cleanups.push(() => audit.close());
  const membership: Membership = createMembership({
    options,
    engine,
    recorders: audit.recorders,
    localContainers: () =>
      [...((handlers && containers.context.records.values()) ?? [])].map(({ stored }) => stored),
    nodeHandlers: () => handlers?.called ?? null,
    ...seams,
  });
  cleanups.push(() => membership.close());
  const networks = await openNodeNetworks({ options, engine, membership, ...seams });
  cleanups.push(async () => networks.close());
  const containers = await openNodeContainers({ options, engine, membership, networks, ...seams });
  cleanups.push(async () => containers.close());
  const serviceTasks = () =>
    [...(localManagerOf(membership)?.store.view().services.values() ?? [])]
      .flatMap(specsInUse)
      .map(({ task }) => task);
  const parts = { options, engine, membership, networks, containers, serviceTasks, ...seams };
  handlers = createNodeHandlers({
    ...parts,
    audit,
    builder: await openNodeBuilder({ ...parts, registrySettings: registrySettings(options) }),
    dashboard: { link: (role, creator) => dashboard.link(role, creator) },
    stop: createStop(parts, onStopped),
  });
  const { guarded, close: closeHandlers } = handlers;
  cleanups.push(async () => closeHandlers());
  const nodeId = () => membership.active()?.state.nodeId ?? '';
  const currentManager = () => localManagerOf(membership);
  const manager = { currentManager, stoppedManager: () => stoppedManagerOf(membership.active()) };
  const identifyToken = createTokenCallers({ ...manager, control: guarded.control, ...seams });
  const { dashboard: settings, hostname } = options;
  const dashboard: Dashboard = createDashboard({
    settings,
    hostname,
    ...manager,
    services: guarded,
    recorder: guarded.recorder,
    entrance: { identify: identifyToken, serve: (...client) => serveTokenClient(guarded, ...client) },
    ...seams,
  });
  cleanups.push(() => dashboard.close());
  // Before containers start: one that mounts a missing path would create a folder there.
  cleanups.push(await linkDockerSocket(options, log));
  const dockerSockets = await openDockerSockets(options, guarded, { nodeId, currentManager, ...seams });
  cleanups.push(() => dockerSockets.close());
  await membership.resume();
  if (membership.isLocked()) engine.network.expectSwarm();
  containers.begin();
  const upkeep = startImageUpkeep({
    ...parts,
    folder: imageFolder(options),
    policy: options.imageCollection,
  });
  cleanups.push(async () => upkeep.close());
  const socket = await openSkepSocket(socketPath, guarded, nodeId, identifyToken);
  cleanups.push(() => socket.close());
  await dockerSockets.serve();
  await renewSocketMounts(engine, [socketPath, ...dockerSockets.paths], log);
  await dashboard.open();
  const metrics = await openMetrics({ ...parts, containers: containers.context });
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

/** Writes what a full or read-only disk may have refused so far. */
async function keepReserve(dataRoot: string, log: Log): Promise<() => void> {
  const fill = () =>
    recordOwner(dataRoot)
      .then(() => fillReserve(dataRoot))
      .catch((thrown: unknown) =>
        log('debug', 'Cannot reserve disk space.', { error: describeError(thrown) }),
      );
  await fill();
  return runPeriodically(systemClock, RESERVE_CHECK_MS, fill);
}

async function start(options: DaemonOptions, log: Log): Promise<Daemon> {
  const socketPath = join(options.runRoot, 'skep.sock');
  await requireUnusedSocket(socketPath);
  await ifWritable(makeRoomIfFull(options.dataRoot));
  const unlock = await lockDataRoot(options.dataRoot);
  const engine = await startEngine(options, log).catch(async (thrown: unknown) => {
    await unlock();
    throw thrown;
  });
  const stopReserving = await keepReserve(options.dataRoot, log);
  const cleanups: (() => Promise<unknown>)[] = [unlock, () => engine.close(), async () => stopReserving()];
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
