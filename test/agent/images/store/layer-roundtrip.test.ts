import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { unpackBlob, verifyLayer } from '../../../../agent/images/store/layer-assemble.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { assembled, emptyPlace, NEVER, unpackBytes } from './layer-place.ts';
import { sha256, TAR_END, type TarEntry, tarEntry, tarOf } from './tar-writer.ts';
import { reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();

/** A few names, so that entries replace, link to and contain each other. */
const name = fc.constantFrom(
  'a',
  'b',
  'd',
  'd/a',
  'd/b',
  'd/e/a',
  'l/a',
  'l',
  './a',
  'd/./b',
  'e',
  '//d/a',
  '.wh..wh.plnk/a',
);
const data = fc.oneof(
  fc.constant(''),
  fc.string({ maxLength: 20 }),
  fc.integer({ min: 500, max: 1100 }).map((length) => 'x'.repeat(length)),
);
const owner = fc.constantFrom(0, 1, 65_534);
const mtime = fc.constantFrom(0, 1_500_000_000, 1_700_000_000);

const entry: fc.Arbitrary<TarEntry> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ name, data, uid: owner, mtime, mode: fc.constantFrom(0o644, 0o4755) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ name: name.map((text) => `${text}/`), type: fc.constant('5'), mtime, gid: owner }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ name, type: fc.constant('1'), link: name, uid: owner, size: fc.constant(0) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      name,
      type: fc.constant('2'),
      link: fc.constantFrom('d', 'a', '/etc', 'd/e'),
      mtime,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      name,
      type: fc.constantFrom('3', '6'),
      major: fc.constant(1),
      minor: fc.constant(3),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      name: fc.constantFrom('.wh.a', 'd/.wh.a', 'd/.wh.b', '.wh.l', 'd/.wh..wh..opq', '.wh.d'),
      data,
    }),
  },
  {
    weight: 2,
    arbitrary: fc
      .record({
        name,
        holes: fc.boolean(),
        text: fc.string({ minLength: 1, maxLength: 9, unit: 'grapheme-ascii' }),
      })
      .map(({ name, holes, text }) => ({
        name,
        data: text,
        pax: {
          'GNU.sparse.size': '5000',
          'GNU.sparse.numblocks': '1',
          'GNU.sparse.map': `${holes ? 4000 : 0},${text.length}`,
          'user.ignored': 'x',
        },
      })),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      name,
      data,
      pax: fc.constant({ mtime: '1600000000.25', 'SCHILY.xattr.user.note': 'n' }),
    }),
  },
);

async function roundTrip(tar: Buffer): Promise<'refused' | 'same'> {
  const folder = mkdtempSync(join(tmpdir(), 'skep-image-'));
  try {
    const layer = emptyPlace(folder);
    const path = join(folder, 'input');
    writeFileSync(path, tar);
    const request = { ...layer, source: { kind: 'file', path } as const, hashesInput: false };
    try {
      const unpacked = await unpackBlob(request, () => undefined, NEVER);
      assert.equal(unpacked.diffId, sha256(tar));
    } catch (error) {
      assert.ok(error instanceof SkepError && error.code === 'INVALID_ARGUMENT', String(error));
      return 'refused';
    }
    assert.ok((await assembled(layer)).equals(tar), 'the assembled tar differs');
    const verified = await verifyLayer(layer, NEVER);
    assert.deepEqual(verified, { diffId: sha256(tar), differenceCount: 0, differences: [] });
    return 'same';
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Unpacks a tar, checks that the layer gives the same tar, and returns its folder. */
async function unpackAndCompare(test: TestContext, tar: Buffer): Promise<string> {
  const { layer, unpacked } = await unpackBytes(test, tar);
  assert.equal(unpacked.diffId, sha256(tar));
  assert.ok((await assembled(layer)).equals(tar));
  const { differences } = await verifyLayer(layer, NEVER);
  assert.deepEqual(differences, []);
  return layer.treeFolder;
}

async function checkTar(test: TestContext, tar: Buffer): Promise<void> {
  await unpackAndCompare(test, tar);
}

/** Returns a layer in the format of Docker with AUFS. */
function aufsLayer(): Buffer {
  return tarOf([
    { name: './', type: '5' },
    { name: './.wh..wh.aufs', mode: 0o444 },
    { name: './.wh..wh.orph/', type: '5', mode: 0o700 },
    { name: './.wh..wh.plnk/', type: '5', mode: 0o700 },
    { name: './.wh..wh.plnk/17.4', data: 'shared' },
    { name: './.wh..wh.plnk/18.4' },
    { name: './.wh..wh.plnk/19.4', data: 'to which none leads' },
    { name: './bin/', type: '5' },
    { name: './bin/.wh..wh..opq' },
    { name: './bin/sh', data: 'shell' },
    { name: './first', type: '1', link: '.wh..wh.plnk/17.4' },
    { name: './second', type: '1', link: './.wh..wh.plnk/17.4' },
    { name: './empty', type: '1', link: '/.wh..wh.plnk/18.4' },
  ]);
}

describe('an unpacked layer gives its original tar', { skip }, () => {
  it('for any entries, which can replace each other', async () => {
    const counts = { refused: 0, same: 0 };
    await fc.assert(
      fc.property(fc.array(entry, { maxLength: 12 }), async (entries) => {
        counts[await roundTrip(tarOf(entries))]++;
      }),
      { numRuns: 150 },
    );
    assert.ok(counts.same > 30, `only ${counts.same} archives were accepted`);
  });

  it('with a folder behind a symbolic link that is replaced later', (test) =>
    checkTar(
      test,
      tarOf([
        { name: 'd/', type: '5' },
        { name: 'l', type: '2', link: 'd' },
        { name: 'l/a/', type: '5', mtime: 1 },
        { name: 'l', data: 'no link any more' },
      ]),
    ));

  it('with files that are replaced repeatedly, by a folder, or while they have hard links', (test) =>
    checkTar(
      test,
      tarOf([
        { name: 'a', data: 'first' },
        { name: 'h', type: '1', link: 'a' },
        { name: 'a', data: 'second, longer' },
        { name: 'a', data: 'first' },
        { name: 'b', data: 'will be a folder' },
        { name: 'b/', type: '5' },
        { name: 'b/c', data: 'inside' },
        { name: 'h', data: 'no link any more' },
      ]),
    ));

  it('with files below a symbolic link that is replaced later', (test) =>
    checkTar(
      test,
      tarOf([
        { name: 'one/', type: '5' },
        { name: 'two/', type: '5' },
        { name: 'l', type: '2', link: 'one' },
        { name: 'l/f', data: 'in one' },
        { name: 'l', type: '2', link: 'two' },
        { name: 'l/f', data: 'in two' },
      ]),
    ));

  it('with data in special entries, global headers, padding that is not zero, and bytes after the end', (test) => {
    const padded = tarEntry({ name: 'padded', data: 'abc' });
    padded.write('garbage', 512 + 100);
    return checkTar(
      test,
      Buffer.concat([
        tarEntry({ name: 'g', type: 'g', data: '19 comment=abcdefg\n' }),
        tarEntry({ name: '.wh.hidden', data: 'content of a whiteout' }),
        tarEntry({ name: 'd/.wh..wh..opq', data: 'content of a mark' }),
        padded,
        TAR_END,
        Buffer.from('what nobody reads'),
        Buffer.alloc(100_000),
      ]),
    );
  });

  it('with absolute names, and additional slashes and dots', (test) =>
    checkTar(
      test,
      tarOf([
        { name: '/', type: '5', mtime: 5 },
        { name: '//etc//', type: '5' },
        { name: '/etc//./conf', data: 'x' },
        { name: './/bin/../etc/more', data: 'y' },
        { name: '/hard', type: '1', link: '//etc/conf' },
        { name: '/etc/.wh.gone' },
        { name: 'x', data: 'z', pax: { path: '/etc/pax' } },
      ]),
    ));

  it('with the metadata of AUFS, which is the target of hard links', async (test) => {
    const tree = await unpackAndCompare(test, aufsLayer());
    assert.deepEqual(readdirSync(tree).sort(), ['bin', 'empty', 'first', 'second']);
    assert.equal(readFileSync(join(tree, 'first'), 'utf8'), 'shared');
    assert.equal(statSync(join(tree, 'first')).ino, statSync(join(tree, 'second')).ino);
    assert.deepEqual(readdirSync(join(tree, 'bin')), ['sh']);
  });

  it('if a file is replaced thousands of times, in linear time', async (test) => {
    const entries = Array.from({ length: 3000 }, (_, index) => ({ name: 'a', data: `content ${index}` }));
    await checkTar(test, tarOf(entries));
  });
});
