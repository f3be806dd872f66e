import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { describeSeeds, runSeeds, SEEDS_OF_EACH_RUN, type SeedsReport } from '../seeds.ts';
import { DEFAULT_STEPS } from '../simulate.ts';

const THREADS = 2;

async function simulateSeeds(first: number, last: number, threads: number) {
  const digests = new Map<number, string>();
  const scope = { steps: DEFAULT_STEPS, volumes: true };
  const report: SeedsReport = await runSeeds({ first, last, scope }, threads, (outcome) => {
    if (outcome.kind === 'passed') digests.set(outcome.report.seed, outcome.report.digest);
  });
  return { report, digests };
}

describe('a simulated cluster with volumes', () => {
  let all: Awaited<ReturnType<typeof simulateSeeds>>;
  before(async () => {
    all = await simulateSeeds(1, SEEDS_OF_EACH_RUN, THREADS);
  });

  it('keeps the rules of volumes under random commands and faults, and recovers', (t) => {
    t.diagnostic(describeSeeds(all.report));
    assert.deepEqual(all.report.failures, []);
    assert.equal(all.report.passed, SEEDS_OF_EACH_RUN);
  });

  it('reaches every fault and every counted case', () => {
    const counts = Object.entries({ ...all.report.faults, ...all.report.counts });
    assert.deepEqual(
      counts.filter(([, count]) => count === 0),
      [],
    );
  });

  it('is identical for the same seed, independently of previous simulations', async () => {
    const { digests } = await simulateSeeds(7, 8, 1);
    assert.equal(digests.size, 2);
    for (const [seed, digest] of digests) assert.equal(all.digests.get(seed), digest, `seed ${seed}`);
  });
});
