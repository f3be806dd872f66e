import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';

import { skip } from '../../cluster/test-cluster.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { whyNoEngine } from '../real-engine.ts';
import { startBothEngines } from './both-engines.ts';
import { sequences } from './request-kinds.ts';
import { runSteps, textOfStep } from './run-steps.ts';

/** A short version of main.js. */
const SEEDS = [1, 2, 3];
const LENGTH = 15;

describe('Docker Engine and a node with the same requests', { skip: skip || whyNoEngine() }, () => {
  const both = duringSuite(() => startBothEngines());

  for (const seed of SEEDS) {
    it(`return the same responses with seed ${seed}`, async () => {
      const [steps = []] = await fc.sample(sequences(LENGTH), { seed, numRuns: 1 });
      const findings = await runSteps(both.sides, steps);
      assert.deepEqual(findings, [], steps.map(textOfStep).join('\n'));
    });
  }
});
