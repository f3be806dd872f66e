import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type FailureCounter,
  SYMPTOM_PERIOD_MS,
  symptomsOf,
  watchCounters,
} from '../../../agent/history/core/symptoms.ts';

/** Takes the failures of each period, among `total` events. Returns a letter for each: severe, warning or nothing. */
function reports(kind: FailureCounter['kind'], periods: readonly number[], total?: number): string {
  let counter = { kind, id: 'a', serviceId: 's', container: '', failures: 7, successes: 0 };
  let list = watchCounters(undefined, [counter], 0);
  const letters = periods.map((failures, index) => {
    counter = {
      ...counter,
      failures: counter.failures + failures,
      successes: counter.successes + (total ?? failures) - failures,
    };
    list = watchCounters(list, [counter], (index + 1) * SYMPTOM_PERIOD_MS);
    const [symptom] = symptomsOf(list);
    return symptom === undefined ? '-' : symptom.isSevere ? 'S' : 'w';
  });
  return letters.join('');
}

const quiet = (periods: number): number[] => Array(periods).fill(0);

describe('the failures that a node counts', () => {
  it('are no symptom if few requests fail, or only for a moment', () => {
    assert.equal(reports('requests', [100, 100, 10, 10, 10, 100, 0], 100), '-------');
  });

  it('are one until nearly all requests succeed again', () => {
    assert.equal(reports('requests', [30, 30, 30, 90, 10, 1], 100), '--wSS-');
  });

  it('add up on a site with few visitors, and end without any', () => {
    assert.match(reports('requests', [2, 0, 0, 2, 0, 1, ...quiet(21)]), /^-{5}S{20}--$/);
  });

  it('include slow restarts, but not those of a difficult start', () => {
    assert.match(reports('restarts', [1, ...quiet(10), 1, ...quiet(10), 1]), /^-+w$/);
    assert.match(reports('restarts', [8, ...quiet(5)]), /^-+$/);
  });

  it('include each new kill for memory', () => {
    assert.match(reports('memory-kills', [0, 1, ...quiet(60)]), /^-w{60}-$/);
  });
});
