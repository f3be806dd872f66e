import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { makeFolder } from '../../../harness/folder.ts';
import { image } from '../../../samples/image.ts';
import { createNode, taskOf, until } from './worker-node.ts';

const COMPARE_PERIOD_MS = 10_000;

describe('a task while its files cannot be saved', () => {
  it('is reported until its end', async (test) => {
    const node = createNode(makeFolder());
    const worker = await node.open();
    test.after(() => worker.close());
    await rm(join(node.folder, 'tasks'), { recursive: true });
    const task = taskOf();
    worker.assign({ tasks: new Map([[task.id, task]]), withdrawn: new Set(), webPorts: new Map() });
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
});

describe('a task whose start timed out', () => {
  it('has its container stopped if that started later', async (test) => {
    const folder = makeFolder();
    const node = createNode(folder);
    const worker = await node.open();
    test.after(() => worker.close());
    const task = taskOf();
    worker.assign({ tasks: new Map([[task.id, task]]), withdrawn: new Set(), webPorts: new Map() });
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
