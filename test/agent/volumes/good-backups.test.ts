import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { restoresHoles } from '../../../lib/backups/restic-command.ts';
import { eventually } from '../../harness/eventually.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { last, openNode } from './backup-node.ts';
import { NOW_MS, user, wanted } from './volume-place.ts';

describe('a backup', { skip: reasonToSkip(), concurrency: 2 }, () => {
  it('and a snapshot have the files of other storage that no container has mounted', async (test) => {
    const { place, store, copies, storage, orderWith, backUp, restore } = await openNode(test);
    const disk = join(place.folder, 'disk');
    mkdirSync(disk);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'skep-test', disk]);
    test.after(() => execFileSync('umount', ['--lazy', disk]));
    place.write(join(disk, 'deep', 'rows'), 'far');
    await store.create({
      name: 'far',
      driver: 'local',
      labels: {},
      options: { type: 'none', o: 'bind', device: disk },
    });
    const far = { volume: 'far', storage: { ...storage, volume: 'far' } };
    assert.equal((await backUp({ ...far, during: 'stop' })).fileCount, 1);
    await restore({ ...far, into: 'again' });
    await last(copies.copyVolume(orderWith({ volume: 'far', into: 'copy' }), LOCAL_CALL));
    for (const name of ['again', 'copy'])
      assert.equal(readFileSync(place.data(name, 'deep', 'rows'), 'utf8'), 'far');
    assert.deepEqual(readdirSync(place.data('far')), [], 'the storage is unmounted again');
    const unreachable = { ...far, storage: { ...far.storage, to: '/nonexistent' } };
    await assert.rejects(restore(unreachable), refusal('FAILED_PRECONDITION', /on other storage/));
  });

  it('does not join the parts of a backup of the swarm, by whichever address', async (test) => {
    const { backUp } = await openNode(test);
    await backUp({ tags: ['cluster=old'] });
    await assert.rejects(backUp(), /is inside the backups of a swarm/);
  });

  it('of a rehearsal only joins those of a rehearsal', async (test) => {
    const { backUp } = await openNode(test);
    for (const tags of [['rehearsal'], ['rehearsal'], []]) await backUp({ tags });
    await assert.rejects(backUp({ tags: ['rehearsal'] }), /may be the old swarm's/);
  });

  it('and a snapshot are not made of another folder with the name', async (test) => {
    const { copies, orderWith, backUp } = await openNode(test);
    await assert.rejects(backUp({ identity: 'other' }), /is lost/);
    await assert.rejects(
      last(copies.copyVolume(orderWith({ identity: 'other', into: 'copy' }), LOCAL_CALL)),
      /is lost/,
    );
  });

  it('fails if it is suddenly empty, unless the user accepts that', async (test) => {
    const { place, backUp, restore, list } = await openNode(test);
    const good = await backUp();
    rmSync(place.data('data', 'rows'));
    mkdirSync(place.data('data', 'only-a-folder'));
    await assert.rejects(
      backUp(),
      refusal('FAILED_PRECONDITION', /has no files, but its last backup \w+ has 1 file/),
    );
    await backUp({ allowsEmpty: true });
    await backUp();
    assert.deepEqual(
      (await list()).map(({ isEmpty }) => isEmpty),
      [true, true, false],
    );
    const { backupId, warning } = await restore();
    assert.ok(backupId.startsWith(good.backupId));
    assert.match(warning ?? '', /2 backups without files were skipped/);
  });

  it('is not added to backups that have lost their data', async (test) => {
    const { storage, copies, orderWith, backUp, list } = await openNode(test);
    await backUp();
    const packs = join(storage.to, 'data', 'data');
    const folder = readdirSync(packs).find((name) => readdirSync(join(packs, name)).length > 0) ?? '';
    rmSync(join(packs, folder), { recursive: true });
    const isDamaged = refusal('DATA_LOSS', /\/data have missing or damaged files/);
    await assert.rejects(backUp(), isDamaged);
    await assert.rejects(last(copies.prepareBackup(orderWith({ during: 'pause' }), LOCAL_CALL)), isDamaged);
    assert.equal((await list()).length, 1);
  });

  for (const [folder, problem] of [
    ['snapshots', /cannot be read, and may be the newest/],
    ['index', /failed|damaged/],
  ] as const) {
    it(`is not verified if the folder ${folder} is damaged, although the node has it in its cache`, async (test) => {
      const { storage, backUp, restore } = await openNode(test);
      await backUp();
      await restore({ verify: true });
      const path = join(storage.to, 'data', folder);
      for (const name of readdirSync(path)) writeFileSync(join(path, name), 'zzzz', { flag: 'r+' });
      await assert.rejects(restore({ verify: true }), problem);
      await assert.rejects(backUp(), problem);
    });
  }

  it('fails if its storage has vanished, and does not create another', async (test) => {
    const { storage, backUp } = await openNode(test);
    await assert.rejects(
      backUp({ expected: { id: 'abc' } }),
      refusal('FAILED_PRECONDITION', /have vanished/),
    );
    await assert.rejects(
      backUp({ expected: { id: 'abc', otherNode: 'h2' } }),
      /on h2, but not in that folder/,
    );
    assert.deepEqual(readdirSync(storage.to), []);
  });

  it('warns that the previous one is gone, unless its own run has removed that', async (test) => {
    const { backUp, keepOne } = await openNode(test);
    const expected = { id: (await backUp()).backupId };
    await backUp({ id: 'repeated', expected });
    await keepOne();
    assert.equal((await backUp({ id: 'repeated', expected })).warning, undefined);
    assert.match((await backUp({ expected })).warning ?? '', /no longer has the previous backup/);
  });

  it('of release 7c07d153 is listed, restored and pruned, and those of earlier volumes are kept', async (test) => {
    const { place, copies, storage, env, backUp, restore, list, keepOne } = await openNode(test);
    const options = { env: { ...env, TZ: 'UTC' }, cwd: dirname(place.data('data')) };
    execFileSync('restic', ['init', '--no-cache'], options);
    // The folder of the volume was created at NOW_MS.
    for (const offsetMs of [-60_000, 60_000, 120_000]) {
      writeFileSync(place.data('data', 'rows'), String(offsetMs));
      const time = new Date(NOW_MS + offsetMs).toISOString().slice(0, 19).replace('T', ' ');
      const released = `backup data --json --one-file-system --host data --tag skep --tag run=r${offsetMs} --tag node=h1`;
      execFileSync('restic', [...released.split(' '), '--no-cache', '--time', time], options);
    }
    const before = await list();
    assert.deepEqual(
      before.map(({ origin }) => origin),
      ['current', 'current', 'earlier'],
    );
    await restore({ into: 'again' });
    assert.equal(readFileSync(place.data('again', 'rows'), 'utf8'), '120000');
    const { backupId } = await backUp({ storage: { ...storage, lineage: 'lost' } });
    await keepOne();
    const kept = (await list()).map(({ id }) => id.slice(0, 8));
    assert.deepEqual(
      kept.sort(),
      [before[0]?.id, before[2]?.id, backupId].map((id) => id?.slice(0, 8)).sort(),
    );
    assert.deepEqual((await last(copies.findBackups({ ...storage, volume: '' }, LOCAL_CALL))).volumes, [
      'data',
    ]);
  });

  it('fails if the node cannot read a file, and warns of folders on other file systems', async (test) => {
    const { place, backUp, list } = await openNode(test);
    const inner = place.data('data', 'sub volume');
    mkdirSync(inner);
    execFileSync('mount', ['-t', 'tmpfs', 'skep-test', inner]);
    const { warning } = await backUp().finally(() => execFileSync('umount', [inner]));
    assert.match(warning ?? '', /lacks the files in "sub volume"/);
    // Not even root can read drop_caches.
    execFileSync('mount', ['--bind', '-o', 'ro', '/proc/sys/vm', dirname(inner)]);
    const failing = backUp().finally(() => execFileSync('umount', [dirname(inner)]));
    await assert.rejects(failing, refusal('DATA_LOSS', /cannot read .*"(compact_memory|drop_caches)"/));
    assert.equal((await list()).length, 1);
  });

  it('has the files of an overlay, which are on another device than their folders', async (test) => {
    const { place, backUp } = await openNode(test);
    const data = dirname(place.data('data', 'rows'));
    const shell = (script: string) => execFileSync('sh', ['-ec', script, data], { cwd: place.folder });
    shell(`mkdir lower top; mount -t tmpfs skep-test top; mkdir top/upper top/work; echo 1 >lower/old
      mount -t overlay -o lowerdir=lower,upperdir=top/upper,workdir=top/work,xino=off skep-test "$0"
      cd "$0"; echo 2 >new; mkdir sub; mount -t tmpfs skep-test sub; echo 3 >sub/.other`);
    const { fileCount, warning } = await backUp().finally(() => shell('umount --recursive "$0" top'));
    assert.equal(fileCount, 2);
    assert.match(warning ?? '', /lacks the files in "sub"/);
  });

  it('succeeds with a warning while files come and go', async (test) => {
    const { place, backUp } = await openNode(test);
    const script = 'while :; do seq 2000 | xargs touch; seq 2000 | xargs rm; done';
    const cwd = dirname(place.data('data', 'rows'));
    const writer = spawn('sh', ['-c', script], { cwd, detached: true, stdio: 'ignore' });
    try {
      await eventually('a vanished file', async () => /disappeared/.test((await backUp()).warning ?? ''));
    } finally {
      process.kill(-Number(writer.pid), 'SIGKILL');
      await once(writer, 'exit');
    }
  });

  it('does not count as removed if the storage refuses that', async (test) => {
    const { storage, backUp, keepOne } = await openNode(test);
    await backUp();
    await backUp();
    const snapshots = join(storage.to, 'data', 'snapshots');
    execFileSync('mount', ['--bind', '-o', 'ro', snapshots, snapshots]);
    const removing = keepOne().finally(() => execFileSync('umount', [snapshots]));
    await assert.rejects(removing, refusal('FAILED_PRECONDITION', /storage .* failed/));
  });

  it('succeeds after a program was killed that had locked the storage', async (test) => {
    const { storage, env, backUp } = await openNode(test);
    await backUp();
    // `key passwd` takes the same lock as `prune`, and keeps it while it waits for input.
    const locker = spawn('restic', ['key', 'passwd', '--no-cache'], {
      env,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    test.after(() => locker.kill('SIGKILL'));
    await eventually('the lock', () =>
      readdirSync(join(storage.to, 'data', 'locks')).some((name) => /^\w{64}$/.test(name)),
    );
    locker.kill('SIGKILL');
    await once(locker, 'exit');
    assert.equal((await backUp()).fileCount, 1);
  });

  it('is restored with its holes, or refused at once if it does not fit without them', async (test) => {
    const { place, backUp, restore } = await openNode(test);
    truncateSync(place.data('data', 'rows'), 40_000_000);
    await backUp();
    const temporary = join(place.volumes, '.temporary');
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'skep-test', temporary]);
    const verifying = restore({ verify: true }).finally(() => execFileSync('umount', [temporary]));
    if (!restoresHoles(execFileSync('restic', ['version'], { encoding: 'utf8' }))) {
      return assert.rejects(verifying, refusal('RESOURCE_EXHAUSTED', /it needs 44/));
    }
    await verifying;
    await restore({ into: 'again' });
    assert.ok(statSync(place.data('again', 'rows')).blocks * 512 < 10_000_000);
  });

  it('is not restored over a volume that a stopped container has, or that is being backed up', async (test) => {
    const { store, backUp, restore } = await openNode(test);
    const running = backUp();
    await assert.rejects(restore(), refusal('FAILED_PRECONDITION', /is being backed up/));
    await running;
    await store.hold(user('old'), [wanted('data')], []);
    await assert.rejects(restore(), refusal('FAILED_PRECONDITION', /the stopped container web\.1\.old/));
  });
});
