import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NetworkSpec, StoreObject, Task } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { isSoonUnused } from '../../../../manager/rules/check/users.ts';
import {
  attachRule,
  detachRule,
  pruneAttachmentsRule,
} from '../../../../manager/rules/networks/fixed-addresses.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { attachment, CLUSTER_6, network6, on } from '../../allocator/network-samples.ts';
import { assertRefused, CLUSTER, openApi } from '../../api/api-store.ts';
import {
  counter,
  NOW_MS,
  network,
  node,
  service,
  serviceSpec,
  task,
  viewOf,
} from '../../api/cluster-samples.ts';

const ATTACHABLE = network('open', { attachable: true, subnet: '10.7.0.0/24' }, '10.7.0.0/24');
const SEALED = network('sealed', { attachable: true, encrypted: true }, '10.9.0.0/24');
const SIX = {
  ...network('six', { ipv6: true, attachable: true, subnet: '10.8.0.0/24' }, '10.8.0.0/24'),
  subnet6: 'fd12:3456:789a::/64',
};

describe('the subnets of a new network', () => {
  const spec = (changes: Partial<NetworkSpec>) => network('new', changes).spec;
  const routed = node('w3', {
    description: { hostname: 'web3', hostRoutes: ['172.17.0.0/16', 'fd09::/48'] },
  });
  const grown = { ...network('grown', {}, '10.20.0.0/24'), moreSubnets: ['10.20.9.0/24'] };
  const refused: readonly (readonly [string, Partial<NetworkSpec>, RegExp])[] = [
    ['a route of a node', { subnet: '172.17.4.0/24' }, /overlaps the route 172\.17\.0\.0\/16 of node "web3"/],
    ['an IPv6 route', { ipv6: true, subnet6: 'fd09:0:0:4::/64' }, /the route fd09::\/48 of node "web3"/],
    ['an additional subnet of a network', { subnet: '10.20.8.0/23' }, /network "grown" \(10\.20\.9\.0\/24\)/],
    ['an IPv6 subnet', { ipv6: true, subnet6: 'fd12:3456::/32' }, /network "six" \(fd12:3456:789a::\/64\)/],
    ['the address of a node', { subnet: '192.168.5.0/24' }, /the address 192\.168\.5\.1 of node "m1"/],
  ];
  for (const [title, change, reason] of refused) {
    it(`must not overlap ${title}`, async () => {
      const { api, store } = await openApi(...CLUSTER, SIX, grown, routed);
      await assertRefused(
        store,
        () => api.createNetwork({ spec: spec(change) }),
        'FAILED_PRECONDITION',
        reason,
      );
    });
  }
  it('need an address pool if IPv6 has no explicit subnet', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const create = () => api.createNetwork({ spec: spec({ ipv6: true }) });
    await assertRefused(store, create, 'FAILED_PRECONDITION', /has no IPv6 address pool/);
    const withPool = await openApi(CLUSTER_6, ...CLUSTER.filter(({ kind }) => kind !== 'cluster'));
    assert.equal((await withPool.api.createNetwork({ spec: spec({ ipv6: true }) })).spec.ipv6, true);
  });
});

describe('a network in use by containers', () => {
  it('cannot be removed, and the error names the containers and their nodes', async () => {
    const { api, store } = await openApi(...CLUSTER, ATTACHABLE);
    const box = attachment('box', { networkId: 'open', nodeId: 'w1', address: '10.7.0.2' });
    await store.update(() => [{ kind: 'put', object: box }]);
    const remove = () => api.removeNetwork({ reference: 'open' });
    await assertRefused(store, remove, 'FAILED_PRECONDITION', /in use by container "box" on node "w1"$/);
    await store.update(() => [{ kind: 'remove', objectKind: 'attachment', id: box.id }]);
    await remove();
  });
});

describe('isSoonUnused', () => {
  it('returns whether all remaining users of a network are tasks that end', async () => {
    const inNetwork = (id: string, changes: Partial<Task>) =>
      task(id, 'web', 'RUNNING', {
        attachments: [{ networkId: 'open', address: '10.7.0.3', aliases: [] }],
        ...changes,
      });
    const isLeft = async (...objects: readonly StoreObject[]) => {
      const { store } = await openApi(...CLUSTER, ATTACHABLE, ...objects);
      return isSoonUnused(store.view(), store.view().networks.get('open') ?? assert.fail());
    };
    assert.equal(await isLeft(), false);
    assert.equal(await isLeft(inNetwork('t1', {})), true, 'the service was removed');
    assert.equal(await isLeft(service('web'), inNetwork('t1', {})), false);
    assert.equal(await isLeft(service('web'), inNetwork('t1', { desiredState: 'SHUTDOWN' })), true);
    assert.equal(
      await isLeft(service('web', { task: on('open') }), inNetwork('t1', { desiredState: 'SHUTDOWN' })),
      false,
    );
    assert.equal(
      await isLeft(
        inNetwork('t1', {}),
        attachment('box', { networkId: 'open', nodeId: 'w1', address: '10.7.0.2' }),
      ),
      false,
    );
  });
});

describe('networkUse', () => {
  it('returns the used addresses of each subnet, and the services, tasks and containers', async () => {
    const net = { ...network6('net', '10.1.0.0/29', 'fd12::/64'), moreSubnets: ['10.2.0.0/29'] };
    const vips = [{ networkId: 'net', address: '10.1.0.2', address6: 'fd12::a01:2' }];
    const web = service('web', { task: on('net') }, { endpoint: { mode: 'vip', ports: [], vips } });
    const held = (address: string) => ({ attachments: [{ networkId: 'net', address, aliases: [] }] });
    const { api } = await openApi(
      ...CLUSTER,
      net,
      web,
      service('idle', { task: on('net') }),
      service('other'),
      task('t1', 'web', 'RUNNING', { nodeId: 'w1', ...held('10.2.0.2') }),
      task('t2', 'web', 'FAILED', held('10.2.0.3')),
      attachment('box', { nodeId: 'w2', address: '10.1.0.4' }),
    );
    const { subnets, services, users, userCount } = await api.networkUse({ reference: 'net' });
    assert.deepEqual(subnets, [
      { subnet: '10.1.0.0/29', usable: 5, used: 2 },
      { subnet: '10.2.0.0/29', usable: 5, used: 1 },
    ]);
    assert.deepEqual(services, [
      { id: 'web', name: 'web', tasks: 1, vip: '10.1.0.2', vip6: 'fd12::a01:2' },
      { id: 'idle', name: 'idle', tasks: 0 },
    ]);
    assert.equal(userCount, 2);
    assert.deepEqual(
      users.map(({ kind, name, nodeId, address }) => [kind, name, nodeId, address]),
      [
        ['container', 'box', 'w2', '10.1.0.4'],
        ['task', 'web.1.t1', 'w1', '10.2.0.2'],
      ],
    );
  });
});

describe('the fixed addresses of a new service', () => {
  const create = async (target: string, fixed: object) => {
    const { api, store } = await openApi(...CLUSTER, ATTACHABLE, SIX, CLUSTER_6);
    const mode = { kind: 'replicated', replicas: 1 } as const;
    return { store, call: () => api.createService(serviceSpec({ mode, task: on(target, fixed) })) };
  };
  const refused: readonly (readonly [string, string, object, RegExp])[] = [
    ['match the subnet', 'open', { address: '10.9.0.1' }, /10\.9\.0\.1 is not in network "open"/],
    ['exclude the gateway', 'open', { vip: '10.7.0.1' }, /10\.7\.0\.1 of network "open" is reserved/],
    ['are valid', 'open', { address: 'ten' }, /"ten" is not an IPv4 address/],
    ['are refused on the host network', 'host', { address: '10.7.0.9' }, /network "host" does not support/],
    ['need IPv6 in the network', 'open', { address6: 'fd00::1' }, /has no IPv6 addresses/],
    ['for IPv6 match the subnet', 'six', { address6: 'fd99::1' }, /fd99::1 is not in network "six"/],
    [
      'for IPv6 must not belong to an IPv4 address in use',
      'six',
      { vip6: 'fd12:3456:789a::a08:7' },
      /is reserved for the holder of 10\.8\.0\.7/,
    ],
    ['differ from the VIP', 'open', { address: '10.7.0.9', vip: '10.7.0.9' }, /cannot both be 10\.7\.0\.9/],
  ];
  for (const [title, target, fixed, reason] of refused) {
    it(title, async () => {
      const { store, call } = await create(target, fixed);
      await assertRefused(store, call, 'INVALID_ARGUMENT', reason);
    });
  }
  it('are stored in canonical form', async () => {
    const ips = { address: '10.8.0.7', address6: 'FD12:3456:789a:0::0a08:0007', vip6: 'fd12:3456:789A::10' };
    const { call } = await create('six', ips);
    const { spec } = (await call()).service;
    assert.equal(spec.task.networks[0]?.address6, 'fd12:3456:789a::a08:7');
    assert.equal(spec.task.networks[0]?.vip6, 'fd12:3456:789a::10');
  });
});

describe('the attachment rules for containers', () => {
  const request = {
    sessionId: 's',
    containerId: 'box',
    containerName: 'box',
    network: 'open',
    aliases: ['db'],
  };
  const context = () => ({ nowMs: NOW_MS, newId: counter('new') });
  const view = (...more: readonly StoreObject[]) =>
    viewOf(CLUSTER_6, ...CLUSTER.slice(1), ATTACHABLE, SIX, SEALED, ...more);
  const refused: readonly (readonly [string, object, RegExp])[] = [
    ['a network that is not attachable', { network: 'net' }, /network "net": only services may use it/],
    ['the ingress network', { network: 'ingress' }, /only services may use it/],
    ['the host network', { network: 'host' }, /its driver is host, not overlay/],
    ['an unknown network', { network: 'gone' }, /No such network: gone/],
    ['an address outside of the subnet', { address: '10.9.9.9' }, /10\.9\.9\.9 is not in network "open"/],
    ['an invalid alias', { aliases: ['a b'] }, /"a b" is not a DNS name/],
    ['an empty container id', { containerId: '' }, /invalid container ID/],
    ['an encrypted network on a node without WireGuard', { network: 'sealed' }, /this node has no WireGuard/],
    ['the id of a task', { containerId: 't1' }, /its ID t1 is already in use/],
    ['the id of a container on another node', { containerId: 'theirs' }, /its ID theirs is already in use/],
  ];
  for (const [title, change, reason] of refused) {
    it(`refuse ${title}`, () => {
      const present = view(task('t1', 'web', 'RUNNING'), attachment('theirs', { nodeId: 'w2' }));
      assert.throws(
        () => attachRule(present, context(), 'w1', { ...request, ...change }),
        (thrown) => thrown instanceof SkepError && reason.test(thrown.message),
      );
    });
  }

  it('keep the current address unless the container requests another one', () => {
    const held = { ...attachment('box', { networkId: 'open', nodeId: 'w1' }), address: '10.7.0.9' };
    const again = attachRule(view(held), context(), 'w1', request).result;
    assert.deepEqual([again.id, again.address, again.aliases], ['a-box', '10.7.0.9', ['db']]);
    const other = attachRule(view(held), context(), 'w1', { ...request, address: '10.7.0.40' }).result;
    assert.deepEqual([other.id, other.address, other.wantedAddress], ['a-box', '', '10.7.0.40']);
  });

  it('detach containers from one network or all, only on the same node', () => {
    const ids = (outcome: { readonly changes: readonly unknown[] }) =>
      outcome.changes.map((one) => (one as { id: string }).id);
    const present: StoreView = view(
      attachment('box', { networkId: 'open', nodeId: 'w1' }),
      attachment('box', { networkId: 'six', nodeId: 'w1', id: 'second' }),
      attachment('bag', { networkId: 'open', nodeId: 'w1' }),
      attachment('far', { networkId: 'open', nodeId: 'w2' }),
    );
    assert.deepEqual(ids(detachRule(present, 'w1', { containerId: 'box', networkId: 'six' })), ['second']);
    assert.deepEqual(ids(detachRule(present, 'w1', { containerId: 'box', networkId: '' })), [
      'a-box',
      'second',
    ]);
    assert.deepEqual(ids(detachRule(present, 'w1', { containerId: 'far', networkId: '' })), []);
    assert.deepEqual(ids(pruneAttachmentsRule(present, 'w1', ['bag'])), ['a-box', 'second']);
  });
});
