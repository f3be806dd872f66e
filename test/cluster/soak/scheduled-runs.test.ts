import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceRun } from '../../../lib/domain/objects.ts';
import { type ScheduleHistory, scheduleProblems } from './scheduled-runs.ts';

const RUN: ServiceRun = { plannedAtMs: 60_000, endedAtMs: 62_000, state: 'succeeded' };
const FAILED: ServiceRun = { ...RUN, state: 'failed' };
const faults = [{ what: 'power cut', startMs: 61_000, endMs: 70_000 }];

function countProblems(items: readonly ServiceRun[], changes: Partial<ScheduleHistory> = {}): number {
  const runs = { plannedBy: '', items, nextAtMs: 120_000 };
  return scheduleProblems({ createdAtMs: 10_000, runs, executionsMs: [61_000], faults: [], ...changes })
    .length;
}

describe('the check of scheduled runs', () => {
  it('needs a run in each minute', () => {
    assert.equal(countProblems([RUN]), 0);
    assert.equal(countProblems([]), 1);
    assert.equal(countProblems([RUN], { createdAtMs: -10_000 }), 1);
  });

  it('accepts a failed or repeated run only during a fault', () => {
    const executionsMs = [60_000, 61_000];
    assert.equal(countProblems([FAILED]), 1);
    assert.equal(countProblems([FAILED], { faults }), 0);
    assert.equal(countProblems([RUN], { executionsMs }), 1);
    assert.equal(countProblems([RUN], { executionsMs, faults }), 0);
  });

  it('never accepts a success without an execution', () => {
    assert.equal(countProblems([RUN], { executionsMs: [], faults }), 1);
  });
});
