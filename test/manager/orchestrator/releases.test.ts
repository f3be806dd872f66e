import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  hasReached,
  isTerminal,
  isWanted,
  type ReleasePolicy,
  type Service,
  type Task,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { type LoadWindow, type LoadWindows, RESPONSE_BOUNDS_MS } from '../../../lib/services/load-windows.ts';
import { decideReleases } from '../../../manager/orchestrator/rollout/releases.ts';
import { replaceSpec } from '../../../manager/rules/versions/service-revisions.ts';
import { nodeDescription } from '../../samples/node.ts';
import {
  apply,
  type ModelStore,
  modelStore,
  newId,
  setObject,
  settle,
  tasksOf,
  webOf,
} from './model-store.ts';
import { changed, node, type ServiceOptions, service, task } from './objects.ts';

const START = 100_000;
const NODES = ['n1', 'n2', 'n3', 'n4'] as const;
const CANARY: ReleasePolicy = { kind: 'canary', steps: [10, 50], pauseMs: 60_000 };
const BLUE_GREEN: ReleasePolicy = { kind: 'blue-green', steps: [], keepMs: 60_000 };

/** Returns a store with four running replicas of web:1 and a new update to web:2. */
function released(release: ReleasePolicy, options: ServiceOptions = {}): ModelStore {
  const full: ServiceOptions = { mode: { kind: 'replicated', replicas: 4 }, release, ...options };
  const before = service(full);
  const tasks = NODES.map((nodeId, at) => task(`old${at + 1}`, before, { slot: at + 1, nodeId }));
  const after = replaceSpec(before, withImage(before.spec, 'web:2'));
  const store = modelStore([after, ...NODES.map((id) => node(id)), ...tasks], START);
  settle(store);
  return store;
}

function report(store: ModelStore, reported: Task, state: TaskState): void {
  const { nowMs } = store;
  setObject(store, {
    ...reported,
    nodeId: reported.nodeId || NODES[0],
    status: { state, timestampMs: nowMs, message: '' },
    statusAppliedAtMs: nowMs,
    ...(state === 'RUNNING' ? { runningSinceMs: nowMs } : {}),
  });
}

/** Lets all agents apply the desired states of their tasks. */
function applyDesiredStates(store: ModelStore): void {
  for (let round = 0; round < 10; round++) {
    for (const each of tasksOf(store)) {
      if (isTerminal(each.status.state)) continue;
      if (!isWanted(each)) report(store, each, 'SHUTDOWN');
      else if (!hasReached(each.status.state, each.desiredState)) report(store, each, each.desiredState);
    }
    settle(store);
  }
}

function advance(store: ModelStore, byMs: number): void {
  store.nowMs += byMs;
  settle(store);
  applyDesiredStates(store);
}

/** Returns the numbers of running tasks of the old and new image, and the traffic share of the new version. */
function runningTasks(store: ModelStore): readonly [old: number, newTask: number, share: number | undefined] {
  const running = tasksOf(store).filter((each) => isWanted(each) && each.status.state === 'RUNNING');
  const count = (image: string) => running.filter(({ spec }) => spec.container.image === image).length;
  return [count('web:1'), count('web:2'), webOf(store).release?.share];
}

function stateOf(store: ModelStore): readonly (string | undefined)[] {
  const { release, updateStatus } = webOf(store);
  return [release?.state, updateStatus?.state];
}

/** Returns the tasks of the old version, which a release must not replace until its end. */
function oldIds(store: ModelStore): readonly string[] {
  return tasksOf(store)
    .filter((each) => isWanted(each) && each.spec.container.image === 'web:1')
    .map(({ id }) => id);
}

function change(store: ModelStore, update: (spec: Service['spec']) => Service['spec']): void {
  const service = webOf(store);
  setObject(store, replaceSpec(service, update(service.spec)));
  settle(store);
}

function withImage(spec: Service['spec'], image: string): Service['spec'] {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } };
}

describe('a canary release', () => {
  it('gives the new version more tasks and traffic in steps, and keeps the old tasks until the end', () => {
    const store = released(CANARY);
    assert.deepEqual(runningTasks(store), [4, 0, 0]);
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [4, 1, 10]);
    advance(store, 59_999);
    assert.deepEqual(runningTasks(store), [4, 1, 10]);
    advance(store, 1);
    assert.deepEqual(runningTasks(store), [4, 2, 50]);
    advance(store, 60_000);
    assert.deepEqual(runningTasks(store), [4, 4, 100]);
    assert.deepEqual(stateOf(store), ['keeping', 'updating']);
    advance(store, 5_000);
    assert.deepEqual(runningTasks(store), [0, 4, 100]);
    assert.deepEqual(stateOf(store), ['promoted', 'completed']);
  });

  it('with manual promotion waits for the user', () => {
    const store = released({ ...CANARY, promote: 'manual' });
    applyDesiredStates(store);
    advance(store, 24 * 3_600_000);
    assert.deepEqual(runningTasks(store), [4, 1, 10]);
    assert.match(webOf(store).updateStatus?.message ?? '', /waiting for skep service promote web$/);
  });

  it('is rolled back if a new task fails, without a change of the old tasks', () => {
    const store = released(CANARY);
    applyDesiredStates(store);
    const failed = tasksOf(store).find(({ specVersion }) => specVersion === 2);
    assert(failed !== undefined);
    report(store, failed, 'FAILED');
    settle(store);
    applyDesiredStates(store);
    assert.deepEqual(oldIds(store), ['old1', 'old2', 'old3', 'old4']);
    assert.deepEqual(runningTasks(store), [4, 0, 0]);
    const { spec, release, updateStatus } = webOf(store);
    assert.equal(spec.task.container.image, 'web:1');
    assert.deepEqual(release?.failure, { cause: 'task', taskId: failed.id });
    assert.equal(updateStatus?.state, 'rollback_completed');
    assert.equal(updateStatus?.message, 'update rolled back: web.1 failed');
  });

  it('continues if the node of a new task restarts', () => {
    const store = released(CANARY, { restart: { delayMs: 0 } });
    applyDesiredStates(store);
    const lost = tasksOf(store).find(({ specVersion }) => specVersion === 2);
    assert(lost !== undefined);
    setObject(store, { ...lost, status: { ...lost.status, state: 'FAILED', lostWithNode: true } });
    settle(store);
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [4, 1, 10]);
  });

  it('is rolled back if its tasks do not start before the deadline', () => {
    const store = released(CANARY, { update: { deadlineMs: 30_000 } });
    store.nowMs += 30_000;
    settle(store);
    assert.deepEqual(stateOf(store), ['withdrawn', 'rollback_completed']);
    assert.match(webOf(store).updateStatus?.message ?? '', /web\.1 did not start in time/);
  });

  it('replaces failed tasks of the old version with the same version', () => {
    const store = released(CANARY, { restart: { delayMs: 0 } });
    applyDesiredStates(store);
    const old = store.view.tasks.get('old2');
    assert(old !== undefined);
    report(store, old, 'FAILED');
    setObject(store, node('n3', { state: 'down' }));
    settle(store);
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [4, 1, 10]);
  });

  it('scales both versions, and keeps the new number of replicas after a rollback', () => {
    const store = released(CANARY);
    applyDesiredStates(store);
    change(store, (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 12 } }));
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [12, 2, 10]);
    const [newTask] = tasksOf(store).filter(({ specVersion }) => specVersion === 2);
    assert(newTask !== undefined);
    report(store, newTask, 'FAILED');
    settle(store);
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [12, 0, 0]);
  });

  it('ends if a user scales the service to zero, but not if autoscaling does', () => {
    for (const [autoscale, expected] of [
      [undefined, ['withdrawn', undefined]],
      [{ minReplicas: 0, maxReplicas: 4 }, ['watching', 'updating']],
    ] as const) {
      const store = released({ ...CANARY, promote: 'manual' });
      applyDesiredStates(store);
      const { spec, ...service } = webOf(store);
      const scaling = autoscale === undefined ? {} : { autoscale };
      const withReplicas = (replicas: number) =>
        setObject(store, {
          ...service,
          spec: { ...spec, ...scaling, mode: { kind: 'replicated', replicas } },
        });
      withReplicas(0);
      applyDesiredStates(store);
      assert.deepEqual(stateOf(store), expected);
      withReplicas(4);
      applyDesiredStates(store);
      assert.deepEqual(runningTasks(store), [4, 1, 10]);
    }
  });

  it('starts again with a newer version, and ends if the user restores the old one', () => {
    const store = released(CANARY);
    applyDesiredStates(store);
    change(store, (spec) => withImage(spec, 'web:3'));
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [4, 0, 10]);
    assert.equal(webOf(store).release?.newVersion, 3);
    change(store, (spec) => withImage(spec, 'web:1'));
    applyDesiredStates(store);
    assert.deepEqual(oldIds(store), ['old1', 'old2', 'old3', 'old4']);
    assert.equal(tasksOf(store).filter(isWanted).length, 4);
  });

  it('is a normal update if no old task runs', () => {
    const before = service({ release: CANARY });
    const stuck = task('old', before, { state: 'PREPARING' });
    const store = modelStore(
      [changed(before, { release: CANARY, image: 'web:2' }), node('n1'), stuck],
      START,
    );
    settle(store);
    assert.equal(webOf(store).release, undefined);
    assert.equal(webOf(store).updateStatus?.state, 'updating');
  });
});

describe('a blue-green release', () => {
  it('moves all traffic when all new tasks are healthy, and keeps the old tasks for a while', () => {
    const store = released(BLUE_GREEN);
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [4, 4, 0]);
    advance(store, 5_000);
    assert.deepEqual(runningTasks(store), [4, 4, 100]);
    // Docker clients need not wait until the old tasks have stopped.
    assert.deepEqual(stateOf(store), ['keeping', 'completed']);
    advance(store, 59_999);
    assert.deepEqual(runningTasks(store), [4, 4, 100]);
    advance(store, 1);
    assert.deepEqual(runningTasks(store), [0, 4, 100]);
    assert.deepEqual(stateOf(store), ['promoted', 'completed']);
  });

  it('removes the old tasks when another update starts after the switch', () => {
    const store = released(BLUE_GREEN);
    applyDesiredStates(store);
    advance(store, 5_000);
    change(store, (spec) => withImage(spec, 'web:3'));
    applyDesiredStates(store);
    assert.deepEqual(runningTasks(store), [0, 4, 0]);
    assert.equal(webOf(store).previousSpec?.task.container.image, 'web:2');
  });
});

describe('the analysis of a canary release', () => {
  /** Returns a canary release of a service with a domain, on nodes that measure web requests. */
  function routed(policy: Partial<ReleasePolicy> = {}): ModelStore {
    const store = released({ ...CANARY, ...policy });
    const service = webOf(store);
    const ingress = { routes: [{ host: 'web.example', path: '', port: 80 }], redirects: [] };
    setObject(store, { ...service, spec: { ...service.spec, ingress } });
    setObject(store, { ...node('n1'), description: { ...nodeDescription('n1'), webServer: 'HAProxy 2.6' } });
    applyDesiredStates(store);
    return store;
  }

  /** Returns the load that the leader has measured since this time. */
  function loadsOf(
    counts: { requests: number; errors?: number; slow?: number; left?: number },
    sinceMs: number,
    readAtMs = Number.MAX_SAFE_INTEGER,
  ): LoadWindows {
    const { requests, errors = 0, slow = 0, left = 0 } = counts;
    const responseTimes = RESPONSE_BOUNDS_MS.map((bound) =>
      bound === 100 ? requests - slow - left : bound === 2_500 ? slow : 0,
    ).concat(0);
    const totals = { requests, errors, responseTimes, atMs: Number.MAX_SAFE_INTEGER };
    const window: LoadWindow = {
      ...{ completeSinceMs: undefined, silentNodes: [], missingSinceMs: new Map() },
      samples: [{ atMs: START, ready: 0, measured: 0, cpus: 0, memoryBytes: 0 }],
      nodes: new Map([['n1', { readAtMs, sinceMs, totals: new Map() }]]),
      tasks: new Map([['new', { specVersion: 2, history: [totals], byNode: new Map() }]]),
    };
    return new Map([['web', window]]);
  }

  function analyze(store: ModelStore, afterMs: number, loads: LoadWindows): void {
    store.nowMs += afterMs;
    apply(store, decideReleases(store.view, { nowMs: store.nowMs, newId, loads }).changes);
  }

  const cases: readonly [string, Parameters<typeof loadsOf>[0], string, string | undefined][] = [
    ['continues', { requests: 1_000, errors: 10 }, 'starting', undefined],
    ['waits for enough requests', { requests: 19, errors: 18 }, 'watching', undefined],
    ['rolls back a version that answers nothing', { requests: 3, errors: 3 }, 'withdrawing', 'success-rate'],
    ['waits while errors can be coincidental', { requests: 60, errors: 1 }, 'watching', undefined],
    ['rolls back because of errors', { requests: 200, errors: 10 }, 'withdrawing', 'success-rate'],
    ['rolls back because of latency', { requests: 200, slow: 40 }, 'withdrawing', 'latency'],
  ];
  for (const [what, counts, state, cause] of cases) {
    it(`${what}: ${JSON.stringify(counts)}`, () => {
      const store = routed({ latencyMs: 500 });
      analyze(store, 60_000, loadsOf(counts, START));
      assert.deepEqual([webOf(store).release?.state, webOf(store).release?.failure?.cause], [state, cause]);
    });
  }

  it('rolls back a login service that fails its questions', () => {
    const store = routed();
    const [own, questions] = [0, 100].map((errors) => loadsOf({ requests: 200, errors }, START).get('web'));
    assert.ok(own && questions);
    analyze(store, 2_000, new Map([['web', { ...own, questions }]]));
    assert.equal(webOf(store).release?.failure?.cause, 'success-rate');
  });

  it('reports the measurement that caused a rollback', () => {
    const store = routed();
    analyze(store, 2_000, loadsOf({ requests: 200, errors: 10 }, START));
    const { release, updateStatus } = webOf(store);
    assert.deepEqual(release?.failure, { cause: 'success-rate', value: 95, limit: 99, requests: 200 });
    const text =
      'update rolled back: 95 % of 200 requests to the new version succeeded, less than the limit of 99 %';
    assert.equal(updateStatus?.reason, text);
  });

  it('waits for the report of a node, and judges that before it goes on', () => {
    const store = routed();
    analyze(store, 60_000, loadsOf({ requests: 1_000 }, START, START));
    assert.equal(webOf(store).release?.state, 'watching');
    assert.match(webOf(store).updateStatus?.message ?? '', /, the requests at node n1 are not known$/);
    analyze(store, 100, loadsOf({ requests: 2_000, errors: 1_000 }, START));
    assert.equal(webOf(store).release?.state, 'withdrawing');
  });

  it('rolls back for the failures that it knows, although a report is missing', () => {
    const store = routed();
    analyze(store, 30_000, loadsOf({ requests: 200, errors: 100 }, START, START));
    assert.equal(webOf(store).release?.state, 'withdrawing');
  });

  it('keeps the old tasks until the nodes have reported', () => {
    const store = routed(BLUE_GREEN);
    advance(store, 5_000);
    analyze(store, 7_200_000, loadsOf({ requests: 1_000 }, START, START));
    assert.equal(webOf(store).release?.state, 'keeping');
    analyze(store, 100, loadsOf({ requests: 1_000 }, START));
    assert.equal(webOf(store).release?.state, 'finishing');
  });

  it('keeps the old tasks for a while after the first report to a new leader', () => {
    const store = routed(BLUE_GREEN);
    advance(store, 5_000);
    const loads = loadsOf({ requests: 0 }, store.nowMs + 7_200_000);
    analyze(store, 7_200_000, loads);
    assert.equal(webOf(store).release?.state, 'keeping');
    analyze(store, 10_000, loads);
    assert.equal(webOf(store).release?.state, 'finishing');
  });

  it('rolls back for the last answers from before the first report to a new leader', () => {
    const stateAfter = (
      counted: number,
      requests: number,
      errors: number,
      { countedSinceMs = START + 20_000, keepMs = 60_000 } = {},
    ) => {
      const store = routed({ ...BLUE_GREEN, keepMs });
      advance(store, 5_000);
      const taskId = store.view.tasksOfService('web').find(({ specVersion }) => specVersion === 2)?.id ?? '';
      const window = loadsOf({ requests: counted }, countedSinceMs).get('web') ?? assert.fail();
      const lastAnswers = new Map([['n1', [{ taskId, requests, errors }]]]);
      analyze(store, 2 * keepMs, new Map([['web', { ...window, lastAnswers }]]));
      return webOf(store).release?.state;
    };
    assert.deepEqual([stateAfter(0, 10, 10), stateAfter(0, 3, 3)], ['withdrawing', 'withdrawing']);
    assert.deepEqual(
      [stateAfter(0, 19, 2), stateAfter(0, 20, 3), stateAfter(10_000, 10, 10)],
      ['finishing', 'finishing', 'finishing'],
    );
    assert.equal(stateAfter(0, 10, 10, { countedSinceMs: START }), 'finishing', 'of an earlier step');
    assert.equal(stateAfter(0, 10, 10, { countedSinceMs: START, keepMs: 3_600_000 }), 'finishing', 'too old');
  });

  for (const policy of [CANARY, { ...BLUE_GREEN, keepMs: 20_000 }]) {
    it(`rolls back a ${policy.kind} version whose visitors have left without an answer`, () => {
      const store = routed(policy);
      if (policy !== CANARY) advance(store, 5_000);
      const { state } = webOf(store).release ?? {};
      const taskId = store.view.tasksOfService('web').find(({ specVersion }) => specVersion === 2)?.id ?? '';
      const window = loadsOf({ requests: 100 }, START).get('web') ?? assert.fail();
      const timesMs = Array(10).fill(store.nowMs + 10_000);
      const sent = new Map([['', { nodeId: 'n1', taskId, count: 100, timesMs }]]);
      const backlogs = new Map([[2, { requests: 100, errors: 100, hasWorked: false, sent }]]);
      const loads = new Map([['web', { ...window, backlogs }]]);
      analyze(store, 60_000, loads);
      assert.equal(webOf(store).release?.state, state);
      assert.match(webOf(store).updateStatus?.message ?? '', /have no answer yet$/);
      analyze(store, 10_000, loads);
      assert.equal(webOf(store).release?.failure?.cause, 'success-rate');
    });
  }

  describe('of a version that answers only some of its requests', () => {
    type Totals = readonly [sent: number, answered: number, ended: number];
    function releaseAfter(
      afterMs: number,
      old: Totals,
      next: Totals,
      left = next[2] - next[1],
      nodeId = 'n1',
    ) {
      const store = routed({ ...BLUE_GREEN, keepMs: 20_000 });
      advance(store, 5_000);
      const window = loadsOf({ requests: next[2], left }, START).get('web') ?? assert.fail();
      const versions = new Map(
        [old, next].map(([sent, answered, ended], index) => [index + 1, { sent, answered, ended }]),
      );
      const taskId = store.view.tasksOfService('web').find(({ specVersion }) => specVersion === 2)?.id ?? '';
      const totals = new Map([[taskId, versions.get(2) ?? assert.fail()]]);
      const nodes = new Map([...window.nodes, [nodeId, { readAtMs: Infinity, sinceMs: START, totals }]]);
      analyze(store, afterMs, new Map([['web', { ...window, versions, nodes }]]));
      const { state, failure } = webOf(store).release ?? {};
      return failure?.cause ?? state;
    }

    it('is rolled back if far more visitors give up than at the old one', () => {
      assert.equal(releaseAfter(20_000, [50, 50, 50], [100, 50, 100]), 'success-rate');
      assert.equal(releaseAfter(20_000, [5, 5, 5], [100, 50, 100]), 'success-rate');
      assert.equal(releaseAfter(20_000, [50, 50, 50], [150, 100, 100], 50), 'success-rate', 'beside streams');
    });

    it('passes if they do so at both, or only a few do', () => {
      assert.equal(releaseAfter(20_000, [100, 55, 100], [100, 50, 100]), 'finishing');
      assert.equal(releaseAfter(20_000, [9_000, 9_000, 9_000], [9_000, 8_500, 9_000]), 'finishing');
      assert.equal(releaseAfter(20_000, [0, 0, 0], [100, 70, 100]), 'finishing');
    });

    it('is not judged by the first long polls, of which only those have ended that were left', () => {
      assert.equal(releaseAfter(20_000, [1_000, 800, 1_000], [200, 0, 25]), 'keeping');
    });

    it('passes if the log shows as many at the old version, which open streams hide in the totals', () => {
      const stateWith = (requests: number, left: number) => {
        const store = routed({ ...BLUE_GREEN, keepMs: 20_000 });
        advance(store, 5_000);
        const window = loadsOf({ requests: 70, left: 20 }, START).get('web') ?? assert.fail();
        const old = loadsOf({ requests, left }, START).get('web')?.tasks.get('new') ?? assert.fail();
        const tasks = new Map([...window.tasks, ['old', { ...old, specVersion: 1 }]]);
        const versions = new Map([
          [1, { sent: 1_100, answered: 880, ended: 770 }],
          [2, { sent: 100, answered: 80, ended: 70 }],
        ]);
        analyze(store, 20_000, new Map([['web', { ...window, tasks, versions }]]));
        return webOf(store).release?.state;
      };
      assert.deepEqual([stateWith(70, 20), stateWith(1, 1)], ['finishing', 'withdrawing']);
    });

    it('goes on while many more are open than at the old one, however long their timeout is', () => {
      assert.equal(releaseAfter(500_000, [50, 50, 50], [100, 50, 50]), 'keeping');
      assert.equal(releaseAfter(500_000, [50, 50, 50], [1_000, 950, 950]), 'finishing');
    });

    it('does not wait for those that were open at a node which is gone', () => {
      assert.equal(releaseAfter(20_000, [50, 50, 50], [100, 50, 50], 0, 'n9'), 'finishing');
    });
  });

  it('waits for a full period of measurements after a change of the leader', () => {
    const store = routed();
    const withoutErrors = { requests: 1_000 };
    analyze(store, 50_000, loadsOf(withoutErrors, store.nowMs + 40_000));
    analyze(store, 20_000, loadsOf(withoutErrors, store.nowMs - 10_000));
    assert.equal(webOf(store).release?.state, 'watching');
    analyze(store, 30_000, loadsOf(withoutErrors, store.nowMs - 30_000));
    assert.equal(webOf(store).release?.state, 'starting');
  });
});
