import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { containerVolumes } from '../../../agent/launch/request/container-request.ts';
import { describeVolumes } from '../../../agent/volumes/volume-claims.ts';
import { unmountVolume } from '../../../agent/volumes/volume-mount.ts';
import type { VolumeStore } from '../../../agent/volumes/volume-store.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { last, openNode } from './backup-node.ts';
import { openVolumes, user, type VolumePlace, volumePlace, wanted } from './volume-place.ts';

const ASKS = { help: /mounted\?/ };
const FORMER = { name: 'former', labels: {} };
const FORMS = ['bind', 'link', 'link to a subfolder', 'mount point'] as const;

function diskAt(test: TestContext, place: VolumePlace, path: string) {
  const content = join(place.folder, 'disk');
  for (const folder of [content, path]) mkdirSync(folder, { recursive: true });
  const unmount = () => unmountVolume(path);
  test.after(unmount);
  return { path, content, unmount, mount: () => execFileSync('mount', ['--bind', content, path]) };
}

/** Starts and ends a task. Returns the files that it saw. */
async function runTask(store: VolumeStore): Promise<readonly string[]> {
  const folders = await store.hold(user('t1'), [wanted('db', { copiesImage: false })], []);
  const files = readdirSync(folders.get('/data') ?? '');
  store.release('t1');
  await store.identify('db');
  return files;
}

function reportedIdentity(store: VolumeStore): string | undefined {
  return describeVolumes(store.list()).volumeDetails?.identities.db;
}

/** Returns a volume `db` of a service, with the file `rows` on a disk. */
async function onDisk(test: TestContext, form: (typeof FORMS)[number]) {
  const { place, store } = await openVolumes(test);
  const path = form === 'mount point' ? place.data('db') : join(place.folder, 'big disk');
  const options = form === 'bind' ? { type: 'none', o: 'bind', device: path } : {};
  await store.create({ name: 'db', driver: '', labels: {}, options });
  const disk = diskAt(test, place, path);
  disk.mount();
  const folder = form === 'link to a subfolder' ? join(path, 'db') : path;
  place.write(join(folder, 'rows'), 'one');
  if (form === 'link' || form === 'link to a subfolder') {
    rmSync(place.data('db'), { recursive: true });
    symlinkSync(folder, place.data('db'));
  }
  await runTask(store);
  return { place, store, disk };
}

describe('the data of a volume', { skip: reasonToSkip() }, () => {
  for (const form of FORMS) {
    it(`behind a ${form} is neither used nor copied until its disk is mounted`, async (test) => {
      const { place, store, disk } = await onDisk(test, form);
      await disk.unmount();
      writeFileSync(join(disk.path, 'rows'), 'of an earlier stand-in');
      const rebooted = await place.open();
      await assert.rejects(runTask(rebooted), ASKS);
      await assert.rejects(rebooted.startReading('db', { reason: '' }), ASKS);
      assert.equal(reportedIdentity(rebooted), undefined);
      disk.mount();
      await rebooted.recheck();
      assert.equal(reportedIdentity(rebooted), store.inspect('db').identity);
      assert.deepEqual(await runTask(rebooted), ['rows']);
    });
  }

  it('is reported as being on a disk of the node, unless its folder is on a share', async (test) => {
    const { store, disk } = await onDisk(test, 'bind');
    const volume = store.inspect('db');
    const seen = volume.seen ?? assert.fail();
    const type = execFileSync('findmnt', ['-no', 'FSTYPE', disk.path], { encoding: 'utf8' });
    assert.equal(seen.fileSystem, type.trim());
    const reportOn = (fileSystem: string) =>
      describeVolumes([{ ...volume, seen: { ...seen, fileSystem } }]).volumeDetails?.onOwnDisk;
    assert.deepEqual(['ext4', 'zfs', 'nfs4', 'fuse.glusterfs'].map(reportOn), [
      ['db'],
      ['db'],
      undefined,
      undefined,
    ]);
  });

  it('is in the folder that the template of its device names', () => {
    const driver = { options: { type: 'none', o: 'bind', device: '/srv/{{.Task.Slot}}' } };
    const mount = {
      kind: 'volume',
      source: 'db-{{.Task.Slot}}',
      target: '/data',
      readOnly: false,
      driver,
    } as const;
    const expand = (text: string) => text.replace('{{.Task.Slot}}', '2');
    assert.equal(containerVolumes('t1', [mount], { volumes: [] }, expand)[0]?.options?.device, '/srv/2');
  });

  const makeRestored = (place: VolumePlace) => async (temporary: string) => {
    place.write(join(temporary, 'data', '.restored'), 'two');
    chmodSync(join(temporary, 'data'), 0o710);
  };

  for (const form of FORMS.filter((one) => one !== 'bind')) {
    it(`behind a ${form} stays on its disk in a restore`, async (test) => {
      const { place, store, disk } = await onDisk(test, form);
      const folder = join(disk.content, form === 'link to a subfolder' ? 'db' : '');
      await assert.rejects(
        store.replaceWith('db', FORMER, () => Promise.reject(new Error('damaged'))),
        /damaged/,
      );
      assert.deepEqual(readdirSync(folder), ['rows']);
      await store.replaceWith('db', FORMER, makeRestored(place));
      assert.deepEqual([readdirSync(folder), statSync(folder).mode & 0o777], [['.restored'], 0o710]);
      assert.deepEqual(readdirSync(place.data('former')), ['rows']);
      assert.deepEqual(await runTask(await place.open()), ['.restored']);
    });
  }

  it('is all old or all new after a crash during a restore on its disk', async (test) => {
    for (const [step, expected] of [
      ['staging', 'rows'],
      ['clearing', '.restored'],
    ]) {
      const { place, store, disk } = await onDisk(test, 'link');
      await makeRestored(place)(join(disk.path, '.skep-restore-1'));
      const record = { ...store.inspect('db'), exchange: { id: '1', step } };
      writeFileSync(join(place.volumes, 'db', 'volume.json'), JSON.stringify(record));
      await disk.unmount();
      const rebooted = await place.open();
      await assert.rejects(runTask(rebooted), ASKS);
      disk.mount();
      assert.deepEqual(await runTask(rebooted), [expected]);
    }
  });

  it('may be copied to a bigger disk, but another disk has to be accepted', async (test) => {
    const { store, disk } = await onDisk(test, 'bind');
    const changeDisk = async (script: string) => {
      await disk.unmount();
      execFileSync('sh', ['-ec', script, disk.content]);
      disk.mount();
    };
    await changeDisk('mv "$0" "$0.1"; cp -r "$0.1" "$0"');
    assert.deepEqual(await runTask(store), ['rows']);
    await changeDisk('mv "$0" "$0.2"; mkdir -p "$0/photos"');
    await assert.rejects(runTask(store), ASKS);
    await store.accept('db');
    assert.deepEqual(await runTask(store), ['photos']);
  });

  it('may be deleted by its program', async (test) => {
    const { store, disk } = await onDisk(test, 'link');
    rmSync(join(disk.path, 'rows'));
    assert.deepEqual(await runTask(store), []);
  });

  it('of version 0.4.0 waits for a disk that fstab lists', async (test) => {
    const { place, store, disk } = await onDisk(test, 'bind');
    const record = { ...store.inspect('db'), seen: undefined };
    writeFileSync(join(place.volumes, 'db', 'volume.json'), JSON.stringify(record));
    writeFileSync(
      join(place.folder, 'fstab'),
      `LABEL=big ${disk.path.replace(' ', '\\040')}/ ext4 nofail 0 2\n`,
    );
    await disk.unmount();
    const upgraded = await place.open();
    await assert.rejects(runTask(upgraded), ASKS);
    disk.mount();
    assert.deepEqual(await runTask(upgraded), ['rows']);
  });

  it('is found when the disk of all volumes comes late', async (test) => {
    const place = volumePlace(test);
    const disk = diskAt(test, place, place.volumes);
    disk.mount();
    const store = await place.open();
    await runTask(store);
    await disk.unmount();
    const rebooted = await place.open();
    await assert.rejects(runTask(rebooted), ASKS);
    disk.mount();
    await rebooted.recheck();
    assert.equal(reportedIdentity(rebooted), store.inspect('db').identity);
  });

  it('is in backups and snapshots if its folder is a link', async (test) => {
    const { place, copies, orderWith, backUp, restore } = await openNode(test);
    const big = join(place.folder, 'big');
    renameSync(place.data('data'), big);
    symlinkSync(big, place.data('data'));
    assert.equal((await backUp()).fileCount, 1);
    await last(copies.copyVolume(orderWith({ into: 'copy' }), LOCAL_CALL));
    writeFileSync(join(big, 'rows'), 'two');
    await restore();
    assert.equal(readFileSync(join(big, 'rows'), 'utf8'), 'one');
    for (const name of ['data', 'copy']) assert.equal(readFileSync(place.data(name, 'rows'), 'utf8'), 'one');
  });
});
