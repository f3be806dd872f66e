import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST, hostAddress, spareAddress } from '../../../playground/core/names.ts';
import {
  cutHost,
  healHost,
  killHost,
  pauseHost,
  releaseDaemon,
  resumeHost,
  startHost,
  stopHost,
} from '../../../playground/playground.ts';
import { bringUp, eventually, pause, skep, skip, type TestCluster } from '../test-cluster.ts';
import { deploySite, holdersOf, rowOf, sh, untilAllStandBy, visit } from './scene.ts';

const ADDRESS_6 = 'fd00:80::50';

describe('addresses on a LAN', { skip }, () => {
  let cluster: TestCluster;
  let addresses: readonly [string, string];
  const onManager = (line: string) => sh(cluster, 'h1', `skep ${line}`);
  const giveIpv6 = (host: string) =>
    sh(cluster, host, `ip address replace fd00:80::${cluster.hosts.indexOf(host) + 2}/64 dev eth0 nodad`);

  before(async () => {
    cluster = await bringUp('lan', { managers: 1, workers: 1 });
    addresses = [spareAddress(cluster.state.subnet), ADDRESS_6];
    for (const host of [...cluster.hosts, CLIENT_HOST]) await giveIpv6(host);
    // Only an announcement can then change what the client has learned.
    await sh(
      cluster,
      CLIENT_HOST,
      'for file in /proc/sys/net/ipv?/neigh/eth0/base_reachable_time_ms; do echo 3600000 >$file; done',
    );
    await sh(
      cluster,
      'h1',
      'echo y | skep network rm ingress; skep network create -d overlay --ingress --ipv6 ingress',
    );
    await deploySite(cluster);
  });
  after(() => cluster?.close());

  async function untilOnlyOn(host: string): Promise<void> {
    for (const address of addresses) {
      await eventually(`only ${host} answers at ${address}`, async () => {
        const holders = await holdersOf(cluster, address);
        return holders.join() === host ? visit(cluster, address) : `it is on [${holders}]`;
      });
    }
  }

  async function moveToWorker(): Promise<void> {
    for (const address of addresses) {
      await untilAllStandBy(cluster, address);
      assert.equal(await onManager(`address move ${address} --to h2`), `${address} leads to h2`);
    }
    await untilOnlyOn('h2');
  }

  async function untilTaken(): Promise<void> {
    for (const address of addresses)
      await eventually('the manager has it', async () =>
        (await rowOf(cluster, address)).nodeNames[0] === 'h1' ? '' : 'not yet',
      );
  }

  it('refuses what other machines have, and what no node can announce', async () => {
    const { subnet } = cluster.state;
    const refused = [
      [hostAddress(subnet, CLIENT_HOST), /the machine with the MAC address/],
      ['fd00:80::1', /the machine with the MAC address/],
      ['fd00:80::3', /the machine with the MAC address/],
      [hostAddress(subnet, 'h2'), /own address of node h2/],
      [addresses[0].replace(/\d+$/, '255'), /no node can have it/],
      ['192.0.2.1', /no node can have it/],
    ] as const;
    await Promise.all(
      refused.map(async ([address, reason]) =>
        assert.match((await skep(cluster, 'h1', 'address', 'add', address)).stderr, reason),
      ),
    );
    assert.equal(await onManager('address ls -q'), '');
  });

  it('serves domains and published ports, and is no source of connections', async () => {
    await Promise.all(addresses.map((address) => onManager(`address add ${address}`)));
    await moveToWorker();
    assert.match(await sh(cluster, 'h2', 'ip route get fd00:80::51'), /src fd00:80::3 /);
  });

  it('keeps them without managers and daemon, and restores them', async () => {
    await killHost(cluster.name, 'h1');
    await killHost(cluster.name, 'h2');
    await sh(cluster, 'h2', `ip address delete ${addresses[0]}/32 dev eth0`);
    await untilOnlyOn('h2');
    await releaseDaemon(cluster.name, 'h2');
    await pause(2_000);
    await untilOnlyOn('h2');
    await startHost(cluster.name, 'h1');
  });

  it('takes them from a node whose daemon stays dead', async () => {
    await moveToWorker();
    await killHost(cluster.name, 'h2');
    await untilOnlyOn('h1');
    await startHost(cluster.name, 'h2');
  });

  it('has one holder after a cut, without the help of a daemon', async () => {
    await moveToWorker();
    await cutHost(cluster.name, 'h2');
    await killHost(cluster.name, 'h2');
    await untilTaken();
    assert.deepEqual(await holdersOf(cluster, addresses[0]), ['h1', 'h2']);
    await healHost(cluster.name, 'h2');
    await untilOnlyOn('h1');
    await startHost(cluster.name, 'h2');
  });

  it('has one holder after a freeze', async () => {
    await moveToWorker();
    const pids = await sh(cluster, 'h2', "pgrep -d ' ' -x 'skep-address|haproxy'");
    await pauseHost(cluster.name, 'h2');
    await sh(cluster, 'h2', `kill -STOP ${pids}`);
    await untilTaken();
    await sh(cluster, 'h2', `kill -CONT ${pids}`);
    await resumeHost(cluster.name, 'h2');
    await untilOnlyOn('h1');
  });

  it('survives a loss of power, and does not move back', async () => {
    await moveToWorker();
    await stopHost(cluster.name, 'h2');
    await untilOnlyOn('h1');
    await startHost(cluster.name, 'h2');
    await giveIpv6('h2');
    await untilAllStandBy(cluster, ADDRESS_6);
    await untilOnlyOn('h1');
  });

  it('hands them over before a node leaves', async () => {
    await moveToWorker();
    await sh(cluster, 'h2', 'skep swarm leave');
    for (const address of addresses) assert.deepEqual(await holdersOf(cluster, address), ['h1']);
  });

  it('leaves one to another swarm for as long as that has it', async () => {
    const [address] = addresses;
    await sh(cluster, 'h2', `skep swarm init; skep address add --force ${address}`);
    await eventually('the first swarm says so', async () => {
      const { state, reason } = await rowOf(cluster, address);
      return state === 'failed' && reason.includes('outside this swarm') ? '' : `${state}: ${reason}`;
    });
    assert.deepEqual(await holdersOf(cluster, address), ['h2']);
    await sh(cluster, 'h2', 'skep swarm update --autolock');
    await killHost(cluster.name, 'h2');
    await releaseDaemon(cluster.name, 'h2');
    await sh(cluster, 'h2', 'skep swarm leave --force');
    await untilOnlyOn('h1');
  });

  it('leaves nothing behind', async () => {
    await onManager(`address rm ${addresses.join(' ')}`);
    const look = `pgrep -r S,R -x skep-address || true; ls /run/skep/addresses; ip -o address show to ${addresses[0]}; ip -o address show to ${ADDRESS_6}`;
    for (const host of cluster.hosts) await eventually('nothing is left', () => sh(cluster, host, look));
  });
});
