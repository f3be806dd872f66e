import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { FEATURES } from './features/features.ts';
import type { SeedOutcome, SeedsReport } from './seeds.ts';
import { describeSeeds, runSeeds } from './seeds.ts';

/** The seeds end as soon as they have reached everything. */
const MAX_SEEDS = 500;
const THREADS = 2;
/** Few mixed seeds reach these cases, so they are looked for in seeds with only their feature. */
const RARE: Readonly<Record<string, readonly string[]>> = {
  volumes: [
    'moves failed at the switch',
    'backups kept of an earlier volume',
    'restores after a loss',
    'resets',
    'prunes of unused data',
    'nodes joined again',
    'refused removals of nodes',
  ],
  releases: ['awaited promotions', 'failed versions tried on request', 'refused rollbacks'],
  consensus: ['torn writes'],
  recovery: ['good backups of two leaders', 'restores of an older backup'],
};

function unreached({ faults, counts }: SeedsReport): readonly string[] {
  return Object.entries({ ...faults, ...counts }).flatMap(([name, count]) => (count === 0 ? name : []));
}

function noteDigestIn(digests: Map<number, string>): (outcome: SeedOutcome) => void {
  return (outcome) => {
    if (outcome.kind === 'passed') digests.set(outcome.report.seed, outcome.report.digest);
  };
}

describe('a simulated swarm', () => {
  const digests = new Map<number, string>();
  const missing = (report: SeedsReport) =>
    unreached(report).filter((name) => !Object.values(RARE).flat().includes(name));
  let all: SeedsReport;
  before(async () => {
    // By then, each feature has named its cases.
    const isEnough = (report: SeedsReport) =>
      report.passed > 2 * FEATURES.length && missing(report).length === 0;
    all = await runSeeds({ first: 1, last: MAX_SEEDS, scope: {} }, THREADS, noteDigestIn(digests), isEnough);
  });

  it('keeps its rules during faults, and recovers after them', (t) => {
    t.diagnostic(describeSeeds(all));
    assert.deepEqual(all.failures, []);
    assert.deepEqual(missing(all), []);
  });

  for (const [feature, cases] of Object.entries(RARE)) {
    it(`reaches the rare cases of ${feature}`, async () => {
      const left = ({ counts }: SeedsReport) => cases.filter((name) => !counts[name] && !all.counts[name]);
      const task = { first: 1, last: MAX_SEEDS, scope: { features: [feature], only: true } };
      const report =
        left(all).length === 0 ? all : await runSeeds(task, 1, undefined, (one) => left(one).length === 0);
      assert.deepEqual(report.failures, []);
      assert.deepEqual(left(report), []);
    });
  }

  it('is identical for the same seed, independently of previous simulations, and different for another seed', async () => {
    const again = new Map<number, string>();
    await runSeeds({ first: 4, last: 7, scope: {} }, 1, noteDigestIn(again));
    assert.equal(new Set(again.values()).size, 4);
    for (const [seed, digest] of again) assert.equal(digests.get(seed), digest, `seed ${seed}`);
  });
});
