import assert from 'node:assert/strict';
import { it } from 'node:test';
import { describeSeeds, runSeeds } from './seeds.ts';
import { DEFAULT_STEPS } from './simulate.ts';

const SEEDS = 3;

it('no node of a simulated cluster sends what another one drops while encryption is switched', async (t) => {
  const report = await runSeeds(
    { first: 1, last: SEEDS, scope: { steps: DEFAULT_STEPS, encryption: true } },
    1,
  );
  t.diagnostic(describeSeeds(report));
  assert.deepEqual(report.failures, []);
  for (const name of ['stages up', 'stages down', 'turns half-way']) assert.ok(report.counts[name], name);
});
