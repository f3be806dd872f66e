import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { overlayMac } from '../../agent/network/core/address.ts';
import { OVERLAY_ID } from '../../agent/network/core/names.ts';
import { DEFAULT_DATA_PATH_PORT } from '../../lib/defaults.ts';
import { runCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  nodeOf,
  pause,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
} from './test-cluster.ts';
import { compileTraffic, SERVER_PORT, TRAFFIC, trafficMount } from './traffic-program.ts';

/** The ports of the API, of Raft, and for image transfers. */
const NODE_PORTS = [2377, 2378, 7946];
const GATEWAY = '169.254.1.1';
const LISTENER_PORT = 9999;
const OUTSIDE_PORT = 9000;
/** The maximum time until a datagram arrives. */
const ARRIVAL_MS = 400;

/** A task, with the addresses at which others could reach it. */
interface Peer {
  readonly name: string;
  readonly host: string;
  readonly address: string;
  readonly vip: string;
}

let cluster: TestCluster;
let program: string;
const children: ChildProcess[] = [];
/** The task ID of each service. */
const ids = new Map<string, string>();

/** attacker and friend share a network on two hosts, near and far another one. inner is on an internal network. */
const peers = new Map<string, Peer>();
const peer = (name: string): Peer => {
  const found = peers.get(name);
  assert.ok(found !== undefined, `${name} runs`);
  return found;
};
const hostAddress = (host: string): string =>
  cluster.state.hosts.find((candidate) => candidate.host === host)?.address ?? '';

async function start(
  name: string,
  network: string,
  host: string,
  ...flags: readonly string[]
): Promise<void> {
  await requireSkep(
    ...([cluster, 'h1', 'service', 'create', '-d', '--name', name, '--network', network] as const),
    ...['--constraint', `node.hostname==${host}`, '--cap-add', 'NET_RAW', '--mount', trafficMount(program)],
    ...[...flags, 'hello-web:1', TRAFFIC, 'serve', String(SERVER_PORT)],
  );
  const [task] = await awaitUp(cluster, name, 1);
  const service = await serviceOf(cluster, name);
  const address = task?.attachments[0]?.address ?? '';
  ids.set(name, task?.id ?? '');
  peers.set(name, { name, host, address, vip: service.endpoint?.vips[0]?.address ?? '' });
}

/** Runs `traffic` with each of these arguments at the same time, and returns the outputs. */
async function attempts(from: string, commands: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const lines = commands.map((words) => `(echo "${words}=$(${TRAFFIC} ${words} 2>&1)") &`);
  const text = await requireSkep(cluster, 'h1', 'exec', `${from}.1`, 'sh', '-c', `${lines.join('\n')}\nwait`);
  return new Map(
    text
      .trim()
      .split('\n')
      .map((line): [string, string] => {
        const [words = '', outcome = ''] = line.split('=');
        return [words, outcome];
      }),
  );
}

const tcp = (address: string, port = SERVER_PORT) => `tcp ${address} ${port}`;

/** Asserts that exactly the allowed attempts succeed. */
async function checkOpen(from: string, allowed: readonly string[], closed: readonly string[]): Promise<void> {
  const outcomes = await attempts(from, [...allowed, ...closed]);
  const open = [...outcomes].filter(([, outcome]) => outcome === 'open').map(([words]) => words);
  assert.deepEqual(open.sort(), [...allowed].sort(), JSON.stringify([...outcomes]));
  assert.equal(outcomes.size, allowed.length + closed.length, 'every attempt has an outcome');
}

/** Listens for datagrams in a task. The returned function lists those that have arrived. */
async function listenIn(name: string): Promise<() => readonly string[]> {
  const { host } = peer(name);
  const container = (await containersOn(cluster, host)).find(({ id }) => ids.get(name) === id);
  assert.ok(container !== undefined, `${name} has a container`);
  const argv = ['--target', String(container.pid), '--net', program, 'listen', String(LISTENER_PORT)];
  const child = spawn('nsenter', argv, { stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  let output = '';
  child.stdout.on('data', (text: Buffer) => {
    output += text.toString();
  });
  await eventually(`${name} listens`, async () => (output.startsWith('ready') ? '' : 'not yet'));
  return () => output.trim().split('\n').slice(1);
}

describe('the isolation of tasks', { skip }, () => {
  let routers: readonly string[] = [];
  let friendLog: () => readonly string[] = () => [];
  let farLog: () => readonly string[] = () => [];

  before(async () => {
    cluster = await bringUp('isolation', { managers: 1, workers: 1 });
    program = await compileTraffic(cluster);
    for (const name of ['front', 'back'])
      await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', name);
    await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', '--internal', 'inside');
    await Promise.all([
      start('attacker', 'front', 'h1'),
      start('friend', 'front', 'h2'),
      start('near', 'back', 'h1'),
      start('far', 'back', 'h2'),
      start('inner', 'inside', 'h1'),
      start('inner-far', 'inside', 'h2'),
    ]);
    routers = await Promise.all(
      cluster.hosts.map(async (host) => (await nodeOf(cluster, host)).routerAddress),
    );
    friendLog = await listenIn('friend');
    farLog = await listenIn('far');
    const outside = await spawnInHost(cluster.name, CLIENT_HOST, [program, 'serve', String(OUTSIDE_PORT)]);
    children.push(outside);
    await eventually('the task in the same network is reachable', async () => {
      const outcomes = await attempts('attacker', [tcp(peer('friend').address)]);
      return [...outcomes.values()].join() === 'open' ? '' : JSON.stringify([...outcomes]);
    });
  });

  after(async () => {
    for (const child of children) child.kill('SIGKILL');
    await cluster?.close();
  });

  // Tasks with external access can reach a node's address on its physical network, like any other machine.
  it('blocks the ports of nodes through addresses of the overlay', async () => {
    const { stdout } = await execInHost(cluster.name, CLIENT_HOST, [
      program,
      'tcp',
      hostAddress('h1'),
      '2377',
    ]);
    assert.equal(stdout.trim(), 'open', 'a manager can be reached where it should be');
    const addresses = [
      ...routers,
      GATEWAY,
      ...['friend', 'near', 'far'].flatMap((name) => [peer(name).address, peer(name).vip]),
    ];
    await checkOpen(
      'attacker',
      [tcp(GATEWAY, 53), tcp(peer('friend').address)],
      addresses.flatMap((address) => NODE_PORTS.map((port) => tcp(address, port))),
    );
  });

  it('blocks tasks and virtual addresses of other networks, even on the same host', async () => {
    const { friend, ...strangers } = Object.fromEntries(peers);
    const others = [strangers.near, strangers.far, strangers.inner, strangers['inner-far']];
    await checkOpen(
      'attacker',
      [tcp(friend?.address ?? ''), tcp(friend?.vip ?? '')],
      others.flatMap((other) => [tcp(other?.address ?? ''), tcp(other?.vip ?? '')]),
    );
    await checkOpen('near', [tcp(peer('far').address)], [tcp(peer('attacker').address)]);
  });

  it('blocks connections between an internal network and the outside', async () => {
    const outside = tcp(hostAddress(CLIENT_HOST), OUTSIDE_PORT);
    await checkOpen('attacker', [outside], []);
    const nodes = cluster.hosts.map((host) => tcp(hostAddress(host), 7946));
    await checkOpen('inner', [tcp(peer('inner-far').address)], [outside, ...nodes]);
  });

  it('closes the way out of a task on an internal network with its last port', async () => {
    await start('opened', 'inside', 'h1', '--publish', `8300:${SERVER_PORT}`);
    const ways = [tcp(hostAddress(CLIENT_HOST), OUTSIDE_PORT), tcp(hostAddress('h1'), 7946)];
    await checkOpen('opened', ways, []);
    await requireSkep(cluster, 'h1', 'service', 'update', '--publish-rm', String(SERVER_PORT), 'opened');
    await eventually('the way out is closed', async () =>
      [...(await attempts('opened', ways)).values()].includes('open') ? 'it is open' : '',
    );
    await checkOpen('opened', [tcp(peer('inner-far').address)], ways);
  });

  it('blocks external connections even if a task adds a default route', async () => {
    const container = (await containersOn(cluster, 'h1')).find(({ id }) => id === ids.get('inner'));
    const inNetwork = ['nsenter', '--target', String(container?.pid), '--net'];
    const route = ['ip', 'route', 'add', 'default', 'via', GATEWAY, 'dev', 'eth0', 'onlink'];
    assert.equal((await runCommand([...inNetwork, ...route])).exitCode, 0);
    const outside = tcp(hostAddress(CLIENT_HOST), OUTSIDE_PORT);
    const nodes = cluster.hosts.flatMap((host) => NODE_PORTS.map((port) => tcp(hostAddress(host), port)));
    await checkOpen('inner', [tcp(peer('inner-far').address)], [outside, ...nodes]);
  });

  it('drops packets with a forged source address', async () => {
    const own = peer('attacker').address;
    const sources = [peer('friend').address, peer('near').address, hostAddress('h1'), hostAddress('h2')];
    const forged = [...sources, ...routers, GATEWAY, hostAddress(CLIENT_HOST), '127.0.0.1'];
    const spoof = (source: string, to: string, word: string) =>
      `spoof ${source} ${to} ${LISTENER_PORT} ${word}`;
    const [friend, far] = [peer('friend').address, peer('far').address];
    const outcomes = await attempts('attacker', [
      spoof(own, friend, 'honest'),
      spoof(own, far, 'stranger'),
      ...forged.flatMap((source, place) => [
        spoof(source, friend, `forged-${place}`),
        spoof(source, far, `forged-${place}`),
      ]),
    ]);
    assert.ok([...outcomes.values()].filter((outcome) => outcome === 'sent').length > forged.length);
    await eventually('the datagram with the correct address', async () =>
      friendLog().includes(`${own} honest`) ? '' : friendLog().join(),
    );
    await pause(ARRIVAL_MS);
    assert.deepEqual(friendLog(), [`${own} honest`]);
    assert.deepEqual(farLog(), []);
  });

  it('drops overlay packets from tasks and from outside, but accepts them from nodes', async () => {
    const [fromRouter = '', toRouter = ''] = routers;
    const [far, near] = [peer('far').address, peer('near').address];
    const wrapped = (node: string, word: string) =>
      [
        ...['vxlan', node, DEFAULT_DATA_PATH_PORT, OVERLAY_ID, overlayMac(fromRouter), overlayMac(toRouter)],
        ...[near, far, LISTENER_PORT, word],
      ].map(String);
    const nodes = ['h1', 'h2'].map(hostAddress);
    const before = farLog().length;
    const sent = await attempts(
      'attacker',
      [...nodes, GATEWAY].map((node) => wrapped(node, 'from-task').join(' ')),
    );
    assert.ok([...sent.values()].includes('sent'), JSON.stringify([...sent]));
    for (const node of nodes)
      await execInHost(cluster.name, CLIENT_HOST, [program, ...wrapped(node, 'from-outside')]);
    await pause(ARRIVAL_MS);
    assert.deepEqual(farLog().slice(before), []);
    await execInHost(cluster.name, 'h1', [program, ...wrapped(hostAddress('h2'), 'from-node')]);
    await eventually('the same packet from a node', async () =>
      farLog().includes(`${near} from-node`) ? '' : farLog().join(),
    );
  });

  it('ignores forged ARP messages for the gateway and other tasks', async () => {
    const neighbours = async (host: string) =>
      (await execInHost(cluster.name, host, ['ip', '-4', 'neigh', 'show'])).stdout
        .split('\n')
        .filter((line) => / dev sk/.test(line))
        .sort();
    const before = await neighbours('h1');
    assert.ok(before.some((line) => line.includes(peer('near').address) && line.includes('PERMANENT')));
    const claims = [GATEWAY, peer('near').address, peer('friend').address].flatMap((address) =>
      [peer('near').address, GATEWAY, peer('attacker').address].map(
        (target) => `claim eth0 ${address} ${target}`,
      ),
    );
    const outcomes = await attempts('attacker', claims);
    assert.deepEqual(new Set(outcomes.values()), new Set(['sent']));
    await pause(ARRIVAL_MS);
    assert.deepEqual(await neighbours('h1'), before);
    await checkOpen('near', [tcp(GATEWAY, 53), tcp(peer('far').address)], []);
    await checkOpen('attacker', [tcp(peer('friend').address)], [tcp(peer('near').address)]);
  });
});
