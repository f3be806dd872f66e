import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { answerQuestion } from '../../../../agent/network/dns/core/answers.ts';
import { TYPE_A, TYPE_AAAA, TYPE_ANY, TYPE_PTR } from '../../../../agent/network/dns/core/message.ts';
import {
  createNetworkStateIndexer,
  type NetworkStateIndex,
} from '../../../../agent/network/dns/core/name-index.ts';
import { externalServers, parseResolvers } from '../../../../agent/network/dns/core/resolvers.ts';
import type {
  BackendItem,
  BalancerItem,
  NetworkItem,
  NetworkState,
} from '../../../../lib/domain/assignment.ts';
import { parseAddress6 } from '../../../../lib/network/ip-address.ts';
import { ip6Of, networkState } from './network-state.ts';

const SHOP = '10.1.0.21';
const STRANGER = '10.3.0.21';
const NETWORK_STATE = networkState({ shop: SHOP, stranger: STRANGER });
const TYPES = { A: TYPE_A, AAAA: TYPE_AAAA, PTR: TYPE_PTR, ANY: TYPE_ANY };

interface Options {
  readonly client?: string;
  readonly type?: keyof typeof TYPES;
  readonly rotation?: number;
}

function lookUp(index: NetworkStateIndex, name: string, options: Options = {}): unknown {
  const answer = answerQuestion(index, {
    name,
    type: TYPES[options.type ?? 'A'],
    client: options.client ?? SHOP,
    rotation: options.rotation ?? 0,
  });
  if (answer.kind !== 'records') return answer.kind;
  return answer.records.map((record) => (record.type === 'PTR' ? record.target : record.address));
}

const INDEX = createNetworkStateIndexer()(NETWORK_STATE);
const ask = (name: string, options: Options = {}) => lookUp(INDEX, name, options);

describe('DNS answers', () => {
  it('contain the VIP of a service, whose name can have any case', () => {
    assert.deepEqual(ask('web'), ['10.1.0.2']);
    assert.deepEqual(ask('WEB'), ['10.1.0.2']);
  });

  it('distinguish services and containers whose names differ only in case', () => {
    const named = (name: string, address: string): BalancerItem => {
      const web = NETWORK_STATE.balancers.find((item) => item.name === 'web') ?? assert.fail();
      return { ...web, id: name, name, vips: web.vips.map((vip) => ({ ...vip, address })) };
    };
    const box = (taskName: string, address: string): BackendItem => {
      const [task = assert.fail()] = NETWORK_STATE.backends;
      const attachments = [{ networkId: 'f', address, aliases: [] }];
      return { ...task, id: `id-${taskName}`, serviceId: '', taskName, attachments };
    };
    const index = createNetworkStateIndexer()({
      ...NETWORK_STATE,
      balancers: [...NETWORK_STATE.balancers, named('twin', '10.1.0.101'), named('Twin', '10.1.0.102')],
      backends: [...NETWORK_STATE.backends, box('box', '10.1.0.103'), box('Box', '10.1.0.104')],
    });
    assert.deepEqual(lookUp(index, 'twin'), ['10.1.0.101']);
    assert.deepEqual(lookUp(index, 'Twin'), ['10.1.0.102']);
    assert.deepEqual(lookUp(index, 'TWIN'), ['10.1.0.101']);
    assert.deepEqual(lookUp(index, 'box'), ['10.1.0.103']);
    assert.deepEqual(lookUp(index, 'Box'), ['10.1.0.104']);
  });

  it('contain the ready tasks of a service without a VIP, starting with a different one each time', () => {
    assert.deepEqual(ask('db'), ['10.2.0.11', '10.2.0.12']);
    assert.deepEqual(ask('db', { rotation: 1 }), ['10.2.0.12', '10.2.0.11']);
  });

  it('contain only ready tasks for tasks.NAME', () => {
    assert.deepEqual(ask('tasks.web'), ['10.1.0.11', '10.1.0.12']);
  });

  it('contain the address of a task by its name or ID, also if it is not ready', () => {
    assert.deepEqual(ask('web.3.w3'), ['10.1.0.13']);
    assert.deepEqual(ask('w2'), ['10.1.0.12']);
  });

  it('support aliases of services and tasks', () => {
    assert.deepEqual(ask('www'), ['10.1.0.2']);
    assert.deepEqual(ask('till', { client: '10.2.0.11' }), ['10.2.0.21']);
    assert.deepEqual(ask('tasks.www'), ['10.1.0.11', '10.1.0.12']);
    assert.deepEqual(ask('tasks.www.front'), ['10.1.0.11', '10.1.0.12']);
    assert.equal(ask('tasks.www', { client: STRANGER }), 'forward');
  });

  it('support a network as suffix of the name, and contain only addresses in that network', () => {
    assert.deepEqual(ask('shop.front'), [SHOP]);
    assert.deepEqual(ask('shop.shop_back'), ['10.2.0.21']);
    assert.deepEqual(ask('tasks.web.front'), ['10.1.0.11', '10.1.0.12']);
    assert.equal(ask('web.shop_back'), 'no-such-name');
    assert.equal(ask('web.other'), 'forward');
  });

  it('contain the addresses on all networks of the client, in the order of its networks', () => {
    assert.deepEqual(ask('shop'), [SHOP, '10.2.0.21']);
    assert.deepEqual(ask('shop', { client: '10.2.0.12' }), ['10.2.0.21']);
  });

  it('do not contain services on networks without the client', () => {
    assert.equal(ask('web', { client: STRANGER }), 'forward');
    assert.equal(ask('web', { client: '169.254.16.7' }), 'forward');
    assert.equal(ask('www', { client: '10.2.0.11' }), 'forward');
  });

  it('contain the IPv6 addresses of services and tasks that have them', () => {
    assert.deepEqual(ask('web', { type: 'AAAA' }), [ip6Of('10.1.0.2')]);
    assert.deepEqual(ask('tasks.web', { type: 'AAAA' }), [ip6Of('10.1.0.11'), ip6Of('10.1.0.12')]);
    assert.deepEqual(ask('shop', { type: 'AAAA' }), [ip6Of(SHOP)]);
    assert.deepEqual(ask('w3', { type: 'AAAA' }), [ip6Of('10.1.0.13')]);
    assert.deepEqual(ask('www', { type: 'AAAA' }), [ip6Of('10.1.0.2')]);
    assert.deepEqual(ask('db', { type: 'AAAA' }), []);
    assert.deepEqual(ask('web', { type: 'ANY' }), ['10.1.0.2', ip6Of('10.1.0.2')]);
    assert.equal(ask('example.org', { type: 'AAAA' }), 'forward');
  });

  it('are empty for a known name without records of the requested type', () => {
    assert.deepEqual(ask('web', { type: 'PTR' }), []);
  });

  it('contain the name of an IPv4 address on the networks of the client', () => {
    assert.deepEqual(ask('11.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.1.w1.front']);
    assert.deepEqual(ask('2.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.front']);
    assert.deepEqual(ask('2.0.1.10.in-addr.arpa', { type: 'A' }), []);
    assert.equal(ask('21.0.3.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(ask('99.0.1.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(ask('8.8.8.8.in-addr.arpa', { type: 'PTR' }), 'forward');
  });

  it('contain the name of an IPv6 address on the networks of the client', () => {
    assert.deepEqual(ask(reverse6('fd00:1::a01:63'), { type: 'PTR' }), 'no-such-name');
    assert.deepEqual(ask(reverse6(ip6Of('10.1.0.11')), { type: 'PTR' }), ['web.1.w1.front']);
    assert.deepEqual(ask(reverse6(ip6Of('10.1.0.2')).toUpperCase(), { type: 'PTR' }), ['web.front']);
    assert.equal(ask(reverse6(ip6Of('10.1.0.11')), { type: 'PTR', client: '10.2.0.11' }), 'no-such-name');
    assert.equal(ask(reverse6('2001:db8::1'), { type: 'PTR' }), 'forward');
    assert.equal(ask('1.0.ip6.arpa', { type: 'PTR' }), 'forward');
  });

  it('contain a container by its name, full or short ID, and aliases', () => {
    const client = '10.4.0.11';
    for (const name of ['probe', 'c0ffee0123456789c0ffee', 'c0ffee012345', 'eye', 'eye.vault']) {
      assert.deepEqual(ask(name, { client }), ['10.4.0.12'], name);
    }
    assert.deepEqual(ask('coins', { client }), ['10.4.0.11', '10.4.0.12']);
    assert.deepEqual(ask('12.0.4.10.in-addr.arpa', { client, type: 'PTR' }), ['probe.vault']);
    assert.deepEqual(ask('safe.1.v1', { client: '10.4.0.12' }), ['10.4.0.11']);
  });

  it('contain a task by its hostname', () => {
    assert.deepEqual(ask('replica'), ['10.2.0.12']);
    assert.deepEqual(ask('replica.shop_back'), ['10.2.0.12']);
    assert.equal(ask('replica', { client: STRANGER }), 'forward');
  });

  it('contain only the service if its alias is also the hostname of another task', () => {
    const backends = NETWORK_STATE.backends.map((one) =>
      one.hostname === 'replica' ? { ...one, hostname: 'till' } : one,
    );
    const index = createNetworkStateIndexer()({ ...NETWORK_STATE, backends });
    assert.deepEqual(lookUp(index, 'till'), ask('till'));
  });

  it('are never forwarded for a client with only internal networks', () => {
    assert.equal(ask('example.org', { client: '10.4.0.11' }), 'no-such-name');
    assert.equal(ask('8.8.8.8.in-addr.arpa', { client: '10.4.0.12', type: 'PTR' }), 'no-such-name');
    // The network state does not contain the attachments of this client yet.
    assert.equal(ask('example.org', { client: '10.4.0.200' }), 'no-such-name');
    assert.equal(ask('example.org', { client: '10.1.0.200' }), 'forward');
  });

  it('are forwarded for a client with an internal network and another one', () => {
    const networks = NETWORK_STATE.networks.map((one) => (one.id === 'b' ? { ...one, internal: true } : one));
    const index = createNetworkStateIndexer()({ ...NETWORK_STATE, networks });
    assert.equal(lookUp(index, 'example.org'), 'forward');
    assert.equal(lookUp(index, 'example.org', { client: '10.2.0.11' }), 'no-such-name');
  });

  it('are not forwarded for a task on internal networks whose service has left the ingress', () => {
    const networks = NETWORK_STATE.networks.map((one) => ({ ...one, internal: !one.ingress }));
    const answerWith = (vips: BalancerItem['vips']) => {
      const balancers = NETWORK_STATE.balancers.map((one) => ({ ...one, vips }));
      const index = createNetworkStateIndexer()({ ...NETWORK_STATE, networks, balancers });
      return lookUp(index, 'example.org', { client: '10.5.0.21' });
    };
    assert.equal(answerWith([{ networkId: 'i', address: '10.5.0.3' }]), 'forward');
    assert.equal(answerWith([]), 'no-such-name');
  });

  it('never contain addresses on the network of published ports', () => {
    assert.deepEqual(ask('web', { client: '10.5.0.21' }), ['10.1.0.2']);
    assert.equal(ask('2.0.5.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    assert.equal(ask('web.ingress'), 'forward');
  });

  it('are forwarded for unknown names, unless the last part can only be a local network or service', () => {
    assert.equal(ask('nobody.front'), 'forward');
    assert.equal(ask('nobody.shop_back'), 'no-such-name');
    assert.equal(ask('tasks.shop_gone'), 'no-such-name');
    assert.equal(ask('shop_gone'), 'forward');
    assert.equal(ask('tasks.gone'), 'forward');
  });
});

describe('DNS answers after a change of the network state', () => {
  it('do not contain removed tasks, and use the new owner of an address', () => {
    const index = createNetworkStateIndexer();
    assert.deepEqual(lookUp(index(NETWORK_STATE), 'tasks.web'), ['10.1.0.11', '10.1.0.12']);
    const without = { ...NETWORK_STATE, backends: NETWORK_STATE.backends.filter(({ id }) => id !== 'w1') };
    assert.deepEqual(lookUp(index(without), 'tasks.web'), ['10.1.0.12']);
    assert.equal(lookUp(index(without), 'web.1.w1'), 'forward');
    assert.equal(lookUp(index(without), '11.0.1.10.in-addr.arpa', { type: 'PTR' }), 'no-such-name');
    const [w1] = NETWORK_STATE.backends;
    assert.ok(w1 !== undefined);
    const newTask = { ...w1, id: 'w9', taskName: 'web.1.w9' };
    const replaced = { ...NETWORK_STATE, backends: [...without.backends, newTask] };
    assert.deepEqual(lookUp(index(replaced), '11.0.1.10.in-addr.arpa', { type: 'PTR' }), ['web.1.w9.front']);
    const unready = { ...without, backends: without.backends.map((one) => ({ ...one, ready: false })) };
    assert.deepEqual(lookUp(index(unready), 'tasks.web'), []);
  });

  it('are the same as with a new index of that state', () => {
    const names = ['a', 'b', 'tasks.a', 'tasks.b', 'x', 'y', 't0', 't1', 'a.net', 'x.net', 'h1', 'h2'];
    const reverse = ['10.9.0.10', '10.9.0.11', '10.9.1.2'].map(
      (text) => `${text.split('.').reverse().join('.')}.in-addr.arpa`,
    );
    fc.assert(
      fc.property(fc.array(changingArbitrary, { minLength: 1, maxLength: 6 }), (networkStates) => {
        const indexer = createNetworkStateIndexer();
        for (const next of networkStates) {
          const index = indexer(next);
          const answersOf = (of: NetworkStateIndex) =>
            ['10.9.0.10', '10.9.0.11', '10.9.0.12'].flatMap((client) => [
              ...names.map((name) => sorted(lookUp(of, name, { client }))),
              ...reverse.map((name) => sorted(lookUp(of, name, { client, type: 'PTR' }))),
            ]);
          assert.deepEqual(answersOf(index), answersOf(createNetworkStateIndexer()(next)));
        }
      }),
    );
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

/** Sorts the addresses, whose order does not matter. */
function sorted(answer: unknown): unknown {
  return Array.isArray(answer) ? answer.toSorted() : answer;
}

const NET: NetworkItem = {
  kind: 'network',
  id: 'n',
  name: 'net',
  subnet: '10.9.0.0/16',
  internal: false,
  ingress: false,
};

/** Equal items are created only once, so that network states share them. */
const backendOf = memoize(
  (place: number, serviceId: string, alias: string, ready: boolean): BackendItem => ({
    kind: 'backend',
    id: `t${place}`,
    serviceId,
    nodeId: 'node1',
    taskName: `${serviceId}.${place}`,
    attachments: [{ networkId: 'n', address: `10.9.0.${10 + place}`, aliases: [alias] }],
    hostname: ready ? 'h1' : 'h2',
    ready,
  }),
);

const balancerOf = memoize(
  (id: string, mode: BalancerItem['mode']): BalancerItem => ({
    kind: 'balancer',
    id: `s${id}`,
    name: id,
    mode,
    vips: mode === 'vip' ? [{ networkId: 'n', address: `10.9.1.${id === 'a' ? 2 : 3}` }] : [],
    ports: [],
  }),
);

function memoize<A extends readonly unknown[], T>(make: (...args: A) => T): (...args: A) => T {
  const made = new Map<string, T>();
  return (...args) => {
    const key = JSON.stringify(args);
    const value = made.get(key) ?? make(...args);
    made.set(key, value);
    return value;
  };
}

const backendArbitrary = (place: number) =>
  fc
    .tuple(fc.constantFrom('sa', 'sb', ''), fc.constantFrom('x', 'y'), fc.boolean())
    .map(([serviceId, alias, ready]) => backendOf(place, serviceId, alias, ready));

const changingArbitrary: fc.Arbitrary<NetworkState> = fc
  .record({
    backends: fc.tuple(backendArbitrary(0), backendArbitrary(1), backendArbitrary(2), backendArbitrary(3)),
    left: fc.subarray([0, 1, 2, 3]),
    services: fc.subarray(['a', 'b']),
    mode: fc.constantFrom('vip' as const, 'dnsrr' as const),
  })
  .map(({ backends, left, services, mode }) => ({
    peers: [],
    networks: [NET],
    balancers: services.map((id) => balancerOf(id, mode)),
    backends: backends.filter((_, place) => !left.includes(place)),
  }));
