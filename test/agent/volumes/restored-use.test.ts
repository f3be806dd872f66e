import assert from 'node:assert/strict';
import { it } from 'node:test';
import { describeVolumes } from '../../../agent/volumes/volume-claims.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openNode } from './backup-node.ts';
import { user, wanted } from './volume-place.ts';

it('a node reports for good that a container has had a restored volume', {
  skip: reasonToSkip(),
}, async (test) => {
  const { place, store, backUp, restore } = await openNode(test);
  const used = (volumes = store) => describeVolumes(volumes.list()).volumeDetails?.usedRestores;
  const hold = () => store.hold(user('t1'), [wanted('data', { copiesImage: false })], []);
  const { backupId } = await backUp();
  await hold();
  store.release('t1');
  assert.equal(used(), undefined, 'it is not from a restore');
  await store.remove('data', { force: false });
  await restore({ identity: 'of-a-restore', backupId });
  assert.equal(used(), undefined);
  await hold();
  store.release('t1');
  assert.deepEqual([used(), used(await place.open())], [['data'], ['data']]);
});

it('a node vouches for a restored volume only until its files are replaced', {
  skip: reasonToSkip(),
}, async (test) => {
  const { place, store, backUp, restore } = await openNode(test);
  const reported = (volumes = store) => {
    const { unusedRestores, usedRestores } = describeVolumes(volumes.list()).volumeDetails ?? {};
    return [unusedRestores, usedRestores];
  };
  const { backupId } = await backUp();
  await store.remove('data', { force: false });
  await restore({ identity: 'of-a-restore', backupId });
  assert.deepEqual(reported(), [['data'], undefined]);
  await restore({ backupId });
  for (const volumes of [store, await place.open()])
    assert.deepEqual(reported(volumes), [undefined, ['data']]);
});
