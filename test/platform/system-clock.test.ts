import assert from 'node:assert/strict';
import { it } from 'node:test';
import { roughly } from '../../lib/time/timing.ts';
import { inBursts, systemClock } from '../../platform/system-clock.ts';

const { schedule } = roughly(systemClock);
const countTimers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;

it('rough timers share a timer, which ends with the last of them', () => {
  const before = countTimers();
  const cancels = Array.from({ length: 50 }, () => schedule(60_000, assert.fail));
  assert.ok(countTimers() < before + 10);
  for (const cancel of cancels) cancel();
  assert.equal(countTimers(), before);
});

it('a rough timer can cancel another of the same moment', async () => {
  const calls: string[] = [];
  schedule(1_000, () => cancel());
  const cancel = schedule(1_000, () => calls.push('cancelled'));
  const note = () => calls.push('kept');
  schedule(1_000, note);
  schedule(1_000, note);
  await new Promise<void>((resolve) => schedule(1_000, resolve));
  assert.deepEqual(calls, ['kept', 'kept']);
});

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
