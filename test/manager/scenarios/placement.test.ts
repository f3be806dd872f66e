// Tests the placement rules of Docker's swarm mode. Titles mention where Skep differs.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject, Task } from '../../../lib/domain/objects.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { LOG_FORMAT, SECOND_FORMAT } from '../../../proto/log-format.ts';
import { GIB, NOW_MS, network, node, port, settle, task, taskSpec } from '../api/cluster-samples.ts';
import { runs, startTrial } from './trial.ts';

const pending = (id: string, changes: Partial<Task> = {}) => task(id, 'web', 'PENDING', changes);
const on = (nodeId: string, id: string, serviceId: string, changes: Partial<Task> = {}) =>
  task(id, serviceId, 'RUNNING', { nodeId, ...changes });

/** Returns the node of task t1, or the reason why it has none. */
function placeOf(...objects: readonly StoreObject[]): string {
  const found = settle(decideScheduling, objects).view.tasks.get('t1');
  return found?.nodeId || (found?.status.message ?? '');
}

describe('the scheduler', () => {
  it('assigns a task to a node once, even if another node is preferable later', () => {
    const trial = startTrial(
      { mode: { kind: 'replicated', replicas: 3 } },
      node('n3', { spec: { availability: 'pause' } }),
    );
    const places = () => trial.tasks().map(({ id, nodeId }) => [id, nodeId]);
    const before = places();
    trial.setNode('n3', { spec: { availability: 'active' } });
    trial.run(60_000);
    assert.deepEqual(places(), before);
  });

  it('reports the first filter that excludes a node: availability, resources, constraints, ports, replicas per node', () => {
    const ports = [port(80, { publishMode: 'host' })];
    const spec = taskSpec({
      reservations: { memoryBytes: 4 * GIB },
      placement: { constraints: ['node.labels.disk==ssd'], maxReplicasPerNode: 1 },
    });
    const t1 = pending('t1', { spec, ports });
    const small = { memoryBytes: 2 * GIB };
    const ssd = { labels: { disk: 'ssd' } };
    const busy = on('n1', 'b1', 'web', { ports });
    const steps: readonly (readonly [RegExp, readonly StoreObject[]])[] = [
      [/1 node not available/, [node('n1', { spec: { availability: 'drain' }, description: small }), busy]],
      [/insufficient memory/, [node('n1', { description: small }), busy]],
      [/constraint node.labels.disk==ssd not satisfied/, [node('n1'), busy]],
      [/host port 80\/tcp in use/, [node('n1', { spec: ssd }), busy]],
      [/limit of 1 replica per node reached/, [node('n1', { spec: ssd }), on('n1', 'b1', 'web')]],
      [/^n1$/, [node('n1', { spec: ssd })]],
    ];
    for (const [reason, objects] of steps) assert.match(placeOf(...objects, t1), reason);
  });

  it('excludes nodes whose kernel does not support encryption for an encrypted network', () => {
    const spec = taskSpec({ networks: [{ target: 'back', aliases: [] }] });
    const secret = network('back', { encrypted: true });
    assert.match(placeOf(node('n1'), secret, pending('t1', { spec })), /1 node without WireGuard/);
  });

  it('excludes nodes of the first version for tasks with secrets, which these nodes would ignore', () => {
    const items = [{ id: 's1', name: 'pass', target: 'pass', uid: '0', gid: '0', mode: 0o444 }];
    const spec = taskSpec({ container: { ...taskSpec().container, secrets: { items } } });
    const t1 = pending('t1', { spec });
    assert.match(placeOf(node('n1'), t1), /1 node with an earlier version of Skep, without secrets/);
    assert.equal(placeOf(node('n1', { description: { logFormat: LOG_FORMAT } }), t1), 'n1');
  });

  it('excludes nodes of an earlier version for tasks with security profiles, which these nodes would ignore', () => {
    const spec = taskSpec({ container: { ...taskSpec().container, apparmorProfile: 'strict' } });
    const t1 = pending('t1', { spec });
    const earlier = node('n1', { description: { logFormat: 0 } });
    assert.match(placeOf(earlier, t1), /1 node with an earlier version of Skep, without AppArmor profiles/);
    assert.equal(placeOf(node('n1', { description: { logFormat: SECOND_FORMAT } }), t1), 'n1');
  });

  it('reports the number of nodes for each reason, starting with the highest', () => {
    const spec = taskSpec({ placement: { constraints: ['node.role==manager'], maxReplicasPerNode: 0 } });
    assert.equal(
      placeOf(
        node('n1', { spec: { availability: 'pause' } }),
        node('n2'),
        node('n3'),
        pending('t1', { spec }),
      ),
      'no suitable node (constraint node.role==manager not satisfied on 2 nodes; 1 node not available for new tasks)',
    );
  });

  it('prefers the node with the fewest tasks of the service, and then with the fewest tasks', () => {
    const heavy = { spec: taskSpec({ reservations: { memoryBytes: 6 * GIB } }) };
    const nodes = [node('n1'), node('n2')];
    const others = [on('n1', 'a1', 'other'), on('n1', 'a2', 'other')];
    assert.equal(placeOf(...nodes, ...others, on('n2', 'b1', 'web'), pending('t1')), 'n1');
    assert.equal(placeOf(...nodes, ...others, on('n2', 'b1', 'big', heavy), pending('t1')), 'n2');
  });

  it('prefers, unlike Docker, the node with more free memory if these numbers are equal', () => {
    const heavy = { spec: taskSpec({ reservations: { memoryBytes: 6 * GIB } }) };
    const objects = [node('n1'), node('n2'), on('n1', 'a1', 'big', heavy), on('n2', 'b1', 'small')];
    assert.equal(placeOf(...objects, pending('t1')), 'n2');
  });

  it('avoids a node on which the service failed five times in five minutes', () => {
    const failed = (id: string, statusAppliedAtMs = NOW_MS) =>
      task(id, 'web', 'FAILED', { nodeId: 'n1', desiredState: 'SHUTDOWN', statusAppliedAtMs });
    const objects = [node('n1'), node('n2'), on('n2', 'b1', 'web'), pending('t1')];
    const four = ['f1', 'f2', 'f3', 'f4'].map((id) => failed(id));
    assert.equal(placeOf(...objects, ...four), 'n1');
    assert.equal(placeOf(...objects, ...four, failed('f5')), 'n2');
    assert.equal(placeOf(...objects, ...four, failed('f5', NOW_MS - 6 * 60_000)), 'n1');
  });

  it('moves tasks if their node no longer satisfies the constraints', () => {
    const ssd = { spec: { labels: { disk: 'ssd' } } };
    const placement = { constraints: ['node.labels.disk==ssd'], maxReplicasPerNode: 0 };
    const trial = startTrial(
      { mode: { kind: 'replicated', replicas: 1 }, task: runs('web:1', { placement }) },
      node('n1', ssd),
      node('n2', ssd),
    );
    const from = trial.running()[0]?.nodeId ?? '';
    trial.setNode(from, { spec: { labels: {} } });
    trial.run(1_000);
    const [now] = trial.running();
    assert.ok(now !== undefined && now.nodeId !== from && now.nodeId !== 'n3');
  });
});
