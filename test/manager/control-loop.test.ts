import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DAY_MS, MINUTE_MS } from '../../lib/text/units.ts';
import { MISSED_DECISION_MESSAGE, startControlLoop } from '../../manager/control-loop.ts';
import type { Decide } from '../../manager/store/store.ts';
import { steppedClock } from '../harness/stepped-clock.ts';
import { openApi } from './api/api-store.ts';

describe('the control loop', () => {
  it('asks the controllers again after the clock was set back', async () => {
    const { store } = await openApi();
    const { clock: timers, advance } = steppedClock();
    let offsetMs = 80 * DAY_MS;
    const askedAtMs: number[] = [];
    const decide = (_view: unknown, { nowMs }: { readonly nowMs: number }) => {
      askedAtMs.push(nowMs);
      return { changes: [], wakeAtMs: nowMs + MINUTE_MS };
    };
    const loop = startControlLoop({
      store,
      controllers: [{ name: 'every minute', decide }],
      clock: { ...timers, nowMs: () => timers.nowMs() + offsetMs },
      newId: () => '',
      log: () => undefined,
    });
    for (const byMs of [0, MINUTE_MS, MINUTE_MS]) {
      advance(byMs);
      for (let turn = 0; turn < 5; turn++) await nextTurn();
      offsetMs = 0;
    }
    loop.close();
    assert.deepEqual(askedAtMs, [80 * DAY_MS, MINUTE_MS, 2 * MINUTE_MS]);
  });

  for (const readsLoad of [false, true]) {
    it(`${readsLoad ? 'excuses' : 'reports'} a decision of an audit ${readsLoad ? 'about' : 'without'} the load`, async () => {
      const { store } = await openApi();
      const { clock, advance } = steppedClock();
      const messages: string[] = [];
      let passes = 0;
      const decide: Decide = (_view, { loads }) => {
        if (readsLoad) loads?.get('web');
        return { changes: ++passes === 2 ? [{ kind: 'remove', objectKind: 'task', id: 'old' }] : [] };
      };
      const loop = startControlLoop({
        store,
        controllers: [{ name: 'late', decide }],
        clock,
        loads: new Map(),
        newId: () => '',
        log: (_level, message) => void messages.push(message),
      });
      for (const byMs of [0, DAY_MS]) {
        advance(byMs);
        for (let turn = 0; turn < 5; turn++) await nextTurn();
      }
      loop.close();
      assert.ok(passes >= 2);
      assert.equal(messages.includes(MISSED_DECISION_MESSAGE), !readsLoad);
    });
  }
});
