import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { openBuildCache } from '../../../agent/builder/build-cache.ts';
import type { CacheRecord } from '../../../agent/builder/core/cache-plan.ts';
import { cacheDocument } from '../../../agent/builder/layer-step.ts';
import { makeFolder } from '../../harness/folder.ts';
import { openStore, reasonToSkip } from '../images/store/workspace.ts';
import { tarOf } from './build-node.ts';

type Store = Awaited<ReturnType<typeof openStore>>;

/** Imports an image with one layer, whose only file contains the text. */
async function stepImage(store: Store, folder: string, text: string) {
  async function* bytes() {
    yield tarOf({ file: text }, folder);
  }
  const { id, layers } = await store.importRootfs(bytes(), {
    reference: `name-${text}`,
    changes: [],
    message: '',
  });
  const intake = store.openIntake();
  intake.missing(layers);
  const documentBytes = cacheDocument(layers, { os: 'linux', architecture: 'amd64' });
  const image = await intake.finish({
    documentBytes,
    references: [],
    digests: [],
    manifests: [],
    origin: 'local',
    isIntermediate: true,
  });
  await store.remove(id, { force: true, inUse: () => false });
  return image;
}

function record(
  number: number,
  image: { readonly id: string; readonly layers: readonly string[] },
): CacheRecord {
  const key = `sha256:${String(number).padStart(64, '0')}`;
  const diffId = image.layers.at(-1) ?? '';
  return { key, diffId, imageId: image.id, createdAtMs: 1, lastUsedAtMs: number, sizeBytes: 10 };
}

describe('the folder of the build cache', { skip: reasonToSkip() }, () => {
  const log = () => undefined;

  it('is loaded again without damaged records, and removes images that no record names', async (test) => {
    const folder = makeFolder(test);
    const images = await openStore(folder);
    const path = join(folder, 'steps');
    const options = { folder: path, images, nowMs: () => 7, log };
    const cache = await openBuildCache(options);
    const image = await stepImage(images, folder, 'a');
    const stray = await stepImage(images, folder, 'b');
    // Builds that run the same step at the same time write the same record.
    await Promise.all(Array.from({ length: 8 }, () => cache.add(record(1, image))));
    cache.use(record(1, image).key);
    await cache.flush();
    writeFileSync(join(path, 'records', `${'f'.repeat(64)}.json`), '{"key":');
    const again = await openBuildCache(options);
    assert.deepEqual(again.records(), [{ ...record(1, image), lastUsedAtMs: 7 }]);
    assert.equal(readdirSync(join(path, 'records')).length, 1);
    assert.deepEqual(images.intermediates(), [image.id]);
    assert.throws(() => images.inspect(stray.id));
    assert.deepEqual(again.find(record(1, image).key, []), { ...record(1, image), lastUsedAtMs: 7 });
    assert.equal(again.find(record(1, image).key, ['sha256:other']), null);
  });

  it('removes records beyond its limits, but not the images that a build uses', async (test) => {
    const folder = makeFolder(test);
    const images = await openStore(folder);
    const limits = { maxBytes: 15, maxAgeMs: 1_000, maxRecords: 10 };
    const cache = await openBuildCache({
      folder: join(folder, 'steps'),
      images,
      limits,
      nowMs: () => 100,
      log,
    });
    const [old, held, fresh] = [
      await stepImage(images, folder, 'a'),
      await stepImage(images, folder, 'b'),
      await stepImage(images, folder, 'c'),
    ];
    for (const [number, image] of [old, held, fresh].entries()) await cache.add(record(number, image));
    const release = images.hold(held.id);
    assert.deepEqual(await cache.prune(false, 0), { records: 1, reclaimedBytes: 10 });
    assert.deepEqual([...images.intermediates()].sort(), [held.id, fresh.id].sort());
    release();
    assert.deepEqual(await cache.prune(false, 0), { records: 1, reclaimedBytes: 10 });
    assert.deepEqual(images.intermediates(), [fresh.id]);
    assert.deepEqual(await cache.prune(true, 2), { records: 0, reclaimedBytes: 0 });
    assert.deepEqual(await cache.prune(true, 3), { records: 1, reclaimedBytes: 10 });
    assert.deepEqual(images.intermediates(), []);
  });

  it('keeps the newest 500 notes', async (test) => {
    const folder = makeFolder(test);
    const images = await openStore(folder);
    const cache = await openBuildCache({ folder: join(folder, 'steps'), images, nowMs: () => 1, log });
    for (let number = 0; number < 510; number++) await cache.addNote(`about ${number}`, { number });
    assert.deepEqual(await cache.note('about 509'), { number: 509 });
    assert.equal(await cache.note('about nothing'), null);
    assert.equal(readdirSync(join(folder, 'steps/notes')).length, 500);
  });
});
