import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it, type TestContext } from 'node:test';
import { createVolumeCopies } from '../../../agent/volumes/backup/volume-copies.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import type { CopyOrder, NodeProgress, RestoreOrder, Storage } from '../../../proto/backup-messages.ts';
import { makeFolder } from '../../harness/folder.ts';
import { freePort } from '../../harness/free-port.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { NO_IMAGES } from '../../samples/no-images.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { s3Storage, sshStorage, type TestStorage } from './storages.ts';
import { openVolumes, user, wanted } from './volume-place.ts';

const skip = reasonToSkip();

async function last(steps: AsyncIterable<NodeProgress>): Promise<NodeProgress> {
  let found: NodeProgress | undefined;
  for await (const step of steps) found = step;
  assert.ok(found?.done);
  return found;
}

/** Creates a node with a volume `data` that contains all kinds of files. */
async function nodeWithData(test: TestContext) {
  const { place, store } = await openVolumes(test);
  await store.create({ name: 'data', driver: 'local', labels: { tier: 'gold' } });
  const folder = place.data('data');
  const script = `
    cd "$1"; printf one > one; ln one same; ln -s one link; mkdir -p deep/er; printf x > deep/er/x
    mkfifo pipe; head -c 3000000 /dev/urandom > big; truncate -s 20M holes
    printf s > program; chown 12:34 program; chmod 6755 program; chmod 1777 deep; chown 1000:1000 .
    chmod 750 .; touch -d '2001-02-03 04:05:06.123456789' one deep`;
  execFileSync('sh', ['-c', script, 'sh', folder]);
  execFileSync('python3', [
    '-c',
    'import os,sys; os.setxattr(sys.argv[1], "user.a", b"b")',
    join(folder, 'one'),
  ]);
  const copies = await createVolumeCopies({
    images: NO_IMAGES,
    ...{ volumes: store, nodeName: 'h1', clock: systemClock, log: () => undefined },
    containers: () => ({ inspect: () => Promise.reject(new Error('no such container')) }) as never,
    cacheFolder: join(place.folder, 'cache'),
    keyFolder: join(place.folder, 'keys'),
    pausedFolder: join(place.folder, 'paused'),
  });
  const kept = join(place.folder, 'kept');
  mkdirSync(kept);
  const storage: Storage = { volume: 'data', to: kept, key: 'a-long-key', environment: {} };
  const order: CopyOrder = { id: 'run1', volume: 'data', during: 'stop', before: '', storage, into: '' };
  const restore: RestoreOrder = {
    ...{ volume: 'data', into: '', verify: false, storage, backupId: '', snapshot: '' },
  };
  return { place, store, copies, storage, order, restore };
}

/** Returns all properties of the files in a folder except their inodes. */
function listing(folder: string): string {
  const format = '%P %y %m %U:%G %s %T@ %n %l\\n';
  const files = execFileSync('find', [folder, '-printf', format], { encoding: 'utf8' });
  const sums = execFileSync('sh', ['-c', 'cd "$1" && find . -type f -exec sha256sum {} +', 'sh', folder], {
    encoding: 'utf8',
  });
  const program = 'import os,sys; print(os.getxattr(sys.argv[1], "user.a"))';
  const attribute = execFileSync('python3', ['-c', program, join(folder, 'one')], { encoding: 'utf8' });
  return [...files.split('\n').sort(), ...sums.split('\n').sort(), attribute].join('\n');
}

describe('backups of a volume', { skip }, () => {
  const started: TestStorage[] = [];
  after(() => Promise.all(started.map((one) => one.close())));

  const kinds: readonly (readonly [string, (folder: string) => Promise<TestStorage>])[] = [
    ['an SSH server', sshStorage],
    ['an S3 server', s3Storage],
  ];
  for (const [what, start] of kinds) {
    it(`are restored exactly from ${what}`, async (test) => {
      const { place, copies, storage, order, restore } = await nodeWithData(test);
      const server = await start(makeFolder(test));
      started.push(server);
      const remote = { ...storage, to: server.to, environment: server.environment };
      const { backupId } = await last(copies.makeBackup({ ...order, storage: remote }, LOCAL_CALL));
      const { fileCount } = await last(
        copies.restoreVolume({ ...restore, storage: remote, into: 'again', verify: true }, LOCAL_CALL),
      );
      assert.equal(fileCount, 8);
      assert.equal(listing(place.data('again')), listing(place.data('data')));
      await last(copies.removeBackups({ storage: remote, ids: [backupId], timeZone: 'UTC' }, LOCAL_CALL));
      for await (const { backups } of copies.findBackups(remote, LOCAL_CALL)) assert.deepEqual(backups, []);
      assert.deepEqual(
        readdirSync(place.folder).includes('keys') ? readdirSync(join(place.folder, 'keys')) : [],
        [],
      );
    });
  }

  it('replace the content of a volume, and keep the old content in another volume', async (test) => {
    const { place, store, copies, order, restore } = await nodeWithData(test);
    const before = listing(place.data('data'));
    await last(copies.makeBackup(order, LOCAL_CALL));
    writeFileSync(place.data('data', 'one'), 'broken');
    const { former } = await last(copies.restoreVolume(restore, LOCAL_CALL));
    assert.equal(listing(place.data('data')), before);
    assert.equal(readFileSync(place.data(former, 'one'), 'utf8'), 'broken');
    assert.deepEqual(store.inspect('data').labels, { tier: 'gold' });
    const { snapshots } = await copies.findSnapshots({ reference: 'data' }, LOCAL_CALL);
    assert.deepEqual(
      snapshots.map(({ name }) => name),
      [former],
    );
    // The volumes are the same after a restart.
    const reopened = await place.open();
    assert.deepEqual(
      reopened
        .list()
        .map(({ name }) => name)
        .sort(),
      ['data', former],
    );
    assert.equal(listing(place.data('data')), before);
  });

  it('restore the name of the old content if the daemon is killed during the replacement', async (test) => {
    const { place, store } = await nodeWithData(test);
    const record = { name: 'data_former', labels: {}, createdAtMs: 1, taskId: '', returnsTo: 'data' };
    await store.rename('data', 'data_former');
    place.write(join(place.volumes, 'data_former', 'volume.json'), JSON.stringify(record));
    const reopened = await place.open();
    assert.deepEqual(
      reopened.list().map(({ name }) => name),
      ['data'],
    );
    assert.equal(readFileSync(place.data('data', 'one'), 'utf8'), 'one');
    // If it is killed a moment later, the new content already exists.
    await reopened.create({ name: 'old', driver: 'local', labels: {} });
    place.write(join(place.volumes, 'old', 'volume.json'), JSON.stringify(record));
    const last = await place.open();
    assert.deepEqual(
      last
        .list()
        .map(({ name }) => name)
        .sort(),
      ['data', 'old'],
    );
  });

  it('are created once per run, and removed by the retention rule', async (test) => {
    const { copies, order, storage } = await nodeWithData(test);
    const made: string[] = [];
    for (const id of ['run1', 'run2', 'run2', 'run3']) {
      await last(copies.prepareBackup({ ...order, id }, LOCAL_CALL));
      made.push((await last(copies.makeBackup({ ...order, id }, LOCAL_CALL))).backupId.slice(0, 8));
    }
    assert.equal(made[1], made[2]);
    assert.equal(new Set(made).size, 3);
    const keep = { last: 2, daily: 0, weekly: 0, monthly: 0 };
    await last(copies.removeBackups({ storage, ids: [], keep, timeZone: 'UTC' }, LOCAL_CALL));
    for await (const { backups } of copies.findBackups(storage, LOCAL_CALL)) {
      assert.deepEqual(
        backups.map(({ id }) => id.slice(0, 8)),
        [made[3], made[2]],
      );
    }
    const all = execFileSync('restic', ['snapshots', '--json', '--no-cache'], {
      env: { ...process.env, RESTIC_REPOSITORY: join(storage.to, 'data'), RESTIC_PASSWORD: storage.key },
      encoding: 'utf8',
    });
    assert.equal(JSON.parse(all).length, 2, 'no incomplete backup remains');
  });

  it('are refused while the volume is in use, and leave no files after a failure', async (test) => {
    const { store, copies, order, storage, restore } = await nodeWithData(test);
    await last(copies.makeBackup(order, LOCAL_CALL));
    const refused = (steps: AsyncIterable<NodeProgress>, ...what: Parameters<typeof refusal>) =>
      assert.rejects(last(steps), refusal(...what));
    const otherKey = { ...storage, key: 'another-key' };
    await refused(
      copies.makeBackup({ ...order, id: 'x', storage: otherKey }, LOCAL_CALL),
      'PERMISSION_DENIED',
      /key/,
    );
    await refused(
      copies.restoreVolume({ ...restore, into: 'new', storage: otherKey }, LOCAL_CALL),
      'PERMISSION_DENIED',
    );
    const nowhere = { ...storage, to: '/nonexistent' };
    await refused(
      copies.makeBackup({ ...order, storage: nowhere }, LOCAL_CALL),
      'FAILED_PRECONDITION',
      /no folder/,
    );
    const closed = { ...storage, to: `sftp://root@127.0.0.1:${await freePort()}/x` };
    await refused(
      copies.makeBackup({ ...order, storage: closed }, LOCAL_CALL),
      'FAILED_PRECONDITION',
      /refused/,
    );
    await refused(
      copies.restoreVolume({ ...restore, into: 'new', backupId: 'abc' }, LOCAL_CALL),
      'NOT_FOUND',
    );
    assert.deepEqual(
      store.list().map(({ name }) => name),
      ['data'],
    );
    assert.ok(!existsSync('/nonexistent'));
    await store.hold(user('t1'), [wanted('data')], []);
    const release = setTimeout(() => store.release('t1'), 100);
    await last(copies.makeBackup({ ...order, id: 'run2' }, LOCAL_CALL));
    clearTimeout(release);
  });

  it('tell whether a restore fits while the volume is in use', async (test) => {
    const { place, store, copies, order, restore } = await nodeWithData(test);
    await last(copies.makeBackup(order, LOCAL_CALL));
    await store.hold(user('t1'), [wanted('data')], []);
    await last(copies.checkRestore(restore, LOCAL_CALL));
    const temporary = join(place.volumes, '.temporary');
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'skep-test', temporary]);
    test.after(() => execFileSync('umount', ['--lazy', temporary]));
    // The volume is still on another disk, which has room.
    await last(copies.checkRestore(restore, LOCAL_CALL));
    const { mountpoint } = store.inspect('data');
    execFileSync('mount', ['--bind', temporary, mountpoint]);
    test.after(() => execFileSync('umount', ['--lazy', mountpoint]));
    await assert.rejects(
      last(copies.checkRestore(restore, LOCAL_CALL)),
      refusal('RESOURCE_EXHAUSTED', /no space left/),
    );
  });

  it('report a full disk, and leave no incomplete volume', async (test) => {
    const { place, store, copies, order, storage, restore } = await nodeWithData(test);
    const small = join(place.folder, 'small');
    mkdirSync(small);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'skep-test', small]);
    test.after(() => execFileSync('umount', ['--lazy', small]));
    const full = copies.makeBackup({ ...order, storage: { ...storage, to: small } }, LOCAL_CALL);
    await assert.rejects(last(full), refusal('RESOURCE_EXHAUSTED', /no space left/));
    await last(copies.makeBackup(order, LOCAL_CALL));
    // The volumes are also on the small disk.
    rmSync(join(place.volumes, '.temporary'), { recursive: true });
    mkdirSync(join(place.volumes, '.temporary'));
    execFileSync('mount', ['--bind', small, join(place.volumes, '.temporary')]);
    test.after(() => execFileSync('umount', ['--lazy', join(place.volumes, '.temporary')]));
    await assert.rejects(
      last(copies.restoreVolume({ ...restore, into: 'new' }, LOCAL_CALL)),
      refusal('RESOURCE_EXHAUSTED', /no space left/),
    );
    assert.deepEqual(
      store.list().map(({ name }) => name),
      ['data'],
    );
  });
});
