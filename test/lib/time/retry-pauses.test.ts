import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { nextPauseMs, pauseAfterMs } from '../../../lib/time/timing.ts';

const PAUSES = { firstMs: 100, longestMs: 1_000 };

describe('pauses between attempts', () => {
  it('double up to the maximum, calculated from the last pause or the number of failures', () => {
    const pauses: number[] = [];
    for (let attempts = 0; attempts < 6; attempts++) pauses.push(nextPauseMs(PAUSES, pauses.at(-1) ?? 0));
    assert.deepEqual(pauses, [100, 200, 400, 800, 1_000, 1_000]);
    assert.deepEqual(
      pauses.map((_, place) => pauseAfterMs(PAUSES, place + 1)),
      pauses,
    );
  });

  it('remain at the maximum after many failures', () => {
    assert.equal(pauseAfterMs(PAUSES, 100_000), 1_000);
  });
});
