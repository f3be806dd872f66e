import assert from 'node:assert/strict';
import { lstatSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { refusal } from '../../../harness/refusal.ts';
import { unpackBytes } from './layer-place.ts';
import { TAR_END, type TarEntry, tarEntry, tarOf } from './tar-writer.ts';
import { reasonToSkip } from './workspace.ts';

/** These cases caused vulnerabilities in other unpackers. */
const skip = reasonToSkip();

function refuses(test: TestContext, tar: Uint8Array, reason: RegExp): Promise<void> {
  return assert.rejects(unpackBytes(test, tar), refusal('INVALID_ARGUMENT', reason));
}

async function accepts(test: TestContext, entries: readonly TarEntry[]): Promise<string> {
  return (await unpackBytes(test, tarOf(entries))).layer.treeFolder;
}

function xattrs(count: number, bytes: number): Readonly<Record<string, string>> {
  const names = Array.from({ length: count }, (_, index) => `SCHILY.xattr.user.n${index}`);
  return Object.fromEntries(names.map((name) => [name, 'v'.repeat(bytes)]));
}

const REFUSED: readonly (readonly [string, readonly TarEntry[], RegExp])[] = [
  ['a name with only slashes that is not a folder', [{ name: '///' }], /root must be a folder/],
  ['".." after backslashes', [{ name: '..\\..\\x/../../y', data: 'x' }], /"\.\."/],
  [
    'a relative path outside, before an absolute link',
    [
      { name: '../../tmp/evil', data: 'x' },
      { name: 'l', type: '2', link: '/tmp' },
    ],
    /"\.\." in the name/,
  ],
  [
    'a hard link that is inside only after its path is cleaned',
    [
      { name: 'etc/passwd', data: 'x' },
      { name: 'h', type: '1', link: 'etc/../../etc/passwd' },
    ],
    /"\.\." in the name/,
  ],
  [
    'a hard link through a symbolic link to the root',
    [
      { name: 'root', type: '2', link: '/' },
      { name: 'h', type: '1', link: 'root/etc/passwd' },
    ],
    /leads out of the layer/,
  ],
  [
    'a hard link to a symbolic link, used as a folder',
    [
      { name: 'l', type: '2', link: '/tmp' },
      { name: 'h', type: '1', link: 'l' },
      { name: 'h/evil', data: 'x' },
    ],
    /leads out of the layer/,
  ],
  [
    'a folder that is replaced by a symbolic link after its use',
    [
      { name: 'd/', type: '5' },
      { name: 'd/x', data: 'x' },
      { name: 'd', type: '2', link: '/tmp' },
      { name: 'd/evil', data: 'x' },
    ],
    /not empty/,
  ],
  [
    'an empty folder that is replaced by a symbolic link',
    [
      { name: 'd/', type: '5' },
      { name: 'd', type: '2', link: '..' },
      { name: 'd/outside', data: 'x' },
    ],
    /leads out of the layer/,
  ],
  [
    'a hard link to a removed file',
    [{ name: '.wh.a' }, { name: 'h', type: '1', link: 'a' }],
    /not in this layer/,
  ],
  ['a hard link to a whiteout', [{ name: 'h', type: '1', link: '.wh.a' }], /hard link to a whiteout/],
  ['a whiteout below a whiteout', [{ name: '.wh.a/.wh.b' }], /begins with \.wh\./],
  ['a device number out of range', [{ name: 'c', type: '3', major: 5000, minor: 1 }], /device number/],
  ['too many extended attributes', [{ name: 'a', pax: xattrs(65, 1) }], /more than 64 extended attributes/],
  [
    'an extended attribute that is too large',
    [{ name: 'a', pax: xattrs(1, 65_537) }],
    /user\.n0 is too large/,
  ],
  [
    'an extended attribute whose name is too long',
    [{ name: 'a', pax: { [`SCHILY.xattr.user.${'n'.repeat(300)}`]: '' } }],
    /name of an extended attribute is empty or too long/,
  ],
  [
    'a path with more than 128 folders',
    [{ name: 'a', pax: { path: `${'a/'.repeat(129)}x` } }],
    /more than \d+ components/,
  ],
  ['an owner out of range', [{ name: 'a', pax: { uid: '4294967295' } }], /owner is out of range/],
];

/** Returns a sparse file of `size` bytes. `map` has offset and length of each part, `data` their content. */
const sparse = (size: string, map: string, data = ''): TarEntry => ({
  name: 's',
  data,
  pax: { 'GNU.sparse.size': size, 'GNU.sparse.map': map },
});

const SPARSE_REFUSED: readonly (readonly [string, TarEntry, RegExp])[] = [
  ['without its size', { name: 's', pax: { 'GNU.sparse.map': '0,0' } }, /has no size/],
  [
    'of an unknown version',
    { name: 's', pax: { 'GNU.sparse.major': '2', 'GNU.sparse.size': '1' } },
    /unknown form/,
  ],
  ['with an unknown record', { name: 's', pax: { 'GNU.sparse.other': '2' } }, /unknown form/],
  ['with an odd number of map fields', sparse('9', '0,3,5', 'abc'), /malformed/],
  ['with a map that is not numeric', sparse('9', '0,x', 'abc'), /malformed/],
  ['with more data than the map lists', sparse('9', '0,3', 'abcd'), /do not match the length/],
  ['with less data than the map lists', sparse('9', '0,3', 'ab'), /do not match the length/],
  ['with overlapping parts', sparse('9', '0,2,1,2', 'abcd'), /overlap/],
  ['with unsorted parts', sparse('9', '4,2,0,2', 'abcd'), /overlap/],
  ['with a part after its end', sparse('3', '0,4', 'abcd'), /outside of it/],
  [
    'with a part whose end overflows',
    sparse('9', '9223372036854775807,9223372036854775807', 'abcd'),
    /outside of it/,
  ],
  ['with an excessive size', sparse('999999999999999', '0,0'), /larger than/],
  [
    'with a length before its offset',
    { name: 's', pax: { 'GNU.sparse.size': '9', 'GNU.sparse.numbytes': '0' } },
    /malformed/,
  ],
  ['that is a link', { name: 's', type: '2', link: 'a', pax: { 'GNU.sparse.size': '9' } }, /not a file/],
  ['named ".."', { name: 's', pax: { 'GNU.sparse.size': '0', 'GNU.sparse.name': '../outside' } }, /"\.\."/],
  [
    'with an endless map',
    { name: 's', data: '9'.repeat(600), pax: { 'GNU.sparse.major': '1', 'GNU.sparse.realsize': '9' } },
    /malformed/,
  ],
  [
    'with a map larger than the data',
    { name: 's', data: '5\n0\n1\n', pax: { 'GNU.sparse.major': '1', 'GNU.sparse.realsize': '9' } },
    /malformed/,
  ],
  [
    'with too many parts',
    { name: 's', data: '999999\n', pax: { 'GNU.sparse.major': '1', 'GNU.sparse.realsize': '9' } },
    /more than 262144 parts/,
  ],
  ['of the old GNU format with a POSIX header', { name: 's', type: 'S' }, /needs a GNU header/],
];

describe('skep-unpack and unsafe archives', { skip }, () => {
  for (const [title, entries, reason] of REFUSED) {
    it(`refuses ${title}`, (test) => refuses(test, tarOf(entries), reason));
  }

  for (const [title, entry, reason] of SPARSE_REFUSED) {
    it(`refuses a sparse file ${title}`, (test) => refuses(test, tarOf([entry]), reason));
  }

  it('refuses an extended header that is truncated or has no entry', async (test) => {
    const header = tarEntry({ name: 'x', type: 'x', data: '9 path=a\n' });
    await refuses(test, header.subarray(0, 600), /truncated/);
    await refuses(test, Buffer.concat([header, TAR_END]), /ends after an extended header/);
  });
});

describe('skep-unpack and links', { skip }, () => {
  it('resolves an absolute hard link inside the layer', async (test) => {
    const tree = await accepts(test, [
      { name: 'etc/hostname', data: 'of the layer' },
      { name: 'h', type: '1', link: '/etc/hostname' },
      { name: 'h2', type: '1', link: '//etc/./hostname' },
    ]);
    for (const name of ['h', 'h2']) assert.equal(readFileSync(join(tree, name), 'utf8'), 'of the layer');
    assert.equal(statSync(join(tree, 'h')).ino, statSync(join(tree, 'etc/hostname')).ino);
  });

  it('creates a hard link to a symbolic link, not to its target', async (test) => {
    const tree = await accepts(test, [
      { name: 'l', type: '2', link: '/etc/passwd' },
      { name: 'h', type: '1', link: 'l' },
    ]);
    assert.ok(lstatSync(join(tree, 'h')).isSymbolicLink());
    assert.equal(lstatSync(join(tree, 'h')).ino, lstatSync(join(tree, 'l')).ino);
  });

  it('replaces a hard link without changing the other file', async (test) => {
    const tree = await accepts(test, [
      { name: 'a', data: 'kept' },
      { name: 'h', type: '1', link: 'a' },
      { name: 'h', data: 'new' },
    ]);
    assert.equal(readFileSync(join(tree, 'a'), 'utf8'), 'kept');
    assert.equal(readFileSync(join(tree, 'h'), 'utf8'), 'new');
  });

  it('accepts unusual but safe names', async (test) => {
    const tree = await accepts(test, [
      { name: './/a/./b//', type: '5' },
      { name: '...', data: 'dots' },
      { name: 'a\\..\\b', data: 'backslashes' },
      { name: '-rf', data: 'an option' },
    ]);
    assert.ok(statSync(join(tree, 'a/b')).isDirectory());
    assert.equal(readFileSync(join(tree, '...'), 'utf8'), 'dots');
    assert.equal(readFileSync(join(tree, 'a\\..\\b'), 'utf8'), 'backslashes');
  });
});
