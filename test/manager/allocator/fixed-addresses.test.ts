import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Task } from '../../../lib/domain/objects.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { network, node, service, task } from '../api/cluster-samples.ts';
import { allocated, attachment, CLUSTER_6, changed, ended, network6, on } from './network-samples.ts';

const NET = network6('net', '10.1.0.0/24', 'fd12::/64');
const DNSRR = { mode: 'dnsrr', ports: [] } as const;

function attachmentOf(view: StoreView, id: string) {
  return view.tasks.get(id)?.attachments[0];
}

describe('the allocator, with IPv6 networks,', () => {
  it('assigns the next free /64 of the pool that overlaps neither networks nor routes of nodes', () => {
    const view = allocated([
      CLUSTER_6,
      node('n1', { description: { hostRoutes: ['fd12:3456:789a:1::/64', '10.0.0.0/24'] } }),
      network6('a', '10.1.0.0/24', 'fd12:3456:789a::/64'),
      network('b', { ipv6: true }),
      network('c', { ipv6: true, subnet6: 'fd12:3456:789a:2::/64' }),
      network('d', { ipv6: true }),
    ]);
    assert.equal(view.networks.get('b')?.subnet6, 'fd12:3456:789a:3::/64');
    assert.equal(view.networks.get('b')?.subnet, '10.1.1.0/24');
    assert.equal(view.networks.get('c')?.subnet6, 'fd12:3456:789a:2::/64');
    assert.equal(view.networks.get('d')?.subnet6, 'fd12:3456:789a:4::/64');
  });

  it('derives the IPv6 addresses of tasks, services and containers from their IPv4 addresses', () => {
    const view = allocated([
      CLUSTER_6,
      NET,
      node('n1'),
      service('web', { task: on('net') }),
      task('t1', 'web', 'NEW', { spec: on('net') }),
      attachment('box'),
    ]);
    assert.deepEqual(view.services.get('web')?.endpoint?.vips, [
      { networkId: 'net', address: '10.1.0.2', address6: 'fd12::a01:2' },
    ]);
    assert.equal(attachmentOf(view, 't1')?.address6, 'fd12::a01:3');
    assert.equal(view.attachments.get('a-box')?.address6, 'fd12::a01:4');
  });

  it('assigns no addresses before the network has an IPv6 subnet', () => {
    const noPool = { ...CLUSTER_6, spec: { ...CLUSTER_6.spec, defaultAddressPool6: '' } };
    const objects = [network('net', { ipv6: true }), service('web', { task: on('net') })];
    const view = allocated([noPool, ...objects, task('t1', 'web', 'NEW', { spec: on('net') })]);
    const problem = 'network net: the cluster has no IPv6 address pool';
    assert.equal(view.tasks.get('t1')?.status.message, problem);
    assert.equal(view.networks.get('net')?.problem, problem);
    assert.equal(view.services.get('web')?.endpoint, undefined);
  });

  it('does not change a network without IPv6', () => {
    const plain = network('net', {}, '10.1.0.0/24');
    const view = allocated([CLUSTER_6, plain, service('web', { task: on('net') })]);
    assert.deepEqual(view.services.get('web')?.endpoint?.vips, [{ networkId: 'net', address: '10.1.0.2' }]);
    assert.deepEqual(view.networks.get('net'), plain);
  });
});

describe('the allocator, with reserved addresses,', () => {
  it('does not assign the gateway, auxiliary addresses, or addresses outside the IP range', () => {
    const spec = {
      subnet: '10.1.0.0/24',
      gateway: '10.1.0.66',
      ipRange: '10.1.0.64/29',
      auxAddresses: { printer: '10.1.0.64', scanner: '10.1.0.70' },
    };
    const tasks = ['a', 'b', 'c', 'd', 'e', 'f'].map((id) => task(id, 'web', 'NEW', { spec: on('net') }));
    const view = allocated([
      CLUSTER_6,
      network('net', spec),
      service('web', { task: on('net'), endpoint: DNSRR }),
      ...tasks,
    ]);
    const assigned = [...view.tasks.values()].map((each) => each.attachments[0]?.address);
    assert.deepEqual(assigned, ['10.1.0.65', '10.1.0.67', '10.1.0.68', '10.1.0.69', '10.1.0.71', undefined]);
    assert.equal(
      view.tasks.get('f')?.status.message,
      'network net: all 5 addresses of 10.1.0.64/29 are in use, and its subnet was set explicitly, so it cannot grow',
    );
  });

  it('assigns the first address if the gateway has another one', () => {
    const net = network('net', { subnet: '10.1.0.0/24', gateway: '10.1.0.254' });
    const view = allocated([CLUSTER_6, net, service('web', { task: on('net') })]);
    assert.equal(view.services.get('web')?.endpoint?.vips[0]?.address, '10.1.0.1');
  });
});

describe('a fixed address', () => {
  const fixed = { address: '10.1.0.77', address6: 'fd12::77:0:0:1' };

  it('is reserved for the task that requests it', () => {
    const asking = service('db', { task: on('net', fixed), endpoint: DNSRR });
    const tight = network('net', { subnet: '10.1.0.72/29' }, '10.1.0.72/29');
    const others = [1, 2, 3, 4, 5, 6].map((number) => task(`o${number}`, 'web', 'NEW', { spec: on('net') }));
    const web = service('web', { task: on('net'), endpoint: DNSRR });
    const waiting = allocated([CLUSTER_6, tight, asking, web, ...others]);
    assert.ok(others.every(({ id }) => attachmentOf(waiting, id)?.address !== '10.1.0.77'));
    assert.match(waiting.tasks.get('o6')?.status.message ?? '', /all 5 addresses .* are in use or requested/);

    const db = task('t1', 'db', 'NEW', { spec: on('net', fixed) });
    const view = allocated([CLUSTER_6, NET, asking, db]);
    assert.deepEqual(attachmentOf(view, 't1'), { networkId: 'net', ...fixed, aliases: [] });
  });

  it('makes the task wait while another one uses it, and the reason names that task', () => {
    const objects = [
      CLUSTER_6,
      NET,
      service('db', { task: on('net', fixed), endpoint: DNSRR }),
      task('old', 'db', 'RUNNING', {
        spec: on('net', fixed),
        attachments: [{ networkId: 'net', ...fixed, aliases: [] }],
      }),
      task('new', 'db', 'NEW', { spec: on('net', fixed) }),
    ];
    const view = allocated(objects);
    assert.equal(
      view.tasks.get('new')?.status.message,
      'network net: the address 10.1.0.77 is in use by task db.1.old',
    );
    assert.equal(view.networks.get('net')?.problem, undefined);
    const after = allocated(
      changed(view, (one) => (one.id === 'old' && one.kind === 'task' ? ended(one) : one)),
    );
    assert.equal(attachmentOf(after, 'new')?.address, '10.1.0.77');
    assert.equal(after.tasks.get('new')?.status.state, 'PENDING');
  });

  it('passes from an old task to its replacement in place, as any address of a full network does', () => {
    const full = network('net', { subnet: '10.1.0.0/30' }, '10.1.0.0/30');
    for (const [net, asked, held] of [
      [NET, fixed, fixed],
      [full, {}, { address: '10.1.0.2' }],
    ] as const) {
      const spec = on('net', asked);
      const attachments = [{ networkId: 'net', ...held, aliases: [] }];
      const objects = (changes: Partial<Task>) => [
        CLUSTER_6,
        net,
        service('db', { task: spec, endpoint: DNSRR }),
        task('old', 'db', 'RUNNING', { spec, attachments }),
        task('new', 'db', 'NEW', { spec, specVersion: 2, ...changes }),
      ];
      const inPlace = allocated(objects({ inPlace: true, desiredState: 'READY' }));
      assert.deepEqual(attachmentOf(inPlace, 'new'), attachments[0]);
      const notInPlace = allocated(objects({})).tasks.get('new')?.status;
      assert.equal(notInPlace?.state, 'NEW');
      assert.match(
        notInPlace?.message ?? '',
        /; the old task keeps its resources and addresses until the new one runs: .* stop-first$/,
      );
    }
  });

  it('is lent by a waiting successor to a restart only once the old task has ended', () => {
    const spec = on('net', fixed);
    const held = { spec, attachments: [{ networkId: 'net', ...fixed, aliases: [] }] };
    const stateAfter = (state: 'RUNNING' | 'SHUTDOWN') =>
      allocated([
        CLUSTER_6,
        NET,
        service('db', { task: spec, endpoint: DNSRR }),
        task('old', 'db', state, { ...held, desiredState: 'SHUTDOWN' }),
        task('next', 'db', 'READY', { ...held, specVersion: 2, inPlace: true, desiredState: 'READY' }),
        task('restart', 'db', 'NEW', { spec, desiredState: 'READY' }),
      ]).tasks.get('restart')?.status.state;
    assert.deepEqual([stateAfter('RUNNING'), stateAfter('SHUTDOWN')], ['NEW', 'PENDING']);
  });

  it('for IPv6 only is refused if it is in use, and no IPv4 address is assigned either', () => {
    const only6 = { address6: fixed.address6 };
    const view = allocated([
      CLUSTER_6,
      NET,
      node('n1'),
      attachment('one', { wantedAddress6: fixed.address6 }),
      attachment('two', { wantedAddress6: fixed.address6 }),
      service('db', { task: on('net', only6), endpoint: DNSRR }),
      task('t1', 'db', 'NEW', { spec: on('net', only6) }),
    ]);
    const holders = ['a-one', 'a-two'].filter((id) => view.attachments.get(id)?.address6 === fixed.address6);
    const isTask = attachmentOf(view, 't1')?.address6 === fixed.address6;
    assert.equal(holders.length + (isTask ? 1 : 0), 1);
    assert.equal(view.attachments.get('a-two')?.address, '');
    assert.match(view.attachments.get('a-two')?.problem ?? '', /the address fd12::77:0:0:1 is in use by/);
  });
});

describe('a fixed virtual address', () => {
  it('replaces the previous one of the service, and is kept when the request for it is removed', () => {
    const before = allocated([CLUSTER_6, NET, service('web', { task: on('net') })]);
    const vip = { vip: '10.1.0.9' };
    const set = (fixed: object) => (one: ReturnType<typeof service> | object) =>
      'kind' in one && one.kind === 'service'
        ? { ...one, spec: { ...one.spec, task: on('net', fixed) } }
        : one;
    const asking = allocated(changed(before, set(vip) as never));
    assert.deepEqual(asking.services.get('web')?.endpoint?.vips, [
      { networkId: 'net', address: '10.1.0.9', address6: 'fd12::a01:9' },
    ]);
    const after = allocated(changed(asking, set({}) as never));
    assert.deepEqual(after.services.get('web')?.endpoint, asking.services.get('web')?.endpoint);
  });

  it('makes the service wait while a task uses it, with the reason on the tasks of the service', () => {
    const view = allocated([
      CLUSTER_6,
      NET,
      task('t0', 'db', 'RUNNING', { attachments: [{ networkId: 'net', address: '10.1.0.9', aliases: [] }] }),
      service('web', { task: on('net', { vip: '10.1.0.9' }) }),
      task('t1', 'web', 'NEW', { spec: on('net', { vip: '10.1.0.9' }) }),
    ]);
    assert.equal(view.services.get('web')?.endpoint, undefined);
    assert.match(
      view.tasks.get('t1')?.status.message ?? '',
      /the address 10\.1\.0\.9 is in use by task db\.1\.t0/,
    );
  });
});

describe('the attachment of a container to a network', () => {
  it('gets the requested address, and is removed with its node or network', () => {
    const view = allocated([
      CLUSTER_6,
      NET,
      node('n1'),
      attachment('box', { wantedAddress: '10.1.0.40' }),
      attachment('lost', { nodeId: 'n9', address: '10.1.0.41' }),
      attachment('astray', { networkId: 'gone', address: '10.2.0.1' }),
    ]);
    assert.deepEqual([...view.attachments.keys()], ['a-box']);
    assert.equal(view.attachments.get('a-box')?.address, '10.1.0.40');
  });

  it('gets the requested address when it is released, and loses the error', () => {
    const objects = [CLUSTER_6, NET, node('n1')];
    const first = attachment('one', { address: '10.1.0.40' });
    const view = allocated([...objects, first, attachment('two', { wantedAddress: '10.1.0.40' })]);
    assert.equal(
      view.attachments.get('a-two')?.problem,
      'network net: the address 10.1.0.40 is in use by container one',
    );
    const after = allocated(changed(view, (one) => (one.id === 'a-one' ? undefined : one)));
    assert.equal(after.attachments.get('a-two')?.address, '10.1.0.40');
    assert.equal(after.attachments.get('a-two')?.problem, undefined);
  });
});
