// What a large swarm has to get through without help, and without losing a healthy node or one of its tasks.

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Node } from '../../../lib/domain/objects.ts';
import { pathExists } from '../../../platform/files.ts';
import { readHierarchies } from '../../../playground/cgroup.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import { killDaemon, startHost, stopHost } from '../../../playground/playground.ts';
import { startLoad } from '../steady-load.ts';
import {
  ask,
  containersOf,
  formatContainer,
  isUp,
  pause,
  requireSkep,
  serviceOf,
  type TestCluster,
  tasksOf,
} from '../test-cluster.ts';

export const MANAGERS = ['h1', 'h2', 'h3'];
const TASKS_PER_NODE = 3;
const POLL_MS = 2_000;
const TIMEOUT_MS = 900_000;

/** Returns the seconds until there is no problem. */
async function secondsUntil(problem: () => Promise<string>): Promise<number> {
  const startedAtMs = Date.now();
  for (;;) {
    const text = await problem().catch(String);
    if (text === '') return (Date.now() - startedAtMs) / 1_000;
    assert.ok(Date.now() < startedAtMs + TIMEOUT_MS, text);
    await pause(POLL_MS);
  }
}

async function nodesOf(cluster: TestCluster, lost = ''): Promise<readonly Node[]> {
  return (
    await ask(
      cluster,
      (call) => call.listNodes({}),
      // The first one leads a new swarm, and its idle time is measured.
      MANAGERS.findLast((host) => host !== lost),
    )
  ).nodes;
}

const hostOf = (node: Node | undefined) => node?.description?.hostname ?? '';

export async function leaderOf(cluster: TestCluster): Promise<string> {
  return hostOf((await nodesOf(cluster)).find(({ manager }) => manager?.leader));
}

async function countSessions({ name }: TestCluster, host: string): Promise<number> {
  return (
    (await readFile(hostPaths(name, host).log, 'utf8')).split('The session with a manager is open.').length -
    1
  );
}

export interface Outcome {
  /** From the end of the cause until all healthy nodes are ready. */
  readonly seconds: number;
  readonly sessions: number;
  /** The number of healthy nodes that were seen in each state other than ready. */
  readonly states: Readonly<Record<string, number>>;
}

/** Throws if a node other than `lost` is seen down, or one of its containers ends. */
async function observe(
  cluster: TestCluster,
  cause: () => Promise<unknown>,
  { lost = '', endsSessions = false } = {},
): Promise<Outcome> {
  const hosts = cluster.hosts.filter((host) => host !== lost);
  const running = async () => (await containersOf({ ...cluster, hosts })).map(formatContainer);
  const countAll = () => Promise.all(hosts.map((host) => countSessions(cluster, host)));
  const [containers, counts] = [await running(), await countAll()];
  const newSessions = async () => (await countAll()).map((count, index) => count - (counts[index] ?? 0));
  const seen = new Map<string, Set<string>>();
  const notReady = async (): Promise<string> => {
    const nodes = (await nodesOf(cluster, lost)).filter(
      (node) => hostOf(node) !== lost && node.status.state !== 'ready',
    );
    for (const { id, status } of nodes) seen.set(status.state, new Set(seen.get(status.state)).add(id));
    return nodes.map(hostOf).join();
  };
  const ended = cause().then(() => Date.now());
  while ((await Promise.race([ended, pause(POLL_MS)])) === undefined) await notReady().catch(() => undefined);
  await secondsUntil(
    async () =>
      (await notReady()) ||
      (endsSessions && (await newSessions()).includes(0) ? 'a node has no new session' : ''),
  );
  const outcome = {
    seconds: (Date.now() - (await ended)) / 1_000,
    sessions: (await newSessions()).reduce((sum, count) => sum + count),
    states: Object.fromEntries([...seen].map(([state, ids]) => [state, ids.size])),
  };
  await secondsUntil(async () => {
    const count = (await running()).length;
    return lost !== '' || count === containers.length ? '' : `${count} containers run`;
  });
  const left = await running();
  assert.ok(!seen.has('down'), JSON.stringify(outcome));
  assert.deepEqual(
    containers.filter((one) => !left.includes(one)),
    [],
  );
  return outcome;
}

export async function stayIdle(cluster: TestCluster, durationMs: number): Promise<void> {
  const { states, sessions } = await observe(cluster, () => pause(durationMs));
  assert.deepEqual({ states, sessions }, { states: {}, sessions: 0 });
}

function untilTasksRun(cluster: TestCluster): Promise<number> {
  return secondsUntil(async () => {
    const counts = [
      (await tasksOf(cluster, 'web')).filter(isUp).length,
      (await containersOf(cluster)).length,
    ];
    return counts.every((count) => count === TASKS_PER_NODE * cluster.hosts.length)
      ? ''
      : `tasks and containers: ${counts}`;
  });
}

export async function startTasks(cluster: TestCluster): Promise<number> {
  const flags = ['--name=web', `--replicas=${TASKS_PER_NODE * cluster.hosts.length}`, '--publish=8080:8080'];
  await requireSkep(cluster, 'h1', 'service', 'create', '--detach', ...flags, 'hello-web:1');
  return untilTasksRun(cluster);
}

export async function loseLeader(cluster: TestCluster): Promise<Outcome> {
  const lost = await leaderOf(cluster);
  const outcome = await observe(cluster, () => stopHost(cluster.name, lost), { lost, endsSessions: true });
  const isDown = async () => (await nodesOf(cluster, lost)).some(({ status }) => status.state === 'down');
  await observe(cluster, () => secondsUntil(async () => ((await isDown()) ? '' : `${lost} is not down`)), {
    lost,
  });
  await startHost(cluster.name, lost);
  await secondsUntil(async () => ((await isDown()) ? `${lost} is down` : ''));
  await untilTasksRun(cluster);
  return outcome;
}

export function restartDaemons(cluster: TestCluster): Promise<Outcome> {
  const restart = () => Promise.all(cluster.hosts.map((host) => killDaemon(cluster.name, host)));
  return observe(cluster, restart, { endsSessions: true });
}

/** Returns a file of a host's control group, in either version. */
export async function groupFile(name: string, host: string, files: Readonly<Record<1 | 2, string>>) {
  for (const { mountPoint, version } of await readHierarchies()) {
    const path = join(mountPoint, hostPaths(name, host).cgroup, files[version]);
    if (await pathExists(path)) return { path, version };
  }
  throw new Error(`${host} has no ${files[2]}`);
}

/** Gives each manager a tenth of a core. */
export function starveManagers(cluster: TestCluster, durationMs: number): Promise<Outcome> {
  const limit = async (quotaUs?: string) => {
    for (const host of MANAGERS) {
      const { path, version } = await groupFile(cluster.name, host, { 1: 'cpu.cfs_quota_us', 2: 'cpu.max' });
      await writeFile(path, quotaUs ?? (version === 1 ? '-1' : 'max'));
    }
  };
  return observe(cluster, async () => {
    await limit('10000');
    await pause(durationMs);
    await limit();
  });
}

/** Replaces the tasks, a quarter at a time, and throws if a request fails. */
export async function updateTasks(cluster: TestCluster) {
  const load = await startLoad(cluster, 'any', { maxKept: 0, page: 'healthz' });
  try {
    const parallelism = Math.ceil((TASKS_PER_NODE * cluster.hosts.length) / 4);
    const flags = ['--detach', `--env-add=AT=${Date.now()}`, `--update-parallelism=${parallelism}`];
    await requireSkep(cluster, 'h1', 'service', 'update', ...flags, 'web');
    const seconds = await secondsUntil(async () => {
      const { updateStatus } = await serviceOf(cluster, 'web');
      return updateStatus?.state === 'completed' ? '' : `the update is ${updateStatus?.state}`;
    });
    const { answers, failures } = await load.report();
    assert.ok(
      answers > 0 && failures.length === 0,
      `${failures.length} requests failed in ${seconds} s, and ${answers} did not: ${JSON.stringify(failures.slice(0, 5))}`,
    );
    return { seconds, answers };
  } finally {
    await load.stop();
  }
}
