import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  failedHandover,
  faultsBeside,
  faultsOf,
  interruptions,
  isDataMoving,
  needsDrain,
  pendingHandovers,
  pendingPorts,
  quorumWithout,
  rebootRefusal,
  type SwarmFacts,
  strandedServices,
} from '../../../cli/commands/cluster/core/reboot-plan.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { withoutRebootMark, withRebootMark } from '../../../lib/cluster/reboot-mark.ts';
import type { Node, ReplicationStatus } from '../../../lib/domain/objects.ts';
import type { AddressRow, ClusterVolume } from '../../../proto/messages.ts';
import { node, port, service, task, taskSpec } from '../../manager/api/cluster-samples.ts';

const running = task('t', 'web', 'RUNNING', { nodeId: 'a', desiredState: 'RUNNING' });

function swarm(fields: Partial<SwarmFacts>): SwarmFacts {
  return { nodes: [node('a'), node('b')], services: [], tasks: [], volumes: [], addresses: [], ...fields };
}

function manager(id: string, reachability: 'reachable' | 'unreachable' = 'reachable'): Node {
  return { ...node(id), manager: { raftId: 1, address: id, raftAddress: id, leader: false, reachability } };
}

function replicated(state: ReplicationStatus['state'], reason = ''): ClusterVolume {
  const replication = { state, reason, nodeNames: ['a', 'b'], sizeBytes: 1 };
  return { name: 'data', nodeId: 'a', nodeName: 'a', users: [], services: ['web'], replication };
}

describe('a reboot', () => {
  it('tells a quorum that has to pause from one that it would break', () => {
    const beside = (...others: Node[]) =>
      quorumWithout(swarm({ nodes: [manager('a'), ...others] }), manager('a'));
    assert.deepEqual([beside(), beside(manager('b'))], ['pauses', 'pauses']);
    assert.equal(beside(manager('b'), manager('c')), 'kept');
    assert.equal(beside(manager('b'), manager('c', 'unreachable')), 'lost');
  });

  it('does not drain a single server, and strands no task on a paused one', () => {
    const paused: Node = { ...node('a'), spec: { ...node('a').spec, availability: 'pause' } };
    assert.equal(needsDrain(swarm({ nodes: [node('a')] }), 'a'), false);
    assert.deepEqual(strandedServices(swarm({ nodes: [paused], tasks: [running] }), paused), ['web']);
  });

  it('waits for the task of a replicated volume to switch, and for its copies', () => {
    const whole = swarm({ tasks: [running], volumes: [replicated('protected')] });
    assert.deepEqual(faultsOf(whole), []);
    assert.deepEqual(pendingHandovers(whole, 'a', []), ['service web has a task there']);
    assert.equal(faultsOf(swarm({ volumes: [replicated('unprotected')] })).length, 1);
  });

  it('stops when a service keeps failing on the other nodes', () => {
    const web = service('web');
    const before = swarm({ tasks: [running] });
    const status = { ...running.status, state: 'REJECTED', error: 'no such folder' } as const;
    const failed = ['1', '2', '3'].map((id) => ({ ...running, id, nodeId: 'b', status }));
    const judge = (tasks: SwarmFacts['tasks']) => failedHandover(before, { ...before, tasks }, [web]);
    const volumes = [replicated('protected')];
    assert.deepEqual(
      [failed, [running]].map((tasks) => isDataMoving(swarm({ volumes, tasks }), [web])),
      [true, false],
    );
    assert.equal(judge(failed), 'service web fails on other nodes: no such folder');
    assert.equal(judge(failed.slice(1)), undefined);
    assert.equal(judge([...failed, { ...running, id: '4', nodeId: 'b' }]), undefined);
  });

  it('waits for an address to leave, unless no other node can take it', () => {
    const row: AddressRow = {
      address: '192.0.2.1',
      spec: { name: '192.0.2.1', way: 'lan', constraints: [], link: '', provider: '', options: {} },
      state: 'ready',
      reason: '',
      nodeIds: ['a'],
      nodeNames: [],
      chosenNodeIds: ['a'],
      standbyNames: [nodeName(node('b'))],
    };
    assert.deepEqual(pendingHandovers(swarm({ addresses: [row] }), 'a', []), [
      'address 192.0.2.1 leads there',
    ]);
    const bound = swarm({ addresses: [{ ...row, state: 'at-risk', standbyNames: [] }] });
    assert.deepEqual(pendingHandovers(bound, 'a', []), []);
    assert.equal(faultsOf(bound).length, 1);
    assert.deepEqual(faultsOf({ ...bound, nodes: [node('a')] }), []);
  });

  it('tells the effects of its own drain from what has failed meanwhile', () => {
    const marked = { ...node('a'), spec: withRebootMark(node('a').spec, true) };
    const keys = (fields: Partial<SwarmFacts>) =>
      faultsBeside(swarm({ nodes: [marked, node('b')], services: [service('web')], ...fields }), 'a', []).map(
        ({ key }) => key,
      );
    assert.deepEqual(keys({ volumes: [{ ...replicated('unprotected'), nodeId: 'b' }] }), []);
    assert.deepEqual(keys({ volumes: [{ ...replicated('stalled'), nodeId: 'b' }] }), ['volume/data/']);
    assert.deepEqual(keys({ volumes: [replicated('unprotected')] }), ['volume/data/']);
    assert.deepEqual(keys({ nodes: [marked, manager('b', 'unreachable')] }), ['node/b']);
    assert.deepEqual(keys({ tasks: [running] }), ['service/web']);
  });

  it('takes a broken overlay for a fault', () => {
    const unreached = { nodes: [{ id: 'a', sinceMs: 0 }], tasks: [] };
    const faults = faultsOf(swarm({ nodes: [node('a'), node('b', { description: { unreached } })] }));
    assert.deepEqual(
      faults.map(({ key }) => key),
      ['link/a/b'],
    );
  });

  it('lets visitors return when the ports of the node are open', () => {
    const endpoint = { ...service('web').spec.endpoint, ports: [port(80, { publishMode: 'host' })] };
    const open = swarm({
      services: [service('web', { endpoint })],
      tasks: [running, { ...running, nodeId: 'b' }],
    });
    const starting = task('t', 'web', 'STARTING', { nodeId: 'a', desiredState: 'RUNNING' });
    assert.deepEqual([pendingPorts(open, 'a'), interruptions(open, 'a', [])], [[], []]);
    assert.deepEqual(pendingPorts({ ...open, tasks: [starting] }, 'a'), ['service web is starting there']);
  });

  it('tells a failure of sudo or SSH from a connection that the reboot has cut', () => {
    assert.equal(
      rebootRefusal({ stdout: '', stderr: 'sudo: a password is required\n' }),
      'sudo: a password is required',
    );
    assert.equal(rebootRefusal({ stdout: '', stderr: '' }), 'it does not answer');
    assert.equal(rebootRefusal({ stdout: 'skep:started=yes\n', stderr: 'Connection closed' }), undefined);
  });

  it('accepts with --force nothing worse than it has found', () => {
    const found = swarm({
      services: [service('web')],
      tasks: [running],
      volumes: [replicated('unprotected', 'too few managers')],
    });
    assert.deepEqual(faultsOf(found, faultsOf(found)), []);
    const worse = { ...found, tasks: [], volumes: [replicated('unprotected', 'b is catching up')] };
    assert.equal(faultsOf(worse, faultsOf(found)).length, 2);
  });

  it('does not wait for a migration that has completed', () => {
    const once = { ...taskSpec(), restart: { ...taskSpec().restart, condition: 'none' } } as const;
    const services = [service('web', { mode: { kind: 'replicated', replicas: 1 }, task: once })];
    assert.equal(faultsOf(swarm({ services, tasks: [task('t', 'web', 'COMPLETE')] })).length, 0);
    assert.equal(faultsOf(swarm({ services, tasks: [task('t', 'web', 'FAILED')] })).length, 1);
  });

  it('restores each availability, unless a user has chosen another', () => {
    for (const availability of ['active', 'pause', 'drain'] as const) {
      const spec = { ...node('a').spec, availability };
      const marked = withRebootMark(withRebootMark(spec, true), true);
      assert.deepEqual(withoutRebootMark(marked), spec);
      assert.equal(withoutRebootMark({ ...marked, availability: 'pause' }).availability, 'pause');
    }
  });
});
