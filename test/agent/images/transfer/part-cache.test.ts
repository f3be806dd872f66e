import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { LayerParts } from '../../../../agent/images/store/image-exchange.ts';
import {
  CACHE_TTL_MS,
  createPartCache,
  MAX_CACHE_BYTES,
  MAX_CACHE_FILE_BYTES,
} from '../../../../agent/images/transfer/part-cache.ts';
import { createManualClock } from '../../../manager/dispatcher/cluster-fixture.ts';

const STEP_BYTES = 1_000;

/** Creates a cache whose parts have `partBytes`, and records its actions. */
function openCache({
  partBytes = 10,
  fails = () => false,
}: {
  partBytes?: number;
  fails?: () => boolean;
} = {}) {
  const clock = createManualClock();
  const events: string[] = [];
  const open = async (diffId: string): Promise<LayerParts> => {
    events.push(`open ${diffId}`);
    let made = 0;
    return {
      async make(fromByte) {
        events.push(`make ${diffId} ${fromByte}`);
        await turn();
        if (fails()) throw new Error('damaged');
        return { position: partBytes * made++, byteLength: partBytes };
      },
      read: async (into, position) => void into.fill(position),
      close: async () => void events.push(`close ${diffId}`),
    };
  };
  const cache = createPartCache({ open, clock: clock.clock });
  const get = (diffId: string, step = 0) =>
    cache.get(diffId, { fromByte: step * STEP_BYTES, toByte: (step + 1) * STEP_BYTES, compression: 'zstd' });
  const count = (start: string) => events.filter((event) => event.startsWith(start)).length;
  return { cache, clock, get, count, events };
}

describe('the cached parts of layers', () => {
  it('are created once, and their layer is opened once', async () => {
    const { get, count, events } = openCache();
    const parts = await Promise.all([get('a', 0), get('a', 1), get('a', 0), get('a', 1)]);
    parts.push(await get('a', 0));
    assert.deepEqual(events, ['open a', 'make a 0', 'make a 1000']);
    const bytes = new Uint8Array(1);
    const read: number[] = [];
    for (const part of parts) {
      await part.read(bytes, 3);
      read.push(bytes[0] ?? 0);
    }
    assert.deepEqual(read, [3, 13, 3, 13, 3]);
    await get('b');
    assert.equal(count('open'), 2);
  });

  it('are removed when they were unused for a while, but not while they are sent', async () => {
    const { clock, get, count } = openCache();
    const sent = await get('a');
    const idle = await get('b');
    idle.release();
    await clock.advance(CACHE_TTL_MS - 1);
    await turn();
    assert.equal(count('close'), 0);
    await clock.advance(CACHE_TTL_MS);
    await turn();
    assert.deepEqual([count('close b'), count('close a')], [1, 0]);
    sent.release();
    await clock.advance(2 * CACHE_TTL_MS);
    await turn();
    assert.equal(count('close a'), 1);
  });

  it('are distributed over several files for a large layer, so that old ones can be removed', async () => {
    const { get, count, events } = openCache({ partBytes: MAX_CACHE_FILE_BYTES / 4 });
    for (let step = 0; step < 40; step++) {
      (await get('a', step)).release();
      const keptFiles = count('open') - count('close');
      assert.ok(
        keptFiles * MAX_CACHE_FILE_BYTES <= MAX_CACHE_BYTES + MAX_CACHE_FILE_BYTES,
        `${keptFiles} are kept`,
      );
      await turn();
    }
    assert.deepEqual([count('open'), count('make')], [10, 40]);
    // The newest files still exist.
    (await get('a', 30)).release();
    assert.equal(events.length, 50 + count('close'));
    (await get('a', 0)).release();
    assert.equal(count('make a 0'), 2);
  });

  it('are limited to the number of helper processes', async () => {
    const { get, count } = openCache();
    for (let layer = 0; layer < 30; layer++) (await get(`layer${layer}`)).release();
    await turn();
    assert.ok(count('open') - count('close') <= 9);
  });

  it('are created again after a failure', async () => {
    let isDamaged = true;
    const { get, count, events } = openCache({ fails: () => isDamaged });
    const both = await Promise.allSettled([get('a', 0), get('a', 0)]);
    assert.deepEqual(
      both.map(({ status }) => status),
      ['rejected', 'rejected'],
    );
    await turn();
    assert.deepEqual(events, ['open a', 'make a 0', 'close a']);
    isDamaged = false;
    await get('a', 0);
    assert.equal(count('open'), 2);
  });

  it('are closed with the cache, or after they are sent', async () => {
    const { cache, get, count } = openCache();
    (await get('a')).release();
    const sent = await get('b');
    await cache.close();
    assert.deepEqual([count('close a'), count('close b')], [1, 0]);
    await sent.read(new Uint8Array(1), 0);
    sent.release();
    await turn();
    assert.equal(count('close b'), 1);
    await assert.rejects(get('c'));
  });
});
