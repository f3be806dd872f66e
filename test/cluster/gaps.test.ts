import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { cutHost, healHost } from '../../playground/playground.ts';
import { assertNothingRestarts, createServices } from './gaps.ts';
import {
  bringUp,
  eventually,
  isUp,
  nodeOf,
  requireSkep,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

describe('a gap in the network of a worker', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('gaps', { managers: 1, workers: 1, replaceAfter: '10m' });
    await createServices(cluster);
  });
  after(() => cluster?.close());

  it('starts an additional web task while it lasts, and restarts nothing', async () => {
    await assertNothingRestarts(cluster, async () => {
      await cutHost(cluster.name, 'h2');
      await eventually('an additional task runs', async () => {
        const standIns = (await tasksOf(cluster)).filter(
          (task) => task.standsInFor !== undefined && isUp(task),
        );
        const names = standIns.map(({ serviceName }) => serviceName).join();
        return names === 'web' ? '' : `they run for: ${names}`;
      });
      assert.equal((await nodeOf(cluster, 'h2')).status.state, 'disconnected');
      await healHost(cluster.name, 'h2');
    });
  });

  it('may last as long as swarm init allows, also after other updates', async () => {
    await requireSkep(cluster, 'h2', 'swarm', 'leave');
    await requireSkep(cluster, 'h2', 'swarm', 'init', '--replace-after', '45s');
    await requireSkep(cluster, 'h2', 'swarm', 'update', '--task-history-limit', '3');
    assert.match(await requireSkep(cluster, 'h2', 'info'), /Replace After: 45s/);
  });
});
