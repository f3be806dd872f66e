import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';

import { hostPaths } from '../../../playground/core/names.ts';
import type { SteadyReport } from '../steady-client.ts';
import { startLoad, steadyServer } from '../steady-load.ts';
import {
  awaitUp,
  containersOf,
  eventually,
  formatContainer,
  pause,
  serviceOf,
  tasksOf,
} from '../test-cluster.ts';
import type { MixedCluster } from './mixed-cluster.ts';
import type { Release } from './release.ts';

/** Long enough for responses from each task through each host. */
const SAMPLE_MS = 1_000;
const STEADY_REPLICAS = 3;
const SHOWN_WARNINGS = 8;

/** A cluster under load whose hosts can change their release. */
export interface Rolling {
  /** Installs a release on a host, and checks that no request fails and no container stops. */
  install(host: string, release: Release): Promise<void>;
  /** Creates, scales, updates, repairs and removes a service through this host. */
  tryService(host: string): Promise<void>;
  stop(): Promise<void>;
}

/** Creates the service that gets continuous requests. */
export async function startRolling(cluster: MixedCluster): Promise<Rolling> {
  // On a shared machine, a daemon can take longer to start than three default heartbeats.
  await cluster.run('h1', 'swarm', 'update', '--dispatcher-heartbeat', '20s');
  const flags = ['--detach', '--name', 'web', '--replicas', String(STEADY_REPLICAS)];
  await cluster.run('h1', 'service', 'create', ...flags, ...(await steadyServer(cluster)));
  await awaitUp(cluster, 'web', STEADY_REPLICAS);
  const load = await startLoad(cluster, 'each-once');
  const containers = await steadyContainers(cluster);
  return {
    async install(host, release) {
      await cluster.install(host, release);
      await pause(SAMPLE_MS);
      assertAnswered(await load.report());
      const now = await steadyContainers(cluster);
      const story = isDeepStrictEqual(now, containers) ? '' : await storyOf(cluster);
      assert.deepEqual(now, containers, `after ${release.name} came to ${host}\n${story}`);
    },
    async tryService(host) {
      await tryService(cluster, host);
      assertAnswered(await load.report());
    },
    stop: () => load.stop(),
  };
}

function assertAnswered({ failures, answers, keptAnswers, tasks }: SteadyReport): void {
  assert.deepEqual(failures, []);
  assert.ok(answers > 0 && keptAnswers > 0);
  // While the daemon of a former leader starts, a stand-in may answer too.
  assert.ok(Object.keys(tasks).length >= STEADY_REPLICAS);
}

/** Returns the containers of the service `web` without its stand-ins, according to the kernel. */
async function steadyContainers(cluster: MixedCluster): Promise<readonly string[]> {
  const tasks = await tasksOf(cluster, 'web');
  const ids = new Set(tasks.filter(({ standsInFor }) => standsInFor === undefined).map(({ id }) => id));
  const containers = (await containersOf(cluster)).filter(({ id }) => ids.has(id));
  return containers.map(formatContainer).sort();
}

/** Returns what has happened to the tasks of `web`, and the last warnings of each daemon. */
async function storyOf(cluster: MixedCluster): Promise<string> {
  const lines = (await tasksOf(cluster, 'web')).map(
    ({ id, slot, createdAtMs, desiredState, standsInFor, status }) =>
      JSON.stringify({ id, slot, createdAt: new Date(createdAtMs), desiredState, standsInFor, status }),
  );
  for (const host of cluster.hosts) {
    const log = await readFile(hostPaths(cluster.name, host).log, 'utf8');
    const warnings = log.split('\n').filter((line) => /warn|error/i.test(line));
    lines.push(...warnings.slice(-SHOWN_WARNINGS).map((line) => `${host}: ${line}`));
  }
  return lines.join('\n');
}

async function tryService(cluster: MixedCluster, host: string): Promise<void> {
  const manage = (...words: string[]) => cluster.run(host, 'service', ...words);
  const pace = ['--restart-delay', '0s', '--update-monitor', '500ms', '--update-parallelism', '0'];
  await manage('create', '--detach', '--name', 'other', '--replicas', '2', ...pace, 'hello-web:1');
  await awaitUp(cluster, 'other', 2);
  await manage('scale', '--detach', 'other=4');
  const scaled = await awaitUp(cluster, 'other', 4);
  await manage('update', '--detach', '--env-add', 'ROUND=2', 'other');
  await eventually('the update', async () => {
    const { updateStatus } = await serviceOf(cluster, 'other');
    return updateStatus?.state === 'completed' ? '' : (updateStatus?.message ?? 'not begun');
  });
  const updated = await awaitUp(cluster, 'other', 4);
  assert.ok(updated.every(({ id }) => scaled.every((old) => old.id !== id)));
  const victim = (await containersOf(cluster)).find(({ id }) => id === updated[0]?.id);
  assert.ok(victim !== undefined);
  process.kill(victim.pid, 'SIGKILL');
  await eventually('a replacement of the killed task', async () => {
    const running = await awaitUp(cluster, 'other', 4);
    return running.some(({ id }) => id === victim.id) ? `${victim.id} is still listed as running` : '';
  });
  await manage('rm', 'other');
}
