import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type CollectionCandidate,
  type CollectionPolicy,
  planCollection,
} from '../../../../agent/images/store/core/collection-plan.ts';

const NOW_MS = 1_000_000;
const POLICY: CollectionPolicy = { highPercent: 85, lowPercent: 75, minAgeMs: 1_000 };

function image(
  id: string,
  facts: Partial<CollectionCandidate> & { readonly sizes?: object } = {},
): CollectionCandidate {
  const layers = Object.entries(facts.sizes ?? { [`layer-${id}`]: 10 }).map(([digest, sizeBytes]) => ({
    digest,
    sizeBytes: Number(sizeBytes),
  }));
  return { id, lastUsedAtMs: 0, isUsed: false, isProtected: false, layers, ...facts };
}

function removed(images: readonly CollectionCandidate[], freeBytes: number): readonly string[] {
  return planCollection(images, { totalBytes: 100, freeBytes }, POLICY, NOW_MS).remove;
}

describe('a collection of unused images', () => {
  it('removes nothing below the upper disk usage limit', () => {
    assert.deepEqual(removed([image('a')], 16), []);
    assert.deepEqual(removed([image('a')], 15), ['a']);
  });

  it('removes the least recently used image first, and stops at the lower limit', () => {
    const images = ['a', 'b', 'c'].map((id, place) => image(id, { lastUsedAtMs: 300 - place * 100 }));
    assert.deepEqual(removed(images, 15), ['c']);
    assert.deepEqual(removed(images, 10), ['c', 'b']);
    assert.deepEqual(removed(images, 0), ['c', 'b', 'a']);
  });

  it('never removes images that are in use, kept, or recently used', () => {
    const images = [
      image('used', { isUsed: true }),
      image('kept', { isProtected: true }),
      image('young', { lastUsedAtMs: NOW_MS - 999 }),
      image('old', { lastUsedAtMs: NOW_MS - 1_000 }),
    ];
    assert.deepEqual(removed(images, 0), ['old']);
  });

  it('keeps images whose layers others need, but removes unused images that share layers only with each other', () => {
    const base = { base: 20 };
    const others = [image('used', { isUsed: true, sizes: base }), image('shared', { sizes: base })];
    assert.deepEqual(removed(others, 0), []);
    const pair = [image('a', { sizes: base }), image('b', { sizes: base, lastUsedAtMs: 1 })];
    assert.deepEqual(removed(pair, 0), ['a', 'b']);
  });

  it('returns the wanted and the freed number of bytes', () => {
    const disk = { totalBytes: 100, freeBytes: 5 };
    assert.deepEqual(planCollection([image('a')], disk, POLICY, NOW_MS), {
      usedPercent: 95,
      wantedBytes: 20,
      freedBytes: 10,
      remove: ['a'],
    });
  });

  it('removes nothing if the size of the disk is unknown', () => {
    assert.deepEqual(
      planCollection([image('a')], { totalBytes: 0, freeBytes: 0 }, POLICY, NOW_MS).remove,
      [],
    );
  });
});

const candidates = fc
  .array(
    fc.record({
      lastUsedAtMs: fc.integer({ min: 0, max: NOW_MS }),
      isUsed: fc.boolean(),
      isProtected: fc.boolean(),
      layers: fc.uniqueArray(fc.integer({ min: 0, max: 12 }), { minLength: 1, maxLength: 4 }),
    }),
    { maxLength: 12 },
  )
  .map((images) =>
    images.map((facts, place) => ({
      ...facts,
      id: `image-${place}`,
      layers: facts.layers.map((layer) => ({ digest: `layer-${layer}`, sizeBytes: layer * 3 + 1 })),
    })),
  );

/** Returns the total size of the layers that only removed images have. */
function freedBy(images: readonly CollectionCandidate[], ids: readonly string[]): number {
  const remaining = new Set(
    images.filter(({ id }) => !ids.includes(id)).flatMap(({ layers }) => layers.map(({ digest }) => digest)),
  );
  const freed = new Map(
    images
      .filter(({ id }) => ids.includes(id))
      .flatMap(({ layers }) => layers.filter(({ digest }) => !remaining.has(digest)))
      .map(({ digest, sizeBytes }) => [digest, sizeBytes]),
  );
  return [...freed.values()].reduce((sum, bytes) => sum + bytes, 0);
}

describe('a collection for any images and disk size', () => {
  it('keeps used images, frees the returned number of bytes, removes the oldest first, and not more than required', async () => {
    await fc.assert(
      fc.property(candidates, fc.integer({ min: 0, max: 300 }), (images, freeBytes) => {
        const plan = planCollection(images, { totalBytes: 300, freeBytes }, POLICY, NOW_MS);
        const byId = new Map(images.map((candidate) => [candidate.id, candidate]));
        const chosen = plan.remove.map((id) => byId.get(id));
        assert.ok(chosen.every((candidate) => candidate?.isUsed === false && !candidate.isProtected));
        assert.ok(
          chosen.every((candidate) => (candidate?.lastUsedAtMs ?? NOW_MS) <= NOW_MS - POLICY.minAgeMs),
        );
        assert.equal(freedBy(images, plan.remove), plan.freedBytes);
        const times = chosen.map((candidate) => candidate?.lastUsedAtMs ?? 0);
        assert.deepEqual(
          times,
          [...times].sort((a, b) => a - b),
        );
        // One image fewer would not be enough.
        if (plan.remove.length > 0) assert.ok(freedBy(images, plan.remove.slice(0, -1)) < plan.wantedBytes);
        // It frees too little only if no other image can be removed.
        if (plan.freedBytes < plan.wantedBytes) {
          const free = images.filter(
            ({ isUsed, isProtected, lastUsedAtMs }) =>
              !isUsed && !isProtected && lastUsedAtMs <= NOW_MS - POLICY.minAgeMs,
          );
          assert.equal(
            freedBy(
              images,
              free.map(({ id }) => id),
            ),
            plan.freedBytes,
          );
        }
      }),
      { numRuns: 500 },
    );
  });
});
