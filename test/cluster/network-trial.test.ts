import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { formatReport, runTrial } from './network-trial.ts';
import { startingSeed } from './random-numbers.ts';
import { skip } from './test-cluster.ts';

/** A host without processor time looks like a lost one, so other tests would affect the result. */
const skipWithOtherTests =
  process.env.SKEP_NETWORK_TRIAL === undefined
    ? 'needs the machine for itself: set SKEP_NETWORK_TRIAL and run it alone'
    : skip;

describe('the network under load', { skip: skipWithOtherTests }, () => {
  it('has no failed requests during planned changes, and few after the loss of a host', async (t) => {
    const report = await runTrial({
      name: 'network',
      seed: startingSeed(t),
      changes: ['scale down', 'update', 'drain', 'power cut', 'cut inbound'],
      managers: 3,
      workers: 2,
      sparesLeader: true,
      size: 0.5,
      log: (line) => t.diagnostic(line),
    });
    t.diagnostic(formatReport(report));
    assert.deepEqual(report.problems, []);
  });
});
