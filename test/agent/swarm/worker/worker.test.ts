import assert from 'node:assert/strict';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { Worker } from '../../../../agent/swarm/worker/worker.ts';
import { createTaskFiles } from '../../../../agent/swarm/worker/worker-context.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { image } from '../../../samples/image.ts';
import { createNode, taskOf, until } from './worker-node.ts';

const COMPARE_PERIOD_MS = 10_000;

function assign(worker: Worker, task: Task): void {
  worker.assign({ tasks: new Map([[task.id, task]]), withdrawn: new Set(), webPorts: new Map() });
}

/** Starts a task. `stop` ends when its program has got the signal. */
async function runTask(test: TestContext, stopSignal: string) {
  const node = createNode(makeFolder());
  const worker = await node.open();
  test.after(() => worker.close());
  const { spec } = taskOf();
  const task = { ...taskOf(), spec: { ...spec, container: { ...spec.container, stopSignal } } };
  assign(worker, task);
  await until(() => node.waiting.length === 1);
  node.waiting[0]?.deliver(image());
  await until(() => node.last().state === 'RUNNING');
  const stop = () => {
    assign(worker, { ...task, version: task.version + 1, desiredState: 'SHUTDOWN' });
    return until(() => {
      node.advance(100);
      return node.signals.length > 0;
    });
  };
  return { node, worker, task, stop };
}

describe('a task while its files cannot be saved', () => {
  it('is reported until its end', async (test) => {
    const node = createNode(makeFolder());
    const worker = await node.open();
    test.after(() => worker.close());
    await rm(join(node.folder, 'tasks'), { recursive: true });
    const task = taskOf();
    assign(worker, task);
    await until(() => {
      node.advance(100);
      return node.waiting.length === 1;
    });
    node.waiting[0]?.fail(new Error('no such image'));
    await until(() => {
      node.advance(100);
      return node.reports.at(-1)?.state === 'REJECTED';
    });
  });

  it('is stopped', async (test) => {
    const { node, task, stop } = await runTask(test, 'SIGTERM');
    await rm(join(node.folder, 'tasks'), { recursive: true });
    await stop();
    assert.equal(node.signals[0], `${task.id} 15`);
  });
});

describe('a task whose agent ends right after the stop signal', () => {
  it('does not count as complete if the disk was full', async (test) => {
    const { node, worker, task, stop } = await runTask(test, 'SIGTERM');
    const files = join(node.folder, 'tasks');
    await rename(files, `${files}.away`);
    await stop();
    worker.close();
    await rename(`${files}.away`, files);
    const exit = { exitCode: 0, signal: null, oomKilled: false, finishedAtMs: 1 };
    const next = await node.open([{ id: task.id, pid: 7, startedAtMs: 0, exit }]);
    test.after(() => next.close());
    await until(() => node.last().state !== 'RUNNING');
    assert.equal(node.last().state, 'SHUTDOWN');
  });

  for (const [stopSignal, exitCode] of [
    ['SIGTERM', 0],
    ['SIGKILL', 137],
  ] as const) {
    it(`counts as shut down after ${stopSignal} and exit code ${exitCode}`, async (test) => {
      const { node, worker, task, stop } = await runTask(test, stopSignal);
      await stop();
      worker.close();
      const exit = { exitCode, signal: null, oomKilled: false, finishedAtMs: 1 };
      const next = await node.open([{ id: task.id, pid: 7, startedAtMs: 0, exit }]);
      test.after(() => next.close());
      await until(() => node.last().state !== 'RUNNING');
      assert.equal(node.last().state, 'SHUTDOWN');
    });
  }
});

describe('a task whose start timed out', () => {
  it('has its container stopped if that started later', async (test) => {
    const folder = makeFolder();
    const node = createNode(folder);
    const worker = await node.open();
    test.after(() => worker.close());
    const task = taskOf();
    assign(worker, task);
    await until(() => node.waiting.length === 1);
    node.keeper.answers = false;
    node.waiting[0]?.deliver(image());
    await until(() => node.started.length === 1);
    await until(() => {
      node.advance(100);
      return node.last().state === 'FAILED';
    });
    node.keeper.answers = true;
    assert.deepEqual(worker.containers(), []);
    node.advance(COMPARE_PERIOD_MS);
    await until(() => node.signals.length === 1);
    assert.deepEqual(node.signals, ['task1 15']);
    assert.equal(worker.containers().length, 1, 'the container is known until it has exited');
  });
});

describe('a stored task that had not started when the machine booted', () => {
  it('starts only when the managers assign it again, because the disk may be a copy', async (test) => {
    const node = createNode(makeFolder());
    const task = taskOf();
    const files = createTaskFiles(join(node.folder, 'tasks'), () => undefined);
    await files.loadAll();
    await files.save({
      task,
      status: { ...task.status, state: 'READY' },
      startedBy: '',
      imageId: image().id,
    });
    node.images.push(image());
    const worker = await node.open();
    test.after(() => worker.close());
    await until(() => node.reports.some(({ state }) => state === 'STARTING'));
    await pause(300);
    assert.equal(node.started.length, 0);
    assign(worker, task);
    await until(() => node.started.length === 1);
  });
});
