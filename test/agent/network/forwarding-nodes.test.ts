import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forwardsPackets } from '../../../agent/network/reach/core/peer-rounds.ts';
import type { PortConfig } from '../../../lib/domain/objects.ts';

const PORT: PortConfig = { protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' };
const backends = [{ nodeId: 'worker' }];

describe('the forward chain of a node', () => {
  it('does not matter if the node only passes web requests to others', () => {
    for (const ports of [[], [{ ...PORT, publishMode: 'host' }]] as const)
      assert.equal(forwardsPackets({ backends, balancers: [{ ports }] }, 'edge'), false);
  });

  it('matters for its tasks and for the routing mesh', () => {
    assert.equal(forwardsPackets({ backends, balancers: [] }, 'worker'), true);
    for (const balancer of [{ ports: [PORT] }, { ports: [], privatePorts: [PORT] }])
      assert.equal(forwardsPackets({ backends, balancers: [balancer] }, 'edge'), true);
  });
});
