import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import type { BackendItem, NetworkState } from '../../../lib/domain/assignment.ts';
import { eventually } from '../../harness/eventually.ts';
import type { TestHost, TestOverlay, TestTask } from './overlay-hosts.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  fetchPage,
  inside,
  networkStateOf,
  skipReason,
} from './overlay-hosts.ts';

/** Programs for tasks, which run with `node -e`. */
const ADDRESS_SERVER = "require('net').createServer((s) => s.end(s.remoteAddress)).listen(process.argv[1])";
const CLIENT =
  "const s = require('net').connect(process.argv[2], process.argv[1]); s.pipe(process.stdout); s.setTimeout(2000, () => process.exit(1))";
const ECHO_SERVER = "require('net').createServer((s) => s.pipe(s)).listen(process.argv[1])";
/** Connects, sends `one`, and sends `two` when the file in the third argument exists. */
const PERSISTENT_CLIENT = `
  const hold = () => {
    const s = require('net').connect(process.argv[2], process.argv[1], () => s.write('one'));
    s.on('error', () => setTimeout(hold, 50));
    s.on('data', (data) => process.stdout.write(data));
    const look = setInterval(() => {
      if (require('fs').existsSync(process.argv[3])) { clearInterval(look); s.write('two'); }
    }, 50);
  };
  hold();`;
const UDP_SERVER = `
  const s = require('dgram').createSocket('udp4');
  s.on('message', (_, from) => s.send(process.argv[1], from.port, from.address));
  s.bind(9000);`;
const UDP_RECEIVER =
  "const s = require('dgram').createSocket('udp4'); s.on('message', (_, from) => console.log(from.address)); s.bind(+process.argv[1])";
const UDP_SENDER =
  "const s = require('dgram').createSocket('udp4'); s.bind(0, process.argv[3], () => s.send('x', +process.argv[2], process.argv[1], () => s.close()))";
/** Sends datagrams from one port, so that the flow remains the same, and prints the first response. */
const UDP_CLIENT = `
  const s = require('dgram').createSocket('udp4');
  s.on('message', (answer) => { process.stdout.write(String(answer)); process.exit(0); });
  s.bind(40123, () => setInterval(() => s.send('x', 9000, process.argv[1]), 50));
  setTimeout(() => process.exit(1), 8000);`;
const node = (program: string, ...args: readonly string[]) => [process.execPath, '-e', program, ...args];

const SETTLE_TIMEOUT_MS = 60_000;
const WEB_VIP = '10.77.1.100';
const WEB_PORTS = [
  { protocol: 'tcp', targetPort: 80, publishedPort: 8080 },
  { protocol: 'udp', targetPort: 9000, publishedPort: 9000 },
] as const;
const WEB = balancerOf('web', WEB_VIP, WEB_PORTS, [{ networkId: 'ingress', address: '10.77.0.100' }]);
const IDLE = balancerOf('idle', '10.77.1.101', [{ protocol: 'tcp', targetPort: 80, publishedPort: 8181 }]);

/** Waits until the host has applied its network state, and reports its log after a timeout. */
function untilApplied(host: TestHost): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const tooLong = new Promise<void>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(host.logged.join('\n'))), SETTLE_TIMEOUT_MS);
  });
  return Promise.race([host.network.applied(), tooLong]).finally(() => clearTimeout(timer));
}

describe('the overlay and mesh of three hosts', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  let web: readonly TestTask[];
  let caller: TestTask;
  let onBack: TestTask;
  let withoutNetwork: TestTask;
  let all: readonly BackendItem[];

  const applyEverywhere = async (networkState: NetworkState, hosts: readonly TestHost[] = overlay.hosts) => {
    for (const host of hosts) host.network.apply(networkState);
    await Promise.all(hosts.map(untilApplied));
  };
  const fullState = () => networkStateOf(overlay, [WEB, IDLE], all);

  before(async () => {
    overlay = createOverlay();
    const [one, two, three] = overlay.hosts;
    await applyEverywhere(networkStateOf(overlay, [WEB, IDLE], []));
    web = [
      await overlay.addTask(one, 'web1', { front: '10.77.1.11', ingress: '10.77.0.11' }),
      await overlay.addTask(two, 'web2', { front: '10.77.1.12', ingress: '10.77.0.12' }),
      await overlay.addTask(three, 'web3', { front: '10.77.1.13', ingress: '10.77.0.13' }),
    ];
    caller = await overlay.addTask(one, 'caller', { front: '10.77.1.21' });
    onBack = await overlay.addTask(one, 'stranger', { back: '10.77.2.21' });
    withoutNetwork = await overlay.addTask(one, 'lonely', {});
    all = [
      ...web.map((task) => backendOf(task, 'web')),
      backendOf(caller, 'caller'),
      backendOf(onBack, 'stranger'),
    ];
    await applyEverywhere(fullState());
    for (const task of web) await overlay.serve(task, 80);
  });

  after(() => overlay.remove());

  const who = (namespace: string, address: string, port = 80) =>
    fetchPage(namespace, `http://${address}:${port}/cgi-bin/who`);

  /** Connects until every task has responded, at most 60 times. */
  const allResponses = async (namespace: string, address: string, port: number) => {
    const answers = new Set<string>();
    for (let attempt = 0; attempt < 60 && answers.size < 3; attempt++) {
      answers.add(await who(namespace, address, port));
    }
    return [...answers].sort();
  };

  it('forwards packets between tasks on two hosts with their addresses', async () => {
    assert.equal(await who(caller.namespace, '10.77.1.12'), 'web2 10.77.1.21');
    assert.equal(await who(web[1]?.namespace ?? '', '10.77.1.13'), 'web3 10.77.1.12');
  });

  it('distributes connections to a VIP between all ready tasks, which receive the address of the client', async () => {
    assert.deepEqual(await allResponses(caller.namespace, WEB_VIP, 80), [
      'web1 10.77.1.21',
      'web2 10.77.1.21',
      'web3 10.77.1.21',
    ]);
  });

  it('serves a published port on every host, and tasks receive the client address', async () => {
    for (const host of overlay.hosts) {
      assert.deepEqual(await allResponses(overlay.client, host.address, 8080), [
        `web1 ${overlay.clientAddress}`,
        `web2 ${overlay.clientAddress}`,
        `web3 ${overlay.clientAddress}`,
      ]);
    }
  });

  it('serves a published port for processes of the node, on 127.0.0.1 and its address', async () => {
    const [one] = overlay.hosts;
    const local = await allResponses(one.namespace, '127.0.0.1', 8080);
    assert.deepEqual(local, ['web1 169.254.1.1', 'web2 10.255.0.1', 'web3 10.255.0.1']);
    const own = await allResponses(one.namespace, one.address, 8080);
    assert.deepEqual(
      own.map((answer) => answer.split(' ')[0]),
      ['web1', 'web2', 'web3'],
    );
  });

  it('serves a published port for other nodes and for tasks', async () => {
    const [one, two] = overlay.hosts;
    const { address } = one;
    assert.deepEqual(await allResponses(two.namespace, address, 8080), [
      `web1 ${two.address}`,
      'web2 10.255.0.1',
      `web3 ${two.address}`,
    ]);
    const fromTask = await allResponses(web[1]?.namespace ?? '', address, 8080);
    assert.deepEqual(
      fromTask.map((answer) => answer.split(' ')[0]),
      ['web1', 'web2', 'web3'],
    );
  });

  it('lets a task connect to itself, by VIP and by published port', async () => {
    const own = web[0]?.namespace ?? '';
    assert.deepEqual(await allResponses(own, WEB_VIP, 80), [
      'web1 169.254.1.1',
      'web2 10.77.1.11',
      'web3 10.77.1.11',
    ]);
    const published = await allResponses(own, overlay.hosts[0].address, 8080);
    assert.deepEqual(
      published.map((answer) => answer.split(' ')[0]),
      ['web1', 'web2', 'web3'],
    );
  });

  it('lets a task use a published port of its node without a common network', async () => {
    const answers = await allResponses(withoutNetwork.namespace, overlay.hosts[0].address, 8080);
    assert.deepEqual(
      answers.map((answer) => answer.split(' ')[0]),
      ['web1', 'web2', 'web3'],
    );
  });

  it('isolates networks on one host and between hosts, also by VIP', async () => {
    for (const address of ['10.77.1.11', '10.77.1.12', WEB_VIP]) {
      assert.match(await who(onBack.namespace, address), /^failed/);
      assert.match(await who(withoutNetwork.namespace, address), /^failed/);
    }
  });

  it('does not let external clients connect to task addresses', async () => {
    await inside(overlay.client, 'ip', 'route', 'add', '10.77.0.0/16', 'via', overlay.hosts[0].address);
    try {
      assert.match(await who(overlay.client, '10.77.1.11'), /^failed/);
      assert.match(await who(overlay.client, WEB_VIP), /^failed/);
    } finally {
      await inside(overlay.client, 'ip', 'route', 'del', '10.77.0.0/16');
    }
  });

  it('masquerades connections of a task to external addresses, but refuses them on an internal network', async () => {
    const server = overlay.start(overlay.client, node(ADDRESS_SERVER, '7000'));
    try {
      for (const task of [caller, withoutNetwork]) {
        let page = '';
        for (let attempt = 0; attempt < 20 && page === ''; attempt++) {
          page = await inside(task.namespace, ...node(CLIENT, overlay.clientAddress, '7000')).catch(() => '');
        }
        assert.equal(page, `::ffff:${overlay.hosts[0].address}`, task.id);
      }
      await assert.rejects(inside(onBack.namespace, ...node(CLIENT, overlay.clientAddress, '7000')));
      await inside(onBack.namespace, 'ip', 'route', 'add', 'default', 'via', '169.254.1.1', 'dev', 'eth0');
      await assert.rejects(inside(onBack.namespace, ...node(CLIENT, overlay.clientAddress, '7000')));
    } finally {
      server.kill('SIGKILL');
      await inside(onBack.namespace, 'ip', 'route', 'del', 'default').catch(() => '');
    }
  });

  it('drops packets with the source address of another task', async () => {
    const receiver = overlay.start(web[0]?.namespace ?? '', node(UDP_RECEIVER, '9200'));
    let received = '';
    receiver.stdout?.on('data', (chunk: Buffer) => {
      received += chunk.toString();
    });
    await inside(caller.namespace, 'ip', 'addr', 'add', '10.77.1.12/32', 'dev', 'eth0');
    try {
      // The valid packet is sent after the spoofed one, which would have arrived before.
      for (let attempt = 0; attempt < 40 && !received.includes('10.77.1.21'); attempt++) {
        for (const source of ['10.77.1.12', '10.77.1.21']) {
          await inside(caller.namespace, ...node(UDP_SENDER, '10.77.1.11', '9200', source));
        }
      }
      assert.match(received, /10\.77\.1\.21/);
      assert.doesNotMatch(received, /10\.77\.1\.12/);
    } finally {
      receiver.kill('SIGKILL');
      await inside(caller.namespace, 'ip', 'addr', 'del', '10.77.1.12/32', 'dev', 'eth0');
    }
  });

  it('lets only tasks use the gateway address, and only for DNS', async () => {
    const [one] = overlay.hosts;
    const received = { names: '', others: '' };
    const names = overlay.start(one.namespace, node(UDP_RECEIVER, '53'));
    const others = overlay.start(one.namespace, node(UDP_RECEIVER, '9201'));
    names.stdout?.on('data', (chunk: Buffer) => {
      received.names += chunk.toString();
    });
    others.stdout?.on('data', (chunk: Buffer) => {
      received.others += chunk.toString();
    });
    await inside(overlay.client, 'ip', 'route', 'add', '169.254.1.1', 'via', one.address);
    try {
      for (let attempt = 0; attempt < 40 && !received.names.includes('10.77.1.21'); attempt++) {
        await inside(overlay.client, ...node(UDP_SENDER, '169.254.1.1', '53', overlay.clientAddress));
        await inside(caller.namespace, ...node(UDP_SENDER, '169.254.1.1', '9201', '10.77.1.21')).catch(
          () => '',
        );
        await inside(caller.namespace, ...node(UDP_SENDER, '169.254.1.1', '53', '10.77.1.21'));
      }
      assert.match(received.names, /^(10\.77\.1\.21\s)+$/);
      assert.equal(received.others, '');
    } finally {
      await inside(overlay.client, 'ip', 'route', 'del', '169.254.1.1');
      names.kill('SIGKILL');
      others.kill('SIGKILL');
    }
  });

  it('chooses again at the empty buckets of a large table, instead of taking the first task', async (t) => {
    t.after(() => applyEverywhere(fullState()));
    const weighted = all.map((backend, place) => ({ ...backend, weight: place === 0 ? 1 : 16 }));
    await applyEverywhere(networkStateOf(overlay, [WEB, IDLE], weighted));
    const ways = [
      () => who(caller.namespace, WEB_VIP),
      () => who(overlay.client, overlay.hosts[0].address, 8080),
    ];
    for (const ask of ways) {
      const answers: string[] = [];
      while (answers.length < 50) answers.push(await ask());
      // The first task has one of 33 shares, so this fails less than once in 100 million runs.
      assert.ok(answers.filter((answer) => /^web[23] /.test(answer)).length > 36, answers.join());
    }
  });

  it('immediately refuses connections to a VIP and port without a ready task', async () => {
    assert.match(await who(caller.namespace, '10.77.1.101'), /refused/i);
    assert.match(await who(overlay.client, overlay.hosts[1].address, 8181), /refused/i);
    assert.match(await who(overlay.hosts[1].namespace, '127.0.0.1', 8181), /refused/i);
  });

  it('sends no new connections to a task that is not ready, but keeps existing ones', async () => {
    const go = `/tmp/skn-go-${process.pid}`;
    const listener = overlay.start(web[1]?.namespace ?? '', node(ECHO_SERVER, '9100'));
    const client = overlay.start(caller.namespace, node(PERSISTENT_CLIENT, '10.77.1.12', '9100', go));
    let echoed = '';
    client.stdout?.on('data', (chunk: Buffer) => {
      echoed += chunk.toString();
    });
    const until = async (text: string) => {
      for (let attempt = 0; attempt < 100 && !echoed.includes(text); attempt++) {
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
      assert.match(echoed, new RegExp(text));
    };
    try {
      await until('one');
      const leaving = all.map((backend) => (backend.id === 'web2' ? { ...backend, ready: false } : backend));
      await applyEverywhere(networkStateOf(overlay, [WEB, IDLE], leaving));
      for (let attempt = 0; attempt < 20; attempt++) {
        assert.doesNotMatch(await who(caller.namespace, WEB_VIP), /web2/);
        assert.doesNotMatch(await who(overlay.client, overlay.hosts[0].address, 8080), /web2/);
      }
      writeFileSync(go, '');
      await until('two');
    } finally {
      rmSync(go, { force: true });
      listener.kill('SIGKILL');
      client.kill('SIGKILL');
      await applyEverywhere(fullState());
    }
  });

  it('moves a UDP flow to another task when its task is no longer ready', async () => {
    for (const task of web) overlay.start(task.namespace, node(UDP_SERVER, task.id));
    const udp = () => inside(overlay.client, ...node(UDP_CLIENT, overlay.hosts[2].address));
    const first = await udp();
    assert.match(first, /^web\d$/);
    assert.equal(await udp(), first, 'the flow moved to another task');
    try {
      const leaving = all.map((backend) => (backend.id === first ? { ...backend, ready: false } : backend));
      await applyEverywhere(networkStateOf(overlay, [WEB, IDLE], leaving));
      // The tracked connection is removed soon after the rules.
      await eventually('another task for the flow', async () => (await udp()) !== first);
    } finally {
      await applyEverywhere(fullState());
    }
  });

  it('repairs deleted tables, routes, rules, neighbours and devices', async () => {
    const [one] = overlay.hosts;
    const breakages: readonly (readonly string[])[] = [
      ['nft', 'flush', 'table', 'ip', 'skep'],
      ['nft', 'delete', 'table', 'ip', 'skep'],
      ['nft', 'flush', 'map', 'ip', 'skep', 'vip_backends'],
      ['ip', 'route', 'del', '10.77.1.12/32'],
      ['ip', 'route', 'del', '10.77.1.11/32'],
      ['ip', 'rule', 'del', 'priority', '5192'],
      ['ip', 'neigh', 'del', '10.255.0.2', 'dev', 'skep0'],
      ['ip', 'link', 'set', 'skep0', 'down'],
      ['ip', 'link', 'del', 'skep0'],
      ['ip', 'addr', 'del', '169.254.1.1/32', 'dev', 'lo'],
    ];
    for (const breakage of breakages) {
      await inside(one.namespace, ...breakage);
      one.logged.length = 0;
      await one.network.compare();
      assert.match(one.logged.join('\n'), /Repaired/, breakage.join(' '));
      one.logged.length = 0;
      await one.network.compare();
      assert.deepEqual(one.logged, [], breakage.join(' '));
    }
    const answers = await allResponses(caller.namespace, WEB_VIP, 80);
    assert.equal(answers.length, 3);
    assert.equal((await allResponses(overlay.client, one.address, 8080)).length, 3);
  });

  it('returns the same local address for the same task, and another for another task', async () => {
    const [one] = overlay.hosts;
    await one.network.compare();
    const first = one.network.linkFor({ id: 'lonely', attachments: [] });
    assert.deepEqual(one.network.linkFor({ id: 'lonely', attachments: [] }), first);
    assert.notDeepEqual(one.network.linkFor({ id: 'other', attachments: [] }), first);
  });

  it('removes everything that it created', async () => {
    const [, , three] = overlay.hosts;
    await three.network.removeAll();
    const state = await Promise.all([
      inside(three.namespace, 'ip', '-o', 'link'),
      inside(three.namespace, 'ip', 'route', 'show', 'table', 'all', 'proto', '83'),
      inside(three.namespace, 'ip', 'rule'),
      inside(three.namespace, 'ip', 'addr', 'show', 'dev', 'lo'),
      inside(three.namespace, 'nft', 'list', 'tables'),
      inside(three.namespace, 'ip', 'neigh', 'show', 'nud', 'permanent'),
    ]);
    assert.doesNotMatch(state.join('\n'), /skep0|skt|10\.77|169\.254|skep|fwmark/);
  });
});
