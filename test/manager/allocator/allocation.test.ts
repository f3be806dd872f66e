import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { isTerminal, type StoreObject, type Task, type TaskState } from '../../../lib/domain/objects.ts';
import { decideAllocation } from '../../../manager/allocator/allocation.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import {
  cluster,
  counter,
  NOW_MS,
  network,
  node,
  port,
  service,
  settle,
  task,
  taskSpec,
  viewOf,
} from '../api/cluster-samples.ts';

const INGRESS = network('ingress', { ingress: true }, '10.0.0.0/16');
const HOST = network('host', { driver: 'host' });
const attachedTo = (...targets: readonly string[]) =>
  taskSpec({ networks: targets.map((target) => ({ target, aliases: [`alias-${target}`] })) });

const GIVEN_AND_FULL =
  'network net: all 5 addresses of 10.1.0.0/29 are in use, and its subnet was set explicitly, so it cannot grow';

function allocate(...objects: readonly StoreObject[]): StoreView {
  return settle(decideAllocation, [cluster(), INGRESS, HOST, ...objects]).view;
}

function taskOf(view: StoreView, id: string): Task {
  const found = view.tasks.get(id);
  assert.ok(found !== undefined, `task ${id} exists`);
  return found;
}

function addressOf(view: StoreView, id: string, networkId = 'net'): string | undefined {
  return taskOf(view, id).attachments.find((attachment) => attachment.networkId === networkId)?.address;
}

describe('the allocator', () => {
  it('does nothing before the cluster exists', () => {
    const { passes } = settle(decideAllocation, [node('n1', { routerAddress: '' }), network('net')]);
    assert.equal(passes, 0);
  });

  it('does not give out the address after the newest one while a node may still send to it', () => {
    const addressWith = (state: 'ready' | 'disconnected') => {
      const other = node('n1');
      const objects = [
        cluster(),
        INGRESS,
        network('net', {}, '10.1.0.0/16'),
        { ...other, status: { ...other.status, state } },
      ];
      const waiting = task('t', 's', 'NEW', { spec: attachedTo('net') });
      const view = { ...viewOf(...objects, service('s'), waiting), index: 7 };
      const [change] = decideAllocation(view, { nowMs: NOW_MS, newId: counter('id') }).changes.flatMap(
        (one) => (one.kind === 'put' && one.object.kind === 'task' ? one.object.attachments : []),
      );
      return change?.address;
    };
    assert.deepEqual([addressWith('ready'), addressWith('disconnected')], ['10.1.0.2', '10.1.83.133']);
  });

  it('gives each node a unique router address', () => {
    const view = allocate(
      node('n1', { routerAddress: '10.255.0.2' }),
      node('n2', { routerAddress: '' }),
      node('n3', { routerAddress: '' }),
    );
    assert.deepEqual(
      [...view.nodes.values()].map((each) => each.routerAddress),
      ['10.255.0.2', '10.255.0.3', '10.255.0.4'],
    );
  });

  it('reports on a node why it has no router address', () => {
    const full = cluster({ routerSubnet: '10.255.0.0/29' });
    const nodes = [1, 2, 3, 4, 5, 6].map((number) => node(`n${number}`, { routerAddress: '' }));
    const { view } = settle(decideAllocation, [full, ...nodes]);
    assert.equal(view.nodes.get('n6')?.routerAddress, '');
    assert.equal(view.nodes.get('n6')?.status.message, 'all 5 router addresses of 10.255.0.0/29 are in use');
  });

  it('gives a network the first unused subnet', () => {
    const view = allocate(
      network('a', {}, '10.1.0.0/24'),
      network('b', { subnet: '10.1.1.0/24' }),
      node('n1', { description: { dataPathAddress: '10.1.2.77' } }),
      network('c'),
      network('d'),
    );
    assert.equal(view.networks.get('b')?.subnet, '10.1.1.0/24');
    assert.equal(view.networks.get('c')?.subnet, '10.1.3.0/24');
    assert.equal(view.networks.get('d')?.subnet, '10.1.4.0/24');
    assert.equal(view.networks.get('host')?.subnet, '');
  });

  it('keeps a task NEW with the reason while the subnet of its network is not available', () => {
    const view = allocate(
      network('a', {}, '10.1.0.0/16'),
      network('net', { subnet: '10.1.7.0/24' }),
      service('web', { task: attachedTo('net') }),
      task('t1', 'web', 'NEW', { spec: attachedTo('net') }),
    );
    const { status } = taskOf(view, 't1');
    assert.equal(status.state, 'NEW');
    assert.equal(status.message, 'network net: the subnet 10.1.7.0/24 overlaps 10.1.0.0/16, network a');
  });

  it('reports that the address pools have no free subnet', () => {
    const small = cluster({
      spec: { ...cluster().spec, defaultAddressPools: ['10.0.0.0/22'] },
      routerSubnet: '10.0.3.0/24',
    });
    const { view } = settle(decideAllocation, [
      small,
      network('a', {}, '10.0.0.0/23'),
      network('b', {}, '10.0.2.0/24'),
      network('net'),
      service('web', { task: attachedTo('net') }),
      task('t1', 'web', 'NEW', { spec: attachedTo('net') }),
    ]);
    assert.equal(
      taskOf(view, 't1').status.message,
      'network net: no free /24 subnet in the address pools (10.0.0.0/22)',
    );
  });
});

describe('the allocator, for a service,', () => {
  it('assigns a VIP in each network, and keeps it when another network is added', () => {
    const before = allocate(network('net', {}, '10.1.0.0/24'), service('web', { task: attachedTo('net') }));
    const web = before.services.get('web');
    assert.ok(web !== undefined);
    assert.deepEqual(web.endpoint?.vips, [{ networkId: 'net', address: '10.1.0.2' }]);
    const changed = { ...web, spec: { ...web.spec, task: attachedTo('other', 'net') } };
    const after = allocate(network('net', {}, '10.1.0.0/24'), network('other', {}, '10.1.1.0/24'), changed);
    assert.deepEqual(after.services.get('web')?.endpoint?.vips, [
      { networkId: 'other', address: '10.1.1.2' },
      { networkId: 'net', address: '10.1.0.2' },
    ]);
  });

  it('assigns no VIP with endpoint mode dnsrr', () => {
    const view = allocate(
      network('net', {}, '10.1.0.0/24'),
      service('web', { task: attachedTo('net'), endpoint: { mode: 'dnsrr', ports: [] } }),
    );
    assert.deepEqual(view.services.get('web')?.endpoint, { mode: 'dnsrr', ports: [], vips: [] });
  });

  it('assigns the first port that no service uses or requests', () => {
    const view = allocate(
      service('a', { endpoint: { mode: 'vip', ports: [port(0), port(0, { targetPort: 81 })] } }),
      service('b', { endpoint: { mode: 'vip', ports: [port(30_000)] } }),
      service('c', { endpoint: { mode: 'vip', ports: [port(0, { protocol: 'udp' })] } }),
    );
    const ports = (id: string) => view.services.get(id)?.endpoint?.ports.map((each) => each.publishedPort);
    assert.deepEqual(ports('a'), [30_001, 30_002]);
    assert.deepEqual(ports('b'), [30_000]);
    assert.deepEqual(ports('c'), [30_000]);
  });

  it('keeps an assigned port when another port is added, and releases removed ports', () => {
    const given = [{ ...port(0), publishedPort: 30_007 }, port(8080, { targetPort: 81 })];
    const view = allocate(
      service(
        'a',
        { endpoint: { mode: 'vip', ports: [port(0), port(9090, { targetPort: 82 })] } },
        { endpoint: { mode: 'vip', ports: given, vips: [] } },
      ),
      service('b', { endpoint: { mode: 'vip', ports: [port(8080)] } }),
    );
    assert.deepEqual(
      view.services.get('a')?.endpoint?.ports.map((each) => each.publishedPort),
      [30_007, 9090],
    );
    assert.equal(view.services.get('b')?.endpoint?.ports[0]?.publishedPort, 8080);
  });

  it('lets services exchange their ports', () => {
    const swapped = (id: string, before: number, after: number) =>
      service(
        id,
        { endpoint: { mode: 'vip', ports: [port(after)] } },
        { endpoint: { mode: 'vip', ports: [port(before)], vips: [] } },
      );
    const view = allocate(swapped('a', 80, 81), swapped('b', 81, 82), swapped('c', 82, 80));
    const ports = ['a', 'b', 'c'].map((id) => view.services.get(id)?.endpoint?.ports[0]?.publishedPort);
    assert.deepEqual(ports, [81, 82, 80]);
  });

  it('waits while another service publishes the port, and shows the reason on the tasks', () => {
    const held = service(
      'api',
      { endpoint: { mode: 'vip', ports: [port(8080)] } },
      { endpoint: { mode: 'vip', ports: [port(8080)], vips: [] } },
    );
    const view = allocate(
      held,
      service('web', { endpoint: { mode: 'vip', ports: [port(8080)] } }),
      task('t1', 'web', 'NEW'),
    );
    assert.equal(view.services.get('web')?.endpoint, undefined);
    assert.equal(taskOf(view, 't1').status.message, 'port 8080/tcp is already published by service api');
    assert.equal(taskOf(view, 't1').status.error, taskOf(view, 't1').status.message);
  });

  it('lets several services publish the same port in host mode', () => {
    const hostPort = { mode: 'dnsrr', ports: [port(8080, { publishMode: 'host' })] } as const;
    const view = allocate(service('a', { endpoint: hostPort }), service('b', { endpoint: hostPort }));
    assert.equal(view.services.get('b')?.endpoint?.ports[0]?.publishedPort, 8080);
  });
});

describe('the allocator, for a new task,', () => {
  it('assigns an address in each network, and in ingress for published ports, and sets PENDING', () => {
    const view = allocate(
      network('net', {}, '10.1.0.0/24'),
      service('web', { task: attachedTo('net'), endpoint: { mode: 'vip', ports: [port(8080)] } }),
      task('t1', 'web', 'NEW', { spec: attachedTo('net') }),
    );
    const { status, attachments, ports } = taskOf(view, 't1');
    assert.equal(status.state, 'PENDING');
    assert.deepEqual(attachments, [
      { networkId: 'net', address: '10.1.0.3', aliases: ['alias-net'] },
      { networkId: 'ingress', address: '10.0.0.2', aliases: [] },
    ]);
    assert.equal(ports[0]?.publishedPort, 8080);
  });

  it('assigns no address on the host network', () => {
    const view = allocate(
      service('web', { task: attachedTo('host') }),
      task('t1', 'web', 'NEW', { spec: attachedTo('host') }),
    );
    assert.equal(taskOf(view, 't1').status.state, 'PENDING');
    assert.deepEqual(taskOf(view, 't1').attachments, []);
  });

  it('does nothing if the task is to stop or its service was removed', () => {
    const view = allocate(
      service('web'),
      task('t1', 'web', 'NEW', { desiredState: 'SHUTDOWN' }),
      task('t2', 'gone', 'NEW'),
    );
    assert.equal(taskOf(view, 't1').status.state, 'NEW');
    assert.equal(taskOf(view, 't2').status.state, 'NEW');
  });

  it('reports once that all addresses are in use, and continues when one is free', () => {
    const objects: StoreObject[] = [
      cluster(),
      network('net', { subnet: '10.1.0.0/29' }, '10.1.0.0/29'),
      service('web', { task: attachedTo('net') }),
      ...[1, 2, 3, 4, 5].map((number) =>
        task(`t${number}`, 'web', 'NEW', { spec: attachedTo('net'), slot: number }),
      ),
    ];
    const { view } = settle(decideAllocation, objects);
    const waiting = taskOf(view, 't5');
    assert.equal(waiting.status.state, 'NEW');
    assert.equal(waiting.status.message, GIVEN_AND_FULL);
    assert.equal(view.networks.get('net')?.problem, GIVEN_AND_FULL);
    assert.deepEqual(decideAllocation(view, { nowMs: NOW_MS + 1, newId: counter('x') }).changes, []);

    const ended = {
      ...taskOf(view, 't2'),
      status: { ...taskOf(view, 't2').status, state: 'FAILED' as const },
    };
    const after = settle(decideAllocation, [
      ...[...view.networks.values(), ...view.services.values(), cluster()],
      ...[...view.tasks.values()].map((each) => (each.id === 't2' ? ended : each)),
    ]).view;
    assert.equal(taskOf(after, 't5').status.state, 'PENDING');
    assert.equal(taskOf(after, 't5').status.error, undefined);
    // The network is full again, with other tasks.
    assert.equal(after.networks.get('net')?.problem, GIVEN_AND_FULL);
    assert.equal(addressOf(after, 't5'), addressOf(view, 't2'));
  });

  it('does not reuse the last released address while others are free', () => {
    const attached = (address: string) => [{ networkId: 'net', address, aliases: [] }];
    const objects = [
      network('net', {}, '10.1.0.0/24'),
      service(
        'web',
        { task: attachedTo('net') },
        {
          endpoint: { mode: 'vip', ports: [], vips: [{ networkId: 'net', address: '10.1.0.2' }] },
        },
      ),
      task('t1', 'web', 'FAILED', { attachments: attached('10.1.0.3') }),
      task('t2', 'web', 'RUNNING', { attachments: attached('10.1.0.4') }),
      task('t3', 'web', 'NEW', { spec: attachedTo('net') }),
    ];
    assert.equal(addressOf(allocate(...objects), 't3'), '10.1.0.5');
  });

  it('assigns no address in one network while another network is full', () => {
    const endpoint = { mode: 'dnsrr', ports: [] } as const;
    const takenIn = (networkId: string, prefix: string, lasts: readonly number[]) =>
      lasts.map((last) =>
        task(`r-${networkId}-${last}`, 'db', 'RUNNING', {
          attachments: [{ networkId, address: `${prefix}.${last}`, aliases: [] }],
        }),
      );
    const view = allocate(
      network('net', { subnet: '10.1.0.0/29' }, '10.1.0.0/29'),
      network('full', { subnet: '10.1.1.0/29' }, '10.1.1.0/29'),
      ...takenIn('net', '10.1.0', [2, 3, 4, 5]),
      ...takenIn('full', '10.1.1', [2, 3, 4, 5, 6]),
      service('both', { task: attachedTo('net', 'full'), endpoint }),
      service('one', { task: attachedTo('net'), endpoint }),
      task('t1', 'both', 'NEW', { spec: attachedTo('net', 'full') }),
      task('t2', 'one', 'NEW', { spec: attachedTo('net') }),
    );
    assert.equal(taskOf(view, 't1').status.state, 'NEW');
    assert.deepEqual(taskOf(view, 't1').attachments, []);
    assert.equal(addressOf(view, 't2'), '10.1.0.6');
  });

  it('continues with the lowest free address after the highest one', () => {
    const attached = [{ networkId: 'net', address: '10.1.0.254', aliases: [] }];
    const view = allocate(
      network('net', {}, '10.1.0.0/24'),
      service('web', { task: attachedTo('net'), endpoint: { mode: 'dnsrr', ports: [] } }),
      task('t1', 'web', 'RUNNING', { attachments: attached }),
      task('t2', 'web', 'NEW', { spec: attachedTo('net') }),
    );
    assert.equal(addressOf(view, 't2'), '10.1.0.2');
  });

  it('continues in the next pass after the limit of one pass', () => {
    const tasks = Array.from({ length: 2_500 }, (_, index) => task(`t${index}`, 'web', 'NEW'));
    const { view, passes } = settle(decideAllocation, [
      cluster(),
      INGRESS,
      service('web', { endpoint: { mode: 'vip', ports: [port(80)] } }),
      ...tasks,
    ]);
    assert.ok(passes >= 3);
    const addresses = new Set([...view.tasks.keys()].map((id) => addressOf(view, id, 'ingress')));
    assert.equal(addresses.size, 2_500);
  });
});

describe('allocated addresses', () => {
  const anyState = fc.constantFrom<TaskState>('NEW', 'NEW', 'PENDING', 'RUNNING', 'FAILED', 'SHUTDOWN');

  it('are unique among active tasks and VIPs, and never the network, gateway or broadcast address', async () => {
    const anyTasks = fc.array(fc.record({ state: anyState, last: fc.integer({ min: 0, max: 15 }) }), {
      maxLength: 24,
    });
    await fc.assert(
      fc.property(anyTasks, fc.boolean(), (samples, hasVip) => {
        const seen = new Set<number>();
        const tasks = samples.map(({ state, last }, index) => {
          // In a valid initial state, active tasks have unique addresses.
          const isSound = isTerminal(state) || (last > 1 && last < 15 && !seen.has(last));
          if (!isTerminal(state) && state !== 'NEW') seen.add(last);
          const holds = state !== 'NEW' && isSound;
          return task(`t${index}`, 'web', state, {
            spec: attachedTo('net'),
            createdAtMs: NOW_MS + index,
            attachments: holds ? [{ networkId: 'net', address: `10.1.0.${last}`, aliases: [] }] : [],
          });
        });
        const mode = hasVip ? 'vip' : 'dnsrr';
        const view = allocate(
          network('net', { subnet: '10.1.0.0/28' }, '10.1.0.0/28'),
          service('web', { task: attachedTo('net'), endpoint: { mode, ports: [] } }),
          ...tasks,
        );
        const held = [...view.tasks.values()]
          .filter((each) => !isTerminal(each.status.state))
          .flatMap((each) => each.attachments.map(({ address }) => address));
        held.push(...(view.services.get('web')?.endpoint?.vips ?? []).map(({ address }) => address));
        assert.equal(new Set(held).size, held.length);
        for (const address of held) {
          assert.ok(!['10.1.0.0', '10.1.0.1', '10.1.0.15'].includes(address), address);
        }
        const isWaiting = [...view.tasks.values()].some((each) => each.status.state === 'NEW');
        assert.ok(!isWaiting || held.length === 13, 'a task only waits when every address is in use');
      }),
    );
  });
});
