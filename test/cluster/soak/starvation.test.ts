import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { starvations, starvationText, type Wait } from './starvation.ts';

const WAIT: Wait = { host: 'h2', startMs: 10_000, endMs: 11_000, waitedMs: 900 };

describe('a host without processor time', () => {
  it('counts as lost for that period', () => {
    const { lost, startMs, endMs } = starvations([WAIT])[0] ?? {};
    assert.deepEqual({ lost, startMs, endMs }, { lost: 'h2', startMs: 10_000, endMs: 11_000 });
  });

  it('does not count as lost after a short wait', () => {
    assert.deepEqual(starvations([{ ...WAIT, waitedMs: 499 }]), []);
  });

  it('is mentioned only for failures in that period', () => {
    const starved = starvations([WAIT, WAIT, { ...WAIT, host: 'h1' }]);
    assert.match(starvationText(starved, 10_500, 10_600), /no processor for h1 1 times, h2 2 times$/);
    assert.equal(starvationText(starved, 5_000, 9_999), '');
    assert.equal(starvationText(starved, 16_001, 17_000), '');
  });
});
