import { type Engine, requireUsageKnown } from '../../agent/engine.ts';
import type { NodeEvents } from '../../agent/handlers/node-events.ts';
import { volumeHandlers } from '../../agent/handlers/volume-handlers.ts';
import { imageUsersOf } from '../../agent/image-use.ts';
import type { LocalContainers } from '../../agent/standalone/local-containers.ts';
import type { Dashboard } from '../../dashboard/server/dashboard.ts';
import { DEFAULT_DASHBOARD_PORT } from '../../dashboard/server/tls-server.ts';
import { DISK_FAULT_TEXTS } from '../../lib/cluster/nodes.ts';
import { SkepError } from '../../lib/errors.ts';
import { VERSION } from '../../lib/version.ts';
import { makeRoomIfFull } from '../../platform/disk-reserve.ts';
import { localMachine } from '../../platform/machine.ts';
import { localOperatingSystem } from '../../platform/operating-system.ts';
import { systemClock } from '../../platform/system-clock.ts';
import type { Listener, NodeInfo } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { localMethods } from '../../proto/services.ts';
import { DOCKER_TLS_PORT, dockerAddressOf } from '../cluster/addresses.ts';
import { newestKeptState } from '../cluster/disk-images.ts';
import type { Membership } from '../cluster/membership.ts';
import { DEFAULT_METRICS_PORT } from '../options/metrics-options.ts';
import type { DaemonOptions } from '../options/options.ts';
import { checkPeers } from './check-peers.ts';

export interface LocalDependencies {
  readonly options: DaemonOptions;
  readonly engine: Engine;
  readonly membership: Membership;
  readonly containers: LocalContainers;
  readonly events: Pick<NodeEvents, 'stream'>;
  readonly dashboard: Pick<Dashboard, 'link'>;
  /** Stops all containers. The daemon exits after it has sent the response. */
  readonly stop: () => Promise<void>;
}

interface UploadMessage<Header> {
  readonly header?: Header;
  readonly data: Uint8Array;
}

async function openUpload<Header>(
  messages: AsyncIterable<UploadMessage<Header>>,
): Promise<{ readonly header: Header; readonly data: AsyncIterable<Uint8Array> }> {
  const iterator = messages[Symbol.asyncIterator]();
  const first = await iterator.next();
  if (first.done === true || first.value.header === undefined) {
    throw new SkepError('INVALID_ARGUMENT', 'an upload must begin with its header');
  }
  const { header, data } = first.value;
  async function* rest(): AsyncGenerator<Uint8Array> {
    if (data.length > 0) yield data;
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
      yield next.value.data;
  }
  return { header, data: rest() };
}

/** Returns the state of this node in its swarm, in the words of `docker info`. */
function swarmStateOf(membership: Membership): NodeInfo['swarmState'] {
  const active = membership.active();
  if (active === null) return membership.isLocked() ? 'locked' : 'inactive';
  if (membership.rejection() !== '') return 'error';
  return active.agent.session.node() === null ? 'pending' : 'active';
}

function listenersOf({ dashboard, metrics, dockerTcp }: DaemonOptions): readonly Listener[] {
  const all = [
    ['dashboard', dashboard.address, DEFAULT_DASHBOARD_PORT],
    ['metrics', metrics.address, DEFAULT_METRICS_PORT],
    ['docker', dockerTcp, DOCKER_TLS_PORT],
  ] as const;
  return all.flatMap(([use, address, usual]) =>
    address === '' ? [] : [{ use, port: Number(/:(\d+)$/.exec(address)?.[1] ?? usual) }],
  );
}

async function describeNode(dependencies: LocalDependencies): Promise<NodeInfo> {
  const { options, engine, membership, containers } = dependencies;
  const active = membership.active();
  const quorum = await active?.manager?.quorumInfo().catch(() => undefined);
  const encryption = engine.network.encryption()?.status();
  const disk = active?.agent.diskFault();
  const keptStateFolder = active?.hasKeptState && !disk ? await newestKeptState(options.dataRoot) : undefined;
  const diskError = disk === undefined ? '' : `the disk of this node ${DISK_FAULT_TEXTS[disk.kind]}`;
  return {
    nodeId: active?.state.nodeId ?? '',
    clusterId: active?.state.clusterId ?? '',
    swarmState: swarmStateOf(membership),
    role: active?.state.role ?? '',
    error: membership.rejection() || active?.managerFailure || diskError,
    version: VERSION,
    hostname: options.hostname,
    advertiseAddress: active?.state.advertiseAddress ?? '',
    managers: active?.state.managers ?? [],
    containersRunning: containers.runningCount() + (active?.agent.worker.runningCount() ?? 0),
    images: engine.images.list().length,
    dataRoot: options.dataRoot,
    runRoot: options.runRoot,
    pid: process.pid,
    machine: localMachine(),
    system: await localOperatingSystem(),
    ...(active === null ? {} : { dataPathAddress: active.state.dataPathAddress }),
    listeners: { items: listenersOf(options) },
    healthPath: await engine.ingress.health.status(),
    ...(keptStateFolder && { keptStateFolder }),
    ...(quorum === undefined ? {} : { quorum }),
    ...(encryption === undefined ? {} : { encryption }),
    ...(active?.manager && options.dockerTcp !== ''
      ? { dockerAddress: dockerAddressOf(options.dockerTcp, active.state.advertiseAddress) }
      : {}),
  };
}

/** Returns the node's local API, which works with and without a cluster. */
export function localHandlers(dependencies: LocalDependencies): Handlers<typeof localMethods> {
  const { engine, membership, events } = dependencies;
  const { images } = engine;
  return {
    ...volumeHandlers(engine, membership),
    info: () => describeNode(dependencies),
    events: (request, call) => events.stream(request, call),
    checkPeers: () => checkPeers(engine, membership, systemClock),
    openDashboard: async ({ readOnly }, { caller }) => {
      membership.requireManager();
      return dependencies.dashboard.link(readOnly ? 'viewer' : 'operator', caller);
    },
    stopNode: async () => {
      await dependencies.stop();
      return {};
    },
    swarmInit: (request) => membership.init(request),
    swarmJoin: (request, { signal }) => membership.join(request, signal),
    swarmLeave: async ({ force }) => {
      await membership.leave(force);
      return {};
    },
    swarmUnlock: async ({ unlockKey }) => {
      await membership.unlock(unlockKey);
      return {};
    },
    swarmRestore: async (messages) => {
      const { header, data } = await openUpload(messages);
      return membership.restore(header, data);
    },
    importImage: async (messages) => {
      const { header, data } = await openUpload(messages);
      return { images: [await images.importRootfs(data, header)] };
    },
    loadImages: async (messages) => {
      const { data } = await openUpload(messages);
      return { images: await images.load(data) };
    },
    listImages: async () => ({ images: images.list() }),
    inspectImage: async ({ reference }) => images.inspect(reference),
    removeImage: async ({ reference, force }) => {
      await requireUsageKnown(engine, membership, 'image');
      await makeRoomIfFull(dependencies.options.dataRoot);
      return images.remove(reference, { force, inUse: imageUsersOf(dependencies) });
    },
  };
}
