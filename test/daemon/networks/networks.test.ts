import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { LocalContainerSpec, LocalNetworkSpec } from '../../../lib/domain/local-container.ts';
import type { NetworkSpec } from '../../../lib/domain/objects.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, header, NODE_ADDRESS, startLocalNode, until } from '../local-node.ts';

function netOf(name: string, changes: Partial<NetworkSpec> = {}): NetworkSpec {
  return {
    name,
    labels: {},
    driver: 'bridge',
    internal: false,
    attachable: false,
    ingress: false,
    ...changes,
  };
}

function on(network: string, changes: Partial<LocalNetworkSpec> = {}) {
  return { network, networks: [{ network, aliases: [], ...changes }] };
}

describe('networks of a node', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);

  const create = async (spec: NetworkSpec) => (await node.networks().create({ spec })).network;
  async function run(name: string, changes: Partial<Omit<LocalContainerSpec, 'container'>>): Promise<string> {
    const { id } = await node.containers().create({ spec: boxOf('sleep 1000', { name, ...changes }) });
    await node.containers().start({ reference: id });
    return id;
  }
  async function inside(reference: string, ...argv: string[]): Promise<{ exitCode: number; output: string }> {
    const settings = { env: [], workdir: '', user: '', tty: false, stdin: false, privileged: false };
    let [exitCode, output] = [-1, ''];
    const answer = node.containers().exec(header({ exec: { reference, argv, ...settings, detach: false } }));
    for await (const message of answer) {
      output += Buffer.from(message.data ?? new Uint8Array(0)).toString('utf8');
      if (message.closed) exitCode = message.exitCode ?? -1;
    }
    return { exitCode, output };
  }
  const ping = async (from: string, to: string) => (await inside(from, 'ping', '-c1', '-W1', to)).exitCode;
  const addressOf = async (reference: string, network: string): Promise<string> => {
    const { attachments = [] } = await node.containers().inspect({ reference, size: false });
    return attachments.find((one) => one.network === network)?.address ?? '';
  };

  it('connect their containers and the outside, but not different networks', async () => {
    const red = await create(netOf('red'));
    const blue = await create(netOf('blue', { subnet: '172.30.0.0/24', internal: true }));
    assert.equal(red.subnet, '172.18.0.0/16');
    assert.equal(blue.subnet, '172.30.0.0/24');
    await run('r1', on('red'));
    await run('r2', on('red', { aliases: ['db'] }));
    await run('b1', on('blue', { address: '172.30.0.77' }));
    assert.equal(await addressOf('b1', 'blue'), '172.30.0.77');
    const [one, two] = [await addressOf('r1', 'red'), await addressOf('r2', 'red')];
    assert.deepEqual([one, two], ['172.18.0.2', '172.18.0.3']);
    assert.equal(await ping('r1', two), 0);
    assert.equal(await ping('r1', '10.99.0.2'), 0, 'external access');
    assert.notEqual(await ping('r1', '172.30.0.77'), 0);
    assert.notEqual(await ping('b1', two), 0);
  });

  it('have names and aliases that only their containers can resolve', async () => {
    const exits = await Promise.all(['r2', 'db', 'r2.red'].map((name) => ping('r1', name)));
    assert.deepEqual(exits, [0, 0, 0]);
    assert.notEqual(await ping('b1', 'db'), 0);
  });

  it('can be connected to and disconnected from a running container', async () => {
    const { pid } = await node.containers().inspect({ reference: 'b1', size: false });
    await node.networks().connect({ network: 'red', container: 'b1', aliases: ['guest'] });
    assert.equal(await ping('b1', 'r2'), 0);
    assert.equal(await ping('r1', 'guest'), 0);
    const guest = await addressOf('b1', 'red');
    await node.networks().disconnect({ network: 'red', container: 'b1', force: false });
    assert.notEqual(await ping('r1', guest), 0);
    assert.notEqual(await ping('b1', 'r2'), 0);
    assert.notEqual(await ping('b1', await addressOf('r2', 'red')), 0);
    const after = await node.containers().inspect({ reference: 'b1', size: false });
    assert.equal(after.pid, pid);
    assert.deepEqual(
      after.attachments?.map(({ network }) => network),
      ['blue'],
    );
  });

  it('can be connected to a container on the default bridge, which keeps external access', async () => {
    await run('plain', { network: '' });
    assert.notEqual(await ping('plain', await addressOf('r2', 'red')), 0);
    await node.networks().connect({ network: 'red', container: 'plain', aliases: [] });
    assert.equal(await ping('plain', 'r2'), 0);
    assert.equal(await ping('r1', 'plain'), 0);
    assert.equal(await ping('plain', '10.99.0.2'), 0);
    await node.containers().restart({ reference: 'plain', signal: '', graceMs: 0 });
    assert.equal(await ping('plain', 'r2'), 0, 'it also works after a restart');
    assert.equal(await ping('plain', '10.99.0.2'), 0);
  });

  it('give a container the same address after a restart', async () => {
    const first = await addressOf('r2', 'red');
    await node.containers().restart({ reference: 'r2', signal: '', graceMs: 0 });
    assert.equal(await addressOf('r2', 'red'), first);
    assert.equal(await ping('r1', 'db'), 0);
  });

  it('support published ports', async () => {
    const ports = [{ protocol: 'tcp' as const, hostAddress: '', hostPort: 8081, containerPort: 80 }];
    const spec = boxOf('while :; do echo web | nc -l -p 80; done', { name: 'web', ports, ...on('red') });
    const { id } = await node.containers().create({ spec });
    await node.containers().start({ reference: id });
    const ask = () => node.outside(`busybox nc -w 2 ${NODE_ADDRESS} 8081 < /dev/null || true`);
    await until('an answer', () => ask() === 'web\n');
    await node.containers().remove({ reference: 'web', force: true, volumes: false });
  });

  it('can have IPv6 addresses', async () => {
    const six = await create(netOf('six', { ipv6: true }));
    assert.match(six.subnet6 ?? '', /^fd.*\/64$/);
    await run('s1', on('six'));
    await run('s2', on('six'));
    const { attachments = [] } = await node.containers().inspect({ reference: 's2', size: false });
    // The node enables IPv6 forwarding with its first IPv6 network, which can take a moment.
    await until('an answer', async () => (await ping('s1', attachments[0]?.address6 ?? '')) === 0);
  });

  it('survive a restart of the daemon with their containers', async () => {
    await node.crash();
    await node.restart();
    const { networks } = await node.networks().list({});
    assert.deepEqual(networks.map(({ network }) => network.spec.name).sort(), [
      'blue',
      'bridge',
      'host',
      'none',
      'red',
      'six',
    ]);
    assert.equal(await ping('r1', await addressOf('r2', 'red')), 0);
    await until('names', async () => (await ping('r1', 'db')) === 0);
  });

  it('refuse used names and subnets, and cannot be removed while containers use them', async () => {
    await assert.rejects(create(netOf('red')), /a network named red already exists/);
    await assert.rejects(create(netOf('host')), /is built in/);
    await assert.rejects(create(netOf('n', { subnet: '172.30.0.0/16' })), /overlaps network blue/);
    await assert.rejects(
      create(netOf('n', { subnet: '10.99.0.0/16' })),
      /overlaps a route of the node on eth0/,
    );
    await assert.rejects(node.networks().remove({ reference: 'blue' }), /in use by container b1/);
    await assert.rejects(node.networks().remove({ reference: 'none' }), /built in and cannot be removed/);
    await assert.rejects(run('late', on('blue', { address: '172.30.0.77' })), /in use by container b1/);
    await assert.rejects(run('lost', on('nowhere')), /no such network: nowhere/);
    await node.containers().remove({ reference: 'late', force: true, volumes: false });
  });

  it('can be removed if only stopped containers use them, which must then be disconnected', async () => {
    await create(netOf('gone'));
    await run('resting', { ...on('red'), networks: [...on('red').networks, ...on('gone').networks] });
    await assert.rejects(node.networks().remove({ reference: 'gone' }), /in use by container resting/);
    await node.containers().stop({ reference: 'resting', signal: '', graceMs: 0 });
    await node.networks().remove({ reference: 'gone' });
    const start = () => node.containers().start({ reference: 'resting' });
    await assert.rejects(start(), /network gone no longer exists on this node/);
    await node.networks().disconnect({ network: 'gone', container: 'resting', force: false });
    await start();
    assert.equal(await ping('resting', 'r2'), 0);
    await node.containers().remove({ reference: 'resting', force: true, volumes: false });
  });

  it('are connected to a stopped container only once, unless they were created again', async () => {
    const aliasesOf = async () => {
      const { attachments = [] } = await node.containers().inspect({ reference: 'again', size: false });
      return attachments.flatMap(({ aliases }) => aliases);
    };
    const connect = (alias: string) =>
      node.networks().connect({ network: 'anew', container: 'again', aliases: [alias] });
    await create(netOf('anew'));
    await node.containers().create({ spec: boxOf('sleep 1000', { name: 'again', ...on('anew') }) });
    await connect('second');
    assert.deepEqual(await aliasesOf(), []);
    await node.networks().remove({ reference: 'anew' });
    await create(netOf('anew'));
    await connect('third');
    assert.deepEqual(await aliasesOf(), ['third']);
    await node.containers().start({ reference: 'again' });
    await node.containers().remove({ reference: 'again', force: true, volumes: false });
    await node.networks().remove({ reference: 'anew' });
  });

  it('are pruned with their files if no container uses them', async () => {
    for (const reference of ['b1', 's1', 's2'])
      await node.containers().remove({ reference, force: true, volumes: false });
    const { names } = await node.networks().prune({ labels: [] });
    assert.deepEqual([...names].sort(), ['blue', 'six']);
    assert.equal(readdirSync(join(node.dataRoot, 'networks')).length, 1);
    await until('the end of its routes', () => !node.inNetwork('ip route').includes('172.30.0.0/24'));
  });

  it('with the driver macvlan give containers separate MAC addresses', async () => {
    node.inNetwork('ip link add parent0 type veth peer name peer0 && ip link set parent0 up');
    node.inNetwork('ip link set peer0 up && ip addr add 10.55.0.1/24 dev peer0');
    await create(netOf('lan', { driver: 'macvlan', subnet: '10.55.0.0/24', options: { parent: 'parent0' } }));
    await run('m1', on('lan', { address: '10.55.0.9' }));
    assert.equal(await ping('m1', '10.55.0.1'), 0);
    const mac = (await inside('m1', 'cat', '/sys/class/net/eth0/address')).output.trim();
    const link = (await inside('m1', 'ip', 'link', 'show', 'eth0')).output;
    const seen = node.inNetwork('ip neigh show 10.55.0.9');
    const own = /ether (\S+)/.exec(link)?.[1] ?? mac;
    assert.match(seen, new RegExp(own));
    assert.notEqual(own, /ether (\S+)/.exec(node.inNetwork('ip link show parent0'))?.[1]);
    const macAddress = '02:42:ac:11:00:07';
    await run('m2', { ...on('lan', { address: '10.55.0.10' }), macAddress });
    assert.equal(await ping('m2', '10.55.0.1'), 0);
    assert.match(node.inNetwork('ip neigh show 10.55.0.10'), new RegExp(macAddress));
    await assert.rejects(
      node.networks().connect({ network: 'red', container: 'm1', aliases: [] }),
      /a macvlan device can be added only when a container starts/,
    );
  });

  it('keep the configured MAC address of a container', async () => {
    const macAddress = '02:42:ac:11:00:09';
    await create(netOf('yellow'));
    await run('y1', on('yellow'));
    for (const [name, network] of [
      ['mac1', { network: 'bridge' }],
      ['mac2', on('yellow')],
    ] as const) {
      await run(name, { ...network, macAddress });
      assert.match((await inside(name, 'ip', 'link', 'show', 'eth0')).output, new RegExp(macAddress));
      assert.equal(
        (await node.containers().inspect({ reference: name, size: false })).macAddress,
        macAddress,
      );
      assert.equal(await ping(name, NODE_ADDRESS), 0);
    }
    await node.networks().connect({ network: 'yellow', container: 'mac1', aliases: [] });
    assert.equal(await ping('y1', 'mac1'), 0);
    assert.equal(await ping('y1', 'mac2'), 0);
  });

  it('resolve links only for the container that has them', async () => {
    await create(netOf('green'));
    const links = ['db1:db'];
    await run('db1', { ...on('green') });
    await run('web1', { ...on('green', { links }) });
    await run('web2', { ...on('green') });
    assert.equal(await ping('web1', 'db'), 0);
    assert.notEqual(await ping('web2', 'db'), 0);
    await run('db2', { network: 'bridge' });
    await run('web3', { network: 'bridge', links: ['db2:db'] });
    assert.equal(await ping('web3', 'db'), 0);
    // The address can change with the restart.
    await node.containers().restart({ reference: 'db2', signal: '', graceMs: 0 });
    assert.equal(await ping('web3', 'db'), 0);
    await assert.rejects(run('web4', { network: 'bridge', links: ['nosuch:db'] }), /nosuch/);
  });
});
