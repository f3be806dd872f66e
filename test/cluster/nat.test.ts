import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../playground/command.ts';
import { linkNames } from '../../playground/core/names.ts';
import { outerAddress, privateAddresses } from '../../playground/core/nat.ts';
import { connectLocal } from '../../playground/form.ts';
import { execInHost, killDaemon, releaseDaemon, startHost, stopHost } from '../../playground/playground.ts';
import {
  checkLogs,
  checkNames,
  checkPublicAddress,
  checkPublishedPort,
  checkVolumeMoves,
  startFromImageOf,
} from './across-nat.ts';
import { ask, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

describe('a swarm behind NAT, without encryption', { skip }, () => {
  let cluster: TestCluster;
  const tokens = { worker: '', manager: '' };
  const publicOf = (host: string) => outerAddress(cluster.state, host);
  const joinFrom = (host: string, role: keyof typeof tokens, ...flags: string[]) =>
    skep(cluster, host, 'swarm', 'join', '--token', tokens[role], ...flags, publicOf('h1'));
  const nodes = async (host = 'h1') => (await ask(cluster, (call) => call.listNodes({}), host)).nodes;
  const restart = async (host: string) => {
    await killDaemon(cluster.name, host, { hold: true });
    await releaseDaemon(cluster.name, host);
  };
  const init = async (...flags: string[]) => {
    await requireSkep(cluster, 'h1', 'swarm', 'init', ...flags);
    Object.assign(tokens, (await ask(cluster, (call) => call.getCluster({}))).joinTokens);
  };

  before(async () => {
    const nat = { h1: 'one-to-one', h2: 'one-to-one', h3: 'hairpin', h4: 'masquerade' } as const;
    cluster = await bringUp('nat', { managers: 1, workers: 3, nat, formsSwarm: false });
    // This router completes the checksums of its host, as a hypervisor's network card does, so the others check them.
    const router = linkNames(cluster.name).routerOf('h2');
    await requireCommand(['ip', 'netns', 'exec', router, 'ethtool', '--offload', 'wan', 'tx', 'off']);
  });
  after(() => cluster?.close());

  it('refuses to join a manager that advertises its private address', async () => {
    await init();
    const { exitCode, stderr } = await joinFrom('h2', 'worker', '--advertise-addr', publicOf('h2'));
    assert.equal(exitCode, 1);
    assert.match(stderr, /advertise \(192\.168\.1\.2:2377\).*--advertise-addr 203\.0\.113\.11/s);
    await requireSkep(cluster, 'h1', 'swarm', 'leave', '--force');
    const listening = await skep(cluster, 'h1', 'swarm', 'init', '--listen-addr', publicOf('h1'));
    assert.match(listening.stderr, /cannot listen at 203\.0\.113\.11.*--advertise-addr/s);
  });

  it('refuses nodes that the managers cannot reach, and says what would help', async () => {
    await init('--advertise-addr', publicOf('h1'));
    const [mapped, asManager, routed] = await Promise.all([
      joinFrom('h2', 'worker'),
      joinFrom('h3', 'manager'),
      joinFrom('h4', 'worker', '--advertise-addr', publicOf('h4')),
    ]);
    assert.match(mapped.stderr, /reach it at 192\.168\.2\.2.*join with --advertise-addr 203\.0\.113\.12/s);
    assert.match(asManager.stderr, /as a manager.*join with --advertise-addr 203\.0\.113\.13/s);
    assert.match(routed.stderr, /reach it at 203\.0\.113\.14.*skep swarm update --encrypt/s);
    const apart = ['--advertise-addr', publicOf('h2'), '--data-path-addr', privateAddresses('h2').host];
    assert.match(
      (await joinFrom('h2', 'worker', ...apart)).stderr,
      /join with --data-path-addr 203\.0\.113\.12/,
    );
    assert.equal((await nodes()).length, 1);
  });

  it('joins nodes with their public addresses, and copies images between them', async () => {
    const listen = { h2: ['--listen-addr', privateAddresses('h2').host], h3: [] };
    for (const [host, flags] of Object.entries(listen)) {
      const { exitCode, stderr } = await joinFrom(
        host,
        'worker',
        '--advertise-addr',
        publicOf(host),
        ...flags,
      );
      assert.equal(exitCode, 0, stderr);
    }
    await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', 'shop');
    await Promise.all([
      startFromImageOf(cluster, 'h1', 'h2'),
      startFromImageOf(cluster, 'h2', 'h3'),
      startFromImageOf(cluster, 'h3', 'h1'),
    ]);
  });

  it('publishes ports to clients, nodes and tasks', async () => {
    for (const entry of ['h1', 'h2', 'h3']) {
      for (const target of ['h1', 'h2', 'h3']) await checkPublishedPort(cluster, entry, target);
    }
    for (const target of ['h1', 'h2', 'h3']) await checkPublicAddress(cluster, 'h2', 'h1', target);
  });

  it('lets a node with a hairpin and its tasks use its own public address', async () => {
    for (const target of ['h1', 'h3']) await checkPublicAddress(cluster, 'h3', 'h3', target);
  });

  it('serves names, exec and logs', async () => {
    await checkNames(cluster, 'h1', 'h2');
    await checkNames(cluster, 'h2', 'h3');
    await checkLogs(cluster, 'h2');
  });

  it('moves a volume', () => checkVolumeMoves(cluster, ['h2', 'h1', 'h3']));

  it('keeps the public addresses after a restart of a daemon and of a machine', async () => {
    await restart('h1');
    await stopHost(cluster.name, 'h3');
    await startHost(cluster.name, 'h3');
    for (const host of ['h1', 'h3']) {
      const { advertiseAddress } = await connectLocal(cluster.name, host).info({});
      assert.equal(advertiseAddress, `${publicOf(host)}:2377`);
    }
    await checkPublishedPort(cluster, 'h1', 'h3');
  });

  it('is reached through the device of an earlier release, which sends checksums', async () => {
    const onH2 = async (...argv: string[]) => {
      const { exitCode, stdout, stderr } = await execInHost(cluster.name, 'h2', argv);
      assert.equal(exitCode, 0, stderr);
      return stdout;
    };
    const readDevice = async () => JSON.parse(await onH2('ip', '-j', '-d', 'link', 'show', 'skep0'))[0];
    const { ifindex, address, linkinfo } = await readDevice();
    const { id, port } = linkinfo.info_data;
    await killDaemon(cluster.name, 'h2', { hold: true });
    await onH2('ip', 'link', 'delete', 'skep0');
    const creation = `ip link add skep0 index ${ifindex} address ${address} type vxlan id ${id} dstport ${port}`;
    await onH2(...creation.split(' '), 'nolearning', 'udpcsum');
    await releaseDaemon(cluster.name, 'h2');
    await checkPublishedPort(cluster, 'h1', 'h2');
    assert.equal((await readDevice()).linkinfo.info_data.udp_csum, true, 'the device is kept');
  });

  it('refuses to promote a worker whose manager port is blocked', async () => {
    const nft = (rules: string) => execInHost(cluster.name, 'h2', ['nft', rules]);
    await nft('table ip wall { chain input { type filter hook input priority 0; tcp dport 2377 drop; }; }');
    const { stderr } = await skep(cluster, 'h1', 'node', 'promote', 'h2');
    await nft('delete table ip wall');
    assert.match(stderr, /cannot become a manager: the leader cannot reach it at 203\.0\.113\.12:2377/);
  });

  it('has three managers, and survives the loss of the leader', async () => {
    await requireSkep(cluster, 'h1', 'node', 'promote', 'h2', 'h3');
    await eventually('three voters', async () => {
      const { quorum } = await connectLocal(cluster.name, 'h1').info({});
      return quorum?.members.filter(({ voter }) => voter).length === 3 ? '' : JSON.stringify(quorum);
    });
    await stopHost(cluster.name, 'h1');
    await eventually('another leader has both nodes', async () => {
      const left = (await nodes('h2')).filter(({ description }) => description?.hostname !== 'h1');
      const isWhole = left.every(({ status }) => status.state === 'ready');
      return isWhole && left.some(({ manager }) => manager?.leader) ? '' : JSON.stringify(left);
    });
    await checkPublishedPort(cluster, 'h2', 'h3');
  });
});
