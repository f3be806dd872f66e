import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { usableNetworks } from '../../../agent/network/core/usable-networks.ts';
import { backendsWithNewSubnets } from '../../../agent/network/link/core/task-link.ts';
import type { BackendItem, NetworkItem, NetworkState } from '../../../lib/domain/assignment.ts';

const network = (id: string, rest: Partial<NetworkItem>): NetworkItem => ({
  kind: 'network',
  id,
  name: id,
  subnet: '',
  internal: false,
  ingress: false,
  ...rest,
});
const backend = (id: string, nodeId: string, networkId: string): BackendItem => ({
  kind: 'backend',
  id,
  serviceId: '',
  nodeId,
  taskName: id,
  attachments: [{ networkId, address: '10.1.0.2', aliases: [] }],
  ready: true,
});
const networkState = (
  networks: readonly NetworkItem[],
  backends: readonly BackendItem[] = [],
): NetworkState => ({ peers: [], networks, balancers: [], backends });

describe('the networks of a network state', () => {
  it('have subnets in canonical form', () => {
    const { networks, problems } = usableNetworks(
      networkState([
        network('a', { subnet: '10.1.0.7/24', subnet6: 'FD01:0::9/64', moreSubnets: ['10.1.1.1/24'] }),
      ]),
    );
    assert.deepEqual(problems, []);
    assert.deepEqual(networks, [
      network('a', { subnet: '10.1.0.0/24', subnet6: 'fd01::/64', moreSubnets: ['10.1.1.0/24'] }),
    ]);
  });

  it('lose invalid subnets and those that overlap an earlier network, which are reported', () => {
    const { networks, problems } = usableNetworks(
      networkState([
        network('a', { subnet: '10.1.0.0/24', subnet6: 'fd01::/64' }),
        network('b', {
          subnet: '10.2.0.0/24',
          subnet6: 'fd01::/96',
          moreSubnets: ['10.1.0.0/16', '10.3.0.0/24'],
        }),
        network('c', { subnet: '10.4.0.0/24', subnet6: 'fd04::/112' }),
        network('d', { subnet: '10.3.0.0/25' }),
      ]),
    );
    assert.deepEqual(
      networks.map(({ id, subnet6, moreSubnets }) => [id, subnet6, moreSubnets]),
      [
        ['a', 'fd01::/64', undefined],
        ['b', undefined, ['10.3.0.0/24']],
        ['c', undefined, undefined],
      ],
    );
    assert.equal(problems.length, 4);
    assert.ok(problems.every((problem) => /network [bcd] /.test(problem)));
  });

  it('get new subnets in running containers of this node, and after a restart all additional ones', () => {
    const small = networkState([
      network('a', { subnet: '10.1.0.0/24' }),
      network('b', { subnet: '10.2.0.0/24' }),
    ]);
    const backends = [backend('x', 'n1', 'a'), backend('y', 'n2', 'a'), backend('z', 'n1', 'b')];
    const grown = networkState(
      [
        network('a', { subnet: '10.1.0.0/24', moreSubnets: ['10.9.0.0/24'] }),
        network('b', { subnet: '10.2.0.0/24' }),
      ],
      backends,
    );
    const ids = (before: NetworkState | null, after: NetworkState) =>
      backendsWithNewSubnets(before, after, 'n1').map(({ id }) => id);
    assert.deepEqual(ids(small, grown), ['x']);
    assert.deepEqual(ids(null, grown), ['x']);
    assert.deepEqual(ids(grown, grown), []);
    assert.deepEqual(ids(null, { ...small, backends }), []);
    // Containers on a new network start with all its subnets.
    assert.deepEqual(ids(networkState([]), grown), []);
  });
});
