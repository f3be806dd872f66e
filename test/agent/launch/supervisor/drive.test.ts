import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { supervisionOf } from '../../../../agent/launch/supervisor/core/supervised-record.ts';
import { drive } from '../../../../agent/launch/supervisor/supervisor.ts';
import { createManualClock, settle } from '../../../manager/dispatcher/cluster-fixture.ts';

describe('the steps of a record', () => {
  it('continue after a change in the turn in which it began to wait', async () => {
    const record = { ...supervisionOf(undefined), wanted: 0, done: 0 };
    const driver = {
      clock: createManualClock().clock,
      log: () => assert.fail('no step fails'),
      next: ({ wanted, done }: typeof record) =>
        done === wanted ? ({ kind: 'wait', untilMs: null } as const) : { kind: 'work' },
      perform: async (driven: typeof record) => void driven.done++,
      describe: () => ({ message: '', fields: {} }),
      isClosed: () => false,
    };
    void drive(driver, record);
    record.wanted = 1;
    void drive(driver, record);
    await settle();
    assert.equal(record.done, 1);
  });
});
