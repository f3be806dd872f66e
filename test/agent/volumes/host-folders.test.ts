import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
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

  it('keeps what lies beside the backups, and fails rather than drop a file that differs', async (test) => {
    const { place, path, restore, read } = await newHost(test);
    const storage = { storagePath: join(path, 'deep') };
    for (const name of ['deep/other', 'deep/inner/rows']) place.write(join(path, name), 'newer');
    await assert.rejects(restore(storage), refusal('FAILED_PRECONDITION', /rows is in the way/));
    place.write(join(path, 'deep/inner/rows'), 'saved');
    await restore(storage);
    assert.deepEqual([read('rows'), read('deep/other')], ['saved', 'newer']);
  });

  it('adds no old files to a repository in the storage', async (test) => {
    const { place, path, restore } = await newHost(test);
    for (const name of ['config', 'data/new', 'index/new', 'keys/new', 'snapshots/new'])
      place.write(join(path, 'kept/db', name), 'id');
    await restore({ storagePath: join(path, 'kept') }, async (temporary) => {
      for (const name of ['config', 'keys/old']) place.write(join(temporary, 'data/kept/db', name), 'id');
    });
    assert.deepEqual(readdirSync(join(path, 'kept/db/keys')), ['new']);
  });

  it('is not replaced together with the backups in it', async (test) => {
    const { place, storage, restore } = await openNode(test);
    const to = join(place.folder, 'link');
    place.write(place.data('data', 'kept/notes'), '');
    symlinkSync(place.data('data', 'kept'), to);
    await assert.rejects(restore({ storage: { ...storage, to } }), /contains the backup storage/);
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

  it('is backed up with the swarm without only the repositories and the data root in it', async (test) => {
    const device = makeFolder();
    const dataRoot = join(device, 'skep');
    const { place, store, storage, backUp, env } = await openNode(test, undefined, { dataRoot });
    place.write(join(dataRoot, 'key'), 'secret');
    place.write(join(device, 'rows'), 'one');
    await store.create({ name: 'all', driver: 'local', labels: {}, options: bind(device) });
    const to = join(place.folder, 'link');
    const others = ['kept[1]/notes', 'kept[1]/_swarm/notes', 'kept1/_swarm/volumes/notes'];
    for (const name of others) place.write(join(device, name), 'mine');
    symlinkSync(join(device, 'kept[1]'), to);
    const path = '_swarm/volumes/all';
    execFileSync('restic', ['init', '--no-cache', '--repo', join(to, path)], { env });
    const { fileCount, source } = await backUp({
      volume: 'all',
      storage: { ...storage, volume: 'all', to, path },
    });
    assert.deepEqual([fileCount, source?.device], [1 + others.length, device]);
  });

  it('is backed up into itself without its own repository', async (test) => {
    const { place, storage, backUp } = await openNode(test);
    place.write(place.data('data', 'kept/notes'), 'mine');
    const { fileCount } = await backUp({ storage: { ...storage, to: place.data('data', 'kept') } });
    assert.equal(fileCount, 2);
  });
});
