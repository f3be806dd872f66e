import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, statfsSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { isMountPoint } from '../../../agent/volumes/volume-mount.ts';
import { eventually } from '../../harness/eventually.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openVolumes, user, volumePlace, wanted } from './volume-place.ts';

const MIB = 1_048_576;
const TMPFS = { type: 'tmpfs', device: 'tmpfs', o: 'size=8m,mode=0750' };

const bindOf = (folder: string) => ({ type: 'none', device: folder, o: 'bind' });

const plain = (name: string) => wanted(name, { copiesImage: false });

describe('a volume with options', { skip: reasonToSkip() }, () => {
  it('is mounted for its first task, and unmounted after the last one', async (test) => {
    const { place, store } = await openVolumes(test);
    await store.create({ name: 'memory', driver: 'local', labels: {}, options: TMPFS });
    assert.equal(await isMountPoint(place.data('memory')), false);
    for (const task of ['t1', 't2']) await store.hold(user(task), [plain('memory')], []);
    const { blocks, bsize } = statfsSync(place.data('memory'));
    assert.equal(blocks * bsize, 8 * MIB);
    store.release('t1');
    assert.equal(await isMountPoint(place.data('memory')), true);
    await store.releaseAndPrune('t2');
    await eventually('the storage to be unmounted', async () => !(await isMountPoint(place.data('memory'))));
  });

  it('is recognized as a mount point through a symbolic link', async (test) => {
    const { place, store } = await openVolumes(test);
    await store.hold(user('t1'), [{ ...plain('memory'), options: TMPFS }], []);
    const link = join(makeFolder(test), 'link');
    symlinkSync(dirname(place.data('memory')), link);
    assert.equal(await isMountPoint(join(link, 'data')), true);
    await store.releaseAndPrune('t1');
    await eventually('the storage to be unmounted', async () => !(await isMountPoint(place.data('memory'))));
  });

  it('is created by its first task with the options of the service, and keeps these', async (test) => {
    const { place, store } = await openVolumes(test);
    await store.hold(user('t1'), [{ ...plain('memory'), options: TMPFS }], []);
    await store.hold(user('t1'), [{ ...plain('memory'), options: bindOf('/tmp') }], []);
    assert.deepEqual(store.inspect('memory').options, TMPFS);
    await store.releaseAndPrune('t1');
    await eventually('the storage to be unmounted', async () => !(await isMountPoint(place.data('memory'))));
  });

  it('gets the files of the image if its storage is empty', async (test) => {
    const { place, store } = await openVolumes(test);
    const layer = await place.layer('one', [
      { name: 'data', type: '5' },
      { name: 'data/page', data: 'hello' },
    ]);
    await store.hold(user('t1'), [{ ...wanted('memory'), options: TMPFS }], [layer]);
    assert.equal(readFileSync(place.data('memory', 'page'), 'utf8'), 'hello');
    await store.releaseAndPrune('t1');
    await eventually('the storage to be unmounted', async () => !(await isMountPoint(place.data('memory'))));
    assert.equal(existsSync(place.data('memory', 'page')), false);
  });

  it('never deletes bound folders when it is removed, also after a crash', async (test) => {
    const folder = makeFolder(test);
    mkdirSync(join(folder, 'rows'));
    writeFileSync(join(folder, 'rows', 'one'), 'kept');
    const place = volumePlace(test);
    const first = await place.open();
    await first.hold(user('t1'), [{ ...plain('outside'), options: bindOf(folder) }], []);
    assert.equal(readFileSync(place.data('outside', 'rows', 'one'), 'utf8'), 'kept');
    const next = await place.open();
    await next.remove('outside', { force: false });
    assert.equal(readFileSync(join(folder, 'rows', 'one'), 'utf8'), 'kept');
    assert.equal(existsSync(place.data('outside')), false);
  });

  it('reports invalid options and unreachable storage', async (test) => {
    const { store } = await openVolumes(test);
    const create = (options: Record<string, string>) =>
      store.create({ name: 'bad', driver: 'local', labels: {}, options });
    await assert.rejects(create({ size: '1g' }), refusal('INVALID_ARGUMENT', /invalid option: "size"/));
    await assert.rejects(
      create({ type: 'nfs' }),
      refusal('INVALID_ARGUMENT', /missing required option: "device"/),
    );
    await create(bindOf('/nowhere/at/all'));
    await assert.rejects(
      store.hold(user('t1'), [plain('bad')], []),
      refusal('FAILED_PRECONDITION', /cannot mount \/nowhere\/at\/all/),
    );
    const share = { type: 'nfs', device: ':/export', o: 'addr=nas.invalid,password=secret' };
    await assert.rejects(
      store.hold(user('t1'), [{ ...plain('share'), options: share }], []),
      (thrown: Error) => /nas\.invalid was not found/.test(thrown.message) && !/secret/.test(thrown.message),
    );
  });
});
