import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { ReleaseNumbers, ReleasePolicy } from '../../../lib/domain/objects.ts';
import { judgeNumbers, newTasksOf, shareOfStep } from '../../../lib/services/release.ts';

const CANARY: ReleasePolicy = { kind: 'canary', steps: [10, 50] };

function numbers(requests: number, errors: number): ReleaseNumbers {
  return { sinceMs: 0, untilMs: 60_000, requests, errors, slow: 0, latencyMs: 10 };
}

describe('the steps of a release', () => {
  it('round the number of new tasks up, and end with all tasks and traffic', () => {
    const cases: readonly [ReleasePolicy, number, number, tasks: number, share: number][] = [
      [CANARY, 0, 1, 1, 10],
      [CANARY, 0, 11, 2, 10],
      [CANARY, 1, 11, 6, 50],
      [CANARY, 2, 11, 11, 100],
      [{ kind: 'blue-green', steps: [] }, 0, 11, 11, 0],
      [{ kind: 'blue-green', steps: [] }, 1, 11, 11, 100],
    ];
    for (const [policy, step, replicas, tasks, share] of cases) {
      assert.deepEqual(
        [newTasksOf({ policy, step }, replicas), shareOfStep({ policy, step })],
        [tasks, share],
        `${policy.kind}, step ${step} of ${replicas}`,
      );
    }
  });
});

describe('the evaluation of a new version', () => {
  it('requires 20 requests, or three without a success', () => {
    assert.equal(judgeNumbers(CANARY, undefined).verdict, 'few');
    assert.equal(judgeNumbers(CANARY, numbers(19, 18)).verdict, 'few');
    assert.equal(judgeNumbers(CANARY, numbers(2, 2)).verdict, 'few');
    assert.equal(judgeNumbers(CANARY, numbers(3, 3)).verdict, 'bad');
    assert.equal(judgeNumbers({ ...CANARY, successRate: 10 }, numbers(3, 3)).verdict, 'few');
    assert.equal(judgeNumbers(CANARY, numbers(20, 20)).verdict, 'bad');
  });

  it('accepts no version below the limit, and rejects none for a single error', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 20, max: 10_000 }),
        fc.double({ min: 0, max: 1, noNaN: true }),
        (all, share) => {
          const errors = Math.floor(all * share);
          const { verdict } = judgeNumbers(CANARY, numbers(all, errors));
          assert.equal(verdict === 'good', errors <= all * 0.01);
          if (errors === 1) assert.notEqual(verdict, 'bad');
        },
      ),
    );
  });

  it('ignores measurements without a limit, which is the default for manual promotion', () => {
    for (const policy of [
      { ...CANARY, successRate: 0 },
      { ...CANARY, promote: 'manual' as const },
    ]) {
      assert.equal(judgeNumbers(policy, numbers(100, 100)).verdict, 'good');
    }
    const strict: ReleasePolicy = { ...CANARY, promote: 'manual', successRate: 90 };
    assert.equal(judgeNumbers(strict, numbers(100, 50)).verdict, 'bad');
  });
});
