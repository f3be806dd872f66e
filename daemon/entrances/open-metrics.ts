import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile, statfs } from 'node:fs/promises';
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { SecureVersion } from 'node:tls';
import type { LocalContext } from '../../agent/standalone/local-context.ts';
import { type MeasuredContainer, runningContainers } from '../../agent/standalone/usage-reader.ts';
import { stageOfSwarm } from '../../lib/cluster/encryption-progress.ts';
import type { NetworkState } from '../../lib/domain/assignment.ts';
import type { TaskState } from '../../lib/domain/objects.ts';
import { describeError, failedPrecondition } from '../../lib/errors.ts';
import { type HostPort, splitHostPort } from '../../lib/network/host-port.ts';
import type { Log } from '../../lib/seams.ts';
import { VERSION } from '../../lib/version.ts';
import { isServing } from '../../manager/dispatcher/core/traffic-shares.ts';
import type { ManagerCounts } from '../../manager/manager-counts.ts';
import { findProblems } from '../../manager/operations/alerts/core/problems.ts';
import type { MemberStatus } from '../../manager/raft/member/thread-messages.ts';
import { membersOf } from '../../manager/raft-quorum.ts';
import { replicationOf } from '../../manager/rules/mirrors/replication-status.ts';
import { serviceStatus } from '../../manager/rules/services/service-status.ts';
import { nameOfCertificate } from '../../manager/rules/web/certificate-rules.ts';
import type { Store, StoreView } from '../../manager/store/store.ts';
import {
  type ClusterFacts,
  clusterFamilies,
  type ServiceTally,
  tallyService,
} from '../../metrics/cluster.ts';
import { type ContainerFacts, containerFamilies } from '../../metrics/containers.ts';
import type { Family } from '../../metrics/family.ts';
import { ingressFamilies } from '../../metrics/ingress.ts';
import { managerFamilies } from '../../metrics/manager.ts';
import { type NodeFacts, nodeFamilies } from '../../metrics/node.ts';
import { CONTENT_TYPES, formatFor, metricsPieces, type TextFormat } from '../../metrics/text-format.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';
import { collectYoungGarbage } from '../../platform/idle-memory.ts';
import { listenOnAddress } from '../../platform/listen.ts';
import { singleFlight } from '../../platform/slots.ts';
import type { ManagerRole } from '../cluster/manager-role.ts';
import type { Membership } from '../cluster/membership.ts';
import type { StartedEngine } from '../engine/engine.ts';
import { DEFAULT_METRICS_PORT, type MetricsOptions } from '../options/metrics-options.ts';
import { readOptionFile } from '../options/option-file.ts';
import type { DaemonOptions } from '../options/options.ts';

export interface OpenMetricsOptions extends MetricsSources {
  readonly options: DaemonOptions;
  readonly log: Log;
}

/** dockerd does not start if Skep has taken this port first, as it may after a reboot. */
async function isPortOfDocker(): Promise<boolean> {
  const settings = (await textOrNull('/etc/docker/daemon.json')) ?? '';
  return Number(/"metrics-addr"\s*:\s*"[^"]*:(\d+)"/.exec(settings)?.[1]) === DEFAULT_METRICS_PORT;
}

/** Serves the metrics. If it cannot listen, throws FAILED_PRECONDITION, or just warns if no address was set. */
export async function openMetrics(sources: OpenMetricsOptions): Promise<{ close(): Promise<void> }> {
  const { options, log } = sources;
  const { address, isExplicit } = options.metrics;
  const noServer = { close: async () => undefined };
  if (address === '') return noServer;
  if (!isExplicit && (await isPortOfDocker())) {
    log('warn', 'The metrics of this node are not available, because Docker is set to use their port.', {
      help: 'choose another address with --metrics',
    });
    return noServer;
  }
  const access = await readScrapeAccess(options.metrics);
  const listen = splitHostPort(address, DEFAULT_METRICS_PORT);
  try {
    return await serveMetrics({ listen, access, gather: () => gatherMetrics(sources), log });
  } catch (thrown) {
    if (isExplicit) throw thrown;
    log('warn', 'The metrics of this node are not available.', { error: describeError(thrown) });
    return noServer;
  }
}

const MICROSECONDS_PER_SECOND = 1e6;

interface MetricsSources {
  readonly options: Pick<DaemonOptions, 'dataRoot' | 'hostname'>;
  readonly engine: Pick<StartedEngine, 'ingress' | 'network' | 'puller' | 'usage'>;
  readonly membership: Pick<Membership, 'active'>;
  readonly containers: LocalContext;
}

function networkItems({ peers, networks, balancers, backends }: NetworkState): NodeFacts['networkItems'] {
  const ready = backends.filter((backend) => backend.ready);
  const kinds = { nodes: peers, networks, services: balancers, tasks: backends, ready_tasks: ready };
  return Object.entries(kinds).map(([kind, { length: count }]) => ({ kind, count }));
}

/** Returns the connections of each service. Omits idle services, so that not every node lists all of them. */
async function serviceConnections(
  network: StartedEngine['network'],
): Promise<NodeFacts['serviceConnections']> {
  const counted = await network.serviceConnections().catch(() => new Map<string, number>());
  return network.networkState().balancers.flatMap(({ id, name: service }) => {
    const connections = counted.get(id) ?? 0;
    return connections === 0 ? [] : [{ service, connections }];
  });
}

async function readConntrack(name: 'count' | 'max'): Promise<number | undefined> {
  const text = await readFile(`/proc/sys/net/netfilter/nf_conntrack_${name}`, 'utf8').catch(() => undefined);
  return text === undefined ? undefined : Number(text);
}

async function readNodeFacts({ options, engine, membership }: MetricsSources): Promise<NodeFacts> {
  const active = membership.active();
  const exchanged = active?.agent.transfer.exchangedBytes() ?? { sent: 0, received: 0 };
  const data = await statfs(options.dataRoot).catch(() => undefined);
  const [connections, maxConnections] = await Promise.all([readConntrack('count'), readConntrack('max')]);
  const { user, system } = process.cpuUsage();
  return {
    version: VERSION,
    hostname: options.hostname,
    nodeId: active?.state.nodeId ?? '',
    role: active?.state.role ?? '',
    certificateExpiresAtMs: active?.identities.current().expiresAtMs,
    dataSizeBytes: data && data.blocks * data.bsize,
    dataAvailableBytes: data && data.bavail * data.bsize,
    cpuSeconds: (user + system) / MICROSECONDS_PER_SECOND,
    residentBytes: process.memoryUsage.rss(),
    startedAtMs: performance.timeOrigin,
    imageBytes: [
      { peer: 'node', direction: 'sent', bytes: exchanged.sent },
      { peer: 'node', direction: 'received', bytes: exchanged.received },
      { peer: 'registry', direction: 'received', bytes: engine.puller.receivedBytes() },
    ],
    connections,
    maxConnections,
    serviceConnections: await serviceConnections(engine.network),
    networkItems: networkItems(engine.network.networkState()),
  };
}

async function readContainers({ engine, containers }: MetricsSources): Promise<readonly ContainerFacts[]> {
  const running = runningContainers(containers);
  const toRead = running.map(({ id, pid, cgroupPath }) => ({ id, pid, cgroupPath }));
  const readings = await engine.usage.read(toRead, false);
  const factsOf = ({ name, task }: MeasuredContainer, index: number): readonly ContainerFacts[] => {
    const reading = readings[index];
    return reading === undefined
      ? []
      : [{ ...reading, name, service: task?.serviceName ?? '', task: task?.id ?? '' }];
  };
  return running.flatMap(factsOf);
}

async function gatherAtManager({ replica, consensus, counts }: ManagerRole): Promise<readonly Family[]> {
  // If the Raft status cannot be read, report that the manager has no leader.
  const status = await consensus().catch(() => undefined);
  const { isLeader, leaderId, term } = replica.leadership();
  const managerMetrics = managerFamilies({
    isLeader,
    hasLeader: status !== undefined && leaderId !== null,
    term,
    leaderChanges: counts.leaderChanges(),
    storeIndex: replica.store.view().index,
    ...(status && {
      consensus: { committedIndex: status.commit, diskWriteSeconds: status.diskWriteSeconds },
    }),
  });
  if (!isLeader || status === undefined) return managerMetrics;
  return [...managerMetrics, ...clusterFamilies(await readClusterFacts(replica.store, status, counts))];
}

async function gatherMetrics(sources: MetricsSources): Promise<readonly Family[]> {
  const manager = sources.membership.active()?.manager ?? null;
  const families = await Promise.all([
    readNodeFacts(sources).then(nodeFamilies),
    readContainers(sources).then(containerFamilies),
    sources.engine.ingress.facts().then(ingressFamilies),
    manager === null ? [] : gatherAtManager(manager),
  ]);
  return families.flat();
}

/** How many tasks are counted in one turn of the event loop. */
const TASKS_PER_TURN = 2_000;

function tally(view: StoreView, serviceId: string): ServiceTally | undefined {
  const service = view.services.get(serviceId);
  if (service === undefined) return undefined;
  const { desired } = serviceStatus(view, service);
  return tallyService(
    service,
    view.tasksOfService(serviceId),
    desired,
    (task) => isServing(task) && view.nodes.get(task.nodeId)?.status.state === 'ready',
  );
}

function objectsOf(view: StoreView): ClusterFacts['objects'] {
  const { nodes, services, tasks, networks, secrets, configs, stacks, revisions } = view;
  const tables = { nodes, services, tasks, networks, secrets, configs, stacks, revisions };
  return Object.entries(tables).map(([kind, { size: count }]) => ({ kind, count }));
}

function replicatedVolumesOf(view: StoreView): ClusterFacts['replicatedVolumes'] {
  return [...view.volumes.values()].flatMap((volume) => {
    const status = replicationOf(view, volume);
    return status === undefined ? [] : { name: volume.id, ...status };
  });
}

function certificatesOf({ certificates }: StoreView): ClusterFacts['certificates'] {
  const used = [...certificates.values()].filter(({ unusedSinceMs }) => unusedSinceMs === undefined);
  return used.map((certificate) => ({
    name: nameOfCertificate(certificate),
    source: certificate.source,
    notAfterMs: certificate.notAfterMs,
    failedOrders: certificate.problem?.attempts ?? 0,
  }));
}

/** Returns the leader's facts about the cluster; `status` is null when etcd stores the state. */
export async function readClusterFacts(
  store: Store,
  status: MemberStatus | null,
  counts: ManagerCounts,
): Promise<ClusterFacts> {
  const services: ServiceTally[] = [];
  const taskStates = new Map<TaskState, number>();
  let objectsInTurn = 0;
  const view = store.view();
  // Include removed services, because their tasks may still exist.
  for (const serviceId of new Set([...view.services.keys(), ...view.servicesWithTasks()])) {
    const latestView = store.view();
    const tasks = latestView.tasksOfService(serviceId);
    for (const { status: seen } of tasks) taskStates.set(seen.state, (taskStates.get(seen.state) ?? 0) + 1);
    const tallied = tally(latestView, serviceId);
    if (tallied !== undefined) services.push(tallied);
    objectsInTurn += 1 + tasks.length;
    if (objectsInTurn < TASKS_PER_TURN) continue;
    objectsInTurn = 0;
    await nextTurn();
  }
  const voters = status === null ? undefined : membersOf(status).filter(({ isVoter }) => isVoter);
  return {
    nodes: store.view().nodes.values(),
    encryptionStage: stageOfSwarm(store.view().cluster),
    services,
    taskStates,
    voters: voters && {
      all: voters.length,
      reachable: voters.filter(({ isReachable }) => isReachable).length,
    },
    replicatedVolumes: replicatedVolumesOf(store.view()),
    certificates: certificatesOf(store.view()),
    problems: findProblems(store.view(), Date.now()).problems,
    objects: objectsOf(store.view()),
    schedulingSeconds: counts.schedulingSeconds(),
    startSeconds: counts.startSeconds(),
  };
}

const PATH = '/metrics';
const MAX_CONNECTIONS = 32;
const MAX_HEADER_BYTES = 8 * 1024;
const REQUEST_TIMEOUT_MS = 10_000;
/** Longer than the usual scrape interval, so that connections are reused. */
const IDLE_TIMEOUT_MS = 90_000;
/** How many characters are encoded in one turn of the event loop. */
const CHARACTERS_PER_TURN = 64 * 1024;
const PLAIN_TEXT = 'text/plain; charset=utf-8';

interface MetricsServerOptions {
  readonly listen: HostPort;
  readonly access: ScrapeAccess;
  readonly gather: () => Promise<readonly Family[]>;
  readonly log: Log;
}

function sendError(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, {
    'content-type': PLAIN_TEXT,
    ...(status === 401 ? { 'www-authenticate': 'Bearer' } : {}),
    ...(status === 405 ? { allow: 'GET, HEAD' } : {}),
  });
  response.end(`${message}\n`);
}

async function encode(families: readonly Family[], format: TextFormat): Promise<Buffer> {
  const pieces: Buffer[] = [];
  let characters = 0;
  for (const piece of metricsPieces(families, format)) {
    pieces.push(Buffer.from(piece));
    characters += piece.length;
    if (characters < CHARACTERS_PER_TURN) continue;
    characters = 0;
    await nextTurn();
  }
  return Buffer.concat(pieces);
}

function createListener({ access, gather, log }: MetricsServerOptions): RequestListener {
  const gatherOnce = singleFlight(gather);
  const answer = async ({ method, url, headers }: IncomingMessage, response: ServerResponse) => {
    if (!access.admits(headers.authorization)) {
      return sendError(response, 401, 'the request needs the token of --metrics-token-file');
    }
    if (url?.split('?')[0] !== PATH) return sendError(response, 404, `not found: metrics are at ${PATH}`);
    if (method !== 'GET' && method !== 'HEAD')
      return sendError(response, 405, 'only GET and HEAD are supported');
    const format = formatFor(headers.accept);
    const body = await encode(await gatherOnce(), format);
    response.writeHead(200, {
      'content-type': CONTENT_TYPES[format],
      'content-length': body.byteLength,
    });
    // A collection in the middle of the next scrape would find its data in use, and enlarge the young generation.
    response.end(method === 'HEAD' ? undefined : body, collectYoungGarbage);
  };
  return (request, response) => {
    answer(request, response).catch((thrown: unknown) => {
      const error = describeError(thrown);
      log('warn', 'Cannot collect the metrics.', { error });
      if (response.headersSent) response.destroy();
      else sendError(response, 500, error);
    });
  };
}

/** Throws FAILED_PRECONDITION when the address is unavailable. */
export async function serveMetrics(options: MetricsServerOptions) {
  const { access, log } = options;
  const limits = {
    maxHeaderSize: MAX_HEADER_BYTES,
    headersTimeout: REQUEST_TIMEOUT_MS,
    requestTimeout: REQUEST_TIMEOUT_MS,
    keepAliveTimeout: IDLE_TIMEOUT_MS,
  };
  const listener = createListener(options);
  const server: Server =
    access.tls === null
      ? createServer(limits, listener)
      : createSecureServer({ ...limits, ...access.tls, handshakeTimeout: REQUEST_TIMEOUT_MS }, listener);
  server.maxConnections = MAX_CONNECTIONS;
  await listenOnAddress(server, options.listen, {
    subject: 'metrics',
    help: 'choose another address with --metrics, or turn metrics off with --metrics off',
  });
  server.on('error', (error) => log('warn', 'The port for metrics failed.', { error: describeError(error) }));
  return {
    port: (server.address() as AddressInfo).port,
    close: (): Promise<void> =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** Shorter tokens could be guessed. */
const MIN_TOKEN_LENGTH = 16;
const MIN_TLS_VERSION: SecureVersion = 'TLSv1.2';

export interface ScrapeAccess {
  /** Null for plain HTTP. */
  readonly tls: {
    readonly cert: string;
    readonly key: string;
    readonly minVersion: SecureVersion;
  } | null;
  /** Reports whether an `Authorization` header is valid. */
  admits(authorization: string | undefined): boolean;
}

const HELP = 'correct the file and restart skepd, or turn metrics off with --metrics off';

const read = (option: string, path: string): Promise<string> => readOptionFile(option, path, HELP);

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}

async function readToken(path: string): Promise<string> {
  const token = (await read('--metrics-token-file', path)).trim();
  if (token.length >= MIN_TOKEN_LENGTH) return token;
  throw failedPrecondition(
    `the token of --metrics-token-file has ${token.length} characters, fewer than ${MIN_TOKEN_LENGTH}`,
    { help: 'create one with openssl rand -hex 32' },
  );
}

/** Reads the TLS files and the token. Throws FAILED_PRECONDITION, naming the file that is invalid. */
export async function readScrapeAccess(options: MetricsOptions): Promise<ScrapeAccess> {
  const { certificate, key, tokenFile } = options;
  const tls =
    certificate === ''
      ? null
      : {
          cert: await read('--metrics-cert', certificate),
          key: await read('--metrics-key', key),
          minVersion: MIN_TLS_VERSION,
        };
  if (tokenFile === '') return { tls, admits: () => true };
  // Hashes have equal lengths, so that the comparison reveals nothing about the token.
  const expected = digest(`Bearer ${await readToken(tokenFile)}`);
  return { tls, admits: (authorization) => timingSafeEqual(digest(authorization ?? ''), expected) };
}
