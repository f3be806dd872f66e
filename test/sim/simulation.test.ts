import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { describeSeeds, runSeeds, type SeedsReport } from './seeds.ts';

const SEEDS = 56;
const THREADS = 2;
/** Events that only occur in simulations with `--minutes`. */
const RARE = new Set(['scheduled runs', 'missed runs', 'deploy commands']);

/** Simulates seeds, and returns their digests. */
async function simulateSeeds(
  first: number,
  last: number,
  threads: number,
): Promise<{ readonly report: SeedsReport; readonly digests: ReadonlyMap<number, string> }> {
  const digests = new Map<number, string>();
  const report = await runSeeds({ first, last, scope: {} }, threads, (outcome) => {
    if (outcome.kind === 'passed') digests.set(outcome.report.seed, outcome.report.digest);
  });
  return { report, digests };
}

describe('a simulated cluster of managers, agents and clients', () => {
  let all: Awaited<ReturnType<typeof simulateSeeds>>;
  before(async () => {
    all = await simulateSeeds(1, SEEDS, THREADS);
  });

  it('keeps its guarantees during faults, and recovers after them', (t) => {
    const { report } = all;
    t.diagnostic(describeSeeds(report));
    assert.deepEqual(report.failures, []);
    assert.equal(report.passed, SEEDS);
    for (const [name, count] of Object.entries({ ...report.faults, ...report.counts })) {
      assert.ok(count > 0 || RARE.has(name), `the seeds include ${name}`);
    }
  });

  it('is identical for the same seed, independently of previous simulations, and different for another seed', async () => {
    const { digests } = await simulateSeeds(7, 8, 1);
    assert.equal(digests.size, 2);
    assert.notEqual(digests.get(7), digests.get(8));
    for (const [seed, digest] of digests) assert.equal(all.digests.get(seed), digest, `seed ${seed}`);
  });
});
