import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmod,
  link,
  lstat,
  mkdir,
  readFile,
  readlink,
  rm,
  symlink,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { packTree } from '../../../cli/archive/pack-tree.ts';
import { unpackTree } from '../../../cli/archive/unpack-tree.ts';
import {
  decodeHeader,
  decodePaxRecords,
  encodeHeader,
  TAR_END,
  type TarMember,
} from '../../../platform/archive/core/tar-codec.ts';
import { readTar } from '../../../platform/archive/tar-reader.ts';
import { inPieces, type TarEntry, tarOf } from '../../agent/images/store/tar-writer.ts';
import { withFolder } from '../../harness/folder.ts';

async function gather(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const piece of pieces) parts.push(piece);
  return Buffer.concat(parts);
}

async function membersOf(bytes: Uint8Array, pieceBytes = 65_536): Promise<readonly TarMember[]> {
  const members: TarMember[] = [];
  for await (const { member } of readTar(inPieces(bytes, pieceBytes))) members.push(member);
  return members;
}

function unpackInto(folder: string, archive: Uint8Array, keepOwner = false): Promise<void> {
  const onSkip = () => undefined;
  return unpackTree(inPieces(archive, 777), { folder, rename: (name) => name, keepOwner, onSkip });
}

const BASE: TarMember = {
  name: 'a',
  type: '0',
  linkName: '',
  sizeBytes: 0,
  mode: 0o644,
  uid: 0,
  gid: 0,
  modifiedAtMs: 0,
};

describe('a tar header', () => {
  const bytes = fc
    .uint8Array({ minLength: 1, maxLength: 300 })
    .map((array) => Buffer.from(array).toString('latin1').replaceAll('\0', 'x'));
  const anyMember = fc.record({
    name: bytes,
    type: fc.constantFrom('0', '1', '2', '5'),
    linkName: bytes,
    sizeBytes: fc.constantFrom(0, 1, 0o77777777777, 0o77777777777 + 1),
    mode: fc.integer({ min: 0, max: 0o7777 }),
    uid: fc.constantFrom(0, 1_000, 0o7777777, 4_000_000_000),
    gid: fc.constantFrom(0, 4_000_000_000),
    modifiedAtMs: fc.integer({ min: 0, max: 4_000_000_000_000 }),
  });

  it('keeps all its fields when it is encoded and decoded again', async () => {
    await fc.assert(
      fc.property(anyMember, fc.integer({ min: 1, max: 1_500 }), async (member, pieceBytes) => {
        // Only regular files have data after the header, so other types are encoded as links.
        const sizeless = { ...member, type: member.type === '0' ? '2' : member.type };
        const archive = Buffer.concat([encodeHeader(sizeless), TAR_END]);
        assert.deepEqual(await membersOf(archive, pieceBytes), [{ ...sizeless, sizeBytes: 0 }]);
      }),
      { numRuns: 200 },
    );
  });

  it('stores short names itself, and longer names in an extended header', async () => {
    for (const length of [99, 100, 101, 255, 256, 1_000]) {
      const named = { ...BASE, name: 'n'.repeat(length), type: '2', linkName: 'l'.repeat(length) };
      assert.deepEqual(await membersOf(Buffer.concat([encodeHeader(named), TAR_END])), [named]);
    }
  });

  it('is refused with a wrong checksum, as are malformed extended headers', () => {
    const block = encodeHeader(BASE);
    block[0] = (block[0] ?? 0) + 1;
    assert.throws(() => decodeHeader(block), /wrong header checksum/);
    for (const text of ['x', '9 a=b\n', '6 a=b', '5 a\n\n', '99999999999 a=b\n']) {
      assert.throws(() => decodePaxRecords(Buffer.from(text)), /malformed/, text);
    }
  });
});

describe('packTree', () => {
  it('creates an archive that tar unpacks to identical files', async () => {
    await withFolder(async (folder) => {
      const source = join(folder, 'source');
      const long = `${'long'.repeat(40)}.txt`;
      await mkdir(join(source, 'inner'), { recursive: true });
      await writeFile(join(source, 'inner', long), 'x'.repeat(1_000));
      await writeFile(join(source, 'empty'), '');
      await writeFile(join(source, 'run.sh'), '#!/bin/sh\n');
      await chmod(join(source, 'run.sh'), 0o4755);
      await link(join(source, 'run.sh'), join(source, 'second'));
      await symlink('inner/nowhere', join(source, 'link'));
      await writeFile(Buffer.concat([Buffer.from(`${source}/`), Buffer.from([0xff, 0xfe])]), 'no text');
      const archive = await gather(packTree(source, 'copy', false, () => undefined));
      execFileSync('tar', ['-x', '-p', '-C', folder], { input: archive });
      execFileSync('diff', ['-r', '--no-dereference', source, join(folder, 'copy')]);
      assert.equal((await lstat(join(folder, 'copy/run.sh'))).mode & 0o7777, 0o4755);
      assert.equal((await lstat(join(folder, 'copy/second'))).nlink, 2);
    });
  });

  it('skips a named pipe, and reports its path', async () => {
    await withFolder(async (folder) => {
      execFileSync('mkfifo', [join(folder, 'pipe')]);
      const skipped: string[] = [];
      const archive = await gather(packTree(folder, 'x', false, (path) => skipped.push(path)));
      assert.deepEqual(skipped, [join(folder, 'pipe')]);
      assert.deepEqual(
        (await membersOf(archive)).map(({ name }) => name),
        ['x/'],
      );
    });
  });

  it('follows a link that is its source only on request', async () => {
    await withFolder(async (folder) => {
      await writeFile(join(folder, 'file'), 'content');
      await symlink('file', join(folder, 'link'));
      const types = async (follow: boolean) =>
        (await membersOf(await gather(packTree(join(folder, 'link'), 'l', follow, () => undefined)))).map(
          ({ type, sizeBytes }) => `${type} ${sizeBytes}`,
        );
      assert.deepEqual(await types(false), ['2 0']);
      assert.deepEqual(await types(true), ['0 7']);
    });
  });
});

describe('unpackTree', () => {
  it('restores the modes, times and links of an archive made by tar', async () => {
    await withFolder(async (folder) => {
      const source = join(folder, 'source');
      const target = join(folder, 'target');
      await mkdir(join(source, 'locked'), { recursive: true });
      await mkdir(target);
      await writeFile(join(source, 'locked/file'), 'content');
      await writeFile(join(source, 'set-id'), '');
      await chmod(join(source, 'set-id'), 0o4755);
      await symlink('/etc/passwd', join(source, 'link'));
      await link(join(source, 'locked/file'), join(source, 'second'));
      await utimes(join(source, 'locked/file'), 1_000, 2_000);
      await chmod(join(source, 'locked'), 0o555);
      const archive = execFileSync('tar', ['-c', '-C', source, '.']);
      await unpackInto(target, archive, true);
      execFileSync('diff', ['-r', '--no-dereference', source, target]);
      assert.equal((await lstat(join(target, 'set-id'))).mode & 0o7777, 0o4755);
      assert.equal((await lstat(join(target, 'locked'))).mode & 0o7777, 0o555);
      assert.equal((await lstat(join(target, 'locked/file'))).mtimeMs, 2_000_000);
      assert.equal((await lstat(join(target, 'second'))).nlink, 2);
      await rm(target, { recursive: true });
      await mkdir(target);
      await unpackInto(target, archive, false);
      assert.equal(
        (await lstat(join(target, 'set-id'))).mode & 0o7777,
        0o755,
        'the set-user-ID bit is removed',
      );
    });
  });

  const hostile: readonly (readonly [problem: string, entries: readonly TarEntry[]])[] = [
    ['a name that starts with ..', [{ name: '../escaped', data: 'x' }]],
    ['a name with .. inside', [{ name: 'a/../../escaped', data: 'x' }]],
    ['an absolute name', [{ name: '/escaped', data: 'x' }]],
    [
      'a file below a link from the archive',
      [
        { name: 'l', type: '2', link: '..' },
        { name: 'l/escaped', data: 'x' },
      ],
    ],
    [
      'a folder below a link from the archive',
      [
        { name: 'l', type: '2', link: '..' },
        { name: 'l/escaped', type: '5' },
      ],
    ],
    ['a file below an existing link', [{ name: 'existing-link/escaped', data: 'x' }]],
    [
      'a file below a link to an existing link',
      [
        { name: 'a', type: '2', link: 'existing-link' },
        { name: 'a/escaped', data: 'x' },
      ],
    ],
    ['a hard link to a file outside the folder', [{ name: 'h', type: '1', link: '../secret' }]],
    ['a hard link to a file below a link', [{ name: 'h', type: '1', link: 'existing-link/secret' }]],
    [
      'a hard link to a link',
      [
        { name: 'l', type: '2', link: '../secret' },
        { name: 'h', type: '1', link: 'l' },
      ],
    ],
    ['a long name that starts with ..', [{ name: 'x', data: 'x', pax: { path: '../escaped' } }]],
    [
      'a folder that a link replaces',
      [
        { name: 'd', type: '5' },
        { name: 'd', type: '2', link: '..' },
        { name: 'd/escaped', data: 'x' },
      ],
    ],
  ];
  for (const [problem, entries] of hostile) {
    it(`refuses ${problem}`, async () => {
      await withFolder(async (folder) => {
        const target = join(folder, 'target');
        await mkdir(target);
        await writeFile(join(folder, 'secret'), 'secret');
        await symlink('..', join(target, 'existing-link'));
        await assert.rejects(unpackInto(target, tarOf(entries)), { code: 'INVALID_ARGUMENT' });
        assert.equal(await lstat(join(folder, 'escaped')).catch(() => 'none'), 'none');
        assert.equal(await readFile(join(folder, 'secret'), 'utf8'), 'secret');
        assert.equal((await lstat(join(folder, 'secret'))).nlink, 1);
      });
    });
  }

  it('replaces an existing link instead of writing to its target', async () => {
    await withFolder(async (folder) => {
      const target = join(folder, 'target');
      await mkdir(target);
      await writeFile(join(folder, 'secret'), 'secret');
      await symlink('../secret', join(target, 'f'));
      await unpackInto(target, tarOf([{ name: 'f', data: 'new' }]));
      assert.equal(await readFile(join(folder, 'secret'), 'utf8'), 'secret');
      assert.equal(await readFile(join(target, 'f'), 'utf8'), 'new');
    });
  });

  it('writes nothing outside the target while another process replaces folders with links', async () => {
    await withFolder(async (folder) => {
      const target = join(folder, 'target');
      await mkdir(join(target, 'd'), { recursive: true });
      await mkdir(join(folder, 'outside'));
      const swapper = `while [ ! -e "$1/../stop" ]; do mv "$1/d" "$1/moved"; ln -s ../outside "$1/d"; rm "$1/d"; mv "$1/moved" "$1/d"; done`;
      const attack = spawn('sh', ['-c', swapper, 'sh', target], { stdio: 'ignore' });
      const ended = once(attack, 'exit');
      try {
        const entries = Array.from({ length: 40 }, (_, index) => ({ name: `d/${index}`, data: 'x' }));
        for (let turn = 0; turn < 10; turn++) {
          await unpackInto(target, tarOf(entries)).catch(() => undefined);
        }
      } finally {
        await writeFile(join(folder, 'stop'), '');
        await ended;
      }
      const outside = execFileSync('find', [join(folder, 'outside'), '-type', 'f']).toString();
      assert.equal(outside, '');
    });
  });

  it('skips devices and pipes, and reports their names', async () => {
    await withFolder(async (folder) => {
      const skipped: string[] = [];
      const archive = tarOf([
        { name: 'null', type: '3', major: 1, minor: 3 },
        { name: 'pipe', type: '6' },
        { name: 'link', type: '2', link: 'x' },
      ]);
      const options = { folder, rename: (name: string) => name, keepOwner: false };
      await unpackTree(inPieces(archive), { ...options, onSkip: (name) => skipped.push(name) });
      assert.deepEqual(skipped, ['null', 'pipe']);
      assert.equal(await readlink(join(folder, 'link')), 'x');
    });
  });

  it('refuses truncated archives and other files', async () => {
    await withFolder(async (folder) => {
      const whole = tarOf([{ name: 'f', data: 'x'.repeat(2_000) }]);
      await assert.rejects(unpackInto(folder, whole.subarray(0, 1_500)), /truncated/);
      await assert.rejects(unpackInto(folder, whole.subarray(0, 300)), /truncated/);
      await assert.rejects(unpackInto(folder, Buffer.alloc(2_048, 'x')), /not a tar archive/);
    });
  });
});
