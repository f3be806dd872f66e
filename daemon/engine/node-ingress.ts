import { stat } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import type { NamedRequests } from '../../agent/history/core/differences.ts';
import type { FailureCounter } from '../../agent/history/core/symptoms.ts';
import { type AccessLog, followAccessLog } from '../../agent/network/ingress/access-log.ts';
import { questionsKey } from '../../agent/network/ingress/core/access-counts.ts';
import { spareLogPath } from '../../agent/network/ingress/haproxy-process.ts';
import { type HealthPath, openHealthPath } from '../../agent/network/ingress/health-path.ts';
import { createIngress, type Ingress } from '../../agent/network/ingress/ingress.ts';
import { avoidingSilent, watchTasks } from '../../agent/network/ingress/task-watch.ts';
import { avoiding } from '../../agent/network/reach/core/avoidance.ts';
import type { PeerWatch } from '../../agent/network/reach/peer-watch.ts';
import type { IngressState } from '../../lib/domain/assignment.ts';
import type { Unanswered, WebProblem } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { isUsableHaproxy } from '../../lib/host-check/check-host.ts';
import { idInTaskName } from '../../lib/identifiers.ts';
import { createListeners } from '../../lib/listeners.ts';
import { isSameData } from '../../lib/same-data.ts';
import type { Clock, Seams } from '../../lib/seams.ts';
import { type LastAnswers, NO_REQUESTS, type RequestCounts } from '../../lib/services/load-windows.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import type { IngressFacts } from '../../metrics/ingress.ts';
import { pathExists } from '../../platform/files.ts';
import { readHaproxyVersion } from '../../platform/host-facts/read-host-facts.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';
import type { IngressOutcome, TaskRequests } from '../../proto/messages.ts';
import type { DaemonOptions } from '../options/options.ts';

/** How often to check whether HAProxy was installed, upgraded or removed. */
const VERSION_PERIOD_MS = 30_000;

/** Controls this node's web server (HAProxy), which routes requests to services. Exists even outside a swarm. */
export interface NodeIngress {
  readonly health: Pick<HealthPath, 'status' | 'follow' | 'announceStop' | 'setLeftOut'>;
  apply(state: IngressState): void;
  /** Resolves when the web server routes requests according to the latest state. */
  applied(): Promise<void>;
  /** Returns what is not served of that state. A node without a web server refuses nothing. */
  outcome(): IngressOutcome;
  /** Returns `HAProxy 2.6.12`; undefined when no usable version is installed. */
  webServer(): string | undefined;
  /** Returns why the node serves no domains; empty = it does, or the swarm has none. */
  fault(): string;
  /** Returns the routes and certificates that HAProxy refuses. */
  problems(): readonly WebProblem[];
  silentTasks(): readonly Unanswered[];
  /** Calls the listener when these change, and when HAProxy was installed, upgraded or removed. */
  onChange(listener: () => void): () => void;
  facts(): Promise<readonly IngressFacts[]>;
  /** Returns the requests since the daemon started, by name of the service. */
  totals(): Promise<ReadonlyMap<string, NamedRequests>>;
  failures(): Promise<readonly FailureCounter[]>;
  /**
   * Returns the request counts of the services, by service ID and task. Counting starts with the first call. Services
   * that this node does not route are left out. Rejects before the first `apply`, since HAProxy may already serve them.
   */
  load(serviceIds: readonly string[]): Promise<ReadonlyMap<string, IngressLoad>>;
  /** Returns the IDs of the services that have had requests at this node lately. */
  visitedServices(): readonly string[];
  /** Calls the listener every second with the ID of each service whose web requests are waiting for a first task. */
  onNeeded(listener: (serviceId: string) => void): () => void;
  /** Stops the web server. The next call to `apply` starts it again. */
  leave(): Promise<void>;
  /** Stops updating the web server, which keeps running. */
  close(): Promise<void>;
}

/** The web requests for a service that arrived at this node. */
export interface IngressLoad {
  readonly countedForMs: number;
  readonly records: number;
  readonly tasks: ReadonlyMap<string, TaskRequests>;
  readonly lastAnswers: readonly LastAnswers[];
  /** The same for the questions to it as a login service. */
  readonly questions?: IngressLoad;
}

export interface NodeIngressOptions extends Seams {
  readonly options: Pick<DaemonOptions, 'dataRoot' | 'runRoot' | 'web'>;
  /** The keeper's executable, which is also used to write the access log. */
  readonly keeperBinaryPath: string;
  readonly peers: Pick<PeerWatch, 'isAvoided' | 'onAvoided' | 'reported' | 'firewall' | 'onReported'>;
  readonly networkApplied: () => Promise<unknown>;
}

/** The limit to assume if /proc/self/limits cannot be read. */
const DEFAULT_MAX_OPEN_FILES = 4_096;

async function readVersion(): Promise<string | undefined> {
  const version = await readHaproxyVersion();
  return version !== null && isUsableHaproxy(version) ? version : undefined;
}

/** Returns a text that changes when HAProxy is installed, upgraded or removed, and costs no process. */
async function readProgramTimes(): Promise<string> {
  const paths = (process.env.PATH ?? '').split(':').map((folder) => join(folder, 'haproxy'));
  return (
    await Promise.all(
      paths.map((path) =>
        stat(path).then(
          ({ ctimeMs }) => ctimeMs,
          () => '',
        ),
      ),
    )
  ).join('');
}

/** Returns a function that reads the version again if the program has changed, or did not work. */
function followVersion(): () => Promise<string | undefined> {
  let known: { readonly times: string; readonly version: string | undefined } | undefined;
  return async () => {
    const times = await readProgramTimes();
    if (known?.times !== times || (times !== '' && !known.version))
      known = { times, version: await readVersion() };
    return known.version;
  };
}

async function readFacts({ web }: NodeIngressOptions['options']) {
  const [hasIpv6, users, limits] = await Promise.all([
    pathExists('/proc/net/if_inet6'),
    textOrNull('/etc/passwd'),
    textOrNull('/proc/self/limits'),
  ]);
  return {
    hasIpv6,
    hasOwnUser: /^haproxy:/m.test(users ?? ''),
    memoryBytes: totalmem(),
    maxOpenFiles: Number(/^Max open files +\S+ +(\d+)/m.exec(limits ?? '')?.[1] ?? DEFAULT_MAX_OPEN_FILES),
    ...web,
  };
}

async function createNodeCertificate({ clock, random }: Seams): Promise<string> {
  const { keyPem, certificatePem } = await createRootAuthority({
    nowMs: clock.nowMs(),
    random,
    commonName: 'no certificate for this domain yet',
  });
  return `${keyPem.trim()}\n${certificatePem}`;
}

/** Looks for HAProxy, then creates the ingress. */
export async function createNodeIngress(dependencies: NodeIngressOptions): Promise<NodeIngress> {
  const { options, keeperBinaryPath, peers, clock, log } = dependencies;
  const { healthPort, healthDelayMs: delayMs } = options.web;
  const accessLogPath = join(options.dataRoot, 'web', 'access.log');
  const place = { folder: join(options.runRoot, 'web'), accessLogPath, keeperBinaryPath };
  const currentVersion = followVersion();
  const [facts, firstVersion, accessLog] = await Promise.all([
    readFacts(options),
    currentVersion(),
    followAccessLog(accessLogPath, spareLogPath(place), clock),
  ]);
  const neededServices = createListeners<[serviceId: string]>();
  const listeners = createListeners<[]>();
  let version = firstVersion;
  let problems: readonly WebProblem[] = [];
  const open = () =>
    createIngress({
      place,
      facts,
      version: () => version ?? '',
      createNodeCertificate: () => createNodeCertificate(dependencies),
      onNeeded: neededServices.call,
      onProblems(found) {
        problems = found;
        listeners.call();
      },
      clock,
      log,
    });
  let ingress = open();
  let latest: IngressState | undefined;
  const applyLatest = (): void => {
    if (version === undefined || latest === undefined) return;
    const reachable = avoiding(latest, ({ nodeId }) => peers.isAvoided(nodeId));
    ingress.apply({ ...avoidingSilent(reachable, tasks), health: health.state(), healthPort });
  };
  const health = await openHealthPath({ ...dependencies, place, delayMs, onChange: applyLatest });
  const tasks = watchTasks({
    activity: () => ingress.activity(),
    tasks: () => latest?.backends.filter(({ ready, nodeId }) => ready && !peers.isAvoided(nodeId)) ?? [],
    onAvoided: applyLatest,
    onReported: listeners.call,
    clock,
    log,
  });
  peers.onAvoided(applyLatest);
  const stopChecking = runPeriodically(clock, VERSION_PERIOD_MS, async () => {
    const before = version;
    version = await currentVersion();
    if (version === before) return;
    if (before !== undefined && version !== undefined) ingress.restart();
    applyLatest();
    listeners.call();
  });
  const apply = (state: IngressState) => {
    latest = { ...state, judgedGrpcServices: judgedGrpcServicesOf(accessLog, state) };
    accessLog.setReadyTasks(new Set(state.backends.flatMap(({ id, ready }) => (ready ? id : []))));
    health.awaitNetwork();
    applyLatest();
  };
  return {
    apply,
    health,
    applied: () => ingress.applied(),
    outcome: () => (version === undefined ? { refusals: [] } : ingress.outcome()),
    webServer: () => (version === undefined ? undefined : `HAProxy ${version}`),
    fault() {
      if (!latest?.balancers.length) return '';
      if (version === undefined) return 'it has no HAProxy';
      return ingress.outcome().failure === undefined ? '' : 'its HAProxy does not start';
    },
    problems: () => problems,
    silentTasks: tasks.reported,
    onChange: listeners.add,
    onNeeded: neededServices.add,
    visitedServices() {
      const names = accessLog.visitedServices();
      return names.size === 0
        ? []
        : (latest?.balancers ?? []).flatMap(({ id, name }) => (names.has(name) ? id : []));
    },
    async facts() {
      const [counted, openCounts] = await Promise.all([
        accessLog.requests(),
        ingress.openRequests().catch(() => new Map<string, number>()),
      ]);
      return counted.map((serviceFacts) => ({
        ...serviceFacts,
        open: openCounts.get(serviceFacts.service) ?? 0,
      }));
    },
    failures: () => failuresOf(accessLog, latest),
    totals: () => totalsOf(accessLog, latest),
    async load(serviceIds) {
      if (latest === undefined)
        throw new SkepError('UNAVAILABLE', 'this daemon does not know its routes yet');
      if (!isSameData(latest.judgedGrpcServices, judgedGrpcServicesOf(accessLog, latest))) apply(latest);
      return loadOf({ accessLog, ingress, clock }, version === undefined ? undefined : latest, serviceIds);
    },
    async leave() {
      latest = undefined;
      problems = [];
      const before = ingress;
      ingress = open();
      await before.end();
    },
    async close() {
      stopChecking();
      tasks.close();
      health.close();
      await ingress.close();
      await accessLog.close();
    },
  };
}

/** Reading the status of calls costs a reload and much processor time, which services without gRPC are spared. */
function judgedGrpcServicesOf(accessLog: AccessLog, { balancers }: IngressState): readonly string[] {
  return accessLog.judge(balancers.filter(({ isJudged }) => isJudged).map(({ name }) => name));
}

async function totalsOf(accessLog: AccessLog, state: IngressState | undefined) {
  const ids = new Map(state?.balancers.map(({ name, id }) => [name, id]));
  const totals = new Map<string, NamedRequests>();
  for (const { service, statuses, responseSeconds } of await accessLog.requests()) {
    totals.set(service, {
      serviceId: ids.get(service),
      requests: [...statuses.values()].reduce((sum, count) => sum + count, 0),
      errors: statuses.get('5xx') ?? 0,
      responseTimes: responseSeconds.counts,
    });
  }
  return totals;
}

async function failuresOf(
  accessLog: AccessLog,
  state: IngressState | undefined,
): Promise<readonly FailureCounter[]> {
  const ids = new Map(state?.balancers.map(({ name, id }) => [name, id]));
  return (await accessLog.requests()).flatMap(({ service, outcomes }) => {
    const id = ids.get(service);
    return id === undefined ? [] : { kind: 'requests', id, serviceId: id, container: '', ...outcomes };
  });
}

interface LoadSources {
  readonly accessLog: AccessLog;
  readonly ingress: Ingress;
  readonly clock: Clock;
}

async function loadOf(
  { accessLog, ingress, clock }: LoadSources,
  state: IngressState | undefined,
  serviceIds: readonly string[],
): Promise<ReadonlyMap<string, IngressLoad>> {
  const services = (state?.balancers ?? []).filter(({ id }) => serviceIds.includes(id));
  const names = services.map(({ name }) => name);
  const liveTaskIds = new Set(state?.backends.map(({ id }) => id));
  // In this order, a request that ends between two reports has its record in the second of them, or in a later one.
  const counted = await accessLog.requestsByTask([...names, ...names.map(questionsKey)], (id) =>
    liveTaskIds.has(id),
  );
  if (names.length === 0) return new Map();
  const ofDomains = await ingress.activityOfServices(new Set(names));
  const ofLogins = await ingress.activityOfLogins(services.map(({ id }) => id));
  const loadUnder = (key: string, name: string, activity: typeof ofDomains): IngressLoad => {
    const {
      sinceMs = clock.nowMs(),
      records = 0,
      tasks = new Map<string, RequestCounts>(),
    } = counted.get(key) ?? {};
    const load = new Map<string, TaskRequests>(
      [...tasks].map(([task, counts]) => [task, { ...counts, open: 0 }]),
    );
    for (const [task, { open, requests: sent, responses: answered }] of activity) {
      if (!task.startsWith(`${name}.`) || sent === 0) continue;
      const taskId = idInTaskName(task);
      load.set(taskId, { ...(load.get(taskId) ?? NO_REQUESTS), open, sent, answered });
    }
    return {
      countedForMs: clock.nowMs() - sinceMs,
      records,
      tasks: load,
      lastAnswers: accessLog.lastAnswers(key),
    };
  };
  return new Map(
    services.map(({ id, name }) => {
      const questions = loadUnder(questionsKey(name), name, ofLogins);
      const isAsked = questions.tasks.size + questions.lastAnswers.length > 0;
      return [id, { ...loadUnder(name, name, ofDomains), ...(isAsked && { questions }) }];
    }),
  );
}
