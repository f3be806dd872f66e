import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { describeSeeds, runSeeds, SEEDS_OF_EACH_RUN, type SeedsReport } from '../seeds.ts';
import { DEFAULT_STEPS } from '../simulate.ts';

const THREADS = 2;

describe('a simulated cluster with releases', () => {
  let report: SeedsReport;
  before(async () => {
    report = await runSeeds(
      { first: 1, last: SEEDS_OF_EACH_RUN, scope: { steps: DEFAULT_STEPS, releases: true } },
      THREADS,
    );
  });

  it('keeps failed versions out and rotated secrets in, and recovers', (t) => {
    t.diagnostic(describeSeeds(report));
    assert.deepEqual(report.failures, []);
    assert.equal(report.passed, SEEDS_OF_EACH_RUN);
  });

  it('reaches every counted case', () => {
    // Few gaps last long enough in a minute. The first scenario reaches this case.
    const { 'nodes down': _rare, ...counts } = report.counts;
    assert.deepEqual(
      Object.entries(counts).filter(([, count]) => count === 0),
      [],
    );
  });
});
