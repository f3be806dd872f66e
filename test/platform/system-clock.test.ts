import assert from 'node:assert/strict';
import { it } from 'node:test';
import { roughly } from '../../lib/time/timing.ts';
import { systemClock } from '../../platform/system-clock.ts';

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
