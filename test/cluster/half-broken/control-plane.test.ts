import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { cutHostPartly, healHost, killHost } from '../../../playground/playground.ts';
import { ask, bringUp, eventually, nodeOf, requireSkep, skip, type TestCluster } from '../test-cluster.ts';
import { type Scene, startScene } from './scene.ts';

describe('the node of a database', { skip }, () => {
  let cluster: TestCluster;
  let scene: Scene;
  const untilStatus = (state: string, isRelayed?: boolean) =>
    eventually(`h3 is ${state}`, async () => {
      const { status } = await nodeOf(cluster, 'h3');
      return status.state === state && status.isRelayed === isRelayed ? '' : JSON.stringify(status);
    });

  before(async () => {
    cluster = await bringUp('half', { managers: 2, workers: 1, replaceAfter: '5s' });
    scene = await startScene(cluster);
    await scene.stop();
  });
  after(() => cluster?.close());

  it('works through a follower while it cannot reach the leader', async () => {
    const { address } = (await nodeOf(cluster, 'h3')).status;
    let cutLeader = '';
    await eventually('the session is relayed', async () => {
      const { nodes } = await ask(cluster, (call) => call.listNodes({}));
      const leader = nodes.find(({ manager }) => manager?.leader)?.description?.hostname ?? assert.fail();
      if (leader !== cutLeader) {
        await healHost(cluster.name, 'h3');
        await cutHostPartly(cluster.name, 'h3', { peer: leader });
        cutLeader = leader;
      }
      return (await nodeOf(cluster, 'h3')).status.isRelayed === true ? '' : 'it is not';
    });
    assert.equal((await nodeOf(cluster, 'h3')).status.address, address);
    await requireSkep(cluster, 'h1', 'service', 'update', '-q', '--env-add', 'WAY=relayed', 'db');
    assert.match(await requireSkep(cluster, 'h1', 'exec', 'db.1', 'busybox', 'env'), /WAY=relayed/);
    assert.match(await requireSkep(cluster, 'h2', 'node', 'logs', 'h3'), /is open.* via=/);
    await healHost(cluster.name, 'h3');
    await untilStatus('ready');
  });

  it('keeps its traffic without its daemon', async () => {
    await killHost(cluster.name, 'h3');
    await untilStatus('down');
    const downAtMs = Date.now();
    await eventually('it answers at its port and by its name', async () => {
      const good = scene.attempts.filter(({ atMs, isGood }) => isGood && atMs > downAtMs);
      return ['db', 'app'].filter((kind) => good.filter((one) => one.kind === kind).length < 10).join();
    });
  });
});
