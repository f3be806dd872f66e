// Kills a switch in each of its steps and undoes it, and kills that undo too:
// `node dist/test/cluster/migrate/kills-run.js`. Each kill comes at a random time, which the name of the test shows.

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { type Scene, startScene } from './scene.ts';
import { deployShop, flagsOf, killAfter, requireOwnData } from './shop.ts';

for (const isBeside of [true, false]) {
  describe(`a switch to ${isBeside ? 'the same' : 'new'} servers`, () => {
    let scene: Scene;
    const skep = (line: string) => scene.sh(CLIENT_HOST, `skep ${line}`);
    before(async () => {
      scene = await startScene('migkill', { dockerHosts: 3, isBeside });
      await deployShop(scene);
      await skep(`migrate plan ${flagsOf(scene)}`);
    });
    after(() => scene?.close());

    for (const line of ['Stopping', 'the last changes', 'Starting', 'Opening']) {
      const delaySeconds = Math.round(Math.random() * 100) / 100;
      it(`is undone after a kill ${delaySeconds} s after "${line}"`, async () => {
        await killAfter(scene, 'switch shop', 'Copying', delaySeconds / 4);
        await killAfter(scene, 'switch shop', line, delaySeconds);
        await killAfter(scene, 'undo --yes shop', 'Starting', delaySeconds);
        if ((await skep('migrate plan')).includes('is at the step')) await skep('migrate undo shop');
        await requireOwnData(scene, 'docker');
        assert.equal(await skep('service ls -q'), '');
        assert.doesNotMatch(
          await scene.sh('h1', 'docker node ls; docker config ls; docker ps -a'),
          /Pause|skep-migration/,
        );
      });
    }

    it('succeeds after all that', async () => {
      await skep('migrate switch shop');
      await requireOwnData(scene, 'skep');
    });
  });
}
