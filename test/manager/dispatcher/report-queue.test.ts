import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SkepError } from '../../../lib/errors.ts';
import type { ReportedStatus } from '../../../manager/dispatcher/core/task-status.ts';
import { createReportQueue } from '../../../manager/dispatcher/report-queue.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleTask } from '../store/store-samples.ts';
import { createManualClock, createTestStore, put } from './cluster-fixture.ts';

const CALLS = 50;
const TASKS_OF_CALL = 100;
const ASSIGNED = { state: 'ASSIGNED', timestampMs: 0, message: '' } as const;
const RUNNING = { state: 'RUNNING', timestampMs: 1, message: 'started' } as const;

const idsOf = (call: number): readonly string[] =>
  Array.from({ length: TASKS_OF_CALL }, (_, place) => `t${call}-${place}`);
const reportsOf = (call: number): readonly ReportedStatus[] =>
  idsOf(call).map((taskId) => ({ nodeId: 'n1', taskId, status: RUNNING }));

describe('the queue of reported task states', () => {
  it('splits many reports into several log entries, and completes each call when its reports are stored', async () => {
    const { clock, advance } = createManualClock();
    const store = createTestStore(clock.nowMs);
    for (let call = 0; call < CALLS; call++) {
      await put(store, ...idsOf(call).map((id) => ({ ...sampleTask(id, 'web', 'n1'), status: ASSIGNED })));
    }
    const queue = createReportQueue(store, clock);
    const before = store.view().index;
    const calls = Array.from({ length: CALLS }, async (_, call) => {
      await queue.add(reportsOf(call));
      for (const id of idsOf(call)) assert.equal(store.view().tasks.get(id)?.status.state, 'RUNNING');
    });
    await advance(1_000);
    await Promise.all(calls);
    assert.ok(store.view().index - before < CALLS / 2, 'several calls share an entry');
  });

  it('delays responses in proportion to the number of calls, so that agents combine their reports', async () => {
    const { clock, advance } = createManualClock();
    const store = createTestStore(clock.nowMs);
    const queue = createReportQueue(store, clock);
    const startMs = clock.nowMs();
    const answeredAtMs: number[] = [];
    const call = async (): Promise<void> => {
      await queue.add([]);
      answeredAtMs.push(clock.nowMs() - startMs);
    };
    const many = Promise.all(Array.from({ length: 400 }, call));
    await advance(0);
    await many;
    const last = call();
    await advance(5_000);
    await last;
    assert.deepEqual([answeredAtMs[0], answeredAtMs.at(-1)], [0, 400]);
  });

  it('refuses reports when it is full, and rejects waiting calls when it stops', async () => {
    const { clock } = createManualClock();
    const queue = createReportQueue(createTestStore(clock.nowMs), clock);
    const waiting = Array.from({ length: 200 }, (_, call) => queue.add(reportsOf(call)));
    await assert.rejects(queue.add(reportsOf(200)), refusal('RESOURCE_EXHAUSTED', /20000/));
    const stopped = Promise.allSettled(waiting);
    queue.stop(new SkepError('UNAVAILABLE', 'the leader changed'));
    assert.ok((await stopped).every(({ status }) => status === 'rejected'));
    await assert.rejects(queue.add([]), refusal('UNAVAILABLE', /leader changed/));
  });
});
