import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { FEATURES } from './features/features.ts';
import type { SeedOutcome, SeedsReport } from './seeds.ts';
import { describeSeeds, runSeeds } from './seeds.ts';

/** These seeds have each feature. `npm run test:all` adds fifty fresh ones. */
const SEEDS = FEATURES.length - 1;

function noteDigestIn(digests: Map<number, string>): (outcome: SeedOutcome) => void {
  return (outcome) => {
    if (outcome.kind === 'passed') digests.set(outcome.report.seed, outcome.report.digest);
  };
}

describe('a simulated swarm', () => {
  const digests = new Map<number, string>();
  let all: SeedsReport;
  before(async () => {
    all = await runSeeds({ first: 1, last: SEEDS, scope: {} }, 1, noteDigestIn(digests));
  });

  it('keeps its rules during faults, and recovers after them', (t) => {
    t.diagnostic(describeSeeds(all));
    assert.deepEqual(all.failures, []);
    assert.equal(all.passed, SEEDS);
  });

  it('is identical for the same seed, independently of previous simulations, and different for another seed', async () => {
    const again = new Map<number, string>();
    await runSeeds({ first: 4, last: 7, scope: {} }, 1, noteDigestIn(again));
    assert.equal(new Set(again.values()).size, 4);
    for (const [seed, digest] of again) assert.equal(digests.get(seed), digest, `seed ${seed}`);
  });
});
