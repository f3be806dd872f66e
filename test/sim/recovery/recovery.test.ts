import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { describeSeeds, runSeeds, SEEDS_OF_EACH_RUN, type SeedsReport } from '../seeds.ts';
import { DEFAULT_STEPS } from '../simulate.ts';

const THREADS = 2;

describe('a simulated swarm that is lost', () => {
  let report: SeedsReport;
  before(async () => {
    const scope = { steps: DEFAULT_STEPS, recovery: true };
    report = await runSeeds({ first: 1, last: SEEDS_OF_EACH_RUN, scope }, THREADS);
  });

  it('comes back from its backups under random commands and faults', (t) => {
    t.diagnostic(describeSeeds(report));
    assert.deepEqual(report.failures, []);
    assert.equal(report.passed, SEEDS_OF_EACH_RUN);
  });

  it('reaches every counted case', () => {
    assert.deepEqual(
      Object.entries(report.counts).filter(([, count]) => count === 0),
      [],
    );
  });
});
