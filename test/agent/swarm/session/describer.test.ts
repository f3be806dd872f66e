import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createDescriber } from '../../../../agent/swarm/session/session.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('the description of a node', () => {
  it('is sent immediately, and later changes are sent together', async () => {
    const timers: (() => void)[] = [];
    const clock = {
      nowMs: () => 0,
      schedule: (_delayMs: number, callback: () => void) => {
        timers.push(callback);
        return () => undefined;
      },
    };
    const sendings: (() => void)[] = [];
    const { describe: describeNode, described } = createDescriber(
      clock,
      () => new Promise<void>((resolve) => void sendings.push(resolve)),
    );
    describeNode();
    assert.equal(sendings.length, 1);
    for (let change = 0; change < 10; change++) describeNode();
    await turn();
    assert.deepEqual([sendings.length, timers.length], [1, 0], 'only one request at a time');
    sendings[0]?.();
    await turn();
    describeNode();
    assert.deepEqual([sendings.length, timers.length], [1, 1], 'the delay has started');
    timers.shift()?.();
    assert.equal(sendings.length, 2);
    sendings[1]?.();
    await turn();
    timers.shift()?.();
    assert.equal(sendings.length, 2, 'no changes to send');
    describeNode();
    assert.equal(sendings.length, 3);

    let isKnown = false;
    describeNode();
    const known = described().then(() => {
      isKnown = true;
    });
    sendings[2]?.();
    await turn();
    assert.deepEqual([sendings.length, isKnown], [4, false], 'a waiting caller skips the delay');
    sendings[3]?.();
    await known;
  });
});
