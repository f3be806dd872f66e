import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createPartBuffers } from '../../../../agent/images/transfer/part-cache.ts';

const MIB = 1024 * 1024;

describe('the buffers of transferred parts', () => {
  it('have the requested length, and are reused if they are large enough', () => {
    const buffers = createPartBuffers();
    const first = buffers.take(MIB - 5);
    buffers.giveBack(first);
    const second = buffers.take(MIB - 1);
    assert.deepEqual([first.length, second.length], [MIB - 5, MIB - 1]);
    assert.equal(second.buffer, first.buffer);
    assert.notEqual(buffers.take(10).buffer, second.buffer);
  });

  it('are used only once at a time, even if they are returned twice', () => {
    const buffers = createPartBuffers();
    const first = buffers.take(10);
    buffers.giveBack(first);
    buffers.giveBack(first);
    assert.notEqual(buffers.take(10).buffer, buffers.take(10).buffer);
  });

  it('are not reused for larger parts, and foreign buffers are ignored', () => {
    const buffers = createPartBuffers();
    const [small, foreign] = [buffers.take(10), Buffer.alloc(2 * MIB)];
    buffers.giveBack(small);
    buffers.giveBack(foreign);
    const large = buffers.take(MIB + 1);
    assert.equal(large.length, MIB + 1);
    assert.ok(large.buffer !== small.buffer && large.buffer !== foreign.buffer);
  });

  it('are released on request, except those in use', () => {
    const buffers = createPartBuffers();
    const [kept, used] = [buffers.take(10), buffers.take(10)];
    buffers.giveBack(kept);
    buffers.forget();
    const next = buffers.take(10);
    assert.ok(next.buffer !== kept.buffer && next.buffer !== used.buffer);
    buffers.giveBack(used);
    assert.equal(buffers.take(10).buffer, used.buffer);
  });
});
