import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, lutimesSync, mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import {
  checkEditedFiles,
  checkFixedDates,
  checkLargeFile,
  makeSmallDisk,
} from '../../samples/edited-files.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { startMovingNodes } from './moving-nodes.ts';
import { user, wanted } from './volume-place.ts';

const MEBIBYTE = 1024 * 1024;

/** Returns all properties of the files in a folder that a copy must keep. */
function describeFolder(folder: string): string {
  const script = [
    "find . -printf '%P %y %m %U %G %s %n %T@ %l\\0' | sort -z | tr '\\0' '\\n'",
    'find . -type f -links +1 -printf \'%i %P\\n\' | sort | awk \'{ $1 = ($1 == last) ? "same" : "new"; print } { last = $1 }\' | wc -l',
    'find . -type f -print0 | sort -z | xargs -0 sha256sum',
    'getfattr --recursive --dump --match=- . 2>/dev/null | sort',
    'getfacl --recursive --numeric . 2>/dev/null',
  ].join('; ');
  return execFileSync('sh', ['-c', script], { cwd: folder, encoding: 'utf8', maxBuffer: 64 * MEBIBYTE });
}

async function openNodes(test: TestContext, toFolder?: string) {
  const nodes = await startMovingNodes(makeFolder(test), toFolder);
  test.after(nodes.close);
  const { mountpoint } = await nodes.from.create({ name: 'data', driver: '', labels: { tier: 'gold' } });
  return { nodes, mountpoint };
}

async function openRounds(test: TestContext, toFolder?: string) {
  const { nodes, mountpoint } = await openNodes(test, toFolder);
  return {
    from: mountpoint,
    to: () => nodes.to.inspect('data').mountpoint,
    copy: (final: boolean) => nodes.copy('data', { final }),
  };
}

describe('copying a volume to another node', { skip: reasonToSkip() }, () => {
  it('keeps owners, modes, times, links, sparse files, attributes and ACLs', async (test) => {
    const { nodes, mountpoint } = await openNodes(test);
    execFileSync(
      'sh',
      [
        '-ec',
        [
          'mkdir -m 2750 -p "a folder/with, strange name"; printf x > "$(printf "new\\nline %%RSYNC%%")"; printf ä > "ü;$(id)"',
          'printf secret > db; chown 999:998 db; chmod 4640 db; ln db "a folder/same"; ln -s ../nowhere link; mkfifo queue',
          'truncate -s 50M sparse; printf end >> sparse; touch -d "1999-01-02 03:04:05.678901234" db link',
          'setfattr -n user.note -v kept db; setfattr -n security.capability -v 0x0100000200040000000000000000000000000000 sparse',
          'setfacl -m u:1234:r db; chown -h 5:6 link; chown 7:8 "a folder"; chmod 1700 .; touch -d "2001-02-03" "a folder" .',
        ].join('\n'),
      ],
      { cwd: mountpoint },
    );
    await nodes.copy('data');
    await nodes.copy('data', { final: true });
    const moved = nodes.to.inspect('data');
    assert.equal(describeFolder(moved.mountpoint), describeFolder(mountpoint));
    assert.deepEqual(moved.labels, { tier: 'gold' });
    const blocks = execFileSync('stat', ['-c', '%b', join(moved.mountpoint, 'sparse')], { encoding: 'utf8' });
    assert.ok(Number(blocks) * 512 < MEBIBYTE, 'the sparse file takes no space');
  });

  it('has every byte of files that are edited meanwhile', async (test) =>
    checkEditedFiles(await openRounds(test)));

  it('follows files that are rewritten or exchanged with fixed dates', async (test) =>
    checkFixedDates(await openRounds(test)));

  it('updates a file that does not fit twice', async (test) =>
    checkLargeFile(await openRounds(test, join(makeSmallDisk(test), 'volumes'))));

  it('reports a failure that happens while its progress is being sent', async (test) => {
    const { nodes } = await openNodes(test);
    const sockets: Socket[] = [];
    const silent = createServer((socket) => sockets.push(socket));
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    const onProgress = async () => {
      silent.close();
      for (const socket of sockets) socket.destroy();
      await pause(300);
    };
    await assert.rejects(nodes.copy('data', { port: (silent.address() as AddressInfo).port, onProgress }));
  });

  it('copies later changes, even if the modification time is the same', async (test) => {
    const { nodes, mountpoint } = await openNodes(test);
    const path = (name: string) => join(mountpoint, name);
    for (const name of ['kept', 'changed', 'removed', 'mapped']) writeFileSync(path(name), `${name} 1`);
    mkdirSync(path('folder'));
    await nodes.copy('data');
    appendFileSync(path('changed'), ' and more');
    rmSync(path('removed'));
    rmSync(path('folder'), { recursive: true });
    writeFileSync(path('folder'), 'now a file');
    // A program with a memory-mapped file can change it without a new time.
    const written = new Date();
    utimesSync(path('mapped'), written, written);
    await nodes.copy('data');
    writeFileSync(path('mapped'), 'mapped 2');
    utimesSync(path('mapped'), written, written);
    lutimesSync(path('kept'), 1, 1);
    await nodes.copy('data', { final: true });
    assert.equal(describeFolder(nodes.to.inspect('data').mountpoint), describeFolder(mountpoint));
  });

  it('copies all files again after an interrupted copy', async (test) => {
    const { nodes, mountpoint } = await openNodes(test);
    const unfinished = await nodes.to.receive('data', 'move-1', { labels: {}, createdAtMs: 0 });
    for (const [folder, text] of [
      [mountpoint, 'new'],
      [unfinished.mountpoint, 'old'],
    ] as const) {
      writeFileSync(join(folder, 'same'), text);
      utimesSync(join(folder, 'same'), 1_000, 1_000);
    }
    await nodes.copy('data');
    await nodes.copy('data', { final: true });
    assert.equal(describeFolder(nodes.to.inspect('data').mountpoint), describeFolder(mountpoint));
  });

  it('finishes only without tasks at the old volume, and only then lets tasks use the new one', async (test) => {
    const { nodes } = await openNodes(test);
    const [old, next] = [user('old'), user('next')];
    await nodes.from.hold(old, [wanted('data', { copiesImage: false })], []);
    await nodes.copy('data');
    const early = nodes.to.hold(next, [wanted('data', { copiesImage: false })], []);
    await assert.rejects(early, refusal('FAILED_PRECONDITION', /still being copied/));
    await nodes.to.hold(next, [{ ...wanted('data', { copiesImage: false }), mayArrive: true }], []);
    setTimeout(() => nodes.from.release(old.taskId), 100);
    await nodes.copy('data', { final: true });
    await nodes.to.hold(next, [wanted('data', { copiesImage: false })], []);
    assert.deepEqual(nodes.from.inspect('data').users, []);
  });

  it('fails before the tasks stop if a container of the node has the volume', async (test) => {
    const { nodes } = await openNodes(test);
    await nodes.from.hold(
      { taskId: 'a'.repeat(64), name: 'shell' },
      [wanted('data', { copiesImage: false })],
      [],
    );
    await assert.rejects(nodes.copy('data'), refusal('FAILED_PRECONDITION', /in use by container shell/));
  });

  it('does not replace another volume with the same name', async (test) => {
    const { nodes } = await openNodes(test);
    const { mountpoint } = await nodes.to.create({ name: 'data', driver: '', labels: {} });
    writeFileSync(join(mountpoint, 'own'), 'kept');
    await assert.rejects(nodes.copy('data'), refusal('ALREADY_EXISTS', /the node already has a volume data/));
    await nodes.to.drop('data', 'move-1');
    assert.match(describeFolder(mountpoint), /own/);
    rmSync(join(mountpoint, 'own'));
    await nodes.copy('data');
  });

  it('is refused if the disk of the new node is too small, and stops if it becomes full', async (test) => {
    let disk = '';
    // This runs before the folder is removed.
    test.after(() => execFileSync('umount', ['--lazy', disk]));
    disk = makeFolder(test);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', disk]);
    const { nodes, mountpoint } = await openNodes(test, join(disk, 'volumes'));
    writeFileSync(join(mountpoint, 'large'), Buffer.alloc(60 * MEBIBYTE, 1));
    const tooLarge = refusal(
      'RESOURCE_EXHAUSTED',
      /volume data needs .* including a reserve, but the new node has/,
    );
    await assert.rejects(nodes.copy('data'), tooLarge);
    writeFileSync(join(mountpoint, 'large'), Buffer.alloc(20 * MEBIBYTE, 1));
    await nodes.copy('data');
    writeFileSync(join(mountpoint, 'larger'), Buffer.alloc(90 * MEBIBYTE, 1));
    const full = refusal('RESOURCE_EXHAUSTED', /the disk of the new node is full/);
    await assert.rejects(nodes.copy('data'), full);
    await nodes.to.drop('data', 'move-1');
    assert.deepEqual(nodes.to.list(), []);
  });
});
