import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Task } from '../../../lib/domain/objects.ts';
import { NO_REQUESTS, requestsSince, responseTimeMs } from '../../../lib/services/load-windows.ts';
import { createLoadRecorder } from '../../../manager/dispatcher/core/load-recorder.ts';
import type { ServiceLoad, TaskLoad, TaskRequests } from '../../../proto/messages.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';
import { createTestStore, nodeObject, put } from './cluster-fixture.ts';

const WEB = sampleService('web', 'web');

function runningTask(id: string, nodeId: string, specVersion = 1): Task {
  const task = sampleTask(id, 'web', nodeId);
  return { ...task, specVersion, status: { ...task.status, state: 'RUNNING' } };
}

/** Returns a leader that has requested the load of `web` for 10 s, with the tasks `a` and `b` on two nodes. */
async function startRecorder() {
  const store = createTestStore(() => 0);
  const ready = { state: 'ready', message: '', address: '' } as const;
  await put(
    store,
    { ...WEB, spec: { ...WEB.spec, autoscale: { minReplicas: 1, maxReplicas: 9 } } },
    sampleService('other', 'other'),
    ...['n1', 'n2'].map((id) => nodeObject(id, { status: ready })),
    ...[runningTask('a', 'n1'), runningTask('b', 'n2', 2)],
  );
  const recorder = createLoadRecorder();
  assert.deepEqual(recorder.services(store.view(), 10_000), ['web']);
  const note = (nodeId: string, nowMs: number, load: Partial<ServiceLoad>) => {
    const services = [{ serviceId: 'web', countedForMs: nowMs - 10_000, tasks: [], ...load }];
    // The clocks of nodes can differ.
    recorder.record(store.view(), nodeId, { sampledAtMs: nowMs - 5_000, services }, nowMs);
  };
  const window = () => recorder.windows.get('web') ?? assert.fail();
  const requests = (sinceMs: number, specVersion?: number) =>
    requestsSince(window(), { sinceMs, ...(specVersion !== undefined && { specVersion }) }).requests;
  return { store, recorder, note, window, requests };
}

function requestsOf(taskId: string, requests: number, change: Partial<TaskRequests> = {}): TaskLoad {
  return { taskId, requests: { requests, errors: 0, responseTimes: [requests], open: 0, ...change } };
}

describe('the reported load of a service', () => {
  it('is summed by version for any period', async () => {
    const { note, requests } = await startRecorder();
    for (let count = 1; count <= 50; count++) {
      const nowMs = 10_000 + count * 1_000;
      note('n1', nowMs, { tasks: [requestsOf('a', count * 3), requestsOf('b', count)] });
      note('n2', nowMs, { tasks: [requestsOf('b', count)] });
    }
    assert.deepEqual([requests(0), requests(0, 1), requests(0, 2)], [250, 150, 100]);
    assert.ok(requests(40_000, 1) >= 60 && requests(40_000, 1) <= 75, 'has a precision of five seconds');
    assert.equal(requests(60_000), 0);
  });

  it('includes requests after a missing heartbeat, and does not decrease after a restart of a daemon', async () => {
    const { note, requests } = await startRecorder();
    note('n1', 11_000, { tasks: [requestsOf('a', 5)] });
    note('n1', 15_000, { tasks: [requestsOf('a', 9)] });
    assert.equal(requests(0), 9);
    note('n1', 16_000, { countedForMs: 500, tasks: [requestsOf('a', 2)] });
    note('n1', 17_000, { countedForMs: 1_500, tasks: [requestsOf('a', 12)] });
    assert.equal(requests(0), 21);
  });

  it('starts with the leader, and contains since when it is complete', async () => {
    const { note, requests, window } = await startRecorder();
    note('n1', 11_000, { countedForMs: 90_000, tasks: [requestsOf('a', 700)] });
    assert.equal(window().completeSinceMs, undefined);
    assert.deepEqual(window().silentNodes, []);
    note('n2', 12_000, { tasks: [requestsOf('b', 1)] });
    note('n1', 13_000, { countedForMs: 92_000, tasks: [requestsOf('a', 703)] });
    assert.equal(requests(0), 4);
    assert.deepEqual([window().completeSinceMs, window().silentNodes], [11_000, []]);
    note('n1', 18_000, { countedForMs: 97_000 });
    assert.equal(window().completeSinceMs, undefined, 'the report of a node is missing');
    note('n1', 33_000, { countedForMs: 112_000 });
    assert.deepEqual(window().silentNodes, ['n2']);
  });

  it('does not take a node that has just returned for one that cannot report', async () => {
    const { store, note, window } = await startRecorder();
    const setState = (state: 'ready' | 'down') =>
      put(store, nodeObject('n2', { status: { state, message: '', address: '' } }));
    note('n1', 11_000, {});
    await setState('down');
    note('n1', 30_000, {});
    await setState('ready');
    note('n1', 31_000, {});
    assert.deepEqual(window().silentNodes, []);
    note('n1', 46_000, {});
    assert.deepEqual(window().silentNodes, ['n2']);
  });

  it('is recorded every second from the latest reports of all nodes', async () => {
    const { note, window } = await startRecorder();
    const usage = (taskId: string, cpuTimeMs: number) => ({ taskId, usage: { cpuTimeMs, memoryBytes: 100 } });
    const last = () => window().samples.at(-1);
    note('n1', 11_000, { tasks: [usage('a', 7_000), requestsOf('a', 0)] });
    assert.deepEqual(last(), { atMs: 11_000, ready: 2, measured: 0, cpus: 0, memoryBytes: 0 });
    note('n2', 11_500, { tasks: [usage('b', 100)] });
    note('n1', 12_000, { tasks: [usage('a', 7_750), requestsOf('a', 40), requestsOf('b', 10, { open: 2 })] });
    note('n2', 12_500, { tasks: [usage('b', 350), requestsOf('b', 4, { open: 1 })] });
    note('n1', 13_000, { tasks: [usage('a', 8_500), requestsOf('a', 80), requestsOf('b', 20, { open: 2 })] });
    const sums = { ready: 2, measured: 2, cpus: 1, memoryBytes: 200, requests: 54, connections: 3 };
    assert.deepEqual(last(), { atMs: 13_000, ...sums });
  });

  it('has a limited size, and is removed when it is no longer needed', async () => {
    const { store, recorder, note, window } = await startRecorder();
    for (let count = 1; count < 2_000; count++) {
      note('n1', 10_000 + count * 1_000, { tasks: [requestsOf('a', count)] });
    }
    assert.ok(window().samples.length <= 602);
    assert.ok((window().tasks.get('a')?.history.length ?? 0) <= 122);
    await put(store, WEB);
    assert.deepEqual(recorder.services(store.view(), 2_000_000), []);
    assert.equal(recorder.windows.size, 0);
  });
});

describe('responseTimeMs', () => {
  it('returns a percentile with the precision of the histogram', () => {
    const counts = (...responseTimes: number[]) => ({ ...NO_REQUESTS, responseTimes });
    assert.equal(responseTimeMs(counts(), 0.95), undefined);
    assert.equal(responseTimeMs(counts(100), 0.5), 2.5);
    assert.equal(responseTimeMs(counts(0, 0, 0, 0, 90, 10), 0.9), 100);
    assert.equal(responseTimeMs(counts(0, 0, 0, 0, 90, 10), 0.95), 175);
    assert.equal(responseTimeMs(counts(...NO_REQUESTS.responseTimes.slice(1), 1), 0.5), 60_000);
  });
});
