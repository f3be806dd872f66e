import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { openLayerParts } from '../../../../agent/images/store/exchange.ts';
import type { LayerParts } from '../../../../agent/images/store/image-exchange.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { NEVER, unpackBytes } from './layer-place.ts';
import { inPieces, sha256, tarOf } from './tar-writer.ts';
import { newStore, reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();
const TAR = tarOf([
  { name: 'etc/', type: '5' },
  // More than skep-unpack reads at once.
  { name: 'etc/large', data: randomBytes(700_000) },
  { name: 'etc/small', data: 'small' },
  { name: 'etc/text', data: 'again and again '.repeat(50_000) },
]);

async function bytesOf(parts: LayerParts, fromByte: number, toByte: number): Promise<Buffer> {
  const { position, byteLength } = await parts.make(fromByte, toByte);
  const bytes = Buffer.alloc(byteLength);
  await parts.read(bytes, position);
  return bytes;
}

describe('the parts of an opened layer', { skip }, () => {
  it('are the requested bytes of the tar, in any order', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    const parts = await openLayerParts(layer, join(makeFolder(test), 'parts'), 'none', NEVER);
    test.after(() => parts.close());
    const byte = fc.integer({ min: 0, max: TAR.length });
    await fc
      .assert(
        fc.property(byte, byte, async (one, other) => {
          const [first, middle] = [Math.min(one, other), Math.max(one, other)];
          // The second part starts at the end of the first one.
          const [left, right] = await Promise.all([
            bytesOf(parts, first, middle),
            bytesOf(parts, middle, TAR.length),
          ]);
          assert.ok(left.equals(TAR.subarray(first, middle)), `${first}-${middle}`);
          assert.ok(right.equals(TAR.subarray(middle)), `${middle}-`);
        }),
        { numRuns: 60, endOnFailure: true },
      )
      .finally(() => parts.close());
  });

  it('are compressed separately, always to the same bytes', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    const folder = makeFolder(test);
    const parts = await openLayerParts(layer, join(folder, 'parts'), 'zstd', NEVER);
    test.after(() => parts.close());
    const cuts = [0, 300_001, 300_001, 900_000, TAR.length];
    const frames: Buffer[] = [];
    for (const [place, fromByte] of cuts.slice(0, -1).entries()) {
      const toByte = cuts[place + 1] ?? 0;
      const frame = await bytesOf(parts, fromByte, toByte);
      assert.ok(frame.equals(await bytesOf(parts, fromByte, toByte)));
      frames.push(frame);
    }
    const input = Buffer.concat(frames);
    assert.ok(execFileSync('zstd', ['-dqc'], { input, maxBuffer: 1 << 26 }).equals(TAR));
    assert.deepEqual(readdirSync(folder), [], 'the file is not temporary');
    await parts.close();
  });

  it('fail permanently after a missing file', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    rmSync(join(layer.treeFolder, 'etc/small'));
    const parts = await openLayerParts(layer, join(makeFolder(test), 'parts'), 'zstd', NEVER);
    test.after(() => parts.close());
    await bytesOf(parts, 0, 512);
    const lost = { code: 'DATA_LOSS', message: /entry "etc\/small": the file is missing/ };
    await assert.rejects(parts.make(0, TAR.length), lost);
    await assert.rejects(parts.make(0, 512), lost);
    await parts.close();
  });

  it('fail after they are cancelled or closed', async (test) => {
    const { layer } = await unpackBytes(test, TAR);
    const stop = new AbortController();
    const parts = await openLayerParts(layer, join(makeFolder(test), 'parts'), 'none', stop.signal);
    test.after(() => parts.close());
    stop.abort();
    await assert.rejects(parts.make(0, 5), { code: 'CANCELLED' });
    await parts.close();
    const closed = await openLayerParts(layer, join(makeFolder(test), 'parts'), 'none', NEVER);
    test.after(() => closed.close());
    const making = assert.rejects(closed.make(0, TAR.length));
    await Promise.all([closed.close(), making]);
  });

  it('remain available while the image is removed; the layer is removed when they are closed', async (test) => {
    const { folder, store } = await newStore(test);
    await store.importRootfs(inPieces(TAR), { reference: 'large:1', changes: [], message: '' });
    const diffId = sha256(TAR);
    const parts = await store.openParts(diffId, 'none', NEVER);
    await store.remove('large:1', { force: false, inUse: () => false });
    assert.ok((await bytesOf(parts, 0, TAR.length)).equals(TAR));
    await parts.close();
    assert.deepEqual(readdirSync(join(folder, 'images/layers/sha256')), []);
    assert.deepEqual(readdirSync(join(folder, 'images/temporary')), []);
    await assert.rejects(store.openParts(diffId, 'none', NEVER), { code: 'NOT_FOUND' });
  });
});
