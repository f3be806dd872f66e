import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SkepError } from '../../lib/errors.ts';
import { createSlots } from '../../platform/slots.ts';

/** Creates work that ends when `finish` is called. */
function makeWork() {
  let finish = () => {};
  const ended = new Promise<void>((resolve) => {
    finish = resolve;
  });
  return { run: () => ended, finish };
}

const settle = () => new Promise((resolve) => setImmediate(resolve));

describe('slots for parallel work', () => {
  it('run a limited number of calls at a time, in order', async () => {
    const slots = createSlots(2);
    const works = [0, 1, 2, 3].map(makeWork);
    const started: number[] = [];
    const all = works.map((work, index) =>
      slots.run(() => {
        started.push(index);
        return work.run();
      }),
    );
    await settle();
    assert.deepEqual(started, [0, 1]);
    works[1]?.finish();
    await settle();
    assert.deepEqual(started, [0, 1, 2]);
    for (const work of works) work.finish();
    await Promise.all(all);
    assert.deepEqual(started, [0, 1, 2, 3]);
  });

  it('are available again after a failure', async () => {
    const slots = createSlots(1);
    await assert.rejects(
      slots.run(() => Promise.reject(new Error('failed'))),
      /failed/,
    );
    assert.equal(await slots.run(async () => 'done'), 'done');
  });

  it('are not used by cancelled calls, and stay available', async () => {
    const slots = createSlots(1);
    const first = makeWork();
    const cancellation = new AbortController();
    const seen: string[] = [];
    const running = slots.run(first.run);
    const second = slots.run(async () => void seen.push('second'));
    const third = slots.run(async () => void seen.push('third'), cancellation.signal);
    const fourth = slots.run(async () => void seen.push('fourth'));
    cancellation.abort();
    await assert.rejects(third, { code: 'CANCELLED' });
    await settle();
    assert.deepEqual(seen, [], 'the first call still uses the slot');
    first.finish();
    await Promise.all([running, second, fourth]);
    assert.deepEqual(seen, ['second', 'fourth']);
    assert.equal(await slots.run(async () => 'available'), 'available');
  });

  it('refuse calls that were cancelled before, with the reason of the cancellation', async () => {
    const slots = createSlots(1);
    const cancelled = AbortSignal.abort(new SkepError('DEADLINE_EXCEEDED', 'it took too long'));
    await assert.rejects(
      slots.run(async () => 'done', cancelled),
      { code: 'DEADLINE_EXCEEDED', message: 'it took too long' },
    );
    assert.equal(await slots.run(async () => 'done'), 'done');
  });

  it('have a queue of at most 4,096 calls', async () => {
    const slots = createSlots(1);
    const first = makeWork();
    const running = slots.run(first.run);
    const waiting = Array.from({ length: 4_096 }, () => slots.run(async () => 1));
    await assert.rejects(
      slots.run(async () => 1),
      { code: 'RESOURCE_EXHAUSTED' },
    );
    first.finish();
    await running;
    assert.equal((await Promise.all(waiting)).length, 4_096);
  });
});
