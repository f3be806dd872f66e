import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { TrackedConnection } from '../../../../agent/network/connections/core/conntrack-codec.ts';
import {
  closedPorts,
  endedConnections,
  fewestScans,
  NO_STALE_TARGETS,
  orphanConnections,
  staleFilters,
  UDP,
} from '../../../../agent/network/connections/core/stale-connections.ts';
import { planMesh } from '../../../../agent/network/mesh/core/mesh-plan.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import type { PortConfig } from '../../../../lib/domain/objects.ts';

const TASK = '10.1.0.5';

function stateWith(...ports: readonly Partial<PortConfig>[]): NetworkState {
  const all = ports.map(
    (port): PortConfig => ({
      protocol: 'udp',
      targetPort: 53,
      publishedPort: 8053,
      publishMode: 'ingress',
      ...port,
    }),
  );
  return {
    peers: [],
    networks: [
      {
        kind: 'network',
        id: 'ingress',
        name: 'ingress',
        subnet: '10.1.0.0/24',
        internal: false,
        ingress: true,
      },
    ],
    balancers: [{ kind: 'balancer', id: 's', name: 'dns', mode: 'vip', vips: [], ports: all }],
    backends: [
      {
        kind: 'backend',
        id: 't',
        serviceId: 's',
        nodeId: 'n1',
        taskName: 'dns.1.t',
        ready: true,
        attachments: [{ networkId: 'ingress', address: TASK, aliases: [] }],
      },
    ],
  };
}

function flow(originalPort: number, originalAddress = '192.0.2.1', protocol = UDP): TrackedConnection {
  return {
    replyAddress: TASK,
    originalAddress,
    originalPort,
    clientAddress: '192.0.2.7',
    protocol,
    isUnanswered: false,
    identity: [],
  };
}

describe('UDP connections through a published port', () => {
  const plan = (...ports: readonly Partial<PortConfig>[]) =>
    planMesh(stateWith(...ports), { nodeId: 'n1', dataPathPort: 4789 });
  const endedWith = (...ports: readonly Partial<PortConfig>[]) => {
    const closed = closedPorts(plan({}), plan(...ports));
    const found = [flow(8053), flow(8054), flow(8053, TASK), flow(8053, '192.0.2.1', 6)];
    return endedConnections(found, { ...NO_STALE_TARGETS, closed });
  };

  it('end when the port is closed or has another target port', () => {
    assert.deepEqual(endedWith(), [flow(8053)]);
    assert.deepEqual(endedWith({ targetPort: 54 }), [flow(8053)]);
    assert.deepEqual(endedWith({ publishedPort: 8055 }), [flow(8053)]);
  });

  it('continue while the port has the same target', () => {
    assert.deepEqual(endedWith({}), []);
    assert.deepEqual(endedWith({}, { publishedPort: 8054 }), []);
  });
});

describe('UDP connections that a starting daemon finds', () => {
  const { balancers, ...rest } = stateWith({});
  const vip = (address: string) => [{ networkId: 'ingress', address }];
  const [own = assert.fail()] = balancers;
  const other = {
    ...own,
    id: 'other',
    vips: vip('10.1.0.3'),
    ports: stateWith({ publishedPort: 8054 }).balancers[0]?.ports ?? [],
  };
  const state = { ...rest, balancers: [{ ...own, vips: vip('10.1.0.2') }, other] };

  it('end if the task is of another service than the client asked for', () => {
    const strays = [flow(53, '10.1.0.3'), flow(53, '10.1.0.99'), flow(8054), flow(9000)];
    const kept = [flow(53, '10.1.0.2'), flow(8053), flow(53, TASK)];
    assert.deepEqual(orphanConnections([...strays, ...kept], state), strays);
  });
});

describe('UDP connections that a task began', () => {
  const outgoing = (clientAddress: string) => ({ ...flow(53), replyAddress: '192.0.2.1', clientAddress });
  const found = [outgoing(TASK), outgoing('10.1.0.6')];

  it('end with the task, also while the daemon was stopped', () => {
    assert.deepEqual(endedConnections(found, { ...NO_STALE_TARGETS, gone: new Set([TASK]) }), [found[0]]);
    assert.deepEqual(endedConnections(found, { ...NO_STALE_TARGETS, unready: new Set([TASK]) }), []);
    assert.deepEqual(orphanConnections(found, stateWith()), [found[1]]);
  });
});

describe('the scans of the tracked connections', () => {
  const any = { family: null, replyAddress: null, protocol: null, originalPort: null };
  const filters = ['10.0.0.2', '10.0.0.3', '10.0.0.4'].map((replyAddress) => ({ ...any, replyAddress }));

  it('are one for all connections if the kernel has few, and one for each filter if it has many', () => {
    assert.deepEqual(fewestScans(filters, 20), [any]);
    assert.deepEqual(fewestScans(filters, 50_000), filters);
    assert.deepEqual(fewestScans(filters.slice(0, 1), 0), filters.slice(0, 1));
  });

  it('name no IPv6 address, which some kernels compare the wrong way round', () => {
    const gone = new Set(['10.0.0.2', 'fd00::2', 'fd00::3']);
    const ofAllProtocols = staleFilters({ ...NO_STALE_TARGETS, gone }).filter(
      ({ protocol }) => protocol === null,
    );
    assert.deepEqual(ofAllProtocols, [filters[0], { ...any, family: 'ip6' }]);
    assert.deepEqual(staleFilters({ ...NO_STALE_TARGETS, unready: new Set(['fd00::2']) }), [
      { ...any, family: 'ip6', protocol: UDP },
    ]);
  });
});
