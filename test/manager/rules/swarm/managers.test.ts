import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ManagerStatus, Node, NodeRole } from '../../../../lib/domain/objects.ts';
import { assertRefused, openApi } from '../../api/api-store.ts';
import { cluster, node } from '../../api/cluster-samples.ts';

const DOWN = { status: { state: 'down', message: '', address: '' } } as const;

function manager(id: string, status: Partial<ManagerStatus> = {}, changes: Partial<Node> = {}): Node {
  return node(id, {
    spec: { role: 'manager' },
    manager: {
      raftId: 1,
      address: '',
      raftAddress: '',
      leader: false,
      reachability: 'reachable',
      ...status,
    },
    ...(changes as Pick<Node, 'status'>),
  });
}

const LEADER = manager('m1', { leader: true });
const GONE = manager('m3', { reachability: 'unreachable' }, DOWN);

function toRole(reference: string, role: NodeRole) {
  return { reference, version: 0, spec: { ...node('x').spec, role } };
}

const KEPT = ['FAILED_PRECONDITION', /"m3" is a manager and cannot be removed/] as const;

describe('a worker', () => {
  it('can be promoted to a manager', async () => {
    const { api } = await openApi(cluster(), LEADER, node('w1'));
    assert.equal((await api.updateNode(toRole('w1', 'manager'))).spec.role, 'manager');
    assert.equal((await api.updateNode(toRole('w1', 'worker'))).spec.role, 'worker');
  });
});

describe('a manager', () => {
  it('can be demoted if the others have a quorum, even if it is the leader', async () => {
    const { api } = await openApi(cluster(), LEADER, manager('m2'), manager('m3'));
    const changed = await api.updateNode(toRole('m1', 'worker'));
    assert.equal(changed.spec.role, 'worker');
    assert.equal(changed.manager?.leader, true, 'it leaves the quorum later');
  });

  it('cannot be demoted if the others would have no quorum', async () => {
    const { api, store } = await openApi(cluster(), LEADER, manager('m2'), GONE);
    await assertRefused(
      store,
      () => api.updateNode(toRole('m2', 'worker')),
      'FAILED_PRECONDITION',
      /only 1 of the 2 remaining managers is reachable, and a quorum needs 2/,
    );
    await api.updateNode(toRole('m3', 'worker'));
    await api.updateNode(toRole('m2', 'worker'));
  });

  it('can always be demoted if etcd stores the state', async () => {
    const { api } = await openApi(cluster({ storeAddress: 'etcd://e:2379' }), LEADER, manager('m2'), GONE);
    await api.updateNode(toRole('m2', 'worker'));
  });

  it('can be removed with force if it is unreachable', async () => {
    const { api, store } = await openApi(cluster(), LEADER, manager('m2'), GONE);
    const refusal = await assertRefused(
      store,
      () => api.removeNode({ reference: 'm3', force: false }),
      ...KEPT,
    );
    assert.match(refusal.help, /node demote m3, or remove it with --force/);
    await api.removeNode({ reference: 'm3', force: true });
    assert.equal(store.view().nodes.has('m3'), false);
  });

  const kept: readonly (readonly [string, Node])[] = [
    ['that is reachable', manager('m3')],
    ['that is reachable although its agent is down', manager('m3', {}, DOWN)],
    ['with an unknown state', manager('m3', { reachability: 'unknown' })],
    ['that is the leader', manager('m3', { leader: true, reachability: 'unknown' }, DOWN)],
    ['that is about to join', node('m3', { spec: { role: 'manager' } })],
  ];
  for (const [title, value] of kept) {
    it(`${title} is not removed, even by force`, async () => {
      const { api, store } = await openApi(cluster(), LEADER, manager('m2'), value);
      const refusal = await assertRefused(
        store,
        () => api.removeNode({ reference: 'm3', force: true }),
        ...KEPT,
      );
      assert.match(refusal.help, /first: skep node demote m3/);
    });
  }

  it('cannot be removed with force if the others would have no quorum', async () => {
    const { api, store } = await openApi(
      cluster(),
      LEADER,
      GONE,
      manager('m4', { reachability: 'unreachable' }),
    );
    await assertRefused(
      store,
      () => api.removeNode({ reference: 'm3', force: true }),
      'FAILED_PRECONDITION',
      /only 1 of the 2 remaining managers is reachable, and a quorum needs 2/,
    );
  });

  it('that was demoted can be removed after it has left the quorum', async () => {
    const worker = { ...LEADER.spec, role: 'worker' } as const;
    const leaving = { ...manager('m3', {}, DOWN), spec: worker };
    const { api, store } = await openApi(cluster(), LEADER, manager('m2'), leaving);
    await assertRefused(
      store,
      () => api.removeNode({ reference: 'm3', force: true }),
      'FAILED_PRECONDITION',
      /cannot be removed yet/,
    );
    const { manager: _former, ...left } = leaving;
    await store.update(() => [{ kind: 'put', object: left }]);
    await api.removeNode({ reference: 'm3', force: false });
  });
});

describe('the unlock key', () => {
  const request = (autolockManagers: boolean, rotateUnlockKey = false) => ({
    version: 0,
    spec: { ...cluster().spec, autolockManagers },
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateUnlockKey,
  });

  it('is created by autolock, kept, rotated on request, and removed without autolock', async () => {
    const { api } = await openApi(cluster());
    const key = async () => (await api.getUnlockKey()).unlockKey;
    assert.equal(await key(), '');
    await api.updateCluster(request(true));
    const first = await key();
    assert.match(first, /^SWMKEY-1-/);
    await api.updateCluster(request(true));
    assert.equal(await key(), first);
    const { spec: _none, ...rotation } = request(true, true);
    await api.updateCluster(rotation);
    assert.notEqual(await key(), first);
    assert.match(await key(), /^SWMKEY-1-/);
    await api.updateCluster(request(false));
    assert.equal(await key(), '');
  });

  it('cannot be rotated without autolock', async () => {
    const { api, store } = await openApi(cluster());
    await assertRefused(
      store,
      () => api.updateCluster(request(false, true)),
      'FAILED_PRECONDITION',
      /no unlock key to rotate: autolock is off/,
    );
  });

  it('is not returned with the cluster', async () => {
    const { api } = await openApi(cluster());
    const shown = JSON.stringify([await api.updateCluster(request(true)), await api.getCluster()]);
    assert.ok(!shown.includes((await api.getUnlockKey()).unlockKey));
    assert.doesNotMatch(shown, /private key|SWMKEY/);
  });

  it('is not created if autolock is not a boolean', async () => {
    const { api, store } = await openApi(cluster());
    await assertRefused(
      store,
      () => api.updateCluster(request('maybe' as unknown as boolean)),
      'INVALID_ARGUMENT',
      /autolock must be true or false/,
    );
  });
});
