import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { createStore } from '../../../manager/store/memory-store.ts';
import { transactionCodec } from '../../../proto/messages.ts';
import { sampleTask } from './store-samples.ts';

/** Returns a store that commits immediately, a clock that the test sets, and the times of its entries. */
function openStore() {
  const clock = { nowMs: 0 };
  const timesMs: number[] = [];
  let index = 0;
  const apply = (entry: Uint8Array): void => {
    index += 1;
    timesMs.push(transactionCodec.decode(entry).proposedAtMs);
    store.apply(entry, index);
  };
  const store = createStore({
    proposer: {
      propose: async (entry) => {
        apply(entry);
        return index;
      },
      version: () => index,
      isLeader: () => true,
    },
    nowMs: () => clock.nowMs,
    log: () => undefined,
  });
  const put = (id: string) => store.update(() => [{ kind: 'put', object: sampleTask(id, 's1', '') }]);
  return { store, clock, timesMs, put, apply, indexNow: () => index };
}

describe('the time of a log entry', () => {
  it('is the current time, but never before that of an earlier entry', async () => {
    const step = fc.record({
      kind: fc.constantFrom('own', 'other'),
      nowMs: fc.integer({ min: 1, max: 1_000 }),
    });
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 12 }), async (steps) => {
        const { clock, timesMs, put, apply } = openStore();
        for (const [place, { kind, nowMs }] of steps.entries()) {
          clock.nowMs = nowMs;
          const before = timesMs.length === 0 ? 0 : Math.max(...timesMs);
          const other = { kind: 'put', object: sampleTask(`t${place}`, 's1', '') } as const;
          if (kind === 'other') apply(transactionCodec.encode({ changes: [other], proposedAtMs: nowMs }));
          else await put(`t${place}`);
          if (kind === 'own') assert.equal(timesMs.at(-1), Math.max(before, nowMs));
        }
      }),
    );
  });

  it('does not decrease while entries are not committed', async () => {
    const { clock, timesMs, put } = openStore();
    clock.nowMs = 900;
    const first = put('a');
    await Promise.resolve();
    clock.nowMs = 100;
    const second = put('b');
    await Promise.all([first, second]);
    clock.nowMs = 200;
    await put('c');
    assert.ok(timesMs.every((timeMs) => timeMs === 900));
  });

  it('follows a clock that is corrected by more than a minute', async () => {
    const { clock, timesMs, put } = openStore();
    clock.nowMs = 90_000;
    await put('a');
    clock.nowMs = 100;
    await put('b');
    assert.deepEqual(timesMs, [90_000, 100]);
  });

  it('is not before the time of a restored snapshot', async () => {
    const earlier = openStore();
    earlier.clock.nowMs = 700;
    await earlier.put('a');
    const { store, clock, put } = openStore();
    const restoration = store.restore(0);
    for (const part of earlier.store.snapshot()) restoration.add(part);
    restoration.finish();
    clock.nowMs = 300;
    await put('b');
    assert.equal(store.view().tasks.get('b')?.createdAtMs, 700);
    assert.equal(store.view().tasks.get('a')?.createdAtMs, 700);
  });
});
