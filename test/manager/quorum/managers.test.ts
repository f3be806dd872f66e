import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { parsePublish } from '../../../lib/specification/service-port.ts';
import { createManagers, LEAVE_TIMEOUT_MS } from '../../../manager/quorum/managers.ts';
import { startQuorumLoop } from '../../../manager/quorum/quorum-loop.ts';
import { newStatus } from '../../../manager/rules/stacks/repository-rules.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { refusal } from '../../harness/refusal.ts';
import { service } from '../api/cluster-samples.ts';
import {
  createLogRecord,
  createManualClock,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from '../dispatcher/cluster-fixture.ts';
import { sampleObject } from '../store/store-samples.ts';
import { CLUSTER, createModelQuorum, managerNode } from './quorum-samples.ts';

const { manager: _none, ...NEWCOMER } = managerNode('n', 0);
const ENDPOINTS = { address: 'n:2377', raftAddress: '[2001:db8::1]:2378' };
const busy = () => new SkepError('UNAVAILABLE', 'another change is under way, try again in a moment');

/** Starts managers a (the leader), b and c. `n` is a manager that has not joined yet, and `w` a worker. */
async function open(options: { readonly etcd?: boolean } = {}) {
  const time = createManualClock();
  const store = createTestStore(time.clock.nowMs);
  const quorum = createModelQuorum({ raftId: 1, nodeId: 'a' });
  quorum.put(2, 'b', true);
  quorum.put(3, 'c', true);
  const cluster = { ...CLUSTER, unlockKey: 'SWMKEY-1-x', storeAddress: options.etcd ? 'etcd://e:2379' : '' };
  const three = ['a', 'b', 'c'].map((id, index) => managerNode(id, index + 1));
  await put(store, cluster, ...three, NEWCOMER, nodeObject('w'));
  const control = options.etcd ? null : quorum.control;
  const dependencies = { store, quorum: control, nodeId: 'a', log: createLogRecord().log, ...time };
  const managers = createManagers(dependencies);
  return { time, store, quorum, managers, dependencies };
}

describe('a manager that joins', () => {
  it('gets a new Raft id and the addresses of all members, and becomes a learner', async () => {
    const { store, quorum, managers } = await open();
    const joined = await managers.join('n', ENDPOINTS);
    assert.equal(joined.raftId, 10);
    assert.equal(joined.unlockKey, 'SWMKEY-1-x');
    assert.equal(joined.storeAddress, '');
    assert.deepEqual(
      joined.peers.map(({ raftId, nodeId, raftAddress }) => `${raftId} ${nodeId} ${raftAddress}`),
      ['1 a a:2378', '2 b b:2378', '3 c c:2378', '10 n [2001:db8::1]:2378'],
    );
    assert.equal(quorum.members.get(10)?.isVoter, false);
    assert.equal(store.view().cluster?.lastRaftId, 10);
    assert.deepEqual(store.view().nodes.get('n')?.manager, {
      ...ENDPOINTS,
      raftId: 10,
      leader: false,
      reachability: 'unknown',
    });
  });

  it('is refused while it does not support the log format of the others', async () => {
    const { store, managers } = await open();
    const described = (node: Node): Node => ({
      ...node,
      description: { ...descriptionOf(node.id), logFormat: LOG_FORMAT },
    });
    await put(store, ...['a', 'b'].map((id, index) => described(managerNode(id, index + 1))));
    // The third manager runs an earlier version too, so that all of them write its format.
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 10);
    await put(store, described(managerNode('c', 3)), { ...NEWCOMER, description: descriptionOf('n') });
    await assert.rejects(managers.join('n', ENDPOINTS), refusal('FAILED_PRECONDITION', /earlier version/));
    await put(store, described(NEWCOMER));
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 11);
  });

  it('is refused if it does not support stored objects, even if another manager has an earlier version too', async () => {
    const { store, managers } = await open();
    const described = (node: Node, logFormat: number): Node => ({
      ...node,
      description: { ...descriptionOf(node.id), logFormat },
    });
    const others = ['a', 'b', 'c'].map((id, index) => managerNode(id, index + 1));
    await put(store, ...[...others, NEWCOMER].map((node) => described(node, LOG_FORMAT)));
    await put(store, sampleObject('revision', 's1-1', 's1'));
    await put(store, managerNode('c', 3), described(NEWCOMER, 0));
    await assert.rejects(managers.join('n', ENDPOINTS), refusal('FAILED_PRECONDITION', /earlier version/));
    await put(store, described(NEWCOMER, LOG_FORMAT));
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 10);
  });

  it('is refused if it would open a private port, even before it has described itself', async () => {
    const { store, managers } = await open();
    const ports = parsePublish('127.0.0.1:5432:5432');
    await put(store, service('s1', { endpoint: { mode: 'vip', ports } }));
    await assert.rejects(managers.join('n', ENDPOINTS), refusal('FAILED_PRECONDITION', /private ports/));
    assert.equal((await managers.join('n', { ...ENDPOINTS, logFormat: LOG_FORMAT })).raftId, 10);
  });

  it('is refused if it would give all rights to a repository with a role', async () => {
    const { store, managers } = await open();
    const spec = {
      ...{ name: 'shop', url: 'https://example.com/shop.git', branch: '', path: '', secret: '' },
      ...{ intervalMs: 60_000, selfHeal: false, prune: false, suspended: false },
      role: 'deployer',
    } as const;
    const all = [...['a', 'b', 'c'].map((id, index) => managerNode(id, index + 1)), NEWCOMER];
    await put(
      store,
      ...all.map((node) => ({ ...node, description: { ...descriptionOf(node.id), logFormat: LOG_FORMAT } })),
    );
    const times = { version: 0, createdAtMs: 0, updatedAtMs: 0 };
    await put(store, { kind: 'repository', id: 'r1', ...times, spec, status: newStatus(0), syncRequests: 0 });
    await assert.rejects(managers.join('n', ENDPOINTS), refusal('FAILED_PRECONDITION', /give all rights/));
    assert.equal((await managers.join('n', { ...ENDPOINTS, logFormat: LOG_FORMAT })).raftId, 10);
  });

  it('gets a Raft id above all that are in use, even if the cluster does not know them', async () => {
    const { store, quorum, managers } = await open();
    quorum.put(20, 'z', false);
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 21);
    await put(store, managerNode('y', 40));
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 41);
  });

  it('again gets another id after its previous member is removed', async () => {
    const { quorum, managers } = await open();
    await managers.join('n', ENDPOINTS);
    await managers.join('n', ENDPOINTS);
    assert.deepEqual(quorum.steps, ['add 10', 'remove 10', 'add 11']);
  });

  it('without its previous data replaces its member, unless too few members would be reachable', async () => {
    const { store, quorum, managers } = await open();
    await put(store, managerNode('d', 4));
    await managers.join('b', ENDPOINTS);
    assert.deepEqual(quorum.steps, ['remove 2', 'add 10']);
    const c = quorum.members.get(3);
    assert.ok(c !== undefined);
    quorum.put(4, 'd', true);
    c.isUp = false;
    await managers.join('d', ENDPOINTS);
    assert.deepEqual(quorum.steps.slice(2), ['add 11']);
    assert.deepEqual(quorum.violations, []);
  });

  it('waits for another membership change, up to a timeout', async () => {
    const { time, quorum, managers } = await open();
    quorum.refuse(busy(), busy(), busy());
    const joined = managers.join('n', ENDPOINTS);
    await time.advance(2_000);
    assert.equal((await joined).raftId, 10);
    quorum.refuse(...Array.from({ length: 200 }, busy));
    const refused = assert.rejects(managers.join('n', ENDPOINTS), refusal('UNAVAILABLE', /another change/));
    await time.advance(14_000);
    await refused;
  });

  it('succeeds if an earlier attempt already added it', async () => {
    const { quorum, managers } = await open();
    quorum.refuse(new SkepError('ALREADY_EXISTS', 'member 10 is one already'));
    assert.equal((await managers.join('n', ENDPOINTS)).raftId, 10);
  });

  it('is refused if a later attempt of the same node has started', async () => {
    const { time, store, quorum, managers } = await open();
    quorum.refuse(busy());
    const first = assert.rejects(managers.join('n', ENDPOINTS), refusal('CONFLICT', /another Raft ID/));
    await time.advance(10);
    await put(store, managerNode('n', 11));
    await time.advance(1_000);
    await first;
    assert.deepEqual(quorum.steps, []);
  });

  it('is refused if it is a worker, removed, the leader, or has an invalid address', async () => {
    const { quorum, managers } = await open();
    await assert.rejects(
      managers.join('w', ENDPOINTS),
      refusal('FAILED_PRECONDITION', /"w" is now a worker/),
    );
    await assert.rejects(managers.join('x', ENDPOINTS), refusal('PERMISSION_DENIED', /was removed/));
    await assert.rejects(managers.join('a', ENDPOINTS), refusal('FAILED_PRECONDITION', /is the leader/));
    for (const bad of ['', 'n', 'n:0', 'n:65536', 'n :1', ':1', 'fe80::1:1']) {
      await assert.rejects(
        managers.join('n', { ...ENDPOINTS, raftAddress: bad }),
        refusal('INVALID_ARGUMENT', /replication address must be host:port/),
      );
    }
    assert.deepEqual(quorum.steps, []);
  });

  it('does not become a member if etcd stores the state', async () => {
    const { store, quorum, managers } = await open({ etcd: true });
    const joined = await managers.join('n', { address: 'n:2377', raftAddress: '' });
    assert.deepEqual([joined.raftId, joined.peers, joined.storeAddress], [0, [], 'etcd://e:2379']);
    assert.equal(store.view().cluster?.lastRaftId, 9);
    assert.equal(store.view().nodes.get('n')?.manager?.raftId, 0);
    assert.deepEqual(quorum.steps, []);
  });
});

describe('a manager that leaves the cluster', () => {
  it('becomes a worker and leaves the quorum before the response', async () => {
    const { time, store, quorum, managers, dependencies } = await open();
    const loop = startQuorumLoop(dependencies);
    const left = managers.leave('b');
    await time.advance(2_000);
    await left;
    assert.deepEqual(quorum.steps, ['remove 2']);
    assert.equal(store.view().nodes.get('b')?.spec.role, 'worker');
    assert.equal(store.view().nodes.get('b')?.manager, undefined);
    await managers.leave('b');
    loop.close();
  });

  it('gets an error after a timeout, and can repeat the request', async () => {
    const { time, managers, dependencies } = await open();
    const refused = assert.rejects(managers.leave('b'), refusal('UNAVAILABLE', /still part of the quorum/));
    await time.advance(LEAVE_TIMEOUT_MS + 500);
    await refused;
    const loop = startQuorumLoop(dependencies);
    const left = managers.leave('b');
    await time.advance(2_000);
    await left;
    loop.close();
  });

  it('is refused if it is the last one, or if too few of the others are reachable', async () => {
    const { store, managers } = await open();
    await put(store, managerNode('b', 2, { reachability: 'unreachable' }));
    await assert.rejects(
      managers.leave('a'),
      refusal('FAILED_PRECONDITION', /only 1 of the 2 remaining managers is reachable, and a quorum needs 2/),
    );
    await put(store, nodeObject('b'), nodeObject('c'));
    await assert.rejects(managers.leave('a'), refusal('FAILED_PRECONDITION', /last manager/));
    assert.equal(store.view().nodes.get('a')?.spec.role, 'manager');
  });
});

describe('a manager with a new address', () => {
  it('announces it to all members once', async () => {
    const { store, quorum, managers } = await open();
    await managers.announce('b', { address: 'new:1', raftAddress: 'new:2' });
    await managers.announce('b', { address: 'new:1', raftAddress: 'new:2' });
    assert.deepEqual(quorum.steps, ['announce 2 new:2']);
    const { address, raftAddress, raftId } = store.view().nodes.get('b')?.manager ?? {};
    assert.deepEqual([address, raftAddress, raftId], ['new:1', 'new:2', 2]);
  });

  it('is refused while another machine has the session of its node', async () => {
    const { store, quorum, managers } = await open();
    const description = { ...descriptionOf('b'), advertiseAddress: 'old:1', logFormat: LOG_FORMAT };
    const describeAll = () =>
      put(store, ...[...store.view().nodes.values()].map((node) => ({ ...node, description })));
    // The address is only stored once all managers have reported their format.
    await describeAll();
    await describeAll();
    await assert.rejects(managers.announce('b', ENDPOINTS), refusal('CONFLICT', /no session from/));
    assert.deepEqual(quorum.steps, []);
  });

  it('is refused if it has never joined', async () => {
    const { managers } = await open();
    await assert.rejects(managers.announce('n', ENDPOINTS), refusal('NOT_FOUND', /not joined/));
    await assert.rejects(managers.announce('w', ENDPOINTS), refusal('FAILED_PRECONDITION', /a worker/));
  });
});
