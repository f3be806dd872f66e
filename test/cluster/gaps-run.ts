// Cuts off a worker, a follower and the leader, for a moment and for long: `node dist/test/cluster/gaps-run.js`.
// The times are printed, not checked. `node --test-name-pattern=build dist/…` runs one part.
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { cutHost, execInHost, healHost } from '../../playground/playground.ts';
import type { GapRequest } from './gap-client.ts';
import { assertNothingRestarts, awaitCalm, buildFor, createServices } from './gaps.ts';
import {
  ask,
  bringUp,
  containersOn,
  eventually,
  isUp,
  nodeOf,
  pause,
  requireSkep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const ROLES = ['worker', 'follower', 'leader'] as const;
const GAPS_MS = [1_000, 3_000, 10_000];
const CLIENT = fileURLToPath(new URL('./gap-client.js', import.meta.url));
/** The time for a client or a build to start before the gap. */
const LEAD_MS = 1_500;
/** The time after a gap in which its effects show. */
const AFTERMATH_MS = 3_000;

async function hostWithRole(cluster: TestCluster, role: (typeof ROLES)[number]): Promise<string> {
  const { nodes } = await ask(cluster, (call) => call.listNodes({}));
  const node = nodes.find(({ manager }) =>
    role === 'worker' ? manager === undefined : manager?.leader === (role === 'leader'),
  );
  return node?.description?.hostname ?? '';
}

const seconds = (durationMs: number): string => `${(durationMs / 1_000).toFixed(1)} s`;

/** Drops all packets of a host for a while. Returns how long it then takes until the host is ready again. */
async function makeGap(cluster: TestCluster, host: string, gapMs: number): Promise<number> {
  await Promise.all([cutHost(cluster.name, host, 'inbound'), cutHost(cluster.name, host, 'outbound')]);
  await pause(gapMs);
  await healHost(cluster.name, host);
  const healedAtMs = Date.now();
  await eventually(`${host} is ready`, async () =>
    (await nodeOf(cluster, host)).status.state === 'ready' ? '' : 'it is not',
  );
  const returnMs = Date.now() - healedAtMs;
  await pause(AFTERMATH_MS - returnMs);
  return returnMs;
}

/** Creates a web service whose only task runs on the host, but could run anywhere. */
async function createSingle(cluster: TestCluster, host: string): Promise<void> {
  const constraint = `node.hostname==${host}`;
  const flags = ['--name', 'single', '--publish', '8083:8080', '--drain', '0s', '--constraint', constraint];
  await requireSkep(cluster, 'h1', 'service', 'create', '--quiet', ...flags, 'hello-web:1');
  await requireSkep(cluster, 'h1', 'service', 'update', '--quiet', '--constraint-rm', constraint, 'single');
}

/** Disconnects the host until its tasks are replaced, and returns the times of the steps. */
async function loseHost(cluster: TestCluster, host: string): Promise<string> {
  const { id } = await nodeOf(cluster, host);
  const witness = cluster.state.hosts.find((other) => other.host !== host && other.role === 'manager');
  const urls = [8080, 8083].map((port) => `http://${witness?.address}:${port}/`);
  const client = execInHost(cluster.name, CLIENT_HOST, [process.execPath, CLIENT, '8000', ...urls]);
  await pause(LEAD_MS);
  await cutHost(cluster.name, host);
  const cutAtMs = Date.now();
  const [web = [], single = []] = JSON.parse((await client).stdout) as readonly (readonly GapRequest[])[];
  const lastLost = web.findLast(({ outcome }) => outcome !== 'answered');
  const served = single.find(({ sentAtMs, outcome }) => sentAtMs > cutAtMs && outcome === 'answered');
  assert.ok(lastLost !== undefined, 'the host got some of the requests');
  assert.ok(served !== undefined, 'the service with one task is served again');
  await eventually('the other tasks are replaced', async () => {
    const request = { serviceReferences: ['queue', 'database'], nodeReferences: [], desiredRunning: true };
    const { tasks } = await ask(cluster, (call) => call.listTasks(request), witness?.host);
    return tasks.every((task) => task.nodeId !== id && isUp(task)) ? '' : 'not all';
  });
  const replacedMs = Date.now() - cutAtMs;
  await healHost(cluster.name, host);
  return `last request to it ${seconds(lastLost.sentAtMs - cutAtMs)}, served again ${seconds(served.endedAtMs - cutAtMs)}, others replaced ${seconds(replacedMs)}`;
}

describe('a swarm of three managers and a worker', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('gaps', { managers: 3, workers: 1 });
    await createServices(cluster);
  });
  after(() => cluster?.close());

  for (const hasBuild of [false, true]) {
    for (const [role, gapMs] of ROLES.flatMap((role) => GAPS_MS.map((gapMs) => [role, gapMs] as const))) {
      const title = `a gap of ${seconds(gapMs)} on the ${role}${hasBuild ? ' beside a build' : ''}`;
      it(`keeps its containers in ${title}`, async () => {
        const [host, leader] = [await hostWithRole(cluster, role), await hostWithRole(cluster, 'leader')];
        let returnMs = 0;
        const count = await assertNothingRestarts(cluster, async () => {
          const build = hasBuild ? buildFor(cluster, leader, LEAD_MS + gapMs + AFTERMATH_MS) : undefined;
          const gap = pause(hasBuild ? LEAD_MS : 0).then(() => makeGap(cluster, host, gapMs));
          [returnMs] = await Promise.all([gap, build]);
        });
        console.log(`${title}: ${count} containers kept, ready ${seconds(returnMs)} after the gap`);
      });
    }
  }

  for (const role of ROLES) {
    it(`replaces the tasks of a lost ${role}, except those that can only run there`, async () => {
      for (const name of ['web', 'queue', 'database'])
        await requireSkep(cluster, 'h1', 'service', 'rebalance', name);
      await awaitCalm(cluster);
      const host = await hostWithRole(cluster, role);
      await createSingle(cluster, host);
      const request = { serviceReferences: ['agent', 'proxy'], nodeReferences: [host], desiredRunning: true };
      const tied = (await ask(cluster, (call) => call.listTasks(request))).tasks.map(({ id }) => id);
      console.log(`lost ${role}: ${await loseHost(cluster, host)}`);
      await awaitCalm(cluster);
      assert.deepEqual((await containersOn(cluster, host)).map(({ id }) => id).sort(), tied.sort());
      await requireSkep(cluster, 'h1', 'service', 'rm', 'single');
    });
  }
});
