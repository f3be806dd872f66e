import { DEFAULT_CLUSTER_SPEC, HEARTBEATS_BEFORE_SILENT } from '../../lib/defaults.ts';
import { awaitReady } from '../../playground/form.ts';
import { startHost, stopHost } from '../../playground/playground.ts';
import { breakHost, FAULTS, type Fault, mendHost } from './manager-faults.ts';
import { LOSS_MS, RETURN_MS, type TrialEvent } from './network-verdict.ts';
import { ask, eventually, formatTask, isUp, requireSkep, type TestCluster } from './test-cluster.ts';

/** The possible changes of a trial. */
export const CHANGES = ['scale up', 'scale down', 'update', 'drain', 'power cut', ...FAULTS] as const;
export type Change = (typeof CHANGES)[number];

/** A host is away for one to three times this period, so that it is sometimes marked as down. */
const MIN_LOSS_MS = 2_500;
/** Longer than the time in which failures are attributed to a loss, so that each failure belongs to only one loss. */
const REST_AFTER_LOSS_MS = RETURN_MS + 1_000;

/** Changes that end the daemon. */
const ENDS_DAEMON: readonly Change[] = ['power cut', 'kill'];

/** A service with its current number of tasks and the range for scaling. */
export interface TrialService {
  readonly name: string;
  replicas: number;
  readonly least: number;
  readonly most: number;
  version: '1' | '2';
}

export interface TrialCluster {
  readonly cluster: TestCluster;
  readonly managers: readonly string[];
  readonly services: readonly TrialService[];
  /** The name of a service with one task on each node. */
  readonly globalService: string;
  /** Whether the leader is excluded from losses. */
  readonly sparesLeader: boolean;
  /** Hosts whose daemons are never ended. */
  readonly steadyHosts: readonly string[];
  /** The heartbeat period of the nodes. A node is marked as down after three missed heartbeats. */
  readonly heartbeatMs: number;
  readonly random: () => number;
  readonly pause: (durationMs: number) => Promise<void>;
}

function pickOf<Item>(trial: TrialCluster, items: readonly Item[]): Item {
  const item = items[Math.floor(trial.random() * items.length)];
  if (item === undefined) throw new Error('there is nothing to choose from');
  return item;
}

/** Waits until every service has all its tasks, none of them on the hosts `without`. */
export async function awaitAllUp(
  trial: TrialCluster,
  manager: string,
  without: readonly string[] = [],
): Promise<void> {
  const nodes = trial.cluster.hosts.length - without.length;
  const wanted = new Map([
    ...trial.services.map(({ name, replicas }): [string, number] => [name, replicas]),
    [trial.globalService, nodes],
  ]);
  await eventually('all tasks of the trial run', async () => {
    const everything = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
    const { tasks } = await ask(trial.cluster, (call) => call.listTasks(everything), manager);
    const { nodes: members } = await ask(trial.cluster, (call) => call.listNodes({}), manager);
    const gone = new Set(
      members.filter(({ description }) => without.includes(description?.hostname ?? '')).map(({ id }) => id),
    );
    const wrong = [...wanted].flatMap(([name, count]) => {
      const up = tasks.filter((task) => task.serviceName === name && isUp(task) && !gone.has(task.nodeId));
      return up.length === count ? [] : [`${name} ${up.length} of ${count}`];
    });
    const late = tasks.filter(
      (task) => wanted.has(task.serviceName) && task.desiredState === 'RUNNING' && !isUp(task),
    );
    return [...wrong, ...late.slice(0, 3).map(formatTask)].join('; ');
  });
}

async function scale(trial: TrialCluster, isUpwards: boolean): Promise<string> {
  const service = pickOf(
    trial,
    trial.services.filter(({ replicas, least, most }) => (isUpwards ? replicas < most : replicas > least)),
  );
  const room = isUpwards ? service.most - service.replicas : service.replicas - service.least;
  const step = 1 + Math.floor(trial.random() * room);
  service.replicas += isUpwards ? step : -step;
  const what = `${service.name}=${service.replicas}`;
  await requireSkep(trial.cluster, pickOf(trial, trial.managers), 'service', 'scale', '-d', what);
  return `scale ${what}`;
}

async function update(trial: TrialCluster): Promise<string> {
  const service = pickOf(trial, trial.services);
  service.version = service.version === '1' ? '2' : '1';
  const image = `hello-web:${service.version}`;
  const manager = pickOf(trial, trial.managers);
  await requireSkep(trial.cluster, manager, 'service', 'update', '-d', '--image', image, service.name);
  await eventually(`the update of ${service.name} is complete`, async () => {
    const found = await ask(trial.cluster, (call) => call.getService({ reference: service.name }), manager);
    const state = found.updateStatus?.state ?? 'none';
    return state === 'completed' ? '' : `it is ${state}`;
  });
  return `update ${service.name} to ${image}`;
}

async function drain(trial: TrialCluster): Promise<string> {
  const { cluster, managers } = trial;
  const host = pickOf(trial, cluster.hosts);
  const manager = pickOf(trial, managers);
  const setAvailability = (availability: string) =>
    requireSkep(cluster, manager, 'node', 'update', '--availability', availability, host);
  await setAvailability('drain');
  await awaitAllUp(trial, manager, [host]);
  await setAvailability('active');
  return `drain ${host}`;
}

async function leaderOf({ cluster }: TrialCluster): Promise<string> {
  const listing = await requireSkep(cluster, 'h1', 'node', 'ls');
  return /^.*\bLeader\b.*$/m.exec(listing)?.[0].match(/\bh\d+\b/)?.[0] ?? '';
}

function awaitNodes({ cluster }: TrialCluster, manager: string): Promise<void> {
  return eventually('all nodes are ready', () =>
    awaitReady(cluster.name, manager, cluster.hosts).then(() => ''),
  );
}

function mayBeLost(trial: TrialCluster, host: string, leader: string, change: Change): boolean {
  if (trial.sparesLeader && host === leader) return false;
  return !(ENDS_DAEMON.includes(change) && trial.steadyHosts.includes(host));
}

/** Causes a loss or fault of a host, and waits until the host has recovered. */
async function lose(trial: TrialCluster, change: 'power cut' | Fault): Promise<TrialEvent> {
  const { cluster } = trial;
  const leader = await leaderOf(trial);
  const host = pickOf(
    trial,
    cluster.hosts.filter((candidate) => mayBeLost(trial, candidate, leader, change)),
  );
  const manager = pickOf(
    trial,
    trial.managers.filter((candidate) => candidate !== host),
  );
  const durationMs =
    (MIN_LOSS_MS * (1 + trial.random() * 2) * trial.heartbeatMs) / DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs;
  const startMs = Date.now();
  try {
    await (change === 'power cut' ? stopHost(cluster.name, host) : breakHost(cluster, host, change));
    await trial.pause(durationMs);
  } finally {
    await (change === 'power cut' ? startHost(cluster.name, host) : mendHost(cluster, host, change));
  }
  await awaitNodes(trial, manager);
  const endMs = Date.now();
  await trial.pause(REST_AFTER_LOSS_MS);
  await awaitAllUp(trial, manager);
  const part = host === leader ? ', the leader,' : '';
  const what = `${change} of ${host}${part} for ${(durationMs / 1_000).toFixed(1)} s`;
  // Running tasks do not write to the disk, so this fault cannot cause failed requests.
  if (change === 'full disk') return { what, startMs, endMs };
  const onlyDaemon = change === 'kill' || change === 'pause';
  const effectMs =
    LOSS_MS + HEARTBEATS_BEFORE_SILENT * (trial.heartbeatMs - DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs);
  return { what, lost: host, losesPower: change === 'power cut', onlyDaemon, effectMs, startMs, endMs };
}

/** Makes one change, and waits until the cluster is stable again. */
export async function carryOut(trial: TrialCluster, change: Change): Promise<TrialEvent> {
  const startMs = Date.now();
  const make = () => {
    switch (change) {
      case 'scale up':
        return scale(trial, true);
      case 'scale down':
        return scale(trial, false);
      case 'update':
        return update(trial);
      case 'drain':
        return drain(trial);
      default:
        return lose(trial, change);
    }
  };
  const made = await make();
  if (typeof made !== 'string') return made;
  await awaitAllUp(trial, pickOf(trial, trial.managers));
  return { what: made, startMs, endMs: Date.now() };
}

/** Restores all nodes and services after a failed change. */
export async function settle(trial: TrialCluster): Promise<void> {
  const { cluster, services } = trial;
  await awaitNodes(trial, 'h1');
  for (const host of cluster.hosts)
    await requireSkep(cluster, 'h1', 'node', 'update', '--availability', 'active', host);
  const wanted = services.map(({ name, replicas }) => `${name}=${replicas}`);
  await requireSkep(cluster, 'h1', 'service', 'scale', '-d', ...wanted);
  await awaitAllUp(trial, 'h1');
}
