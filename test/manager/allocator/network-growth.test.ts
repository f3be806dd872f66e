import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { decideAllocation, SUBNET_RETENTION_MS } from '../../../manager/allocator/allocation.ts';
import { counter, NOW_MS, network, node, service, task } from '../api/cluster-samples.ts';
import { allocated, attachment, changed, ended, on, smallCluster } from './network-samples.ts';

const DNSRR = { mode: 'dnsrr', ports: [] } as const;
const WEB = service('web', { task: on('net'), endpoint: DNSRR });

function tasks(count: number): readonly StoreObject[] {
  return Array.from({ length: count }, (_, index) => task(`t${index}`, 'web', 'NEW', { spec: on('net') }));
}

function problemOf(objects: readonly StoreObject[]): string | undefined {
  return allocated(objects).networks.get('net')?.problem;
}

describe('a network without free addresses', () => {
  it('gets as many additional subnets of the pool as it needs', () => {
    const view = allocated([smallCluster('10.0.0.0/24'), network('net'), network('b'), WEB, ...tasks(13)]);
    assert.equal(view.networks.get('net')?.subnet, '10.0.0.0/29');
    assert.deepEqual(view.networks.get('net')?.moreSubnets, ['10.0.0.16/29', '10.0.0.24/29']);
    assert.equal(view.networks.get('net')?.problem, undefined);
    const addresses = [...view.tasks.values()].map(({ attachments }) => attachments[0]?.address);
    assert.equal(new Set(addresses).size, 13);
    assert.ok(!addresses.includes(undefined));
  });

  it('reports the number of addresses if the pool is empty, until an address is free', () => {
    const objects = [smallCluster('10.0.0.0/28'), network('net'), WEB, ...tasks(11)];
    const view = allocated(objects);
    const problem =
      'network net: all 10 addresses of its 2 subnets are in use, and no free /29 subnet ' +
      'in the address pools (10.0.0.0/28)';
    assert.equal(view.tasks.get('t10')?.status.message, problem);
    assert.equal(view.networks.get('net')?.problem, problem);

    const afterEndOf = (...ids: readonly string[]) =>
      changed(view, (one) => (one.kind === 'task' && ids.includes(one.id) ? ended(one) : one));
    assert.equal(problemOf(afterEndOf('t3')), problem, 'the waiting task uses the released address');
    assert.equal(problemOf(afterEndOf('t3', 't4')), undefined);
    assert.equal(problemOf(changed(view, (one) => (one.id === 't10' ? undefined : one))), problem);
  });

  it('is not changed again by a second pass', () => {
    const view = allocated([smallCluster('10.0.0.0/28'), network('net'), WEB, ...tasks(30)]);
    const again = decideAllocation(view, { nowMs: NOW_MS + 1, newId: counter('x') });
    assert.deepEqual(again.changes, []);
  });
});

describe('additional subnets', () => {
  const grown = allocated([smallCluster('10.0.0.0/24'), network('net'), WEB, ...tasks(13)]);
  const without = (...ids: readonly string[]) =>
    changed(grown, (one) => (ids.includes(one.id) ? undefined : one));
  const inLast = [...grown.tasks.values()]
    .filter(({ attachments }) => Number(attachments[0]?.address.split('.')[3]) >= 16)
    .map(({ id }) => id);
  const lateMs = NOW_MS + SUBNET_RETENTION_MS;

  it('are kept for a while, and the allocator schedules their removal', () => {
    const view = allocated(without(...inLast), lateMs - 1);
    assert.equal(view.networks.get('net')?.moreSubnets?.length, 2);
    assert.equal(decideAllocation(view, { nowMs: lateMs - 1, newId: counter('x') }).wakeAtMs, lateMs);
  });

  it('are removed after that time if they are unused', () => {
    assert.deepEqual(allocated(without(...inLast), lateMs).networks.get('net')?.moreSubnets, ['10.0.0.8/29']);
    assert.equal(
      allocated([...changed(grown, (one) => one)], lateMs).networks.get('net')?.moreSubnets?.length,
      2,
    );
  });

  it('are kept while a container, or a recently ended task, has an address in them', () => {
    const box = attachment('box', { address: '10.0.0.18' });
    const withContainer = allocated([...without(...inLast), node('n1'), box], lateMs);
    assert.equal(withContainer.networks.get('net')?.moreSubnets?.length, 2);
    const endedAt = (timestampMs: number) =>
      changed(grown, (one) => {
        if (one.kind !== 'task' || !inLast.includes(one.id)) return one;
        return { ...ended(one), status: { ...ended(one).status, timestampMs } };
      });
    assert.equal(allocated(endedAt(NOW_MS + 1), lateMs).networks.get('net')?.moreSubnets?.length, 2);
    assert.equal(allocated(endedAt(NOW_MS), lateMs).networks.get('net')?.moreSubnets?.length, 1);
  });

  it('are kept while a virtual address is in them', () => {
    const vips = [{ networkId: 'net', address: '10.0.0.18' }];
    const held = service('api', { task: on('net') }, { endpoint: { mode: 'vip', ports: [], vips } });
    const view = allocated([...without(...inLast), held], lateMs);
    assert.equal(view.networks.get('net')?.moreSubnets?.length, 2);
  });
});

describe('subnets that overlap routes of nodes', () => {
  const routed = (id: string, ...hostRoutes: readonly string[]) => node(id, { description: { hostRoutes } });

  it('are avoided when a subnet is selected automatically, unless no other is free', () => {
    const view = allocated([
      smallCluster('10.0.0.0/24'),
      routed('n1', '10.0.0.0/25', '10.0.0.128/28'),
      network('net'),
    ]);
    assert.equal(view.networks.get('net')?.subnet, '10.0.0.144/29');
    const crowded = allocated([smallCluster('10.0.0.0/24'), routed('n1', '10.0.0.0/8'), network('net')]);
    assert.equal(crowded.networks.get('net')?.subnet, '10.0.0.0/29');
    assert.equal(
      crowded.networks.get('net')?.problem,
      'network net: its subnet 10.0.0.0/29 overlaps the route 10.0.0.0/8 of node n1',
    );
  });

  it('are reported for existing networks while the routes exist', () => {
    const net = network('net', {}, '10.7.0.0/24');
    const objects = [smallCluster('10.0.0.0/24'), net];
    const routes = ['10.7.0.128/25', '192.168.0.0/16'];
    const view = allocated([...objects, routed('n1', ...routes), routed('n2', ...routes), routed('n3')]);
    const problem =
      'network net: its subnet 10.7.0.0/24 overlaps the route 10.7.0.128/25 of node n1 and of 1 more';
    assert.equal(view.networks.get('net')?.problem, problem);
    const rerouted = changed(view, (one) => (one.kind === 'node' ? routed(one.id, '192.168.0.0/16') : one));
    assert.equal(problemOf(rerouted), undefined);
  });

  it('are reported for IPv6 and additional subnets', () => {
    const net = { ...network('net', { ipv6: true }, '10.7.0.0/24'), subnet6: 'fd00:7::/64' };
    const six = allocated([smallCluster('10.0.0.0/24'), routed('n1', 'fd00:7::/32'), net]);
    assert.match(
      six.networks.get('net')?.problem ?? '',
      /fd00:7::\/64 overlaps the route fd00:7::\/32 of node n1/,
    );
    const wide = { ...network('net', {}, '10.7.0.0/24'), moreSubnets: ['10.8.0.0/29'], updatedAtMs: NOW_MS };
    const far = allocated([smallCluster('10.0.0.0/24'), routed('n1', '10.0.0.0/25', '10.8.0.0/16'), wide]);
    assert.match(
      far.networks.get('net')?.problem ?? '',
      /10\.8\.0\.0\/29 overlaps the route 10\.8\.0\.0\/16/,
    );
  });
});
