import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { BackendItem, BalancerItem } from '../../../lib/domain/assignment.ts';
import { createClients } from './connector.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestHost,
  type TestOverlay,
  type TestTask,
} from './overlay-hosts.ts';

const VIP = '10.77.1.100';
const INGRESS = { networkId: 'ingress', address: '10.77.0.100' };
const TCP = { protocol: 'tcp', targetPort: 80, publishedPort: 8080 } as const;
const UDP = { protocol: 'udp', targetPort: 9000, publishedPort: 9000 } as const;
const WEB = balancerOf('web', VIP, [TCP, UDP], [INGRESS]);
const OTHER = balancerOf('other', '10.77.1.101', [{ ...TCP, publishedPort: 8181 }]);
/** Responds to connections and to each message. */
const SERVER = `
  require('net').createServer((s) => s.on('error', () => {}).on('data', () => s.write('yes')).write('yes')).listen(80);
  const udp = require('dgram').createSocket('udp4');
  udp.on('message', (_, from) => udp.send('yes', from.port, from.address));
  udp.bind(9000, () => console.log('up'));`;
/** Exchanges a hundred messages over one connection, or from one UDP port. */
const CLIENT = `
  const [kind, host, port] = process.argv.slice(1);
  let answers = 0;
  const more = (ask) => { if (++answers === 100) { console.log('done'); process.exit(); } ask(); };
  if (kind === 'tcp') {
    const s = require('net').connect(+port, host);
    s.on('data', () => more(() => s.write('?')));
  } else {
    const s = require('dgram').createSocket('udp4');
    const ask = () => s.send('?', +port, host);
    s.on('message', () => more(ask));
    s.bind(0, ask);
  }`;

describe('the counters of new connections to services', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  let web: readonly TestTask[];
  let caller: TestTask;

  const apply = async (
    backends: readonly BackendItem[],
    balancers: readonly BalancerItem[] = [WEB, OTHER],
  ) => {
    for (const { network } of overlay.hosts) network.apply(networkStateOf(overlay, balancers, backends));
    await Promise.all(overlay.hosts.map(({ network }) => network.applied()));
  };
  const backends = (count = 2) => web.slice(0, count).map((task) => backendOf(task, 'web'));
  /** Returns the counters of all hosts. */
  const counted = (serviceId = 'web') =>
    Promise.all(
      overlay.hosts.map(async ({ network }) => (await network.serviceConnections()).get(serviceId)),
    );
  const exchange = async (namespace: string, kind: 'tcp' | 'udp', host: string, port: number) =>
    assert.equal(await inside(namespace, process.execPath, '-e', CLIENT, kind, host, String(port)), 'done\n');

  before(async () => {
    overlay = createOverlay();
    await apply([]);
    const [one, two] = overlay.hosts;
    const add = (host: TestHost, place: number) =>
      overlay.addTask(host, `web${place}`, { front: `10.77.1.1${place}`, ingress: `10.77.0.1${place}` });
    web = [await add(one, 1), await add(two, 2)];
    caller = await overlay.addTask(one, 'caller', { front: '10.77.1.21' });
    await apply([...backends(), backendOf(caller, 'caller')]);
    for (const { namespace } of web) {
      const { stdout } = overlay.start(namespace, [process.execPath, '-e', SERVER]);
      await new Promise((resolve) => stdout?.once('data', resolve));
    }
  });

  after(() => overlay.remove());

  it('count a connection once, on the node where it starts, for any number of messages', async () => {
    const [one, , three] = overlay.hosts;
    assert.deepEqual(await counted(), [0, 0, 0]);
    await exchange(caller.namespace, 'tcp', VIP, 80);
    await exchange(caller.namespace, 'udp', VIP, 9000);
    assert.deepEqual(await counted(), [2, 0, 0], 'connections through the VIP');
    await exchange(overlay.client, 'tcp', three.address, 8080);
    await exchange(overlay.client, 'udp', three.address, 9000);
    assert.deepEqual(await counted(), [2, 0, 2], 'connections through a published port');
    await exchange(one.namespace, 'tcp', '127.0.0.1', 8080);
    assert.deepEqual(await counted(), [3, 0, 2], "from the node's own programs");
    assert.deepEqual(await counted('other'), [0, 0, 0]);
    assert.deepEqual(await one.network.serviceConnections(['gone', 'web']), new Map([['web', 3]]));
  });

  it('do not count direct connections to tasks, and refused ones', async () => {
    const found = await counted();
    await exchange(caller.namespace, 'tcp', '10.77.1.12', 80);
    const ask = createClients(overlay);
    const refused = await ask(overlay.client, { host: overlay.hosts[2].address, port: 8181, times: 2 });
    assert.deepEqual(refused, ['ECONNREFUSED', 'ECONNREFUSED']);
    assert.deepEqual(await counted(), found);
    assert.deepEqual(await counted('other'), [0, 0, 0]);
  });

  it('count once, and reach a task, when a table shrinks after the chain was chosen', async () => {
    const [one] = overlay.hosts;
    const [found = 0] = await counted();
    await inside(one.namespace, 'nft', `delete element ip skep vip_backends { ${VIP} . 0:1 }`);
    await inside(one.namespace, 'nft', 'delete element ip skep port_backends { tcp . 8080 . 0:1 }');
    const connectOften = `
      const [host, port] = process.argv.slice(1);
      const next = (left) => left === 0 ? process.exit() : require('net').connect(+port, host).once('data', () => next(left - 1));
      next(30);`;
    await inside(caller.namespace, process.execPath, '-e', connectOften, VIP, '80');
    await inside(overlay.client, process.execPath, '-e', connectOften, one.address, '8080');
    assert.equal((await counted())[0], found + 60);
    await inside(one.namespace, 'nft', 'flush', 'table', 'ip', 'skep');
    await one.network.compare();
  });

  it('keep their values when tasks or ports change, and when a table is created again', async () => {
    const found = await counted();
    const [one] = overlay.hosts;
    await apply(backends(1));
    await apply([]);
    await apply(backends(), [balancerOf('web', VIP, [{ ...TCP, publishedPort: 8090 }], [INGRESS])]);
    assert.deepEqual(await counted(), found);
    await inside(one.namespace, 'nft', 'flush', 'table', 'ip', 'skep');
    await one.network.compare();
    assert.deepEqual(await counted(), found);
    await exchange(overlay.client, 'tcp', one.address, 8090);
    assert.deepEqual(await counted(), [(found[0] ?? 0) + 1, found[1], found[2]]);
  });

  it('are removed with their service', async () => {
    await apply([], [OTHER]);
    assert.deepEqual(await counted(), [undefined, undefined, undefined]);
    const counters = await inside(overlay.hosts[0].namespace, 'nft', 'list', 'counters');
    assert.deepEqual(counters.match(/service_\w+/g), ['service_other', 'service_other']);
    for (const { network, logged } of overlay.hosts) {
      await network.compare();
      assert.deepEqual(
        logged.filter((line) => /retrying/.test(line)),
        [],
      );
    }
  });
});
