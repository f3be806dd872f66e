import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { awaitApi, pingApi, SOCKET_MOUNT } from '../mounted-sockets.ts';
import { brokenWays, joinTailnet, shell, startPair } from '../tailnet.ts';
import {
  containersOf,
  containersOn,
  eventually,
  type RunningContainer,
  skep,
  skip,
} from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT, type Release } from './release.ts';

const skipReason =
  skip || ((await isInHistory(FOURTH_RELEASE)) ? false : 'needs the history of the repository');

describe('tasks of 0.4.0 beside Tailscale, with a dead socket of Docker', { skip: skipReason }, () => {
  let cluster: MixedCluster;
  let earlier: Release;
  let containers: readonly RunningContainer[];
  const awaitRules = (wanted: string) =>
    eventually(`h2 has the rules ${wanted}`, async () => {
      const rules = await shell(cluster, 'h2', 'ip rule');
      return rules.match(/^\d+(?=:.* proto 83)/gm)?.join(' ') === wanted ? '' : rules;
    });
  const awaitNamesFrom = (isOwnProcess: boolean) =>
    eventually('the name server of the installed version answers', async () => {
      const sockets = await shell(cluster, 'h2', 'ss -Hulnp src 169.254.1.1');
      if (sockets.includes('skep-dns') !== isOwnProcess) return `sockets: ${sockets}`;
      const { stdout } = await skep(cluster, 'h1', 'exec', 'far.1', 'nslookup', '-type=a', 'near.');
      return /^Name:/m.test(stdout) ? '' : `answer: ${stdout}`;
    });

  before(async () => {
    earlier = await buildRelease(FOURTH_RELEASE);
    cluster = await bringUpRelease('running', { managers: 1, workers: 1 }, earlier);
    await cluster.install('h1', PRESENT);
    await startPair(cluster, '--mount', SOCKET_MOUNT);
    await cluster.install('h2', earlier);
    await joinTailnet(cluster);
    containers = await containersOf(cluster);
  });
  after(() => cluster?.close());

  it('are out of reach, which system check reports', async () => {
    await eventually('system check names the node', async () => {
      const { stdout } = await skep(cluster, 'h1', 'system', 'check');
      return stdout.includes('the overlay reaches h2, but its tasks do not answer h1') ? '' : stdout;
    });
    assert.match(await brokenWays(cluster), /^task, VIP, port, tailnet to h1/);
    assert.deepEqual(await Promise.all((await containersOn(cluster, 'h2')).map(pingApi)), ['ECONNREFUSED']);
  });

  it('are repaired by an upgrade, without a restart', async () => {
    await cluster.install('h2', PRESENT);
    await awaitRules('5190 5191 5192 5193');
    await eventually('all ways to the task work', () => brokenWays(cluster));
    for (const container of await containersOn(cluster, 'h2')) await awaitApi(container);
    await awaitNamesFrom(true);
    assert.deepEqual(await containersOf(cluster), containers);
  });

  it('get the rules and the name server of 0.4.0 back with a downgrade', async () => {
    await cluster.install('h2', earlier);
    await awaitRules('5300 5301 5302');
    await awaitNamesFrom(false);
  });
});
