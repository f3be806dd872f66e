import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createAdmission } from '../../../manager/dispatcher/open-sessions.ts';

it('nodes register in their order, four in each turn of the event loop', async () => {
  const turns: (() => void)[] = [];
  const schedule = (_delayMs: number, callback: () => void) => {
    turns.push(callback);
    return () => undefined;
  };
  const awaitTurn = createAdmission({ nowMs: () => 0, schedule });
  let admitted = '';
  for (const node of 'abcdefghij') void awaitTurn().then(() => (admitted += node));
  for (const expected of ['abcd', 'abcdefgh', 'abcdefghij']) {
    await setImmediate();
    assert.equal(admitted, expected);
    turns.shift()?.();
  }
  assert.deepEqual(turns, []);
});
