import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { MESH_FAMILIES } from '../../../../agent/network/mesh/core/mesh-family.ts';
import { replacementPlan } from '../../../../agent/network/mesh/core/mesh-listing.ts';
import {
  ELEMENT_NAMES,
  type ElementName,
  emptyElements,
  type FamilyPlan,
  type MeshElements,
  planMesh,
} from '../../../../agent/network/mesh/core/mesh-plan.ts';
import {
  elementDifference,
  meshChains,
  meshRevision,
  renderDifference,
  renderTable,
} from '../../../../agent/network/mesh/core/mesh-ruleset.ts';
import { attemptsIn, tableSize } from '../../../../agent/network/mesh/core/mesh-shares.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import type { PortConfig } from '../../../../lib/domain/objects.ts';
import { rangeContains } from '../../../../lib/network/port-access.ts';
import { networkStateArbitrary } from '../network-state-arbitrary.ts';

const INGRESS = { id: 'ingress', name: 'ingress', subnet: '10.1.0.0/24', internal: false, ingress: true };
const FACTS = { nodeId: 'n1', dataPathPort: 4789 };

/**
 * Executes `add` and `delete` lines like nft: an existing element cannot get another value, and a counter cannot be
 * deleted while it is in use.
 */
function execute(elements: MeshElements, script: string): MeshElements {
  const after = emptyElements();
  for (const name of ELEMENT_NAMES) for (const [key, value] of elements[name]) after[name].set(key, value);
  const isReferredTo = (counter: string) =>
    [...after.vip_counters.values(), ...after.port_counters.values()].includes(counter);
  for (const line of script.split('\n').filter((text) => text !== '')) {
    const [, change, counter = ''] = /^(add|delete) counter ip6? skep (\w+)$/.exec(line) ?? [];
    if (change === 'add') {
      after.counters.set(counter, '');
      continue;
    }
    if (change === 'delete') {
      assert.ok(!isReferredTo(counter) && after.counters.delete(counter), `${counter} is in use`);
      continue;
    }
    const [, verb, name, list = ''] = /^(add|delete) element ip6? skep (\w+) \{ (.*) \}$/.exec(line) ?? [];
    const set = after[name as ElementName];
    for (const item of list.split(', ')) {
      const [key = '', value = ''] = item.split(' : ');
      if (verb === 'delete') assert.ok(set.delete(key), `${key} is not in ${name}`);
      else assert.ok(!set.has(key) && set.set(key, value), `${key} is in ${name} already`);
      if (verb === 'add' && /^(vip|port)_counters$/.test(name ?? ''))
        assert.ok(after.counters.has(value), `there is no counter ${value}`);
    }
  }
  return after;
}

describe('the mesh plan', () => {
  it('needs no further changes after the difference to any other plan is applied', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, networkStateArbitrary, (earlier, later) => {
        for (const family of MESH_FAMILIES) {
          const before = planMesh(earlier, FACTS)[family].elements;
          const wanted = planMesh(later, FACTS)[family].elements;
          const after = execute(before, renderDifference(family, elementDifference(before, wanted)));
          assert.deepEqual(after, wanted);
          assert.equal(renderDifference(family, elementDifference(after, wanted)), '');
        }
      }),
    );
  });

  it('sends new connections only to ready tasks', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const { elements } = planMesh(networkState, FACTS).ip;
        const ready = networkState.backends
          .filter((backend) => backend.ready)
          .flatMap((backend) => backend.attachments);
        const addresses = new Set(ready.map(({ address }) => address));
        for (const target of elements.vip_backends.values()) assert.ok(addresses.has(target));
        for (const target of elements.port_backends.values()) {
          assert.ok(addresses.has(target.split(' . ')[0] ?? ''));
        }
      }),
    );
  });

  it('has a task in all buckets of balanced services, and refuses connections to the others', async () => {
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const { elements } = planMesh(networkState, FACTS).ip;
        for (const [vip, verdict] of elements.vips) {
          const size = Number(/^goto vip_(\d+)$/.exec(verdict)?.[1]);
          for (let bucket = 0; bucket < size; bucket++)
            assert.ok(elements.vip_backends.has(`${vip} . ${bucket}`));
        }
        for (const balancer of networkState.balancers) {
          for (const { address } of balancer.vips) {
            assert.notEqual(elements.vips.has(address), elements.idle_vips.has(address));
          }
        }
      }),
    );
  });

  it('opens a port in host mode only on nodes with a ready task, and only to that task', () => {
    const backend = (id: string, nodeId: string, address: string, ready: boolean) =>
      ({
        kind: 'backend',
        id,
        serviceId: 's',
        nodeId,
        taskName: id,
        attachments: [{ networkId: 'in', address, aliases: [] }],
        ready,
      }) as const;
    const networkState: NetworkState = {
      peers: [],
      networks: [
        { kind: 'network', id: 'in', name: 'ingress', subnet: '10.0.0.0/16', internal: false, ingress: true },
      ],
      balancers: [
        {
          kind: 'balancer',
          id: 's',
          name: 'web',
          mode: 'vip',
          vips: [],
          ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'host' }],
        },
      ],
      backends: [
        backend('a', 'n1', '10.0.0.2', true),
        backend('b', 'n2', '10.0.0.3', true),
        backend('c', 'n3', '10.0.0.4', false),
      ],
    };
    const backendsOn = (nodeId: string) => [
      ...planMesh(networkState, { ...FACTS, nodeId }).ip.elements.port_backends.values(),
    ];
    assert.deepEqual(backendsOn('n1'), ['10.0.0.2 . 80']);
    assert.deepEqual(backendsOn('n2'), ['10.0.0.3 . 80']);
    assert.deepEqual(backendsOn('n3'), []);
    assert.equal(planMesh(networkState, { ...FACTS, nodeId: 'n3' }).ip.elements.idle_ports.size, 0);
  });

  it('distributes connections evenly for up to 32 tasks, and within 1/30 for more', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 2_000 }), (tasks) => {
        const size = tableSize(tasks);
        let [missed, first, last] = [1, 0, 0];
        for (const buckets of attemptsIn(size)) {
          first += missed / buckets;
          if (buckets >= tasks) last += missed / buckets;
          missed *= Math.max(0, 1 - tasks / buckets);
        }
        assert.equal(missed, 0);
        assert.ok(first <= last * (tasks <= 32 ? 1 : 31 / 30), `${size} buckets for ${tasks} tasks`);
        assert.ok(
          meshChains({ family: 'ip', router: null, dataPathPort: 4789, elements: emptyElements() }).has(
            `vip_${size}`,
          ),
        );
      }),
    );
  });

  it('has the same rules for any services, but others for another router address', async () => {
    const plan = {
      family: 'ip',
      router: '10.255.0.1',
      dataPathPort: 4789,
      elements: emptyElements(),
    } as const;
    await fc.assert(
      fc.property(networkStateArbitrary, (networkState) => {
        const { elements } = planMesh(networkState, FACTS).ip;
        assert.equal(meshRevision({ ...plan, elements }), meshRevision(plan));
      }),
    );
    assert.notEqual(meshRevision({ ...plan, router: '10.255.0.2' }), meshRevision(plan));
  });

  it('connects all subnets of a network, and marks internal ones', () => {
    const networks = [
      {
        subnet: '10.1.0.0/24',
        subnet6: 'FD00:0:1::/64',
        moreSubnets: ['10.3.0.0/24'],
        id: 'a',
        internal: true,
      },
      { subnet: '10.2.0.0/24', id: 'b', internal: false, local: true },
      // This subnet overlaps an earlier one, which the kernel would refuse.
      { subnet: '10.3.0.128/25', subnet6: 'nonsense', id: 'c', internal: false },
    ].map((network) => ({ ...network, kind: 'network' as const, name: network.id, ingress: false }));
    const { ip, ip6 } = planMesh({ peers: [], networks, balancers: [], backends: [] }, FACTS);
    assert.deepEqual([...ip.elements.same_network.keys()].sort(), [
      '10.1.0.0/24 . 10.1.0.0/24',
      '10.1.0.0/24 . 10.3.0.0/24',
      '10.2.0.0/24 . 10.2.0.0/24',
      '10.3.0.0/24 . 10.1.0.0/24',
      '10.3.0.0/24 . 10.3.0.0/24',
    ]);
    assert.deepEqual([...ip.elements.internal_subnets.keys()].sort(), ['10.1.0.0/24', '10.3.0.0/24']);
    assert.deepEqual([...ip6.elements.same_network.keys()], ['fd00:0:1::/64 . fd00:0:1::/64']);
  });

  it('forwards a port of the node to a standalone container, optionally on one address', () => {
    const port = { protocol: 'tcp', hostPort: 80, address: '169.254.16.5', containerPort: 8000 } as const;
    const nothing: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };
    const { elements } = planMesh(nothing, FACTS, [
      { ...port, hostAddress: '' },
      { ...port, protocol: 'udp', hostAddress: '10.0.0.1' },
    ]).ip;
    assert.deepEqual([...elements.local_ports], [['6 . 80', '169.254.16.5 . 8000']]);
    assert.deepEqual([...elements.local_ports_at], [['10.0.0.1 . 17 . 80', '169.254.16.5 . 8000']]);
    assert.deepEqual([...elements.hairpin.keys()], ['169.254.16.5 . 169.254.16.5']);
  });

  it('has a counter for each service with connections, and keeps its value in a new table', () => {
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' } as const;
    const service = (id: string, ports: readonly PortConfig[]) =>
      ({ kind: 'balancer', id, name: id, mode: 'dnsrr', vips: [], ports }) as const;
    const networkState: NetworkState = {
      ...{ peers: [], backends: [] },
      networks: [{ ...INGRESS, kind: 'network' }],
      balancers: [
        service('web', [port]),
        service('new', [{ ...port, publishedPort: 81 }]),
        service('quiet', []),
      ],
    };
    const { ip } = planMesh(networkState, FACTS);
    assert.deepEqual([...ip.elements.counters.keys()], ['service_web', 'service_new']);
    const listing = '{"nftables":[{"counter":{"name":"service_web","packets":7,"bytes":420}}]}';
    const script = renderTable(replacementPlan(listing, ip)).split('\n');
    assert.deepEqual(
      script.filter((line) => line.startsWith('add counter')),
      ['add counter ip skep service_web { packets 7 bytes 0 }', 'add counter ip skep service_new'],
    );
  });

  it('opens a private port at the anchor address of a Droplet only if it names that', () => {
    const [below, anchor, above] = ['10.18.255.255', '10.19.0.5', '10.20.0.0'];
    const openAt = (...addresses: readonly string[]) => {
      const port = { protocol: 'tcp', publishedPort: 80, targetPort: 80, publishMode: 'ingress' } as const;
      const privatePorts = [{ ...port, access: { addresses, clients: [] } }];
      const networkState: NetworkState = {
        ...{ peers: [], backends: [], networks: [{ ...INGRESS, kind: 'network' }] },
        balancers: [
          { kind: 'balancer', id: 'db', name: 'db', mode: 'vip', vips: [], ports: [], privatePorts },
        ],
      };
      const { elements } = planMesh(networkState, { ...FACTS, anchorSubnet: '10.19.0.0/16' }).ip;
      const ranges = [...elements.port_addresses.keys()].map((key) => key.replace('6 . 80 . ', ''));
      return [below, anchor, above].filter((address) =>
        ranges.some((range) => rangeContains(range, address)),
      );
    };
    assert.deepEqual(openAt('10.0.0.0/8'), [below, above]);
    assert.deepEqual(openAt('10.0.0.0/8', anchor), [below, anchor, above]);
    assert.deepEqual(openAt('10.19.0.0/16'), [anchor]);
  });

  it('does not change packets to the data path port without a swarm', () => {
    const rulesOf = (dataPathPort: number) =>
      [
        ...meshChains({ family: 'ip', router: null, dataPathPort, elements: emptyElements() }).values(),
      ].flatMap(({ rules }) => rules);
    assert.ok(rulesOf(4789).some((rule) => rule.includes('notrack')));
    assert.ok(!rulesOf(0).some((rule) => rule.includes('notrack') || rule.includes('data_paths')));
  });

  it('keeps one connection tracking zone after an upgrade from the first version, so that connections remain', () => {
    const plan = { family: 'ip', router: null, dataPathPort: 4789, elements: emptyElements() } as const;
    const setsZones = (built: FamilyPlan) => renderTable(built).includes('zone set');
    assert.ok(setsZones(replacementPlan('{"rule":{"expr":[{"ct":{"key":"zone","dir":"original"}}]}}', plan)));
    assert.ok(!setsZones(replacementPlan('{"rule":{"expr":[{"ct":{"key":"mark"}}]}}', plan)));
  });
});
