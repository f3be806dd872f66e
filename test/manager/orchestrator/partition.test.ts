import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PartitionPolicy, ServiceMode } from '../../../lib/domain/objects.ts';
import { NODE_DOWN_BEFORE_ORPHANS_MS } from '../../../manager/orchestrator/reaper.ts';
import { modelStore, setObject, settle, tasksOf } from './model-store.ts';
import { node, service, task } from './objects.ts';

const LOST_MS = 100_000;
const WAIT: PartitionPolicy = { action: 'wait', waitMs: 60_000 };
const KEEP: PartitionPolicy = { action: 'keep' };

/** Returns the result for a task on n1 when this node has been down for the given time. */
function after(awayMs: number, onPartition: PartitionPolicy | undefined, mode?: ServiceMode) {
  const owner = service({ ...(onPartition && { onPartition }), ...(mode && { mode }) });
  const lost = node('n1', { state: 'down', updatedAtMs: LOST_MS });
  const store = modelStore([owner, lost, task('old', owner)], LOST_MS + awayMs);
  settle(store);
  return { store, wanted: tasksOf(store).map(({ id, desiredState }) => [id === 'old', desiredState]) };
}

const KEPT = [[true, 'RUNNING']];
const REPLACED = [
  [true, 'SHUTDOWN'],
  [false, 'RUNNING'],
];

describe('a task on a node that is down', () => {
  const cases: readonly [string, PartitionPolicy | undefined, number, unknown][] = [
    ['is replaced immediately by default', undefined, 0, REPLACED],
    ['is kept during the configured waiting time', WAIT, 59_999, KEPT],
    ['is replaced after the configured waiting time', WAIT, 60_000, REPLACED],
    ['is always kept with action "keep"', KEEP, 10 * NODE_DOWN_BEFORE_ORPHANS_MS, KEPT],
  ];
  for (const [what, policy, awayMs, outcome] of cases) {
    it(what, () => assert.deepEqual(after(awayMs, policy).wanted, outcome));
  }

  it('is checked again at the end of the waiting time', () => {
    assert.equal(after(0, WAIT).store.wakeAtMs, LOST_MS + 60_000);
  });

  it('is replaced on time, even if the node is changed meanwhile', () => {
    const { store } = after(30_000, WAIT);
    const status = { state: 'down', message: 'no heartbeat', address: '', downSinceMs: LOST_MS } as const;
    const labelled = node('n1', { labels: { rack: '7' }, updatedAtMs: LOST_MS + 30_000 });
    setObject(store, { ...labelled, status });
    settle(store);
    assert.equal(store.wakeAtMs, LOST_MS + 60_000);
    store.nowMs = LOST_MS + 60_000;
    settle(store);
    assert.equal(tasksOf(store)[0]?.desiredState, 'SHUTDOWN');
  });

  it('is replaced if the node is drained', () => {
    const { store } = after(0, KEEP);
    setObject(store, node('n1', { state: 'down', availability: 'drain', updatedAtMs: LOST_MS }));
    settle(store);
    assert.equal(tasksOf(store)[0]?.desiredState, 'SHUTDOWN');
  });

  it('of a global service continues when its node returns', () => {
    for (const policy of [undefined, WAIT]) {
      const { store } = after(120_000, policy, { kind: 'global' });
      setObject(store, node('n1'));
      settle(store);
      assert.equal(tasksOf(store)[0]?.desiredState, 'RUNNING');
    }
  });
});
