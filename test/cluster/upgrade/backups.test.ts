import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { formSwarm } from '../../../playground/form.ts';
import { awaitUp, eventually, skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster, runScript } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT, THIRD_RELEASE } from './release.ts';

const write = (text: string) => `skep exec db.1 sh -c 'echo ${text} >/data/text'`;
const CREATE = `mkdir own whole; echo sesame | skep secret create word -
skep service create -q --name db --stop-grace-period 0s --secret word --mount src=data,dst=/data hello-web:1`;

// Earlier releases only have snapshots of the swarm, which snapshots.test.ts restores.
for (const commit of [THIRD_RELEASE, FOURTH_RELEASE]) {
  const noHistory = (await isInHistory(commit)) ? false : `${commit} is not in the history of this checkout`;
  const hasSwarmBackups = commit !== THIRD_RELEASE;

  describe(`what release ${commit} has saved`, { skip: skip || noHistory }, () => {
    let cluster: MixedCluster;
    const run = (script: string, release = PRESENT) => runScript(cluster, 'h1', release, script);
    const read = async () => {
      await awaitUp(cluster, 'db', 1);
      return run('skep exec db.1 cat /data/text /run/secrets/word');
    };

    before(async () => {
      const released = await buildRelease(commit);
      cluster = await bringUpRelease('saved', { managers: 1, workers: 0 }, released);
      for (const script of [
        CREATE,
        `${write('snapshot')}; skep volume snapshot data --name old`,
        ...(hasSwarmBackups ? [`${write('swarm')}; skep swarm backup --to "$PWD/whole"`] : []),
        `${write('backup')}; skep volume backup data --to "$PWD/own"`,
        `${write('later')}; skep volume backup key >key`,
      ])
        await run(script, released);
      await cluster.install('h1', PRESENT);
    });
    after(() => cluster?.close());

    it('returns from a snapshot of a volume', async () => {
      await run('skep volume restore data data_old --stop');
      assert.equal(await read(), 'snapshot\nsesame\n');
    });

    it('returns from a backup of a volume', async () => {
      await run('skep volume backup restore data --stop');
      assert.equal(await read(), 'backup\nsesame\n');
    });

    if (!hasSwarmBackups) return;
    it('returns from a backup of the swarm, in a new one without the volume and the image', async () => {
      await run('skep swarm leave --force');
      await eventually('the container has gone', () => run('skep ps -aq'));
      await run('skep volume rm data; skep image rm --force hello-web:1');
      await formSwarm({ name: cluster.name, layout: cluster.state, hosts: ['h1'], managers: 1 });
      await run('skep swarm restore --from "$PWD/whole" <key');
      assert.equal(await read(), 'swarm\nsesame\n');
    });
  });
}
