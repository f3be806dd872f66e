import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { brokenWays, joinTailnet, shell, startPair } from './tailnet.ts';
import { bringUp, eventually, skep, skip, type TestCluster } from './test-cluster.ts';

describe('a swarm beside Tailscale', { skip }, () => {
  let cluster: TestCluster;
  const awaitAllWays = () => eventually('all ways to the task work', () => brokenWays(cluster));

  before(async () => {
    cluster = await bringUp('tailnet', { managers: 1, workers: 1 });
    await startPair(cluster);
    await joinTailnet(cluster);
  });
  after(() => cluster?.close());

  for (const filter of [0, 1, 2]) {
    it(`serves task addresses, VIPs and published ports with rp_filter=${filter}`, async () => {
      for (const host of cluster.hosts)
        await shell(cluster, host, `echo ${filter} >/proc/sys/net/ipv4/conf/all/rp_filter`);
      await awaitAllWays();
    });
  }

  it("serves them when Tailscale's chains are older than Skep's, which changes their order", async () => {
    await shell(cluster, 'h2', 'nft delete table ip skep');
    await awaitAllWays();
  });

  it('fails system check when the filter drops the replies of tasks', async () => {
    assert.match((await skep(cluster, 'h1', 'system', 'check')).stdout, /node h2 .*its tasks answer/);
    const [peerRule] = /fwmark \S+ lookup \d+/.exec(await shell(cluster, 'h2', 'ip rule')) ?? [];
    await shell(cluster, 'h2', `ip rule add pref 100 ${peerRule}`);
    const { exitCode, stdout } = await skep(cluster, 'h1', 'system', 'check');
    assert.match(stdout, /the overlay reaches h2, but its tasks do not answer h1/);
    assert.equal(exitCode, 1);
  });
});
