import { freemem, loadavg, totalmem } from 'node:os';
import { dirname } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { portsOfBothFamilies } from '../../lib/network/ports.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import { singleFlight } from '../../platform/slots.ts';
import type {
  DaemonLog,
  HeldContainer,
  HeldDisk,
  HeldNetwork,
  HeldVolume,
  LocalContainerMessage,
  NodeLogRequest,
  NodeNetworkMessage,
  PeerChecks,
  VolumeMessage,
} from '../../proto/messages.ts';
import type { Cancellable, Handlers } from '../../proto/method.ts';
import type {
  containerMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from '../../proto/services.ts';
import type { LoadHistory } from '../history/load-history.ts';
import { diskSpaceOf } from '../images/store/upkeep.ts';

/** The dashboard lists at most this many containers, volumes or networks of a node. The command line lists all. */
export const MAX_ENTRIES = 500;
/** The maximum number of containers listed for each volume or network. */
export const MAX_NAMES = 50;
/** The time limit for measuring all volumes. Volumes not measured in time are listed without a size. */
const VOLUMES_TIMEOUT_MS = 2_000;
const DISK_TIMEOUT_MS = 10_000;

export interface HoldingsSources {
  readonly containers: Pick<Handlers<typeof containerMethods, Cancellable>, 'list'>;
  readonly volumes: Pick<
    Handlers<typeof localMethods, Cancellable>,
    'listVolumes' | 'createVolume' | 'removeVolume'
  >;
  readonly networks: Pick<Handlers<typeof nodeNetworksMethods, Cancellable>, 'list'>;
  readonly images: Pick<Handlers<typeof imageMethods, Cancellable>, 'diskUsage'>;
  readonly readLog: (request: NodeLogRequest) => DaemonLog;
  readonly checkPaths: () => Promise<PeerChecks>;
  /** Returns undefined outside a swarm. */
  readonly history: () => Pick<LoadHistory, 'read'> | undefined;
  readonly dataRoot: string;
  /** The folders with the writable layers of tasks and of standalone containers. */
  readonly layerFolders: readonly string[];
  readonly nowMs: () => number;
}

function toContainer(container: LocalContainerMessage): HeldContainer {
  const { id, name, spec, state, exitCode, health, error } = container;
  const { createdAtMs, startedAtMs, finishedAtMs } = container;
  return {
    id,
    name,
    image: spec.container.image,
    state,
    createdAtMs,
    exitCode,
    health,
    error,
    ports: portsOfBothFamilies(container),
    ...(startedAtMs === undefined ? {} : { startedAtMs }),
    ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
  };
}

function toVolume({ name, driver, anonymous, createdAtMs, users, usedBytes }: VolumeMessage): HeldVolume {
  return {
    name,
    driver,
    anonymous,
    createdAtMs,
    users: users.slice(0, MAX_NAMES),
    ...(usedBytes === undefined ? {} : { usedBytes }),
  };
}

function toNetwork({ network, members }: NodeNetworkMessage): HeldNetwork {
  const { id, spec, subnet, subnet6 = '', moreSubnets = [], problem = '' } = network;
  return {
    id,
    name: spec.name,
    driver: spec.driver,
    ofCluster: spec.driver === 'overlay',
    problem,
    subnets: [subnet, ...moreSubnets, subnet6].filter((block) => block !== ''),
    members: members.slice(0, MAX_NAMES),
    totalMembers: members.length,
  };
}

/** Several callers share a measurement, so none of them can cancel it. */
const SHARED: Cancellable = { signal: new AbortController().signal };

export async function measureVolumes(
  volumes: readonly VolumeMessage[],
  nowMs: () => number,
  timeoutMs: number,
): Promise<readonly VolumeMessage[]> {
  const deadlineMs = nowMs() + timeoutMs;
  const measured: VolumeMessage[] = [];
  for (const volume of volumes) {
    const remainingMs = deadlineMs - nowMs();
    const usedBytes = remainingMs > 0 ? await folderBytes([volume.mountpoint], remainingMs) : undefined;
    measured.push({ ...volume, ...(usedBytes === undefined ? {} : { usedBytes }) });
  }
  return measured;
}

async function measureDisk(sources: HoldingsSources): Promise<HeldDisk> {
  const { dataRoot, layerFolders } = sources;
  const [space, images, { containers }, { volumes }] = await Promise.all([
    diskSpaceOf(dataRoot),
    sources.images.diskUsage({}, SHARED),
    sources.containers.list({ all: true, size: false }, SHARED),
    sources.volumes.listVolumes({}, SHARED),
  ]);
  const logsOf = (isOfTask: boolean) =>
    containers
      .filter(({ logPath, taskId }) => logPath !== '' && (taskId !== '') === isOfTask)
      .map(({ logPath }) => dirname(logPath));
  const measure = (folders: readonly string[]) => folderBytes(folders, DISK_TIMEOUT_MS);
  const [layers, standaloneLogs, taskLogs, data] = await Promise.all([
    measure(layerFolders),
    measure(logsOf(false)),
    measure(logsOf(true)),
    measure(volumes.map(({ mountpoint }) => mountpoint)),
  ]);
  const used = (usedBytes: number | undefined) => (usedBytes === undefined ? {} : { usedBytes });
  // Standalone containers keep their logs in the layer folders. Subtract the logs, so that they count only once.
  const containerBytes =
    layers === undefined || standaloneLogs === undefined ? undefined : Math.max(0, layers - standaloneLogs);
  const logBytes =
    standaloneLogs === undefined || taskLogs === undefined
      ? undefined
      : standaloneLogs + taskLogs + (images.keptLogsBytes ?? 0);
  const { layersBytes, reclaimableBytes, buildCacheBytes } = images;
  return {
    folder: dataRoot,
    sizeBytes: space.totalBytes,
    freeBytes: space.freeBytes,
    shares: [
      { kind: 'images', usedBytes: layersBytes, reclaimableBytes },
      { kind: 'volumes', ...used(data) },
      { kind: 'containers', ...used(containerBytes) },
      { kind: 'logs', ...used(logBytes) },
      { kind: 'build-cache', usedBytes: buildCacheBytes, reclaimableBytes: buildCacheBytes },
    ],
  };
}

/** Returns the handlers that show the dashboard what this node holds: containers, volumes, networks and disk usage. */
export function holdingsHandlers(sources: HoldingsSources): Handlers<typeof holdingsMethods> {
  const volumes = singleFlight(async () => {
    const all = (await sources.volumes.listVolumes({}, SHARED)).volumes;
    const measured = await measureVolumes(all.slice(0, MAX_ENTRIES), sources.nowMs, VOLUMES_TIMEOUT_MS);
    return { volumes: measured.map(toVolume), total: all.length };
  });
  const disk = singleFlight(() => measureDisk(sources));
  return {
    nodeContainers: async (_, call) => {
      const { containers } = await sources.containers.list({ all: true, size: false }, call);
      const standalone = containers.filter(({ taskId }) => taskId === '');
      return { containers: standalone.slice(0, MAX_ENTRIES).map(toContainer), total: standalone.length };
    },
    nodeVolumes: volumes,
    nodeNetworks: async (_, call) => {
      const { networks } = await sources.networks.list({}, call);
      return { networks: networks.slice(0, MAX_ENTRIES).map(toNetwork), total: networks.length };
    },
    nodeDisk: disk,
    serviceHistory: async (request) => {
      const history = sources.history();
      if (history === undefined) throw new SkepError('UNAVAILABLE', 'the node is starting');
      return history.read(request);
    },
    nodeLog: async (request) => sources.readLog(request),
    nodePaths: singleFlight(sources.checkPaths),
    nodeLoad: singleFlight(async () => {
      const disk = await diskSpaceOf(sources.dataRoot).catch(() => undefined);
      return {
        loadAverage: loadavg()[0] ?? 0,
        usedMemoryBytes: totalmem() - freemem(),
        ...(disk && { diskBytes: disk.totalBytes, usedDiskBytes: disk.totalBytes - disk.freeBytes }),
      };
    }),
    createNodeVolume: async ({ name, labels = {} }, call) => {
      // An unnamed volume would be removed with its container.
      if (name === '') throw new SkepError('INVALID_ARGUMENT', 'the name of the volume is missing');
      await sources.volumes.createVolume({ name, driver: 'local', labels, options: {} }, call);
      return {};
    },
    removeNodeVolume: async ({ name }, call) =>
      sources.volumes.removeVolume({ reference: name, force: false }, call),
  };
}

/** The maximum length of an output line of `du`, without the path. */
const LINE_CHARACTERS = 32;

/** Returns the disk usage of all folders together; undefined after a timeout. A missing folder counts as empty. */
export async function folderBytes(
  folders: readonly string[],
  timeoutMs: number,
): Promise<number | undefined> {
  if (folders.length === 0) return 0;
  // `du` gets the lowest priority, because it reads the whole disk.
  const args = ['-n', '19', 'du', '-sxD', '--block-size=1', '--null', '--files0-from=-'];
  const input = folders.join('\0');
  const maxCharacters = input.length + folders.length * LINE_CHARACTERS;
  // Ignore the exit code: `du` fails if files disappear while it runs, but still prints a size.
  const { signal, stdout } = await runUntilExit('nice', args, { input, timeoutMs, maxCharacters });
  if (signal !== null) return undefined;
  return stdout.split('\0').reduce((sum, line) => sum + (Number.parseInt(line, 10) || 0), 0);
}
