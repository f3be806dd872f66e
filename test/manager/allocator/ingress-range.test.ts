import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { decideAllocation } from '../../../manager/allocator/allocation.ts';
import { initialRanges } from '../../../manager/allocator/initial-networks.ts';
import { cluster, network, node, port, serviceSpec, settle } from '../api/cluster-samples.ts';
import { createSwarm, host } from '../volume-swarm.ts';

describe('the ranges of a new swarm', () => {
  const cases = [
    ['are at the end of the pool', '10.0.0.0/8', [], ['10.255.0.0/16', '10.254.0.0/16', true]],
    [
      'avoid the first node',
      '10.0.0.0/8',
      ['10.255.1.0/24', '10.253.0.2/32'],
      ['10.254.0.0/16', '10.252.0.0/16', true],
    ],
    ['avoid a wide route', '10.0.0.0/8', ['10.128.0.0/9'], ['10.127.0.0/16', '10.126.0.0/16', true]],
    [
      'leave half of a small pool',
      '192.168.0.0/22',
      ['192.168.3.0/24'],
      ['192.168.2.0/24', '192.168.1.0/24', true],
    ],
    [
      'are not free if a route covers the pool',
      '10.0.0.0/8',
      ['10.0.0.0/8'],
      ['10.255.0.0/16', '10.254.0.0/16', false],
    ],
  ] as const;
  for (const [name, pool, routes, expected] of cases) {
    it(name, () => assert.deepEqual(Object.values(initialRanges([pool], routes)), expected));
  }

  it('leave the usual private network and that of a node to the servers', () => {
    const server = node('n1', { description: { hostRoutes: ['10.1.7.0/24'] } });
    const { view } = settle(decideAllocation, [cluster(), server, network('back')]);
    assert.equal(view.networks.get('back')?.subnet, '10.2.0.0/24');
  });
});

describe('an ingress network in a range that a node needs', () => {
  function afterJoining(route: string, replicas: number) {
    const swarm = createSwarm([host('h1')]);
    const spec = serviceSpec({
      mode: { kind: 'replicated', replicas },
      endpoint: { mode: 'vip', ports: [port(80)] },
    });
    swarm.create(spec);
    swarm.plane.apply([{ kind: 'put', object: node('late', { description: { hostRoutes: [route] } }) }]);
    swarm.agents.run(1_000);
    return { swarm, spec, ingress: () => swarm.plane.view.networks.get('ingress') };
  }

  it('moves at once if it is unused', () => {
    const { subnet, moreSubnets, problem } = afterJoining('10.0.1.0/24', 0).ingress() ?? {};
    assert.deepEqual([subnet, moreSubnets, problem], ['10.254.0.0/16', [], undefined]);
  });

  it('keeps its tasks, and releases the range after the advised update', () => {
    const { swarm, spec, ingress } = afterJoining('10.0.0.2/32', 2);
    assert.deepEqual([swarm.plane.view.tasks.size, ingress()?.moreSubnets], [2, ['10.0.0.0/16']]);
    assert.match(ingress()?.problem ?? '', /run skep service update --force for web$/);
    swarm.update('web', { ...spec, task: { ...spec.task, forceUpdate: 1 } });
    swarm.agents.run(30_000);
    assert.deepEqual([ingress()?.moreSubnets, ingress()?.problem], [[], undefined]);
  });

  it('stays if the pool has no free range', () => {
    const { subnet, problem = '' } = afterJoining('10.0.0.0/8', 1).ingress() ?? {};
    assert.equal(subnet, '10.0.0.0/16');
    assert.match(problem, /skep network create --ingress --subnet SUBNET ingress$/);
  });
});
