import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { followLeftOut } from '../../../daemon/cluster/node-transfer.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';

describe('a node that has lost the managers', () => {
  for (const isAsking of [false, true]) {
    it(`is no longer left out after it leaves the swarm ${isAsking ? 'during' : 'after'} a round`, async () => {
      const { clock, advance } = steppedClock();
      const reports: boolean[] = [];
      const stop = followLeftOut(
        clock,
        async () => true,
        (isLeftOut) => reports.push(isLeftOut),
      );
      for (let round = 0; round < 3; round++) {
        advance(10_000);
        await setImmediate();
      }
      assert.deepEqual(reports, [false, false, true]);
      if (isAsking) advance(10_000);
      stop();
      await setImmediate();
      assert.equal(reports.at(-1), false);
    });
  }
});
