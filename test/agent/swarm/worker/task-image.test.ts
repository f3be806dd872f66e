import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { Worker } from '../../../../agent/swarm/worker/worker.ts';
import type { ImageProgress } from '../../../../lib/domain/image.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { DIGEST, ID, image } from '../../../samples/image.ts';
import { statusOf } from './sample-task.ts';
import { createNode, type ImageRequest, REFERENCE, taskOf, until } from './worker-node.ts';

const HOUR_MS = 3_600_000;

const downloading = (currentBytes: number): ImageProgress => ({
  layer: 'a',
  phase: 'downloading',
  currentBytes,
  totalBytes: 9_000_000,
  message: '',
});
const startMessage: ImageProgress = { ...downloading(0), layer: '', message: 'pulling web:1 from docker.io' };

describe('a task whose image is not on the node', () => {
  let root: string;
  let node: ReturnType<typeof createNode>;
  let worker: Worker;
  let count = 0;
  const assign = (...tasks: readonly Task[]) =>
    worker.assign({
      tasks: new Map(tasks.map((task) => [task.id, task])),
      withdrawn: new Set(),
      webPorts: new Map(),
    });
  const startTask = async (changes: Partial<Task> = {}): Promise<ImageRequest> => {
    assign(taskOf(changes));
    await until(() => node.waiting.length === 1);
    return node.waiting[0] ?? assert.fail();
  };
  before(() => {
    root = makeFolder();
  });
  beforeEach(async () => {
    worker?.close();
    node = createNode(join(root, String(count++)));
    worker = await node.open();
  });
  after(() => worker.close());

  it('requests the image with the options of its service, and then starts with it', async () => {
    const { request, deliver } = await startTask();
    const startup = taskOf().spec.container;
    assert.deepEqual(request, { reference: REFERENCE, policy: 'pinned', taskId: 'task1', startup });
    assert.deepEqual(node.heldImages, []);
    deliver(image());
    await until(() => node.started.length === 1);
    assert.deepEqual(node.heldImages, [ID]);
    assert.equal(worker.usesImage(ID), true);
    assert.equal(worker.usesImage(DIGEST), false);
    assert.equal(worker.containers()[0]?.imageId, ID);
    const stored = JSON.parse(await readFile(join(node.folder, 'tasks', 'task1.json'), 'utf8'));
    assert.equal(stored.imageId, ID);
  });

  it('reports its end again to managers that were restored to a time before it', async () => {
    (await startTask({ version: 5 })).fail(new SkepError('NOT_FOUND', 'no such image'));
    await until(() => node.last().state === 'REJECTED');
    assign(taskOf({ version: 9, status: node.last() }));
    node.reports.length = 0;
    assign(taskOf({ version: 5 }));
    assert.deepEqual(
      node.reports.map(({ state }) => state),
      ['REJECTED'],
    );
  });

  it('reports the progress at most once per second', async () => {
    const { reportProgress } = await startTask();
    reportProgress(startMessage);
    node.advance(0);
    for (let bytes = 1; bytes <= 5; bytes++) {
      reportProgress(downloading(bytes * 1_000_000));
      node.advance(150);
    }
    assert.deepEqual(node.messages().slice(2), ['pulling web:1 from docker.io']);
    node.advance(1_000);
    assert.equal(node.last().message, 'pulling web:1 from docker.io: 0 of 1 layers, 5 of 9 MB');
    assert.equal(node.last().state, 'PREPARING');
    assert.equal(node.last().timestampMs, node.reports[1]?.timestampMs, 'the state is the same');
    node.advance(5_000);
    assert.equal(node.reports.length, 4, 'an unchanged message is not repeated');
  });

  it('is rejected with the reason if the image does not exist', async () => {
    const { fail } = await startTask();
    fail(new SkepError('NOT_FOUND', 'No such image: web:1'));
    await until(() => node.last().state === 'REJECTED');
    assert.equal(node.last().error, 'No such image: web:1');
    assert.equal(node.timers.size, 1, 'only the regular comparison with the keeper remains');
  });

  it('stops waiting when it is stopped, and is not rejected then', async () => {
    const { signal } = await startTask();
    assign(taskOf({ version: 2, desiredState: 'SHUTDOWN' }));
    await until(() => node.last().state === 'SHUTDOWN');
    assert.equal(signal.aborted, true);
    assert.deepEqual(
      node.reports.map(({ state }) => state),
      ['ACCEPTED', 'PREPARING', 'SHUTDOWN'],
    );
  });

  it('stops waiting when it is removed', async () => {
    const { signal } = await startTask();
    assign();
    await until(() => worker.tasks().length === 0);
    assert.equal(signal.aborted, true);
  });

  it('continues to wait after a change that does not stop it', async () => {
    const { signal, deliver } = await startTask({ desiredState: 'READY' });
    assign(taskOf({ version: 2, desiredState: 'RUNNING' }));
    await pause(5);
    assert.equal(signal.aborted, false);
    deliver(image());
    await until(() => node.started.length === 1);
  });

  it('is rejected after an hour', async () => {
    const { signal } = await startTask();
    node.advance(HOUR_MS);
    await until(() => node.last().state === 'REJECTED');
    assert.equal(signal.aborted, true);
    assert.match(node.last().error ?? '', /was not available within 60 minutes/);
  });

  it('remains PREPARING when the agent closes, and requests the image again after its restart', async () => {
    const { signal } = await startTask();
    worker.close();
    await until(() => signal.aborted);
    await pause(5);
    assert.equal(node.last().state, 'PREPARING');
    worker = await node.open();
    await until(() => node.waiting.length === 2);
  });

  it('keeps its image after a restart of the agent, even if the name belongs to another image', async () => {
    const { deliver } = await startTask({ desiredState: 'READY' });
    deliver(image());
    await until(() => node.last().state === 'READY');
    worker.close();
    assert.deepEqual(node.heldImages, []);
    node.images.push(image({ id: DIGEST, references: [REFERENCE] }));
    worker = await node.open();
    assert.deepEqual(node.heldImages, [ID]);
    assign(taskOf({ version: 2, status: statusOf('READY') }));
    await until(() => node.started.length === 1);
    assert.equal(worker.containers()[0]?.imageId, ID);
    assert.equal(node.waiting.length, 1, 'the image is not requested again');
  });

  it('releases its image after its end', async () => {
    const { deliver } = await startTask({ desiredState: 'READY' });
    deliver(image());
    await until(() => node.last().state === 'READY');
    assert.deepEqual(node.heldImages, [ID]);
    assign(taskOf({ version: 2, desiredState: 'SHUTDOWN' }));
    await until(() => node.last().state === 'SHUTDOWN');
    await until(() => node.heldImages.length === 0);
    assert.equal(worker.usesImage(ID), false);
  });
});
