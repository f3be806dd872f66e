import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Wakeup } from '../../../lib/time/timing.ts';
import { createStreamRounds, type StreamRounds } from '../../../manager/dispatcher/assignment-stream.ts';
import { createManualClock } from './cluster-fixture.ts';

/** Returns streams that send a message in each round, or none if `hasNews` is false. */
function startStreams(count: number, hasNews = true) {
  const { clock, advance } = createManualClock();
  const startMs = clock.nowMs();
  const woken: { readonly stream: number; readonly atMs: number }[] = [];
  const startedAtMs: number[] = [];
  let turns = 0;
  const streams = Array.from(
    { length: count },
    (_, stream): Wakeup => ({
      wake: () => {
        woken.push({ stream, atMs: clock.nowMs() - startMs });
        if (hasNews) rounds.noteMessage();
      },
      next: async () => undefined,
    }),
  );
  const counting = {
    ...clock,
    schedule: (delayMs: number, callback: () => void) => {
      if (delayMs === 0) turns += 1;
      return clock.schedule(delayMs, callback);
    },
  };
  const rounds: StreamRounds = createStreamRounds(counting, () => {
    startedAtMs.push(clock.nowMs() - startMs);
    return streams;
  });
  return { rounds, advance, woken, startedAtMs, turns: () => turns };
}

describe('rounds of messages to agents', () => {
  it('start immediately after an idle time, and wake every stream', async () => {
    const { rounds, advance, woken } = startStreams(3);
    rounds.request();
    await advance(0);
    assert.deepEqual(
      woken.map(({ stream }) => stream),
      [0, 1, 2],
    );
  });

  it('start at least 20 ms after each other with few streams', async () => {
    const { rounds, advance, startedAtMs } = startStreams(5);
    for (let round = 0; round < 3; round++) {
      rounds.request();
      rounds.request();
      await advance(1);
    }
    await advance(100);
    assert.deepEqual(startedAtMs, [0, 20]);
  });

  it('yield to the event loop after every few streams', async () => {
    const { rounds, advance, woken, turns } = startStreams(1_000);
    rounds.request();
    await advance(0);
    assert.equal(woken.length, 1_000);
    assert.ok(turns() >= 19, `${turns()} turns`);
  });

  it('have longer intervals with more messages, up to one second', async () => {
    for (const [count, gapMs] of [
      [10, 20],
      [300, 300],
      [5_000, 1_000],
    ] as const) {
      const { rounds, advance, startedAtMs } = startStreams(count);
      rounds.request();
      await advance(0);
      rounds.request();
      await advance(5_000);
      assert.deepEqual(startedAtMs, [0, gapMs]);
    }
  });

  for (const [count, changesEndMs, gapMs] of [
    [5, 5_000, 20],
    [1_000, 500, 1_000],
    [1_000, 1_500, 1_700],
    [1_000, 5_000, 3_000],
  ] as const) {
    it(`to ${count} streams have an interval of ${gapMs} ms if changes arrive for ${changesEndMs} ms`, async () => {
      const { rounds, advance, startedAtMs } = startStreams(count);
      for (let nowMs = 0; nowMs <= changesEndMs; nowMs += 10) {
        rounds.request();
        await advance(10);
      }
      await advance(5_000);
      assert.deepEqual(startedAtMs.slice(0, 2), [0, gapMs]);
    });
  }

  it('have short intervals if the streams have no messages', async () => {
    const { rounds, advance, startedAtMs } = startStreams(5_000, false);
    rounds.request();
    await advance(0);
    rounds.request();
    await advance(5_000);
    assert.deepEqual(startedAtMs, [0, 20]);
  });

  it('do not start after a stop', async () => {
    const { rounds, advance, woken } = startStreams(100);
    rounds.request();
    rounds.stop();
    await advance(5_000);
    assert.deepEqual(woken, []);
  });
});
