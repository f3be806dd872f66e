import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { GATEWAY_ADDRESS6 } from '../../../agent/network/core/names.ts';
import type { BackendItem, NetworkItem, NetworkState } from '../../../lib/domain/assignment.ts';
import { embedAddress, formatAddress6, parseAddress, parseBlock6 } from '../../../lib/network/ip-address.ts';
import { eventually } from '../../harness/eventually.ts';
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

const NETWORKS: readonly NetworkItem[] = [
  { subnet: '10.78.1.0/24', subnet6: 'fd78:1::/64', id: 'front', internal: false },
  { subnet: '10.78.2.0/24', subnet6: 'fd78:2::/64', id: 'back', internal: true },
  { subnet: '10.78.3.0/24', subnet6: 'fd78:3::/64', id: 'home', internal: false, local: true },
  { subnet: '10.78.4.0/24', id: 'cellar', internal: true, local: true },
].map((network) => ({ ...network, kind: 'network', name: network.id, ingress: false }));

/** Returns the address of the client, with both families. */
const ADDRESS_SERVER =
  "require('net').createServer((s) => s.on('error', () => {}).end(s.remoteAddress)).listen(7000, '::')";
const CLIENT =
  "const s = require('net').connect(7000, process.argv[1]); s.pipe(process.stdout); s.setTimeout(1500, () => process.exit(1)); s.on('error', (e) => { console.log(e.code); process.exit(0); })";
/** Repeatedly sends a large datagram that must not be fragmented, so that the kernel learns the path MTU. */
const LARGE_SENDER = `
  const s = require('dgram').createSocket(process.argv[1].includes(':') ? 'udp6' : 'udp4');
  const data = Buffer.alloc(1380);
  let sent = 0;
  s.on('error', () => {});
  const timer = setInterval(() => {
    s.send(data, 9999, process.argv[1], () => {});
    if (++sent === 4) { clearInterval(timer); s.close(); }
  }, 30);`;
/** Sends a router advertisement (RFC 4861, 4.2) from a link-local address. */
const ADVERTISER = `
import socket, struct
s = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
s.bind(('fe80::bad%eth0', 0, 0, socket.if_nametoindex('eth0')))
s.sendto(struct.pack('!BBHBBHII', 134, 0, 0, 64, 0, 1800, 0, 0), ('ff02::1', 0, 0, socket.if_nametoindex('eth0')))
`;

const attached = (networkId: string, address: string): BackendItem['attachments'][number] => {
  const subnet6 = NETWORKS.find(({ id }) => id === networkId)?.subnet6;
  const block = subnet6 === undefined ? undefined : parseBlock6(subnet6);
  const address6 =
    block === undefined ? {} : { address6: formatAddress6(embedAddress(block, parseAddress(address) ?? 0)) };
  return { networkId, address, aliases: [], ...address6 };
};
const ip6Of = (task: TestTask, place = 0): string => task.attachments[place]?.address6 ?? '';
const ipOf = (task: TestTask, place = 0): string => task.attachments[place]?.address ?? '';

/** Returns the numbers of repairs by kind, as the regular comparison can repair a part before. */
function repairsOf(logged: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const [, kinds = ''] of logged.join('\n').matchAll(/"kinds":"([^"]*)"/g)) {
    for (const [, count, kind = ''] of kinds.matchAll(/(\d+) ([^,]+)/g))
      counts.set(kind, (counts.get(kind) ?? 0) + Number(count));
  }
  return [...counts].map(([kind, count]) => ` ${count} ${kind}`).join();
}

describe('IPv6, local networks and changed links', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  let one: TestHost;
  let two: TestHost;
  let asking: TestTask;
  let remote: TestTask;
  let secret: TestTask;
  let localTask: TestTask;
  let neighbour: TestTask;
  let hidden: TestTask;

  const tasks = () => [asking, remote, secret, localTask, neighbour, hidden];
  /** Only the first host has local networks. */
  const isLocal = (task: TestTask) => [localTask, neighbour, hidden].includes(task);
  const networkStateFor = (host: TestHost, networks = NETWORKS, known = tasks()): NetworkState => ({
    ...networkStateOf(
      overlay,
      [],
      known.filter((task) => host === one || !isLocal(task)).map((task) => backendOf(task, task.id)),
    ),
    networks: networks.filter((network) => network.local !== true || host === one),
  });
  const applyEverywhere = async (networks?: readonly NetworkItem[], known?: TestTask[]) => {
    for (const host of overlay.hosts) host.network.apply(networkStateFor(host, networks, known));
    for (const host of overlay.hosts) await host.network.applied();
    assert.doesNotMatch(overlay.hosts.flatMap(({ logged }) => logged).join('\n'), /retrying/);
  };
  const ask = (from: { readonly namespace: string }, address: string) =>
    inside(from.namespace, process.execPath, '-e', CLIENT, address).catch(() => 'silence');

  before(async () => {
    overlay = createOverlay();
    [one, two] = overlay.hosts;
    await applyEverywhere(NETWORKS, []);
    const task = (host: TestHost, id: string, networkId: string, address: string) =>
      overlay.attachTask(host, id, [attached(networkId, address)]);
    asking = await task(one, 'asking', 'front', '10.78.1.11');
    remote = await task(two, 'far', 'front', '10.78.1.12');
    secret = await task(two, 'secret', 'back', '10.78.2.12');
    localTask = await task(one, 'homely', 'home', '10.78.3.11');
    neighbour = await task(one, 'neighbour', 'home', '10.78.3.12');
    hidden = await task(one, 'hidden', 'cellar', '10.78.4.11');
    await applyEverywhere();
    for (const { namespace } of [remote, secret, neighbour, asking]) {
      overlay.start(namespace, [process.execPath, '-e', ADDRESS_SERVER]);
    }
    overlay.start(overlay.client, [process.execPath, '-e', ADDRESS_SERVER]);
    // The servers need a moment to start.
    await eventually('the responses of the servers', async () => {
      const ready = await Promise.all([ask(remote, '127.0.0.1'), ask(neighbour, '::1'), ask(secret, '::1')]);
      return ready.every((answer) => /127|::1/.test(answer));
    });
  });

  after(() => overlay.remove());

  it('forwards IPv6 packets between tasks on two hosts with their addresses', async () => {
    assert.equal(ip6Of(remote), 'fd78:1::a4e:10c');
    assert.equal(await ask(asking, ip6Of(remote)), ip6Of(asking));
    assert.match(await ask(asking, ipOf(remote)), /10\.78\.1\.11/);
  });

  it('lets a host connect to all tasks over IPv6, from addresses that they can answer', async () => {
    assert.equal(await ask(one, ip6Of(asking)), GATEWAY_ADDRESS6);
    assert.equal(await ask(one, ip6Of(remote)), 'fd53:4b45:5000::aff:1');
    const echo = ['busybox', 'ping', '-6', '-c', '1', '-W', '2', GATEWAY_ADDRESS6];
    assert.match(await inside(asking.namespace, ...echo), /1 packets received/);
  });

  it('has no route to an IPv6 address without a task', async () => {
    assert.match(await ask(asking, 'fd78:1::dead'), /EACCES|EHOSTUNREACH/);
    assert.match(
      await inside(one.namespace, 'ip', '-6', 'route', 'get', 'fd78:1::dead').catch(String),
      /denied/i,
    );
  });

  it('keeps accepting router advertisements for the IPv6 address of the node', async () => {
    const read = (name: string) => inside(one.namespace, 'cat', `/proc/sys/net/ipv6/conf/${name}`);
    assert.equal((await read('eth0/accept_ra')).trim(), '2');
    assert.equal((await read('all/forwarding')).trim(), '1');
  });

  it('ignores router advertisements of tasks', {
    skip: !existsSync('/usr/bin/python3') && 'needs Python',
  }, async () => {
    const route = await inside(one.namespace, 'ip', '-6', 'route', 'get', ip6Of(asking));
    // This is the default of a node that does not forward IPv6.
    await inside(
      one.namespace,
      'sysctl',
      '-q',
      '-w',
      `net.ipv6.conf.${route.match(/skt\w+/)?.[0]}.accept_ra=2`,
    );
    await inside(asking.namespace, 'ip', 'addr', 'add', 'fe80::bad/64', 'dev', 'eth0', 'nodad');
    try {
      await inside(asking.namespace, '/usr/bin/python3', '-c', ADVERTISER);
      // Packets arrive in order, so a response means that the advertisement was received.
      assert.match(
        await inside(asking.namespace, 'busybox', 'ping', '-6', '-c', '1', GATEWAY_ADDRESS6),
        /1 packets r/,
      );
      assert.equal(await inside(one.namespace, 'ip', '-6', 'route', 'show', 'default'), '');
    } finally {
      await inside(asking.namespace, 'ip', 'addr', 'del', 'fe80::bad/64', 'dev', 'eth0');
    }
  });

  it('limits a local network to its node, with external connections unless it is internal', async () => {
    assert.match(await ask(localTask, ipOf(neighbour)), /10\.78\.3\.11/);
    assert.equal(await ask(localTask, ip6Of(neighbour)), ip6Of(localTask));
    // External addresses see the address of the node.
    assert.match(await ask(localTask, overlay.clientAddress), new RegExp(one.address));
    assert.doesNotMatch(await ask(hidden, overlay.clientAddress), new RegExp(one.address));
    assert.doesNotMatch(await ask(asking, ipOf(neighbour)), /10\.78/);
    assert.doesNotMatch(await ask(remote, ipOf(neighbour)), /10\.78/);
    assert.doesNotMatch(await inside(two.namespace, 'ip', 'route'), /10\.78\.3\.|10\.78\.4\./);
  });

  it('lets a running container join and leave networks without interruption, with both families', async () => {
    const [front] = asking.attachments;
    if (front === undefined) throw new Error('an attachment expected');
    const back = attached('back', '10.78.2.11');
    const change = (from: BackendItem['attachments'], to: BackendItem['attachments'], local = false) =>
      one.network.attachmentsChanged('asking', { attachments: from, local }, { attachments: to, local });
    const distribute = async (attachments: BackendItem['attachments']) => {
      const known = tasks().map((task) => (task === asking ? { ...asking, attachments } : task));
      await applyEverywhere(NETWORKS, known);
    };
    assert.match(await ask(asking, ipOf(secret)), /EACCES|EHOSTUNREACH|ECONN|silence/);
    await distribute([front, back]);
    await change([front], [front, back]);
    assert.match(await ask(asking, ipOf(secret)), /10\.78\.2\.11/);
    assert.equal(await ask(asking, ip6Of(secret)), back.address6);
    assert.equal(await ask(asking, ip6Of(remote)), front.address6);
    await distribute([back]);
    await change([front, back], [back]);
    assert.equal(await ask(asking, ip6Of(secret)), back.address6);
    const remaining = await Promise.all([
      inside(asking.namespace, 'ip', 'addr'),
      inside(asking.namespace, 'ip', 'route'),
      inside(asking.namespace, 'ip', '-6', 'route'),
      inside(one.namespace, 'ip', 'route', 'get', '10.78.1.11').catch(() => ''),
      inside(one.namespace, 'ip', '-6', 'route', 'get', 'fd78:1::a4e:10b').catch(() => ''),
    ]);
    assert.doesNotMatch(remaining.join('\n'), /10\.78\.1\.|fd78:1:|^default/m);
    await distribute([front]);
    await change([back], [front]);
    assert.equal(await ask(asking, ip6Of(remote)), ip6Of(asking));
    assert.match(await ask(asking, overlay.clientAddress), new RegExp(one.address));
    await one.network.compare();
    one.logged.length = 0;
    await one.network.compare();
    assert.deepEqual(one.logged, []);
  });

  it('adds a route to running containers when their internal network gets another subnet', async () => {
    const inner = await overlay.attachTask(one, 'inner', [attached('back', '10.78.2.31')]);
    const grown = NETWORKS.map((network) =>
      network.id === 'back' ? { ...network, moreSubnets: ['10.78.12.0/24'] } : network,
    );
    await applyEverywhere(grown, [...tasks(), inner]);
    const late = await overlay.attachTask(two, 'late', [attached('back', '10.78.12.2')]);
    overlay.start(late.namespace, [process.execPath, '-e', ADDRESS_SERVER]);
    await applyEverywhere(grown, [...tasks(), inner, late]);
    let answer = '';
    for (let attempt = 0; attempt < 20 && !answer.includes('10.78.2.31'); attempt++) {
      answer = await ask(inner, '10.78.12.2');
    }
    assert.match(answer, /10\.78\.2\.31/);
    assert.match(await inside(one.namespace, 'ip', 'route', 'show', 'type', 'prohibit'), /10\.78\.12\.0\/24/);
    overlay.stopTask(late);
    overlay.stopTask(inner);
    await applyEverywhere();
  });

  it('repairs and reports manual changes', async () => {
    const link =
      (await inside(one.namespace, 'ip', '-6', 'route', 'get', ip6Of(asking))).match(/skt\w+/)?.[0] ?? '';
    assert.notEqual(link, '');
    const wrong = '02:00:00:00:00:07 nud permanent';
    const breakages: readonly (readonly [readonly string[], readonly RegExp[]])[] = [
      [
        [
          `ip -6 route del ${ip6Of(remote)}`,
          `ip -6 route del ${ip6Of(asking)}`,
          'ip -6 route del prohibit fd78:1::/64 metric 2147483647',
          'ip -6 rule del priority 5192',
          'ip -6 rule del priority 5190',
          'ip -6 rule add priority 5192 fwmark 77 table 77 protocol 83',
          'ip -6 neigh del fe80::aff:2 dev skep0',
          'bridge fdb del 02:53:0a:ff:00:02 dev skep0 dst 198.18.0.2 self',
          `ip neigh del ${ipOf(asking)} dev ${link}`,
          'ip addr del fd53:4b45:5000::aff:1/128 dev skep0',
          `ip addr del fe80::1/128 dev ${link}`,
        ],
        // There is one rule per peer, and the command deletes only the first of two.
        [
          /[" ]3 add route/,
          /[" ]2 add rule/,
          /[" ]1 delete rule/,
          /[" ]2 add neighbour/,
          /[" ]1 add forwarding/,
          /[" ]2 add address/,
        ],
      ],
      [
        [
          `ip -6 route change ${ip6Of(asking)} dev lo proto 83`,
          `ip -6 neigh replace fe80::aff:2 dev skep0 lladdr ${wrong}`,
          `ip -6 neigh replace ${ip6Of(asking)} dev ${link} lladdr ${wrong}`,
          'bridge fdb replace 02:53:0a:ff:00:02 dev skep0 dst 198.18.0.3 self permanent',
          'ip link set skep0 mtu 1300',
          'sysctl -q -w net.ipv6.conf.all.forwarding=0',
        ],
        [/[" ]1 add route/, /[" ]2 add neighbour/, /[" ]1 add forwarding/, /[" ]1 set skep0/],
      ],
      [[`ip addr del ${GATEWAY_ADDRESS6}/128 dev lo`], [/[" ]1 add address/]],
      [
        ['ip -6 route flush proto 83', 'ip -6 rule flush protocol 83'],
        [/[" ]\d+ add route/, /[" ]5 add rule/],
      ],
      [[`ip link set ${link} down`], [/[" ]1 set skt/, /[" ]\d add route/]],
      [['ip link set skep0 down'], [/[" ]1 set skep0/, /[" ]\d+ add route/, /[" ]\d+ add neighbour/]],
      [['ip link del skep0'], [/[" ]1 create device/, /[" ]2 add forwarding/, /[" ]4 add neighbour/]],
    ];
    for (const [commands, logged] of breakages) {
      one.logged.length = 0;
      await inside(one.namespace, 'sh', '-ec', commands.join('\n'));
      await one.network.compare();
      for (const line of logged) assert.match(repairsOf(one.logged), line, commands[0]);
      one.logged.length = 0;
      await one.network.compare();
      assert.deepEqual(one.logged, [], commands[0]);
    }
    const forwarding = await inside(one.namespace, 'cat', '/proc/sys/net/ipv6/conf/all/forwarding');
    assert.equal(forwarding.trim(), '1');
    assert.equal(await ask(asking, ip6Of(remote)), ip6Of(asking));
    assert.equal(await ask(remote, ip6Of(asking)), ip6Of(remote));
    assert.match(await ask(asking, ipOf(remote)), /10\.78\.1\.11/);
  });

  it('restores the deleted link of a running container', async () => {
    const link = (await inside(one.namespace, 'ip', 'route', 'get', ipOf(asking))).match(/skt\w+/)?.[0] ?? '';
    await inside(one.namespace, 'ip', 'link', 'del', link);
    assert.doesNotMatch(await ask(asking, ip6Of(remote)), /fd78/);
    one.logged.length = 0;
    await one.network.compare();
    assert.match(one.logged.join('\n'), /link of a container was deleted/);
    assert.equal(await ask(asking, ip6Of(remote)), ip6Of(asking));
    assert.match(await ask(remote, ipOf(asking)), /10\.78\.1\.12/);
    one.logged.length = 0;
    await one.network.compare();
    assert.deepEqual(one.logged, []);
  });

  it('follows the MTU of the data path, and reports it to senders with both families', async () => {
    const mtuOf = async (namespace: string, device: string) =>
      Number((await inside(namespace, 'ip', '-o', 'link', 'show', device)).match(/ mtu (\d+)/)?.[1]);
    assert.equal(await mtuOf(one.namespace, 'skep0'), 1450);
    assert.equal(await mtuOf(asking.namespace, 'eth0'), 1450);
    await inside(one.namespace, 'ip', 'link', 'set', 'eth0', 'mtu', '1400');
    await one.network.compare();
    assert.equal(await mtuOf(one.namespace, 'skep0'), 1350);
    for (const address of [ipOf(remote), ip6Of(remote)]) {
      await inside(asking.namespace, process.execPath, '-e', LARGE_SENDER, address);
      assert.match(await inside(asking.namespace, 'ip', 'route', 'get', address), /mtu 1350/);
    }
  });

  it('removes all IPv6 configuration that it created', async () => {
    const [, , three] = overlay.hosts;
    await three.network.removeAll();
    const remaining = await Promise.all([
      inside(three.namespace, 'ip', '-6', 'route', 'show', 'table', 'all', 'proto', '83'),
      inside(three.namespace, 'ip', '-6', 'rule'),
      inside(three.namespace, 'ip', '-6', 'addr', 'show', 'dev', 'lo'),
      inside(three.namespace, 'ip', '-6', 'neigh', 'show', 'nud', 'permanent'),
    ]);
    assert.doesNotMatch(remaining.join('\n'), /fd78|fd53|530|fe80::aff/);
  });
});
