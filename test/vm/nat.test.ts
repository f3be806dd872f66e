import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { FACTS_SCRIPT, readServerFacts } from '../../cli/commands/cluster/core/server-facts.ts';
import { setEncryption } from '../../cli/commands/cluster/encryption.ts';
import { requireCommand } from '../../playground/command.ts';
import { connectControl, connectLocal } from '../../playground/form.ts';
import { execInHost, killDaemon, releaseDaemon, startHost, stopHost } from '../../playground/playground.ts';
import {
  checkLogs,
  checkNames,
  checkPublishedPort,
  checkVolumeMoves,
  startFromImageOf,
} from '../cluster/across-nat.ts';
import { bringUp, eventually, nodeOf, requireSkep, skep, type TestCluster } from '../cluster/test-cluster.ts';
import { skipWithoutWireguard } from '../harness/wireguard.ts';

const [MANAGER, WORKER] = ['h1', 'h2'] as const;

describe('an encrypted swarm with a manager behind one-to-one NAT and a worker behind a router', {
  skip: skipWithoutWireguard(),
}, () => {
  let cluster: TestCluster;
  before(async () => {
    const nat = { [MANAGER]: 'one-to-one', [WORKER]: 'masquerade' } as const;
    // An emulator may miss heartbeats, which must not replace the tasks.
    cluster = await bringUp('nat', { managers: 1, workers: 1, nat, replaceAfter: '10m' });
    await requireSkep(cluster, MANAGER, 'network', 'create', '--driver', 'overlay', 'shop');
  });
  after(() => cluster?.close());

  it('reaches the worker at the address of its router', async () => {
    await eventually('a handshake', async () => {
      const { encryption } = await connectLocal(cluster.name, MANAGER).info({});
      const [peer] = encryption?.peers ?? [];
      const isReached = peer?.reached === true && peer.endpoint.startsWith('203.0.113.12:');
      return isReached && encryption?.stage === 'required' ? '' : JSON.stringify(encryption);
    });
  });

  it('copies images in both directions', async () => {
    await startFromImageOf(cluster, MANAGER, WORKER);
    await startFromImageOf(cluster, WORKER, MANAGER);
  });

  it('publishes the ports of each node on the other', async () => {
    await checkPublishedPort(cluster, MANAGER, WORKER);
    await checkPublishedPort(cluster, WORKER, MANAGER);
  });

  it('serves names, exec and logs', async () => {
    await checkNames(cluster, MANAGER, WORKER);
    await checkNames(cluster, WORKER, MANAGER);
    await checkLogs(cluster, WORKER);
  });

  it('moves a volume from the worker and back', () => checkVolumeMoves(cluster, [WORKER, MANAGER, WORKER]));

  it('refuses to promote the worker', async () => {
    await eventually('the worker is ready', async () => {
      const { status } = await nodeOf(cluster, WORKER);
      return status.state === 'ready' ? '' : status.state;
    });
    const { exitCode, stderr } = await skep(cluster, MANAGER, 'node', 'promote', WORKER);
    assert.equal(exitCode, 1);
    assert.match(stderr, /cannot reach it at 192\.168\.2\.2:2377.*can only be a worker/s);
  });

  it('is switched off and on by the steps of cluster up, which name the nodes without a handshake', async () => {
    assert.equal(readServerFacts(await requireCommand(['sh', '-c', FACTS_SCRIPT]))?.hasWireguard, true);
    const control = connectControl(cluster.name, MANAGER);
    const manager = { name: MANAGER, node: { control: () => control } };
    const switchTo = async (encrypt: boolean) => {
      await setEncryption({ writeOut: () => undefined }, manager, encrypt);
      return (await control.getCluster({})).encryptionStage ?? 'off';
    };
    const nft = (rules: string) => execInHost(cluster.name, MANAGER, ['nft', rules]);
    assert.equal(await switchTo(false), 'off');
    await nft(
      'table ip wall { chain input { type filter hook input priority 0; udp dport 4790-4791 drop; }; }',
    );
    await assert.rejects(switchTo(true), /no WireGuard handshake between h[12] and h[12]/);
    await nft('delete table ip wall');
    assert.equal(await switchTo(true), 'required');
  });

  it('reaches the worker again after the manager rebooted, and after its own daemon restarted', async () => {
    await stopHost(cluster.name, MANAGER);
    await startHost(cluster.name, MANAGER);
    await checkPublishedPort(cluster, MANAGER, WORKER);
    await killDaemon(cluster.name, WORKER, { hold: true });
    await releaseDaemon(cluster.name, WORKER);
    await checkPublishedPort(cluster, MANAGER, WORKER);
  });
});
