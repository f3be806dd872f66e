import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { isTerminal, type Task } from '../../lib/domain/objects.ts';
import { killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { randomNumbers, startingSeed } from './random-numbers.ts';
import {
  ask,
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  formatContainer,
  formatTask,
  pause,
  type RunningContainer,
  requireSkep,
  skip,
  specOf,
  tasksOf,
} from './test-cluster.ts';

const WORKER = 'h2';
const TASK_FLAGS = { constraint: [`node.hostname==${WORKER}`], restartCondition: 'none' };
/** The kills happen at random times, so that repeated test runs cover many cases. */
const KILLS = 4;
const SHORT_TASKS = 8;

/** Returns a script that waits until the test creates the file. */
function waitForFile(name: string): string {
  return `while [ ! -e /signals/${name} ]; do sleep 0.05; done`;
}

describe('tasks of a node whose daemon was killed', { skip }, () => {
  // A longer heartbeat prevents the managers from replacing tasks while the daemon is stopped.
  const cluster = duringSuite(
    () => bringUp('agent', { managers: 1, workers: 1 }),
    (started) => requireSkep(started, 'h1', 'swarm', 'update', '--dispatcher-heartbeat', '10s'),
  );

  async function create(name: string, script: string, flags: Record<string, unknown> = {}): Promise<void> {
    const mount = [`type=bind,source=${cluster.folder},target=/signals,readonly`];
    const spec = specOf('hello-web:1', ['sh', '-c', script], { name, mount, ...TASK_FLAGS, ...flags });
    await ask(cluster, (call) => call.createService({ spec }));
  }

  async function onlyTask(service: string): Promise<Task> {
    const [task, ...others] = await tasksOf(cluster, service);
    assert.ok(task !== undefined && others.length === 0, `${service} has one task`);
    return task;
  }

  async function containerOf(task: Task): Promise<RunningContainer> {
    const container = (await containersOn(cluster, WORKER)).find(({ id }) => id === task.id);
    assert.ok(container, `${formatTask(task)} has a container`);
    return container;
  }

  async function endOf(service: string): Promise<Task> {
    await eventually(`the end of ${service}`, async () => {
      const task = await onlyTask(service);
      return isTerminal(task.status.state) ? '' : formatTask(task);
    });
    return onlyTask(service);
  }

  it('keep running, and report the exit codes of containers that ended in the meantime', async () => {
    await create('lasting', 'exec sleep 100000', { replicas: '3' });
    await create('zero', `${waitForFile('end')}; exit 0`);
    await create('three', `${waitForFile('end')}; exit 3`);
    await create('terminated', `${waitForFile('end')}; kill -TERM $$; sleep 100`, { init: true });
    await create('killed', 'exec sleep 100000');
    await create('greedy', `${waitForFile('end')}; exec tail /dev/zero`, { limitMemory: '32M' });
    const lasting = await awaitUp(cluster, 'lasting', 3);
    for (const service of ['zero', 'three', 'terminated', 'killed', 'greedy'])
      await awaitUp(cluster, service, 1);
    const before = await Promise.all(lasting.map(containerOf));
    const victim = await containerOf(await onlyTask('killed'));

    await killDaemon(cluster.name, WORKER, { hold: true });
    process.kill(victim.pid, 'SIGKILL');
    await writeFile(join(cluster.folder, 'end'), '');
    const lastingIds = lasting.map(({ id }) => id).sort();
    await eventually('the end of all short containers', async () => {
      const ids = (await containersOn(cluster, WORKER)).map(({ id }) => id).sort();
      return ids.join() === lastingIds.join() ? '' : ids.join();
    });
    await releaseDaemon(cluster.name, WORKER);

    const ends: Record<string, readonly unknown[]> = {};
    for (const service of ['zero', 'three', 'terminated', 'killed', 'greedy']) {
      const { status } = await endOf(service);
      ends[service] = [status.state, status.container?.exitCode, status.container?.oomKilled ?? false];
    }
    assert.deepEqual(ends, {
      zero: ['COMPLETE', 0, false],
      three: ['FAILED', 3, false],
      terminated: ['FAILED', 143, false],
      killed: ['FAILED', 137, false],
      greedy: ['FAILED', 137, true],
    });
    assert.match(await requireSkep(cluster, 'h1', 'service', 'ps', '--no-trunc', 'three'), /exit \(3\)/);
    assert.match(await requireSkep(cluster, 'h1', 'service', 'ps', '--no-trunc', 'greedy'), /out of memory/);
    const after = await Promise.all((await awaitUp(cluster, 'lasting', 3)).map(containerOf));
    assert.deepEqual(after.map(formatContainer).sort(), before.map(formatContainer).sort());
  });

  it(`report all exit codes after ${KILLS} kills while containers start and end`, async (t) => {
    const random = randomNumbers(startingSeed(t));
    // Each slot runs for a different time and exits with 10 + its number.
    const script = 'echo ran >> /out/$SLOT; sleep 0.$((SLOT * 12)); exit $((10 + SLOT))';
    await create('short', script, {
      replicas: String(SHORT_TASKS),
      env: ['SLOT={{.Task.Slot}}'],
      mount: [`type=bind,source=${cluster.folder},target=/out`],
    });
    for (let kill = 0; kill < KILLS; kill++) {
      await pause(random() * 250);
      await killDaemon(cluster.name, WORKER, { hold: true });
      await releaseDaemon(cluster.name, WORKER);
    }
    await eventually('the end of every short task', async () => {
      const tasks = await tasksOf(cluster, 'short');
      return tasks
        .filter(({ status }) => !isTerminal(status.state))
        .map(formatTask)
        .join('; ');
    });
    const tasks = await tasksOf(cluster, 'short');
    const codes = tasks.map(({ slot, status }) => [slot, status.container?.exitCode]);
    const wanted = Array.from({ length: SHORT_TASKS }, (_, index) => [index + 1, index + 11]);
    assert.deepEqual(
      codes.sort(([left = 0], [right = 0]) => left - right),
      wanted,
      tasks.map(formatTask).join('; '),
    );
    for (let slot = 1; slot <= SHORT_TASKS; slot++) {
      const runs = await ranTimes(join(cluster.folder, String(slot)));
      assert.equal(runs, 1, `slot ${slot} ran ${runs} times`);
    }
  });
});

async function ranTimes(path: string): Promise<number> {
  return (await readFile(path, 'utf8')).trim().split('\n').length;
}
