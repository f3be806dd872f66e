import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createImageStore } from '../../../../agent/images/store/create-image-store.ts';
import { parseUnsynced } from '../../../../agent/images/store/late-sync.ts';
import { tarOf } from './tar-writer.ts';
import { layerTar, NOW_MS, newStore, openStore, reasonToSkip, UNPACK_BINARY } from './workspace.ts';

const skip = reasonToSkip();

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

/** Creates a store with an image that can be downloaded again. */
async function storeWithPulledImage(test: TestContext) {
  const { folder, store } = await newStore(test);
  const made = await store.importRootfs(once(tarOf([{ name: 'a', data: 'a' }])), {
    reference: 'web:1',
    changes: [],
    message: '',
  });
  const { documentBytes, diffIds } = await store.documents(made.id);
  const [diffId = ''] = diffIds;
  const tar = await layerTar(store, diffId);
  await store.remove('web:1', { force: false, inUse: () => false });
  const intake = store.openIntake();
  const content = { kind: 'stream', bytes: once(tar) } as const;
  await intake.add({ diffId, content }, () => undefined, new AbortController().signal);
  const image = await intake.finish({
    documentBytes,
    references: ['web:1'],
    digests: [],
    manifests: [],
    origin: 'registry',
    canBeFetchedAgain: true,
  });
  return { folder, id: image.id, diffId, mark: join(folder, 'images', 'unsynced.json') };
}

async function untilSynced(mark: string): Promise<void> {
  for (let attempt = 0; attempt < 400; attempt++) {
    if (existsSync(mark) && parseUnsynced(readFileSync(mark))?.layers.length === 0) return;
    await new Promise((resolve) => setTimeout(resolve, 25));
  }
  assert.fail(`the layers were not written to disk: ${readFileSync(mark, 'utf8')}`);
}

describe('layers that can be downloaded again', { skip }, () => {
  it('can be used immediately, and are listed until they are on disk', async (test) => {
    const { mark } = await storeWithPulledImage(test);
    await untilSynced(mark);
  });

  it('are removed if the machine crashed before they were on disk', async (test) => {
    const { folder, id, diffId, mark } = await storeWithPulledImage(test);
    await untilSynced(mark);
    writeFileSync(mark, JSON.stringify({ boot: 'another', layers: [diffId] }));
    const warnings: string[] = [];
    const store = await createImageStore({
      folder: join(folder, 'images'),
      unpackBinaryPath: UNPACK_BINARY,
      nowMs: () => NOW_MS,
      log: (level, message) => void (level === 'warn' && warnings.push(message)),
    });
    assert.throws(() => store.inspect(id), /No such image/);
    assert.match(warnings[0] ?? '', /damaged/);
    assert.equal(existsSync(join(folder, 'images/layers/sha256', diffId.slice('sha256:'.length))), false);
  });

  it('remain if only the daemon was killed, and are written to disk after its restart', async (test) => {
    const { folder, id, diffId, mark } = await storeWithPulledImage(test);
    await untilSynced(mark);
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    writeFileSync(mark, JSON.stringify({ boot, layers: [diffId] }));
    const store = await openStore(folder);
    assert.equal(store.inspect(id).id, id);
    await untilSynced(mark);
  });

  it('are treated as written if the list is damaged', () => {
    assert.equal(parseUnsynced(Buffer.from('{')), null);
    assert.deepEqual(parseUnsynced(Buffer.from('{"boot":"b","layers":["l"]}')), { boot: 'b', layers: ['l'] });
  });
});
