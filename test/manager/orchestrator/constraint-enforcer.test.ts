import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change, Task } from '../../../lib/domain/objects.ts';
import { decideConstraints } from '../../../manager/orchestrator/constraint-enforcer.ts';
import { apply, modelStore, newId, setObject, step, tasksOf } from './model-store.ts';
import { changed, node, service, task } from './objects.ts';

const WEB = service();

describe('the constraint enforcer', () => {
  const pinned = service({ constraints: ['node.labels.disk==ssd'] });

  function enforced(objects: Parameters<typeof modelStore>[0]): readonly Task[] {
    const store = modelStore(objects);
    step(store, decideConstraints);
    assert.deepEqual(step(store, decideConstraints), [], 'a second pass changes nothing');
    return tasksOf(store);
  }

  it('stops a starting task whose node no longer satisfies the constraints, with the reason', () => {
    const starting = task('a', pinned, { state: 'STARTING' });
    const [stopped] = enforced([pinned, node('n1', { labels: { disk: 'hdd' } }), starting]);
    assert.equal(stopped?.desiredState, 'SHUTDOWN');
    assert.match(stopped?.status.message ?? '', /no longer satisfies the constraint node\.labels\.disk==ssd/);
    assert.equal(stopped?.status.state, 'STARTING');
  });

  it('does not stop running replicas, which decideRestart moves to another node first', () => {
    const pinnedGlobal = service({ mode: { kind: 'global' }, constraints: ['node.labels.disk==ssd'] });
    for (const [owner, desired] of [
      [pinned, 'RUNNING'],
      [pinnedGlobal, 'SHUTDOWN'],
    ] as const) {
      const [running] = enforced([owner, node('n1', { labels: { disk: 'hdd' } }), task('a', owner)]);
      assert.equal(running?.desiredState, desired);
    }
  });

  it('leaves a global task with a disruption budget to the update that drops its constraint', () => {
    const before = service({ mode: { kind: 'global' }, constraints: ['node.labels.disk==ssd'] });
    const { spec, ...rest } = changed(before, { constraints: [], image: 'web:2' });
    const after = { ...rest, spec: { ...spec, minAvailable: '1' } };
    assert.equal(enforced([after, node('n1'), task('a', before)])[0]?.desiredState, 'RUNNING');
  });

  it('does not stop tasks on suitable nodes, or on nodes that are not active', () => {
    for (const each of [{ labels: { disk: 'ssd' } }, { availability: 'pause' }, { state: 'down' }] as const) {
      const [running] = enforced([pinned, node('n1', each), task('a', pinned)]);
      assert.equal(running?.desiredState, 'RUNNING');
    }
  });

  it('does not enforce new constraints, which the update of the service applies', () => {
    const [running] = enforced([
      changed(WEB, { constraints: ['node.labels.disk==ssd'] }),
      node('n1'),
      task('a', WEB),
    ]);
    assert.equal(running?.desiredState, 'RUNNING');
  });

  it('ignores constraints that the user has removed', () => {
    const [running] = enforced([changed(pinned, {}), node('n1'), task('a', pinned)]);
    assert.equal(running?.desiredState, 'RUNNING');
  });

  it('stops the last tasks if their reservations exceed the resources of the node', () => {
    const large = service({ reservations: { memoryBytes: 3e9 } });
    const tasks = [1, 2, 3].map((slot) => task(`t${slot}`, large, { slot }));
    const states = enforced([large, node('n1', { memoryBytes: 7e9 }), ...tasks]).map(
      (entry) => entry.desiredState,
    );
    assert.deepEqual(states, ['RUNNING', 'RUNNING', 'SHUTDOWN']);
  });

  it('only stops as many of these tasks as the disruption budget allows, and continues later', () => {
    const large = service({
      reservations: { memoryBytes: 3e9 },
      minAvailable: '2',
      mode: { kind: 'replicated', replicas: 3 },
    });
    const tasks = [1, 2, 3].map((slot) => task(`t${slot}`, large, { slot }));
    const store = modelStore([large, node('n1', { memoryBytes: 4e9 }), node('n2'), ...tasks]);
    const focus = { services: new Set<string>(), nodes: new Set<string>(), isWide: true, isSliced: true };
    const decide = () => decideConstraints(store.view, { nowMs: 0, newId }, focus);
    const stoppedBy = (changes: readonly Change[]) =>
      changes.map((change) => (change.kind === 'put' ? change.object.id : ''));
    const first = decide();
    assert.deepEqual([stoppedBy(first.changes), first.waitsFor], [['t2'], 'anything']);
    apply(store, first.changes);
    assert.deepEqual(decide().changes, []);
    setObject(store, task('next', large, { slot: 2, nodeId: 'n2' }));
    assert.deepEqual(stoppedBy(decide().changes), ['t3']);
  });

  it('counts the reservations of a task and its replacement in place once', () => {
    const large = service({ reservations: { memoryBytes: 5e9 } });
    const next = task('next', large, { state: 'READY', desired: 'READY' }, { inPlace: true });
    const tasks = enforced([large, node('n1', { memoryBytes: 7e9 }), next, task('old', large)]);
    assert.deepEqual(
      tasks.map(({ desiredState }) => desiredState),
      ['READY', 'RUNNING'],
    );
  });
});
