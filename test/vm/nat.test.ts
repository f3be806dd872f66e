import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { connectLocal } from '../../playground/form.ts';
import { killDaemon, releaseDaemon, startHost, stopHost } from '../../playground/playground.ts';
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

  it('reaches the worker again after the manager rebooted, and after its own daemon restarted', async () => {
    await stopHost(cluster.name, MANAGER);
    await startHost(cluster.name, MANAGER);
    await checkPublishedPort(cluster, MANAGER, WORKER);
    await killDaemon(cluster.name, WORKER, { hold: true });
    await releaseDaemon(cluster.name, WORKER);
    await checkPublishedPort(cluster, MANAGER, WORKER);
  });
});
