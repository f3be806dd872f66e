import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { hostPaths } from '../../playground/core/names.ts';
import { stopHost } from '../../playground/playground.ts';
import type { SteadyReport } from './steady-client.ts';
import { type Load, startLoad, steadyServer } from './steady-load.ts';
import {
  awaitUp,
  bringUp,
  containersOf,
  eventually,
  formatTask,
  isUp,
  nodeOf,
  pause,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

/** How long the load continues after an action. */
const SAMPLE_MS = 500;
/** Nodes select tasks at random. This many answers miss one of three tasks less than once in 100 million samples. */
const SAMPLE_ANSWERS = 50;

describe('requests under load', { skip }, () => {
  let cluster: TestCluster;
  let load: Load;

  before(async () => {
    cluster = await bringUp('traffic', { managers: 1, workers: 2, replaceAfter: '0s' });
    await manage(
      ...['service', 'create', '--quiet', '--name', 'web', '--replicas', '3'],
      ...(await steadyServer(cluster)),
    );
    load = await startLoad(cluster);
  });

  after(async () => {
    await load?.stop();
    await cluster?.close();
  });

  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);

  /** Returns the results during `action`, and asserts that no request failed. */
  async function withoutFailure(action: () => Promise<unknown>): Promise<SteadyReport> {
    await load.report();
    await action();
    await pause(SAMPLE_MS);
    const report = await load.report();
    assert.deepEqual(report.failures, []);
    assert.ok(report.answers > 0 && report.keptAnswers > 0);
    return report;
  }

  /** Returns running tasks that should stop. */
  async function oldTasks(): Promise<string> {
    const old = (await tasksOf(cluster, 'web')).filter(
      (task) => task.desiredState !== 'RUNNING' && task.status.state === 'RUNNING',
    );
    return old.map(formatTask).join('; ');
  }

  /** Returns log lines about tasks that were stopped before all nodes had removed them from the load balancing. */
  async function earlyStops(): Promise<readonly string[]> {
    const logs = await Promise.all(
      cluster.hosts.map((host) => readFile(hostPaths(cluster.name, host).log, 'utf8')),
    );
    return logs
      .flatMap((log) => log.split('\n'))
      .filter((line) => line.includes('A task is stopped although'));
  }

  /** Returns the tasks that currently respond over new connections. */
  async function respondingTasks(): Promise<readonly string[]> {
    await load.report();
    const responding = new Set<string>();
    let count = 0;
    await eventually(`${SAMPLE_ANSWERS} answers`, async () => {
      const { answers, tasks } = await load.report();
      for (const id of Object.keys(tasks)) responding.add(id);
      count += answers;
      return count >= SAMPLE_ANSWERS ? '' : `${count} have arrived`;
    });
    return [...responding].sort();
  }

  for (const order of ['start-first', 'stop-first']) {
    it(`do not fail during an update with the order ${order}`, async () => {
      const before = (await awaitUp(cluster, 'web', 3)).map(({ id }) => id);
      await withoutFailure(async () => {
        await manage('service', 'update', '--detach', '--force', '--update-order', order, 'web');
        await eventually('the update', async () => {
          const { updateStatus } = await serviceOf(cluster, 'web');
          return updateStatus?.state === 'completed' ? '' : (updateStatus?.message ?? 'not begun');
        });
        await eventually('the old tasks have ended', oldTasks);
      });
      const now = (await awaitUp(cluster, 'web', 3)).map(({ id }) => id).sort();
      assert.ok(!now.some((id) => before.includes(id)));
      // A slow node may confirm too late for some tasks, but not for all of them.
      const early = await earlyStops();
      const confirmed = before.filter((id) => !early.some((line) => line.includes(id)));
      assert.ok(confirmed.length > 0, early.join('\n'));
      assert.deepEqual(await respondingTasks(), now);
    });
  }

  it('do not fail while a service is scaled down and up', async () => {
    await withoutFailure(async () => {
      await manage('service', 'scale', '--detach', 'web=1');
      await eventually('the others have ended', oldTasks);
      await manage('service', 'scale', '--detach', 'web=3');
      await awaitUp(cluster, 'web', 3);
    });
  });

  it('do not fail while a node is drained', async () => {
    await withoutFailure(async () => {
      await manage('node', 'update', '--availability', 'drain', 'h3');
      const drained = (await nodeOf(cluster, 'h3')).id;
      await eventually('all tasks run on other nodes', async () => {
        const tasks = await tasksOf(cluster, 'web');
        const left = tasks.filter((task) => task.nodeId === drained && task.status.state === 'RUNNING');
        return tasks.filter(isUp).length === 3 && left.length === 0 ? '' : tasks.map(formatTask).join('; ');
      });
    });
    await manage('node', 'update', '--availability', 'active', 'h3');
  });

  it('skip an unhealthy task with --health-on-unhealthy drop, which keeps running until it is healthy', async () => {
    const up = (await awaitUp(cluster, 'web', 3)).map(({ id }) => id).sort();
    const [sick = '', ...well] = up;
    const file = join(cluster.folder, `sick-${sick}`);
    const healthOf = async () => (await tasksOf(cluster, 'web')).find(({ id }) => id === sick)?.status.health;
    await withoutFailure(async () => {
      await writeFile(file, '');
      await eventually('it is unhealthy', async () => ((await healthOf()) === 'unhealthy' ? '' : 'not yet'));
      await eventually('only the healthy tasks answer', async () => sameList(await respondingTasks(), well));
      await rm(file);
      await eventually('all tasks answer again', async () => sameList(await respondingTasks(), up));
    });
    assert.deepEqual((await awaitUp(cluster, 'web', 3)).map(({ id }) => id).sort(), up);
  });

  it('soon avoid a task that was killed', async (test) => {
    const [victim] = await awaitUp(cluster, 'web', 3);
    const found = (await containersOf(cluster)).find(({ id }) => id === victim?.id);
    assert.ok(found !== undefined);
    await load.report();
    const killedAtMs = Date.now();
    process.kill(found.pid, 'SIGKILL');
    await pause(2_000);
    const { failures } = await load.report();
    test.diagnostic(`last failure ${Math.max(0, ...failures.map(({ atMs }) => atMs - killedAtMs))} ms later`);
    await awaitUp(cluster, 'web', 3);
    await withoutFailure(() => pause(SAMPLE_MS));
  });

  it('to other hosts soon avoid a host that lost its power', async (test) => {
    const lost = cluster.state.hosts.find(({ host }) => host === 'h3')?.address ?? '';
    // Make sure that the lost host has a task.
    await manage('service', 'scale', '--detach', 'web=5');
    const { id } = await nodeOf(cluster, 'h3');
    assert.ok((await awaitUp(cluster, 'web', 5)).some(({ nodeId }) => nodeId === id));
    await pause(SAMPLE_MS);
    await load.report();
    const lostAtMs = Date.now();
    await stopHost(cluster.name, 'h3');
    await eventually('the node is down', async () => {
      const { state } = (await nodeOf(cluster, 'h3')).status;
      return state === 'down' ? '' : state;
    });
    const elsewhere = ({ reason }: { readonly reason: string }) => !reason.includes(lost);
    const failed: SteadyReport['failures'][number][] = [];
    await eventually('the other hosts answer all requests', async () => {
      await pause(SAMPLE_MS);
      const late = (await load.report(lost)).failures.filter(elsewhere);
      failed.push(...late);
      return late.map(({ reason, atMs }) => `${reason} ${atMs - lostAtMs} ms after`).join('; ');
    });
    const last = (kind: string) =>
      Math.max(0, ...failed.filter(({ reason }) => reason.includes(kind)).map(({ atMs }) => atMs - lostAtMs));
    test.diagnostic(`last failures: ${last('new')} ms later (new), ${last('kept')} ms later (kept)`);
  });
});

function sameList(left: readonly string[], right: readonly string[]): string {
  return left.join() === right.join() ? '' : `${left.join()} instead of ${right.join()}`;
}
