import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { gunzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import type { ImageExchange } from '../../../../agent/images/store/image-exchange.ts';
import type { Image, ImageStore } from '../../../../agent/images/store/image-store.ts';
import type { VerifyImagesMessage } from '../../../../proto/messages.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { inPieces, sha256, type TarEntry, tarOf } from './tar-writer.ts';
import { layerTar, newStore, openStore, reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();
const NEVER = new AbortController().signal;
const ROOTFS = tarOf([
  { name: './', type: '5', mtime: 5 },
  { name: 'bin/', type: '5' },
  { name: 'bin/web', data: 'program', mode: 0o4755 },
  { name: 'bin/link', type: '2', link: 'web' },
  { name: 'bin/hard', type: '1', link: 'bin/web' },
]);
const MORE = tarOf([
  { name: 'bin/', type: '5' },
  { name: 'bin/.wh.link' },
  { name: 'bin/more', data: 'x'.repeat(70_000), pax: { mtime: '1.5' } },
]);

type Store = ImageStore & ImageExchange;

async function bytesOf(source: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** Creates `base:1`, and `web:1` with an additional layer. */
async function twoImages(store: Store): Promise<readonly [Image, Image]> {
  const changes = ['CMD ["/bin/web"]', 'LABEL a=b'];
  const base = await store.importRootfs(inPieces(ROOTFS), { reference: 'base:1', changes, message: 'root' });
  const web = await store.derive(inPieces(MORE), {
    baseId: base.id,
    config: base.config,
    changes: [],
    reference: 'web:1',
    createdBy: 'more',
    author: 'me',
    message: '',
  });
  return [base, web];
}

const names = fc.constantFrom('a', 'b', 'a/c', 'd/e', 'f.txt');
const entries: fc.Arbitrary<readonly TarEntry[]> = fc
  .uniqueArray(
    fc.record({
      name: names,
      data: fc.string({ maxLength: 700 }),
      mode: fc.constantFrom(0o600, 0o755, 0o4755),
      uid: fc.integer({ min: 0, max: 5_000 }),
      mtime: fc.integer({ min: 0, max: 2_000_000_000 }),
    }),
    { selector: ({ name }) => name, minLength: 1, maxLength: 5 },
  )
  .map((files) => [
    { name: 'd/', type: '5', mode: 0o700 },
    // Another test covers files that replace folders.
    ...files.filter(({ name }) => name !== 'a' || !files.some((other) => other.name === 'a/c')),
  ]);

describe('a layer in the store', { skip }, () => {
  it('returns its original tar for any entries', async (test) => {
    const store = await openStore(makeFolder(test));
    let count = 0;
    await fc.assert(
      fc.property(entries, async (files) => {
        const tar = tarOf(files);
        const reference = `layer:${count++}`;
        await store.importRootfs(inPieces(tar), { reference, changes: [], message: '' });
        assert.deepEqual(await layerTar(store, sha256(tar)), tar);
      }),
      { numRuns: 25 },
    );
  });

  it('is always written to a file with the same bytes', async (test) => {
    const { folder, store } = await newStore(test);
    await twoImages(store);
    const written: Buffer[] = [];
    for (const name of ['one', 'two']) {
      const path = join(folder, name);
      const { digest, sizeBytes } = await store.writeLayer(sha256(MORE), path, NEVER);
      const bytes = readFileSync(path);
      assert.deepEqual([sha256(bytes), bytes.length], [digest, sizeBytes]);
      written.push(bytes);
    }
    assert.deepEqual(written[0], written[1]);
    assert.deepEqual(gunzipSync(written[0] ?? ''), MORE);
  });
});

describe('a saved archive', { skip }, () => {
  it('contains the same bytes for the same images, and restores them in another store', async (test) => {
    const { store } = await newStore(test);
    const [base, web] = await twoImages(store);
    await store.tag('web:1', 'registry.example:5000/team/web:2');
    const asked = ['web:1', base.id, 'registry.example:5000/team/web:2', 'web:1'];
    const archive = await bytesOf(store.save(asked, NEVER));
    assert.deepEqual(await bytesOf(store.save(asked.reverse(), NEVER)), archive);
    const other = await openStore(makeFolder(test));
    const loaded = await other.load(inPieces(archive));
    assert.deepEqual(loaded.map(({ id }) => id).sort(), [base.id, web.id].sort());
    assert.deepEqual(other.inspect(base.id).references, []);
    assert.deepEqual(other.inspect('web:1').references, ['registry.example:5000/team/web:2', 'web:1']);
    assert.deepEqual(other.inspect('web:1').layers, web.layers);
    await assert.rejects(bytesOf(store.save(['nothing'], NEVER)), { code: 'NOT_FOUND' });
    await assert.rejects(bytesOf(store.save([], NEVER)), { code: 'INVALID_ARGUMENT' });
  });

  it('is compatible with skopeo as docker-archive and OCI layout, in both directions', async (test) => {
    const { folder, store } = await newStore(test);
    const [, web] = await twoImages(store);
    const path = join(folder, 'web.tar');
    writeFileSync(path, await bytesOf(store.save(['web:1'], NEVER)));
    const skopeo = (...words: string[]): string =>
      execFileSync('skopeo', ['--insecure-policy', ...words], { encoding: 'utf8', cwd: folder });
    for (const source of [`docker-archive:${path}`, `oci-archive:${path}`]) {
      const inspected = JSON.parse(skopeo('inspect', source)) as { Layers: string[]; Labels: object };
      assert.deepEqual(inspected.Layers, web.layers);
      assert.deepEqual(inspected.Labels, { a: 'b' });
    }
    const plain = skopeo('inspect', '--config', '--raw', `docker-archive:${path}:web:1`);
    assert.equal(sha256(Buffer.from(plain)), web.id);
    skopeo('copy', '-q', `oci-archive:${path}`, 'docker-archive:docker.tar:copied:1');
    skopeo('copy', '-q', `docker-archive:${path}`, 'oci-archive:oci.tar:copied:2');
    for (const [file, name] of [
      ['docker.tar', 'copied:1'],
      ['oci.tar', 'oci'],
    ] as const) {
      const other = await openStore(join(folder, name));
      const [image] = await other.load(inPieces(readFileSync(join(folder, file))));
      assert.deepEqual(image?.layers, web.layers, file);
      assert.deepEqual(image?.config.labels, { a: 'b' });
    }
  });
});

describe('the history of an image', { skip }, () => {
  it('starts with the newest entry, and contains the sizes of layers', async (test) => {
    const store = await openStore(makeFolder(test));
    const [, web] = await twoImages(store);
    const entries = await store.history('web:1');
    assert.deepEqual(
      entries.map(({ imageId, createdBy, comment, sizeBytes, isEmpty }) => [
        imageId,
        createdBy,
        comment,
        sizeBytes,
        isEmpty,
      ]),
      [
        [web.id, 'more', '', 70_000, false],
        ['', '', 'root', 7, false],
      ],
    );
  });
});

async function verify(
  store: Store,
  references: readonly string[] = [],
): Promise<readonly VerifyImagesMessage[]> {
  const messages: VerifyImagesMessage[] = [];
  for await (const message of store.verify(references, NEVER)) messages.push(message);
  return messages;
}

describe('the verification of images', { skip }, () => {
  it('reads every configuration and layer once, and reports no problems in new images', async (test) => {
    const store = await openStore(makeFolder(test));
    const [base, web] = await twoImages(store);
    const messages = await verify(store);
    assert.deepEqual(
      messages.map(({ layer, done, total }) => [layer.digest, layer.ok, layer.problem, done, total]),
      [base.id, web.id, ...web.layers].map((digest, place) => [digest, true, '', place + 1, 4]),
    );
    assert.deepEqual(messages[2]?.layer.references, ['base:1', 'web:1']);
    assert.equal((await verify(store, ['base:1'])).length, 2);
  });

  const damages: readonly (readonly [string, (tree: string) => void, RegExp])[] = [
    [
      'changed content',
      (tree) => {
        writeFileSync(join(tree, 'bin/web'), 'PROGRAM');
        // Without the old time, the time would already show the change.
        utimesSync(join(tree, 'bin/web'), 1_700_000_000, 1_700_000_000);
        chmodSync(join(tree, 'bin/web'), 0o4755);
      },
      /damaged: the content of a file was changed/,
    ],
    ['a missing file', (tree) => rmSync(join(tree, 'bin/link')), /bin\/link/],
    ['a changed mode', (tree) => chmodSync(join(tree, 'bin/web'), 0o755), /bin\/web/],
    ['an additional file', (tree) => mkdirSync(join(tree, 'extra')), /damaged/],
  ];
  for (const [title, damage, problem] of damages) {
    it(`reports a layer with ${title}, its folder and its images`, async (test) => {
      const store = await openStore(makeFolder(test));
      const [base] = await twoImages(store);
      const [tree = ''] = store.resolve('base:1').layerFolders;
      damage(tree);
      const bad = (await verify(store)).filter(({ layer }) => !layer.ok);
      assert.equal(bad.length, 1);
      assert.equal(bad[0]?.layer.digest, base.layers[0]);
      assert.match(bad[0]?.layer.problem ?? '', problem);
      assert.ok(bad[0]?.layer.problem.includes(tree));
      assert.deepEqual(bad[0]?.layer.references, ['base:1', 'web:1']);
    });
  }

  it('reports a changed configuration', async (test) => {
    const { folder, store } = await newStore(test);
    const [base] = await twoImages(store);
    writeFileSync(join(folder, 'images/images/sha256', `${base.id.slice(7)}.json`), '{}');
    const bad = (await verify(store)).filter(({ layer }) => !layer.ok);
    assert.deepEqual(
      bad.map(({ layer }) => layer.digest),
      [base.id],
    );
    assert.match(bad[0]?.layer.problem ?? '', /configuration document was changed/);
  });
});

describe('the disk usage of images', { skip }, () => {
  it('counts shared layers once, and includes the space of unused images', async (test) => {
    const store = await openStore(makeFolder(test));
    const [base, web] = await twoImages(store);
    const all = { images: 2, layersBytes: 70_007 };
    assert.deepEqual(
      store.diskUsage(() => false),
      { ...all, imagesInUse: 0, reclaimableBytes: 70_007 },
    );
    assert.deepEqual(
      store.diskUsage((id) => id === base.id),
      { ...all, imagesInUse: 1, reclaimableBytes: 70_000 },
    );
    assert.deepEqual(
      store.diskUsage((id) => id === web.id),
      { ...all, imagesInUse: 1, reclaimableBytes: 0 },
    );
  });
});
