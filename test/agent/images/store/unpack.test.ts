import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { lstatSync, mkdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { makeFolder } from '../../../harness/folder.ts';
import { seal, TAR_END, type TarEntry, tarEntry, tarOf } from './tar-writer.ts';
import { listAll, reasonToSkip, UNPACK_BINARY } from './workspace.ts';

const skip = reasonToSkip();

interface Outcome {
  readonly code: number | null;
  readonly error: string;
  /** The folder next to it contains a file `outside`, which must not change. */
  readonly folder: string;
  readonly facts: { entries: number; contentBytes: number; opaqueRoot: boolean } | null;
}

function unpack(test: TestContext, tar: Uint8Array): Outcome {
  const base = makeFolder(test);
  const folder = join(base, 'layer');
  mkdirSync(folder);
  writeFileSync(join(base, 'outside'), 'untouched');
  const result = spawnSync(UNPACK_BINARY, ['--unpack', folder], { input: tar });
  assert.deepEqual(
    listAll(base).filter((name) => !name.startsWith('layer')),
    ['outside'],
  );
  assert.equal(readFileSync(join(base, 'outside'), 'utf8'), 'untouched');
  const stdout = result.stdout.toString();
  return {
    code: result.status,
    error: result.stderr.toString(),
    folder,
    facts: stdout === '' ? null : JSON.parse(stdout),
  };
}

function refuses(test: TestContext, tar: Uint8Array, reason: RegExp): void {
  const outcome = unpack(test, tar);
  assert.equal(outcome.code, 1, outcome.error);
  assert.match(outcome.error, reason);
  assert.equal(outcome.error.trimEnd().split('\n').length, 1);
}

function accepts(test: TestContext, tar: Uint8Array): Outcome {
  const outcome = unpack(test, tar);
  assert.equal(outcome.code, 0, outcome.error);
  return outcome;
}

function xattr(path: string, name: string): string | null {
  const script =
    'import os,sys\ntry: print(os.getxattr(sys.argv[1],sys.argv[2],follow_symlinks=False).hex())\nexcept OSError: pass';
  const text = execFileSync('/usr/bin/python3', ['-c', script, path, name]).toString().trim();
  return text === '' ? null : text;
}

const CAPABILITY = Buffer.from('0100000200200000000000000000000000000000', 'hex');
const LAYER_ESCAPES: readonly (readonly [string, readonly TarEntry[], RegExp])[] = [
  ['a name with ".."', [{ name: '../outside', data: 'x' }], /entry "\.\.\/outside": ".." in the name/],
  ['a name with ".." in the middle', [{ name: 'a/../../outside', data: 'x' }], /"\.\." in the name/],
  ['a folder with ".."', [{ name: '../evil/', type: '5' }], /"\.\." in the name/],
  ['an absolute name with ".."', [{ name: '/../outside', data: 'x' }], /"\.\." in the name/],
  ['a PAX name with ".."', [{ name: 'a', pax: { path: '../outside' }, data: 'x' }], /"\.\." in the name/],
  [
    'a name through an absolute symbolic link',
    [
      { name: 'l', type: '2', link: '/tmp' },
      { name: 'l/evil', data: 'x' },
    ],
    /entry "l\/evil": its path contains a symbolic link that leads out of the layer/,
  ],
  [
    'a name through a symbolic link to the parent folder',
    [
      { name: 'l', type: '2', link: '..' },
      { name: 'l/outside', data: 'x' },
    ],
    /symbolic link that leads out of the layer/,
  ],
  [
    'a name through a chain of symbolic links',
    [
      { name: 'd/', type: '5' },
      { name: 'd/one', type: '2', link: '../two' },
      { name: 'two', type: '2', link: 'd/../..' },
      { name: 'd/one/outside', data: 'x' },
    ],
    /symbolic link that leads out of the layer/,
  ],
  [
    'a folder through a symbolic link',
    [
      { name: 'l', type: '2', link: '../../' },
      { name: 'l/evil/deep/', type: '5' },
    ],
    /symbolic link that leads out of the layer/,
  ],
  [
    'a name through a dangling symbolic link',
    [
      { name: 'l', type: '2', link: 'nowhere' },
      { name: 'l/x', data: 'x' },
    ],
    /"l" is a broken symbolic link/,
  ],
  [
    'a name through a loop of symbolic links',
    [
      { name: 'l', type: '2', link: 'l' },
      { name: 'l/x', data: 'x' },
    ],
    /not a folder of this layer/,
  ],
  ['a hard link with ".."', [{ name: 'h', type: '1', link: '../outside' }], /"\.\." in the name/],
  [
    'a hard link to an absolute path of the node',
    [{ name: 'h', type: '1', link: '/etc/passwd' }],
    /not in this layer/,
  ],
  [
    'a hard link through a symbolic link',
    [
      { name: 'l', type: '2', link: '/etc' },
      { name: 'h', type: '1', link: 'l/passwd' },
    ],
    /symbolic link that leads out of the layer/,
  ],
  [
    'a hard link to a file in a lower layer',
    [{ name: 'h', type: '1', link: 'bin/sh' }],
    /hard link's target "bin\/sh" is not in this layer/,
  ],
  [
    'a hard link to a folder',
    [
      { name: 'd/', type: '5' },
      { name: 'h', type: '1', link: 'd' },
    ],
    /is a folder/,
  ],
  ['a whiteout without a name', [{ name: '.wh.' }], /the whiteout does not name a file/],
  ['a whiteout of "."', [{ name: 'a/.wh..' }], /the whiteout does not name a file/],
  ['a whiteout of ".."', [{ name: 'a/.wh...' }], /the whiteout does not name a file/],
  [
    'a whiteout through a symbolic link',
    [{ name: 'l', type: '2', link: '..' }, { name: 'l/.wh.outside' }],
    /leads out of the layer/,
  ],
  [
    'an opaque whiteout through a symbolic link',
    [{ name: 'l', type: '2', link: '..' }, { name: 'l/.wh..wh..opq' }],
    /leads out/,
  ],
  ['a folder with the name of a whiteout', [{ name: '.wh.a/b', data: 'x' }], /begins with \.wh\./],
  ['a device that overlayfs treats as a whiteout', [{ name: 'w', type: '3' }], /reserved for whiteouts/],
  ['an unknown type', [{ name: 's', type: 'M' }], /not supported/],
  [
    'a file that replaces a folder with content',
    [
      { name: 'd/x', data: 'x' },
      { name: 'd', data: 'x' },
    ],
    /not empty/,
  ],
  ['a root that is not a folder', [{ name: './', type: '2', link: '/etc' }], /root must be a folder/],
  [
    'a name that is too long',
    [{ name: 'a', pax: { path: 'abcdefghi/'.repeat(100) + 'x'.repeat(2500) } }],
    /longer than/,
  ],
  ['a name that is too deep', [{ name: 'a', pax: { path: 'a/'.repeat(200) } }], /more than \d+ components/],
  ['a PAX name with a zero byte', [{ name: 'a', pax: { path: 'a\0b' } }], /zero byte/],
  ['a PAX size that is not a number', [{ name: 'a', pax: { size: '-5' } }], /PAX size/],
  [
    'an invalid capability',
    [{ name: 'a', pax: { 'SCHILY.xattr.security.capability': 'nonsense' } }],
    /invalid/,
  ],
  ['a file above the size limit', [{ name: 'a', pax: { size: '999999999999999' } }], /larger than/],
];

describe('skep-unpack and files outside of the layer', { skip }, () => {
  for (const [title, entries, reason] of LAYER_ESCAPES) {
    it(`refuses ${title}`, (test) => refuses(test, tarOf(entries), reason));
  }

  it('refuses paths that symbolic links make too long', (test) => {
    const step = `${'d'.repeat(200)}/`.repeat(4);
    const entries: TarEntry[] = [];
    for (let level = 0; level < 6; level++) {
      const base = level === 0 ? '' : `l${level - 1}/`;
      entries.push({ name: 'x', type: '5', pax: { path: `${base}${step}` } });
      entries.push({ name: `l${level}`, type: '2', pax: { linkpath: `${base}${step}` } });
    }
    refuses(test, tarOf(entries), /path is (longer|too long)/);
  });

  it('escapes control characters in errors', (test) => {
    refuses(test, tarOf([{ name: '../a\n\x1b[31m', data: 'x' }]), /entry "\.\.\/a\\x0a\\x1b\[31m"/);
  });

  it('refuses empty, truncated and invalid archives', (test) => {
    const whole = tarOf([{ name: 'a', data: 'x'.repeat(5000) }]);
    refuses(test, Buffer.alloc(0), /empty/);
    refuses(test, whole.subarray(0, 300), /truncated/);
    refuses(test, whole.subarray(0, 2000), /truncated/);
    refuses(test, tarEntry({ name: 'a', data: 'x' }), /no end mark/);
    refuses(test, Buffer.alloc(4096, 'nonsense'), /not a tar archive/);
    const damaged = Buffer.from(whole);
    damaged.write('b', 0);
    refuses(test, damaged, /checksum/);
  });

  it('refuses extended headers that are too large, too many or malformed', (test) => {
    const header = seal(Buffer.from(tarEntry({ name: 'x', type: 'x', size: 2 ** 31 - 1 })));
    refuses(test, Buffer.concat([header, TAR_END]), /extended header is larger/);
    const many = Array.from({ length: 40 }, () => tarEntry({ name: 'x', type: 'L', data: 'a' }));
    refuses(test, Buffer.concat([...many, TAR_END]), /too many extended headers/);
    refuses(
      test,
      Buffer.concat([tarEntry({ name: 'x', type: 'x', data: '99 path=a\n' }), TAR_END]),
      /malformed/,
    );
  });
});

describe('skep-unpack and valid layers', { skip }, () => {
  it('unpacks all formats of GNU tar', (test) => {
    const source = makeFolder(test);
    const long = `${'n'.repeat(120)}/${'m'.repeat(140)}`;
    mkdirSync(join(source, long), { recursive: true });
    writeFileSync(join(source, long, 'file'), 'content');
    for (const format of ['gnu', 'pax', 'posix']) {
      const tar = execFileSync('tar', ['-C', source, `--format=${format}`, '-cf', '-', '.'], {
        maxBuffer: 1 << 24,
      });
      const { folder } = accepts(test, tar);
      assert.equal(readFileSync(join(folder, long, 'file'), 'utf8'), 'content');
    }
  });

  it('keeps owners, modes, nanosecond times, extended attributes and links', (test) => {
    const { folder, facts } = accepts(
      test,
      tarOf([
        { name: './', type: '5', mode: 0o751, mtime: 1_500_000_000 },
        { name: './d/', type: '5', mode: 0o1777, mtime: 1_600_000_000, uid: 5, gid: 6 },
        {
          name: './d/su',
          data: 'program',
          mode: 0o4755,
          uid: 1,
          gid: 2,
          pax: {
            mtime: '1700000001.123456789',
            'SCHILY.xattr.security.capability': CAPABILITY,
            'SCHILY.xattr.user.note': 'a=b\nc',
            'SCHILY.xattr.trusted.overlay.opaque': 'y',
            'SCHILY.xattr.user.overlay.opaque': 'y',
          },
        },
        { name: 'hard', type: '1', link: './d/su' },
        { name: 'absolute-hard', type: '1', link: '/d/su' },
        { name: 'soft', type: '2', link: '/etc/../anything', uid: 9 },
        { name: 'hard-to-soft', type: '1', link: 'soft' },
      ]),
    );
    const file = statSync(join(folder, 'd/su'), { bigint: true });
    assert.equal(file.mode & 0o7777n, 0o4755n);
    assert.deepEqual([file.uid, file.gid, file.nlink], [1n, 2n, 3n]);
    assert.equal(file.mtimeNs, 1_700_000_001_123_456_789n);
    assert.equal(xattr(join(folder, 'd/su'), 'security.capability'), CAPABILITY.toString('hex'));
    assert.equal(xattr(join(folder, 'd/su'), 'user.note'), Buffer.from('a=b\nc').toString('hex'));
    assert.equal(xattr(join(folder, 'd/su'), 'trusted.overlay.opaque'), null);
    assert.equal(xattr(join(folder, 'd/su'), 'user.overlay.opaque'), null);
    const sub = statSync(join(folder, 'd'));
    assert.deepEqual([sub.mode & 0o7777, sub.uid, sub.gid, sub.mtimeMs], [0o1777, 5, 6, 1_600_000_000_000]);
    const root = statSync(folder);
    assert.deepEqual([root.mode & 0o7777, root.mtimeMs], [0o751, 1_500_000_000_000]);
    assert.equal(readlinkSync(join(folder, 'hard-to-soft')), '/etc/../anything');
    assert.equal(lstatSync(join(folder, 'soft')).uid, 9);
    assert.deepEqual([facts?.entries, facts?.contentBytes, facts?.opaqueRoot], [7, 7, false]);
  });

  it('creates devices and FIFOs', (test) => {
    const { folder } = accepts(
      test,
      tarOf([
        { name: 'null', type: '3', major: 1, minor: 3, mode: 0o666 },
        { name: 'disk', type: '4', major: 8, minor: 300, mode: 0o660, gid: 6 },
        { name: 'fifo', type: '6', mode: 0o600 },
      ]),
    );
    const character = statSync(join(folder, 'null'));
    assert.ok(character.isCharacterDevice());
    assert.deepEqual([character.rdev, character.mode & 0o777], [(1 << 8) | 3, 0o666]);
    assert.ok(statSync(join(folder, 'disk')).isBlockDevice());
    assert.ok(statSync(join(folder, 'fifo')).isFIFO());
  });

  it('converts whiteouts to those of overlayfs, in any order', (test) => {
    const { folder, facts } = accepts(
      test,
      tarOf([
        { name: 'etc/', type: '5' },
        { name: 'etc/.wh.gone' },
        { name: 'kept', data: 'new' },
        { name: '.wh.kept' },
        { name: 'first/', type: '5' },
        { name: '.wh.first' },
        { name: '.wh.second' },
        { name: 'second/', type: '5' },
        { name: 'var/', type: '5' },
        { name: 'var/.wh..wh..opq' },
      ]),
    );
    const whiteout = lstatSync(join(folder, 'etc/gone'));
    assert.ok(whiteout.isCharacterDevice());
    assert.equal(whiteout.rdev, 0);
    assert.equal(readFileSync(join(folder, 'kept'), 'utf8'), 'new');
    for (const name of ['first', 'second', 'var']) {
      assert.ok(statSync(join(folder, name)).isDirectory());
      assert.equal(xattr(join(folder, name), 'trusted.overlay.opaque'), '79');
    }
    assert.equal(facts?.opaqueRoot, false);
    assert.equal(accepts(test, tarOf([{ name: '.wh..wh..opq' }])).facts?.opaqueRoot, true);
  });

  it('replaces earlier entries without following links', (test) => {
    const { folder } = accepts(
      test,
      tarOf([
        { name: 'a', type: '2', link: '../outside' },
        { name: 'a', data: 'file' },
        { name: 'b', data: 'file' },
        { name: 'b/', type: '5' },
        { name: 'c', data: 'same' },
        { name: 'c', type: '1', link: 'c' },
      ]),
    );
    assert.equal(readFileSync(join(folder, 'a'), 'utf8'), 'file');
    assert.ok(statSync(join(folder, 'b')).isDirectory());
    assert.equal(readFileSync(join(folder, 'c'), 'utf8'), 'same');
  });

  it('follows symbolic links inside the layer, and creates missing parent folders', (test) => {
    const { folder } = accepts(
      test,
      tarOf([
        { name: 'usr/lib/', type: '5' },
        { name: 'lib', type: '2', link: 'usr/lib' },
        { name: 'lib/deep/er/file', data: 'x' },
      ]),
    );
    assert.equal(readFileSync(join(folder, 'usr/lib/deep/er/file'), 'utf8'), 'x');
  });

  it('reads numbers in base 256', (test) => {
    const header = tarEntry({ name: 'a', data: 'x' });
    header.fill(0, 108, 116);
    header.writeUInt8(0x80, 108);
    header.writeUInt32BE(3_000_000_000, 112);
    seal(header.subarray(0, 512));
    const { folder } = accepts(test, Buffer.concat([header, TAR_END]));
    assert.equal(statSync(join(folder, 'a')).uid, 3_000_000_000);
  });

  it('processes many opaque whiteouts in linear time', (test) => {
    const entries = Array.from({ length: 20_000 }, () => ({ name: 'd/.wh..wh..opq' }));
    assert.equal(accepts(test, tarOf([{ name: 'd/', type: '5' }, ...entries])).facts?.entries, 20_001);
  });
});
