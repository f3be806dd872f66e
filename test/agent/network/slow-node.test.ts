import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { balancerOf, createOverlay, inside, networkStateOf, skipReason } from './overlay-hosts.ts';

it('a node that is slow to apply changes puts off its full comparison', {
  skip: skipReason(),
}, async (test) => {
  const { clock, advance } = steppedClock();
  let [lateMs, stepMs] = [0, 0];
  const nowMs = () => {
    lateMs += stepMs;
    return clock.nowMs() + lateMs;
  };
  const overlay = createOverlay({ ...clock, nowMs });
  test.after(overlay.remove);
  const [{ network, namespace, logged }] = overlay.hosts;
  const apply = (last: number) =>
    network.apply(networkStateOf(overlay, [balancerOf('web', `10.77.1.${last}`, [])], []));
  const isRepairedAfterMinute = async () => {
    advance(MINUTE_MS);
    await setTimeout(50);
    await network.applied();
    return logged.some((line) => line.includes('Repaired'));
  };
  apply(100);
  await network.applied();
  await inside(namespace, 'ip', 'neighbour', 'flush', 'all', 'nud', 'permanent');
  stepMs = 5_000;
  apply(101);
  await network.applied();
  stepMs = 0;
  assert.equal(await isRepairedAfterMinute(), false);
  for (let minutes = 0; !(await isRepairedAfterMinute()); minutes++)
    assert.ok(minutes < 100, 'it never compares');
});
