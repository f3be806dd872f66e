import type { ChildProcess } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { DEFAULT_CLUSTER_SPEC } from '../../lib/defaults.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { spawnInHost } from '../../playground/playground.ts';
import { findLeftovers } from './leftovers.ts';
import { disagreements, repairs } from './network-agreement.ts';
import {
  awaitAllUp,
  CHANGES,
  type Change,
  carryOut,
  settle,
  type TrialCluster,
  type TrialService,
} from './network-changes.ts';
import { formatFailure, gapsMs, type TrialEvent, unexplained } from './network-verdict.ts';
import { randomNumbers } from './random-numbers.ts';
import { starvationText } from './soak/starvation.ts';
import {
  ask,
  bringUp,
  eventually,
  formatTask,
  importHelloWeb,
  pause,
  requireSkep,
  specOf,
  type TestCluster,
} from './test-cluster.ts';
import { type Counts, type Failure, readLogs } from './traffic-log.ts';
import { compileTraffic, SERVER_PORT, TRAFFIC, trafficMount } from './traffic-program.ts';

const INTERVAL_MS = 250;
/** The disk size of each host, for the fault "full disk". */
const DATA_LIMIT_BYTES = 256 * 1024 * 1024;
/** The minimum time for which a stopping server continues to respond. It is at least two request intervals. */
const LINGER_MS = 1_500;
const SETTLE_MS = 3_000;
const IDLE_PHASE_MS = 1_500;
/** The maximum number of failures to report individually. */
const MAX_REPORTED = 20;
const LEFTOVER_ATTEMPTS = 4;
const LOAD = 'load';

/** The services, with 60 tasks in total. The load runs on each of five nodes. */
const SERVICES: readonly {
  readonly name: string;
  readonly replicas: number;
  readonly networks: readonly string[];
  readonly dnsrr?: boolean;
  readonly port?: number;
}[] = [
  { name: 'web', replicas: 13, networks: ['front'], port: 8081 },
  { name: 'web-rr', replicas: 8, networks: ['front'], dnsrr: true },
  { name: 'api', replicas: 13, networks: ['back'], port: 8082 },
  { name: 'api-rr', replicas: 6, networks: ['back'], dnsrr: true },
  { name: 'data', replicas: 9, networks: ['store'] },
  { name: 'edge', replicas: 6, networks: ['front', 'store'] },
];
const NETWORKS = ['front', 'back', 'store'];
const KINDS = ['new', 'kept', 'udp', 'flow'] as const;

export interface TrialOptions {
  readonly name: string;
  readonly seed: number;
  /** How long to make changes. Absent: each kind of change once, in random order. */
  readonly durationMs?: number;
  /** The kinds of changes. Absent: all. */
  readonly changes?: readonly Change[];
  readonly managers: number;
  readonly workers: number;
  /** Excludes the leader from losses, because a new leader waits before it marks nodes as down. */
  readonly sparesLeader: boolean;
  /** The scale of the services: 1 means 60 tasks. */
  readonly size: number;
  /** The interval between requests of a client. Absent: 250 ms. */
  readonly intervalMs?: number;
  /** The pause between two changes. */
  readonly restMs?: number;
  readonly steadyHosts?: readonly string[];
  /** The heartbeat period of the nodes. Absent: the default. */
  readonly heartbeatMs?: number;
  /** Adds other work on the cluster during the trial. */
  readonly companion?: (trial: TrialCluster) => Promise<Companion>;
  readonly log: (line: string) => void;
}

export interface Companion {
  /** Runs after each change, when all tasks are running again. */
  afterChange(change: Change, event: TrialEvent): Promise<void>;
  /** Runs after the last change, and returns problems. */
  finish(): Promise<readonly string[]>;
  /** Also called after a failed trial. */
  close(): void;
  /** Periods in which a host got no processor time. */
  starvations(): readonly TrialEvent[];
}

export interface TrialReport {
  /** Each problem means that the trial has failed. */
  readonly problems: readonly string[];
  readonly counts: Counts;
  readonly events: readonly TrialEvent[];
  /** The number of failed requests that are explained by the loss of a host. */
  readonly explained: number;
  /** The number of failed requests while a host got no processor time. */
  readonly starving: number;
  /** For each lost host, the time until the last failed request on other hosts. */
  readonly gaps: ReturnType<typeof gapsMs>;
}

function flowsByName(): readonly string[] {
  return SERVICES.flatMap(({ name, dnsrr }) =>
    KINDS.filter((kind) => dnsrr !== true || kind !== 'flow').map(
      (kind) => `${kind}:${name}:${SERVER_PORT}:${name}`,
    ),
  );
}

async function createServices(
  cluster: TestCluster,
  program: string,
  size: number,
  intervalMs: number,
): Promise<TrialService[]> {
  for (const network of NETWORKS)
    await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', network);
  const common = {
    mount: [trafficMount(program)],
    stopGracePeriod: '10s',
    restartDelay: '200ms',
    updateMonitor: '1s',
  };
  const services = SERVICES.map(({ name, replicas }) => {
    const count = Math.max(2, Math.round(replicas * size));
    return { name, replicas: count, least: Math.max(2, count - 4), most: count + 3, version: '1' as const };
  });
  for (const [place, { name, networks, dnsrr, port }] of SERVICES.entries()) {
    const count = services[place]?.replicas ?? 0;
    const flags = {
      ...common,
      name,
      network: [...networks],
      replicas: String(count),
      // Updates are parallel, because stopping each task can take seconds.
      updateParallelism: String(Math.max(1, Math.floor(count / 4))),
      env: ['IDENTITY={{.Task.Name}}@{{.Node.Hostname}}', `LINGER_MS=${Math.max(LINGER_MS, 2 * intervalMs)}`],
      healthCmd: `${TRAFFIC} ask 127.0.0.1 ${SERVER_PORT}`,
      healthInterval: '3s',
      healthStartInterval: '200ms',
      healthStartPeriod: '10s',
      ...(dnsrr === true ? { endpointMode: 'dnsrr' } : {}),
      ...(port === undefined
        ? {}
        : { publish: [`${port}:${SERVER_PORT}/tcp`, `${port + 1000}:${SERVER_PORT}/udp`] }),
    };
    const spec = specOf('hello-web:1', [TRAFFIC, 'serve', String(SERVER_PORT)], flags);
    await ask(cluster, (call) => call.createService({ spec }));
  }
  return services;
}

async function createLoad(
  cluster: TestCluster,
  program: string,
  logs: string,
  intervalMs: number,
): Promise<void> {
  const load = `exec ${TRAFFIC} load ${intervalMs} /log/$LOG ${flowsByName().join(' ')}`;
  const spec = specOf('hello-web:1', ['sh', '-c', load], {
    name: LOAD,
    mode: 'global',
    network: NETWORKS,
    mount: [trafficMount(program), `type=bind,source=${logs},target=/log`],
    env: ['LOG={{.Node.Hostname}}.{{.Task.ID}}'],
    restartDelay: '200ms',
  });
  await ask(cluster, (call) => call.createService({ spec }));
}

/** Sends requests from outside through the published ports of every node. */
function startOutsideLoad(
  cluster: TestCluster,
  program: string,
  logs: string,
  intervalMs: number,
): Promise<ChildProcess> {
  const flows = cluster.state.hosts
    .filter(({ host }) => host !== CLIENT_HOST)
    .flatMap(({ host, address }) =>
      SERVICES.flatMap(({ port }) => (port === undefined ? [] : [port])).flatMap((port) => [
        `new:${address}:${port}:${host}`,
        `kept:${address}:${port}:${host}`,
        `udp:${address}:${port + 1000}:${host}`,
        `flow:${address}:${port + 1000}:${host}`,
      ]),
    );
  const argv = [program, 'load', String(intervalMs), join(logs, `${CLIENT_HOST}.outside`), ...flows];
  return spawnInHost(cluster.name, CLIENT_HOST, argv);
}

function shuffled<Item>(items: readonly Item[], random: () => number): readonly Item[] {
  return items
    .map((item): [number, Item] => [random(), item])
    .sort(([one], [other]) => one - other)
    .map(([, item]) => item);
}

interface Changes {
  readonly events: readonly TrialEvent[];
  /** Changes that failed. */
  readonly problems: readonly string[];
}

async function makeChanges(
  trial: TrialCluster,
  options: TrialOptions,
  companion: Companion | undefined,
): Promise<Changes> {
  const kinds = options.changes ?? CHANGES;
  const events: TrialEvent[] = [];
  const problems: string[] = [];
  const startMs = Date.now();
  const untilMs = startMs + (options.durationMs ?? 0);
  do {
    for (const change of shuffled(kinds, trial.random)) {
      const changeMs = Date.now();
      try {
        const event = await carryOut(trial, change);
        options.log(`${event.what}: ${((event.endMs - event.startMs) / 1_000).toFixed(1)} s`);
        events.push(event);
        await companion?.afterChange(change, event);
      } catch (thrown) {
        const why = `${change} at ${((changeMs - startMs) / 1_000).toFixed(1)} s: ${String(thrown)}`;
        const starved = starvationText(companion?.starvations() ?? [], changeMs, Date.now());
        problems.push(why + starved);
        options.log(`FAILED ${why}${starved}`);
        await settle(trial).catch((again: unknown) => options.log(`it stays so: ${String(again)}`));
      }
      await pause(options.restMs ?? IDLE_PHASE_MS);
      if (options.durationMs !== undefined && Date.now() > untilMs) break;
    }
  } while (Date.now() < untilMs);
  return { events, problems };
}

function addressOf({ reason }: Failure): string {
  return reason.split('@')[1] ?? '';
}

/** Returns a description of the tasks that have or had each overlay address, to append to a failure. */
async function addressHolders(cluster: TestCluster, manager: string): Promise<ReadonlyMap<string, string>> {
  const everything = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
  const { tasks } = await ask(cluster, (call) => call.listTasks(everything), manager);
  const holders = new Map<string, string>();
  for (const task of tasks) {
    const holder = `; it is held by ${formatTask(task)} since ${new Date(task.status.timestampMs).toISOString()}`;
    for (const { address } of task.attachments) holders.set(address, (holders.get(address) ?? '') + holder);
  }
  return holders;
}

/** Evaluates a completed trial. */
async function evaluate(
  cluster: TestCluster,
  manager: string,
  logs: string,
  sinceMs: number,
  { events, problems: broken }: Changes,
  companion: Companion | undefined,
): Promise<TrialReport> {
  const { failures, counts } = await readLogs(logs, sinceMs);
  const starved = companion?.starvations() ?? [];
  const unexpected = unexplained(failures, events);
  const bad = unexplained(unexpected, starved);
  const holders = await addressHolders(cluster, manager);
  const reported = bad
    .slice(0, MAX_REPORTED)
    .map(
      (failure) =>
        formatFailure(failure, events, sinceMs) +
        (holders.get(addressOf(failure)) ?? '') +
        starvationText(starved, failure.startMs, failure.endMs),
    );
  const problems = [
    ...broken,
    ...reported,
    ...(bad.length > reported.length ? [`and ${bad.length - reported.length} more failed requests`] : []),
    ...KINDS.filter((kind) => counts.answered[kind] === 0).map((kind) => `nothing of "${kind}" was answered`),
    ...(await agreementProblems(cluster, manager)),
    ...(await repairs(cluster)),
  ];
  const explained = failures.length - unexpected.length;
  const starving = unexpected.length - bad.length;
  return { problems, counts, events, explained, starving, gaps: gapsMs(failures, events) };
}

async function agreementProblems(cluster: TestCluster, manager: string): Promise<readonly string[]> {
  let last: readonly string[] = [];
  try {
    await eventually('kernel and store agree on every node', async () => {
      last = await disagreements(cluster, manager);
      return last.join('; ');
    });
    return [];
  } catch {
    return last.map((line) => `kernel and store differ on ${line}`);
  }
}

/** Waits, because killed processes may take a moment to end. */
async function leftovers(cluster: TestCluster): Promise<readonly string[]> {
  let left: readonly string[] = [];
  for (let look = 0; look < LEFTOVER_ATTEMPTS; look++) {
    left = await findLeftovers({ name: cluster.name, subnet: cluster.state.subnet });
    if (left.length === 0) break;
    await pause(IDLE_PHASE_MS);
  }
  return left;
}

/** Starts a cluster, changes it under load, evaluates the result, and removes the cluster. */
export async function runTrial(options: TrialOptions): Promise<TrialReport> {
  const {
    managers,
    workers,
    log,
    intervalMs = INTERVAL_MS,
    heartbeatMs = DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs,
  } = options;
  log(`seed ${options.seed}`);
  const cluster = await bringUp(options.name, {
    managers,
    workers,
    dataLimitBytes: DATA_LIMIT_BYTES,
    replaceAfter: '4s',
  });
  let companion: Companion | undefined;
  let outside: ChildProcess | undefined;
  let report: TrialReport | undefined;
  try {
    await requireSkep(cluster, 'h1', 'swarm', 'update', '--dispatcher-heartbeat', `${heartbeatMs}ms`);
    await importHelloWeb(cluster, '2');
    const logs = join(cluster.folder, 'logs');
    await mkdir(logs);
    const program = await compileTraffic(cluster);
    const services = await createServices(cluster, program, options.size, intervalMs);
    const trial: TrialCluster = {
      cluster,
      managers: cluster.hosts.slice(0, managers),
      services,
      globalService: LOAD,
      sparesLeader: options.sparesLeader,
      steadyHosts: options.steadyHosts ?? [],
      heartbeatMs,
      random: randomNumbers(options.seed),
      pause,
    };
    await createLoad(cluster, program, logs, intervalMs);
    await awaitAllUp(trial, 'h1');
    outside = await startOutsideLoad(cluster, program, logs, intervalMs);
    await pause(SETTLE_MS);
    const sinceMs = Date.now();
    log('the load runs');
    companion = await options.companion?.(trial);
    const changes = await makeChanges(trial, options, companion);
    await pause(IDLE_PHASE_MS);
    const wrong = await companion?.finish().catch((thrown: unknown) => [String(thrown)]);
    report = await evaluate(cluster, 'h1', logs, sinceMs, changes, companion);
    report = { ...report, problems: [...(wrong ?? []), ...report.problems] };
  } finally {
    companion?.close();
    outside?.kill('SIGTERM');
    await cluster.close();
  }
  const left = await leftovers(cluster);
  return { ...report, problems: [...report.problems, ...left.map((line) => `left over: ${line}`)] };
}

/** Formats the report. */
export function formatReport({ counts, events, explained, starving, problems, gaps }: TrialReport): string {
  const { answered, again } = counts;
  const lost = events.filter((event) => event.lost !== undefined).length;
  return [
    `answered: ${answered.new} by a connection each, ${answered.kept} by kept ones, ${answered.udp} datagrams, ${answered.flow} of lasting flows`,
    `${events.length - lost} planned changes, ${lost} hosts lost; ${again.kept} kept connections opened anew, ${again.udp + again.flow} datagrams sent twice; longest answer ${counts.worstMs} ms`,
    `failed while the machine gave a host no processor: ${starving}`,
    `failed for the loss of a host: ${explained}; the last began after`,
    ...gaps.map(({ what, gapMs }) => `  ${String(gapMs).padStart(6)} ms  ${what}`),
    `problems: ${problems.length}`,
    ...problems,
  ].join('\n');
}
