import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readClusterFacts } from '../../../daemon/entrances/open-metrics.ts';
import type { StoreObject, Task } from '../../../lib/domain/objects.ts';
import { countAtManager } from '../../../manager/manager-counts.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import type { ReplicaLeadership } from '../../../manager/store/replica.ts';
import { clusterFamilies } from '../../../metrics/cluster.ts';
import { sampleManager, sampleService, sampleTask } from '../../manager/store/store-samples.ts';
import { metricsText } from '../../metrics/metrics-text.ts';

const LEADER: ReplicaLeadership = { isLeader: true, leaderId: 'm1', term: 2 };

/** Returns a store whose changes are committed immediately, with the counters of a manager. */
function openManager() {
  let nowMs = 1_000;
  let index = 0;
  const store: ReplicatedStore = createStore({
    proposer: {
      propose: async (entry) => {
        store.apply(entry, ++index);
        return index;
      },
      version: () => index,
      isLeader: () => true,
    },
    nowMs: () => nowMs,
    log: () => undefined,
  });
  let leadership = LEADER;
  const listeners = new Set<(now: ReplicaLeadership) => void>();
  const counts = countAtManager({
    store,
    leadership: () => leadership,
    onLeadership: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  });
  return {
    counts,
    put: (...objects: readonly StoreObject[]) =>
      store.update(() => objects.map((object) => ({ kind: 'put', object }))),
    wait: (ms: number) => {
      nowMs += ms;
    },
    lead: (next: ReplicaLeadership) => {
      leadership = next;
      for (const listener of listeners) listener(next);
    },
    /** Returns the metrics of the leader by name and labels. */
    readMetrics: async () => {
      const text = metricsText(clusterFamilies(await readClusterFacts(store, null, counts)), 'prometheus');
      const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
      return new Map(
        lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Number(line.split(' ').at(-1))]),
      );
    },
  };
}

function taskIn(task: Task, state: Task['status']['state'], changes: Partial<Task> = {}): Task {
  return { ...task, status: { ...task.status, state }, ...changes };
}

describe('the cluster metrics of the leader', () => {
  it('include wanted and ready tasks of each service, and its problems', async () => {
    const { put, readMetrics } = openManager();
    const down = { ...sampleManager('m2'), status: { state: 'down', message: '', address: '' } } as const;
    const [one, two, old] = ['t1', 't2', 't0'].map((id) => sampleTask(id, 's1', 'm1')) as [Task, Task, Task];
    const killed = { containerId: 't0', exitCode: 137, oomKilled: true };
    const restarts = { count: 4, quickFailures: 3, recentAtMs: [] };
    await put(
      sampleManager('m1'),
      down,
      {
        ...sampleService('s1', 'web'),
        updateStatus: { state: 'paused', startedAtMs: 1, message: 'a task failed' },
      },
      sampleService('s2', 'idle'),
      taskIn(one, 'RUNNING', { restarts }),
      taskIn(two, 'RUNNING', { nodeId: 'm2' }),
      {
        ...taskIn(old, 'FAILED', { desiredState: 'SHUTDOWN' }),
        status: { ...old.status, state: 'FAILED', container: killed },
      },
    );
    const metrics = await readMetrics();
    const expected = {
      'skep_service_tasks_wanted{service="web"}': 2,
      'skep_service_tasks_ready{service="web"}': 1,
      'skep_service_tasks_ready{service="idle"}': 0,
      'skep_service_restarts{service="web"}': 4,
      'skep_service_quick_failures{service="web"}': 3,
      'skep_service_tasks_out_of_memory{service="web"}': 1,
      'skep_service_update_state{service="web",state="paused"}': 1,
      'skep_tasks{state="running"}': 2,
      'skep_tasks{state="failed"}': 1,
      'skep_tasks{state="pending"}': 0,
      'skep_nodes{role="manager",state="down",availability="active"}': 1,
      'skep_store_objects{kind="services"}': 2,
    };
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((id) => [id, metrics.get(id)])), expected);
    assert.equal(metrics.has('skep_service_update_state{service="idle",state=""}'), false);
  });

  it('include the time until tasks were assigned and running, once for each task', async () => {
    const { put, wait, readMetrics } = openManager();
    const task = sampleTask('t1', 's1', '');
    await put(sampleService('s1', 'web'), taskIn(task, 'PENDING'));
    wait(2_000);
    await put(taskIn(task, 'ASSIGNED', { nodeId: 'm1' }));
    await put(taskIn(task, 'ASSIGNED', { nodeId: 'm1', desiredState: 'READY' }));
    wait(1_000);
    await put(taskIn(task, 'RUNNING', { nodeId: 'm1' }));
    await put(taskIn(task, 'RUNNING', { nodeId: 'm1', desiredState: 'SHUTDOWN' }));
    const metrics = await readMetrics();
    assert.equal(metrics.get('skep_task_scheduling_seconds_sum'), 2);
    assert.equal(metrics.get('skep_task_scheduling_seconds_count'), 1);
    assert.equal(metrics.get('skep_task_scheduling_seconds_bucket{le="1.0"}'), 0);
    assert.equal(metrics.get('skep_task_scheduling_seconds_bucket{le="2.5"}'), 1);
    assert.equal(metrics.get('skep_task_start_seconds_sum'), 3);
    assert.equal(metrics.get('skep_task_start_seconds_count'), 1);
  });

  it('count new leaders, but not periods without a leader', () => {
    const { counts, lead } = openManager();
    lead({ isLeader: false, leaderId: null, term: 3 });
    lead({ isLeader: false, leaderId: 'm2', term: 3 });
    lead({ isLeader: false, leaderId: 'm2', term: 3 });
    assert.equal(counts.leaderChanges(), 1);
    lead({ isLeader: true, leaderId: 'm1', term: 4 });
    assert.equal(counts.leaderChanges(), 2);
  });
});
