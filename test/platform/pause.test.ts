import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { describe, it } from 'node:test';
import { pause } from '../../platform/system-clock.ts';
import { createManualClock } from '../manager/dispatcher/cluster-fixture.ts';

describe('a pause', () => {
  it('lasts for the requested time', async () => {
    const time = createManualClock();
    const seen: string[] = [];
    const paused = pause(time.clock, 100).then(() => seen.push('over'));
    await time.advance(99);
    assert.deepEqual(seen, []);
    await time.advance(1);
    await paused;
  });

  it('ends when its signal is aborted, and leaves neither a timer nor a listener', async () => {
    const timers = new Set<() => void>();
    const clock = {
      nowMs: () => 0,
      schedule: (_: number, callback: () => void) => {
        timers.add(callback);
        return () => void timers.delete(callback);
      },
    };
    const abort = new AbortController();
    const paused = pause(clock, 100, abort.signal);
    assert.equal(timers.size, 1);
    abort.abort();
    await paused;
    assert.equal(timers.size, 0);
    assert.equal(getEventListeners(abort.signal, 'abort').length, 0);
    await pause(clock, 100, abort.signal);
    assert.equal(timers.size, 0);
  });
});
