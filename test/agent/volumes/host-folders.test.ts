import assert from 'node:assert/strict';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { describeVolumes } from '../../../agent/volumes/volume-claims.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openNode } from './backup-node.ts';
import { openVolumes } from './volume-place.ts';

const bind = (device: string) => ({ type: 'none', o: 'bind', device });

async function newHost(test: TestContext) {
  const { place, store } = await openVolumes(test);
  const disk = join(place.folder, 'disk');
  const path = join(disk, 'db');
  const fill = async (temporary: string) => {
    for (const name of ['rows', 'deep/inner/rows']) place.write(join(temporary, 'data', name), 'saved');
    chmodSync(join(temporary, 'data'), 0o710);
  };
  const restore = (changes = {}, make = fill) =>
    store.createOnce({ name: 'db', labels: {}, identity: 'new' }, make, {
      ...{ options: bind(path), mountPoint: '/', filledPaths: [] },
      ...changes,
    });
  return {
    place,
    store,
    disk,
    path,
    restore,
    read: (name: string) => readFileSync(join(path, name), 'utf8'),
  };
}

describe('a volume in a folder of the host', { skip: reasonToSkip() }, () => {
  it('is restored there, also after a failure', async (test) => {
    const { store, path, restore } = await newHost(test);
    await assert.rejects(restore({}, () => Promise.reject(new Error('no storage'))));
    await restore();
    await restore();
    assert.deepEqual(readdirSync(path), ['deep', 'rows']);
    assert.equal(statSync(path).mode & 0o777, 0o710);
    assert.deepEqual([store.inspect('db').options, store.inspect('db').identity], [bind(path), 'new']);
  });

  it('never replaces files', async (test) => {
    const { place, path, restore, read } = await newHost(test);
    place.write(join(path, 'deep/inner/rows'), 'newer');
    await assert.rejects(restore(), refusal('FAILED_PRECONDITION', /already has/));
    await restore({ filledPaths: [join(path, 'deep/inner')] });
    assert.deepEqual([read('rows'), read('deep/inner/rows')], ['saved', 'newer']);
  });

  it('is completed after a crash between two files', async (test) => {
    const { place, path, restore } = await newHost(test);
    for (const name of ['first', '.skep-restore-new/complete', '.skep-restore-new/data/second'])
      place.write(join(path, name), '');
    await restore();
    assert.deepEqual(readdirSync(path), ['first', 'second']);
  });

  it('is not written below a missing mount', async (test) => {
    const { place, disk, restore } = await newHost(test);
    const unmounted = refusal('FAILED_PRECONDITION', /nothing is mounted/);
    await assert.rejects(restore({ mountPoint: disk }), unmounted);
    place.write(join(place.folder, 'fstab'), `LABEL=data ${disk} ext4 nofail 0 0\n`);
    await assert.rejects(restore(), unmounted);
    assert.equal(existsSync(disk), false);
  });

  it('is no data if the folder belongs to the system', () => {
    const volumes = ['/', '/etc', '/var/run/app', '/var/lib/skep/volumes', '/var/lib/db'].map((path) => ({
      ...{
        name: path,
        labels: {},
        createdAtMs: 0,
        taskId: '',
        mountpoint: '',
        users: [],
        options: bind(path),
      },
      seen: { path, fileSystem: 'ext4', inode: '', entries: [] },
    }));
    assert.deepEqual(describeVolumes(volumes).volumeDetails?.onOwnDisk, ['/var/lib/db']);
  });

  it('is backed up with the swarm without the storage and the data root in it', async (test) => {
    const device = makeFolder();
    const dataRoot = join(device, 'skep');
    const { place, store, storage, backUp } = await openNode(test, undefined, { dataRoot });
    place.write(join(dataRoot, 'key'), 'secret');
    place.write(join(device, 'rows'), 'one');
    await store.create({ name: 'all', driver: 'local', labels: {}, options: bind(device) });
    const inside = { ...storage, volume: 'all', to: join(device, 'kept[1]') };
    mkdirSync(inside.to);
    await backUp({ storage: inside });
    const { fileCount, source } = await backUp({ volume: 'all', storage: { ...inside, path: 'all' } });
    assert.deepEqual([fileCount, source?.device], [1, device]);
  });
});
