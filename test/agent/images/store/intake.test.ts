import assert from 'node:assert/strict';
import { existsSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import type { ImageExchange } from '../../../../agent/images/store/image-exchange.ts';
import type { ImageIntake, LayerBlob, ReceivedImage } from '../../../../agent/images/store/image-intake.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { inPieces, sha256, tarOf } from './tar-writer.ts';
import { listAll, NOW_MS, newStore, openStore, reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();
const LOWER = tarOf([
  { name: 'etc/', type: '5' },
  { name: 'etc/name', data: 'lower' },
]);
const UPPER = tarOf([{ name: 'etc/name', data: 'upper' }]);
const NEVER = new AbortController().signal;
const ignore = (): void => undefined;

function documentFor(layers: readonly Uint8Array[], extra: object = {}): Buffer {
  return Buffer.from(
    JSON.stringify({
      architecture: 'amd64',
      os: 'linux',
      rootfs: { type: 'layers', diff_ids: layers.map(sha256) },
      ...extra,
    }),
  );
}

function received(documentBytes: Uint8Array, extra: Partial<ReceivedImage> = {}): ReceivedImage {
  return { documentBytes, references: ['web:1'], digests: [], manifests: [], origin: 'registry', ...extra };
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}

function stream(tar: Uint8Array, onRead = ignore): LayerBlob {
  async function* bytes(): AsyncGenerator<Uint8Array> {
    onRead();
    yield* inPieces(tar, 700);
  }
  return { diffId: sha256(tar), content: { kind: 'stream', bytes: bytes() } };
}

async function addAll(intake: ImageIntake, tars: readonly Uint8Array[]): Promise<void> {
  for (const tar of tars) await intake.add(stream(tar), ignore, NEVER);
}

/** Adds the image `web:1` with one layer. */
async function addImage(store: ImageExchange): Promise<string> {
  const intake = store.openIntake();
  await addAll(intake, [LOWER]);
  return (await intake.finish(received(documentFor([LOWER])))).id;
}

describe('an image that is being received', { skip }, () => {
  it('becomes visible when it is complete, with its names, digests and manifests', async (test) => {
    const { folder, store } = await newStore(test);
    const intake = store.openIntake();
    assert.deepEqual(intake.missing([sha256(LOWER), sha256(UPPER)]), [sha256(LOWER), sha256(UPPER)]);
    await addAll(intake, [LOWER, UPPER]);
    assert.deepEqual(store.list(), []);
    assert.equal(store.layer(sha256(LOWER)), null);
    assert.deepEqual(intake.missing([sha256(LOWER), sha256(UPPER)]), []);
    const document = documentFor([LOWER, UPPER], { author: 'me', variant: 'v7', comment: 'c' });
    const manifest = json({ config: { digest: sha256(document) }, layers: [] });
    const index = json({ manifests: [{ digest: sha256(manifest) }] });
    const digests = [`docker.io/library/web@${sha256(index)}`];
    const image = await intake.finish(received(document, { digests, manifests: [manifest, index] }));
    assert.deepEqual([image.author, image.variant, image.comment], ['me', 'v7', 'c']);
    assert.deepEqual([image.references, image.localReferences], [['web:1'], []]);
    assert.deepEqual(image.digests, [`web@${sha256(index)}`]);
    const again = await openStore(folder);
    for (const text of ['web:1', `web:1@${sha256(index)}`, sha256(manifest)]) {
      assert.deepEqual(again.inspect(text), image, text);
    }
    const documents = await again.documents(sha256(index));
    assert.deepEqual(documents.manifests.map(sha256), [sha256(manifest), sha256(index)]);
    assert.equal(sha256(documents.documentBytes), image.id);
    await again.remove('web:1', { force: false, inUse: () => false });
    assert.deepEqual(listAll(join(folder, 'images/manifests/sha256')), []);
  });

  it('leaves no files if it is abandoned', async (test) => {
    const { folder, store } = await newStore(test);
    const before = listAll(join(folder, 'images'));
    const intake = store.openIntake();
    await addAll(intake, [LOWER]);
    await intake.abandon();
    await intake.abandon();
    assert.deepEqual(listAll(join(folder, 'images')), before);
    await assert.rejects(intake.finish(received(documentFor([LOWER]))), { code: 'FAILED_PRECONDITION' });
  });

  it('unpacks a layer only once if two images add it, and keeps it if one of them is abandoned', async (test) => {
    const store = await openStore(makeFolder(test));
    const [first, second] = [store.openIntake(), store.openIntake()];
    let reads = 0;
    await Promise.all(
      [first, second].map((intake) =>
        intake.add(
          stream(LOWER, () => reads++),
          ignore,
          NEVER,
        ),
      ),
    );
    assert.equal(reads, 1);
    await first.abandon();
    const image = await second.finish(received(documentFor([LOWER])));
    assert.deepEqual(image.layers, [sha256(LOWER)]);
  });

  it('uses its own stream if another image fails to add the same layer', async (test) => {
    const store = await openStore(makeFolder(test));
    const [first, second] = [store.openIntake(), store.openIntake()];
    const bad: LayerBlob = { ...stream(UPPER), diffId: sha256(LOWER) };
    const outcomes = await Promise.allSettled([
      first.add(bad, ignore, NEVER),
      second.add(stream(LOWER), ignore, NEVER),
    ]);
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ['rejected', 'fulfilled'],
    );
    await first.abandon();
    assert.equal((await second.finish(received(documentFor([LOWER])))).sizeBytes, 5);
  });

  it('keeps existing layers until it is complete, even if their image is removed', async (test) => {
    const { folder, store } = await newStore(test);
    const id = await addImage(store);
    const second = store.openIntake();
    assert.deepEqual(second.missing([sha256(LOWER)]), []);
    const third = store.openIntake();
    assert.deepEqual(third.missing([sha256(LOWER)]), []);
    await store.remove(id, { force: true, inUse: () => false });
    await third.abandon();
    const image = await second.finish(received(documentFor([LOWER], { author: 'other' })));
    assert.ok(existsSync(join(store.resolve(image.id).layerFolders[0] ?? '', 'etc/name')));
    await store.remove(image.id, { force: true, inUse: () => false });
    assert.deepEqual(readdirSync(join(folder, 'images/layers/sha256')), []);
  });

  it('is refused if a layer is missing or a manifest belongs to another image', async (test) => {
    const { folder, store } = await newStore(test);
    await assert.rejects(store.openIntake().finish(received(documentFor([LOWER]))), {
      code: 'FAILED_PRECONDITION',
      message: /layer .* is missing/,
    });
    for (const manifest of [json({ config: { digest: sha256(UPPER) } }), json({ manifests: [] }), json([])]) {
      const intake = store.openIntake();
      await addAll(intake, [LOWER]);
      await assert.rejects(intake.finish(received(documentFor([LOWER]), { manifests: [manifest] })), {
        code: 'INVALID_ARGUMENT',
      });
    }
    assert.deepEqual(store.list(), []);
    assert.deepEqual(readdirSync(join(folder, 'images/layers/sha256')), []);
  });
});

describe('a downloaded layer', { skip }, () => {
  it('is unpacked, its file is removed, and its blob is recorded with its repositories', async (test) => {
    const { folder, store } = await newStore(test);
    const zipped = gzipSync(LOWER);
    const path = join(store.downloadFolder, `${sha256(zipped).slice(7)}.part`);
    writeFileSync(path, zipped);
    const descriptor = { mediaType: 'x/gzip', digest: sha256(zipped), sizeBytes: zipped.length };
    const intake = store.openIntake();
    const counts: number[] = [];
    const blob: LayerBlob = { diffId: sha256(LOWER), descriptor, content: { kind: 'file', path } };
    await intake.add(blob, (bytes) => counts.push(bytes), NEVER);
    assert.equal(existsSync(path), false);
    assert.equal(counts.at(-1), zipped.length);
    const digests = [`web@${sha256(zipped)}`, `registry.example/a/web@${sha256(zipped)}`];
    await intake.finish(received(documentFor([LOWER]), { digests }));
    const known = { ...descriptor, repository: 'registry.example/a/web' };
    await store.rememberBlob(sha256(LOWER), known);
    await store.rememberBlob(sha256(LOWER), { ...known, mediaType: 'y/gzip' });
    const layer = (await openStore(folder)).layer(sha256(LOWER));
    assert.equal(layer?.tarBytes, LOWER.length);
    assert.deepEqual(layer?.blobs, [
      { ...descriptor, repository: 'docker.io/library/web' },
      { ...known, mediaType: 'y/gzip' },
    ]);
  });

  it('is not recorded as a blob with another digest if it already existed', async (test) => {
    const store = await openStore(makeFolder(test));
    const intake = store.openIntake();
    await addAll(intake, [LOWER]);
    const descriptor = { mediaType: 'x', digest: sha256(UPPER), sizeBytes: UPPER.length };
    await intake.add({ ...stream(LOWER), descriptor }, ignore, NEVER);
    await intake.finish(received(documentFor([LOWER]), { digests: [`web@${sha256(UPPER)}`] }));
    assert.deepEqual(store.layer(sha256(LOWER))?.blobs, []);
  });

  it('is refused and removed if its digest is wrong', async (test) => {
    const store = await openStore(makeFolder(test));
    const path = join(store.downloadFolder, 'x.part');
    writeFileSync(path, UPPER);
    const intake = store.openIntake();
    const blob: LayerBlob = { diffId: sha256(LOWER), content: { kind: 'file', path } };
    await assert.rejects(intake.add(blob, ignore, NEVER), { code: 'INVALID_ARGUMENT', message: /damaged/ });
    assert.equal(existsSync(path), false);
    await intake.abandon();
  });

  it('is checked against the digest of its blob, if it is a stream', async (test) => {
    const store = await openStore(makeFolder(test));
    const intake = store.openIntake();
    const descriptor = { mediaType: 'x', digest: sha256(UPPER), sizeBytes: LOWER.length };
    await assert.rejects(intake.add({ ...stream(LOWER), descriptor }, ignore, NEVER), {
      code: 'INVALID_ARGUMENT',
      message: /its digest is/,
    });
    await intake.add({ ...stream(UPPER), descriptor }, ignore, NEVER);
    await intake.abandon();
  });

  it('remains for the next attempt if unpacking is cancelled', async (test) => {
    const store = await openStore(makeFolder(test));
    const path = join(store.downloadFolder, 'x.part');
    writeFileSync(path, LOWER);
    const intake = store.openIntake();
    const blob: LayerBlob = { diffId: sha256(LOWER), content: { kind: 'file', path } };
    await assert.rejects(intake.add(blob, ignore, AbortSignal.abort()), { code: 'CANCELLED' });
    assert.equal(existsSync(path), true);
    await intake.abandon();
  });

  it('is removed after a day without progress, also when the store opens', async (test) => {
    const folder = makeFolder(test);
    const { downloadFolder } = await openStore(folder);
    const dayMs = 24 * 60 * 60_000;
    for (const [name, ageMs] of [
      ['old.part', dayMs + 2_000],
      ['young.part', dayMs - 2_000],
    ] as const) {
      writeFileSync(join(downloadFolder, name), 'x');
      const atS = (NOW_MS - ageMs) / 1000;
      utimesSync(join(downloadFolder, name), atS, atS);
    }
    const store = await openStore(folder);
    assert.deepEqual(readdirSync(downloadFolder), ['young.part']);
    const atS = (NOW_MS - dayMs - 2_000) / 1000;
    utimesSync(join(downloadFolder, 'young.part'), atS, atS);
    await store.cleanDownloads();
    assert.deepEqual(readdirSync(downloadFolder), []);
  });
});

describe('an image that a transfer reads', { skip }, () => {
  it('is not removed, pruned or collected until it is released', async (test) => {
    const store = await openStore(makeFolder(test), () => NOW_MS);
    const intake = store.openIntake();
    await addAll(intake, [LOWER]);
    const { id } = await intake.finish(received(documentFor([LOWER]), { references: [] }));
    const [first, second] = [store.hold(id), store.hold(id)];
    const remove = () => store.remove(id, { force: true, inUse: () => false });
    const nobody = (): boolean => false;
    const policy = { highPercent: 1, lowPercent: 1, minAgeMs: 0 };
    const disk = { totalBytes: 100, freeBytes: 0 };
    first();
    first();
    await assert.rejects(remove(), { code: 'FAILED_PRECONDITION', message: /being transferred or saved/ });
    assert.deepEqual((await store.prune({ all: true, untilMs: 0, labels: [] }, nobody)).deleted, []);
    assert.deepEqual((await store.collect(disk, policy, nobody)).deleted, []);
    second();
    const collected = await store.collect(disk, policy, nobody);
    assert.deepEqual([collected.deleted, collected.reclaimedBytes], [[id, sha256(LOWER)], 5]);
    assert.throws(() => store.hold(id), { code: 'NOT_FOUND' });
  });
});

describe('the last use of an image', { skip }, () => {
  it('is visible immediately, and written to disk after a minute', async (test) => {
    const folder = makeFolder(test);
    let nowMs = NOW_MS;
    const store = await openStore(folder, () => nowMs);
    const id = await addImage(store);
    const onDisk = async () => {
      // This call waits for earlier writes, and does not write the list of images itself.
      await store.rememberBlob('sha256:none', { mediaType: '', digest: '', sizeBytes: 0, repository: '' });
      return (await openStore(folder)).inspect(id).lastUsedAtMs;
    };
    nowMs += 30_000;
    store.resolve(id);
    assert.equal(store.inspect(id).lastUsedAtMs, nowMs);
    assert.equal(await onDisk(), NOW_MS);
    nowMs += 30_000;
    store.resolve('web:1');
    assert.equal(await onDisk(), nowMs);
  });
});
