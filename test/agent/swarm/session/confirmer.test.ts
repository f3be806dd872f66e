import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createConfirmer } from '../../../../agent/swarm/session/session.ts';

const settle = () => new Promise((resolve) => setImmediate(resolve));

describe('the confirmation of a network state', () => {
  it('is sent after the state is applied, and only for the newest one', async () => {
    const confirmed: string[] = [];
    const waits: (() => void)[] = [];
    const applied = () => new Promise<void>((resolve) => void waits.push(resolve));
    const confirm = createConfirmer(applied, async (sequence) => void confirmed.push(sequence));
    for (const sequence of ['1', '2', '3']) confirm(sequence);
    await settle();
    assert.deepEqual(confirmed, []);
    waits.shift()?.();
    await settle();
    assert.deepEqual(confirmed, ['1'], 'later states may not be applied yet');
    waits.shift()?.();
    await settle();
    assert.deepEqual(confirmed, ['1', '3']);
    confirm('4');
    await settle();
    waits.shift()?.();
    await settle();
    assert.deepEqual(confirmed, ['1', '3', '4']);
  });
});
