import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject, Task } from '../../../lib/domain/objects.ts';
import { explainTask, findTaskOfSlot } from '../../../manager/plan/explain-task.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { refusal } from '../../harness/refusal.ts';
import { GIB, NOW_MS, node, service, task, taskSpec } from '../api/cluster-samples.ts';

function viewOf(...objects: readonly StoreObject[]) {
  return viewOfState(stateFromObjects(objects, 1));
}

/** Returns the explanation for task t1 in a state with these objects. */
function explained(...objects: readonly StoreObject[]) {
  const view = viewOf(...objects);
  return explainTask(view, findTaskOfSlot(view, 't1'), NOW_MS);
}

const pending = (changes: Partial<Task> = {}) => task('t1', 'web', 'PENDING', changes);
const nodeWith = (id: string, labels: Record<string, string>, memory = 4) =>
  node(id, { spec: { labels }, description: { hostname: id, memoryBytes: memory * GIB } });

describe('explainTask, for a task without a node,', () => {
  it('returns for each filter the number of refused nodes, an example and a solution', () => {
    const spec = taskSpec({
      reservations: { memoryBytes: 2 * GIB },
      placement: { constraints: ['node.labels.zone==eu'], maxReplicasPerNode: 0 },
    });
    const { reasons, nodes, fitting, filters } = explained(
      ...[
        nodeWith('n1', { zone: 'us' }),
        nodeWith('n2', { zone: 'us' }),
        nodeWith('n3', { zone: 'eu' }, 1.5),
      ],
      node('n4', {
        spec: { labels: { zone: 'eu' }, availability: 'drain' },
        description: { hostname: 'n4' },
      }),
      ...[service('web'), pending({ spec })],
    );
    assert.deepEqual([nodes, fitting], [4, 0]);
    assert.match(reasons.join(), /^waiting for a node: no suitable node \(constraint .* on 2 nodes;/);
    const verdicts = filters.map(({ filter, refused, exampleNodeId, remedy }) => [
      ...[filter, refused, exampleNodeId],
      remedy,
    ]);
    assert.deepEqual(verdicts, [
      ['availability', 1, 'n4', 'skep node update --availability active for n4'],
      ['memory', 1, 'n3', 'needs 2GiB; at most 1.5GiB are free on one node (n3)'],
      ['constraints', 2, 'n1', 'label "zone": 2 nodes have us; skep node update --label-add zone=eu NODE'],
    ]);
  });

  it('returns the missing label with a command that adds it', () => {
    const spec = taskSpec({ placement: { constraints: ['node.labels.disk==ssd'], maxReplicasPerNode: 0 } });
    const { filters } = explained(nodeWith('n1', {}), nodeWith('n2', {}), service('web'), pending({ spec }));
    assert.equal(
      filters.find(({ filter }) => filter === 'constraints')?.remedy,
      '2 nodes without the label "disk"; skep node update --label-add disk=ssd NODE',
    );
  });

  it('reports that a node is now suitable', () => {
    const { reasons, fitting } = explained(nodeWith('n1', {}), service('web'), pending());
    assert.equal(fitting, 1);
    assert.deepEqual(reasons, ['about to be placed on n1, the only suitable node']);
  });

  it('only considers the node of a task of a global service', () => {
    const own = pending({
      slot: 0,
      nodeId: 'n1',
      spec: taskSpec({ reservations: { memoryBytes: 5 * GIB } }),
    });
    const { nodes, filters } = explained(nodeWith('n1', {}), nodeWith('n2', {}, 8), service('web'), own);
    assert.equal(nodes, 1);
    assert.equal(filters.find(({ filter }) => filter === 'memory')?.exampleNodeId, 'n1');
  });
});

describe('explainTask, for another waiting task,', () => {
  it('returns the reason from the allocator', () => {
    const status = { state: 'NEW', timestampMs: 0, message: 'x', error: 'network back is full' } as const;
    const { reasons } = explained(nodeWith('n1', {}), service('web'), task('t1', 'web', 'NEW', { status }));
    assert.equal(reasons[0], 'waiting for an address or a port: network back is full');
  });

  it('returns the remaining delay before a restart', () => {
    const held = { desiredState: 'READY', nodeId: 'n1', startNotBeforeMs: NOW_MS + 4_200 } as const;
    const { reasons } = explained(nodeWith('n1', {}), service('web'), task('t1', 'web', 'READY', held));
    assert.equal(reasons[0], 'starts in 5s, after the restart delay (--restart-delay)');
  });

  it('returns the task that has to stop first', () => {
    const { reasons } = explained(
      ...[nodeWith('n1', {}), service('web')],
      task('t0', 'web', 'RUNNING', { nodeId: 'n1', desiredState: 'SHUTDOWN' }),
      task('t1', 'web', 'READY', { nodeId: 'n1', desiredState: 'READY' }),
    );
    assert.equal(reasons[0], 'starts when web.1.t0 has stopped');
  });

  it('returns the last error of an ended task, without any nodes', () => {
    const status = { state: 'FAILED', timestampMs: 0, message: 'started', error: 'exit code 1' } as const;
    const { reasons, filters } = explained(
      ...[nodeWith('n1', {}), service('web')],
      task('t1', 'web', 'FAILED', { nodeId: 'n1', status }),
    );
    assert.deepEqual([reasons, filters], [['ended (failed): exit code 1'], []]);
  });
});

describe('explainTask, for a task on a node,', () => {
  const running = task('t1', 'web', 'RUNNING', { nodeId: 'n1' });
  const other = (id: string, nodeId: string, owner = 'web') =>
    task(id, owner, 'RUNNING', { nodeId, slot: Number(id.slice(1)) });

  it('explains why this node is preferred, without counting the task itself', () => {
    const { reasons } = explained(
      ...[nodeWith('n1', {}), nodeWith('n2', {}), service('web')],
      ...[running, other('t2', 'n2'), other('t3', 'n1', 'db')],
    );
    assert.deepEqual(reasons, ['placed on n1, which has the fewest tasks of this service (0; n2 has 1)']);
  });

  it('reports that a new task would run on another node', () => {
    const { reasons } = explained(
      ...[nodeWith('n1', {}), nodeWith('n2', {}), service('web'), running, other('t2', 'n1')],
    );
    assert.match(
      reasons.join(),
      /^placed on n1; a new task would be placed on n2, which has the fewest tasks of this service/,
    );
  });
});

describe('findTaskOfSlot', () => {
  const view = viewOf(
    ...[nodeWith('n1', {}), service('web'), service('agent', { mode: { kind: 'global' } })],
    task('old', 'web', 'FAILED', { slot: 2, desiredState: 'SHUTDOWN' }),
    task('new', 'web', 'PENDING', { slot: 2 }),
    task('own', 'agent', 'RUNNING', { slot: 0, nodeId: 'n1' }),
  );

  it('finds a task by its slot, id or full name', () => {
    const found = ['web.2', 'old', 'web.2.old', 'agent.n1'].map((name) => findTaskOfSlot(view, name).id);
    assert.deepEqual(found, ['new', 'old', 'old', 'own']);
  });

  it('refuses an unknown task', () => {
    assert.throws(() => findTaskOfSlot(view, 'web.3'), refusal('NOT_FOUND', /No such task: web.3/));
  });
});
