import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { decode, encode } from 'dns-packet';
import { externalServers, parseResolvers } from '../../../../agent/network/dns/core/resolvers.ts';
import { jailFolder } from '../../../../agent/network/dns/table-file.ts';
import type { BackendItem, BalancerItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import { parseAddress6 } from '../../../../lib/network/ip-address.ts';
import { replaceFile } from '../../../../platform/files.ts';
import { ip6Of, networkState } from './network-state.ts';
import { startTestServer, type TestServer } from './test-server.ts';

const SHOP = '10.1.0.21';
const STRANGER = '10.3.0.21';
const NETWORK_STATE = networkState({ shop: SHOP, stranger: STRANGER });
const TYPES = { A: 1, AAAA: 28, PTR: 12, ANY: 255 };
/** The server has no resolvers, so each query that it forwards fails. */
const ERRORS: Readonly<Record<number, string>> = { 2: 'forward', 3: 'no-such-name' };

interface Options {
  readonly client?: string;
  readonly type?: keyof typeof TYPES;
}

let server: TestServer;

/** Clients ask from the loopback address that differs from their own only in the first number. */
async function inOrder(state: NetworkState, name: string, { client = SHOP, type = 'A' }: Options = {}) {
  server.set(state);
  const path = join(jailFolder(server.runRoot), 'table');
  const table = (await readFile(path, 'utf8')).replaceAll('client 10.', 'client 127.');
  await replaceFile(path, table, { mode: 0o644, durably: false });
  const query = encode({ type: 'query', questions: [{ type: 'A', name }] });
  query.writeUInt16BE(TYPES[type], query.length - 4);
  const { flags = 0, answers = [] } = decode(await server.ask(query, 'udp', client.replace(/^\d+/, '127')));
  return ERRORS[flags & 15] ?? answers.map((record) => ('data' in record ? String(record.data) : ''));
}

async function lookUp(...question: Parameters<typeof inOrder>): Promise<unknown> {
  const answer = await inOrder(...question);
  return typeof answer === 'string' ? answer : answer.sort();
}

const ask = (name: string, options: Options = {}) => lookUp(NETWORK_STATE, name, options);

describe('DNS answers', () => {
  before(async () => {
    server = await startTestServer(NETWORK_STATE);
  });
  after(() => server.close());

  it('contain the VIP of a service, whose name can have any case', async () => {
    assert.deepEqual(await ask('web'), ['10.1.0.2']);
    assert.deepEqual(await ask('WEB'), ['10.1.0.2']);
  });

  it('distinguish services and containers whose names differ only in case', async () => {
    const named = (name: string, address: string): BalancerItem => {
      const web = NETWORK_STATE.balancers.find((item) => item.name === 'web') ?? assert.fail();
      return { ...web, id: name, name, vips: web.vips.map((vip) => ({ ...vip, address })) };
    };
    const box = (taskName: string, address: string): BackendItem => {
      const [task = assert.fail()] = NETWORK_STATE.backends;
      const attachments = [{ networkId: 'f', address, aliases: [] }];
      return { ...task, id: `id-${taskName}`, serviceId: '', taskName, attachments };
    };
    const state = {
      ...NETWORK_STATE,
      balancers: [...NETWORK_STATE.balancers, named('twin', '10.1.0.101'), named('Twin', '10.1.0.102')],
      backends: [...NETWORK_STATE.backends, box('box', '10.1.0.103'), box('Box', '10.1.0.104')],
    };
    assert.deepEqual(await lookUp(state, 'twin'), ['10.1.0.101']);
    assert.deepEqual(await lookUp(state, 'Twin'), ['10.1.0.102']);
    assert.deepEqual(await lookUp(state, 'TWIN'), ['10.1.0.101']);
    assert.deepEqual(await lookUp(state, 'box'), ['10.1.0.103']);
    assert.deepEqual(await lookUp(state, 'Box'), ['10.1.0.104']);
  });

  it('contain the ready tasks of a service without a VIP, starting with a different one each time', async () => {
    const orders = [await inOrder(NETWORK_STATE, 'db'), await inOrder(NETWORK_STATE, 'db')];
    assert.deepEqual(orders.map(String).sort(), ['10.2.0.11,10.2.0.12', '10.2.0.12,10.2.0.11']);
  });

  it('contain only ready tasks for tasks.NAME', async () => {
    assert.deepEqual(await ask('tasks.web'), ['10.1.0.11', '10.1.0.12']);
  });

  it('contain the address of a task by its name or ID, also if it is not ready', async () => {
    assert.deepEqual(await ask('web.3.w3'), ['10.1.0.13']);
    assert.deepEqual(await ask('w2'), ['10.1.0.12']);
  });

  it('support aliases of services and tasks', async () => {
    assert.deepEqual(await ask('www'), ['10.1.0.2']);
    assert.deepEqual(await ask('till', { client: '10.2.0.11' }), ['10.2.0.21']);
    assert.deepEqual(await ask('tasks.www'), ['10.1.0.11', '10.1.0.12']);
    assert.deepEqual(await ask('tasks.www.front'), ['10.1.0.11', '10.1.0.12']);
    assert.equal(await ask('tasks.www', { client: STRANGER }), 'forward');
  });

  it('support a network as suffix of the name, and contain only addresses in that network', async () => {
    assert.deepEqual(await ask('shop.front'), [SHOP]);
    assert.deepEqual(await ask('shop.shop_back'), ['10.2.0.21']);
    assert.deepEqual(await ask('tasks.web.front'), ['10.1.0.11', '10.1.0.12']);
    assert.equal(await ask('web.shop_back'), 'no-such-name');
    assert.equal(await ask('web.other'), 'forward');
  });

  it('contain the addresses on all networks of the client, in the order of its networks', async () => {
    assert.deepEqual(await ask('shop'), [SHOP, '10.2.0.21']);
    for (const name of ['s1', 'shop.1.s1'])
      assert.deepEqual(await inOrder(NETWORK_STATE, name), [SHOP, '10.2.0.21']);
    assert.deepEqual(await ask('shop', { client: '10.2.0.12' }), ['10.2.0.21']);
  });

  it('do not contain services on networks without the client', async () => {
    assert.equal(await ask('web', { client: STRANGER }), 'forward');
    assert.equal(await ask('web', { client: '169.254.16.7' }), 'forward');
    assert.equal(await ask('www', { client: '10.2.0.11' }), 'forward');
  });

  it('contain the IPv6 addresses of services and tasks that have them', async () => {
    assert.deepEqual(await ask('web', { type: 'AAAA' }), [ip6Of('10.1.0.2')]);
    assert.deepEqual(await ask('tasks.web', { type: 'AAAA' }), [ip6Of('10.1.0.11'), ip6Of('10.1.0.12')]);
    assert.deepEqual(await ask('shop', { type: 'AAAA' }), [ip6Of(SHOP)]);
    assert.deepEqual(await ask('w3', { type: 'AAAA' }), [ip6Of('10.1.0.13')]);
    assert.deepEqual(await ask('www', { type: 'AAAA' }), [ip6Of('10.1.0.2')]);
    assert.deepEqual(await ask('db', { type: 'AAAA' }), []);
    assert.deepEqual(await ask('web', { type: 'ANY' }), ['10.1.0.2', ip6Of('10.1.0.2')]);
    assert.equal(await ask('example.org', { type: 'AAAA' }), 'forward');
  });

  it('are empty for a known name without records of the requested type', async () => {
    assert.deepEqual(await ask('web', { type: 'PTR' }), []);
  });

  it('contain the name of an IPv4 address on the networks of the client', async () => {
    assert.deepEqual(await ask('11.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.1.w1.front']);
    assert.deepEqual(await ask('2.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.front']);
    assert.deepEqual(await ask('2.0.1.10.in-addr.arpa', { type: 'A' }), []);
    assert.equal(await ask('21.0.3.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(await ask('99.0.1.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(await ask('8.8.8.8.in-addr.arpa', { type: 'PTR' }), 'forward');
  });

  it('contain the name of an IPv6 address on the networks of the client', async () => {
    assert.deepEqual(await ask(reverse6('fd00:1::a01:63'), { type: 'PTR' }), 'no-such-name');
    assert.deepEqual(await ask(reverse6(ip6Of('10.1.0.11')), { type: 'PTR' }), ['web.1.w1.front']);
    assert.deepEqual(await ask(reverse6(ip6Of('10.1.0.2')).toUpperCase(), { type: 'PTR' }), ['web.front']);
    assert.equal(
      await ask(reverse6(ip6Of('10.1.0.11')), { type: 'PTR', client: '10.2.0.11' }),
      'no-such-name',
    );
    assert.equal(await ask(reverse6('2001:db8::1'), { type: 'PTR' }), 'forward');
    assert.equal(await ask('1.0.ip6.arpa', { type: 'PTR' }), 'forward');
  });

  it('contain a container by its name, full or short ID, and aliases', async () => {
    const client = '10.4.0.11';
    for (const name of ['probe', 'c0ffee0123456789c0ffee', 'c0ffee012345', 'eye', 'eye.vault']) {
      assert.deepEqual(await ask(name, { client }), ['10.4.0.12'], name);
    }
    assert.deepEqual(await ask('coins', { client }), ['10.4.0.11', '10.4.0.12']);
    assert.deepEqual(await ask('12.0.4.10.in-addr.arpa', { client, type: 'PTR' }), ['probe.vault']);
    assert.deepEqual(await ask('safe.1.v1', { client: '10.4.0.12' }), ['10.4.0.11']);
  });

  it('contain a linked container by its alias, only for the container with the link', async () => {
    const backends = NETWORK_STATE.backends.map((one) =>
      one.id === 'v1' ? { ...one, links: ['probe:Pal', 'w1:far'] } : one,
    );
    const state = { ...NETWORK_STATE, backends };
    assert.deepEqual(await lookUp(state, 'pal', { client: '10.4.0.11' }), ['10.4.0.12']);
    assert.equal(await lookUp(state, 'far', { client: '10.4.0.11' }), 'no-such-name');
    assert.equal(await lookUp(state, 'pal', { client: '10.4.0.12' }), 'no-such-name');
  });

  it('contain a task by its hostname', async () => {
    assert.deepEqual(await ask('replica'), ['10.2.0.12']);
    assert.deepEqual(await ask('replica.shop_back'), ['10.2.0.12']);
    assert.equal(await ask('replica', { client: STRANGER }), 'forward');
  });

  it('contain only the service if its alias is also the hostname of another task', async () => {
    const backends = NETWORK_STATE.backends.map((one) =>
      one.hostname === 'replica' ? { ...one, hostname: 'till' } : one,
    );
    const state = { ...NETWORK_STATE, backends };
    assert.deepEqual(await lookUp(state, 'till'), await ask('till'));
  });

  it('are never forwarded for a client with only internal networks', async () => {
    assert.equal(await ask('example.org', { client: '10.4.0.11' }), 'no-such-name');
    assert.equal(await ask('8.8.8.8.in-addr.arpa', { client: '10.4.0.12', type: 'PTR' }), 'no-such-name');
    // The network state does not contain the attachments of this client yet.
    assert.equal(await ask('example.org', { client: '10.4.0.200' }), 'no-such-name');
    assert.equal(await ask('example.org', { client: '10.1.0.200' }), 'forward');
  });

  it('are forwarded for a client with an internal network and another one', async () => {
    const networks = NETWORK_STATE.networks.map((one) => (one.id === 'b' ? { ...one, internal: true } : one));
    const state = { ...NETWORK_STATE, networks };
    assert.equal(await lookUp(state, 'example.org'), 'forward');
    assert.equal(await lookUp(state, 'example.org', { client: '10.2.0.11' }), 'no-such-name');
  });

  it('are not forwarded for a task on internal networks whose service has left the ingress', async () => {
    const networks = NETWORK_STATE.networks.map((one) => ({ ...one, internal: !one.ingress }));
    const answerWith = (vips: BalancerItem['vips']) => {
      const balancers = NETWORK_STATE.balancers.map((one) => ({ ...one, vips }));
      const state = { ...NETWORK_STATE, networks, balancers };
      return lookUp(state, 'example.org', { client: '10.5.0.21' });
    };
    assert.equal(await answerWith([{ networkId: 'i', address: '10.5.0.3' }]), 'forward');
    assert.equal(await answerWith([]), 'no-such-name');
  });

  it('never contain addresses on the network of published ports', async () => {
    assert.deepEqual(await ask('web', { client: '10.5.0.21' }), ['10.1.0.2']);
    assert.equal(await ask('2.0.5.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(await ask('web.ingress'), 'forward');
  });

  it('are forwarded for unknown names, unless the last part can only be a local network or service', async () => {
    assert.equal(await ask('nobody.front'), 'forward');
    assert.equal(await ask('nobody.shop_back'), 'no-such-name');
    assert.equal(await ask('tasks.shop_gone'), 'no-such-name');
    assert.equal(await ask('shop_gone'), 'forward');
    assert.equal(await ask('tasks.gone'), 'forward');
  });

  it('do not contain removed tasks, and use the new owner of an address', async () => {
    assert.deepEqual(await lookUp(NETWORK_STATE, 'tasks.web'), ['10.1.0.11', '10.1.0.12']);
    const without = { ...NETWORK_STATE, backends: NETWORK_STATE.backends.filter(({ id }) => id !== 'w1') };
    assert.deepEqual(await lookUp(without, 'tasks.web'), ['10.1.0.12']);
    assert.equal(await lookUp(without, 'web.1.w1'), 'forward');
    assert.equal(await lookUp(without, '11.0.1.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    const [w1] = NETWORK_STATE.backends;
    assert.ok(w1 !== undefined);
    const newTask = { ...w1, id: 'w9', taskName: 'web.1.w9' };
    const replaced = { ...NETWORK_STATE, backends: [...without.backends, newTask] };
    assert.deepEqual(await lookUp(replaced, '11.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.1.w9.front']);
    const unready = { ...without, backends: without.backends.map((one) => ({ ...one, ready: false })) };
    assert.deepEqual(await lookUp(unready, 'tasks.web'), []);
  });
});

describe('the list of resolvers', () => {
  it('contains at most three name servers, and never the own address of the DNS server', () => {
    const text =
      '# a\nnameserver 169.254.1.1\nnameserver 192.0.2.1\n nameserver\t2001:db8::1 \nnameserver x:y\n';
    assert.deepEqual(parseResolvers(`${text}nameserver fe80::1%eth0\nnameserver 192.0.2.4`, '169.254.1.1'), [
      { address: '192.0.2.1', port: 53 },
      { address: '2001:db8::1', port: 53 },
      { address: 'fe80::1%eth0', port: 53 },
    ]);
  });

  it('contains the local machine if no name server is configured', () => {
    const own = [{ address: '127.0.0.1', port: 53 }];
    for (const text of ['', 'search example.org\n'])
      assert.deepEqual(parseResolvers(text, '169.254.1.1'), own);
    assert.deepEqual(parseResolvers('nameserver 169.254.1.1\n', '169.254.1.1'), []);
  });

  it('omits resolvers that only the node can reach, for a container that does not use the network of the node', () => {
    const servers = [
      '127.0.0.53',
      '::1',
      'fe80::1%eth0',
      '192.0.2.1',
      '2001:db8::1',
      '192.0.2.3',
      '192.0.2.4',
    ];
    const text = servers.map((server) => `nameserver ${server} # x\r\n`).join('');
    assert.deepEqual(externalServers(text, '169.254.1.1'), ['192.0.2.1', '2001:db8::1', '192.0.2.3']);
  });
});

function reverse6(address: string): string {
  const digits = (parseAddress6(address) ?? 0n).toString(16).padStart(32, '0');
  return `${[...digits].reverse().join('.')}.ip6.arpa`;
}
