import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isWanted, type Node, type Task, type TaskState } from '../../../lib/domain/objects.ts';
import { runReason } from '../../../lib/schedules/run-text.ts';
import { HOUR_MS, MINUTE_MS } from '../../../lib/text/units.ts';
import { decideConstraints } from '../../../manager/orchestrator/constraint-enforcer.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideOrphans, decideReaper } from '../../../manager/orchestrator/reaper.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { decideSchedules } from '../../../manager/orchestrator/schedules.ts';
import { decideStandIns } from '../../../manager/orchestrator/stand-ins.ts';
import { replaceSpec } from '../../../manager/rules/versions/service-revisions.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import {
  type ModelStore,
  modelStore,
  removeObject,
  setObject,
  settle,
  tasksOf,
  webOf,
} from './model-store.ts';
import { type NodeOptions, node, type ServiceOptions, service, serviceSpec } from './objects.ts';

const CONTROLLERS = [
  decideOrphans,
  decideConstraints,
  decideSchedules,
  decideStandIns,
  decideRestart,
  decideJobs,
  decideReaper,
];
const GLOBAL = { mode: { kind: 'global-job' }, constraints: ['node.labels.b==1'] } as const;
const replicas = (count: number) => ({ mode: { kind: 'replicated-job', replicas: count } }) as const;

const rest = (store: ModelStore) => settle(store, undefined, CONTROLLERS);
const wanted = (store: ModelStore) => tasksOf(store).filter(isWanted);
const results = (store: ModelStore) =>
  webOf(store).runs?.items.map((run) => `${run.state} ${runReason(run)}`.trim());

function host(id: string, options: NodeOptions = {}): Node {
  const { description, spec, ...others } = node(id, { labels: { b: '1' }, ...options });
  assert.ok(description !== undefined);
  return {
    ...others,
    spec: { ...spec, role: 'manager' },
    description: { ...description, logFormat: LOG_FORMAT },
  };
}

function hourly(options: ServiceOptions) {
  return { ...serviceSpec({ ...options, restart: { condition: 'none' } }), schedule: { cron: '0 * * * *' } };
}

function later(store: ModelStore, durationMs: number): void {
  store.nowMs += durationMs;
  rest(store);
}

function report(store: ModelStore, tasks: readonly Task[], state: TaskState): void {
  for (const task of tasks) {
    const status = { ...task.status, state };
    setObject(store, { ...task, nodeId: task.nodeId || 'n2', status, statusAppliedAtMs: store.nowMs });
  }
  rest(store);
}

/** Returns a store with two nodes and a run. Its replicated tasks are on n2. */
function running(options: ServiceOptions, state: TaskState = 'RUNNING'): ModelStore {
  const store = modelStore([host('n1'), host('n2'), service({}, { spec: hourly(options) })], HOUR_MS);
  rest(store);
  later(store, HOUR_MS);
  if (state !== 'NEW') report(store, wanted(store), state);
  return store;
}

function update(store: ModelStore, options: ServiceOptions): void {
  setObject(store, replaceSpec(webOf(store), hourly(options)));
  rest(store);
}

function changeNode(store: ModelStore, options: NodeOptions): void {
  setObject(store, host('n2', { ...options, updatedAtMs: store.nowMs }));
  rest(store);
}

const completeOn = (store: ModelStore, id: string) =>
  report(
    store,
    wanted(store).filter(({ nodeId }) => nodeId === id),
    'COMPLETE',
  );

describe('a run of a replicated job with a schedule', () => {
  for (const count of [0, 1, 3]) {
    it(`keeps its 2 replicas when the job is scaled to ${count}`, () => {
      const store = running(replicas(2));
      const tasks = wanted(store);
      update(store, replicas(count));
      assert.deepEqual(wanted(store), tasks);
      report(store, tasks.slice(0, 1), 'COMPLETE');
      assert.deepEqual(results(store), ['running']);
      report(store, tasks.slice(1), 'COMPLETE');
      assert.deepEqual(results(store), ['succeeded']);
      later(store, HOUR_MS);
      assert.equal(wanted(store).length, count);
    });
  }

  it('starts its remaining replicas after the job was scaled down', () => {
    const store = running({ mode: { kind: 'replicated-job', replicas: 2, maxConcurrent: 1 } });
    update(store, replicas(0));
    completeOn(store, 'n2');
    assert.deepEqual([results(store), wanted(store).length], [['running'], 1]);
  });

  it('keeps its tasks if an earlier version began it', () => {
    const store = running(replicas(2));
    const { runs = assert.fail(), ...web } = webOf(store);
    setObject(store, { ...web, runs: { ...runs, items: runs.items.map(({ replicas: _, ...run }) => run) } });
    update(store, replicas(0));
    assert.deepEqual([results(store), wanted(store).length], [['running'], 2]);
  });

  for (const loss of [{ availability: 'drain' }, { state: 'down' }, { labels: {} }] as const) {
    it(`fails if no node repeats a lost task: ${JSON.stringify(loss)}`, () => {
      const store = running({ ...replicas(1), constraints: ['node.id==n2', 'node.labels.b==1'] }, 'STARTING');
      changeNode(store, loss);
      later(store, 9 * MINUTE_MS);
      assert.deepEqual([results(store), store.wakeAtMs], [['running'], store.nowMs + MINUTE_MS]);
      later(store, MINUTE_MS);
      assert.deepEqual(results(store), ['failed a task lost its node, and found no other within 10 minutes']);
      assert.deepEqual(wanted(store), []);
    });
  }

  it('succeeds if another node repeats a lost task', () => {
    const store = running(replicas(1), 'STARTING');
    changeNode(store, { availability: 'drain' });
    report(
      store,
      wanted(store).map((task) => ({ ...task, nodeId: 'n1' })),
      'RUNNING',
    );
    later(store, 30 * MINUTE_MS);
    completeOn(store, 'n1');
    assert.deepEqual(results(store), ['succeeded']);
  });

  it('waits for its first node, until an update corrects its constraints', () => {
    const store = running({ ...replicas(1), constraints: ['node.id==n9'] }, 'NEW');
    later(store, 30 * MINUTE_MS);
    assert.deepEqual(results(store), ['running']);
    update(store, replicas(1));
    assert.deepEqual(results(store), ['skipped no node could run it']);
  });
});

describe('a run of a global job with a schedule', () => {
  for (const [loss, reason] of [
    [{ availability: 'drain' }, 'was drained'],
    [{ state: 'down' }, 'went down'],
    [{ labels: {} }, 'stopped satisfying the constraint node.labels.b==1'],
    [undefined, 'was removed'],
  ] as const) {
    it(`fails when the others have finished, if a node ${reason}`, () => {
      const store = running(GLOBAL);
      if (loss === undefined) removeObject(store, 'node', 'n2');
      else changeNode(store, loss);
      later(store, MINUTE_MS);
      assert.deepEqual(results(store), ['running']);
      completeOn(store, 'n1');
      assert.deepEqual(wanted(store), []);
      later(store, HOUR_MS);
      completeOn(store, 'n1');
      assert.deepEqual(results(store), [`failed node n2 ${reason} before its task ended`, 'succeeded']);
    });
  }

  it('only waits for a paused node that already has its task', () => {
    for (const [state, result] of [
      ['RUNNING', 'running'],
      ['PENDING', 'failed node n2 was paused before its task ended'],
    ] as const) {
      const store = running(GLOBAL, state);
      changeNode(store, { availability: 'pause' });
      completeOn(store, 'n1');
      assert.deepEqual(results(store), [result]);
    }
  });

  it('waits for a node as long as --on-partition says', () => {
    const store = running({ ...GLOBAL, onPartition: { action: 'wait', waitMs: 5 * MINUTE_MS } });
    changeNode(store, { state: 'down' });
    completeOn(store, 'n1');
    assert.deepEqual([results(store), store.wakeAtMs], [['running'], store.nowMs + 5 * MINUTE_MS]);
    later(store, 5 * MINUTE_MS);
    assert.deepEqual(results(store), ['failed node n2 went down before its task ended']);
  });

  for (const [before, after] of [
    [[], ['node.id==n1']],
    [['node.id==n1'], []],
  ] as const) {
    it(`keeps its nodes when the constraints change from [${before}] to [${after}]`, () => {
      const store = running({ ...GLOBAL, constraints: before });
      const tasks = wanted(store);
      update(store, { ...GLOBAL, constraints: after });
      assert.deepEqual(wanted(store), tasks);
      report(store, tasks, 'COMPLETE');
      assert.deepEqual(results(store), ['succeeded']);
    });
  }
});
