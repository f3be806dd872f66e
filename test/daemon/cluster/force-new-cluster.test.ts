import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forceNewCluster } from '../../../daemon/cluster/force-new-cluster.ts';
import type { MembershipContext } from '../../../daemon/cluster/membership-context.ts';
import type { NodeState } from '../../../daemon/cluster/node-state.ts';
import type { SwarmInitRequest } from '../../../proto/messages.ts';

function forceOn(state: Pick<NodeState, 'role' | 'raftId' | 'storeAddress'>): Promise<unknown> {
  return forceNewCluster({ active: { state } } as MembershipContext, {} as SwarmInitRequest);
}

describe('--force-new-cluster', () => {
  it('refers a manager that uses etcd to etcdctl', async () => {
    const refused = forceOn({ role: 'manager', raftId: 0, storeAddress: 'etcd://192.0.2.1:2379' });
    await assert.rejects(refused, { code: 'FAILED_PRECONDITION', help: /etcdctl/ });
  });

  it('is refused on a worker, and on a manager that has not been admitted', async () => {
    for (const role of ['worker', 'manager'] as const) {
      await assert.rejects(forceOn({ role, raftId: 0, storeAddress: '' }), /it is not a manager/);
    }
  });
});
