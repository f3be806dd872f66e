import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  hashedBuckets,
  type Share,
  weightedBuckets,
} from '../../../../agent/network/mesh/core/mesh-shares.ts';

const sharesArbitrary = (most: number): fc.Arbitrary<readonly Share[]> =>
  fc
    .uniqueArray(fc.integer({ min: 0, max: 9_999 }), { minLength: 1, maxLength: most })
    .chain((ids) =>
      fc.tuple(
        ...ids.map((id) =>
          fc
            .integer({ min: 1, max: 4 })
            .map((weight) => ({ id: `task${id}`, address: `address${id}`, weight })),
        ),
      ),
    );

const counts = (buckets: readonly string[]): ReadonlyMap<string, number> => {
  const found = new Map<string, number>();
  for (const address of buckets) found.set(address, (found.get(address) ?? 0) + 1);
  return found;
};

describe('the shares of tasks in new connections', () => {
  it('are proportional to their weights', async () => {
    await fc.assert(
      fc.property(sharesArbitrary(120), (shares) => {
        const buckets = weightedBuckets(shares);
        const found = counts(buckets);
        const whole = shares.reduce((sum, { weight }) => sum + weight, 0);
        for (const { address, weight } of shares) {
          const wanted = (buckets.length * weight) / whole;
          assert.equal(found.get(address), wanted);
        }
      }),
    );
  });

  it('need one bucket for each task if all weights are equal', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 1_000 }), fc.integer({ min: 1, max: 4 }), (tasks, weight) => {
        const shares = Array.from({ length: tasks }, (_, id) => ({ id: `${id}`, address: `a${id}`, weight }));
        assert.deepEqual(
          weightedBuckets(shares),
          shares.map(({ address }) => address),
        );
      }),
    );
  });
});

describe('the hashed buckets of clients', () => {
  it('change only for clients of a removed task', async () => {
    await fc.assert(
      fc.property(sharesArbitrary(12), fc.nat(), (shares, pick) => {
        const leaving = shares[pick % shares.length];
        const before = hashedBuckets(shares);
        const after = hashedBuckets(shares.filter((share) => share !== leaving));
        if (shares.length === 1) return;
        for (const [bucket, address] of before.entries()) {
          if (address === leaving?.address) assert.notEqual(after[bucket], address);
          else assert.equal(after[bucket], address);
        }
      }),
    );
  });

  it('do not depend on the order of tasks', async () => {
    await fc.assert(
      fc.property(sharesArbitrary(12), (shares) => {
        assert.deepEqual(hashedBuckets(shares.toReversed()), hashedBuckets(shares));
      }),
    );
  });

  it('are roughly proportional to the weights', () => {
    const shares = [4, 4, 4, 4, 2, 2, 1].map((weight, id) => ({ id: `task${id}`, address: `${id}`, weight }));
    const buckets = hashedBuckets(shares);
    const found = counts(buckets);
    for (const { address, weight } of shares) {
      const wanted = (buckets.length * weight) / 21;
      const given = found.get(address) ?? 0;
      assert.ok(given > wanted * 0.6 && given < wanted * 1.4, `${given} buckets of ${wanted}`);
    }
  });
});
