import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { execInHost, pauseHost, resumeHost } from '../../playground/playground.ts';
import { bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

/** Longer than a task drains, and shorter than a heartbeat, so that the node does not count as silent. */
const LATE_MS = 4_000;
const REQUEST = 'curl --silent --fail --noproxy "*" --max-time 10 http://h3:8080/';

describe('a node that shuts down', { skip }, () => {
  let cluster: TestCluster;
  const onLateNode = async (script: string) =>
    (await execInHost(cluster.name, 'h3', ['sh', '-ec', script])).stdout;

  before(async () => {
    cluster = await bringUp('shutdown', { managers: 1, workers: 2 });
    await requireSkep(cluster, 'h1', 'swarm', 'update', '--dispatcher-heartbeat=20s');
  });
  after(() => cluster?.close());

  it('serves until a late node has stopped sending to it', async () => {
    const options = ['--mode=global', '--publish=8080:8080', '--env=NODE_HOSTNAME={{.Node.Hostname}}'];
    await requireSkep(cluster, 'h1', 'service', 'create', '--name=web', ...options, 'hello-web:1');
    await eventually('h3 sends requests to h2', async () =>
      (await onLateNode(REQUEST)).includes('node=h2') ? '' : 'no',
    );
    await pauseHost(cluster.name, 'h3');
    const answers = onLateNode(`until [ -e /run/stop ]; do ${REQUEST} || echo failed; done`);
    const stopped = requireSkep(cluster, 'h2', 'system', 'stop');
    await Promise.all([stopped, pause(LATE_MS).then(() => resumeHost(cluster.name, 'h3'))]).finally(() =>
      onLateNode('touch /run/stop'),
    );
    assert.match(await answers, /node=h2/);
    assert.doesNotMatch(await answers, /failed/);
  });
});
