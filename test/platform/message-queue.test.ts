import assert from 'node:assert/strict';
import { it } from 'node:test';
import { inBursts } from '../../platform/message-queue.ts';
import { systemClock } from '../../platform/system-clock.ts';

it('items that have piled up come together, and before a later error', async () => {
  async function* source() {
    yield* [1, 2, 3];
    await new Promise((resolve) => setTimeout(resolve, 20));
    yield 4;
    throw new Error('lost');
  }
  const bursts = inBursts(source(), systemClock);
  assert.deepEqual([(await bursts.next()).value, (await bursts.next()).value], [[1, 2, 3], [4]]);
  await assert.rejects(bursts.next(), /lost/);
});
