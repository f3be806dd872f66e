import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { COUNTING, countOn, placeOf } from '../counting-service.ts';
import { skip } from '../test-cluster.ts';
import { bringUpRelease } from './mixed-cluster.ts';
import { buildRelease, FIRST_RELEASE, isInHistory, PRESENT, SECOND_RELEASE } from './release.ts';

for (const commit of [FIRST_RELEASE, SECOND_RELEASE]) {
  const unreachable = (await isInHistory(commit))
    ? false
    : `${commit} is not in the history of this checkout`;

  describe(`a volume of release ${commit}`, { skip: skip || unreachable }, () => {
    it('keeps its data after the upgrade, and can move with its service', async () => {
      const cluster = await bringUpRelease('data', { managers: 3, workers: 0 }, await buildRelease(commit));
      try {
        // On a busy machine, a restarting node would count as lost, and its task would start elsewhere without data.
        await cluster.run('h1', 'swarm', 'update', '--dispatcher-heartbeat', '30s');
        await cluster.run('h1', 'service', 'create', '--detach', '--name', 'db', ...COUNTING);
        const first = await placeOf(cluster, 'db');
        const second = first === 'h1' ? 'h2' : 'h1';
        const before = await countOn(cluster, first);
        for (const host of ['h3', 'h2', 'h1']) await cluster.install(host, PRESENT);
        assert.equal(await placeOf(cluster, 'db'), first);
        assert.ok((await countOn(cluster, first)) > before);
        assert.match(await cluster.run('h1', 'volume', 'ls'), new RegExp(`data +${first}`));
        // After the move, the tasks of the service are bound to the node of the volume.
        await cluster.run('h1', 'service', 'move', 'db', '--to', second);
        await cluster.run('h1', 'service', 'update', '--env-add', 'A=b', 'db');
        assert.equal(await placeOf(cluster, 'db'), second);
        assert.ok((await countOn(cluster, second)) > before);
      } finally {
        await cluster.close();
      }
    });
  });
}
