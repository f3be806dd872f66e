import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createWakeup, type Wakeup } from '../../../lib/time/timing.ts';

/** Returns whether the next wait ends within some turns of the event loop. */
async function isAwake(wakeup: Wakeup): Promise<boolean> {
  let awake = false;
  void wakeup.next().then(() => {
    awake = true;
  });
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
  return awake;
}

describe('a wakeup', () => {
  it('ends the next wait once if it was called before', async () => {
    const wakeup = createWakeup(new AbortController().signal);
    wakeup.wake();
    wakeup.wake();
    assert.equal(await isAwake(wakeup), true);
    assert.equal(await isAwake(wakeup), false);
  });

  it('ends only one wait', async () => {
    const wakeup = createWakeup(new AbortController().signal);
    const waiting = wakeup.next();
    wakeup.wake();
    await waiting;
    assert.equal(await isAwake(wakeup), false);
  });

  it('ends every wait after the signal is aborted', async () => {
    const abort = new AbortController();
    const wakeup = createWakeup(abort.signal);
    const waiting = wakeup.next();
    abort.abort();
    await waiting;
    assert.equal(await isAwake(wakeup), true);
  });
});
