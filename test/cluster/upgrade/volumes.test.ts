import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { execInHost } from '../../../playground/playground.ts';
import { COUNTING, countOn, placeOf } from '../counting-service.ts';
import { ask, eventually, skip } from '../test-cluster.ts';
import { bringUpRelease } from './mixed-cluster.ts';
import {
  buildRelease,
  FIRST_RELEASE,
  isInHistory,
  PRESENT,
  SECOND_RELEASE,
  THIRD_RELEASE,
} from './release.ts';

const STORAGE = '/var/lib/skep/kept';
const OLD_LOG = '/var/lib/skep/volumes/old/data/log';

for (const commit of [FIRST_RELEASE, SECOND_RELEASE, THIRD_RELEASE]) {
  const unreachable = (await isInHistory(commit))
    ? false
    : `${commit} is not in the history of this checkout`;

  describe(`a volume of release ${commit}`, { skip: skip || unreachable }, () => {
    it('keeps its data after the upgrade, gets an identity, and can move with its service', async () => {
      const cluster = await bringUpRelease('data', { managers: 3, workers: 0 }, await buildRelease(commit));
      try {
        // On a busy machine, a restarting node would count as lost, and its task would start elsewhere without data.
        await cluster.run('h1', 'swarm', 'update', '--dispatcher-heartbeat', '30s');
        await cluster.run('h1', 'service', 'create', '--detach', '--name', 'db', ...COUNTING);
        const first = await placeOf(cluster, 'db');
        const second = first === 'h1' ? 'h2' : 'h1';
        const before = await countOn(cluster, first);
        const hasBackups = commit === THIRD_RELEASE;
        if (hasBackups) {
          await execInHost(cluster.name, first, ['mkdir', '-p', STORAGE], { timeoutMs: 60_000 });
          await cluster.run('h1', 'volume', 'backup', 'data', '--to', STORAGE, '--keep', '2', '--pause');
        }
        for (const host of ['h3', 'h2', 'h1']) await cluster.install(host, PRESENT);
        await eventually('the volume has an identity', async () => {
          const { volumes } = await ask(cluster, (control) => control.listClusterVolumes({}));
          const row = volumes.find(({ volume }) => volume?.identity !== undefined);
          return row?.nodeName === first && row.lostBecause === undefined ? '' : JSON.stringify(volumes);
        });
        if (hasBackups) {
          const stored = async () =>
            (await cluster.run('h1', 'volume', 'backup', 'ls', 'data', '-q')).trim().split('\n');
          const [old = ''] = await stored();
          await cluster.run('h1', 'volume', 'backup', 'data');
          await cluster.run('h1', 'volume', 'backup', 'restore', 'data', old, '--to', 'old');
          const { stdout } = await execInHost(cluster.name, first, ['head', '-n', '1', OLD_LOG], {
            timeoutMs: 60_000,
          });
          assert.equal(stdout, '1\n');
          await cluster.run('h1', 'volume', 'backup', 'data');
          const kept = await stored();
          assert.deepEqual([kept.length, kept.includes(old)], [2, false], 'old backups still expire');
        }
        assert.equal(await placeOf(cluster, 'db'), first);
        assert.ok((await countOn(cluster, first)) > before);
        assert.match(await cluster.run('h1', 'volume', 'ls'), new RegExp(`data +${first}`));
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
