import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Dependency, Service, Task } from '../../../lib/domain/objects.ts';
import { createAgenda } from '../../../manager/agenda.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { applyChanges } from '../../../manager/store/core/memory-state.ts';
import {
  CONTROLLERS,
  type ModelStore,
  modelStore,
  newId,
  setObject,
  settle,
  tasksOf,
} from './model-store.ts';
import { changed, node, service, task } from './objects.ts';

const ALL = [...CONTROLLERS, decideJobs];

function dependent(condition: Dependency['condition'], id = 'web'): Service {
  const plain = service({ id });
  return { ...plain, spec: { ...plain.spec, dependsOn: { items: [{ service: 'db', condition }] } } };
}

const desired = (store: ModelStore, id = 'web') => tasksOf(store, id).map(({ desiredState }) => desiredState);

/** Assigns the last task of a service to a node, and sets its state. */
function run(
  store: ModelStore,
  id: string,
  state: Task['status']['state'],
  health?: 'starting' | 'healthy',
): void {
  const last = tasksOf(store, id).at(-1);
  assert.ok(last !== undefined);
  const status = { ...last.status, state, ...(health === undefined ? {} : { health }) };
  setObject(store, { ...last, nodeId: 'n1', status });
}

describe('a service with a dependency', () => {
  it('starts after the other service has started, and waits if it does not exist', () => {
    const store = modelStore([dependent('started'), node('n1')]);
    settle(store);
    assert.deepEqual(desired(store), ['READY']);
    run(store, 'web', 'READY');
    setObject(store, service({ id: 'db' }));
    settle(store);
    assert.deepEqual([desired(store), desired(store, 'db')], [['READY'], ['RUNNING']]);
    run(store, 'db', 'STARTING');
    settle(store);
    assert.deepEqual(desired(store), ['RUNNING']);
  });

  it('creates its tasks as READY first, even if the other service already runs', () => {
    const db = service({ id: 'db' });
    const store = modelStore([dependent('started'), db, node('n1'), task('d1', db)]);
    settle(store);
    assert.deepEqual(desired(store), ['READY']);
    run(store, 'web', 'READY');
    settle(store);
    assert.deepEqual(desired(store), ['RUNNING']);
  });

  it('waits for the health of the other service if it requires this', () => {
    const store = modelStore([dependent('healthy'), service({ id: 'db' }), node('n1')]);
    settle(store);
    run(store, 'web', 'READY');
    for (const [state, health, expected] of [
      ['STARTING', 'starting', 'READY'],
      ['RUNNING', 'starting', 'READY'],
      ['RUNNING', 'healthy', 'RUNNING'],
    ] as const) {
      run(store, 'db', state, health);
      settle(store);
      assert.deepEqual(desired(store), [expected], `${state} ${health}`);
    }
  });

  it('waits for the completion of a job if it requires this', () => {
    const db = service({ id: 'db', mode: { kind: 'replicated-job', replicas: 1 } });
    const store = modelStore([dependent('completed'), db, node('n1')]);
    settle(store, undefined, ALL);
    run(store, 'web', 'READY');
    run(store, 'db', 'RUNNING');
    settle(store, undefined, ALL);
    assert.deepEqual(desired(store), ['READY']);
    run(store, 'db', 'COMPLETE');
    settle(store, undefined, ALL);
    assert.deepEqual(desired(store), ['RUNNING']);
  });

  it('continues to run if the other service is removed', () => {
    const web = dependent('healthy');
    const store = modelStore([web, node('n1'), task('w1', web)]);
    settle(store);
    assert.deepEqual(desired(store), ['RUNNING']);
  });

  it('waits again after a restart of the cluster, even if the store still shows the other service as running', () => {
    const web = dependent('started');
    const db = service({ id: 'db' });
    const store = modelStore([
      web,
      db,
      node('n1'),
      node('n2', { state: 'unknown' }),
      task('w1', web, { state: 'FAILED' }),
      task('d1', db, { nodeId: 'n2' }),
    ]);
    store.nowMs = 60_000;
    settle(store);
    run(store, 'web', 'READY');
    store.nowMs = 120_000;
    settle(store);
    assert.deepEqual(desired(store), ['SHUTDOWN', 'READY']);
    setObject(store, node('n2'));
    settle(store);
    assert.deepEqual(desired(store), ['SHUTDOWN', 'RUNNING']);
  });

  for (const [order, afterwards] of [
    ['stop-first', ['SHUTDOWN', 'READY']],
    ['start-first', ['RUNNING', 'RUNNING']],
  ] as const) {
    it(`keeps its old task while the new one waits (${order})`, () => {
      const web = dependent('started');
      const next = changed(web, { id: 'web', image: 'web:2', update: { order } });
      const updated = {
        ...next,
        spec: { ...next.spec, ...(web.spec.dependsOn && { dependsOn: web.spec.dependsOn }) },
      };
      const store = modelStore([updated, node('n1'), task('w1', web)]);
      settle(store);
      run(store, 'web', 'READY');
      settle(store);
      assert.deepEqual(desired(store), ['RUNNING', 'READY']);
      assert.match(store.view.services.get('web')?.updateStatus?.message ?? '', /waits until db has started/);
      const db = service({ id: 'db' });
      setObject(store, db);
      setObject(store, task('d1', db));
      settle(store);
      assert.deepEqual(desired(store), afterwards);
    });
  }

  it('moves from a drained node only when its new task can start', () => {
    const web = dependent('started');
    const store = modelStore([
      web,
      service({ id: 'db' }),
      node('n1'),
      node('n2', { availability: 'drain' }),
      task('w1', web, { nodeId: 'n2' }),
    ]);
    settle(store);
    run(store, 'web', 'READY');
    settle(store);
    assert.deepEqual(desired(store), ['RUNNING', 'READY']);
    run(store, 'db', 'RUNNING');
    settle(store);
    assert.deepEqual(desired(store), ['SHUTDOWN', 'READY']);
  });

  it('is checked when a task of the other service changes', () => {
    const db = service({ id: 'db' });
    const store = modelStore([dependent('started'), db, node('n1'), task('d1', db, { state: 'PREPARING' })]);
    settle(store);
    run(store, 'web', 'READY');
    const agenda = createAgenda();
    const runRestart = () => {
      const focus = agenda.next(store.view, 0);
      if (focus === undefined) return;
      const decision = decideRestart(store.view, { nowMs: 0, newId }, focus);
      agenda.recordDecision(decision, 0);
      applyChanges(store.state, { changes: decision.changes, proposedAtMs: 0 }, 0);
    };
    runRestart();
    runRestart();
    assert.equal(agenda.next(store.view, 0), undefined);
    const object = task('d1', db, { state: 'RUNNING' });
    applyChanges(store.state, { changes: [{ kind: 'put', object }], proposedAtMs: 0 }, 0);
    runRestart();
    assert.deepEqual(desired(store), ['RUNNING']);
  });
});
