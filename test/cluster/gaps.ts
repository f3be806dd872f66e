import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { isWanted } from '../../lib/domain/objects.ts';
import {
  ask,
  containersOf,
  eventually,
  formatContainer,
  formatTask,
  isUp,
  requireSkep,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

/** Creates a service of each kind that a gap could restart. With one replica for each host, every host gets one. */
export async function createServices(cluster: TestCluster): Promise<void> {
  const everywhere = ['--replicas', String(cluster.hosts.length)];
  const folder = `type=bind,source=${cluster.folder},target=/data`;
  const services = {
    web: [...everywhere, '--publish', '8080:8080'],
    queue: everywhere,
    database: [...everywhere, '--publish', '8081:8080', '--mount', folder],
    proxy: [...everywhere, '--publish', 'mode=host,published=8082,target=8080'],
    agent: ['--mode', 'global'],
  };
  for (const [name, flags] of Object.entries(services)) {
    const common = ['--quiet', '--name', name, '--drain', '0s', '--update-monitor', '1ms'];
    await requireSkep(cluster, 'h1', 'service', 'create', ...common, ...flags, 'hello-web:1');
  }
}

/** Waits until all nodes are ready, no additional task is left, and each running container belongs to a wanted task. */
export function awaitCalm(cluster: TestCluster): Promise<void> {
  return eventually('the swarm is calm', async () => {
    const { nodes } = await ask(cluster, (call) => call.listNodes({}));
    if (nodes.some(({ status }) => status.state !== 'ready')) return 'a node is not ready';
    const tasks = (await tasksOf(cluster)).filter(isWanted);
    const unsettled = tasks.filter((task) => !isUp(task) || task.standsInFor !== undefined);
    if (unsettled.length > 0) return unsettled.map(formatTask).join('; ');
    const { length } = await containersOf(cluster);
    return length === tasks.length ? '' : `${length} containers for ${tasks.length} tasks`;
  });
}

/** Fails unless the same processes run after `disturb` as before. Returns their number. */
export async function assertNothingRestarts(
  cluster: TestCluster,
  disturb: () => Promise<void>,
): Promise<number> {
  const running = async () => (await containersOf(cluster)).map(formatContainer).sort();
  const before = await running();
  await disturb();
  await awaitCalm(cluster);
  assert.deepEqual(await running(), before);
  return before.length;
}

/** Runs a build on the host that keeps all processors busy for this time. */
export async function buildFor(cluster: TestCluster, host: string, durationMs: number): Promise<void> {
  const folder = join(cluster.folder, 'build');
  await mkdir(folder, { recursive: true });
  const loop = `busybox timeout ${Math.ceil(durationMs / 1_000)} busybox sh -c 'while :; do :; done' & `;
  const command = ['/bin/busybox', 'sh', '-c', `${loop.repeat(2 * availableParallelism())}wait`];
  await writeFile(join(folder, 'Dockerfile'), `FROM hello-web:1\nRUN ${JSON.stringify(command)}\n`);
  const startedAtMs = Date.now();
  await requireSkep(cluster, host, 'build', '--no-cache', '--tag', 'busy:1', folder);
  assert.ok(Date.now() - startedAtMs >= durationMs, 'the build lasts as long as the gap');
}
