import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { chooseAddress, type UsedAddress } from '../../../../agent/network/local/core/address-choice.ts';
import { mergeNetworkState } from '../../../../agent/network/local/core/merge-network-state.ts';
import { type NetworkInputs, planLocalNetwork } from '../../../../agent/network/local/core/network-rules.ts';
import type { BackendItem, NetworkItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import type { Network, NetworkSpec } from '../../../../lib/domain/objects.ts';
import {
  blockContains,
  blocksOverlap,
  parseAddress,
  parseBlock,
} from '../../../../lib/network/ip-address.ts';
import { networkSpec } from '../../../samples/network.ts';

const NOTHING: NetworkInputs = { own: [], cluster: [], hostRoutes: [] };

const specOf = (changes: Partial<NetworkSpec> = {}) => networkSpec({ driver: 'bridge', ...changes });

function plan(changes: Partial<NetworkSpec>, inputs = NOTHING, id = '5'.repeat(64)): Network {
  return planLocalNetwork(specOf(changes), inputs, { id, nowMs: 7 });
}

function clusterItem(name: string, subnet: string): NetworkItem {
  return { kind: 'network', id: `id-${name}`, name, subnet, internal: false, ingress: false };
}

describe('a new local network', () => {
  it('uses the first subnet that does not overlap networks of the node or the swarm', () => {
    const inputs = {
      own: [plan({})],
      cluster: [clusterItem('wide', '172.19.4.0/24')],
      hostRoutes: [{ destination: '172.20.0.1/32', link: 'eth0' }],
    };
    assert.equal(plan({ name: 'm' }, inputs).subnet, '172.21.0.0/16');
  });

  it('never overlaps another local network, and fails if all subnets are in use', () => {
    const own: Network[] = [];
    const next = () =>
      plan({ name: `n${own.length}` }, { ...NOTHING, own }, String(own.length).padStart(64, '0'));
    while (own.length < 30) own.push(next());
    const blocks = own.map(({ subnet }) => parseBlock(subnet));
    for (const [place, block] of blocks.entries()) {
      for (const other of blocks.slice(0, place)) {
        assert.ok(block !== undefined && other !== undefined && !blocksOverlap(block, other));
      }
    }
    assert.throws(next, /all 30 subnets of the node's pools are in use/);
  });

  it('has an IPv6 subnet if requested', () => {
    assert.equal(
      plan({ ipv6: true }, NOTHING, `0123456789abcdef${'0'.repeat(48)}`).subnet6,
      'fd01:2345:6789:abcd::/64',
    );
    assert.equal(plan({ subnet6: 'fd00:1::/64' }).subnet6, 'fd00:1::/64');
    assert.equal(plan({}).subnet6, undefined);
  });

  const refusals: readonly (readonly [Partial<NetworkSpec>, RegExp])[] = [
    [{ name: 'bridge' }, /is built in/],
    [{ name: 'own' }, /already exists/],
    [{ name: 'Own' }, /named own already exists .*not case-sensitive/],
    [{ name: 'Bridge' }, /is built in/],
    [{ name: 'wide' }, /the swarm already has a network named wide/],
    [{ name: 'WIDE' }, /the swarm already has a network named wide/],
    [{ subnet: '10.9.0.0/16' }, /overlaps network wide of the swarm/],
    [{ subnet: '192.0.2.0/24' }, /overlaps a route of the node on eth1/],
    [{ subnet: '10.1.0.1/24' }, /has host bits set/],
    [{ gateway: '10.1.0.1' }, /--gateway needs a --subnet/],
    [{ subnet: '10.1.0.0/24', gateway: '10.1.1.1' }, /outside of the subnet/],
    [{ subnet: '10.1.0.0/24', ipRange: '10.1.0.0/16' }, /outside of the subnet/],
    [{ subnet: '10.1.0.0/24', auxAddresses: { printer: '10.2.0.1' } }, /auxiliary address printer/],
    [{ subnet6: 'fd00::/100' }, /between \/8 and \/96/],
    [{ subnet6: 'fd00::1/64' }, /has host bits set/],
    [{ ingress: true }, /ingress network must belong to the swarm/],
    [{ encrypted: true }, /no traffic between nodes to encrypt/],
    [{ driver: 'overlay' }, /cannot create a network with driver/],
    [{ options: { mtu: '9000' } }, /unknown option mtu/],
    [{ driver: 'macvlan', subnet: '10.1.0.0/24' }, /the parent device is missing/],
    [{ driver: 'macvlan', options: { parent: 'eth0' } }, /the subnet of the parent's network is missing/],
    [
      { driver: 'macvlan', subnet: '10.1.0.0/24', options: { parent: 'eth0', macvlan_mode: 'l3' } },
      /macvlan_mode/,
    ],
  ];
  for (const [changes, message] of refusals) {
    it(`is refused: ${JSON.stringify(changes)}`, () => {
      const inputs = {
        own: [plan({ name: 'own' })],
        cluster: [clusterItem('wide', '10.9.8.0/24')],
        hostRoutes: [{ destination: '192.0.2.128/25', link: 'eth1' }],
      };
      assert.throws(() => plan(changes, inputs), message);
    });
  }
});

describe('an address in a local network', () => {
  const small = plan({ subnet: '10.1.0.0/29', gateway: '10.1.0.6', auxAddresses: { printer: '10.1.0.2' } });

  it('is never reserved or in use', async () => {
    const actions = fc.array(fc.record({ give: fc.boolean(), place: fc.nat(7) }), { maxLength: 40 });
    await fc.assert(
      fc.property(actions, (steps) => {
        let used: readonly UsedAddress[] = [];
        let last = '';
        for (const { give, place } of steps) {
          if (!give) {
            used = used.filter((_, index) => index !== place);
          } else if (used.length === 4) {
            assert.throws(
              () => chooseAddress(small, used, {}, last),
              /network n has no free address in .* \(4 used by containers\)/,
            );
          } else {
            const { address } = chooseAddress(small, used, {}, last);
            assert.ok(['10.1.0.1', '10.1.0.3', '10.1.0.4', '10.1.0.5'].includes(address), address);
            assert.equal(
              used.some((one) => one.address === address),
              false,
            );
            used = [...used, { address, holder: 'c' }];
            last = address;
          }
        }
      }),
    );
  });

  it('is found while one is free, and not immediately reused', () => {
    let used: readonly UsedAddress[] = [];
    const given: string[] = [];
    for (let round = 0; round < 4; round++) {
      const { address } = chooseAddress(small, used, {}, given.at(-1) ?? '');
      given.push(address);
      used = [{ address, holder: 'c' }];
    }
    assert.equal(new Set(given).size, 4);
    used = given.map((address) => ({ address, holder: 'c' }));
    assert.throws(
      () => chooseAddress(small, used, {}, ''),
      /network n has no free address in .* \(4 used by containers\)/,
    );
  });

  it('is in the configured range', () => {
    const ranged = plan({ subnet: '10.1.0.0/24', ipRange: '10.1.0.128/30' });
    const range = parseBlock('10.1.0.128/30');
    let used: readonly UsedAddress[] = [];
    for (let count = 0; count < 4; count++) {
      const { address } = chooseAddress(ranged, used, {}, '');
      assert.ok(range !== undefined && blockContains(range, parseAddress(address) ?? 0));
      used = [...used, { address, holder: 'c' }];
    }
    assert.throws(() => chooseAddress(ranged, used, {}, ''), /no free address in 10\.1\.0\.128\/30/);
  });

  it('is the requested one, or refused with the name of its container', () => {
    assert.deepEqual(chooseAddress(small, [], { address: '10.1.0.4' }, ''), { address: '10.1.0.4' });
    const used = [{ address: '10.1.0.4', holder: 'db' }];
    assert.throws(() => chooseAddress(small, used, { address: '10.1.0.4' }, ''), /in use by container db/);
    for (const kept of ['10.1.0.0', '10.1.0.7', '10.1.0.6', '10.1.0.2'])
      assert.throws(() => chooseAddress(small, [], { address: kept }, ''), /is reserved/);
    assert.throws(() => chooseAddress(small, [], { address: '10.2.0.4' }, ''), /is not in network n/);
    assert.throws(() => chooseAddress(small, [], { address6: 'fd00::5' }, ''), /has no IPv6/);
  });

  it('includes the corresponding IPv6 address', () => {
    const six = plan({ subnet: '10.1.0.0/24', subnet6: 'fd00::/64' });
    assert.deepEqual(chooseAddress(six, [], {}, ''), { address: '10.1.0.2', address6: 'fd00::a01:2' });
    const wanted = { address6: 'fd00::99' };
    assert.equal(chooseAddress(six, [], wanted, '').address6, 'fd00::99');
    const used = [{ address: '10.1.0.9', address6: 'fd00::99', holder: 'db' }];
    assert.throws(() => chooseAddress(six, used, wanted, ''), /in use by container db/);
  });

  it('never includes an IPv6 address that another container has chosen', () => {
    const six = plan({ subnet: '10.1.0.0/24', subnet6: 'fd00::/64' });
    const used = [{ address: '10.1.0.9', address6: 'fd00::a01:2', holder: 'db' }];
    assert.deepEqual(chooseAddress(six, used, {}, ''), { address: '10.1.0.3', address6: 'fd00::a01:3' });
    assert.throws(() => chooseAddress(six, used, { address: '10.1.0.2' }, ''), /in use by container db/);
  });
});

describe('the network state of a node', () => {
  const task: BackendItem = {
    kind: 'backend',
    id: 'task',
    serviceId: 's',
    nodeId: 'me',
    taskName: 'web.1',
    attachments: [],
    ready: true,
  };
  const networkState: NetworkState = {
    peers: [],
    balancers: [],
    networks: [clusterItem('wide', '10.0.1.0/24')],
    backends: [
      task,
      { ...task, id: 'c-old', serviceId: '', taskName: 'gone' },
      { ...task, id: 'c-far', serviceId: '', nodeId: 'other', taskName: 'far' },
    ],
  };
  const attachment = (networkId: string) => ({ networkId, address: '10.0.1.9', aliases: ['a'] });
  const merge = (
    networks: readonly Network[],
    containers: Parameters<typeof mergeNetworkState>[1]['containers'],
  ) =>
    mergeNetworkState(networkState, {
      nodeId: 'me',
      networks,
      containers,
      isContainerId: (id) => id.startsWith('c-'),
    });

  it('contains local networks and containers, and the containers of other nodes from the managers', () => {
    const own = plan({ name: 'own', internal: true });
    const merged = merge([own], [{ id: 'c-new', name: 'new', attachments: [attachment(own.id)] }]);
    assert.deepEqual(merged.networks.at(-1), {
      kind: 'network',
      id: own.id,
      name: 'own',
      subnet: own.subnet,
      internal: true,
      ingress: false,
      local: true,
    });
    assert.deepEqual(
      merged.backends.map(({ id, nodeId, ready }) => [id, nodeId, ready]),
      [
        ['task', 'me', true],
        ['c-far', 'other', true],
        ['c-new', 'me', true],
      ],
    );
  });

  it('does not contain macvlan networks, as their packets bypass the node', () => {
    const lan = plan({ name: 'lan', driver: 'macvlan', subnet: '10.7.0.0/24', options: { parent: 'eth0' } });
    assert.deepEqual(merge([lan], []).networks, networkState.networks);
  });

  it('does not contain a local network that overlaps a new one of the swarm', () => {
    const own = plan({ name: 'own', subnet: '10.0.0.0/16' });
    const merged = merge(
      [own],
      [{ id: 'c-new', name: 'new', attachments: [attachment(own.id), attachment('id-wide')] }],
    );
    assert.deepEqual(merged.networks, networkState.networks);
    assert.deepEqual(merged.backends.at(-1)?.attachments, [attachment('id-wide')]);
  });
});
