import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { parseConnections } from '../../../agent/network/connections/core/conntrack-codec.ts';
import { UDP_FLOWS } from '../../../agent/network/connections/core/stale-connections.ts';
import { readConnections } from '../../../agent/network/kernel-port.ts';
import type { BackendItem, BalancerItem, NetworkItem, NetworkState } from '../../../lib/domain/assignment.ts';
import type { PortConfig } from '../../../lib/domain/objects.ts';
import { eventually } from '../../harness/eventually.ts';
import { createClients } from './connector.ts';
import {
  backendOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestHost,
  type TestOverlay,
  type TestTask,
} from './overlay-hosts.ts';

/** Returns the name of the task over TCP and UDP, and over TCP also the address of the client. */
const SERVER = `
  const name = process.argv[1];
  require('net').createServer((s) => s.on('error', () => {}).end(name + ' ' + s.remoteAddress)).listen(80, '::');
  const udp = require('dgram').createSocket('udp6');
  udp.on('message', (_, from) => udp.send(name, from.port, from.address));
  udp.bind(9000, '::', () => console.log('ready'));`;
/** Sends datagrams from one port until a response differs from the third argument, and prints it. */
const UDP_CLIENT = `
  const [host, from, other] = process.argv.slice(1);
  const s = require('dgram').createSocket(host.includes(':') ? 'udp6' : 'udp4');
  s.on('message', (answer) => {
    if (String(answer) === other) return;
    console.log(String(answer));
    process.exit(0);
  });
  s.bind(+from, () => setInterval(() => s.send('x', 9000, host), 50));`;
const UDP_RECEIVER =
  "const s = require('dgram').createSocket('udp6'); s.on('message', (_, from) => console.log(from.address)); s.bind(+process.argv[1], '::')";
/** Sends a datagram from each source address. */
const UDP_SENDER = `
  const [host, port, ...sources] = process.argv.slice(1);
  const send = ([source, ...others]) => {
    if (source === undefined) return;
    const s = require('dgram').createSocket('udp6');
    s.bind(0, source, () => s.send('x', +port, host, () => { s.close(); send(others); }));
  };
  send(sources);`;
const node = (program: string, ...args: readonly string[]) => [process.execPath, '-e', program, ...args];

const network = (id: string, subnet: string, more: Partial<NetworkItem>): NetworkItem => ({
  kind: 'network',
  id,
  name: id,
  subnet,
  internal: false,
  ingress: false,
  ...more,
});
const NETWORKS = [
  network('ingress', '10.77.0.0/24', { subnet6: 'fd77:0::/64', ingress: true }),
  network('front', '10.77.1.0/24', { subnet6: 'fd77:1::/64', moreSubnets: ['10.77.9.0/24'] }),
  network('back', '10.77.2.0/24', { subnet6: 'fd77:2::/64', internal: true }),
];
const VIP = { networkId: 'front', address: '10.77.1.100', address6: 'fd77:1::100' };
const IDLE_VIP = { networkId: 'front', address: '10.77.1.101', address6: 'fd77:1::101' };
const port = (publishedPort: number, more: Partial<PortConfig> = {}): PortConfig => ({
  protocol: 'tcp',
  targetPort: 80,
  publishedPort,
  publishMode: 'ingress',
  ...more,
});
const WEB: BalancerItem = {
  kind: 'balancer',
  id: 'web',
  name: 'web',
  mode: 'vip',
  vips: [VIP],
  ports: [
    port(8080),
    port(9000, { protocol: 'udp', targetPort: 9000 }),
    port(8081, { policy: 'source-hash' }),
    port(8082, { policy: 'prefer-local' }),
    port(8083, { policy: 'local-only' }),
  ],
};
const IDLE: BalancerItem = { ...WEB, id: 'idle', name: 'idle', vips: [IDLE_VIP], ports: [port(8181)] };

const outside = (place: number) => `fd98::${place}`;
const CLIENT = outside(99);

describe('the mesh with IPv4 and IPv6', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  let connectFrom: ReturnType<typeof createClients>;
  let web: readonly TestTask[];
  let caller: TestTask;
  let newer: TestTask;
  let onBack: TestTask;

  const stateWith = (backends: readonly BackendItem[], balancers = [WEB, IDLE]) =>
    networkStateOf(overlay, balancers, backends, NETWORKS);
  const all = () => [
    ...web.map((task) => backendOf(task, 'web')),
    ...[caller, newer, onBack].map((task) => backendOf(task, task.id)),
  ];
  const apply = async (networkState: NetworkState) => {
    for (const host of overlay.hosts) host.network.apply(networkState);
    await Promise.all(overlay.hosts.map((host) => host.network.applied()));
    assert.deepEqual(
      overlay.hosts.flatMap(({ logged }) => logged).filter((line) => /retrying/.test(line)),
      [],
    );
  };
  const ask = (from: { readonly namespace: string }, host: string, port: number, times = 1) =>
    connectFrom(from.namespace, { host, port, times });
  const names = (answers: readonly string[]) =>
    [...new Set(answers.map((answer) => answer.split(' ')[0]))].sort();
  const callers = (answers: readonly string[]) => [...new Set(answers.map((answer) => answer.split(' ')[1]))];
  const client = () => ({ namespace: overlay.client });

  before(async () => {
    overlay = createOverlay();
    connectFrom = createClients(overlay);
    const plug = (namespace: string, address: string) =>
      inside(namespace, 'ip', 'addr', 'add', `${address}/64`, 'dev', 'eth0', 'nodad');
    await Promise.all(overlay.hosts.map(({ namespace }, place) => plug(namespace, outside(place + 1))));
    await plug(overlay.client, CLIENT);
    await apply(stateWith([]));
    const attach = (host: TestHost | undefined, id: string, ...on: readonly (readonly [string, number])[]) =>
      overlay.attachTask(
        host ?? overlay.hosts[0],
        id,
        on.map(([networkId, last]) => {
          const place = NETWORKS.findIndex((candidate) => candidate.id === networkId);
          const address = last > 255 ? `10.77.9.${last % 256}` : `10.77.${place}.${last}`;
          return { networkId, address, address6: `fd77:${place}::${last}`, aliases: [] };
        }),
      );
    web = await Promise.all(
      overlay.hosts.map((host, place) =>
        attach(host, `web${place + 1}`, ['front', 11 + place], ['ingress', 11 + place]),
      ),
    );
    caller = await attach(overlay.hosts[0], 'caller', ['front', 21]);
    newer = await attach(overlay.hosts[1], 'grown', ['front', 256 + 22]);
    onBack = await attach(overlay.hosts[0], 'stranger', ['back', 21]);
    await apply(stateWith(all()));
    await Promise.all(
      [...web, newer].map(
        (task) =>
          new Promise((resolve) => {
            overlay.start(task.namespace, node(SERVER, task.id)).stdout?.once('data', resolve);
          }),
      ),
    );
  });

  after(() => overlay.remove());

  it('distributes connections to an IPv6 VIP between all tasks, which receive the address of the client', async () => {
    const answers = await ask(caller, VIP.address6, 80, 60);
    assert.deepEqual(names(answers), ['web1', 'web2', 'web3']);
    assert.deepEqual(callers(answers), ['fd77:1::21']);
  });

  it('serves a published port on the IPv6 address of every host, and tasks receive the client address', async () => {
    for (const place of [1, 2, 3]) {
      const answers = await ask(client(), outside(place), 8080, 60);
      assert.deepEqual(names(answers), ['web1', 'web2', 'web3']);
      assert.deepEqual(callers(answers), [CLIENT]);
    }
  });

  it('serves a published port for processes of the node, on its IPv6 address and ::1', async () => {
    for (const [place, host] of overlay.hosts.entries()) {
      for (const address of [outside(place + 1), '::1']) {
        assert.deepEqual(names(await ask(host, address, 8080, 60)), ['web1', 'web2', 'web3'], address);
      }
    }
  });

  it('lets a task connect to itself over IPv6, by VIP and by published port', async () => {
    const [one] = web;
    assert.ok(one !== undefined);
    assert.deepEqual(names(await ask(one, VIP.address6, 80, 60)), ['web1', 'web2', 'web3']);
    assert.deepEqual(names(await ask(one, outside(1), 8080, 60)), ['web1', 'web2', 'web3']);
  });

  it('connects the subnets of one network, and isolates networks, with both families', async () => {
    assert.deepEqual(names(await ask(caller, '10.77.9.22', 80)), ['grown']);
    assert.deepEqual(names(await ask(newer, '10.77.1.11', 80)), ['web1']);
    assert.deepEqual(names(await ask(newer, VIP.address, 80, 60)), ['web1', 'web2', 'web3']);
    const stopped = ['10.77.1.11', 'fd77:1::11', 'fd77:1::12', VIP.address, VIP.address6];
    const answers = await Promise.all(stopped.map((address) => ask(onBack, address, 80)));
    assert.doesNotMatch(answers.join(), /web/);
    await inside(
      onBack.namespace,
      'ip',
      '-6',
      'route',
      'replace',
      'default',
      'via',
      'fe80::1',
      'dev',
      'eth0',
    );
    const routed = ['fd77:1::11', VIP.address6].map((address) => ask(onBack, address, 80));
    assert.doesNotMatch((await Promise.all(routed)).join(), /web/);
  });

  it('drops IPv6 packets with the source address of another task', async () => {
    const receiver = overlay.start(web[0]?.namespace ?? '', node(UDP_RECEIVER, '9300'));
    let received = '';
    receiver.stdout?.on('data', (chunk: Buffer) => {
      received += chunk.toString();
    });
    await inside(caller.namespace, 'ip', 'addr', 'add', 'fd77:1::12/128', 'dev', 'eth0', 'nodad');
    try {
      // The valid packet is sent after the spoofed one, which would have arrived before.
      for (let attempt = 0; attempt < 40 && !received.includes('fd77:1::21'); attempt++) {
        await inside(caller.namespace, ...node(UDP_SENDER, 'fd77:1::11', '9300', 'fd77:1::12', 'fd77:1::21'));
      }
      assert.match(received, /fd77:1::21/);
      assert.doesNotMatch(received, /fd77:1::12/);
    } finally {
      receiver.kill('SIGKILL');
      await inside(caller.namespace, 'ip', 'addr', 'del', 'fd77:1::12/128', 'dev', 'eth0');
    }
  });

  it('masquerades IPv6 connections of a task to external addresses', async () => {
    const server = overlay.start(overlay.client, node(SERVER, 'outside'));
    await new Promise((resolve) => server.stdout?.once('data', resolve));
    try {
      assert.deepEqual(await ask(caller, CLIENT, 80), [`outside ${outside(1)}`]);
      assert.doesNotMatch((await ask(onBack, CLIENT, 80)).join(), /outside/);
    } finally {
      server.kill('SIGKILL');
    }
  });

  it('immediately refuses IPv6 connections to a VIP and port without a ready task', async () => {
    assert.deepEqual(await ask(caller, IDLE_VIP.address6, 80), ['ECONNREFUSED']);
    assert.deepEqual(await ask(client(), outside(2), 8181), ['ECONNREFUSED']);
  });

  it('does not let tasks connect to programs on the overlay address of their node', async () => {
    const manager = overlay.start(overlay.hosts[0].namespace, node(SERVER, 'manager'));
    await new Promise((resolve) => manager.stdout?.once('data', resolve));
    try {
      const addresses = ['10.255.0.1', 'fd53:4b45:5000::aff:1', '169.254.1.1'];
      const answers = addresses.flatMap((address) => [caller, newer].map((task) => ask(task, address, 80)));
      assert.doesNotMatch((await Promise.all(answers)).join(), /manager/);
    } finally {
      manager.kill('SIGKILL');
    }
  });

  it('sends a client to the same task from every node, until that task stops', async () => {
    const byHost = async () => {
      const answers = await Promise.all([1, 2, 3].map((place) => ask(client(), outside(place), 8081, 10)));
      return names(answers.flat());
    };
    const [own = '', ...others] = await byHost();
    assert.deepEqual(others, []);
    try {
      const other = all().find(({ serviceId, id }) => serviceId === 'web' && id !== own)?.id;
      await apply(stateWith(all().filter(({ id }) => id !== other)));
      assert.deepEqual(await byHost(), [own]);
      await apply(stateWith(all().filter(({ id }) => id !== own)));
      assert.notDeepEqual(await byHost(), [own]);
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('prefers the task on the node if configured, or refuses connections without one if only that is allowed', async () => {
    assert.deepEqual(names(await ask(client(), outside(2), 8082, 20)), ['web2']);
    assert.deepEqual(names(await ask(client(), overlay.hosts[1]?.address ?? '', 8083, 20)), ['web2']);
    try {
      await apply(stateWith(all().filter(({ id }) => id !== 'web2')));
      assert.deepEqual(names(await ask(client(), outside(2), 8082, 60)), ['web1', 'web3']);
      assert.deepEqual(await ask(client(), outside(2), 8083), ['ECONNREFUSED']);
      assert.deepEqual(names(await ask(client(), outside(1), 8083, 20)), ['web1']);
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('starts to forward a UDP flow from before its port was published', async () => {
    const without = [{ ...WEB, ports: [port(8080)] }, IDLE];
    await apply(stateWith(all(), without));
    try {
      for (const address of [outside(3), overlay.hosts[2]?.address ?? '']) {
        const asking = inside(overlay.client, ...node(UDP_CLIENT, address, '40200'));
        await untilTracked(overlay.hosts[2], address);
        await apply(stateWith(all()));
        assert.match(await asking, /^web\d$/m, address);
        await apply(stateWith(all(), without));
      }
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('forwards a UDP flow again after a deleted port is repaired', async () => {
    const third = overlay.hosts[2];
    assert.ok(third !== undefined);
    for (const [family, address] of [
      ['ip6', outside(3)],
      ['ip', third.address],
    ] as const) {
      await inside(third.namespace, 'nft', 'flush', 'map', family, 'skep', 'ports');
      const asking = inside(overlay.client, ...node(UDP_CLIENT, address, '40250'));
      await untilTracked(third, address);
      await third.network.compare();
      assert.match(await asking, /^web\d$/m, address);
    }
  });

  it('moves an IPv6 UDP flow when its task is no longer ready', async () => {
    const first = (await inside(overlay.client, ...node(UDP_CLIENT, outside(3), '40300'))).trim();
    assert.match(first, /^web\d$/);
    try {
      await apply(
        stateWith(all().map((backend) => ({ ...backend, ready: backend.ready && backend.id !== first }))),
      );
      const next = await inside(overlay.client, ...node(UDP_CLIENT, outside(3), '40300', first));
      assert.match(next, /^web\d$/m);
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('does not leave a UDP flow with the task of another service that gets the address in the same step', async () => {
    const answer = async () =>
      (await inside(caller.namespace, ...node(UDP_CLIENT, VIP.address, '40350'))).trim();
    const first = await answer();
    const handedOver = all().map((backend) =>
      backend.id === first ? { ...backend, id: 'heir', serviceId: 'other' } : backend,
    );
    try {
      await apply(stateWith(handedOver));
      assert.notEqual(await answer(), first);
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('removes the UDP flows that a removed task began', async () => {
    const hasFlow = async () => {
      const flows = await Promise.all(overlay.hosts.map(({ send }) => readConnections(send, UDP_FLOWS)));
      return flows.flat().some(({ originalAddress }) => originalAddress === VIP.address);
    };
    await inside(caller.namespace, ...node(UDP_CLIENT, VIP.address, '40360'));
    assert.ok(await hasFlow());
    try {
      await apply(stateWith(all().filter(({ id }) => id !== caller.id)));
      await eventually('the flow is removed', async () => !(await hasFlow()));
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('removes the tracked connections of a removed task, and keeps those of others', async () => {
    const [one] = overlay.hosts;
    await ask(caller, '10.77.1.12', 80);
    await ask(caller, 'fd77:1::12', 80);
    await ask(caller, 'fd77:1::13', 80);
    assert.match(await tracked(one), /fd77:1::12/);
    try {
      await apply(stateWith(all().filter(({ id }) => id !== 'web2')));
      for (let attempt = 0; attempt < 40 && /10\.77\.1\.12|fd77:1::12/.test(await tracked(one)); attempt++) {
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
      assert.doesNotMatch(await tracked(one), /10\.77\.1\.12|fd77:1::12/);
      assert.match(await tracked(one), /fd77:1::13/);
    } finally {
      await apply(stateWith(all()));
    }
  });

  it('has the same result after incremental changes as after a complete creation', async () => {
    for (const host of overlay.hosts) {
      host.logged.length = 0;
      await host.network.compare();
      assert.deepEqual(host.logged, []);
    }
  });

  it('repairs and reports any manual change of its tables', async () => {
    const [one] = overlay.hosts;
    for (const breakage of [
      'flush table ip6 skep',
      'delete table ip6 skep',
      'flush chain ip6 skep overlay_forward',
      'flush map ip6 skep port_backends',
      'delete element ip skep idle_ports { 6 . 8181 }',
      'add element ip6 skep idle_ports { 6 . 9999 }',
    ]) {
      await inside(one.namespace, 'nft', ...breakage.split(' '));
      one.logged.length = 0;
      await one.network.compare();
      assert.match(one.logged.join('\n'), /Repaired/, breakage);
    }
    one.logged.length = 0;
    await one.network.compare();
    assert.deepEqual(one.logged, []);
    assert.deepEqual(names(await ask(client(), outside(1), 8080, 60)), ['web1', 'web2', 'web3']);
  });
});

/** Returns the tracked connections of a host by address. */
async function tracked(host: TestHost): Promise<string> {
  const found = await Promise.all(
    [2, 10].map((family) =>
      host.send([
        {
          protocol: 12,
          // The header is followed by nfgenmsg with the family.
          bytes: new Uint8Array([20, 0, 0, 0, 1, 1, 1, 3, 0, 0, 0, 0, 0, 0, 0, 0, family, 0, 0, 0]),
          namespaceOffset: null,
          tolerated: [],
          description: 'list connections',
        },
      ]),
    ),
  );
  const messages = found.flatMap(([answer]) => answer?.messages ?? []);
  return parseConnections(messages)
    .map(({ replyAddress, originalAddress }) => `${originalAddress} ${replyAddress}`)
    .join('\n');
}

async function untilTracked(host: TestHost, address: string): Promise<void> {
  await eventually(`a tracked flow to ${address}`, async () =>
    (await tracked(host)).includes(`${address} ${address}`),
  );
}
